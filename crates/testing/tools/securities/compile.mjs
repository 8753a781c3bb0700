// Writes contracts.json: {Name: {functions, bytecode}}, where `functions` lists signatures.
// It compiles Contracts.sol with the pinned solc. T-REX, ONCHAINID and Safe keep the bytecode that their makers publish.
import { readFileSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import solc from "solc";

/** @typedef {{type: string, components?: Parameter[]}} Parameter */
/** @typedef {{type: string, name: string, inputs: Parameter[]}} AbiEntry */

/** The paths of the published artifacts, without their extensions, by their folder in node_modules. */
const PUBLISHED = {
  "@tokenysolutions/t-rex/artifacts/contracts": [
    "DVD/DVDTransferManager",
    "compliance/modular/ModularCompliance",
    "compliance/modular/modules/MaxBalanceModule",
    "compliance/modular/modules/ModuleProxy",
    "registry/implementation/ClaimTopicsRegistry",
    "registry/implementation/IdentityRegistry",
    "registry/implementation/IdentityRegistryStorage",
    "registry/implementation/TrustedIssuersRegistry",
    "token/Token",
  ],
  "@onchain-id/solidity/artifacts/contracts": ["Identity"],
  "@safe-global/safe-contracts/build/artifacts/contracts": [
    "SafeL2",
    "handler/CompatibilityFallbackHandler",
    "proxies/SafeProxyFactory",
  ],
};

/**
 * @param {Parameter[]} parameters
 * @returns {string} their types as in a signature, in parentheses
 */
function typesOf(parameters) {
  const types = parameters.map(({ type, components }) => (components ? type.replace("tuple", typesOf(components)) : type));
  return `(${types.join(",")})`;
}

/**
 * @param {AbiEntry[]} abi
 * @param {string} bytecode
 */
function describe(abi, bytecode) {
  const functions = abi.filter(({ type }) => type === "function").map(({ name, inputs }) => name + typesOf(inputs));
  return { functions, bytecode };
}

const input = {
  language: "Solidity",
  sources: { "Contracts.sol": { content: readFileSync("Contracts.sol", "utf8") } },
  settings: {
    optimizer: { enabled: true, runs: 200 },
    evmVersion: "cancun",
    outputSelection: { "Contracts.sol": { "*": ["abi", "evm.bytecode.object"] } },
  },
};
/** @param {string} path */
const findImport = (path) => ({ contents: readFileSync(`node_modules/${path}`, "utf8") });
const output = JSON.parse(solc.compile(JSON.stringify(input), { import: findImport }));

const errors = (output.errors ?? []).filter(({ severity }) => severity === "error");
if (errors.length > 0) {
  console.error(errors.map(({ formattedMessage }) => formattedMessage).join("\n"));
  process.exit(1);
}

/** @type {Record<string, {functions: string[], bytecode: string}>} */
const contracts = {};
for (const [name, { abi, evm }] of Object.entries(output.contracts["Contracts.sol"])) {
  contracts[name] = describe(abi, `0x${evm.bytecode.object}`);
}
for (const [folder, paths] of Object.entries(PUBLISHED)) {
  for (const path of paths) {
    const name = basename(path);
    const { abi, bytecode } = JSON.parse(readFileSync(`node_modules/${folder}/${path}.sol/${name}.json`, "utf8"));
    contracts[name] = describe(abi, bytecode);
  }
}
writeFileSync("contracts.json", JSON.stringify(contracts));
