// Compiles Fixtures.sol and the examples in the README against the installed package, and writes artifacts.json.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import solc from "solc";

const { resolve } = createRequire(import.meta.url);
const readme = readFileSync(join(dirname(resolve("@synod/contracts")), "README.md"), "utf8");
const examples = [...readme.matchAll(/```solidity\n(.*?)```/gs)].map(([, code]) => code);
const sources = {
  Fixtures: { content: readFileSync(new URL("Fixtures.sol", import.meta.url), "utf8") },
  Examples: { content: ["// SPDX-License-Identifier: Apache-2.0", "pragma solidity ^0.8.20;", ...examples].join("\n") },
};
const settings = {
  optimizer: { enabled: true },
  evmVersion: "osaka",
  outputSelection: { "*": { "*": ["abi", "evm.bytecode.object", "evm.deployedBytecode.object"] } },
};
const findImport = (path) => ({ contents: readFileSync(resolve(path), "utf8") });
const output = JSON.parse(solc.compile(JSON.stringify({ language: "Solidity", sources, settings }), { import: findImport }));
assert.deepEqual((output.errors ?? []).map((error) => error.formattedMessage), [], "the compiler reports errors or warnings");

const registry = output.contracts["@synod/contracts/ISynodRegistry.sol"];
const contracts = Object.entries({ ...output.contracts.Fixtures, ...output.contracts.Examples, ...registry });
const artifacts = contracts.map(([name, { abi, evm }]) => [
  name,
  { abi, bytecode: `0x${evm.bytecode.object}`, deployedBytecode: `0x${evm.deployedBytecode.object}` },
]);
writeFileSync("artifacts.json", JSON.stringify(Object.fromEntries(artifacts)));
