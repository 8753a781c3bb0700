// Forwards the steps of scenario.mjs to web3py.py. One process serves all steps, because web3.py takes seconds to load.
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

const script = fileURLToPath(new URL("web3py.py", import.meta.url));
const python = spawn(process.env.PYTHON, [script], { stdio: ["pipe", "pipe", "inherit"] });
const responses = createInterface(python.stdout)[Symbol.asyncIterator]();

const step = (name) => async (...args) => {
  python.stdin.write(`${JSON.stringify([name, ...args])}\n`);
  const { done, value } = await responses.next();
  if (done) throw new Error(`web3.py failed in step ${name}`);
  return JSON.parse(value);
};

export const [deploy, transfer, read] = ["deploy", "transfer", "read"].map(step);

export async function watch(url, token) {
  await step("watch")(url, token);
  // The scenario stops its watchers last.
  return { poll: () => step("poll")(url), stop: () => python.stdin.end() };
}
