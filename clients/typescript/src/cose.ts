/** COSE_Sign1 messages (RFC 9052). */

import { decode, encode } from "cborg";
import { type Bytes, concat } from "./bytes.js";

/** The four items of a message. The caller must compare `encodeSign1` of what it has understood with the input. */
export function decodeSign1(message: Uint8Array) {
  return decodeCbor(message.subarray(TAG.length));
}

export function encodeSign1(header: Uint8Array, unprotected: unknown, payload: unknown, signature: Uint8Array): Bytes {
  return concat(TAG, encode([header, unprotected, payload, signature]));
}

export function decodeCbor(bytes: Uint8Array) {
  return decode(bytes, { useMaps: true });
}

/** The Sig_structure of section 4.4. */
export function toBeSigned(header: Uint8Array, payload: Uint8Array): Bytes {
  return concat(encode(["Signature1", header, new Uint8Array(), payload]));
}

/** Tag 18. */
const TAG = Uint8Array.of(0xd2);
