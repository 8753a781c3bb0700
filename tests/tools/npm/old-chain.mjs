// Writes genesis.json and chain.rlp of a chain with proof of authority into the current directory, and prints its facts.
//
//     node old-chain.mjs clique|ibft2|qbft|quorum ACCOUNTS BLOCKS [FIRST]
//
// Every fourth block has a payment with a fee. With `quorum`, a private transaction follows it. Only the first and the last block
// have a true state root, and commits have no true seals: an import checks neither. With FIRST, the export begins at that
// block, and all state roots are true, so that a longer export continues a shorter one.
import { closeSync, openSync, writeFileSync, writeSync } from "node:fs";

import { SigningKey, computeAddress, keccak256, toBeArray } from "ethers";

const [engine, accounts, blocks] = [process.argv[2], Number(process.argv[3]), Number(process.argv[4])];
const firstExported = Number(process.argv[5] ?? 0);
const CHAIN_ID = 7070;
const REWARD = engine === "clique" ? 0n : 5n;

const bytes = (hex) => Buffer.from(hex.slice(2), "hex");
const text = (data) => `0x${data.toString("hex")}`;
const hash = (data) => bytes(keccak256(data));
const zeros = (size) => Buffer.alloc(size);

/** RLP of a list, a number or bytes. */
function rlp(item) {
  const isList = Array.isArray(item);
  const body = isList ? Buffer.concat(item.map(rlp)) : Buffer.isBuffer(item) ? item : Buffer.from(toBeArray(item));
  if (!isList && body.length === 1 && body[0] < 0x80) return body;
  const first = isList ? 0xc0 : 0x80;
  const size = body.length < 56 ? [] : toBeArray(body.length);
  return Buffer.concat([Buffer.of(first + (size.length ? 55 + size.length : body.length), ...size), body]);
}

/** The root of a Merkle Patricia trie. Keys are hexadecimal, of equal length, and nodes too long to be embedded. */
function root(entries) {
  const path = (nibbles, isLeaf) => Buffer.from((nibbles.length % 2 ? "13" : ["00", "20"])[Number(isLeaf)] + nibbles, "hex");
  const node = (all, depth) => {
    const [[first, value], [last]] = [all[0], all.at(-1)];
    if (all.length === 1) return hash(rlp([path(first.slice(depth), true), value]));
    let shared = depth;
    while (first[shared] === last[shared]) shared++;
    if (shared > depth) return hash(rlp([path(first.slice(depth, shared), false), node(all, shared)]));
    const children = Array.from({ length: 17 }, () => []);
    for (const entry of all) children[Number.parseInt(entry[0][depth], 16)].push(entry);
    return hash(rlp(children.map((child) => (child.length ? node(child, depth + 1) : 0))));
  };
  return entries.length ? node(entries.sort(([one], [other]) => (one < other ? -1 : 1)), 0) : hash(rlp(0));
}

const EMPTY = root([]);
const NO_CODE = hash(zeros(0));
const listRoot = (items) => root(items.map((item, index) => [rlp(index).toString("hex"), rlp(item)]));
const [payer, sealer] = ["11", "22"].map((byte) => new SigningKey(`0x${byte.repeat(32)}`));
const [from, proposer] = [payer, sealer].map((key) => computeAddress(key).toLowerCase());
const holder = (number) => `0x${(0x10000 + number).toString(16).padStart(40, "0")}`;
const beneficiary = engine === "qbft" ? holder(accounts) : proposer;

const balances = new Map([[from, 10n ** 18n]]);
for (let number = 0; number < accounts; number++) balances.set(holder(number), BigInt(1 + number));
const alloc = Object.fromEntries([...balances].map(([address, balance]) => [address.slice(2), { balance: String(balance) }]));
const pay = (address, wei) => wei && balances.set(address, (balances.get(address) ?? 0n) + wei);
let nonce = 0;

function stateRoot() {
  const leaf = ([address, balance]) => [keccak256(address).slice(2), rlp([address === from ? nonce : 0, balance, EMPTY, NO_CODE])];
  return root([...balances].map(leaf));
}

