//! Nodes that lie are named and removed; nodes without a lease are suspended.

use std::fs;
use std::path::Path;
use std::time::Instant;

use serde_json::{Value, json};
use synod_e2e::{
    Acknowledged, Client, Finished, Load, RunningNode, Sandbox, free_ports, leader, run, shell, status, wait_until,
};

const WRITERS: u64 = 4;

/// The place of the validator, after four voters.
const VALIDATOR: usize = 4;

fn await_writes(load: &Load) {
    let enough = load.count() + 100;
    wait_until("writes are acknowledged", || (load.count() >= enough).then_some(()));
}

fn assert_none_lost(sandbox: &Sandbox, node: usize, acknowledged: &[Acknowledged]) {
    let (mut client, last) =
        (sandbox.client(node), acknowledged.iter().map(|write| write.txid).max().unwrap().to_string());
    for Acknowledged { key, message, .. } in acknowledged {
        let read = client.send("GET", &format!("/app/log/{key}"), &[("synod-at-least", &last)], b"").unwrap();
        assert_eq!((read.status, &read.text()), (200, message), "key {key}");
    }
}

/// A network that has ejected a liar under load.
struct Ejected {
    sandbox: Sandbox,
    liar: u64,
    /// The file with the proof.
    proof: String,
}

impl Ejected {
    /// Lets the leader, or a follower, lie. `provoke` gives it the occasion.
    fn after(sandbox: Sandbox, lie: &str, offence: &str, as_leader: bool, provoke: impl FnOnce(&Sandbox)) -> Self {
        sandbox.decide("action = 'set_consequences'\nvalue = { contradiction = 'eject', invalid_block = 'eject' }");
        let load = Load::start(&sandbox, WRITERS);
        await_writes(&load);
        let liar = if as_leader { leader(&sandbox).id } else { leader(&sandbox).id % 4 + 1 };
        let since = Instant::now();
        sandbox.lie(liar, lie);
        provoke(&sandbox);
        let out = sandbox.dir.join("proofs").display().to_string();
        let proof = wait_until("the liar is ejected", || {
            let listed = sandbox.synod(&["node", "proofs", "--json", "--out", &out]).json();
            Some(listed["proofs"][0].clone()).filter(|proof| proof["consequence"] == "eject")
        });
        eprintln!("{lie}: node {liar} is ejected after {:?}", since.elapsed());
        assert_eq!((&proof["node"], &proof["offence"]), (&json!(liar), &json!(offence)));
        await_writes(&load);
        wait_until("the service has a new key", || {
            (sandbox.synod(&["node", "service", "--json"]).json()["rotated"] == true).then_some(())
        });
        assert_none_lost(&sandbox, VALIDATOR, &load.stop());

        let warning = format!("node {liar} was ejected for {}", offence.replace('_', " "));
        assert!(sandbox.synod(&["node", "status"]).stderr.contains(&warning));
        assert!(sandbox.shell("curl -s $SYNOD_RPC_URL/console/").stdout.contains(&warning));
        let ledger = sandbox.nodes[VALIDATOR].dir.display().to_string();
        let key = sandbox.dir.join("auditor.key").display().to_string();
        sandbox.synod(&["node", "auditor-key", "--dir", &ledger, "--out", &key]).succeeded();
        let audit = sandbox.synod(&["ledger", "audit", &ledger, "--key", &key]).succeeded().stdout;
        assert!(
            audit.contains(&format!("proof {}", proof["digest"].as_str().unwrap())) && audit.contains("it is removed"),
            "{audit}"
        );
        Self { sandbox, liar, proof: proof["file"].as_str().unwrap().into() }
    }

    fn verify(&self, options: &[&str]) -> Finished {
        self.sandbox.synod(&[&["verify", "proof", &self.proof], options].concat())
    }

    fn ledger(&self) -> &str {
        self.sandbox.nodes[VALIDATOR].dir.to_str().unwrap()
    }

    fn assert_proves(&self, options: &[&str], deed: &str) {
        let text = self.verify(options).succeeded().stdout;
        assert!(text.starts_with(&format!("proves that node {} {deed}", self.liar)), "{text}");
    }
}

#[test]
fn a_leader_with_two_histories_is_ejected() {
    let ejected = Ejected::after(Sandbox::with_liars(4, 1), "equivocate", "equivocation", true, |_| {});
    ejected.assert_proves(&[], "signed two different blocks");
    ejected.assert_proves(&["--ledger", ejected.ledger()], "signed two different blocks");
    wait_until("the deceived follower has the history of the others", || {
        let nodes = status(&ejected.sandbox);
        let mut honest = nodes.iter().filter(|node| node.id != ejected.liar);
        honest.all(|node| node.committed == nodes[VALIDATOR].committed).then_some(())
    });

    let Ejected { sandbox, proof, .. } = ejected;
    let _stopped = sandbox.stop();
    let other = Sandbox::with_arguments(&["--nodes", "1"]);
    for options in [&[][..], &["--ledger", other.nodes[0].dir.to_str().unwrap()]] {
        let refused = other.synod(&[&["verify", "proof", &proof], options].concat());
        assert!(refused.status == 1 && refused.stderr.contains("belongs to another"), "{}", refused.stderr);
    }
}

