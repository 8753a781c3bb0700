export type Hex = `0x${string}`;
export type Quantity = bigint | number | Hex;

/** An ethers 6 signer, a viem account or wallet client, or an EIP-1193 wallet such as `window.ethereum`. */
export type Signer =
  | { signMessage(message: any): Promise<string>; signTypedData(...typedData: any[]): Promise<string> }
  | { request(request: any): Promise<unknown> };

/** A login. Keep `token` and `url` secret: they give read access to the account's data. */
export interface Session {
  /** The account, or the first of several. */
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
  /** Nothing is signed if the server names another chain. Without it, the server can get a login for any network where the signer has data. */
  chainId?: Quantity;
  /** The site that the message names. By default, the origin of the page, or of the gateway outside a browser. */
  origin?: string;
  /** Sends the login's requests in place of `fetch`, for example with the header that a gateway with users needs. */
  gateway?: Gateway;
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
  /** A block number, by default that of the first available block. Tags such as `latest` cannot be signed. */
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

/** The URL of your organisation's gateway, or an ethers 6 provider, a viem client or an EIP-1193 provider that uses it. */
export type Gateway = string | { send(method: string, params: any[]): Promise<unknown> } | { request(request: any): Promise<unknown> };

/** An ethers 6 signer with a provider, a viem wallet client, or an EIP-1193 wallet. */
export type Sender = { sendTransaction(transaction: any): Promise<unknown> } | { request(request: any): Promise<unknown> };

/**
 * The address of an account, or the ID of an organisation's actor: 64 hexadecimal digits without `0x`.
 *
 * A private key looks like an ID. So each function with a gateway or a signer refuses an ID that the network has not published,
 * before it sends anything. The encoders have no connection: pass their arguments through `checkPrincipals`.
 */
export type Principal = string;

/** A `Date`, or whole seconds since 1970. A number that can only be milliseconds is refused. */
export type Expiry = Date | number | bigint;

/** Who may call the functions of a contract, and read its events. What is not listed is only for the readers. */
export interface Rules {
  /** `erc20`, `erc721`, `erc1155`, `erc3643`, `safe` or `entry_point`. `protect` recognises the standard without it. */
  preset?: string;
  /** They may call every function and read every event. */
  readers?: Principal[];
  /**
   * The callers of each function: `everyone`, the names of parameters, and principals. For example,
   * `{ "balanceOf(address owner)": ["owner"] }`. `only` limits parameters to the listed addresses, also for readers.
   */
  functions?: Record<string, string[] | { allow: string[]; only: Record<string, string[]> }>;
  /**
   * The readers of each event: `everyone`, `transaction sender`, the names of parameters, and principals. For example,
   * `{ "Paid(address indexed payer, address payee)": ["payer", "payee"] }`.
   */
  events?: Record<string, string[]>;
  /** The functions and events whose findings do no harm, each with the reason. It needs revision 4 of Ethereum. */
  accept?: Record<string, string>;
  /** What the contracts are that this one creates: public, or open to further callers and readers if no organisation manages them. */
  created?: "public" | Rules;
}

export interface PrepareOptions {
  /** Discards the rules in force. The gateway's organisation then is a reader only if the new rules name it. */
  replace?: boolean;
  /** Accepts functions and events that the contract's code lacks, for example those of a later upgrade. Most are misspelt. */
  allowMissing?: boolean;
}

export interface ProtectOptions extends PrepareOptions, Pick<CheckOptions, "abi"> {
  /** Gets each warning of `protect`, in place of `console.warn`. The rules are already stored by then. */
  onWarning?: (warning: string) => void;
}

/** Rules that a node has checked against the code of a contract. */
export interface PreparedRules {
  /** The rules with the entries of their preset. */
  rules: Rules;
  /** The signatures that the code lacks. */
  missing: string[];
  /** What the rules do not protect, one sentence each. Show them to the user. */
  warnings: string[];
}

export interface CheckOptions {
  /** The contract's ABI, or its artifact from Hardhat or Foundry. With it, findings name all functions, and each `indexed` is compared. */
  abi?: readonly object[] | { abi: readonly object[] };
  /** Rules to check in place of those in force. Take them from `prepareRules`. */
  rules?: Rules;
}

/** A mistake in access rules, or a disclosure that they accept. */
export interface Finding {
  kind: "leak" | "blocked" | "indexed" | "implementation" | "unprotected" | "incomplete";
  /** The function or the event, where the finding is about one. */
  subject: string;
  message: string;
  /** How to mend it. */
  hint: string;
  /** The call that shows it. Its accounts are invented, and the check has planted their funds. */
  call: { text: string; from: Hex; data: Hex } | null;
  /** The key under `accept` that would accept it. */
  key: string | null;
  /** Why the preset or the rules accept it. */
  reason?: string;
}

/** What a check has found. It cannot prove that there is no further leak. */
export interface CheckReport {
  findings: Finding[];
  accepted: Finding[];
  /** The findings of the kind `incomplete`, also the accepted ones, one sentence each. */
  unchecked: string[];
  /** The contracts whose code a proxy runs. */
  implementations: Hex[];
  /** The number of functions that the rival has tried. */
  functions: number;
}

/** A check has findings. The message lists them with their hints. */
export class CheckError extends Error {
  constructor(contract: string, report: CheckReport, isInForce?: boolean);
  report: CheckReport;
}

/** The public facts about the access rules of a contract. */
export interface Protection {
  /** `null` if the contract has no rules. */
  rules: Rules | null;
  /**
   * Whether the rules were set for this contract, are those with which it has started closed, or apply to all contracts with its code.
   * With `hidden views`, the contract takes all transactions, but answers only the views that the rules list.
   */
  source: "contract" | "deployment" | "hidden views" | "code" | null;
  /** Whether each new contract of the instance starts closed. Otherwise, this key and the next two are missing. */
  closesContracts?: boolean;
  /** Whether the contract can create contracts that would start closed. */
  isFactory?: boolean;
  /** Whether the contracts that it creates are public. */
  createsPublicContracts?: boolean;
  /** A principal, or `none` if only a vote can change the rules. */
  manager: string;
  /** Whether members have set the rules by vote. The manager then cannot change them. */
  pinned: boolean;
  /** Whether the instance has the confidential policy. Otherwise, nodes check no rule. */
  enforced: boolean;
  /** Whether the prices of gas are independent of the state. */
  constantGas: boolean;
  /** Whether the contract also decides about its events itself, with `canReadEvent`. */
  hasEventRule: boolean;
  /** `null` if the account has no code. */
  codeHash: Hex | null;
  warnings: string[];
}

/** A call of the registry. Send it as a transaction, or pass both fields to a Safe's `execTransaction`. */
export interface RegistryCall {
  to: Hex;
  data: Hex;
}

/** The address of the registry, which live instances have from revision 3 on. ISynodRegistry.sol documents it. */
export const REGISTRY_ADDRESS: Hex;

/** The ABI of the registry, in the JSON format of solc. */
export const REGISTRY_ABI: readonly {
  type: "function" | "event";
  name: string;
  inputs: readonly { name: string; type: string; indexed?: boolean }[];
  outputs?: readonly { name: string; type: string }[];
  stateMutability?: "view" | "nonpayable";
  anonymous?: boolean;
}[];

/** A JSON-RPC error. Code -32001 means that the account was not proven. Code 3 is a revert, with its reason in `data`. */
export class RpcError extends Error {
  constructor(method: string, error: { code: number; message: string; data?: unknown });
  code: number;
  data?: unknown;
}

/** The number of accounts that one login can cover. */
export const LOGIN_ACCOUNTS_MAX: number;

/**
 * Logs the signer's account in at the gateway with this URL. With several signers, the session covers all their accounts: a call runs
 * as its `from`, or else as the first account, and logs show what any of them may read.
 */
export function login(url: string, signer: Signer | readonly Signer[], options?: LoginOptions): Promise<Session>;

/**
 * Logs a Safe in, of version 1.3 or later and with its usual fallback handler. `owners` must reach its threshold. One after the
 * other, they sign a `SafeMessage` (EIP-712) with the hash of the login message.
 */
export function loginSafe(url: string, safe: string, owners: Signer[], options?: LoginOptions): Promise<Session>;

/**
 * Logs any contract account in (ERC-1271). `sign` gets the login message. It returns a signature that the contract's
 * `isValidSignature` accepts for the hash of that message (EIP-191).
 */
export function loginContract(
  url: string,
  account: string,
  sign: (message: string) => string | Promise<string>,
  options?: LoginOptions,
): Promise<Session>;

/** Ends a login. */
export function revoke(session: Pick<Session, "url">): Promise<void>;

/** Returns a signed call object for `eth_call` or `eth_estimateGas`. */
export function signCall(url: string, signer: Signer, call: Call, options?: QueryOptions): Promise<Call & Signed>;

/** Returns a signed filter for `eth_getLogs`. */
export function signLogQuery(url: string, signer: Signer, query: LogQuery, options?: QueryOptions): Promise<LogQuery & Signed>;

/** Returns a proof for the views of `contract`, which inherits `SynodAuth`. */
export function signReadProof(url: string, signer: Signer, contract: string, options?: LifetimeOptions): Promise<ReadProof>;

/**
 * Adds `rules` to those of `contract`, as `synod contract protect` does. A standard token needs no `rules`. The gateway's organisation
 * must be the manager, as it is for the contracts that it has deployed.
 *
 * It runs `check` first. If that has a finding, or the network is transparent, it throws a `CheckError` and stores nothing.
 */
export function protect(gateway: Gateway, contract: string, rules?: Rules, options?: ProtectOptions): Promise<PreparedRules>;

/** Returns the rules that `protect` would check, and changes nothing. Throws if they are invalid, or name something that the code lacks. */
export function prepareRules(gateway: Gateway, contract: string, rules?: Rules, options?: PrepareOptions): Promise<PreparedRules>;

/**
 * Plays the rival against `contract`, as `synod contract check` does, and throws a `CheckError` if there is a finding. Run it after each
 * upgrade. The gateway's organisation or its logged-in account must be a reader or the manager.
 */
export function check(gateway: Gateway, contract: string, options?: CheckOptions): Promise<CheckReport>;

/** Returns the rules and the manager of `contract`. Every organisation may ask. */
export function getRules(gateway: Gateway, contract: string): Promise<Protection>;

/**
 * Makes `contract` public, as its managing organisation. That removes its rules, and also opens its earlier events. If the contract can
 * create others, `created` must say whether those are public too, or start closed like any other.
 */
export function open(gateway: Gateway, contract: string, options?: { created?: "public" | "closed" }): Promise<void>;

/** Another name for `open`. */
export const unprotect: typeof open;

/** Hands `contract` from the gateway's organisation to another manager. An account manages it through the registry. */
export function handOver(gateway: Gateway, contract: string, manager: Principal): Promise<void>;

/** Gives up the management of `contract`. From then on, only a vote can change its rules. */
export function renounce(gateway: Gateway, contract: string): Promise<void>;

/**
 * Lets `reader` read for the signer's account until that time. Zero removes the reader. This sends a transaction, waits for its
 * receipt, and returns its hash. The signer needs no login. The right applies to all contracts, including later ones.
 *
 * The ID of an actor is first compared with those that the network has published. If the signer is a wallet that does not pass that
 * request on, give `options.gateway`. To remove a reader whose ID was never published, send `encodeSetReader(reader, 0)` yourself.
 */
export function nameReader(signer: Sender, reader: Principal, until: Expiry, options?: { gateway?: Gateway }): Promise<Hex>;

/**
 * Returns `value`, a principal or rules, unless it contains what may be a private key. It compares IDs with the gateway's list, and sends
 * none. For example: `encodeSetManager(token, await checkPrincipals(gateway, manager))`.
 */
export function checkPrincipals<Value extends Principal | Rules>(gateway: Gateway, value: Value): Promise<Value>;

/** The call with which the managing account replaces the rules of `contract`, or removes them. Take them from `prepareRules`. */
export function encodeSetRules(contract: string, rules: Rules | "none"): RegistryCall;

/** The call with which the managing account hands `contract` over. With `none`, it renounces the contract. */
export function encodeSetManager(contract: string, manager: Principal | "none"): RegistryCall;

/** The call with which an account, such as a Safe, names a reader. An expiry of zero removes the reader. */
export function encodeSetReader(reader: Principal, until: Expiry): RegistryCall;

/** The call with which an account, such as a Safe, ends all its logins. */
export function encodeEndLogins(): RegistryCall;

/** Sends a JSON-RPC request and returns its result. Throws an `RpcError` if the response is an error. */
export function request<Result = unknown>(
  url: string,
  method: string,
  params?: unknown[],
  options?: { headers?: Record<string, string> },
): Promise<Result>;
