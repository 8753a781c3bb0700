/** A client for the JSON API of a Synod gateway, and an offline verifier of receipts. */

export type { Bytes, Content, Key } from "./bytes.js";
export type { Certification } from "./certificate.js";
export * as claims from "./claims.js";
export { Client } from "./client.js";
export type { ClientOptions, Message, MessageOptions, PayloadOptions, SharedOption, WriteOptions } from "./client.js";
export { SynodError } from "./error.js";
export { Service } from "./receipt.js";
export type { Schemas } from "./schemas.js";
export { pemSigner, type Signer } from "./signer.js";
export type { NewBallot, NewStatement, PreparedStatement } from "./statement.js";
