//! A node moves its old files to a real S3 server, which may fail.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use synod_daemon::bucket::VARIABLES_FILE;
use synod_e2e::{
    Client, Identity, ObjectStorage, RunningNode, Sandbox, StorageMode, decide, join_node, run, wait_until, wait_within,
};

use crate::segments::{client_of, confirm_next_snapshot_of, metric, wait_for, with_history};

/// Gives the node in `dir` a prefix of its own. Its other settings stay.
pub fn use_bucket(dir: &Path, storage: &ObjectStorage, budget_mib: i64) {
    let path = dir.join("node.toml");
    let mut settings: toml::Table = fs::read_to_string(&path).unwrap().parse().unwrap();
    settings.insert("archive".into(), storage.url(dir.file_name().unwrap().to_str().unwrap()).into());
    settings.insert("unarchived_mib".into(), budget_mib.into());
    settings.insert("whole_copy_mib".into(), 0.into());
    fs::write(path, settings.to_string()).unwrap();
    fs::write(dir.join(VARIABLES_FILE), storage.variables_file()).unwrap();
}

/// Requests about the latest block with a transaction, with their answers.
struct Sample {
    receipt_path: String,
    requests: Value,
    answers: [String; 2],
}

impl Sample {
    /// The receipt of a new message; and the receipt, the logs and the balances of the last transfer of a token.
    fn take(client: &mut Client) -> Self {
        let written = client.put("/app/log/7", "sample").unwrap();
        assert_eq!(written.status, 200, "{}", written.text());
        let receipt_path = format!("/node/receipt/{}", written.header("synod-txid").unwrap());
        let request =
            |method: &str, params: Value| json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        let mut result = |request: &Value| {
            let mut answer = client.post("/app/evm/main", request.to_string()).unwrap().json();
            assert!(!answer["result"].is_null(), "{request}: {answer}");
            answer["result"].take()
        };
        let mut block = result(&request("eth_getBlockByNumber", json!(["latest", false])));
        while block["transactions"][0].is_null() {
            block = result(&request("eth_getBlockByHash", json!([block["parentHash"], false])));
        }
        let of_receipt = request("eth_getTransactionReceipt", json!([block["transactions"][0]]));
        let receipt = result(&of_receipt);
        let number = &block["number"];
        let transfer = &receipt["logs"][0];
        let balance_of = format!("0x70a08231{}", &transfer["topics"][2].as_str().unwrap()[2..]);
        let requests = json!([
            of_receipt,
            request("eth_getLogs", json!([{"fromBlock": number, "toBlock": number, "topics": transfer["topics"]}])),
            request("eth_call", json!([{"to": transfer["address"], "data": balance_of}, number])),
            request("eth_getBalance", json!([receipt["from"], number])),
        ]);
        let mut sample = Self { receipt_path, requests, answers: Default::default() };
        sample.answers = sample.ask(client);
        assert!(sample.answers.iter().all(|answer| !answer.contains("\"error\"")), "{:?}", sample.answers);
        sample
    }

    fn ask(&self, client: &mut Client) -> [String; 2] {
        let receipt = client.get(&self.receipt_path).unwrap().text();
        [receipt, client.post("/app/evm/main", self.requests.to_string()).unwrap().text()]
    }

    #[track_caller]
    fn check(&self, client: &mut Client) {
        assert_eq!(self.ask(client), self.answers);
    }
}

fn number(client: &mut Client, name: &str) -> u64 {
    metric(client, name).parse().unwrap()
}

/// The sizes of the files in the ledger of the node in `dir` whose names pass `is_wanted`.
fn sizes(dir: &Path, is_wanted: impl Fn(&str) -> bool) -> Vec<u64> {
    let entries = fs::read_dir(dir.join("ledger")).unwrap().flatten();
    let wanted = entries.filter(|entry| is_wanted(entry.file_name().to_str().unwrap()));
    wanted.filter_map(|entry| Some(entry.metadata().ok()?.len())).collect()
}

fn chunk_count(dir: &Path) -> usize {
    sizes(dir, |name| name.ends_with(".chunk")).len()
}

/// Writes until the ledger has a further file, and all nodes have snapshots only in that one.
pub fn fill_file(dirs: &[&Path], identity: &Identity) {
    let mut client = client_of(dirs[1], identity);
    let mut write = |message: &str| {
        wait_until("a write succeeds", || (client.put("/app/log/2", message).unwrap().status == 200).then_some(()));
    };
    let count = chunk_count(dirs[1]);
    while chunk_count(dirs[1]) == count {
        write(&"x".repeat(60_000));
    }
    (0..100).for_each(|_| write(&"x".repeat(60_000)));
    confirm_next_snapshot_of(dirs, identity, write);
}

pub fn transfer(network: &Path, arguments: &str) {
    let nodes = network.join("network.json");
    run(["bench", "erc20", "--nodes", nodes.to_str().unwrap()].into_iter().chain(arguments.split(' '))).succeeded();
}

#[track_caller]
fn check_secrets(log: &str) {
    assert!(!log.contains(ObjectStorage::SECRET_ACCESS_KEY) && !log.contains(ObjectStorage::ACCESS_KEY_ID), "{log}");
}

