/** Bytes, their encodings, and checks of arguments. */

import { SynodError } from "./error.js";

/** Bytes that WebCrypto accepts. */
export type Bytes = Uint8Array<ArrayBuffer>;
/** Bytes, or a text that stands for its UTF-8. */
export type Content = string | Uint8Array;
/** An unsigned integer of 64 bits. From 2^53, it must be a bigint. */
export type Key = number | bigint;

export function u64(key: Key): bigint {
  if ((typeof key === "bigint" || Number.isSafeInteger(key)) && key >= 0 && key < 1n << 64n) return BigInt(key);
  const hint = "from 2^53, pass a bigint";
  throw new SynodError("ArgumentNotValid", "a key or an ID must be an integer from 0 to 2^64 - 1", hint);
}

export function u64Bytes(key: Key, order: "big" | "little"): Bytes {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, u64(key), order === "little");
  return bytes;
}

export function digestBytes(digits: string): Bytes {
  if (typeof digits !== "string" || !/^(0x)?[0-9a-fA-F]{64}$/.test(digits)) {
    throw new SynodError("ArgumentNotValid", "a digest, a hash or an actor's ID must have 64 hexadecimal digits");
  }
  return Uint8Array.from(digits.slice(-64).match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}

export function toBytes(content: Content): Uint8Array {
  if (typeof content === "string") return new TextEncoder().encode(content);
  if (ArrayBuffer.isView(content)) return new Uint8Array(content.buffer, content.byteOffset, content.byteLength);
  throw new SynodError("ArgumentNotValid", "expected a string or a Uint8Array");
}

export function toText(content: Content): string {
  return typeof content === "string" ? content : new TextDecoder().decode(content);
}

export function concat(...contents: Content[]): Bytes {
  const parts = contents.map(toBytes);
  const whole = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

export function equal(left: Uint8Array, right: Uint8Array): boolean {
  return left.length === right.length && left.every((byte, at) => byte === right[at]);
}

export async function sha256(...parts: Content[]): Promise<Bytes> {
  return new Uint8Array(await crypto.subtle.digest("SHA-256", concat(...parts)));
}

export function toHex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

export function toBase64(content: Content): string {
  const bytes = toBytes(content);
  let binary = "";
  for (let at = 0; at < bytes.length; at += ARGUMENTS_MAX) {
    binary += String.fromCharCode(...bytes.subarray(at, at + ARGUMENTS_MAX));
  }
  return btoa(binary);
}

/** Ignores white space. */
export function fromBase64(text: string): Bytes {
  const binary = atob(text);
  return new Uint8Array(binary.length).map((_, at) => binary.charCodeAt(at));
}

/** Far below the number of arguments at which engines overflow their stack. */
const ARGUMENTS_MAX = 8192;
