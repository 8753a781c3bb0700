//! With co-signatures, a lying node deceives no client, and the network continues without it.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use synod_e2e::{Finished, LiarRole, Load, NodeStatus, Sandbox, leader, status, synod, wait_until};
use synod_ledger::{AdminRecord, CertifiedReceipt, Content, GenesisParts, Receipt, open, seal_genesis};
use synod_types::{Seqno, Time, TxId};

use crate::wall::keys::restored_keys;

fn await_writes(load: &Load) {
    let enough = load.count() + 50;
    wait_until("writes are acknowledged", || (load.count() >= enough).then_some(()));
}

/// Fetches the certified receipt of `txid` as `receipt.bin`, and returns the path.
fn certified(sandbox: &Sandbox, txid: &str) -> String {
    let file = sandbox.dir.join("receipt.bin").display().to_string();
    sandbox.synod(&["receipt", "get", txid, "--out", &file]).succeeded();
    file
}

fn verify_from_genesis(sandbox: &Sandbox, file: &str) -> Finished {
    let ledger = sandbox.nodes[0].dir.join("ledger");
    sandbox.synod(&["receipt", "verify", file, "--json", "--genesis", ledger.to_str().unwrap()])
}

fn assert_refused(refused: &Finished, reason: &str) {
    assert!(refused.status == 1 && refused.stderr.contains(reason), "{reason}: {}", refused.stderr);
}

/// Asserts that transaction `txid` belongs to a later view than the one that `liar` led.
fn assert_deposed(liar: &NodeStatus, txid: &str) {
    assert!(txid.parse::<TxId>().unwrap().view.0 > liar.view.unwrap(), "the liar has committed {txid}");
}

#[test]
fn the_example_robs_only_the_ordinary_network() {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../examples/lying-leader/run");
    let finished: Finished = Command::new(script).env("SYNOD_BIN", synod()).output().unwrap().into();
    let told = finished.succeeded().stdout;
    assert!(told.contains("co-signed by 3 of 4 voters"), "{told}");
}

/// The leader names the first account as the sender of a transfer of nothing, which no known key has signed.
#[test]
fn of_seven_nodes_none_shows_a_forged_transfer() {
    let sandbox = Sandbox::with_lying(&["--nodes", "7", "--cosigned", "--signed-requests=false"]);
    let rpc = |node: usize, method: &str, params: Value| {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        sandbox.client(node).post("/app/evm/main", request.to_string()).unwrap()
    };
    let victim = "0xf39fd6e51aad88f6f4ce6ab8827279cfffb92266";
    let mut txids = Vec::new();
    let liar = sandbox.catch_liar(LiarRole::Leader, "forge-sender", |liar| {
        // With another recipient, the same signature names another sender, whose nonce is still zero.
        let recipient = format!("{}{:02x}", "11".repeat(19), txids.len());
        let raw = format!("0xe1808082520894{recipient}8080820a950101");
        let honest = liar as usize % 7;
        let answer = wait_until("the transfer is answered", || {
            Some(rpc(honest, "eth_sendRawTransaction", json!([raw]))).filter(|answer| answer.status == 200)
        });
        let executed = rpc(honest, "eth_getTransactionReceipt", json!([answer.json()["result"]])).json();
        assert!(executed["result"]["from"].as_str().is_some_and(|sender| sender != victim), "{executed}");
        txids.push(answer.header("synod-txid").unwrap().to_owned());
    });
    for node in 0..7 {
        assert_eq!(rpc(node, "eth_getTransactionCount", json!([victim, "latest"])).json()["result"], "0x0");
    }
    assert_ne!(leader(&sandbox).id, liar);
    let file = certified(&sandbox, txids.last().unwrap());
    assert_eq!(verify_from_genesis(&sandbox, &file).succeeded().json()["certified"]["voters"], 7);
    wait_until("the liar is convicted", || {
        (sandbox.synod(&["node", "proofs", "--json"]).json()["proofs"][0]["node"] == liar).then_some(())
    });
}

