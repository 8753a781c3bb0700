/** As much of PEM (RFC 7468) and DER as it takes to hand keys to WebCrypto, which reads no certificates. */

import { type Bytes, concat, fromBase64 } from "./bytes.js";

/** The content of the first block with this label. */
export function pemBlock(text: string, label: string): Bytes {
  const block = new RegExp(`-----BEGIN ${label}-----(.*?)-----END ${label}-----`, "s").exec(text);
  if (!block) throw new Error(`it has no complete block ${label}`);
  return fromBase64(block[1]);
}

/** The SubjectPublicKeyInfo of the first certificate (RFC 5280, section 4.1). */
export function publicKeyInfo(pem: string): Bytes {
  const [certificate, ...trailing] = split(pemBlock(pem, "CERTIFICATE"));
  const fields = children(children(certificate.whole)[0]);
  // Certificates of version 1 omit the version.
  const info = fields[fields[0][0] === VERSION ? 6 : 5];
  if (!info || trailing.length > 0) throw new Error("the certificate is malformed");
  return info;
}

/** Wraps an elliptic curve key of SEC 1 in PKCS #8 (RFC 5208, section 5), with the algorithm of its public key. */
export function toPkcs8(sec1: Bytes, publicKey: Bytes): Bytes {
  const [version, algorithm] = [element(INTEGER, Uint8Array.of(0)), children(publicKey)[0]];
  return element(SEQUENCE, concat(version, algorithm, element(OCTET_STRING, sec1)));
}

function children(sequence: Bytes): Bytes[] {
  if (sequence?.[0] !== SEQUENCE) throw new Error("the certificate is malformed");
  return split(split(sequence)[0].content).map((child) => child.whole);
}

function split(der: Bytes): { whole: Bytes; content: Bytes }[] {
  const elements = [];
  for (let rest = der; rest.length > 0; ) {
    const isLong = rest[1] >= 0x80;
    const start = isLong ? 2 + rest[1] - 0x80 : 2;
    const end = start + (isLong ? rest.subarray(2, start).reduce((size, byte) => size * 256 + byte, 0) : rest[1]);
    if (rest.length < 2 || end > rest.length) throw new Error("the certificate is malformed");
    elements.push({ whole: rest.subarray(0, end), content: rest.subarray(start, end) });
    rest = rest.subarray(end);
  }
  return elements;
}

function element(tag: number, content: Uint8Array): Bytes {
  const size = content.length;
  const length = size < 0x80 ? [size] : size < 0x100 ? [0x81, size] : [0x82, size >> 8, size & 0xff];
  return concat(Uint8Array.of(tag, ...length), content);
}

const INTEGER = 0x02;
const OCTET_STRING = 0x04;
const SEQUENCE = 0x30;
const VERSION = 0xa0;
