// The steps of scenario.mjs with ethers.
import { Contract, ContractFactory, JsonRpcProvider, Wallet } from "ethers";
import { abi, bytecode, nullIf } from "./scenario.mjs";

const connect = (url) => new JsonRpcProvider(url, undefined, { cacheTimeout: -1, pollingInterval: 100 });

export async function deploy(url, key) {
  const token = await new ContractFactory(abi, bytecode, new Wallet(key, connect(url))).deploy();
  return (await token.waitForDeployment()).target;
}

export async function transfer(url, key, token, to, amount) {
  return (await new Contract(token, abi, new Wallet(key, connect(url))).transfer(to, amount)).wait();
}

export async function watch(url, token) {
  const provider = connect(url);
  const amounts = [];
  // The first poll shows that the filter is installed.
  await new Promise((resolve) => {
    provider.on("debug", ({ payload }) => [payload].flat().some((call) => call?.method === "eth_getFilterChanges") && resolve());
    new Contract(token, abi, provider).on("Transfer", (from, to, value) => amounts.push(String(value)));
  });
  return { poll: () => amounts, stop: () => provider.removeAllListeners() };
}

export async function read(url, { token: address, hash, blockNumber, holder }) {
  const provider = connect(url);
  const token = new Contract(address, abi, provider);
  const receipt = await provider.getTransactionReceipt(hash);
  return {
    symbol: await token.symbol(),
    balance: await token.balanceOf(holder).then(String, nullIf(/ReadDenied/)),
    amounts: (await token.queryFilter("Transfer", 0)).map(({ args }) => String(args.value)),
    sender: (await provider.getTransaction(hash))?.from ?? null,
    receipt: receipt && { from: receipt.from, logs: receipt.logs.length },
    inBlock: (await provider.getBlock(blockNumber)).transactions.includes(hash),
  };
}
