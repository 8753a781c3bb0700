//! A node in a virtual machine, whose archive is a bucket.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::time::Instant;

use serde_json::{Value, json};
use synod_daemon::bucket::{ROOTS_FILE, VARIABLES_FILE};
use synod_e2e::{Identity, ObjectStorage, wait_until};

use super::*;

/// The node takes ten times its budget. Its operator corrects the credentials while it runs.
///
/// `SYNOD_TEST_ROUNDS` shortens the run on a slow machine.
#[test]
#[ignore = "an emulated machine needs most of an hour for 2 GB"]
fn a_small_disk_takes_ten_times_its_budget() {
    let rounds = std::env::var("SYNOD_TEST_ROUNDS").map_or(ROUNDS, |rounds| rounds.parse().unwrap());
    let storage = ObjectStorage::start();
    let sandbox = Sandbox::with_arguments(&["--nodes=1", "--policy", "transparent"]);
    sandbox.decide("action = 'set_segment_size'\nbytes = 262144");
    let identity = sandbox.identity.clone();
    let stopped = sandbox.stop();
    let node = &stopped.nodes[0];
    node.configure([
        ("archive", storage.url("node-1").into()),
        ("unarchived_mib", (BUDGET_BYTES as i64 >> 20).into()),
        ("snapshot_interval_mib", 16.into()),
        ("disk_reserve_mib", 50.into()),
    ]);
    fs::write(node.dir.join(ROOTS_FILE), storage.root_certificate()).unwrap();
    write_credentials(node, &storage, REVOKED_SECRET);
    let write_disk = || {
        let interface = "--address 10.0.2.15 --prefix 24 --gateway 10.0.2.2";
        synod_in(&stopped.dir, &format!("image disk --dir node-1 --out node-1/disk --size-gib 2 {interface}"))
    };
    write_disk();
    let _lock = lock_heavy_tests();
    let image = build_image(synod(), &stopped.dir.join("image"));
    let machine = Machine::start(node, &image);
    machine.wait_for("rejects the signature", 1);

    write_credentials(node, &storage, ObjectStorage::SECRET_ACCESS_KEY);
    write_disk();
    let objects = storage.objects("node-1");
    wait_within(EMULATION_TIME_MAX, "the node uses the new credentials", || objects.list("").unwrap().pop());

    let mut samples = Vec::new();
    let mut receipts = Vec::new();
    let mut peak = DiskUse::default();
    for round in 1..=rounds {
        synod_in(&stopped.dir, "bench erc20 --transactions 100 --connections 1 --depth 10");
        let mut client = Client::connect(&node.address, &identity).unwrap();
        samples.extend(sample(&mut client));
        let written = client.put("/app/log/9", "sample").unwrap();
        let path = format!("/node/receipt/{}", written.header("synod-txid").unwrap());
        receipts.push((client.get(&path).unwrap().body, path));
        peak.watch(node, || write_messages(node, &identity));
        println!("after {} MB: {peak:?}", round * ROUND_BYTES / 1_000_000);
    }
    let archived = |folder| objects.list(folder).unwrap().iter().map(|(_, size)| size).sum::<u64>();
    println!("the bucket has {} bytes of ledger, and {} of history", archived("ledger"), archived("history"));
    assert!(archived("ledger") + BUDGET_BYTES >= rounds * ROUND_BYTES && archived("history") > 0);
    compare(&samples, &receipts, node, &identity);
    let mut log = machine.log();

    // The machine loses power, and so its caches.
    drop(machine);
    let machine = Machine::start(node, &image);
    machine.wait_until_running();
    machine.wait_for(FROM_SNAPSHOT, 1);
    compare(&samples, &receipts, node, &identity);
    peak.watch(node, || write_messages(node, &identity));
    log += &machine.log();
    machine.stop();

    println!("{} answers are unchanged; at most {peak:?}", samples.len() + receipts.len());
    assert!(peak.bytes_without_snapshots <= BUDGET_BYTES, "{peak:?}");
    for text in [ObjectStorage::ACCESS_KEY_ID, ObjectStorage::SECRET_ACCESS_KEY, REVOKED_SECRET, "not fully confined"] {
        assert!(!log.contains(text), "the log has {text:?}:\n{log}");
    }
}

/// The guest reaches this machine's loopback addresses at QEMU's router. Hashing each upload is slow in an emulator, and TLS protects it.
fn write_credentials(node: &Node, storage: &ObjectStorage, secret: &str) {
    let lines = [
        format!("AWS_ENDPOINT=https://10.0.2.2:{}", storage.port()),
        format!("AWS_ACCESS_KEY_ID={}", ObjectStorage::ACCESS_KEY_ID),
        format!("export AWS_SECRET_ACCESS_KEY='{secret}'"),
        "AWS_UNSIGNED_PAYLOAD=true".to_owned(),
        "AWS_REQUEST_CHECKSUM_CALCULATION=when_required".to_owned(),
        "AWS_EC2_METADATA_DISABLED=true".to_owned(),
    ];
    fs::write(node.dir.join(VARIABLES_FILE), lines.join("\r\n")).unwrap();
}

