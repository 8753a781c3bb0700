// Batches from Sawtooth's JavaScript SDK, and the programs around a gateway.
import { execFileSync, spawn } from "node:child_process";
import { createHash, randomUUID } from "node:crypto";
import { createRequire } from "node:module";

const require = createRequire(import.meta.url);
const { protobuf } = require("sawtooth-sdk");
const { CryptoFactory, createContext } = require("sawtooth-sdk/signing");

const context = createContext("secp256k1");
const signer = new CryptoFactory(context).newSigner(context.newRandomPrivateKey());
const key = signer.getPublicKey().asHex();

export const sha512 = (bytes) => createHash("sha512").update(bytes).digest("hex");
export const synod = (...args) => execFileSync("synod", args, { encoding: "utf8", stdio: "pipe" });

export function transaction(payload, fields) {
  const common = { signerPublicKey: key, batcherPublicKey: key, nonce: randomUUID(), payloadSha512: sha512(payload) };
  const header = protobuf.TransactionHeader.encode({ ...common, ...fields }).finish();
  return { header, headerSignature: signer.sign(header), payload };
}

export function batch(...transactions) {
  const header = protobuf.BatchHeader.encode({ signerPublicKey: key, transactionIds: transactions.map((it) => it.headerSignature) }).finish();
  return { header, headerSignature: signer.sign(header), transactions };
}

// Starts a program that ends with this one.
export function start(program, args, stdout = "ignore") {
  const child = spawn(program, args, { stdio: ["ignore", stdout, "inherit"] });
  process.on("exit", () => child.kill("SIGKILL"));
  child.unref();
  return child;
}

export class Gateway {
  static async start(participant, ...options) {
    const socket = `ipc://${process.env.SYNOD_DIR}/${randomUUID().slice(0, 8)}.sock`;
    // One gateway has a TCP port, as processors in containers need.
    const component = participant === 2 ? "tcp://127.0.0.1:0" : socket;
    const ports = ["--rpc-port", "0", "--sawtooth-port", "0", "--sawtooth-component", component];
    const identity = `${process.env.SYNOD_DIR}/participants/participant-${participant}`;
    let output = "";
    for await (const chunk of start("synod", ["gateway", "--json", ...ports, "--identity", identity, ...options], "pipe").stdout) {
      output += chunk;
      if (output.endsWith("}\n")) break;
    }
    const urls = JSON.parse(output);
    return Object.assign(new Gateway(), { url: urls.sawtooth_url, component: urls.sawtooth_component_url });
  }

  async get(path) {
    return (await fetch(this.url + path)).json();
  }

  async post(path, body, type) {
    return (await fetch(this.url + path, { method: "POST", body, headers: { "content-type": type } })).json();
  }

  submit(...batches) {
    return this.post("/batches", protobuf.BatchList.encode({ batches }).finish(), "application/octet-stream");
  }

  async statuses(batches, query = "?wait") {
    return (await this.post(`/batch_statuses${query}`, JSON.stringify(batches.map((it) => it.headerSignature)), "application/json")).data;
  }

  // For each batch, its status or the reason why it is invalid.
  async run(...batches) {
    const { error } = await this.submit(...batches);
    if (error) throw new Error(error.message);
    return (await this.statuses(batches)).map(({ status, invalid_transactions }) => invalid_transactions[0]?.message ?? status);
  }

  async value(address, query = "") {
    const { data, error } = await this.get(`/state/${address}${query}`);
    return error?.code ?? Buffer.from(data, "base64").toString("latin1");
  }
}
