// Calls the TypeScript package, which is built in ./dist. The arguments and the output are those of package.py.
import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";

const { Client, Service, SynodError } = await import(pathToFileURL("dist/index.js").href);

/** @param {unknown} error */
function codeOf(error) {
  if (!(error instanceof SynodError)) throw error;
  return error.code;
}

/** @param {string[]} args */
async function fetchReceipts([url, hash, login]) {
  const client = new Client(url);
  const event = await client.getEventReceipt(hash, 0, { login }).then(JSON.parse, codeOf);
  return [event, await client.getEthereumReceipt(hash, { login }).then((receipt) => receipt.length, codeOf)];
}

/** @param {string[]} args */
async function verify([pem, ...files]) {
  const service = await Service.fromPem(readFileSync(pem));
  return Promise.all(files.map((file) => service.verifyEvent(readFileSync(file)).catch(codeOf)));
}

const [command, ...args] = process.argv.slice(2);
console.log(JSON.stringify(await (command === "fetch" ? fetchReceipts(args) : verify(args))));
