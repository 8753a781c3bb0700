//! A search for the events of an account costs only those events, and finds what a search of the whole contract finds.

use alloy_consensus::TxEip1559;

use super::*;
use crate::common::paths::unsigned_call;
use crate::common::wallet::eip1559;
use crate::confidential::{allow, note};

const CUSTODIAN: u8 = 4;
/// The organisation that submits the transactions of invented accounts.
const BANK: u8 = 7;

const TRANSFER: &str = "Transfer(address indexed from, address indexed to, uint256)";

/// Code that emits the three words of its input as topics.
const EMITTER: &str = "6040356020355f355f5fa3";

/// Like [`EMITTER`], but an input of four words gives four topics.
const WIDE_EMITTER: &str = "366080146013576040356020355f355f5fa3005b6060356040356020355f355f5fa4";

/// For three words, this code is like [`EMITTER`]. It stores a single word as its facet, and passes other calls to that facet.
const DIAMOND: &str = "36606014601b5736602014602857365f5f375f5f365f5f545af4005b6040356020355f355f5fa3005b5f355f55";

fn transfer_topic() -> B256 {
    keccak256("Transfer(address,address,uint256)")
}

fn invented(number: u64) -> Address {
    Address::from_word(keccak256(number.to_be_bytes()))
}

/// The input with which [`EMITTER`] emits `event`.
fn emit(event: B256, from: Address, to: Address) -> Bytes {
    [event, from.into_word(), to.into_word()].concat().into()
}

/// The input with which [`WIDE_EMITTER`] emits `event` with a fourth topic.
fn emit_wide(event: B256, to: Address) -> Bytes {
    [event, invented(0).into_word(), to.into_word(), B256::ZERO].concat().into()
}

fn received_by(contract: Address, account: Address) -> Value {
    json!({"fromBlock": "0x0", "address": contract, "topics": [transfer_topic(), null, account.into_word()]})
}

/// Rules under which the bank makes [`EMITTER`] emit, and these parameters name the readers of a transfer.
fn emitter_rules(readers: Value) -> Value {
    json!({"readers": [actor(BANK)], "events": {TRANSFER: readers}})
}

impl World {
    fn protected_token(&mut self) -> Address {
        let token = self.deploy(token::creation_code());
        self.protect(token, &json!({"preset": "erc20", "readers": [actor(READER)]}));
        token
    }

    fn protected_emitter(&mut self, readers: Value) -> Address {
        let emitter = self.install(EMITTER);
        self.protect(emitter, &emitter_rules(readers));
        emitter
    }

    /// A proxy of `Notes` that forwards only the calls of the holder. It seems to have no `canReadEvent`, but its logs are guarded.
    fn holders_proxy(&mut self) -> Address {
        self.install(&format!("3373{:x}14601d575f5ffd5b365f5f375f5f365f73{:x}5af4", address(HOLDER), self.notes))
    }

    /// Commits a block with one call, which the bank submits for a new account.
    fn call_as_bank(&mut self, contract: Address, input: Bytes) {
        let sender = invented(self.network.worker.tip().0);
        let transaction = TxEip1559 { gas_limit: 200_000, ..eip1559(0, contract.into(), 0, input) };
        self.network.actor = org(BANK).actor;
        assert_eq!(self.network.execute(vec![unsigned_call("main", sender, transaction)])[0].status, 200);
    }

    /// The logs for `filter`, and the steps that the search has taken from the budget for reads.
    #[track_caller]
    fn search(&mut self, client: &Client, filter: &Value) -> (Vec<Value>, u64) {
        let steps_left = |world: &Self| world.network.worker.reader().latest().state.budget().left();
        let before = steps_left(self);
        let logs = serde_json::from_value(self.result(client, "eth_getLogs", json!([filter]))).unwrap();
        (logs, before - steps_left(self))
    }

