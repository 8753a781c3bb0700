// Proves an Ethereum account to a Synod network: logins (EIP-4361), signed queries and read proofs (EIP-712).
// index.d.ts documents each function. The module has no imports, so browsers can load it directly.

/** Nodes accept only this statement, so a signature for another site's login is useless on Synod. */
const STATEMENT = "Allow this site to read all confidential data of my account on Synod.";

/** Well below the maximum of 24 hours, so that a fast clock does not make a login fail. */
const LIFETIME_SECONDS = 3600;

/** A busy network creates many blocks while a user confirms a signature. */
const BLOCK_RANGE = 1000;

const ZERO_ADDRESS = `0x${"00".repeat(20)}`;

const TYPES = {
  EIP712Domain: fields("string name,string version,uint256 chainId,address verifyingContract"),
  Leash: fields("uint64 nonce,uint64 blockNumber,bytes32 blockHash,uint64 blockRange"),
  Call: fields("address from,address to,uint64 gasLimit,uint256 gasPrice,uint256 value,bytes data,Leash leash"),
  LogQuery: fields("address from,address[] addresses,bytes32[][] topics,uint64 fromBlock,uint64 toBlock,Leash leash"),
  ReadProof: fields("address reader,uint64 expiry"),
};

export class RpcError extends Error {
  constructor(method, { code, message, data }) {
    super(`${method} failed: ${message}`);
    Object.assign(this, { name: "RpcError", code, data });
  }
}

export async function login(url, signer, { lifetimeSeconds = LIFETIME_SECONDS, origin } = {}) {
  const account = await accountOf(signer);
  const [address, chainId, nonce] = await Promise.all([
    checksummed(url, account.address),
    request(url, "eth_chainId"),
    request(url, "synod_nonce"),
  ]);
  // Wallets warn their users if the message names another site than the page.
  const site = new URL(origin ?? globalThis.location?.href ?? url);
  const now = new Date();
  const expires = new Date(now.getTime() + lifetimeSeconds * 1000);
  const message = [
    `${site.host} wants you to sign in with your Ethereum account:`,
    address,
    "",
    STATEMENT,
    "",
    `URI: ${site.origin}`,
    "Version: 1",
    `Chain ID: ${BigInt(chainId)}`,
    `Nonce: ${nonce}`,
    `Issued At: ${now.toISOString()}`,
    `Expiration Time: ${expires.toISOString()}`,
  ].join("\n");
  const token = await request(url, "synod_login", [message, await account.signMessage(message)]);
  return { address, token, url: `${url.replace(/(\/t\/\w+)?\/?$/, "")}/t/${token}`, expires };
}

export async function revoke(session) {
  await request(session.url, "synod_revoke");
}

export async function signCall(url, signer, { to, data = "0x", value = 0, gas = 0, gasPrice = 0 }, options) {
  const amounts = { gas: BigInt(gas), gasPrice: BigInt(gasPrice), value: BigInt(value) };
  const { gas: gasLimit, ...payment } = amounts;
  const proof = await signQuery(url, signer, "Call", { to: to ?? ZERO_ADDRESS, gasLimit, ...payment, data }, options);
  // A zero in the signed message stands for an omitted field.
  const present = Object.entries(amounts).filter(([, amount]) => amount !== 0n);
  return { ...(to && { to }), data, ...withQuantities(Object.fromEntries(present)), ...proof };
}

export async function signLogQuery(url, signer, { address, topics = [], fromBlock = 0, toBlock }, options) {
  const range = { fromBlock: BigInt(fromBlock), toBlock: BigInt(toBlock ?? (await request(url, "eth_blockNumber"))) };
  const list = (oneOrMany) => [oneOrMany ?? []].flat();
  const query = { addresses: list(address), topics: topics.map(list), ...range };
  const proof = await signQuery(url, signer, "LogQuery", query, options);
  return { address: query.addresses, topics, ...withQuantities(range), ...proof };
}

export async function signReadProof(url, signer, contract, { lifetimeSeconds = LIFETIME_SECONDS } = {}) {
  const account = await accountOf(signer);
  const chainId = BigInt(await request(url, "eth_chainId"));
  const message = { reader: account.address, expiry: BigInt(Math.floor(Date.now() / 1000 + lifetimeSeconds)) };
  const signature = await account.signTypedData({
    domain: { name: "SynodAuth", version: "1", chainId, verifyingContract: contract },
    types: { ReadProof: TYPES.ReadProof },
    primaryType: "ReadProof",
    message,
  });
  // Some hardware wallets return 0 or 1, but ecrecover expects 27 or 28.
  const v = 27 + (parseInt(signature.slice(130), 16) % 27);
  return { ...message, v, r: signature.slice(0, 66), s: `0x${signature.slice(66, 130)}` };
}