#[test]
fn a_follower_that_denies_its_acknowledgement_is_ejected() {
    let elect = |sandbox: &Sandbox| drop(sandbox.shell(&format!("kill {}", leader(sandbox).pid.unwrap())).succeeded());
    Ejected::after(Sandbox::with_liars(4, 1), "deny-acknowledgement", "denial", false, elect)
        .assert_proves(&[], "denied in a vote");
}

#[test]
fn a_forger_is_ejected_and_its_transaction_stays() {
    let ejected = Ejected::after(Sandbox::with_liars(4, 1), "forge-write-set", "wrong_execution", true, |_| {});
    assert_eq!(ejected.verify(&[]).status, 3);
    ejected.assert_proves(&["--ledger", ejected.ledger()], "signed results that");
    let forged = ejected.verify(&["--ledger", ejected.ledger(), "--json"]).json()["transaction"].clone();
    let replayed = ejected.sandbox.synod(&["ledger", "replay", ejected.ledger(), "--json"]);
    let invalid = replayed.json()["invalid"].clone();
    assert_eq!(
        (replayed.status, &invalid[0]["txid"], &invalid[0]["node"], &invalid[1]),
        (1, &forged, &json!(ejected.liar), &Value::Null)
    );
}

#[test]
fn a_follower_with_a_wrong_result_is_ejected_in_place_of_the_leader() {
    let sandbox = Sandbox::with_liars(4, 1);
    sandbox.decide("action = 'set_speculation'\ngas_min = 0");
    let write = |sandbox: &Sandbox| {
        let liar = leader(sandbox).id as usize % 4;
        let (mut client, proofs) = (sandbox.client(liar), || sandbox.synod(&["node", "proofs", "--json"]).json());
        // The liar may be ejected before it responds.
        wait_until("the lie is noticed", || {
            proofs()["proofs"].get(0).map(drop).or_else(|| client.put("/app/log/1000000", "a").ok().and(None))
        });
    };
    let ejected = Ejected::after(sandbox, "forge-speculation", "wrong_execution", false, write);
    ejected.assert_proves(&["--ledger", ejected.ledger()], "signed results that");
    let invalid = ejected.sandbox.synod(&["ledger", "replay", ejected.ledger(), "--json"]).json()["invalid"].clone();
    assert_eq!((&invalid[0]["node"], &invalid[1]), (&json!(ejected.liar), &Value::Null));
}

#[test]
fn a_leader_that_admits_a_node_by_itself_is_ejected() {
    let govern = |sandbox: &Sandbox| sandbox.decide("action = 'begin_epoch'");
    let sandbox = Sandbox::with_liars(4, 1);
    sandbox.decide("action = 'set_tee_rule'\nplatform = 'software'\nvalue = { allowed = true }");
    let ejected = Ejected::after(sandbox, "forge-admission", "wrong_admission", true, govern);
    let key = ejected.sandbox.dir.join("auditor.key");
    ejected.assert_proves(
        &["--ledger", ejected.ledger(), "--key", key.to_str().unwrap()],
        "admitted a node against the rules",
    );
}

#[test]
fn a_forger_can_be_suspended_instead() {
    let sandbox = Sandbox::with_liars(4, 1);
    sandbox.decide("action = 'set_consequences'\nvalue = { contradiction = 'suspend', invalid_block = 'suspend' }");
    let load = Load::start(&sandbox, 1);
    let liar = leader(&sandbox).id;
    sandbox.lie(liar, "forge-write-set");
    wait_until("the liar is suspended", || {
        (sandbox.synod(&["node", "proofs", "--json"]).json()["proofs"][0]["consequence"] == "suspend").then_some(())
    });
    await_writes(&load);
    assert_none_lost(&sandbox, VALIDATOR, &load.stop());
    let warnings = sandbox.synod(&["node", "status"]).stderr;
    assert!(warnings.contains(&format!("node {liar} is suspended")), "{warnings}");
}

