// Writes contracts.json: {Name: {functions, bytecode}}, where `functions` lists signatures.
// It compiles the SOURCES with the pinned solc. T-REX, ONCHAINID, Safe, Uniswap, WETH9 and ERC-4337's contracts keep the bytecode that their makers publish.
import { readFileSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import solc from "solc";

/** @typedef {{type: string, components?: Parameter[]}} Parameter */
/** @typedef {{type: string, name: string, inputs: Parameter[]}} AbiEntry */

const SOURCES = ["Contracts.sol", "Libraries.sol", "Mistakes.sol", "Standards.sol", "Upgrades.sol"];

/** The files of published artifacts whose names would be ambiguous, or whose folders have another layout. */
const RENAMED = {
  EntryPoint6: "entry-point-6/artifacts/EntryPoint.json",
  EntryPoint7: "entry-point-7/artifacts/EntryPoint.json",
  EntryPoint8: "entry-point-8/artifacts/EntryPoint.json",
  EntryPointSimulations7: "entry-point-7/artifacts/EntryPointSimulations.json",
  SimpleAccountFactory7: "entry-point-7/artifacts/SimpleAccountFactory.json",
  UniswapV2Factory: "@uniswap/v2-core/build/UniswapV2Factory.json",
  VestingWallet: "@openzeppelin/contracts/build/contracts/VestingWallet.json",
  WETH9: "canonical-weth/build/contracts/WETH9.json",
};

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
  sources: Object.fromEntries(SOURCES.map((file) => [file, { content: readFileSync(file, "utf8") }])),
  settings: {
    optimizer: { enabled: true, runs: 200 },
    evmVersion: "cancun",
    outputSelection: Object.fromEntries(SOURCES.map((file) => [file, { "*": ["abi", "evm.bytecode.object"] }])),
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
for (const [name, { abi, evm }] of SOURCES.flatMap((file) => Object.entries(output.contracts[file]))) {
  contracts[name] = describe(abi, `0x${evm.bytecode.object}`);
}
for (const [folder, paths] of Object.entries(PUBLISHED)) {
  for (const path of paths) {
    const name = basename(path);
    const { abi, bytecode } = JSON.parse(readFileSync(`node_modules/${folder}/${path}.sol/${name}.json`, "utf8"));
    contracts[name] = describe(abi, bytecode);
  }
}
for (const [name, file] of Object.entries(RENAMED)) {
  const { abi, bytecode } = JSON.parse(readFileSync(`node_modules/${file}`, "utf8"));
  contracts[name] = describe(abi, bytecode);
}
writeFileSync("contracts.json", JSON.stringify(contracts));