export async function request(url, method, params = []) {
  if (typeof url !== "string") throw new TypeError("the first argument must be the gateway's URL, as a string");
  const response = await fetch(url, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ jsonrpc: "2.0", id: 1, method, params }),
  });
  // The message omits the URL, which may contain a token.
  if (!response.ok) throw new Error(`${method} failed: HTTP status ${response.status}: ${await response.text()}`);
  const { result, error } = await response.json();
  if (error) throw new RpcError(method, error);
  return result;
}

/** Signs `query` with a leash, which limits how long the signature is valid. Returns the fields `from` and `auth`. */
async function signQuery(url, signer, primaryType, query, { blockRange = BLOCK_RANGE } = {}) {
  const account = await accountOf(signer);
  const [chainId, nonce, block] = await Promise.all([
    request(url, "eth_chainId"),
    request(url, "eth_getTransactionCount", [account.address, "pending"]),
    request(url, "eth_getBlockByNumber", ["latest", false]),
  ]);
  const leash = {
    nonce: BigInt(nonce),
    blockNumber: BigInt(block.number),
    blockHash: block.hash,
    blockRange: BigInt(blockRange),
  };
  const signature = await account.signTypedData({
    domain: { name: "synod", version: "1", chainId: BigInt(chainId) },
    types: { [primaryType]: TYPES[primaryType], Leash: TYPES.Leash },
    primaryType,
    message: { from: account.address, ...query, leash },
  });
  return { from: account.address, auth: { leash: withQuantities(leash), signature } };
}

/** Gives the signers of ethers and viem, and EIP-1193 wallets, a common interface. */
async function accountOf(signer) {
  if (signer.getAddress) {
    return {
      address: await signer.getAddress(),
      signMessage: (message) => signer.signMessage(message),
      signTypedData: ({ domain, types, message }) => signer.signTypedData(domain, types, message),
    };
  }
  const address = signer.account?.address ?? signer.address;
  if (address && signer.signTypedData) {
    return {
      address,
      signMessage: (message) => signer.signMessage({ message }),
      signTypedData: (typedData) => signer.signTypedData(typedData),
    };
  }
  if (signer.request) return walletAccount(signer);
  throw new TypeError("the signer must be an ethers signer, a viem account or wallet client, or an EIP-1193 wallet");
}

async function walletAccount(wallet) {
  const [address] = await wallet.request({ method: "eth_requestAccounts" });
  return {
    address,
    signMessage: (message) => wallet.request({ method: "personal_sign", params: [hex(message), address] }),
    signTypedData: (typedData) => {
      const EIP712Domain = TYPES.EIP712Domain.filter(({ name }) => name in typedData.domain);
      const complete = { ...typedData, types: { EIP712Domain, ...typedData.types } };
      const json = JSON.stringify(complete, (_, value) => (typeof value === "bigint" ? value.toString() : value));
      return wallet.request({ method: "eth_signTypedData_v4", params: [address, json] });
    },
  };
}

/** EIP-4361 requires the checksum of EIP-55, which wallets omit. Browsers lack Keccak, so the node computes the hash. */
async function checksummed(url, address) {
  const digits = address.slice(2).toLowerCase();
  const hash = (await request(url, "web3_sha3", [hex(digits)])).slice(2);
  return `0x${[...digits].map((digit, at) => (parseInt(hash[at], 16) >= 8 ? digit.toUpperCase() : digit)).join("")}`;
}

/** Replaces each bigint in `object` with a JSON-RPC quantity. */
function withQuantities(object) {
  const encode = (value) => (typeof value === "bigint" ? `0x${value.toString(16)}` : value);
  return Object.fromEntries(Object.entries(object).map(([name, value]) => [name, encode(value)]));
}

function hex(text) {
  return `0x${Array.from(new TextEncoder().encode(text), (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}

function fields(list) {
  return list.split(",").map((field) => field.split(" ")).map(([type, name]) => ({ name, type }));
}
