// An EIP-1193 provider that keeps accounts logged in, for viem, wagmi and ethers. index.d.ts documents it.
import { request } from "../index.js";
import { Router } from "./router.js";

/** @type {typeof import("./index.js").createProvider} */
export function createProvider(url, signers, { headers, lifetimeSeconds, chainId } = {}) {
  /** @type {(target: string) => import("./router.js").Transport} */
  const connect = (target) => ({
    request: ({ method, params }) => request(target, method, /** @type {unknown[]} */ (params), { headers }),
  });
  const accounts = () => Promise.all([signers].flat().map(async (signer) => ({ address: await addressOf(signer), signer })));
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
 * @returns {Promise<string>}
 */
async function addressOf(signer) {
  /** @type {{ getAddress?(): Promise<string>, account?: { address: string }, address?: string, request?(call: object): Promise<string[]> }} */
  const known = Object(signer);
  const address = (await known.getAddress?.()) ?? known.account?.address ?? known.address;
  if (address) return address;
  if (known.request) return (await known.request({ method: "eth_requestAccounts" }))[0];
  throw new TypeError("the signer must be an ethers signer, a viem account or wallet client, or an EIP-1193 wallet");
}