/// Overwrites a few messages, so that the ledger grows and the state does not.
///
/// The writers pause for a third of the time. No commit waits for the archiver, which shares the one emulated core with them. Without the pauses,
/// it falls behind by a fifth of the writes.
fn write_messages(node: &Node, identity: &Identity) {
    let mut clients = Vec::from_iter((0..WRITERS).map(|_| Client::connect(&node.address, identity).unwrap()));
    let message = "x".repeat(MESSAGE_BYTES as usize);
    let write_burst = |key: usize, client: &mut Client| {
        for _ in 0..BURST_BYTES / MESSAGE_BYTES / WRITERS {
            let response = client.put(&format!("/app/log/{key}"), &message).unwrap();
            assert_eq!(response.status, 200, "{}", response.text());
        }
    };
    for _ in 0..ROUND_BYTES / BURST_BYTES {
        let begun = Instant::now();
        thread::scope(|scope| {
            for (key, client) in clients.iter_mut().enumerate() {
                scope.spawn(move || write_burst(key, client));
            }
        });
        thread::sleep(begun.elapsed() / 2);
    }
}

/// A request of JSON-RPC, with its result.
type Sample = (Value, Value);

/// Asks for the last transfer's receipt, the logs of its block, and the balances of its recipient at that block.
fn sample(client: &mut Client) -> Vec<Sample> {
    let mut ask = |method: &str, params: Value| {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        let result = result_of(client, &request);
        (request, result)
    };
    let mut block = ask("eth_getBlockByNumber", json!(["latest", false])).1;
    while block["transactions"][0].is_null() {
        block = ask("eth_getBlockByHash", json!([block["parentHash"], false])).1;
    }
    let number = &block["number"];
    let receipt = ask("eth_getTransactionReceipt", json!([block["transactions"][0]]));
    let transfer = receipt.1["logs"][0].clone();
    let recipient = &transfer["topics"][2].as_str().unwrap()[2..];
    let balance_of = json!({"to": transfer["address"], "data": format!("0x70a08231{recipient}")});
    vec![
        ask("eth_getLogs", json!([{"fromBlock": number, "toBlock": number}])),
        ask("eth_call", json!([balance_of, number])),
        ask("eth_getBalance", json!([receipt.1["from"], number])),
        receipt,
    ]
}

fn compare(samples: &[Sample], receipts: &[(Vec<u8>, String)], node: &Node, identity: &Identity) {
    let mut client = wait_within(EMULATION_TIME_MAX, "the node is ready", || {
        let mut client = Client::connect(&node.address, identity).ok()?;
        (client.get("/readiness").ok()?.status == 200).then_some(client)
    });
    for (request, earlier) in samples {
        assert_eq!(&result_of(&mut client, request), earlier, "{request}");
    }
    // Ethereum's answers come from the history, and these from the ledger.
    for (earlier, path) in receipts {
        let receipt = wait_until("the node reads its ledger in time", || {
            Some(client.get(path).unwrap()).filter(|receipt| receipt.status < 500)
        });
        assert_eq!(receipt.status, 200, "{path}: {}", receipt.text());
        assert!(receipt.body == *earlier, "{path} has changed");
    }
}

/// A read of the bucket has 3 s, which an emulator can exceed. The request is then repeated, as a client would do.
fn result_of(client: &mut Client, request: &Value) -> Value {
    let answer = wait_until("the node reads its history in time", || {
        let answer = client.post("/app/evm/main", request.to_string()).unwrap().json();
        let is_late = answer["error"]["message"] == "internal error: a file with history is not readable";
        if is_late {
            println!("repeating {request}");
        }
        (!is_late).then_some(answer)
    });
    assert!(!answer["result"].is_null(), "{request}: {answer}");
    answer["result"].clone()
}

/// The most space that files have taken on a disk. This reads the headers of its slots, and so does not rely on the node's own count.
#[derive(Debug, Default)]
struct DiskUse {
    bytes_without_snapshots: u64,
    slots_by_kind: BTreeMap<&'static str, u64>,
}

impl DiskUse {
    fn watch(&mut self, node: &Node, work: impl FnOnce() + Send) {
        let disk = File::open(node.dir.join("disk")).unwrap();
        thread::scope(|scope| {
            let work = scope.spawn(work);
            while !work.is_finished() {
                self.measure(&disk);
                thread::sleep(Duration::from_millis(100));
            }
        });
    }

    fn measure(&mut self, disk: &File) {
        let mut slots = BTreeMap::new();
        let mut header = [0; 9];
        for start in (SLOTS_START..disk.metadata().unwrap().len() - SLOT_BYTES).step_by(SLOT_BYTES as usize) {
            disk.read_exact_at(&mut header, start).unwrap();
            let kind = match (&header[..8], header[8]) {
                (b"SYNODLOG", _) => "ledger",
                (b"SYNODPRT", 1 | 5) => "snapshots",
                (b"SYNODPRT", 2) => "history",
                (b"SYNODPRT", 3..) => "other",
                _ => continue,
            };
            *slots.entry(kind).or_insert(0) += 1;
        }
        let bytes = |kind| slots.get(kind).unwrap_or(&0) * SLOT_BYTES;
        self.bytes_without_snapshots =
            self.bytes_without_snapshots.max(bytes("ledger") + bytes("history") + bytes("other"));
        for (kind, count) in slots {
            let peak = self.slots_by_kind.entry(kind).or_default();
            *peak = count.max(*peak);
        }
    }
}

const BUDGET_BYTES: u64 = 200_000_000;
const ROUNDS: u64 = 20;
const ROUND_BYTES: u64 = 100_000_000;
const BURST_BYTES: u64 = 2_000_000;
const MESSAGE_BYTES: u64 = 62_500;
const WRITERS: u64 = 4;

const SLOTS_START: u64 = 3 << 20;
const SLOT_BYTES: u64 = 33 << 20;

const REVOKED_SECRET: &str = "a-revoked-secret-9c41";