function transaction(to, value, isPrivate) {
  const fields = [nonce++, 2, 50_000, bytes(to), value, Buffer.alloc(isPrivate ? 64 : 0, 1)];
  const { r, s, yParity } = payer.sign(hash(rlp(isPrivate ? fields : [...fields, CHAIN_ID, 0, 0])));
  const fee = 2n * (isPrivate ? 21_000n + 64n * 16n : 21_000n);
  pay(from, -fee - value);
  pay(to, value);
  pay(beneficiary, fee);
  return [...fields, 35 + 2 * (isPrivate ? 1 : CHAIN_ID) + yParity, BigInt(r), BigInt(s)];
}

/** The header as it is stored, and its hash. `fields` gives the header with some `extraData`. */
function seal(number, fields) {
  if (engine === "clique") {
    const { r, s, yParity } = sealer.sign(hash(rlp(fields(zeros(32)))));
    const rest = number ? [bytes(r), bytes(s), Buffer.of(yParity)] : [bytes(proposer), zeros(65)];
    const header = fields(Buffer.concat([zeros(32), ...rest]));
    return [header, hash(rlp(header))];
  }
  const [round, seals] = number ? [number % 3, [1, 2, 3].map((byte) => Buffer.alloc(65, byte))] : [0, []];
  const common = [zeros(32), [bytes(proposer)], engine === "ibft2" ? 0 : []];
  const header = fields(rlp([...common, engine === "ibft2" ? Buffer.of(0, 0, 0, round) : round, seals]));
  return [header, hash(rlp(number ? fields(rlp(engine === "ibft2" ? common : [...common, 0, []])) : header))];
}

const mixHash = engine === "clique" ? zeros(32) : Buffer.from("ctical byzantine fault tolerance");
const config = {
  clique: { clique: { blockperiodseconds: 2 } },
  ibft2: { ibft2: { blockreward: "5" } },
  qbft: { qbft: { blockreward: "0x5", miningbeneficiary: beneficiary }, contractSizeLimit: 2147483647 },
  quorum: { isQuorum: true, qbft: { policy: 0, blockReward: "0x5" }, maxCodeSizeConfig: [{ block: 0, size: 64 }] },
}[engine];
const [file, NO_UNCLES, GAS_LIMIT] = [openSync("chain.rlp", "w"), hash(rlp([])), 0x1fffffffffffff];
let head = zeros(32);
for (let number = 0; number <= blocks; number++) {
  const transactions = number % 4 === 1 ? [transaction(holder(number % accounts), 7n, false)] : [];
  if (transactions.length && engine === "quorum") transactions.push(transaction(holder(0), 0n, true));
  if (number) pay(beneficiary, REWARD);
  const gasUsed = transactions.length ? 21_000 : 0;
  const roots = [
    number === 0 || number === blocks || firstExported ? stateRoot() : zeros(32),
    listRoot(transactions),
    listRoot(transactions.map(() => [1, gasUsed, zeros(256), []])),
  ];
  const miner = number && engine !== "clique" ? bytes(proposer) : zeros(20);
  const [parent, time] = [head, 1_600_000_000 + 2 * number];
  const fields = (extra) => [parent, NO_UNCLES, miner, ...roots, zeros(256), 1, number, GAS_LIMIT, gasUsed, time, extra, mixHash, zeros(8)];
  const [header, blockHash] = seal(number, fields);
  head = blockHash;
  if (number) {
    if (number >= firstExported) writeSync(file, rlp([header, transactions, []]));
  } else {
    const first = { timestamp: time, gasLimit: `0x${GAS_LIMIT.toString(16)}`, difficulty: "0x1", extraData: text(header[12]) };
    const genesis = { config: { chainId: CHAIN_ID, berlinBlock: 0, ...config }, ...first, mixHash: text(mixHash), alloc };
    writeFileSync("genesis.json", JSON.stringify(genesis));
  }
}
closeSync(file);
console.log(JSON.stringify({ head: text(head), key: payer.privateKey, beneficiary, earned: String(balances.get(beneficiary)) }));
