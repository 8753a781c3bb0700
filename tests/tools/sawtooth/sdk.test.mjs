// Sawtooth's unmodified SDKs, as clients and as processors, against the gateways of two executors and of an unlisted actor.
//
// Needs a sandbox whose participants 1 and 2 execute the families script, intkey and xo, and the folder of `synod_tools::sawtooth` as
// the working directory. SAWTOOTH_OPENAPI names Sawtooth's description of its REST API.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { Gateway, batch, sha512, start, synod, transaction } from "./sdk.mjs";

const folder = mkdtempSync("run.");
process.on("exit", () => rmSync(folder, { recursive: true }));
const [bank, port, unlisted] = await Promise.all([Gateway.start(1, "--token-file", `${folder}/token`), Gateway.start(2), Gateway.start(3)]);
start("node", ["processor.cjs", bank.component]);
start("venv/bin/python", ["processor.py", bank.component]);

const COMMITTED = "COMMITTED";
const address = (name) => `5c${sha512(name).slice(0, 68)}`;
const script = (steps, fields) =>
  transaction(Buffer.from(JSON.stringify(steps)), { familyName: "script", familyVersion: "js", inputs: ["5c"], outputs: ["5c"], ...fields });

for (const familyVersion of ["js", "python"]) {
  const [one, two] = [address(familyVersion), address(`${familyVersion} 2`)];
  const run = async (steps, fields) => (await bank.run(batch(script(steps, { familyVersion, ...fields }))))[0];

  test(`${familyVersion}: a transaction sees earlier ones, and has a receipt`, async () => {
    const last = script([["count", one], ["delete", two], ["event", "sale", "tea"], ["data", "done"]], { familyVersion });
    assert.deepEqual(await bank.run(batch(script([["count", one], ["set", two, "x"]], { familyVersion }), last)), [COMMITTED]);
    assert.deepEqual([await bank.value(one), await bank.value(two)], ["2", 75]);
    const [receipt] = (await bank.get(`/receipts?id=${last.headerSignature}`)).data;
    assert.deepEqual(new Set(receipt.state_changes), new Set([{ address: one, type: "SET", value: btoa("2") }, { address: two, type: "DELETE" }]));
    assert.deepEqual(receipt.events, [{ event_type: "sale", attributes: [{ key: "key", value: "tea" }], data: btoa("tea") }]);
    assert.deepEqual(receipt.data, [btoa("done")]);
  });

  test(`${familyVersion}: an invalid transaction undoes its batch`, async () => {
    const refused = script([["refuse", "sold out"]], { familyVersion });
    const both = batch(script([["count", one]], { familyVersion }), refused);
    const [status] = (await (await fetch(`${(await bank.submit(both)).link}&wait=60`)).json()).data;
    const invalid_transactions = [{ id: refused.headerSignature, message: "sold out", extended_data: btoa("more") }];
    assert.deepEqual(status, { id: both.headerSignature, status: "INVALID", invalid_transactions });
    assert.equal(await bank.value(one), "2");
  });

  test(`${familyVersion}: headers and namespaces bound a processor`, async () => {
    assert.match(await run([["count", one]], { inputs: [two] }), /unauthorized/);
    assert.match(await run([["count", one]], { outputs: [two] }), /unauthorized/);
    assert.match(await run([["set", "1cf126".padEnd(70, "0"), "x"]], { outputs: [""] }), /not in a namespace of the family script/);
    assert.match(await run([["fail", "no database"]]), /has failed 3 times: no database/);
  });
}

test("a batch waits for its processor, and others overtake one that lacks a dependency", async () => {
  const first = script([["set", address("order"), "first"]]);
  const second = script([["set", address("order"), "second"]], { dependencies: [first.headerSignature] });
  const batches = [batch(second), batch(first)];
  await port.submit(...batches);
  assert.deepEqual((await port.statuses(batches, "?wait=1")).map((it) => it.status), ["PENDING", "PENDING"]);
  assert.equal((await bank.statuses(batches))[0].status, "UNKNOWN");
  start("node", ["processor.cjs", port.component]);
  assert.deepEqual((await port.statuses(batches)).map((it) => it.status), [COMMITTED, COMMITTED]);
  assert.equal(await port.value(address("order")), "second");
});

test("two organisations change one value, and each batch counts once", async () => {
  const counts = (length) => Array.from({ length }, () => batch(script([["count", address("shared")]])));
  const [ours, theirs, both] = [counts(40), counts(40), counts(20)];
  const statuses = await Promise.all([bank.run(...both, ...ours), port.run(...both, ...theirs)]);
  assert.deepEqual(new Set(statuses.flat()), new Set([COMMITTED]));
  assert.match((await bank.run(batch(script([]), ours[0].transactions[0])))[0], /already committed/);
  assert.equal(await bank.value(address("shared")), "100");
});

