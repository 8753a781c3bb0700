// The steps of scenario.mjs with viem.
import { createWalletClient, getAddress, http, publicActions } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { abi, bytecode, nullIf } from "./scenario.mjs";

function connect(url, { key, onFetchRequest } = {}) {
  const transport = http(url, { onFetchRequest, timeout: 60_000 });
  return createWalletClient({ account: key && privateKeyToAccount(key), transport, pollingInterval: 100 }).extend(publicActions);
}

export async function deploy(url, key) {
  const client = connect(url, { key });
  const hash = await client.deployContract({ abi, bytecode, chain: null });
  return (await client.waitForTransactionReceipt({ hash })).contractAddress;
}

export async function transfer(url, key, address, to, amount) {
  const client = connect(url, { key });
  const hash = await client.writeContract({ address, abi, functionName: "transfer", args: [to, BigInt(amount)], chain: null });
  return { hash, blockNumber: (await client.waitForTransactionReceipt({ hash })).blockNumber };
}

export function watch(url, address) {
  const amounts = [];
  const onLogs = (logs) => amounts.push(...logs.map(({ args }) => String(args.value)));
  return new Promise((resolve, onError) => {
    // The first poll shows that the filter is installed.
    const onFetchRequest = (_, { body }) => {
      if (body.includes("eth_getFilterChanges")) resolve({ poll: () => amounts, stop });
    };
    const stop = connect(url, { onFetchRequest }).watchContractEvent({ address, abi, eventName: "Transfer", onLogs, onError });
  });
}

export async function read(url, { token: address, hash, blockNumber, holder }) {
  const client = connect(url);
  const view = (functionName, ...args) => client.readContract({ address, abi, functionName, args });
  const events = await client.getContractEvents({ address, abi, eventName: "Transfer", fromBlock: 0n });
  const transaction = await client.getTransaction({ hash }).catch(nullIf(/TransactionNotFound/));
  const receipt = await client.getTransactionReceipt({ hash }).catch(nullIf(/TransactionReceiptNotFound/));
  return {
    symbol: await view("symbol"),
    balance: await view("balanceOf", holder).then(String, nullIf(/ReadDenied/)),
    amounts: events.map(({ args }) => String(args.value)),
    sender: transaction && getAddress(transaction.from),
    receipt: receipt && { from: getAddress(receipt.from), logs: receipt.logs.length },
    inBlock: (await client.getBlock({ blockNumber })).transactions.includes(hash),
  };
}
