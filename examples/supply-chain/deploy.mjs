// Compiles and deploys the contract, and books the first shipments.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { setTimeout } from "node:timers/promises";

// Unlike `import`, `require` searches NODE_PATH, where ./run installs the packages.
const require = createRequire(import.meta.url);
const { ContractFactory, JsonRpcProvider, Wallet } = require("ethers");
const solc = require("solc");

/** Deploys the `plain` or the `confidential` form. Each party sends its transactions through its own gateway. */
export async function deploy(form, { supplier, carrier, customs, competitor }) {
  const { abi, evm } = compile(form);
  const contract = await new ContractFactory(abi, evm.bytecode, wallet(customs)).deploy(customs.address);
  await contract.waitForDeployment();
  // Only customs could use its new contract. From here on, the contract's own code decides who reads.
  execFileSync("synod", ["contract", "open", contract.target, "--yes", "--identity", customs.identity], { stdio: "pipe" });
  const send = async (party, method, ...args) => (await contract.connect(wallet(party))[method](...args)).wait();

  const booking = await send(supplier, "book", carrier.address,
    { number: "AO-1042", origin: "Hamburg", destination: "Singapore" },
    { weightKg: 1850, chargeEur: 4200 },
    { goods: "Microscope lenses", tariffCode: "9002.19" },
    { buyer: "Meridian Labs", priceEur: 186_000 },
  );
  await send(carrier, "pickUp", booking.logs[0].args.id);
  const { blockNumber } = await send(competitor, "book", carrier.address,
    { number: "BI-77", origin: "Rotterdam", destination: "Osaka" },
    { weightKg: 920, chargeEur: 3650 },
    { goods: "Laser rangefinders", tariffCode: "9015.10" },
    { buyer: "Kita Survey", priceEur: 94_500 },
  );
  // Gateways may read from different nodes. Wait until each of them has both shipments.
  for (const { provider } of [supplier, carrier, customs, competitor].map(wallet)) {
    while ((await provider.getBlockNumber()) < blockNumber) await setTimeout(provider.pollingInterval);
  }
  return { address: contract.target, abi };
}

function wallet({ key, gateway }) {
  return new Wallet(key, new JsonRpcProvider(gateway, undefined, { cacheTimeout: -1, pollingInterval: 100 }));
}

function compile(form) {
  const read = (path) => readFileSync(new URL(path, import.meta.url), "utf8");
  const input = {
    language: "Solidity",
    sources: { main: { content: read(`${form}/SupplyChain.sol`) } },
    settings: { evmVersion: "cancun", outputSelection: { main: { SupplyChain: ["abi", "evm.bytecode.object"] } } },
  };
  const findImport = (path) => ({ contents: read(path.replace("@synod/", "../../")) });
  const { contracts, errors = [] } = JSON.parse(solc.compile(JSON.stringify(input), { import: findImport }));
  for (const error of errors) console.error(error.formattedMessage);
  if (errors.some(({ severity }) => severity === "error")) throw new Error(`cannot compile ${form}/SupplyChain.sol`);
  return contracts.main.SupplyChain;
}
