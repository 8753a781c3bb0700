/**
 * Offline verification of receipts: COSE_Sign1 messages of RFC 9942, with CCF's profile.
 *
 *     18([ << {1: -7, 4: key ID, 395: 2} >>, {396: {-1: [ << proof >> ]}}, null, signature ])
 *     proof: {1: [write set digest, evidence, claims digest], 2: [[left?, digest], ..]}
 *
 * The service signs the Merkle root that the proof leads to. The evidence contains the transaction's ID.
 */

import { encode } from "cborg";
import { type Bytes, type Content, concat, digestBytes, equal, sha256, toBytes, toHex, toText } from "./bytes.js";
import {
  type Certification,
  ES256,
  parseCertified,
  RECEIPT_BYTES_MAX,
  splitCertified,
  verifyCertificate,
} from "./certificate.js";
import { decodeCbor, decodeSign1, encodeSign1, toBeSigned } from "./cose.js";
import { SynodError } from "./error.js";
import { type EventReceipt, eventClaims, parseEventReceipt } from "./event.js";
import { pemBlock, publicKeyInfo } from "./pem.js";
import type { Schemas } from "./schemas.js";

/** The keys of a network's service. */
export class Service {
  readonly #terms: Term[];
  readonly #voters: Voters[];
  readonly #allowUncertified: boolean;

  private constructor(terms: Term[], voters: Voters[], allowUncertified: boolean) {
    this.#terms = terms;
    this.#voters = voters;
    this.#allowUncertified = allowUncertified;
  }

  /**
   * Reads a single certificate, or the output of `synod node service --out` or `Client.getService`. The latter also has
   * the earlier keys, each of which is accepted for the transactions of its term only. If the PEM names any voters,
   * each receipt must carry their certificate.
   *
   * `allowUncertified` waives that for transactions from before protocol 8, or without co-signatures. Any single node can
   * forge such a receipt, with any content.
   *
   * Get the PEM from a source that you trust.
   */
  static async fromPem(pem: Content, { allowUncertified = false }: { allowUncertified?: boolean } = {}): Promise<Service> {
    try {
      const text = toText(pem);
      const terms = await readTerms(text);
      return new Service(terms, await readVoters(text, terms[terms.length - 1].key), allowUncertified);
    } catch (error) {
      const hint = "use service.crt, or the file of synod node service --out";
      throw new SynodError("ServiceNotValid", `the service's PEM is invalid: ${(error as Error).message}`, hint);
    }
  }

  /**
   * Returns the ID of the transaction that the receipt proves, such as `2.14`, or throws a `SynodError`.
   *
   * `claims` is a result of the module `claims`, or any other claims digest, in bytes or hexadecimal digits.
   * With null, the receipt proves only that some transaction has this ID.
   */
  async verify(receipt: Uint8Array, claims: Uint8Array | Promise<Uint8Array> | string | null): Promise<string> {
    // This comes first, so that no other error leaves a rejection unhandled.
    const expected = await claims;
    const { txid, seqno, root } = await this.#verifySigned(splitCertified(receipt)?.receipt ?? receipt, expected);
    const trusted = this.#voters.filter(({ first, last }) => first <= seqno && seqno <= last).map(({ digest }) => digest);
    if (trusted.length > 0) {
      await verifyCertificate(await parseCertified(receipt), txid, root, trusted);
    } else if (this.#voters.length > 0 && !this.#allowUncertified) {
      await this.#verifyOutsideTerms(receipt, txid, seqno, root);
    }
    return txid;
  }

