// The module for Hardhat 2 in the parent project, as an ES module.
import { buildModule } from "@nomicfoundation/hardhat-ignition/modules";

export default buildModule("Issue", (m) => {
  const share = m.contract("Share", [m.getAccount(0)]);
  const issued = m.call(share, "issue", [m.getAccount(1), 40]);
  m.call(share, "transfer", [m.getAccount(2), 15], { from: m.getAccount(1), after: [issued] });
  return { share };
});
