// Ends logins when Hardhat exits.
//
// Hardhat and most scripts call `process.exit`, after which no request can run. So a child process sends them, and this one waits.
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";

/** @typedef {() => { url: string, headers: Record<string, string> }[]} ListLogins */

/** A gateway that does not respond must not hold up the exit. Its logins then expire by themselves. */
const WAIT_MS_MAX = 5000;

/** @type {Set<ListLogins>} */
const lists = new Set();

process.on("exit", () => {
  const logins = [...lists].flatMap((list) => list());
  if (logins.length === 0) return;
  const script = fileURLToPath(new URL("revoke.js", import.meta.url));
  // Other users can read a command line, but not the input. NODE_OPTIONS could load Hardhat again, or wait for a debugger.
  const env = { ...process.env, NODE_OPTIONS: "" };
  spawnSync(process.execPath, [script], { input: JSON.stringify(logins), stdio: ["pipe", "ignore", "ignore"], env, timeout: WAIT_MS_MAX });
});

/** @param {ListLogins} list */
export function endAtExit(list) {
  lists.add(list);
}

/** @param {ListLogins} list */
export function cancelEndAtExit(list) {
  lists.delete(list);
}