  /** A forger would name such a transaction. But the voters of the next term may have certified it. */
  async #verifyOutsideTerms(receipt: Uint8Array, txid: string, seqno: bigint, root: Bytes): Promise<void> {
    const later = this.#voters.filter(({ first }) => seqno < first).map(({ digest }) => digest);
    try {
      await verifyCertificate(await parseCertified(receipt), txid, root, later.slice(0, 1));
    } catch {
      const message = "no voters in the PEM have certified this transaction, so one node could have made the receipt";
      const hint =
        "fetch it with { certified: true }, and use verifyCertified; " +
        "to rely on the word of a single node, use Service.fromPem(pem, { allowUncertified: true })";
      throw new SynodError("NotCertified", message, hint);
    }
  }

  async #verifySigned(
    receipt: Uint8Array,
    claims: Uint8Array | string | null,
  ): Promise<{ txid: string; seqno: bigint; root: Bytes }> {
    const expected = typeof claims === "string" ? digestBytes(claims) : claims;
    if (expected !== null && !ArrayBuffer.isView(expected)) {
      throw new SynodError("ArgumentNotValid", "the claims must be a digest, or null");
    }
    const parsed = parse(receipt);
    const place = this.#terms.findIndex((term) => equal(term.header, parsed.header));
    if (place < 0) {
      const hint = "after a rotation of the service key, use the file of synod node service --out";
      throw new SynodError("OtherService", "the receipt was signed by another service", hint);
    }
    const { key, after } = this.#terms[place];
    const root = await rootOf(parsed);
    if (!(await crypto.subtle.verify(ES256, key, parsed.signature, toBeSigned(parsed.header, root)))) {
      throw new SynodError("ReceiptNotValid", "the signature of the receipt is invalid");
    }
    const { view, seqno } = parsed.txid;
    const txid = `${view}.${seqno}`;
    // The last transaction of a key is the one that replaced it.
    const until = this.#terms.at(place + 1)?.after;
    const hasBegun = !after || (after.seqno < seqno && after.view <= view);
    const hasEnded = until && (until.seqno < seqno || until.view < view);
    if (!hasBegun || hasEnded) {
      throw new SynodError("KeyNotInForce", `the key that signed the receipt was not valid at transaction ${txid}`);
    }
    if (expected !== null && !equal(expected, parsed.claims)) {
      throw new SynodError("OtherClaims", `the receipt of transaction ${txid} proves other content`);
    }
    return { txid, seqno, root };
  }

  /**
   * Returns the Ethereum event of `instance` that the receipt proves, or throws a `SynodError`.
   *
   * `receipt` is JSON, from `Client.getEventReceipt` or from `synod receipt event`.
   * Any contract can emit any event, so check the `address` of the result.
   */
  async verifyEvent(receipt: Content, { instance = "main" } = {}): Promise<Schemas["EventProof"]> {
    const parsed = parseEventReceipt(receipt);
    const txid = await this.verify(parsed.receipt, eventClaims(parsed.event));
    return provenEvent(parsed, txid, instance);
  }

  /**
   * Like `verify`, but always requires a certificate, and of other voters than those that the PEM names.
   *
   * `cosigners` is the digest of voters that you trust, as `synod node status` shows it. The successors that they have
   * certified count too. Do not take it from the party that gives you the receipt.
   */
  async verifyCertified(
    receipt: Uint8Array,
    claims: Uint8Array | Promise<Uint8Array> | string | null,
    cosigners: string,
  ): Promise<Certification> {
    // This comes first, so that no other error leaves a rejection unhandled.
    const expected = await claims;
    const trusted = digestBytes(cosigners);
    const certified = await parseCertified(receipt);
    const { txid, root } = await this.#verifySigned(certified.receipt, expected);
    return verifyCertificate(certified, txid, root, [trusted]);
  }

  /** Like `verifyEvent`, with the checks of `verifyCertified`. */
  async verifyCertifiedEvent(
    receipt: Content,
    cosigners: string,
    { instance = "main" }: { instance?: string } = {},
  ): Promise<Schemas["EventProof"]> {
    const parsed = parseEventReceipt(receipt);
    const { txid } = await this.verifyCertified(parsed.receipt, eventClaims(parsed.event), cosigners);
    return provenEvent(parsed, txid, instance);
  }
}

function provenEvent(parsed: EventReceipt, txid: string, instance: string): Schemas["EventProof"] {
  if (txid !== parsed.txid) {
    throw new SynodError("ReceiptNotValid", `the field txid differs from the receipt's transaction ${txid}`);
  }
  if (parsed.event.instance !== instance) {
    const message = `the receipt proves an event on instance ${parsed.event.instance}, not on ${instance}`;
    throw new SynodError("OtherClaims", message, "check the option instance");
  }
  return parsed.event;
}

interface TxId {
  view: bigint;
  seqno: bigint;
}

interface Term {
  key: CryptoKey;
  /** The protected header of each receipt that the key signs. */
  header: Uint8Array;
  after: TxId | null;
}

interface Voters {
  first: bigint;
  last: bigint;
  digest: Bytes;
}

interface Receipt {
  header: Bytes;
  txid: TxId;
  writeSet: Bytes;
  evidence: string;
  claims: Bytes;
  path: [left: boolean, sibling: Bytes][];
  signature: Bytes;
}

function parse(receipt: Uint8Array): Receipt {
  try {
    return decodeReceipt(receipt);
  } catch {
    throw new SynodError("ReceiptNotValid", "the receipt is malformed");
  }
}

function decodeReceipt(receipt: Uint8Array): Receipt {
  if (receipt.length > RECEIPT_BYTES_MAX) throw new RangeError();
  const [header, unprotected, , signature] = decodeSign1(receipt);
  const proof = decodeCbor(unprotected.get(396).get(-1)[0]);
  const [writeSet, text, claims] = proof.get(1);
  const [evidence, view, seqno] = EVIDENCE.exec(text) ?? [];
  if (!evidence || BigInt(view) > NUMBER_MAX || BigInt(seqno) > NUMBER_MAX) throw new RangeError();
  const parsed: Receipt = {
    header: concat(header),
    txid: { view: BigInt(view), seqno: BigInt(seqno) },
    writeSet: sized(writeSet, 32),
    evidence,
    claims: sized(claims, 32),
    path: proof.get(2).map(([left, sibling]: unknown[]) => [Boolean(left), sized(sibling, 32)]),
    signature: sized(signature, 64),
  };
  // Other encodings or additional values would allow several receipts for one transaction.
  if (!equal(encodeReceipt(parsed), receipt)) throw new RangeError();
  return parsed;
}

