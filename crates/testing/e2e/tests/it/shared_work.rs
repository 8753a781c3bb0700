//! Followers take work off the leader: as relays, as replicas, and by speculation.

use serde_json::json;
use synod_e2e::{Load, Sandbox, leader, run, status, wait_until};

fn metric(sandbox: &Sandbox, node: u64, name: &str) -> u64 {
    let metrics = sandbox.client(node as usize - 1).get("/node/metrics").unwrap().text();
    metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap()
}

#[test]
fn replicas_serve_clients_through_relays_and_can_become_validators() {
    let sandbox = Sandbox::with_arguments(&["--replicas", "5"]);
    let roles = || status(&sandbox).into_iter().skip(3).map(|node| node.role).collect::<Vec<_>>();
    assert!(roles().iter().all(|role| role.as_deref() == Some("replica")));
    assert!(sandbox.synod(&["constitution", "show"]).stdout.contains("role = \"replica\""));

    let load = Load::paced(&sandbox, 2);
    wait_until("writes are acknowledged", || (load.count() >= 100).then_some(()));
    load.stop();
    let written = sandbox.client(7).put("/app/log/1000000", "through a replica").unwrap();
    for place in 0..8 {
        let at_least = [("synod-at-least", written.header("synod-txid").unwrap())];
        let read = sandbox.client(place).send("GET", "/app/log/1000000", &at_least, b"").unwrap();
        assert_eq!(read.text(), "through a replica");
    }

    assert_eq!(metric(&sandbox, 8, "synod_transactions_reexecuted_total"), 0);
    sandbox.decide("action = 'set_role'\nnodes = [8]\nrole = 'validator'");
    wait_until("the validator executes blocks again", || {
        sandbox.client(0).put("/app/log/1", "checked").unwrap();
        (metric(&sandbox, 8, "synod_transactions_reexecuted_total") > 0).then_some(())
    });
    assert_eq!(roles()[4].as_deref(), Some("validator"));
}

#[test]
fn speculated_calls_give_the_results_of_serial_execution() {
    let sandbox = Sandbox::with_arguments(&["--validators", "1"]);
    sandbox.decide("action = 'set_speculation'\ngas_min = 0");
    let follower = (leader(&sandbox).id % 3 + 1).to_string();
    let used = || (1..=3).map(|node| metric(&sandbox, node, "synod_speculations_used_total")).sum::<u64>();
    let bench = |workload: &[&str]| {
        let before = used();
        sandbox.synod(&[&["bench"], workload, &["--transactions", "100", "--node", &follower]].concat()).succeeded();
        used() - before
    };
    assert!(bench(&["log"]) > 90 && bench(&["compute"]) > 90);
    assert!(bench(&["compute", "--conflict"]) < 50);
    bench(&["erc20"]);
    assert_eq!(sandbox.synod(&["node", "proofs", "--json"]).json(), json!({"proofs": []}));

    let stopped = sandbox.stop();
    let dir = stopped.nodes[0].dir.to_str().unwrap();
    let replayed = run(["ledger", "replay", "--json", dir]).succeeded().json();
    assert!(
        replayed["confirmed"].as_u64() > Some(400) && replayed["confirmed"] == replayed["transactions"],
        "{replayed}"
    );
}