    /// The number of searches for `filter` that succeed in one batch, which shows how much of its gas and its reads each takes.
    fn searches_per_batch(&mut self, client: &Client, filter: &Value) -> usize {
        let request = json!({"id": 1, "method": "eth_getLogs", "params": [filter]});
        let reply = self.post(client, &json!(vec![request; 40]));
        let answers: Vec<Value> = serde_json::from_slice(&reply.body).unwrap();
        answers.iter().filter(|answer| answer["result"].is_array()).count()
    }

    /// Checks that `topics` select from the logs of `contracts` what a search without topics finds. Returns the number of logs.
    #[track_caller]
    fn check_against_scan(&mut self, client: &Client, contracts: &[Address], topics: &[Vec<B256>]) -> usize {
        let (mut expected, _) = self.search(client, &json!({"fromBlock": "0x0", "address": contracts}));
        expected.retain(|log| {
            let emitted: Vec<B256> = serde_json::from_value(log["topics"].clone()).unwrap();
            let is_among = |(any_of, topic): (&Vec<B256>, &B256)| any_of.is_empty() || any_of.contains(topic);
            emitted.len() >= topics.len() && topics.iter().zip(&emitted).all(is_among)
        });
        let (found, _) = self.search(client, &json!({"fromBlock": "0x0", "address": contracts, "topics": topics}));
        assert_eq!(found, expected, "{topics:?} of {contracts:?} at {}", client.path);
        found.len()
    }
}

/// Each transfer has its own block. The holder receives 200, and other holders 400 or 4,000.
#[test]
fn the_transfers_of_others_cost_nothing() {
    let [few, many] = [2, 20].map(|others_per_transfer| {
        let mut world = new_world();
        let token = world.protected_token();
        for _ in 0..200 {
            world.call_as_bank(token, token::transfer(address(HOLDER), 0));
            for other in 0..others_per_transfer {
                world.call_as_bank(token, token::transfer(invented(other), 0));
            }
        }
        let holder = world.log_in(HOLDER, HOLDER);
        let (scanned, scan_steps) = world.search(&holder, &json!({"fromBlock": "0x0", "address": token}));
        let (found, steps) = world.search(&holder, &received_by(token, address(HOLDER)));
        assert_eq!((found.len(), &found), (200, &scanned));
        println!("{others_per_transfer} others for each transfer: {steps} steps, and {scan_steps} for the scan");
        (steps, scan_steps)
    });
    assert!(2 * many.0 <= 3 * few.0, "{few:?} {many:?}");
    assert!(many.1 >= 4 * few.1, "the steps must show the growth of a scan: {few:?} {many:?}");
}

#[test]
fn the_rules_decide_who_searches_by_account() {
    let mut world = new_world();
    let emitter = world.protected_emitter(json!(["to"]));
    world.transact(HOLDER, REGISTRY, set_reader(org_word(CUSTODIAN), u64::MAX));
    world.call_as_bank(emitter, emit(transfer_topic(), invented(0), address(HOLDER)));
    for _ in 0..1_500 {
        world.call_as_bank(emitter, emit(transfer_topic(), invented(0), invented(1)));
    }
    let holder = world.log_in(HOLDER, HOLDER);
    let rival = world.log_in(HOLDER, RIVAL);
    let filter = received_by(emitter, address(HOLDER));
    let is_cheap =
        |world: &mut World, client: &Client| world.search(client, &filter).1 <= synod_kv::ReadBudget::PADDING_STEPS;
    for client in [&holder, &rival.and(&holder), &org(CUSTODIAN), &org(BANK), &auditor()] {
        assert!(is_cheap(&mut world, client), "{}", client.path);
    }
    assert!(!is_cheap(&mut world, &rival));
    for readers in [json!(["from"]), json!(["transaction sender"]), json!([])] {
        world.protect(emitter, &emitter_rules(readers.clone()));
        assert!(!is_cheap(&mut world, &holder), "{readers}");
    }

    world.protect(emitter, &emitter_rules(json!(["everyone"])));
    assert!(is_cheap(&mut world, &rival));

    // The table of a code serves like the contract's own.
    let code_hash = keccak256(hex::decode(EMITTER).unwrap()).to_string();
    let contracts = json!({emitter.to_string(): {"rules": "none"}});
    world.vote(json!({"contracts": contracts, "code": {code_hash: emitter_rules(json!(["to"]))}}));
    assert!(is_cheap(&mut world, &holder));
}

