/**
 * Certified receipts: a receipt, and the proof that more than two thirds of the voters have co-signed its root.
 *
 *     COSE         the receipt, with the proof in its unprotected header under the label -65537
 *     older file   "SYNODCR1", [receipt byte], proof
 *     proof        [tree of a later block], certificate, voters, [voters, certificate]
 *     certificate  format u8, statement, in format 2 also view u64 and base u64, [node u64, signature]
 *     statement    index u64, chain, seqno u64, root, digest of the voters, flag u8, if set the digest of the next voters
 *     voters       network, [node u64, organisation u64, point on P-256]
 *
 * Numbers are little-endian, and each [list] begins with a count u32. The last list has the handovers, oldest first:
 * earlier voters, with the certificate in which they name their successors.
 */

import { type Bytes, concat, equal, sha256, toBytes, toHex } from "./bytes.js";
import { decodeSign1, encodeSign1 } from "./cose.js";
import { SynodError } from "./error.js";

/** A proven transaction, and who has co-signed it. */
export interface Certification {
  txid: string;
  /** The nodes that have co-signed. */
  signers: number[];
  /** The number of voters at that time. */
  voters: number;
  /** The digest of these voters. */
  cosigners: string;
}

/** A well-formed receipt that is not yet verified. */
export interface CertifiedReceipt {
  receipt: Bytes;
  trees: Bytes[];
  certificate: Certificate;
  cosigners: Cosigners;
  handovers: { from: Cosigners; certificate: Certificate }[];
}

interface Certificate {
  toBeSigned: Bytes;
  root: Bytes;
  by: Bytes;
  next: Bytes | null;
  signatures: { node: bigint; signature: Bytes }[];
}

interface Cosigners {
  voters: Voter[];
  digest: Bytes;
}

interface Voter {
  node: bigint;
  organisation: bigint;
  key: CryptoKey;
}

/** The receipt that the service has signed, and the encoded proof. Null for any other input. */
export function splitCertified(file: Uint8Array): { receipt: Bytes; proof: Bytes } | null {
  if (!ArrayBuffer.isView(file) || file.length > FILE_BYTES_MAX) return null;
  const bytes = concat(file);
  if (equal(bytes.subarray(0, MAGIC.length), toBytes(MAGIC))) {
    const reader = new Reader(bytes.subarray(MAGIC.length));
    const receipt = reader.take(reader.count(RECEIPT_BYTES_MAX));
    return { receipt, proof: reader.data.slice(reader.offset) };
  }
  try {
    const [header, unprotected, payload, signature] = decodeSign1(bytes);
    const proof = unprotected.get(PROOF_LABEL);
    if (!(proof instanceof Uint8Array) || !equal(encodeSign1(header, unprotected, payload, signature), bytes)) return null;
    unprotected.delete(PROOF_LABEL);
    return { receipt: encodeSign1(header, unprotected, payload, signature), proof: concat(proof) };
  } catch {
    return null;
  }
}

/** Decodes a certified receipt, and verifies nothing. */
export async function parseCertified(file: Uint8Array): Promise<CertifiedReceipt> {
  if (!ArrayBuffer.isView(file)) throw new SynodError("ArgumentNotValid", "the receipt must be a Uint8Array");
  const parts = splitCertified(file);
  if (!parts) {
    const message = "the receipt has no certificate, so one node could have made it";
    throw new SynodError("NotCertified", message, "fetch it again, with { certified: true } if it is older than protocol 8");
  }
  const reader = new Reader(parts.proof);
  const trees = Array.from({ length: reader.count(TREES_MAX) }, () => reader.take(32));
  const certificate = readCertificate(reader);
  const cosigners = await readCosigners(reader);
  const handovers: CertifiedReceipt["handovers"] = [];
  for (let left = reader.count(HANDOVERS_MAX); left > 0; left--) {
    handovers.push({ from: await readCosigners(reader), certificate: readCertificate(reader) });
  }
  if (reader.offset !== reader.data.length) throw malformed("bytes are left over");
  return { receipt: parts.receipt, trees, certificate, cosigners, handovers };
}

/** Verifies that voters with one of the `trusted` digests, or their successors, have certified the receipt's `root`. */
export async function verifyCertificate(
  certified: CertifiedReceipt,
  txid: string,
  root: Bytes,
  trusted: Bytes[],
): Promise<Certification> {
  const { trees, certificate, cosigners } = certified;
  let laterRoot = root;
  for (const tree of trees) laterRoot = await sha256(laterRoot, tree);
  if (!equal(laterRoot, certificate.root)) {
    throw new SynodError("CertificateNotValid", "the certificate does not cover the receipt");
  }
  if (!(await haveCertified(cosigners, certificate))) {
    const message = "the certificate lacks valid co-signatures of more than two thirds of the voters";
    throw new SynodError("CertificateNotValid", message);
  }
  const descents = await Promise.all(trusted.map((digest) => descendsFrom(certified, digest)));
  if (!descents.includes(true)) {
    const hint =
      "use a new file of synod node service --out, or name voters from before the transaction, " +
      "and from after any recovery or change of voters without co-signatures before it";
    throw new SynodError("OtherVoters", "the voters of the certificate do not descend from the trusted ones", hint);
  }
  const signers = certificate.signatures.map(({ node }) => Number(node));
  return { txid, signers, voters: cosigners.voters.length, cosigners: toHex(cosigners.digest) };
}

