//! Nodes that lie are named and removed; nodes without a lease are suspended.

use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use synod_e2e::{
    Acknowledged, Client, Finished, LiarRole, Load, RunningNode, Sandbox, free_ports, leader, run, shell, status,
    wait_until, write_until,
};
use synod_types::TxId;

use crate::unresponsive_nodes::PausedProcess;

const WRITERS: u64 = 4;

/// The place of the validator, after four voters.
const VALIDATOR: usize = 4;

fn await_writes(load: &Load) {
    let enough = load.count() + 100;
    wait_until("writes are acknowledged", || (load.count() >= enough).then_some(()));
}

fn assert_none_lost(sandbox: &Sandbox, node: usize, acknowledged: &[Acknowledged]) {
    let last = acknowledged.iter().map(|write| write.txid).max().unwrap().to_string();
    // The node may lag behind, or restart to renew its lease.
    wait_until("the node serves all writes", || {
        let mut client = Client::connect(&sandbox.nodes[node].address, &sandbox.identity).ok()?;
        for Acknowledged { key, message, .. } in acknowledged {
            let read = client.send("GET", &format!("/app/log/{key}"), &[("synod-at-least", &last)], b"").ok()?;
            if read.status == 503 {
                return None;
            }
            assert_eq!((read.status, &read.text()), (200, message), "key {key}");
        }
        Some(())
    });
}

/// A network that has ejected a liar under load.
struct Ejected {
    sandbox: Sandbox,
    liar: u64,
    /// The file with the proof.
    proof: String,
}