/// The history spans both revisions and both policies, and the rules change after it.
#[test]
fn a_search_by_account_finds_what_the_scan_finds() {
    let mut world = world_of_revision_3();
    let token = world.protected_token();
    let emitter = world.protected_emitter(json!(["to"]));
    let open = world.install(EMITTER);
    world.transact(HOLDER, REGISTRY, set_reader(org_word(CUSTODIAN), u64::MAX));
    let [holder, rival] = [HOLDER, RIVAL].map(address);
    let approval = keccak256("Approval(address,address,uint256)");

    for policy in ["confidential", "transparent", "confidential", "confidential", ""] {
        for (from, to) in [(HOLDER, rival), (RIVAL, holder), (RIVAL, invented(0))] {
            let transfer = world.sign(from, token, 0, token::transfer(to, 0));
            let approve = world.sign(from, token, 0, input("approve(address,uint256)", &[word(to), U256::ONE]));
            world.block(vec![(RIVAL, transfer), (from, approve)]);
            for contract in [emitter, open] {
                world.call_as_bank(contract, emit(transfer_topic(), address(from), to));
                world.call_as_bank(contract, emit(approval, Address::ZERO, to));
            }
        }
        if !policy.is_empty() {
            let mut settings = with_access(json!({}));
            settings["policy"] = policy.into();
            world.network.configure(&settings).unwrap();
        }
    }

    let logins = [HOLDER, RIVAL].map(|account| world.log_in(HOLDER, account));
    let mut clients = vec![logins[0].and(&logins[1]), auditor()];
    clients.extend(logins.into_iter().chain([RIVAL, READER, CUSTODIAN, BANK].map(org)));
    let mut filters = Vec::new();
    for events in [vec![transfer_topic()], vec![transfer_topic(), approval], vec![]] {
        for accounts in [&[holder][..], &[rival], &[holder, rival], &[holder, Address::ZERO]] {
            let accounts: Vec<B256> = accounts.iter().map(Address::into_word).collect();
            filters.push(vec![events.clone(), accounts.clone()]);
            filters.push(vec![events.clone(), vec![], accounts.clone()]);
            filters.push(vec![events.clone(), vec![rival.into_word()], accounts]);
        }
    }
    for readers in [json!(["to"]), json!(["from", "transaction sender"])] {
        world.protect(emitter, &emitter_rules(readers));
        for client in &clients {
            let mut count = 0;
            for contracts in [&[token][..], &[emitter], &[token, emitter, open], &[]] {
                for topics in &filters {
                    count += world.check_against_scan(client, contracts, topics);
                }
            }
            assert!(count > 0, "{}", client.path);
        }
    }
    let received = [vec![transfer_topic()], vec![], vec![holder.into_word()]];
    assert_eq!(world.check_against_scan(&clients[2], &[token], &received), 5);
}

#[test]
fn logs_under_a_contracts_own_rule_are_found() {
    let mut world = new_world();
    let notes = world.notes;
    let proxy = world.holders_proxy();
    world.transact(ADMIN, notes, allow(U256::ONE, org_word(READER), true));
    for (contract, expected) in [(notes, [1, 1, 1]), (proxy, [1, 0, 1])] {
        world.protect(contract, &json!({"readers": [actor(HOLDER), actor(READER)]}));
        let hash = world.transact(HOLDER, contract, note(0b110, B256::ZERO));
        let event = serde_json::from_value(world.receipt(&org(HOLDER), hash)["logs"][0]["topics"][0].take()).unwrap();
        // The subject of a note is a small number, which looks like an account.
        let topics = [vec![event], vec![B256::with_last_byte(1)]];
        let clients = [org(HOLDER), org(READER), auditor()];
        assert_eq!(clients.map(|client| world.check_against_scan(&client, &[contract], &topics)), expected);
    }
}