/// The first of three nodes has the bucket, and a budget of nothing.
#[test]
fn a_faulty_bucket_loses_nothing_and_stops_no_write() {
    let storage = ObjectStorage::start();
    let sandbox = with_history(&[]);
    let identity = sandbox.identity.clone();
    let (new_dir, admission) = join_node(&sandbox, 4, "node-4.example.org:7000");
    let stopped = sandbox.stop();
    let dirs: Vec<_> = stopped.nodes.iter().map(|node| node.dir.as_path()).collect();
    use_bucket(dirs[0], &storage, 0);
    let mut running: Vec<_> = dirs.iter().map(|dir| RunningNode::start(dir)).collect();
    let mut client = client_of(dirs[0], &identity);
    fill_file(&dirs, &identity);
    let sample = Sample::take(&mut client);
    transfer(&stopped.dir, "--transactions 200 --connections 1 --depth 1");

    // The second file of the ledger is due, and stays.
    storage.set_mode(StorageMode::Full);
    fill_file(&dirs, &identity);
    wait_until("the alert is raised", || (number(&mut client, "synod_archive_failing") == 1).then_some(()));
    assert_eq!(chunk_count(dirs[0]), 3);
    let doctor = || run(["doctor", "--dir", dirs[0].to_str().unwrap()]).stdout;
    wait_until("the doctor fails for the archive", || doctor().find("FAILED   archive"));
    sample.check(&mut client);
    storage.set_mode(StorageMode::Healthy);
    wait_until("the file moves", || (chunk_count(dirs[0]) == 2).then_some(()));
    sample.check(&mut client);
    wait_until("the doctor finds the archive healthy", || doctor().find("responds, and has 1 file(s) of the ledger"));

    // From now on, no write commits without this node. It starts without its bucket, and with empty caches.
    running.pop().unwrap().stop();
    for mode in [StorageMode::Down, StorageMode::Hanging, StorageMode::WrongBytes, StorageMode::ShortBytes] {
        running[0].stop();
        check_secrets(&running[0].said());
        storage.set_mode(mode);
        running[0] = RunningNode::start(dirs[0]);
        client = client_of(dirs[0], &identity);
        for (answer, right) in sample.ask(&mut client).iter().zip(&sample.answers) {
            assert!(answer == right || answer.contains("\"error\""), "{mode:?}: {answer}");
        }
        wait_until("the alert is raised", || (number(&mut client, "synod_archive_failures_total") > 0).then_some(()));
        transfer(&stopped.dir, "--transactions 20 --connections 1 --depth 1");
        assert!(!running[0].said().contains("whole ledger"), "{}", running[0].said());
        storage.set_mode(StorageMode::Healthy);
        wait_until("the alert ends", || (number(&mut client, "synod_archive_failing") == 0).then_some(()));
        sample.check(&mut client);
    }
    assert!(running[0].said().contains("the archive does not work"), "{}", running[0].said());

    // A new node gets all old files into a prefix of its own.
    running.push(RunningNode::start(dirs[2]));
    confirm_next_snapshot_of(&dirs, &identity, |message| drop(client.put("/app/log/2", message)));
    use_bucket(&new_dir, &storage, 0);
    decide(&stopped.dir, &admission);
    let mut new = RunningNode::start(&new_dir);
    wait_for(&new, "the ledger is complete");
    let mut client = client_of(&new_dir, &identity);
    wait_until("the new node has the old answers", || (sample.ask(&mut client) == sample.answers).then_some(()));
    assert!(sizes(&new_dir, |name| name.ends_with(".chunk")).iter().sum::<u64>() < 32 << 20);
    check_secrets(&(running[0].said() + &new.said()));

    // It gets a new key while the bucket is down, as in a reboot in a cloud.
    let all_dirs = [&dirs[..], &[new_dir.as_path()]].concat();
    confirm_next_snapshot_of(&all_dirs, &identity, |message| drop(client.put("/app/log/2", message)));
    fs::write(&admission, run(["node", "renew", "--dir", new_dir.to_str().unwrap()]).succeeded().stdout).unwrap();
    new.stop();
    decide(&stopped.dir, &admission);
    storage.set_mode(StorageMode::Down);
    let new = RunningNode::start(&new_dir);
    drop(client_of(&new_dir, &identity));
    assert!(new.said().contains("starting from a snapshot") && !new.said().contains("whole ledger"), "{}", new.said());
}

/// The process of the node with this ID that talks to its bucket.
fn bucket_process(node: u32) -> Option<Pid> {
    let threads = fs::read_dir(format!("/proc/{node}/task")).ok()?.flatten();
    let children: String =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok()).collect();
    let is_for_bucket =
        |child: &&str| fs::read_to_string(format!("/proc/{child}/cmdline")).is_ok_and(|line| line.contains("s3://"));
    Pid::from_raw(children.split_whitespace().find(is_for_bucket)?.parse().ok()?)
}

