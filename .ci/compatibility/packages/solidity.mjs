// Prints the syntax trees of the files in the arguments, as a JSON list. `solidity.py` reads it.

import { readFileSync } from "node:fs";
import process from "node:process";
import { parse } from "@solidity-parser/parser";

const trees = process.argv.slice(2).map((file) => parse(readFileSync(file, "utf8"), { range: true }));
console.log(JSON.stringify(trees));