#[test]
fn leaders_that_censor_or_make_up_answers_are_replaced() {
    let sandbox = Sandbox::with_lying(&["--cosigned", "--signed-requests=false"]);
    for (key, lie) in [(1, "censor"), (2, "forge-answer")] {
        let leading = leader(&sandbox);
        let liar = leading.id;
        let (mut client, path) = (sandbox.client(liar as usize % 4), format!("/app/log/{key}"));
        let id = wait_until("the node names a transaction", || client.new_request_id().ok());
        let id = [("synod-request-id", id.as_str())];
        sandbox.lie(liar, lie);
        let answer = wait_until("the write is answered", || {
            client.send("PUT", &path, &id, lie.as_bytes()).ok().filter(|answer| answer.status == 200)
        });
        assert_eq!((answer.text(), client.get(&path).unwrap().text()), (String::new(), lie.to_owned()));
        assert_deposed(&leading, answer.header("synod-txid").unwrap());
        // One liar at a time. This lie is harmless to a follower whose clients do not write.
        sandbox.lie(liar, "forge-speculation");
    }
}

#[test]
fn a_receipt_made_with_the_service_key_alone_is_refused() {
    let sandbox = Sandbox::with_arguments(&["--cosigned", "--signed-requests=false"]);
    let file = certified(&sandbox, &sandbox.put(1, "true"));
    let by = verify_from_genesis(&sandbox, &file).succeeded().json()["certified"].clone();
    assert_eq!(sandbox.synod(&["receipt", "verify", &file, "--json"]).succeeded().json()["certified"], by);
    let shown = sandbox.synod(&["node", "status", "--json"]).json()["nodes"][0]["cosigners"].clone();
    assert_eq!((&by["voters"], &by["cosigners"]), (&json!(4), &shown["first"]));
    assert_refused(&sandbox.synod(&["receipt", "verify", &file, "--cosigners", &"0".repeat(64)]), "do not descend");

    let (keys, _) = restored_keys(&sandbox);
    let (service, session) = (&keys.service, &keys.session[0]);
    let content = Content { setup: Some(Default::default()), ..Content::default() };
    let parts = GenesisParts { content: &content, admin: &AdminRecord::default(), admin_is_public: false };
    let nodes = [(synod_types::NodeId(1), service.verifying_key().clone())].into();
    let block = seal_genesis(service, nodes, session, [0; 32], Time(0), parts, |_| Default::default()).unwrap().block;
    let forged = Receipt::build(&block, &open(&block, session).unwrap(), Seqno(1), session).unwrap();
    let forged = forged.to_cose(service.verifying_key());

    let genuine = CertifiedReceipt::from_file(&fs::read(&file).unwrap()).unwrap();
    let stripped = genuine.receipt.to_vec();
    let borrowed = CertifiedReceipt { receipt: forged.clone().into(), ..genuine }.to_cose().unwrap();
    let rows =
        [(stripped, "has no certificate"), (forged, "has no certificate"), (borrowed, "does not cover the receipt")];
    for (bytes, reason) in rows {
        fs::write(&file, bytes).unwrap();
        assert_refused(&sandbox.synod(&["receipt", "verify", &file]), reason);
        assert_refused(&verify_from_genesis(&sandbox, &file), reason);
    }
}

#[test]
fn members_switch_the_mode_on_and_change_the_voters_under_load() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "5", "--members", "5", "--cosigned=false"]);
    let load = Load::paced(&sandbox, 2);
    let before = sandbox.put(1_000_000, "before");
    assert_refused(&sandbox.synod(&["receipt", "get", &before, "--certified"]), "has no certificate");
    sandbox.decide("action = 'set_cosigning'\nvalue = true");
    await_writes(&load);
    sandbox.decide(&format!("action = 'remove_node'\nnode = {}", leader(&sandbox).id.max(2)));
    await_writes(&load);
    let file = certified(&sandbox, &sandbox.put(1_000_001, "after"));
    assert_eq!(verify_from_genesis(&sandbox, &file).succeeded().json()["certified"]["voters"], 4);
    let service = sandbox.dir.join("voters.crt").display().to_string();
    sandbox.synod(&["node", "service", "--out", &service]).succeeded();
    let verified =
        |file: &str| sandbox.synod(&["receipt", "verify", file, "--json", "--service", &service]).succeeded().json();
    assert_eq!(verified(&file)["certified"]["voters"], 4);
    let earlier = certified(&sandbox, &before);
    assert_refused(&sandbox.synod(&["receipt", "verify", &earlier, "--service", &service]), "one node could have made");
    let allowed =
        sandbox.synod(&["receipt", "verify", &earlier, "--json", "--service", &service, "--allow-uncertified"]);
    assert_eq!(allowed.succeeded().json()["certified"], Value::Null);
    load.stop();

    let sandbox = sandbox.stop().resume();
    let file = certified(&sandbox, &sandbox.put(1_000_002, "after a restart"));
    verify_from_genesis(&sandbox, &file).succeeded();
    sandbox.synod(&["ledger", "replay", sandbox.nodes[0].dir.to_str().unwrap()]).succeeded();
    sandbox.decide("action = 'set_cosigning'");
    let running = status(&sandbox).into_iter().filter(|node| node.role.as_deref() == Some("follower"));
    running.take(1).for_each(|node| node.kill());
    sandbox.put(1_000_003, "without co-signatures");
}

