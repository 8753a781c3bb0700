// Only the owner may issue, and only the holder can pass its units on. Ignition tries both as calls before it sends them.
const { buildModule } = require("@nomicfoundation/hardhat-ignition/modules");

module.exports = buildModule("Issue", (m) => {
  const share = m.contract("Share", [m.getAccount(0)]);
  const issued = m.call(share, "issue", [m.getAccount(1), 40]);
  m.call(share, "transfer", [m.getAccount(2), 15], { from: m.getAccount(1), after: [issued] });
  return { share };
});
