// Participant 2 deploys a token, protects it, and pays a new account. Prints the payment, and a login of the payee.
// Usage, in a sandbox's environment: node pay.mjs TOOLS PAYER_URL
import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { login } from "../../../contracts/index.js";

const [tools, payerUrl] = process.argv.slice(2);
const { SYNOD_DIR, SYNOD_RPC_URL } = process.env;
const require = createRequire(`${tools}/`);
const { ContractFactory, JsonRpcProvider, Wallet } = require("ethers");
const { abi, bytecode } = require("./contracts.json").Token;

const payer = Wallet.createRandom();
const payee = Wallet.createRandom();
const options = { cacheTimeout: -1, pollingInterval: 100, batchMaxCount: 1, staticNetwork: true };
const provider = new JsonRpcProvider((await login(payerUrl, payer)).url, undefined, options);

const token = await new ContractFactory(abi, bytecode, payer.connect(provider)).deploy();
await token.deploymentTransaction().wait();
const identity = `${SYNOD_DIR}/participants/participant-2`;
execFileSync("synod", ["contract", "protect", token.target, "--preset", "erc20", "--identity", identity]);
const { hash } = await (await token.transfer(payee.address, 700)).wait();

console.log(JSON.stringify({
  hash,
  token: token.target.toLowerCase(),
  payee: payee.address.toLowerCase(),
  login: (await login(SYNOD_RPC_URL, payee)).token,
}));
provider.destroy();