#[test]
fn only_signed_writes_are_executed() {
    let sandbox = Sandbox::with_lying(&["--cosigned"]);
    let mut client = sandbox.client(leader(&sandbox).id as usize % 4);
    let (now, zeros) = (std::time::UNIX_EPOCH.elapsed().unwrap().as_micros(), "0".repeat(128));
    let id = wait_until("the node names a transaction", || client.new_request_id().ok());
    for (signature, status, code) in [
        (None, 401, "SignatureRequired"),
        (Some(format!("{now}:{zeros}")), 401, "SignatureInvalid"),
        (Some(format!("1:{zeros}")), 503, "SignatureNotCurrent"),
        (Some(zeros.clone()), 400, "HeaderNotValid"),
    ] {
        let signature = signature.as_deref().map(|value| ("synod-signature", value));
        let headers = Vec::from_iter(signature.into_iter().chain([("synod-request-id", id.as_str())]));
        let refused = client.send("PUT", "/app/log/1", &headers, b"unsigned").unwrap();
        assert_eq!((refused.status, refused.error_code()), (status, code.to_owned()));
    }
    let leading = leader(&sandbox);
    let liar = leading.id;
    sandbox.lie(liar, "forge-call");
    let txid = sandbox.synod(&["log", "put", "--key", "1", "--message", "pay 100"]).succeeded().stdout;
    let mut honest = sandbox.client(liar as usize % 4);
    let read = wait_until("an honest node has the write", || {
        let read = honest.send("GET", "/app/log/1", &[("synod-at-least", txid.trim())], b"").unwrap();
        (read.status < 500).then_some(read)
    });
    assert_eq!(read.text(), "pay 100");
    assert_deposed(&leading, txid.trim());
    sandbox.synod(&["ledger", "replay", sandbox.nodes[liar as usize % 4].dir.to_str().unwrap()]).succeeded();
}

#[test]
fn a_client_signs_its_waiting_writes_together() {
    let sandbox = Sandbox::with_arguments(&["--cosigned"]);
    sandbox.synod(&["bench", "log", "--depth", "1000", "--transactions", "1000", "--node", "2"]).succeeded();
    let metrics = sandbox.client(1).get("/node/metrics").unwrap().text();
    let verified = metrics.lines().find_map(|line| line.strip_prefix("synod_request_signatures_verified_total "));
    assert!(verified.unwrap().parse::<u64>().unwrap() <= 1_000 / 32, "{verified:?}");
    sandbox.synod(&["ledger", "replay", sandbox.nodes[1].dir.to_str().unwrap()]).succeeded();
}

#[test]
fn without_signed_requests_a_leader_can_invent_a_call() {
    let sandbox = Sandbox::with_lying(&["--cosigned", "--signed-requests=false"]);
    let mut key = 0;
    // Until the liar is the leader when the write arrives.
    wait_until("an honest node has a message that no client has sent", || {
        let liar = leader(&sandbox).id;
        sandbox.lie(liar, "forge-call");
        key += 1;
        let path = format!("/app/log/{key}");
        let mut honest = sandbox.client(liar as usize % 4);
        honest.put(&path, "pay 100").unwrap();
        (honest.get(&path).unwrap().text() == "pay 101").then_some(())
    });
}