test("a batch runs again if its value changes meanwhile", async () => {
  const [value, marker] = [address("contested"), `${folder}/read`];
  const slow = bank.run(batch(script([["count", value], ["pause", marker]])));
  while (!existsSync(marker)) await setTimeout(10);
  assert.deepEqual(await port.run(batch(script([["set", value, "10"]]))), [COMMITTED]);
  writeFileSync(`${marker}.continue`, "");
  assert.deepEqual([await slow, await bank.value(value)], [[COMMITTED], "11"]);
});

test("batches keep their order when a processor dies in a transaction", async () => {
  const [value, marker, gateway] = [address("survivor"), `${folder}/dying`, await Gateway.start(1)];
  const dying = start("node", ["processor.cjs", gateway.component]);
  const statuses = gateway.run(batch(script([["set", value, "1"], ["pause", marker]])), batch(script([["count", value]])));
  while (!existsSync(marker)) await setTimeout(10);
  dying.kill("SIGKILL");
  writeFileSync(`${marker}.continue`, "");
  start("node", ["processor.cjs", gateway.component]);
  assert.deepEqual([await statuses, await gateway.value(value)], [[COMMITTED, COMMITTED], "2"]);
});

test("a batch with too large results is refused", async () => {
  const fill = (name) => ["fill", address(name), 3 << 20];
  const [once, twice] = await bank.run(batch(script([fill("a"), fill("a"), ["delete", address("a")]])), batch(script([fill("a"), fill("b")])));
  assert.equal(once, COMMITTED);
  assert.match(twice, /too much/);
});

test("pages cover each list once, in both directions", async () => {
  const all = async (path) => {
    const items = [];
    for (let next = bank.url + path; next; ) {
      const { data, paging } = await (await fetch(next)).json();
      items.push(...data);
      next = paging.next;
    }
    return items;
  };
  for (const list of ["blocks", "batches", "transactions", "state"]) {
    const whole = (await bank.get(`/${list}?limit=1000`)).data;
    assert.ok(whole.length > 3, list);
    assert.deepEqual(await all(`/${list}?limit=3`), whole, list);
    assert.deepEqual(await all(`/${list}?limit=3&reverse`), whole.reverse(), list);
  }
  const blocks = await all("/blocks?reverse");
  assert.deepEqual(blocks.map((it) => it.header.previous_block_id), ["0".repeat(16), ...blocks.slice(0, -1).map((it) => it.header_signature)]);
  const first = `?head=${blocks[1].header_signature}`;
  assert.deepEqual([await bank.value(address("js"), first), await bank.value(address("python"), first)], ["2", 75]);
  assert.deepEqual(await all(`/state${first}`), [{ address: address("js"), data: btoa("2") }]);
  assert.deepEqual(await all(`/batches${first}`), blocks[1].batches);
});

test("a batch has a receipt of the ledger", async () => {
  const [{ header_signature: id }, other] = (await bank.get("/batches")).data;
  const file = `${folder}/batch.cose`;
  const txid = (await fetch(`${bank.url}/batches/${id}`)).headers.get("synod-txid");
  synod("receipt", "get", txid, "--out", file);
  assert.match(synod("receipt", "verify", file, "--batch", id), /proves that the batch/);
  assert.throws(() => synod("receipt", "verify", file, "--batch", other.header_signature), /does not prove/);

  // The claims would confirm a guess of the ID. One of the two executors is not the sender.
  const fetchAs = (number) => synod("receipt", "get", txid, "--identity", `${process.env.SYNOD_DIR}/participants/participant-${number}`);
  assert.equal(fetchAs(1), fetchAs(2));
  assert.throws(() => fetchAs(3), /ReceiptPrivate/);
});