/// Starts a network of one node with a bucket, and returns its directory too.
fn sole_node(
    storage: &ObjectStorage,
    budget_mib: i64,
    segment_bytes: u64,
) -> (synod_e2e::Stopped, Identity, RunningNode) {
    let sandbox = Sandbox::with_arguments(&["--nodes=1", "--policy", "transparent"]);
    sandbox.decide(&format!("action = 'set_segment_size'\nbytes = {segment_bytes}"));
    sandbox.put(2, "the message for which a client waits");
    let identity = sandbox.identity.clone();
    let stopped = sandbox.stop();
    stopped.nodes[0].configure([("snapshot_interval_mib", budget_mib.clamp(1, 8).into())]);
    use_bucket(&stopped.nodes[0].dir, storage, budget_mib);
    let node = RunningNode::start(&stopped.nodes[0].dir);
    drop(client_of(&stopped.nodes[0].dir, &identity));
    (stopped, identity, node)
}

/// Transfers of a token fill both the ledger and the history. No peer could replace a file.
#[test]
fn a_node_takes_ten_times_its_budget() {
    const BUDGET_BYTES: u64 = 200_000_000;
    let storage = ObjectStorage::start();
    let (stopped, identity, mut node) = sole_node(&storage, BUDGET_BYTES as i64 >> 20, 16 << 20);
    let dir = &stopped.nodes[0].dir;
    let mut client = client_of(dir, &identity);
    let local_bytes = || sizes(dir, |name| !name.starts_with("snapshot")).iter().sum::<u64>();
    let mut samples = Vec::new();
    let is_done = AtomicBool::new(false);
    let peak_bytes = thread::scope(|scope| {
        let watch = scope.spawn(|| {
            let mut peak = 0;
            let begun = Instant::now();
            while !is_done.load(Ordering::Relaxed) && begun.elapsed() < Duration::from_secs(3_600) {
                peak = local_bytes().max(peak);
                thread::sleep(Duration::from_millis(50));
            }
            peak
        });
        while number(&mut client, "synod_archive_bytes") < 10 * BUDGET_BYTES {
            transfer(&stopped.dir, "--transactions 50000 --connections 1 --depth 2 --batch 100");
            samples.push(Sample::take(&mut client));
        }
        is_done.store(true, Ordering::Relaxed);
        watch.join().unwrap()
    });
    let objects = storage.objects("node-1");
    let [ledger, history] =
        ["ledger", "history"].map(|folder| objects.list(folder).unwrap().iter().map(|(_, size)| size).sum::<u64>());
    println!("the bucket has {ledger} bytes of ledger and {history} of history; the disk had at most {peak_bytes}");
    assert!(peak_bytes <= BUDGET_BYTES, "the disk had {peak_bytes} bytes");
    assert_eq!(number(&mut client, "synod_archive_failures_total"), 0);

    node.kill();
    let node = RunningNode::start(dir);
    let mut client = client_of(dir, &identity);
    samples.iter().for_each(|sample| sample.check(&mut client));
    println!("{} samples are unchanged", samples.len());
    assert!(node.said().contains("starting from a snapshot"), "{}", node.said());
}

/// Each kill comes just after a request of the archiver has reached the bucket. Every other one also kills the node.
#[test]
fn the_archiver_survives_fifty_kills() {
    let storage = ObjectStorage::start();
    let (stopped, identity, mut node) = sole_node(&storage, 0, 256 << 10);
    let dir = &stopped.nodes[0].dir;
    let mut samples = Vec::new();
    for round in 0..50 {
        let mut client = client_of(dir, &identity);
        storage.set_mode(StorageMode::Full);
        transfer(&stopped.dir, "--transactions 500 --connections 1 --depth 2 --batch 20");
        samples.push(Sample::take(&mut client));
        (0..40).for_each(|_| assert_eq!(client.put("/app/log/2", "x".repeat(60_000)).unwrap().status, 200));
        storage.set_mode(StorageMode::Healthy);
        let awaited = storage.requests() + 2 + round % 9;
        // Files may move only after a later snapshot, so the writes go on.
        wait_within(Duration::from_secs(300), "the archiver works", || {
            assert_eq!(client.put("/app/log/2", "x".repeat(60_000)).unwrap().status, 200);
            (storage.requests() >= awaited).then_some(())
        });
        let process = wait_until("the bucket's process runs", || bucket_process(node.pid()));
        kill_process(process, Signal::KILL).unwrap();
        if round % 2 == 1 {
            node.kill();
            check_secrets(&node.said());
            node = RunningNode::start(dir);
        }
    }
    let mut client = client_of(dir, &identity);
    wait_within(Duration::from_secs(300), "all closed files have moved", || {
        // The open segment stays, and so do its merged files that the snapshots still list.
        let has_moved =
            chunk_count(dir) <= 3 && sizes(dir, |name| name.starts_with("history")).iter().sum::<u64>() < 6 << 20;
        (has_moved && number(&mut client, "synod_archive_failing") == 0).then_some(())
    });
    samples.iter().for_each(|sample| sample.check(&mut client));
    println!("{} bytes are in the bucket", number(&mut client, "synod_archive_bytes"));
    run(["ledger", "verify", dir.to_str().unwrap()]).succeeded();
}
