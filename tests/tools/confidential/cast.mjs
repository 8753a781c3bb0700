// The steps of scenario.mjs with cast.
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { getAddress, id } from "ethers";
import { bytecode, nullIf } from "./scenario.mjs";

const READ_DENIED = new RegExp(id("ReadDenied()").slice(0, 10));

async function cast(url, command, ...args) {
  const { stdout } = await promisify(execFile)("cast", [command, "--json", "--rpc-url", url, ...args]);
  return JSON.parse(stdout);
}

const amountsOf = (logs) => logs.map(({ data }) => String(BigInt(data)));

export async function deploy(url, key) {
  return (await cast(url, "send", "--private-key", key, "--create", bytecode)).contractAddress;
}

export async function transfer(url, key, token, to, amount) {
  const receipt = await cast(url, "send", "--private-key", key, token, "transfer(address,uint256)", to, amount);
  return { hash: receipt.transactionHash, blockNumber: receipt.blockNumber };
}

/** Polls a filter, because `cast logs --subscribe` needs a WebSocket. */
export async function watch(url, address) {
  const filter = await cast(url, "rpc", "eth_newFilter", JSON.stringify({ address }));
  const logs = [];
  return {
    async poll() {
      logs.push(...(await cast(url, "rpc", "eth_getFilterChanges", filter)));
      return amountsOf(logs);
    },
  };
}

export async function read(url, { token, hash, blockNumber, holder, account }) {
  // Unlike the other tools, cast always names a sender: the zero address by default.
  const from = account ? ["--from", account] : [];
  const view = async (...args) => String((await cast(url, "call", ...from, token, ...args))[0]);
  const transaction = await cast(url, "tx", hash).catch(nullIf(/not found/));
  const receipt = await cast(url, "receipt", "--async", hash).catch(nullIf(/not found/));
  return {
    symbol: await view("symbol()(string)"),
    balance: await view("balanceOf(address)(uint256)", holder).catch(nullIf(READ_DENIED)),
    amounts: amountsOf(await cast(url, "logs", "--from-block", "0", "--address", token)),
    sender: transaction && getAddress(transaction.from),
    receipt: receipt && { from: getAddress(receipt.from), logs: receipt.logs.length },
    inBlock: (await cast(url, "block", blockNumber)).transactions.includes(hash),
  };
}