impl Ejected {
    /// Lets the leader, or a follower, lie. `provoke` gets the liar's slot, and gives it an occasion.
    fn after(sandbox: Sandbox, lie: &str, offence: &str, role: LiarRole, provoke: impl Fn(&Sandbox, u64)) -> Self {
        sandbox.decide("action = 'set_consequences'\nvalue = { contradiction = 'eject', invalid_block = 'eject' }");
        // The field "rotated" would not do, because any client replaces the pinned file, also the sandbox's gateway.
        let service_digest = || {
            let found = sandbox.synod(&["node", "service", "--json"]);
            (found.status == 0).then(|| found.json()["service_digest"].clone())
        };
        let first_digest = wait_until("most nodes name the service's key", service_digest);
        let load = Load::paced(&sandbox, WRITERS);
        await_writes(&load);
        let liar = sandbox.catch_liar(role, lie, |liar| provoke(&sandbox, liar));
        let out = sandbox.dir.join("proofs").display().to_string();
        let proof = wait_until("the liar is ejected", || {
            let listed = sandbox.synod(&["node", "proofs", "--json", "--out", &out]).json();
            Some(listed["proofs"][0].clone()).filter(|proof| proof["consequence"] == "eject")
        });
        assert_eq!((&proof["node"], &proof["offence"]), (&json!(liar), &json!(offence)));
        await_writes(&load);
        wait_until("the service has a new key", || service_digest().filter(|digest| *digest != first_digest));
        assert_none_lost(&sandbox, VALIDATOR, &load.stop());

        let warning = format!("node {liar} was ejected for {}", offence.replace('_', " "));
        wait_until("the status warns", || sandbox.synod(&["node", "status"]).stderr.find(&warning));
        wait_until("the console warns", || sandbox.shell("curl -s $SYNOD_RPC_URL/console/").stdout.find(&warning));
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
    let ejected = Ejected::after(Sandbox::with_liars(4, 1), "equivocate", "equivocation", LiarRole::Leader, |_, _| {});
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
    let elect = |sandbox: &Sandbox, liar: u64| {
        let leading = leader(sandbox);
        // The liar would forget its lie in a restart.
        if leading.id != liar {
            synod_tools::kill("-TERM", [leading.pid.unwrap()]);
            wait_until("the election ends", || (leader(sandbox).view > leading.view).then_some(()));
        }
    };
    Ejected::after(Sandbox::with_liars(4, 1), "deny-acknowledgement", "denial", LiarRole::Follower, elect)
        .assert_proves(&[], "denied in a vote");
}

#[test]
fn a_forger_is_ejected_and_its_transaction_stays() {
    let ejected =
        Ejected::after(Sandbox::with_liars(4, 1), "forge-write-set", "wrong_execution", LiarRole::Leader, |_, _| {});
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
    let write = |sandbox: &Sandbox, liar: u64| {
        // The liar may be ejected before it responds.
        let client = Client::connect(&sandbox.nodes[liar as usize - 1].address, &sandbox.identity);
        let _ = client.and_then(|mut client| client.put("/app/log/1000000000", "a"));
    };
    let ejected = Ejected::after(sandbox, "forge-speculation", "wrong_execution", LiarRole::Follower, write);
    ejected.assert_proves(&["--ledger", ejected.ledger()], "signed results that");
    let invalid = ejected.sandbox.synod(&["ledger", "replay", ejected.ledger(), "--json"]).json()["invalid"].clone();
    assert_eq!((&invalid[0]["node"], &invalid[1]), (&json!(ejected.liar), &Value::Null));
}

#[test]
fn a_leader_that_admits_a_node_by_itself_is_ejected() {
    let govern = |sandbox: &Sandbox, _liar: u64| sandbox.decide("action = 'begin_epoch'");
    let sandbox = Sandbox::with_liars(4, 1);
    sandbox.decide("action = 'set_tee_rule'\nplatform = 'software'\nvalue = { allowed = true }");
    let ejected = Ejected::after(sandbox, "forge-admission", "wrong_admission", LiarRole::Leader, govern);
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
    let load = Load::paced(&sandbox, WRITERS);
    let liar = sandbox.catch_liar(LiarRole::Leader, "forge-write-set", |_| {});
    wait_until("the liar is suspended", || {
        (sandbox.synod(&["node", "proofs", "--json"]).json()["proofs"][0]["consequence"] == "suspend").then_some(())
    });
    await_writes(&load);
    assert_none_lost(&sandbox, VALIDATOR, &load.stop());
    let warning = format!("node {liar} is suspended");
    wait_until("the status warns", || sandbox.synod(&["node", "status"]).stderr.find(&warning));
}

/// Of three voters, the leader can commit a history with each follower.
#[test]
fn members_choose_one_of_two_committed_histories() {
    let sandbox = Sandbox::with_liars(3, 0);
    let liar = leader(&sandbox).id;
    let chosen = liar % 3 + 1;
    sandbox.lie(liar, "equivocate");
    write_until("the liar commits a write as the leader", || {
        let leading = leader(&sandbox);
        if leading.id != liar {
            leading.pause_for_an_election();
            return None;
        }
        let written = sandbox.client(liar as usize - 1).put("/app/log/2", "in both histories").unwrap();
        assert_eq!(written.status, 200, "{}", written.text());
        let txid: TxId = written.header("synod-txid").unwrap().parse().unwrap();
        (Some(txid.view.0) == leading.view).then_some(())
    });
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
        member(&format!("recover approve {copy} {keys} --out {n}.json --yes")).succeeded();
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

/// The third node is suspended first. The other two are then needed for a quorum, so their restarts may take any time.
///
/// The simulator's `nodes_renew_their_leases_one_at_a_time` shows that all three renew before their leases end.
#[test]
fn nodes_renew_their_leases_or_are_suspended() {
    let sandbox = Sandbox::start();
    let log = |place: usize| sandbox.nodes[place].log();
    let load = Load::at(&sandbox.nodes[..2], &sandbox.identity, 2, Duration::from_millis(20));
    sandbox.decide("action = 'set_lease'\nseconds = 12");
    let paused = PausedProcess::new(sandbox.nodes[2].pid());
    for place in 0..2 {
        wait_until("the node renews its lease", || log(place).find("restarting to renew the lease"));
    }
    wait_until("the node is suspended", || sandbox.synod(&["node", "status"]).stderr.find("node 3 is suspended"));
    await_writes(&load);
    assert_none_lost(&sandbox, 0, &load.stop());

    let written: TxId = sandbox.put(1_000_000_000, "after the lease").parse().unwrap();
    drop(paused);
    // The block that suspends it may still be delivered.
    let is_out = |log: String| log.contains("node identity not accepted") || log.contains("node 3 is suspended");
    wait_until("the node is refused, or stops", || is_out(log(2)).then_some(()));
    let ledger = sandbox.synod(&["ledger", "verify", "--json", sandbox.nodes[2].dir.to_str().unwrap()]).json();
    let last_signed: TxId = ledger["last_signed"].as_str().unwrap().parse().unwrap();
    assert!(last_signed < written, "{ledger}");
}
