#!/usr/bin/env node
// Forge would download a native compiler. This gives the compiler from npm the same interface.
const { readFileSync } = require("node:fs");
const solc = require("solc");

console.log(process.argv.includes("--version") ? `Version: ${solc.version()}` : solc.compile(readFileSync(0, "utf8")));
