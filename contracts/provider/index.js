// An EIP-1193 provider that keeps accounts logged in, for viem, wagmi and ethers. index.d.ts documents it.
import { request } from "../index.js";
import { walletAccount } from "./logins.js";
import { Router } from "./router.js";

/** @type {typeof import("./index.js").createProvider} */
export function createProvider(url, signers, { headers, lifetimeSeconds, chainId } = {}) {
  /** @type {(target: string) => import("./router.js").Transport} */
  const connect = (target) => ({
    request: ({ method, params }) => request(target, method, /** @type {unknown[]} */ (params), { headers }),
  });
  const accounts = () => Promise.all([signers].flat().map(accountOf));
  const router = new Router({ url, headers, connect, accounts, lifetimeSeconds, chainId, onChainIdMissing });
  return {
    request: (call) => router.request(call, () => connect(url).request(call)),
    close: () => router.logins.end(),
  };
}

/** @param {string} host */
function onChainIdMissing(host) {
  throw new Error(`no login is signed for ${host}, because it could name any chain\nhint: give createProvider the option chainId`);
}

/**
 * @param {import("../index.js").Signer} signer
 * @returns {Promise<import("./logins.js").Account>}
 */
async function accountOf(signer) {
  /** @type {{ getAddress?(): Promise<string>, account?: { address: string }, address?: string, signTypedData?: unknown, request?: unknown }} */
  const known = Object(signer);
  if (known.getAddress) return { address: await known.getAddress(), signer };
  const address = known.account?.address ?? known.address;
  if (address && known.signTypedData) return { address, signer };
  if (!known.request) throw new TypeError("the signer must be an ethers signer, a viem account or wallet client, or an EIP-1193 wallet");
  /** @type {import("./router.js").Transport} */
  const wallet = Object(signer);
  const [selected] = /** @type {string[]} */ (await wallet.request({ method: "eth_requestAccounts" }));
  return walletAccount(selected, (call) => wallet.request(call));
}
