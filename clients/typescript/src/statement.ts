/**
 * Checks a statement that a gateway has prepared, and derives the bytes to sign from it.
 *
 *     18([ << {1: algorithm, 3: content type, 33: certificates, "synod.network": ID, "synod.created_at": seconds} >>,
 *          {}, payload, signature ])
 *
 * The payload is a version byte and the fields of the body, with integers in little-endian.
 */

import { encode } from "cborg";
import { type Bytes, concat, digestBytes, equal, u64Bytes } from "./bytes.js";
import { decodeCbor, decodeSign1, encodeSign1, toBeSigned } from "./cose.js";
import { SynodError } from "./error.js";
import type { Schemas } from "./schemas.js";

/** A vote on the proposal that the voter has read, which has `digest`. */
export type NewBallot = Schemas["NewBallot"] & { digest: string };

/** What to sign. A withdrawal has the ID of a proposal, and a removal has the digest of a standing rule. */
export type NewStatement =
  | { proposal: Schemas["NewProposal"] }
  | { ballot: NewBallot }
  | { withdrawal: number }
  | { rule: Record<string, unknown> }
  | { rule_removal: string };

/** A statement without its signature. */
export interface PreparedStatement {
  statement: Bytes;
  toBeSigned: Bytes;
  algorithm: "ES256" | "ES384" | "EdDSA";
}

/** Refuses a statement that differs from `asked`. The actions of a proposal and the text of a rule are not read. */
export function check(statement: Bytes, asked: NewStatement, network: Bytes | undefined): PreparedStatement {
  const parsed = parse(statement);
  if (!parsed) throw refused("is malformed");
  const { header, fields, payload, algorithm } = parsed;
  const { kind, body, restSize } = expected(asked);
  if (fields.get(3) !== `application/vnd.synod.${kind}`) throw refused(`is not a ${kind}`);
  if (network && !equal(encode(fields.get("synod.network")), encode(network))) throw refused("is for another network");
  const start = concat(VERSION, ...body);
  const hasSize = restSize === undefined || payload.length === start.length + restSize;
  if (!hasSize || !equal(payload.subarray(0, start.length), start)) {
    throw refused(`is not the ${kind} that was asked for`);
  }
  return { statement, toBeSigned: toBeSigned(header, payload), algorithm };
}

function parse(statement: Bytes) {
  try {
    const items = decodeSign1(statement);
    const [found, payload] = [decodeCbor(items[0]), concat(items[2])];
    const fields = new Map(LABELS.map((label) => [label, found.get(label) ?? null]));
    const [header, algorithm] = [encode(fields), ALGORITHMS.get(fields.get(1))];
    const isCanonical = equal(encodeSign1(header, new Map(), payload, new Uint8Array()), statement);
    return isCanonical && algorithm ? { header, fields, payload, algorithm } : undefined;
  } catch {
    return undefined;
  }
}

/** The kind of the statement, the start of its body, and the size of the rest if that is fixed. */
function expected(asked: NewStatement): { kind: string; body: Uint8Array[]; restSize?: number } {
  if ("ballot" in asked) {
    const { proposal, digest, choice } = asked.ballot;
    const body = [u64Bytes(proposal, "little"), digestBytes(digest), Uint8Array.of(choice === "accept" ? 0 : 1)];
    return { kind: "ballot", body, restSize: COUNTER_SIZE };
  }
  if ("withdrawal" in asked) {
    return { kind: "withdrawal", body: [u64Bytes(asked.withdrawal, "little")], restSize: DIGEST_SIZE };
  }
  if ("rule_removal" in asked) {
    return { kind: "standing-rule-removal", body: [digestBytes(asked.rule_removal)], restSize: COUNTER_SIZE };
  }
  return { kind: "proposal" in asked ? "proposal" : "standing-rule", body: [] };
}

function refused(reason: string): SynodError {
  const hint = "nothing was signed; check the gateway's URL and version, and tell its operator";
  return new SynodError("OtherStatement", `the statement that the gateway has prepared ${reason}`, hint);
}

const LABELS = [1, 3, 33, "synod.network", "synod.created_at"];
const ALGORITHMS = new Map<unknown, PreparedStatement["algorithm"]>([[-7, "ES256"], [-35, "ES384"], [-8, "EdDSA"]]);
const VERSION = Uint8Array.of(1);
const COUNTER_SIZE = 8;
const DIGEST_SIZE = 32;