async function descendsFrom({ cosigners, handovers }: CertifiedReceipt, trusted: Bytes): Promise<boolean> {
  let current = trusted;
  for (const { from, certificate } of handovers) {
    if (equal(current, cosigners.digest)) break;
    // Handovers before the trusted voters are skipped, and so are those after a gap.
    if (equal(from.digest, current) && (await haveCertified(from, certificate))) current = certificate.next ?? current;
  }
  return equal(current, cosigners.digest);
}

async function haveCertified({ voters, digest }: Cosigners, certificate: Certificate): Promise<boolean> {
  const signers = certificate.signatures.map(({ node }) => node);
  if (!equal(certificate.by, digest) || !ascend(signers) || !areTwoThirds(voters, signers)) return false;
  for (const { node, signature } of certificate.signatures) {
    const key = voters.find((voter) => voter.node === node)?.key;
    if (!key || !(await crypto.subtle.verify(ES256, key, signature, certificate.toBeSigned))) return false;
  }
  return true;
}

/** More than two thirds of the nodes, and of the organisations. An organisation counts with most of its nodes. */
function areTwoThirds(voters: Voter[], signers: bigint[]): boolean {
  // For each organisation: its nodes that have signed, minus its other nodes.
  const margins = new Map<bigint, number>();
  for (const { node, organisation } of voters) {
    margins.set(organisation, (margins.get(organisation) ?? 0) + (signers.includes(node) ? 1 : -1));
  }
  const nodes = voters.filter(({ node }) => signers.includes(node)).length;
  const organisations = [...margins.values()].filter((margin) => margin > 0).length;
  return 3 * nodes > 2 * voters.length && 3 * organisations > 2 * margins.size;
}

function ascend(nodes: bigint[]): boolean {
  return nodes.every((node, at) => at === 0 || nodes[at - 1] < node);
}

class Reader {
  readonly data: Bytes;
  offset = 0;

  constructor(data: Bytes) {
    this.data = data;
  }

  take(size: number): Bytes {
    if (size > this.data.length - this.offset) throw malformed("it is incomplete");
    this.offset += size;
    return this.since(this.offset - size);
  }

  since(start: number): Bytes {
    return this.data.slice(start, this.offset);
  }

  u64(): bigint {
    return new DataView(this.take(8).buffer).getBigUint64(0, true);
  }

  count(countMax: number): number {
    const count = new DataView(this.take(4).buffer).getUint32(0, true);
    if (count > countMax) throw malformed("a list is too long");
    return count;
  }

  flag(): boolean {
    const [flag] = this.take(1);
    if (flag > 1) throw malformed("a flag is neither 0 nor 1");
    return flag === 1;
  }
}

function readCertificate(reader: Reader): Certificate {
  const [format] = reader.take(1);
  const label = LABELS[format];
  if (!label) throw malformed(`this version of the package does not know certificate format ${format}`);
  const start = reader.offset;
  reader.take(8 + 32 + 8); // index, chain and seqno
  const root = reader.take(32);
  const by = reader.take(32);
  const next = reader.flag() ? reader.take(32) : null;
  if (format === 2) reader.take(8 + 8); // view and base
  const toBeSigned = concat(label, reader.since(start));
  const length = reader.count(NODES_MAX);
  const signatures = Array.from({ length }, () => ({ node: reader.u64(), signature: reader.take(64) }));
  return { toBeSigned, root, by, next, signatures };
}

async function readCosigners(reader: Reader): Promise<Cosigners> {
  const start = reader.offset;
  reader.take(32); // network
  const voters: Voter[] = [];
  for (let left = reader.count(NODES_MAX); left > 0; left--) {
    voters.push({ node: reader.u64(), organisation: reader.u64(), key: await readKey(reader) });
  }
  if (voters.length === 0 || !ascend(voters.map(({ node }) => node))) {
    throw malformed("the voters are missing or out of order");
  }
  return { voters, digest: await sha256("synod cosigners v1\0", reader.since(start)) };
}

async function readKey(reader: Reader): Promise<CryptoKey> {
  const point = reader.take(65);
  if (point[0] !== 4) throw malformed("the key of a voter is not an uncompressed point");
  try {
    return await crypto.subtle.importKey("raw", point, ES256, false, ["verify"]);
  } catch {
    throw malformed("the key of a voter is not on P-256");
  }
}

function malformed(reason: string): SynodError {
  return new SynodError("ReceiptNotValid", `the certified receipt is malformed: ${reason}`);
}

export const ES256 = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const MAGIC = "SYNODCR1";
const PROOF_LABEL = -65537;
const LABELS: Record<number, string | undefined> = { 1: "synod co-signature v1\0", 2: "synod co-signature v2\0" };

// The bounds of the nodes' own verifier.
export const RECEIPT_BYTES_MAX = 16 << 10;
const FILE_BYTES_MAX = 64 << 20;
const TREES_MAX = 1024;
const HANDOVERS_MAX = 1 << 16;
const NODES_MAX = 64;
