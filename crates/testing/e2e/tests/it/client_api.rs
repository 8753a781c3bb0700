//! The public API of nodes matches the reference.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use serde_json::json;
use synod_e2e::{Client, Finished, Identity, Sandbox, run};
use synod_types::TxId;

#[test]
fn every_node_accepts_writes_and_serves_reads_at_least() {
    let sandbox = Sandbox::start();
    for (key, writer) in (0..sandbox.nodes.len()).enumerate() {
        let path = format!("/app/log/{key}");
        let message = format!("written at node {}", writer + 1);
        let written = sandbox.client(writer).put(&path, &message).expect("the node answers");
        assert_eq!(written.status, 200, "{}", written.text());
        let txid = written.header("synod-txid").expect("a write names its transaction").to_owned();
        for reader in 0..sandbox.nodes.len() {
            let mut client = sandbox.client(reader);
            for header in [("synod-at-least", txid.as_str()), ("synod-consistency", "linearizable")] {
                let read = client.send("GET", &path, &[header], b"").expect("the node answers");
                assert_eq!((read.status, read.text()), (200, message.clone()), "{header:?} at node {}", reader + 1);
            }
        }
    }
}

#[test]
fn random_calls_replicate_the_same_bytes() {
    let sandbox = Sandbox::start();
    let mut drawn = BTreeSet::new();
    for key in 0..4 {
        let answer = sandbox.client(key % 3).post(&format!("/app/log/{key}/random"), "").expect("the node answers");
        assert_eq!((answer.status, answer.body.len()), (200, 64));
        let at_least = answer.header("synod-txid").expect("a write names its transaction");
        for node in 0..sandbox.nodes.len() {
            let path = format!("/app/log/{key}");
            let read = sandbox.client(node).send("GET", &path, &[("synod-at-least", at_least)], b"");
            let stored: String = read.expect("the node answers").body.iter().map(|b| format!("{b:02x}")).collect();
            assert_eq!(stored, answer.text(), "node {}", node + 1);
        }
        drawn.insert(answer.text());
    }
    assert_eq!(drawn.len(), 4, "each draw is another");
}

#[test]
fn a_stopped_network_resumes() {
    let sandbox = Sandbox::start();
    let written = sandbox.synod(&["log", "put", "--key", "7", "--message", "before"]).succeeded();
    let before: TxId = written.stdout.trim().parse().expect("a transaction id");
    let sandbox = sandbox.stop().resume();
    assert_eq!(sandbox.synod(&["log", "get", "--key", "7"]).succeeded().stdout, "before\n");
    let written = sandbox.synod(&["log", "put", "--key", "7", "--message", "after"]).succeeded();
    let after: TxId = written.stdout.trim().parse().expect("a transaction id");
    assert_eq!(after.seqno, before.seqno.next().next(), "only the record of the restart came between");
    assert!(after.view > before.view);
}

#[test]
fn clients_notice_that_all_disks_are_old_copies() {
    let stopped = Sandbox::start().stop();
    let copy = stopped.dir.with_extension("copy");
    let copied = Command::new("cp").arg("-a").args([&stopped.dir, &copy]).status().expect("cp runs");
    assert!(copied.success());
    let sandbox = stopped.resume();
    let lost = sandbox.put(7, "lost");
    let page = sandbox.client(0).get("/node/changes?after=now").expect("the node answers").json();
    let cursor = page["next"].as_str().expect("a page has a cursor");

    let stopped = sandbox.stop();
    fs::remove_dir_all(&stopped.dir).expect("the directory exists");
    fs::rename(&copy, &stopped.dir).expect("the copy exists");
    let sandbox = stopped.resume();
    sandbox.put(8, "in its place");
    let changes = sandbox.client(0).get(&format!("/node/changes?after={cursor}")).expect("the node answers");
    assert_eq!(changes.json()["error"]["code"], "CursorLost");
    let status = sandbox.client(0).get(&format!("/node/tx/{}", lost.trim())).expect("the node answers");
    assert_eq!(status.json()["status"], "Invalid");
    let watched = sandbox.synod(&["gov", "watch", "--after", lost.trim()]);
    assert!(watched.status != 0 && watched.stderr.contains("has lost the event"), "{watched:?}");
}

/// Each workload prints the fields that programs rely on.
#[test]
fn benchmarks_print_the_documented_figures() {
    let sandbox = Sandbox::start();
    let mut client_seconds = 0.0;
    for workload in ["log", "transfer", "erc20", "history"] {
        let options = ["--json", "--transactions", "2000", "--duration", "600", "--depth", "50"];
        let bench = sandbox.synod(&[&["bench", workload], &options[..]].concat()).succeeded().json();
        assert_eq!((&bench["workload"], &bench["errors"]), (&json!(workload), &json!(0)), "{bench}");
        assert_eq!(bench["transactions"], 2_000, "{bench}");
        assert!(bench["committed_per_s"].as_f64() > Some(0.0), "{bench}");
        for latency in ["quorum_commit_ms", "all_commit_ms"] {
            let (p50, p99) = (&bench[latency]["p50"], &bench[latency]["p99"]);
            assert!(p50.as_f64() > Some(0.0) && p99.as_f64() >= p50.as_f64(), "{latency}: {bench}");
        }
        assert_eq!(bench["cpu_s"]["nodes"].as_array().map(Vec::len), Some(3), "{bench}");
        client_seconds += bench["cpu_s"]["client"].as_f64().expect("the client's time is a number");
    }
    // The kernel counts hundredths of a second, and a fast machine needs less for one workload.
    assert!(client_seconds > 0.0);
}