/// Two networks differ in the account that 4,500 hidden events name: the rival, or another one. A third of them each have another
/// contract, another event, or another place than the transfers that the rival may read.
#[test]
fn hidden_events_that_name_the_viewer_cost_nothing() {
    let suspected = keccak256("Suspected(address,address)");
    let [named, unnamed] = [address(RIVAL), invented(1)].map(|account| {
        let mut world = new_world();
        let emitter = world.protected_emitter(json!(["to"]));
        let closed = world.protected_emitter(json!([]));
        world.call_as_bank(emitter, emit(transfer_topic(), invented(0), address(RIVAL)));
        for _ in 0..1_500 {
            world.call_as_bank(closed, emit(transfer_topic(), invented(0), account));
            world.call_as_bank(emitter, emit(suspected, invented(0), account));
            world.call_as_bank(emitter, emit(transfer_topic(), account, invented(0)));
        }
        let rival = world.log_in(RIVAL, RIVAL);
        let mut observed = vec![world.search(&rival, &received_by(emitter, address(RIVAL)))];
        for contract in [emitter, closed] {
            for event in [transfer_topic(), suspected] {
                for guess in [address(RIVAL), invented(1)].map(|guess| guess.into_word()) {
                    for topics in [json!([event, guess]), json!([event, null, guess])] {
                        let filter = json!({"fromBlock": "0x0", "address": contract, "topics": topics});
                        observed.push(world.search(&rival, &filter));
                    }
                }
            }
        }
        observed
    });
    assert_eq!((named[0].0.len(), named[0].1), (1, synod_kv::ReadBudget::PADDING_STEPS));
    assert_eq!(named, unnamed);
}

/// The table admits the rival to all notes, and `canReadEvent` to none. Two networks differ in the subject of 2,000 notes.
#[test]
fn a_contracts_own_rule_lets_no_reader_test_a_guess() {
    let [first, second] = [0b010, 0b100].map(|subjects| {
        let mut world = new_world();
        let proxy = world.holders_proxy();
        world.protect(proxy, &json!({"readers": [actor(HOLDER), actor(RIVAL)]}));
        let mut hashes = Vec::new();
        for _ in 0..20 {
            let notes = (0..100).map(|_| (HOLDER, world.sign(HOLDER, proxy, 0, note(subjects, B256::ZERO)))).collect();
            hashes = world.block(notes);
        }
        let event = world.receipt(&org(HOLDER), hashes[0])["logs"][0]["topics"][0].take();
        let filter = json!({"fromBlock": "0x0", "address": proxy, "topics": [event, B256::with_last_byte(1)]});
        world.search(&org(RIVAL), &filter)
    });
    assert!(first.0.is_empty() && first.1 > synod_kv::ReadBudget::PADDING_STEPS, "{first:?}");
    assert_eq!(first, second);
}

/// The table lists transfers with three topics. Three networks differ in 1,500 hidden logs with four: transfers to the rival, transfers
/// to another account, or another event.
#[test]
fn logs_with_another_number_of_topics_cost_nothing() {
    let hidden = [(transfer_topic(), address(RIVAL)), (transfer_topic(), invented(1)), (B256::ZERO, invented(1))];
    for (event, account) in hidden {
        let mut world = new_world();
        let emitter = world.install(WIDE_EMITTER);
        world.protect(emitter, &emitter_rules(json!(["to"])));
        world.call_as_bank(emitter, emit(transfer_topic(), invented(0), address(RIVAL)));
        for _ in 0..1_500 {
            world.call_as_bank(emitter, emit_wide(event, account));
        }
        let rival = world.log_in(RIVAL, RIVAL);
        let (logs, steps) = world.search(&rival, &received_by(emitter, address(RIVAL)));
        assert_eq!((logs.len(), steps), (1, synod_kv::ReadBudget::PADDING_STEPS), "{event} {account}");
    }
}

