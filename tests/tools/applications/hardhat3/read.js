// A script for Hardhat 3 that prints what the first two accounts hold of TOKEN, how many of its events they see, and a refusal.
import { artifacts, network } from "hardhat";
import { encodeEventTopics, encodeFunctionData } from "viem";

const { provider, close } = await network.create();
const { abi } = await artifacts.readArtifact("Share");
const [first, second] = await provider.request({ method: "eth_accounts" });
const to = process.env.TOKEN;
const call = (from, functionName, holder) => {
  return provider.request({ method: "eth_call", params: [{ from, to, data: encodeFunctionData({ abi, functionName, args: [holder] }) }] });
};

const balances = [await call(undefined, "balanceOf", first), await call(second, "balanceOf", second)].map(Number);
const topics = encodeEventTopics({ abi, eventName: "Transfer" });
const logs = await provider.request({ method: "eth_getLogs", params: [{ address: to, topics, fromBlock: "0x0" }] });
console.log(`balances ${balances}; events ${logs.length}`);
console.log(await call(second, "votesOf", first).catch((error) => error));
await close();
