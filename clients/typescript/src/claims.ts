/**
 * Claims digests: what a receipt must contain to prove some content. Pass the result to `Service.verify`.
 *
 * IDs of actors, digests and hashes are in hexadecimal digits.
 */

import { ofAdapter } from "./adapter.js";
import { type Bytes, type Content, digestBytes, type Key, sha256, toHex, u64Bytes } from "./bytes.js";
import { SynodError } from "./error.js";

/** The ID of a message's author. Null means an older network's shared message, which any actor may have written. */
export interface Authorship {
  author: string | null;
}

/** The actor with the ID `author` wrote `content` at `key`. */
export async function message(key: Key, content: Content, authorship: Authorship): Promise<Bytes> {
  const author = authorOf(authorship);
  if (author === null) return ofAdapter("log", "synod log message v1", u64Bytes(key, "big"), content);
  return ofAdapter("log", "synod log private message v1", author, u64Bytes(key, "big"), content);
}

/** The message of `author` at `key` was deleted. */
export async function deletion(key: Key, authorship: Authorship): Promise<Bytes> {
  const author = authorOf(authorship);
  if (author === null) return ofAdapter("log", "synod log deletion v1", u64Bytes(key, "big"));
  return ofAdapter("log", "synod log private deletion v1", author, u64Bytes(key, "big"));
}

/** The transaction with this hash was executed. An `imported` one may be from a chain that a participant made up. */
export async function ethereumTransaction(
  hash: string,
  { success = true, instance = "main", imported = false } = {},
): Promise<Bytes> {
  const label = imported ? "synod evm imported transaction v1" : "synod evm live transaction v1";
  return ofAdapter("evm", label, digestBytes(hash), Uint8Array.of(success ? 1 : 0), instance);
}

/** `author` stored the payload with this digest at `holders`, in any order. */
export async function payload(author: string, digest: string, holders: readonly string[]): Promise<Bytes> {
  const ascending = [...new Set(holders.map(digestBytes).map(toHex))].sort();
  return ofAdapter("payloads", "synod payload v1", ...[author, digest, ...ascending].map(digestBytes));
}

/** The digest of a payload, for `payload`. It ties a receipt to the content. */
export async function payloadDigest(salt: Uint8Array, content: Content): Promise<string> {
  return toHex(await sha256(salt, content));
}

function authorOf(authorship?: Authorship): Bytes | null {
  if (authorship?.author === undefined) {
    throw new SynodError("ArgumentNotValid", "the claims of a message need { author }, which is null for a shared message");
  }
  return authorship.author === null ? null : digestBytes(authorship.author);
}