/// The account `READER` is a reader, and the holder's organisation submits one of its two transactions.
#[test]
fn a_submitter_finds_the_unlisted_events_of_a_reader() {
    let mut world = new_world();
    let emitter = world.install(WIDE_EMITTER);
    world.protect(emitter, &json!({"readers": [actor(BANK), address(READER)], "events": {TRANSFER: ["to"]}}));
    world.call_as_bank(emitter, emit(transfer_topic(), invented(0), address(HOLDER)));
    for submitter in [HOLDER, READER] {
        let transaction = world.sign(READER, emitter, 0, emit_wide(transfer_topic(), address(HOLDER)));
        world.block(vec![(submitter, transaction)]);
    }
    let topics = [vec![transfer_topic()], vec![], vec![address(HOLDER).into_word()]];
    let clients = [world.log_in(HOLDER, HOLDER), world.log_in(RIVAL, HOLDER), org(HOLDER), org(BANK), auditor()];
    assert_eq!(clients.map(|client| world.check_against_scan(&client, &[emitter], &topics)), [2, 1, 1, 3, 3]);
}

/// Two networks differ in the recipient of 300 transfers, which the table opens to that recipient, and `canReadEvent` hides from all.
#[test]
fn hidden_logs_cost_a_named_reader_the_same_for_all() {
    let [named, unnamed] = [address(HOLDER), invented(1)].map(|account| {
        let mut world = new_world();
        let diamond = world.install(DIAMOND);
        world.protect(diamond, &emitter_rules(json!(["to"])));
        world.transact(HOLDER, REGISTRY, set_reader(org_word(CUSTODIAN), u64::MAX));
        world.call_as_bank(diamond, world.notes.into_word().into());
        for _ in 0..300 {
            world.call_as_bank(diamond, emit(transfer_topic(), invented(0), account));
        }
        let filter = received_by(diamond, address(HOLDER));
        assert_eq!(world.search(&org(CUSTODIAN), &filter).0.len(), 0);
        world.searches_per_batch(&org(CUSTODIAN), &filter)
    });
    assert_eq!(named, unnamed);
    assert!((1..40).contains(&named), "the batch must reach a limit");
}

/// Two networks differ in the recipient of 300 hidden transfers. Each rule uses all its gas if two words are equal.
#[test]
fn a_costly_rule_shows_no_client_to_a_named_reader() {
    let (reader, recipient, holder) = ("600435", "60e435", &format!("73{:x}", address(HOLDER)));
    for words in [[reader, recipient], [reader, holder], [recipient, holder]].map(|words| words.concat()) {
        // The selector of `canReadEvent`, the comparison, and an endless loop.
        let loop_start = 11 + words.len() / 2;
        let selector = &keccak256("canReadEvent(address,bytes32,bytes32[],bytes32)").to_string()[2..10];
        let rule = format!("63{selector}50{words}1460{loop_start:02x}57005b60{loop_start:02x}56");
        let [named, unnamed] = [address(HOLDER), invented(1)].map(|account| {
            let mut world = new_world();
            let facet = world.install(&rule);
            let diamond = world.install(DIAMOND);
            world.protect(diamond, &emitter_rules(json!(["to"])));
            world.transact(HOLDER, REGISTRY, set_reader(org_word(CUSTODIAN), u64::MAX));
            world.call_as_bank(diamond, facet.into_word().into());
            for _ in 0..300 {
                world.call_as_bank(diamond, emit(transfer_topic(), invented(0), account));
            }
            let filter = received_by(diamond, address(HOLDER));
            assert_eq!(world.search(&org(CUSTODIAN), &filter).0.len(), 0);
            world.searches_per_batch(&org(CUSTODIAN), &filter)
        });
        assert_eq!(named, unnamed, "{words}");
        assert!((1..40).contains(&named), "the batch must reach a limit");
    }
}

