/**
 * The receipt of one Ethereum event: JSON with a receipt of the ledger, the event, and a path between the two.
 *
 *     leaf    SHA-256(0, salt, block number u64, timestamp u64, transaction hash, address, count u8, topics, data)
 *     node    SHA-256(1, the smaller child, the larger child)
 *     claims  SHA-256("synod evm events v1", root, name of the instance)
 *
 * Numbers are big-endian.
 */

import { ofAdapter } from "./adapter.js";
import { type Bytes, type Content, fromBase64, sha256, toBase64, toHex, toText, u64Bytes } from "./bytes.js";
import { SynodError } from "./error.js";
import type { Schemas } from "./schemas.js";

/** A well-formed receipt that is not yet verified. */
export interface EventReceipt {
  txid: string;
  receipt: Bytes;
  event: Schemas["EventProof"];
}

/** Accepts only the fields and spellings of nodes. A salt with two spellings would let one payment count twice. */
export function parseEventReceipt(content: Content): EventReceipt {
  const document = withFields(parseJson(content), ["txid", "receipt", "event"]);
  const event = withFields(document.event, EVENT_FIELDS);
  return {
    txid: text(document.txid, TXID, "txid"),
    receipt: base64(document.receipt),
    event: {
      instance: text(event.instance, INSTANCE, "instance"),
      block_number: integer(event.block_number, "block_number"),
      timestamp: integer(event.timestamp, "timestamp"),
      transaction_hash: text(event.transaction_hash, WORD, "transaction_hash"),
      address: text(event.address, ADDRESS, "address"),
      topics: words(event.topics, TOPICS_MAX, "topics"),
      data: data(event.data),
      salt: text(event.salt, WORD, "salt"),
      path: words(event.path, PATH_LENGTH_MAX, "path"),
    },
  };
}

/** The claims digest that proves an event from `parseEventReceipt`. */
export async function eventClaims(event: Schemas["EventProof"]): Promise<Bytes> {
  let root = await sha256(
    Uint8Array.of(0),
    bytesOf(event.salt),
    u64Bytes(event.block_number, "big"),
    u64Bytes(event.timestamp, "big"),
    bytesOf(event.transaction_hash),
    bytesOf(event.address),
    Uint8Array.of(event.topics.length),
    ...event.topics.map(bytesOf),
    bytesOf(event.data),
  );
  for (const sibling of event.path) {
    // Lower-case digits of one length sort like their bytes.
    const children = [`0x${toHex(root)}`, sibling].sort();
    root = await sha256(Uint8Array.of(1), ...children.map(bytesOf));
  }
  return ofAdapter("evm", "synod evm events v1", root, event.instance);
}

function parseJson(content: Content): unknown {
  let source: string;
  let document: unknown;
  try {
    source = toText(content).replace(/^\ufeff/, "");
    document = JSON.parse(source);
  } catch {
    throw malformed("it is not JSON");
  }
  // `JSON.parse` keeps the last of two equal fields, but a reader of the file could take the first as proven.
  const colons = (json: string): number => json.split(":").length;
  if (colons(source) !== colons(JSON.stringify(document))) throw malformed("a field is repeated");
  return document;
}

/** Refuses any further field, because a reader of the file could take it as proven. */
function withFields(value: unknown, names: string[]): Record<string, unknown> {
  const found = typeof value === "object" && value !== null ? Object.keys(value) : [];
  if (found.length !== names.length || !names.every((name) => found.includes(name))) {
    throw malformed(`expected an object with exactly the fields ${names.join(", ")}`);
  }
  return value as Record<string, unknown>;
}

function text(value: unknown, pattern: RegExp, name: string): string {
  if (typeof value !== "string" || !pattern.test(value)) throw invalidField(name);
  return value;
}

/** From 2^53, `JSON.parse` may have rounded the number. */
function integer(value: unknown, name: string): number {
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) throw invalidField(name);
  return value;
}

function words(value: unknown, countMax: number, name: string): string[] {
  if (!Array.isArray(value) || value.length > countMax) throw invalidField(name);
  return value.map((word) => text(word, WORD, name));
}

function data(value: unknown): string {
  const digits = text(value, /^0x[0-9a-f]*$/, "data");
  if (digits.length % 2 !== 0) throw invalidField("data");
  return digits;
}

function base64(value: unknown): Bytes {
  let decoded: Bytes;
  try {
    decoded = fromBase64(String(value));
  } catch {
    throw invalidField("receipt");
  }
  if (toBase64(decoded) !== value) throw invalidField("receipt");
  return decoded;
}

function bytesOf(digits: string): Bytes {
  return Uint8Array.from(digits.slice(2).match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}

function invalidField(name: string): SynodError {
  return malformed(`the field ${name} is invalid`);
}

function malformed(reason: string): SynodError {
  return new SynodError("ReceiptNotValid", `the event's receipt is malformed: ${reason}`);
}

const EVENT_FIELDS = [
  "instance",
  "block_number",
  "timestamp",
  "transaction_hash",
  "address",
  "topics",
  "data",
  "salt",
  "path",
];

const WORD = /^0x[0-9a-f]{64}$/;
const ADDRESS = /^0x[0-9a-f]{40}$/;
const INSTANCE = /^[a-z0-9-]{1,32}$/;
const TXID = /^[0-9]+\.[0-9]+$/;

/** The EVM has the instructions LOG0 to LOG4. */
const TOPICS_MAX = 4;
/** A path climbs the tree of one block, and then the tree of all blocks. Each has fewer than 2^64 leaves. */
const PATH_LENGTH_MAX = 128;
