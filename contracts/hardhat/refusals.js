// Names the function in a refusal of access rules. A node knows only the signatures in rules and presets, but a project has its artifacts.

/**
 * @typedef {{ type: string, name?: string, inputs?: Parameter[], stateMutability?: string }} Entry
 * @typedef {{ type: string, components?: Parameter[] }} Parameter
 * @typedef {{ abi: Entry[], sourceName?: string, contractName?: string, deployedBytecode?: string }} Artifact
 * @typedef {(bytes: Uint8Array) => Uint8Array | Promise<Uint8Array>} Keccak
 *
 * @typedef {object} Artifacts
 * @property {() => Promise<Iterable<string>>} getAllFullyQualifiedNames
 * @property {(name: string) => Promise<Artifact>} readArtifact
 */

const REFUSAL = /access rules: 0x[0-9a-f]{40} (?:may not call|has called) (0x[0-9a-f]{8}) of 0x[0-9a-f]{40}(?: with an address that is not listed)?/;

// The node cannot tell a view from an action, so it offers a command for each. The wrong one would admit every account.
const ADVICE_FOR_VIEW = /\. If the function shows one account's data, .*? --allow '[^']*'/;
const ADVICE_FOR_ACTION = /\. If it is no view, .*? --open '[^']*'/;

/** The selector of `Error(string)`, and the offset of its text. */
const REASON_HEAD = `0x08c379a0${"20".padStart(64, "0")}`;

/**
 * Completes a refusal as the node does for a function that it knows: in the message, and in the revert data, which Ignition shows.
 * @param {Error & { data?: unknown }} error
 * @param {Artifacts} artifacts
 * @param {() => Promise<Keccak>} loadKeccak
 */
export async function nameRefusedFunction(error, artifacts, loadKeccak) {
  const selector = REFUSAL.exec(error.message)?.[1];
  if (!selector || error.message.includes(". The function is ")) return;
  // Unreadable artifacts must not hide the refusal.
  const found = await findFunction(selector, artifacts, loadKeccak).catch(() => undefined);
  if (!found) return;
  const { signature, isView } = found;

  // The node's commands have placeholders for a function that it does not know.
  const viewName = /^(.+)\(address\)$/.exec(signature)?.[1] ?? "VIEW";
  const complete = (/** @type {string} */ text) =>
    text
      .replace(REFUSAL, (refusal) => `${refusal}. The function is ${signature}`)
      .replace(isView ? ADVICE_FOR_ACTION : ADVICE_FOR_VIEW, "")
      .replaceAll("'SIGNATURE", () => `'${signature}`)
      .replace("'VIEW(", () => `'${viewName}(`);
  // Node.js prints the stack of an uncaught error, which has a copy of the message.
  const stack = complete(error.stack ?? "");
  error.message = complete(error.message);
  Object.defineProperty(error, "stack", { value: stack, writable: true, configurable: true });
  if (typeof error.data === "string" && error.data.startsWith(REASON_HEAD)) error.data = changeReason(error.data, complete);
}

/**
 * @param {string} data The encoding of `Error(string)`.
 * @param {(reason: string) => string} change
 */
function changeReason(data, change) {
  const size = Number.parseInt(data.slice(REASON_HEAD.length, REASON_HEAD.length + 64), 16);
  const reason = Buffer.from(data.slice(REASON_HEAD.length + 64), "hex").toString("utf8", 0, size);
  const digits = Buffer.from(change(reason)).toString("hex");
  return REASON_HEAD + (digits.length / 2).toString(16).padStart(64, "0") + digits.padEnd(Math.ceil(digits.length / 64) * 64, "0");
}

/**
 * @param {string} selector
 * @param {Artifacts} artifacts
 * @param {() => Promise<Keccak>} loadKeccak
 */
async function findFunction(selector, artifacts, loadKeccak) {
  const keccak = await loadKeccak();
  for (const name of await artifacts.getAllFullyQualifiedNames()) {
    const { abi } = await artifacts.readArtifact(name);
    for (const entry of abi.filter(({ type }) => type === "function")) {
      const signature = `${entry.name}${tupleOf(entry.inputs)}`;
      const hash = Buffer.from(await keccak(Buffer.from(signature)));
      const isView = entry.stateMutability === "view" || entry.stateMutability === "pure";
      if (`0x${hash.toString("hex", 0, 4)}` === selector) return { signature, isView };
    }
  }
  return undefined;
}

/**
 * The canonical form of a list of types, such as `(address,(uint256,bytes)[])`.
 * @param {Parameter[]} [parameters]
 * @returns {string}
 */
function tupleOf(parameters = []) {
  return `(${parameters.map(({ type, components }) => type.replace(/^tuple/, () => tupleOf(components))).join(",")})`;
}