/// Of three voters, the leader can commit a history with each follower.
#[test]
fn members_choose_one_of_two_committed_histories() {
    let sandbox = Sandbox::with_liars(3, 0);
    let liar = leader(&sandbox).id;
    let chosen = liar % 3 + 1;
    sandbox.lie(liar, "equivocate");
    assert_eq!(sandbox.client(liar as usize - 1).put("/app/log/2", "in both histories").unwrap().status, 200);
    wait_until("a follower holds the proof", || {
        let log = fs::read_to_string(sandbox.nodes[chosen as usize - 1].dir.join("log")).unwrap();
        log.contains("equivocation").then_some(())
    });
    let identity = sandbox.identity.clone();
    let stopped = sandbox.stop();

    let [client, peer] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    let member = |line: &str| shell(&format!("synod {line}"), &stopped.dir, &[]);
    member("node vouch --dir rescue --issuer members/member-1").succeeded();
    let addresses = format!("--address {client} --client-address {client} --peer-address {peer}");
    member(&format!("node init --dir rescue --name rescue --owner members/member-1.crt {addresses} >rescue.toml"))
        .succeeded();
    member(&format!("recover plan --ledger node-{chosen} --node rescue.toml --out recovery.json")).succeeded();
    let copy = format!("recovery.json --ledger node-{chosen}");
    for n in 1..=2 {
        let keys = format!("--identity members/member-{n} --share-key members/member-{n}.share");
        member(&format!("recover approve {copy} {keys} --out {n}.json")).succeeded();
    }
    member(&format!("recover finish {copy} --dir rescue 1.json 2.json")).succeeded();

    let _rescue = RunningNode::start(&stopped.dir.join("rescue"));
    let mut client = wait_until("the new node takes writes", || {
        let mut client = Client::connect(&client, &identity).ok()?;
        (client.put("/app/log/3", "after the recovery").ok()?.status == 200).then_some(client)
    });
    assert_eq!(client.get("/app/log/2").unwrap().text(), "in both histories");
}

#[test]
fn validators_samples_and_replays_confirm_honest_blocks() {
    let sandbox = Sandbox::with_arguments(&["--validators", "1"]);
    sandbox.decide("action = 'set_sample'\npercent = 100");
    for workload in ["log", "erc20"] {
        sandbox.synod(&["bench", workload, "--transactions", "500", "--depth", "50", "--duration", "120"]).succeeded();
    }
    let leader = leader(&sandbox).id;
    for (place, _) in sandbox.nodes.iter().enumerate().filter(|(_, node)| node.id != leader) {
        wait_until("the node has executed the transactions again", || {
            let metrics = sandbox.client(place).get("/node/metrics").unwrap().text();
            let count = metrics.lines().find_map(|line| line.strip_prefix("synod_transactions_reexecuted_total "))?;
            (count.parse::<u64>().unwrap() >= 1_000).then_some(())
        });
    }
    assert_eq!(sandbox.synod(&["node", "proofs", "--json"]).json(), json!({"proofs": []}));

    let stopped = sandbox.stop();
    let replay = |dir: &Path| run(["ledger", "replay", "--json", dir.to_str().unwrap()]);
    let replayed = replay(&stopped.nodes[0].dir).succeeded().json();
    assert!(
        replayed["confirmed"].as_u64() > Some(1_000) && replayed["confirmed"] == replayed["transactions"],
        "{replayed}"
    );
    let copy = stopped.dir.with_file_name("copy");
    fs::rename(stopped.nodes[0].dir.join("ledger"), &copy).unwrap();
    let refused = replay(&copy);
    assert!(refused.status == 1 && refused.stderr.contains("grant_auditor"), "{}", refused.stderr);
}

#[test]
fn nodes_renew_their_leases_or_are_suspended() {
    let sandbox = Sandbox::alone();
    // A node keeps its process when it restarts.
    let pid = status(&sandbox)[2].pid.unwrap();
    let log = |place: usize| fs::read_to_string(sandbox.nodes[place].dir.join("log")).unwrap();
    let load = Load::start(&sandbox, 1);
    sandbox.decide("action = 'set_lease'\nseconds = 12");
    for place in 0..3 {
        wait_until("the node renews its lease", || log(place).contains("restarting to renew the lease").then_some(()));
    }
    await_writes(&load);
    assert_none_lost(&sandbox, 0, &load.stop());

    sandbox.shell(&format!("kill -STOP {pid}")).succeeded();
    let is_suspended = || sandbox.synod(&["node", "status"]).stderr.contains("node 3 is suspended").then_some(());
    wait_until("the node is suspended", is_suspended);
    let written = wait_until("the others write", || {
        sandbox.client(0).put("/app/log/7", "after the lease").ok().filter(|response| response.status == 200)
    });
    sandbox.shell(&format!("kill -CONT {pid}")).succeeded();
    // If its lease was about to end, the block that suspends it was still delivered.
    let is_out = |log: String| log.contains("node identity not accepted") || log.contains("node 3 is suspended");
    wait_until("the node is refused, or stops", || is_out(log(2)).then_some(()));
    let ledger = sandbox.synod(&["ledger", "verify", "--json", sandbox.nodes[2].dir.to_str().unwrap()]).json();
    let txid = |text: Option<&str>| text.unwrap().parse::<synod_types::TxId>().unwrap();
    assert!(txid(ledger["last_signed"].as_str()) < txid(written.header("synod-txid")), "{ledger}");
}