function encodeReceipt({ header, writeSet, evidence, claims, path, signature }: Receipt): Bytes {
  const proof = encode(new Map<number, unknown>([[1, [writeSet, evidence, claims]], [2, path]]));
  return encodeSign1(header, new Map([[396, new Map([[-1, [proof]]])]]), null, signature);
}

function sized(value: unknown, size: number): Bytes {
  if (!(value instanceof Uint8Array) || value.length !== size) throw new RangeError();
  return concat(value);
}

async function rootOf({ writeSet, evidence, claims, path }: Receipt): Promise<Bytes> {
  let root = await sha256(writeSet, await sha256(evidence), claims);
  for (const [left, sibling] of path) root = await (left ? sha256(sibling, root) : sha256(root, sibling));
  return root;
}

async function readTerms(pem: string): Promise<Term[]> {
  const current = await termOf("spki", publicKeyInfo(pem), null);
  if (!pem.includes(HISTORY)) return [current];
  const terms = await readHistory(await signedBlock(pem, HISTORY, current.key));
  if (!equal(terms[terms.length - 1].header, current.header)) {
    throw new Error("the key history does not end with the certificate's key");
  }
  return terms;
}

/** Little-endian: format u8, count u32, and for each key its point, a flag, and if set, the view and the seqno. */
async function readHistory(history: Bytes): Promise<Term[]> {
  const malformed = new Error("the key history is malformed");
  const data = new DataView(history.buffer);
  const count = data.getUint32(1, true);
  if (history[0] !== 1 || count < 1 || count > KEYS_MAX) throw malformed;
  const terms: Term[] = [];
  let at = 5;
  while (terms.length < count) {
    const [point, follows] = [history.subarray(at, at + 65), data.getUint8(at + 65)];
    at += 66;
    const after = follows ? { view: data.getBigUint64(at, true), seqno: data.getBigUint64(at + 8, true) } : null;
    at += follows ? 16 : 0;
    const isInOrder = terms.every((earlier) => (earlier.after?.seqno ?? -1n) < (after?.seqno ?? -1n));
    if (follows > 1 || point[0] !== 4 || !isInOrder) throw malformed;
    terms.push(await termOf("raw", point, after));
  }
  if (at !== history.length) throw malformed;
  return terms;
}

/** Little-endian: format u8, count u32, and for each term its first seqno, a flag, if set its last, and a digest. */
async function readVoters(pem: string, key: CryptoKey): Promise<Voters[]> {
  if (!pem.includes(SIGNERS)) return [];
  const history = await signedBlock(pem, SIGNERS, key);
  if (history[0] !== 2) throw new Error("the history of the signers has an unknown format");
  const data = new DataView(history.buffer);
  const terms: Voters[] = [];
  for (let at = 5; terms.length < data.getUint32(1, true); at += 32) {
    const first = data.getBigUint64(at, true);
    const hasEnded = data.getUint8(at + 8) === 1;
    const last = hasEnded ? data.getBigUint64(at + 9, true) : NUMBER_MAX;
    at += hasEnded ? 17 : 9;
    terms.push({ first, last, digest: sized(history.subarray(at, at + 32), 32) });
  }
  return terms;
}

async function signedBlock(pem: string, label: string, key: CryptoKey): Promise<Bytes> {
  // Parsers could disagree on which block counts.
  if (pem.split(`BEGIN ${label}`).length > 2) throw new Error(`it has several blocks ${label}`);
  const block = pemBlock(pem, label);
  const content = block.slice(0, -64);
  if (!(await crypto.subtle.verify(ES256, key, block.slice(-64), concat("synod service history v1\0", content)))) {
    throw new Error(`the certificate's key has not signed the block ${label}`);
  }
  return content;
}

async function termOf(format: "spki" | "raw", bytes: Bytes, after: TxId | null): Promise<Term> {
  const key = await crypto.subtle.importKey(format, bytes, ES256, true, ["verify"]);
  const id = toHex(await sha256(new Uint8Array(await crypto.subtle.exportKey("spki", key))));
  return { key, header: encode(new Map<number, unknown>([[1, -7], [4, toBytes(id)], [395, 2]])), after };
}

const EVIDENCE = /^ce:(0|[1-9][0-9]{0,18})\.(0|[1-9][0-9]{0,18}):[0-9a-f]{64}$/;
const HISTORY = "SYNOD SERVICE HISTORY V1";
const SIGNERS = "SYNOD SIGNER HISTORY V1";

// The bounds of the nodes' own verifier.
const NUMBER_MAX = 1n << 62n;
const KEYS_MAX = 256;
