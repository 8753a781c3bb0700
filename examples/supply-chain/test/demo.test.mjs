// What each of the four readers sees, with the ordinary and with the confidential contract.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { login, request } from "@synod/contracts";
import { Interface, Wallet, ZeroHash } from "ethers";
import { screenshot, shipmentsOn, withDemo } from "./demo.mjs";

const ALDER = ["AO-1042", "€4,200", "Microscope lenses", "€186,000"];
const BIRCH = ["BI-77", "€3,650", "Laser rangefinders", "€94,500"];
const HIDDEN = "Confidential";

test("the ordinary contract shows everything", () =>
  withDemo(["--plain"], async ({ pages }) => {
    for (const page of Object.values(pages)) assert.deepEqual(await shipmentsOn(page), [ALDER, BIRCH]);
    await screenshot(pages.competitor, "plain");
  }));

test("the confidential contract", (t) =>
  withDemo([], async (demo) => {
    await t.test("each reader sees its part", () => checkReaders(demo));
    await t.test("direct requests show the competitor nothing more", () => checkDirectRequests(demo));
    await t.test("a shipment goes from booking to delivery on phones", () => checkDelivery(demo));
  }));

test("the walkthrough shows the whole difference", () => {
  const cwd = `${process.env.SYNOD_REPOSITORY}/examples/supply-chain`;
  const { stdout } = spawnSync("diff", ["-U1", "plain/SupplyChain.sol", "confidential/SupplyChain.sol"], { cwd, encoding: "utf8" });
  const [, documented] = readFileSync(`${cwd}/../../docs/src/start/supply-chain.md`, "utf8").match(/```diff\n(.*?)```/s);
  assert.equal(documented, stdout.slice(stdout.indexOf("@@")).replace(/^ $/gm, ""));
});

async function checkReaders({ pages }) {
  const expected = {
    supplier: [ALDER],
    carrier: [ALDER, BIRCH].map(([number, freight]) => [number, freight, HIDDEN, HIDDEN]),
    customs: [ALDER, BIRCH].map(([number, , goods]) => [number, HIDDEN, goods, HIDDEN]),
    competitor: [BIRCH],
  };
  for (const [role, page] of Object.entries(pages)) {
    assert.deepEqual(await shipmentsOn(page), expected[role]);
    await screenshot(page, role);
  }
}

/** The competitor bypasses the page, and even knows the shipment's ID and the hash of its booking. */
async function checkDirectRequests({ contract, parties: { supplier, competitor } }) {
  const abi = new Interface(contract.abi);
  const [{ topics, transactionHash }] = await request(supplier.gateway, "eth_getLogs", [{ fromBlock: "0x0" }]);
  const session = await login(competitor.gateway, new Wallet(competitor.key));
  for (const url of [competitor.gateway, session.url]) {
    assert.deepEqual(await request(url, "eth_getLogs", [{ fromBlock: "0x0", topics: topics.slice(0, 2) }]), []);
    assert.equal(await request(url, "eth_getTransactionByHash", [transactionHash]), null);
    assert.equal(await request(url, "eth_getTransactionReceipt", [transactionHash]), null);

    const call = (name, id, from) =>
      request(url, "eth_call", [{ from, to: contract.address, data: abi.encodeFunctionData(name, [id]) }, "latest"]);
    for (const name of ["routeOf", "freightOf", "declarationOf", "saleOf", "pickUp", "clear", "deliver"]) {
      for (const id of [topics[1], ZeroHash]) await assert.rejects(call(name, id), { data: abi.getError("ReadDenied").selector });
      await assert.rejects(call(name, topics[1], supplier.address), { code: -32001 });
    }
  }
}

async function checkDelivery({ pages }) {
  const { supplier, carrier, customs, competitor } = pages;
  for (const page of Object.values(pages)) await page.setViewportSize({ width: 360, height: 740 });
  const card = (page) => page.locator("article", { hasText: "S-2001" });
  const book = async () => {
    await supplier.getByText("Book a shipment").click();
    await supplier.getByRole("button", { name: "Book", exact: true }).click();
  };

  await book();
  for (const [page, name] of [[carrier, "Pick up"], [customs, "Clear for import"], [carrier, "Deliver"]]) {
    await card(page).getByRole("button", { name }).click();
  }
  await card(supplier).locator("[aria-current]", { hasText: "Delivered" }).waitFor();
  assert.deepEqual(await shipmentsOn(supplier), [ALDER, ["S-2001", "€2,100", "Glass prisms", "€58,000"]]);

  await book();
  await supplier.getByText("this shipment number is already in use").waitFor();

  await competitor.reload();
  await competitor.getByText(/shipments? visible/).waitFor();
  assert.deepEqual(await shipmentsOn(competitor), [BIRCH]);
  for (const page of Object.values(pages)) assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360);
}
