import { type Bytes, type Content, sha256 } from "./bytes.js";

/** The claims digest of the ledger for an adapter's claims, which are the hash of `fields`. */
export async function ofAdapter(name: string, ...fields: Content[]): Promise<Bytes> {
  return sha256("synod adapter claims v1", await sha256(...fields), name);
}