#[test]
fn benchmarks_name_a_refused_identity_before_they_begin() {
    let sandbox = Sandbox::start();
    let unregistered = sandbox.dir.join("unregistered").display().to_string();
    sandbox.synod(&["identity", "new", "--name", "Unregistered", "--out", &unregistered]).succeeded();
    for workload in ["log", "erc20"] {
        let bench = sandbox.synod(&["bench", workload, "--identity", &unregistered]);
        assert!(bench.stdout.is_empty(), "{}", bench.stdout);
        assert!(
            bench.stderr.contains("warning: cannot use node") && !bench.stderr.contains("Ethereum"),
            "{}",
            bench.stderr
        );
    }
}

/// Shown by sending them in one write, and by their blocks: one request after the other would need a block each.
#[test]
fn pipelined_requests_are_answered_in_order() {
    let sandbox = Sandbox::start();
    let mut client = sandbox.client(0);
    let one = |key: u32| format!("PUT /app/log/{key} HTTP/1.1\r\nhost: a\r\ncontent-length: 8\r\n\r\ntogether");
    let all: String = (0..1_000).map(one).collect();
    client.send_raw(all.as_bytes()).expect("the node takes the bytes");
    let mut last = TxId::default();
    for number in 0..1_000 {
        let answer = client.read_response().expect("the node answers");
        assert_eq!(answer.status, 200, "request {number}: {}", answer.text());
        let txid: TxId = answer.header("synod-txid").expect("a transaction").parse().expect("a transaction id");
        assert!(txid.seqno > last.seqno, "answers come in the order of the requests");
        last = txid;
    }
    drop(client);
    let stopped = sandbox.stop();
    let ledger = run(["ledger", "verify", "--json", stopped.nodes[0].dir.to_str().unwrap()]).succeeded().json();
    assert!(ledger["blocks"].as_u64().expect("it counts the blocks") < 200, "{ledger}");
}

#[test]
fn http2_streams_of_one_connection_are_served_side_by_side() {
    let sandbox = Sandbox::start();
    let mut node = synod_tools::command("node");
    node.arg("http2-story.mjs").arg(format!("https://{}", sandbox.nodes[0].address));
    for file in ["participants/participant-1.crt", "participants/participant-1.key", "service.crt"] {
        node.arg(sandbox.dir.join(file));
    }
    let story = Finished::from(node.current_dir(synod_tools::npm()).output().expect("node runs")).succeeded();
    let expected = json!({"written": 100, "txids": 100, "read": 100, "refused": [400, "KeyInvalid"]});
    assert_eq!(story.json(), expected);
}

#[test]
fn node_paths_match_the_reference() {
    let sandbox = Sandbox::start();
    let mut client = sandbox.client(0);
    let written = client.put("/app/log/1", "hello").expect("the node answers");
    let txid = written.header("synod-txid").expect("a write names its transaction").to_owned();

    let status = client.get("/node/status").expect("the node answers").json();
    for field in ["id", "role", "view", "leader", "last", "committed"] {
        assert!(status.get(field).is_some(), "status lacks {field}: {status}");
    }
    let state = |txid: &str| {
        let answer = sandbox.client(0).get(&format!("/node/tx/{txid}")).expect("the node answers").json();
        answer["status"].as_str().unwrap_or_default().to_owned()
    };
    assert_eq!(state(&txid), "Committed");
    let id: TxId = txid.parse().expect("a transaction id");
    assert_eq!(state(&format!("{}.{}", id.view.0 + 1, id.seqno)), "Invalid");
    assert_eq!(state(&format!("{}.{}", id.view, id.seqno.0 + 1_000)), "Unknown");

    assert_eq!(client.get(&format!("/node/receipt/{txid}")).expect("the node answers").status, 200);
    let missing = client.get(&format!("/node/receipt/{}.{}", id.view, id.seqno.0 + 1_000)).expect("the node answers");
    assert_eq!((missing.status, missing.error_code().as_str()), (404, "NotCommitted"));

    let metrics = client.get("/node/metrics").expect("the node answers").text();
    for stage in ["queue", "execute", "seal", "sign", "sync", "replicate", "commit"] {
        assert!(metrics.contains(&format!("# TYPE synod_{stage}_seconds histogram")), "no histogram for {stage}");
    }
    assert!(client.get("/node/commit").expect("the node answers").json()["committed"].is_string());
}

#[test]
fn actors_missing_from_genesis_are_refused() {
    let sandbox = Sandbox::start();
    for node in &sandbox.nodes {
        for (method, path) in [("PUT", "/app/log/1"), ("GET", "/app/log/1"), ("GET", "/node/status")] {
            // An unregistered client gets one response per connection.
            let mut client = Client::connect(&node.address, &Identity::unregistered()).expect("any key may say hello");
            let answer = client.send(method, path, &[], b"").expect("the node answers");
            assert_eq!((answer.status, answer.error_code().as_str()), (403, "NotAuthorized"), "{method} {path}");
        }
    }
}
