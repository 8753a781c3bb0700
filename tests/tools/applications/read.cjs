// A script for Hardhat 2 that prints what the first two accounts hold of TOKEN, and how many of its events they see.
const { ethers } = require("hardhat");

async function main() {
  const token = await ethers.getContractAt("Share", process.env.TOKEN);
  const signers = (await ethers.getSigners()).slice(0, 2);
  const balances = await Promise.all(signers.map((signer) => token.connect(signer).balanceOf(signer)));
  console.log(`balances ${balances}; events ${(await token.queryFilter("Transfer")).length}`);
}

main();