/// Two networks differ in the recipient of 600 transfers from a time when a facet had `canReadEvent`: the holder, or another account.
/// The diamond has then replaced that facet, or removed it.
#[test]
fn logs_under_an_earlier_rule_cost_the_same_for_all() {
    for is_replaced in [true, false] {
        let [named, unnamed] = [address(HOLDER), invented(1)].map(|account| {
            let mut world = new_world();
            let plain = if is_replaced { world.install("00") } else { Address::ZERO };
            let diamond = world.install(DIAMOND);
            world.protect(diamond, &emitter_rules(json!(["to"])));
            world.transact(HOLDER, REGISTRY, set_reader(org_word(CUSTODIAN), u64::MAX));
            for (facet, recipient, count) in
                [(plain, address(HOLDER), 1), (world.notes, account, 600), (plain, address(HOLDER), 1)]
            {
                world.call_as_bank(diamond, facet.into_word().into());
                for _ in 0..count {
                    world.call_as_bank(diamond, emit(transfer_topic(), invented(0), recipient));
                }
            }
            let filter = received_by(diamond, address(HOLDER));
            [world.log_in(HOLDER, HOLDER), org(CUSTODIAN)].map(|client| {
                let (logs, steps) = world.search(&client, &filter);
                assert_eq!(logs.len(), 2);
                (steps, world.searches_per_batch(&client, &filter))
            })
        });
        assert_eq!(named, unnamed, "replaced: {is_replaced}");
        assert!(named.iter().all(|(_, count)| (1..40).contains(count)), "the batch must reach a limit: {named:?}");
    }
}

#[test]
fn blocks_after_an_upgrade_are_searched_by_account() {
    let mut world = new_world();
    let plain = world.install("00");
    let diamond = world.install(DIAMOND);
    world.protect(diamond, &emitter_rules(json!(["to"])));
    for facet in [plain, world.notes, plain] {
        world.call_as_bank(diamond, facet.into_word().into());
        for _ in 0..3 {
            world.call_as_bank(diamond, emit(transfer_topic(), invented(0), address(HOLDER)));
        }
    }
    for _ in 0..1_500 {
        world.call_as_bank(diamond, emit(transfer_topic(), invented(0), invented(1)));
    }
    let holder = world.log_in(HOLDER, HOLDER);
    let (logs, steps) = world.search(&holder, &received_by(diamond, address(HOLDER)));
    assert_eq!((logs.len(), steps), (6, synod_kv::ReadBudget::PADDING_STEPS));
    assert_eq!(logs, world.search(&holder, &json!({"fromBlock": "0x0", "address": diamond})).0);
}

/// One transaction names the holder in more events than a search lists.
#[test]
fn a_flood_of_events_hides_nothing_from_auditors() {
    let mut world = new_world();
    // Emits the events from 4,100 down to 1, each with the holder as its second topic.
    let flooder = world.install(&format!("6110045b73{:x}815f5fa2600190038060035700", address(HOLDER)));
    let flood = TxEip1559 { gas_limit: 10_000_000, ..eip1559(0, flooder.into(), 0, Bytes::new()) };
    world.block(vec![(RIVAL, Wallet::new(RIVAL).signed(flood))]);
    let token = world.protected_token();
    world.transact(HOLDER, token, token::transfer(invented(0), 0));
    let topics = [vec![], vec![address(HOLDER).into_word()]];
    assert_eq!(world.check_against_scan(&auditor(), &[], &topics), 4_101);
    assert_eq!(world.check_against_scan(&auditor(), &[token], &topics), 1);
}
