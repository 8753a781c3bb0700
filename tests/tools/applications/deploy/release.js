// For hardhat-deploy: a token behind its default proxy, and one from the CREATE2 proxy.
module.exports = async ({ deployments, getUnnamedAccounts }) => {
  const [from] = await getUnnamedAccounts();
  const execute = { init: { methodName: "initialize", args: [from] } };
  await deployments.deploy("Treasury", { from, contract: process.env.IMPLEMENTATION, proxy: { execute } });
  await deployments.deploy("Share", { from, args: [from], deterministicDeployment: true });
};
