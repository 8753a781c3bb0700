/** Keys that sign proposals, ballots and the other statements. */

import { type Bytes, type Content, concat, toText } from "./bytes.js";
import { SynodError } from "./error.js";
import { pemBlock, publicKeyInfo, toPkcs8 } from "./pem.js";

/** A key of the gateway's organisation, such as in an HSM. */
export interface Signer {
  /** The key's certificate, followed by its issuers, in PEM. */
  readonly certificates: string;
  /** Signs with Ed25519, or with ECDSA and the curve's hash: SHA-256 or SHA-384. In DER, or r followed by s. */
  sign(data: Bytes): Uint8Array | Promise<Uint8Array>;
}

/** Signs with an unencrypted P-256, P-384 or Ed25519 key in PEM. One text with key and certificates can be both arguments. */
export async function pemSigner(certificates: Content, key: Content): Promise<Signer> {
  const chain = toText(certificates).match(/-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/gs) ?? [];
  const { algorithm, info, publicKey } = await importPublic(chain[0] ?? "");
  const privateKey = await importPrivate(toText(key), info, algorithm);
  const sign = async (data: Bytes) => new Uint8Array(await crypto.subtle.sign(algorithm, privateKey, data));
  // WebCrypto cannot compare keys. This text is no statement, and its signature stays here.
  const probe = concat("synod key check");
  if (!(await crypto.subtle.verify(algorithm, publicKey, await sign(probe), probe))) {
    throw new SynodError("SignerNotValid", "the key does not belong to the first certificate");
  }
  return { certificates: `${chain.join("\n")}\n`, sign };
}

async function importPublic(certificate: string) {
  for (const algorithm of ALGORITHMS) {
    try {
      const info = publicKeyInfo(certificate);
      return { algorithm, info, publicKey: await crypto.subtle.importKey("spki", info, algorithm, true, ["verify"]) };
    } catch {
      // The key may be of the next kind.
    }
  }
  throw new SynodError("SignerNotValid", "the certificate is not X.509 in PEM, with a P-256, P-384 or Ed25519 key");
}

async function importPrivate(pem: string, info: Bytes, algorithm: Algorithm): Promise<CryptoKey> {
  try {
    const pkcs8 = pem.includes(SEC1) ? toPkcs8(pemBlock(pem, SEC1), info) : pemBlock(pem, "PRIVATE KEY");
    return await crypto.subtle.importKey("pkcs8", pkcs8, algorithm, false, ["sign"]);
  } catch {
    const hint = "pass the unencrypted key of the first certificate, in PEM";
    throw new SynodError("SignerNotValid", "the private key cannot be read", hint);
  }
}

const SEC1 = "EC PRIVATE KEY";
const ALGORITHMS = [
  { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" },
  { name: "ECDSA", namedCurve: "P-384", hash: "SHA-384" },
  { name: "Ed25519" },
];
