export type Hex = `0x${string}`;
export type Quantity = bigint | number | Hex;

/** An ethers 6 signer, a viem account or wallet client, or an EIP-1193 wallet such as `window.ethereum`. */
export type Signer =
  | { signMessage(message: any): Promise<string>; signTypedData(...typedData: any[]): Promise<string> }
  | { request(request: any): Promise<unknown> };

/** A login. Keep `token` and `url` secret: they give read access to the account's data. */
export interface Session {
  address: Hex;
  /** For the header `Authorization: Bearer TOKEN`. It works only at gateways of the same organisation. */
  token: string;
  /** The gateway's URL with the token. Use it as the JSON-RPC URL of any tool. */
  url: string;
  expires: Date;
}

export interface LifetimeOptions {
  /** One hour by default, and at most 24 hours. */
  lifetimeSeconds?: number;
}

export interface LoginOptions extends LifetimeOptions {
  /** The site that the message names. By default, the origin of the page, or of the gateway outside a browser. */
  origin?: string;
}

export interface QueryOptions {
  /** The signature expires after this many blocks (1,000 by default), or with the account's next transaction. */
  blockRange?: Quantity;
}

export interface Call {
  to?: string | null;
  data?: string;
  value?: Quantity;
  gas?: Quantity;
  gasPrice?: Quantity;
}

export interface LogQuery {
  address?: string | string[];
  /** For each position: a topic, a list of alternatives, or `null` for any topic. */
  topics?: (string | string[] | null)[];
  /** A block number, 0 by default. Tags such as `latest` cannot be signed. */
  fromBlock?: Quantity;
  /** A block number, by default that of the latest block. */
  toBlock?: Quantity;
}

/** The fields that prove the reader of a query. */
export interface Signed {
  from: Hex;
  auth: { leash: { nonce: Hex; blockNumber: Hex; blockHash: Hex; blockRange: Hex }; signature: Hex };
}

/** The struct `SynodAuth.ReadProof`. */
export interface ReadProof {
  reader: Hex;
  expiry: bigint;
  v: number;
  r: Hex;
  s: Hex;
}

/** A JSON-RPC error. Code -32001 means that the account was not proven. Code 3 is a revert, with its reason in `data`. */
export class RpcError extends Error {
  constructor(method: string, error: { code: number; message: string; data?: unknown });
  code: number;
  data?: unknown;
}

/** Logs the signer's account in at the gateway with this URL. */
export function login(url: string, signer: Signer, options?: LoginOptions): Promise<Session>;

/** Ends a login. */
export function revoke(session: Pick<Session, "url">): Promise<void>;

/** Returns a signed call object for `eth_call` or `eth_estimateGas`. */
export function signCall(url: string, signer: Signer, call: Call, options?: QueryOptions): Promise<Call & Signed>;

/** Returns a signed filter for `eth_getLogs`. */
export function signLogQuery(url: string, signer: Signer, query: LogQuery, options?: QueryOptions): Promise<LogQuery & Signed>;

/** Returns a proof for the views of `contract`, which inherits `SynodAuth`. */
export function signReadProof(url: string, signer: Signer, contract: string, options?: LifetimeOptions): Promise<ReadProof>;

/** Sends a JSON-RPC request and returns its result. Throws an `RpcError` if the response is an error. */
export function request<Result = unknown>(url: string, method: string, params?: unknown[]): Promise<Result>;