test("errors have Sawtooth's codes", async () => {
  const [id, bytes] = ["a".repeat(128), "application/octet-stream"];
  for (const [response, code] of [
    [bank.submit(batch({ ...script([]), payload: Buffer.from("[ ]") })), 30],
    [bank.submit(batch(script([], { familyName: "sawtooth_settings" }))), 30],
    [bank.post("/batches", Buffer.alloc(1 << 20, "\n\0"), bytes), 30],
    [bank.submit(), 34],
    [bank.post("/batches", "\n", bytes), 35],
    [bank.post("/batches", "", "text/plain"), 42],
    [bank.post("/batch_statuses", "[]", "text/plain"), 43],
    [bank.post("/batch_statuses", "{}", "application/json"), 46],
    [bank.get(`/state?head=${id}`), 50],
    [bank.get("/state?limit=0"), 53],
    [bank.get("/blocks?start=0xffffff"), 54],
    [bank.get("/blocks?reverse=x"), 57],
    [bank.get("/blocks/1"), 60],
    [bank.get("/state/5c"), 62],
    [bank.get("/batch_statuses"), 66],
    [bank.get(`/blocks/${id}`), 70],
    [bank.get(`/batches/${id}`), 71],
    [bank.get(`/transactions/${id}`), 72],
    [bank.get(`/receipts?id=${id}`), 80],
    [bank.get("/receipts"), 83],
  ]) {
    assert.equal((await response).error.code, code);
  }
});

test("an unlisted actor neither reads nor writes", async () => {
  for (const response of [unlisted.get("/blocks"), unlisted.get(`/state/${address("js")}`), unlisted.submit(batch(script([])))]) {
    assert.match((await response).error.message, /neither an executor nor a reader/);
  }
});

test("the Python SDK submits batches and follows events", () => promisify(execFile)("venv/bin/python", ["client.py", bank.url, bank.component]));

// They need libzmq, OpenSSL and protoc, and their lock files no longer build: cargo install sawtooth-intkey sawtooth-xo.
// So this test runs only on request, like those that Rust ignores.
test("Sawtooth's own processors run", { skip: !process.env.SYNOD_SAWTOOTH_PROCESSORS && "set SYNOD_SAWTOOTH_PROCESSORS" }, async () => {
  for (const program of ["intkey-tp-rust", "xo-tp-rust"]) start(program, ["-C", bank.component]);
  const call = (familyName, namespace) => (payload) =>
    batch(transaction(Buffer.from(payload, "latin1"), { familyName, familyVersion: "1.0", inputs: [namespace], outputs: [namespace] }));
  const [intkey, xo] = [call("intkey", "1cf126"), call("xo", "5b7349")];
  const cbor = (verb, value) => `\xa3dNameaadVerbc${verb}eValue${String.fromCharCode(value)}`;
  const [set, increased, again] = await bank.run(...[cbor("set", 5), cbor("inc", 2), cbor("set", 1)].map(intkey));
  assert.deepEqual([set, increased, await bank.value(`1cf126${sha512("a").slice(-64)}`)], [COMMITTED, COMMITTED, "\xa1aa\x07"]);
  assert.match(again, /already/);
  const moves = await bank.run(...["g,create,", "g,take,5", "g,take,5"].map(xo));
  assert.deepEqual(moves.slice(0, 2), [COMMITTED, COMMITTED]);
  assert.match(moves[2], /taken/);
  assert.match(await bank.value(`5b7349${sha512("g").slice(0, 64)}`), /^g,----X----,P2-NEXT/);
});

// In each of these, Sawtooth itself differs from its description.
const REVIEWED = [
  // The description allows any text for IDs, addresses and orders, any limit, empty lists, and JSON in place of protobuf.
  /^ST202 .*"code":(34|35|46|53|54|57|60|62|66|82|83),/s,
  // Protobuf's JSON has 64-bit numbers as strings.
  /^ST108 .*Schema at \/definitions\/BlockHeader\/properties\/block_num:/s,
  // It does not list status 404 for an unknown head or receipt.
  /^ST103 .*Received: 404.*"code":(50|80),/s,
  // Its text gives a meaning to a `wait` that is no integer.
  /^ST201 .*parameter `wait` in query/s,
];

const openapi = process.env.SAWTOOTH_OPENAPI;
test("schemathesis has only reviewed findings", { skip: !existsSync(openapi ?? "") && `no description at ${openapi}` }, async () => {
  const options = ["--url", port.url, "--seed", "1", "--max-examples", "30", "--request-timeout", "30", "--continue-on-failure"];
  const { stdout } = await promisify(execFile)("../venv/bin/schemathesis", ["run", openapi, ...options], { cwd: folder }).catch((it) => it);
  assert.match(stdout, /Tested: 15\n/);
  const findings = stdout.split("= SUMMARY =")[0].split(/^- (?=ST\d+ )/m).slice(1);
  assert.equal(`${findings.length}`, stdout.match(/(\d+) unique failures/)?.[1], stdout);
  assert.deepEqual(findings.filter((finding) => !REVIEWED.some((known) => known.test(finding))), []);
});
