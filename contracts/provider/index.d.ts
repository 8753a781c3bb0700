import type { LifetimeOptions, Quantity, Signer } from "../index.js";

export interface ProviderOptions extends LifetimeOptions {
  /** Logins are signed only for this chain. It is optional only for a gateway on this machine, such as a sandbox's. */
  chainId?: Quantity;
  /** For each request, such as `Authorization` for a gateway with users. */
  headers?: Record<string, string>;
}

/** An EIP-1193 provider. It signs no transactions, so give the library its accounts as usual. */
export interface Provider {
  // biome-ignore lint/suspicious/noExplicitAny: viem and ethers each narrow the result by the method.
  request(request: { method: string; params?: unknown }): Promise<any>;
  /** Ends the logins. A later request would begin new ones. */
  close(): Promise<void>;
}

/**
 * Returns a provider for the gateway at `url` that keeps the signers logged in. Use it as `custom(provider)` in viem and wagmi, and as
 * `new BrowserProvider(provider)` in ethers.
 *
 * It logs an account in when a request first needs that, and again before the login expires. A call runs as its `from`, or else as the
 * first signer. Logs show what any of the first 32 signers may read. On other chains and on transparent networks, it only passes requests on.
 */
export function createProvider(url: string, signers: Signer | readonly Signer[], options?: ProviderOptions): Provider;
