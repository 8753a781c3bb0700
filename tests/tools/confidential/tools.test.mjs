import { test } from "node:test";
import { check } from "./scenario.mjs";

for (const tool of ["ethers", "viem", "web3py", "cast"]) {
  test(`${tool} deploys, transfers, waits, reads and watches`, async () => check(await import(`./${tool}.mjs`)));
}
