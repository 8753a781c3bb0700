//! A network raises its protocol under load, and so changes the format of its blocks.

use std::fs;
use std::os::unix::fs::symlink;
use std::thread;

use serde_json::{Value, json};
use synod_e2e::{Load, Options, RunningNode, Sandbox, decide, free_ports, shell, wait_until};

use crate::receipts::independent;
use crate::snapshots::{all_clients, compare_history};

#[test]
fn receipts_audits_replay_backup_and_recovery_span_the_switch() {
    // Only its constitution and its members are needed.
    let template = Sandbox::with_arguments(&["--validators", "1", "--policy", "transparent"]);
    let constitution = template.synod(&["constitution", "show"]).succeeded().stdout;
    // These settings of the sandbox need protocol 6 or 7.
    let constitution = constitution.replace(r#", "revision": 5"#, "").replace(r#", "revision": 2"#, "");
    let constitution = constitution.replace(r#", "unique_ids": true, "expiry": true"#, "");
    let constitution = constitution.replace(r#"{"deletions": true}"#, "");
    let template = template.stop();
    let folder = template.dir.parent().unwrap();
    let of_template = ["public_key", "claims", "encryption_key", "hybrid_keys"];
    let lines = constitution.lines().filter(|line| !of_template.iter().any(|key| line.starts_with(key)));
    let lines: Vec<_> = lines.map(|line| if line.starts_with("protocol =") { "protocol = 4" } else { line }).collect();
    fs::write(folder.join("old.toml"), lines.join("\n")).unwrap();
    let (file, identity) = (folder.join("old.toml"), template.dir.join("members/member-1"));
    let arguments = vec!["--constitution".into(), file.into(), "--identity".into(), identity.into()];
    let sandbox = Sandbox::with(Options { dir: Some(folder.join("switching")), arguments });
    symlink(template.dir.join("members"), sandbox.dir.join("members")).unwrap();

    let size = || fs::metadata(sandbox.nodes[0].dir.join("ledger/ledger_00000000000000000001.chunk")).unwrap().len();
    let transfers = || {
        let before = size();
        sandbox.synod(&["bench", "erc20", "--transactions", "1000", "--batch", "100"]).succeeded();
        size() - before
    };
    let (unpacked, before) = (transfers(), sandbox.put(7, "before"));
    let proposal = folder.join("raise.toml");
    fs::write(&proposal, "[[action]]\naction = 'set_protocol'\nnumber = 5").unwrap();
    let run = |line: &str| shell(line, folder, &[]).succeeded();
    let load = Load::paced(&sandbox, 2);
    thread::scope(|scope| {
        scope.spawn(|| sandbox.shell("synod bench transfer --rate 200 --duration 2").succeeded());
        wait_until("writes are acknowledged", || (load.count() >= 50).then_some(()));
        decide(&sandbox.dir, &proposal);
    });
    load.stop();
    let (packed, after) = (transfers(), sandbox.put(7, "after"));
    assert!(2 * packed < unpacked, "{packed} of {unpacked} bytes");
    compare_history(all_clients(&sandbox));
    assert_eq!(sandbox.synod(&["node", "proofs", "--json"]).json(), json!({"proofs": []}));
    adopt_revision_3(&sandbox);
    sandbox.decide("action = 'set_protocol'\nnumber = 7");
    let salted = sandbox.put(7, "salted");

    let path = |name: &str| folder.join(name).display().to_string();
    for (txid, message) in [(&before, "before"), (&after, "after"), (&salted, "salted")] {
        sandbox.synod(&["receipt", "get", txid, "--out", &path(message)]).succeeded();
        independent(&path(message), &path("switching/service.crt"), None, message).succeeded();
    }
    run("synod identity new --name Eve --out eve");
    fs::write(
        &proposal,
        "[[action]]\naction = 'grant_auditor'\nname = 'Eve'\ncertificate_file = 'eve.crt'\npart = 'both'",
    )
    .unwrap();
    decide(&sandbox.dir, &proposal);
    sandbox.synod(&["backup", &path("copy")]).succeeded();
    let head = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_getLogs", "params": [{"fromBlock": "earliest"}]});
    let logs = sandbox.client(0).post("/app/evm/main", head.to_string()).unwrap().json();
    assert!(logs["result"].as_array().unwrap().len() >= 2_000);
    let identity = sandbox.identity.clone();
    let _stopped = sandbox.stop();

    run("synod ledger verify copy && synod ledger audit copy --key switching/auditor/admin.key");
    let replayed = run("synod ledger replay --json copy --key eve.key").json();
    assert_eq!(replayed["confirmed"], replayed["transactions"]);
    let decrypted = run("synod audit decrypt --json copy --key eve.key").stdout;
    let transactions = decrypted.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    for (txid, message) in [(&after, "after"), (&salted, "salted")] {
        let receipt = run(&format!("synod receipt verify --json {message} --service switching/service.crt")).json();
        let audited = transactions.clone().find(|transaction| transaction["txid"] == *txid).unwrap();
        assert_eq!(audited["write_set"], receipt["write_set"], "an auditor can match the receipt of {txid}");
    }
    let has_receipt = |it: &Value| it["writes"].as_array().unwrap().iter().any(|it| it["map"] == "evm.main._receipts");
    assert!(transactions.filter(has_receipt).count() > 2_000 && !decrypted.contains("worker.abridged"));

    let [client, peer] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    run(&format!(
        "set -e; members=switching/members
        synod node vouch --dir rescue --issuer $members/member-1
        synod node init --dir rescue --name rescue --owner $members/member-1.crt --address {client} --client-address {client} \
            --peer-address {peer} >rescue.toml
        synod recover plan --ledger copy --node rescue.toml --out plan.json
        for n in 1 2; do
            synod recover approve plan.json --ledger copy --identity $members/member-$n \
                --share-key $members/member-$n.share --out $n.json --yes
        done
        synod recover finish plan.json --ledger copy --dir rescue 1.json 2.json"
    ));
    // This protocol lets only the new node sign a recovery, so the approvals must confirm it.
    run("synod ledger verify rescue 2>&1 | grep 'unverified from the recovery'");
    run("synod ledger verify rescue --key eve.key");
    let _rescue = RunningNode::start(&folder.join("rescue"));
    wait_until("the recovered node has the same logs", || {
        let answer =
            synod_e2e::Client::connect(&client, &identity).ok()?.post("/app/evm/main", head.to_string()).ok()?;
        (answer.status == 200 && answer.json() == logs).then_some(())
    });
}

/// Takes a network of protocol 5 to revision 3 of the adapter `evm`. Nodes refuse that until members have raised the protocol.
fn adopt_revision_3(sandbox: &Sandbox) {
    let in_force = || sandbox.synod(&["constitution", "show", "--adapter", "evm"]).succeeded().json();
    let mut settings = in_force();
    settings["revision"] = json!(3);
    fs::write(sandbox.dir.join("evm.json"), settings.to_string()).unwrap();
    let proposal = sandbox.dir.join("revise.toml");
    fs::write(&proposal, "[[action]]\naction = 'set_adapter'\nname = 'evm'\nsettings_file = 'evm.json'").unwrap();

    let refused =
        sandbox.shell(r#"synod proposal submit "$SYNOD_DIR/revise.toml" --identity "$SYNOD_DIR/members/member-1""#);
    assert_ne!(refused.status, 0, "{}", refused.stdout);
    let hint = "they need protocol 6: upgrade all nodes, and raise it first with set_protocol";
    assert!(refused.stderr.contains(hint), "{}", refused.stderr);

    sandbox.decide("action = 'set_protocol'\nnumber = 6");
    wait_until("all nodes have protocol 6 in force", || {
        let status = sandbox.synod(&["node", "status", "--json"]).json();
        let nodes = status["nodes"].as_array()?;
        nodes.iter().all(|node| node["protocol"]["in_force"] == 6).then_some(())
    });
    decide(&sandbox.dir, &proposal);
    wait_until("revision 3 is in force", || (in_force()["revision"] == 3).then_some(()));
}
