import { createConfig } from "ponder";
import { erc20Abi } from "viem";

export default createConfig({
  chains: { consortium: { id: 1337, rpc: process.env.GATEWAY } },
  contracts: { Share: { chain: "consortium", abi: erc20Abi, address: process.env.TOKEN as `0x${string}`, startBlock: 0 } },
  database: { kind: "pglite", directory: process.env.DATABASE },
});
