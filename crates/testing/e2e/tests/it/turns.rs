//! With co-signatures, leaders take turns.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use synod_e2e::{Client, RunningNode, Sandbox, leader, run, status, wait_until};
use synod_types::TxId;

fn with_turns_of(seconds: u32) -> Sandbox {
    let sandbox = Sandbox::with_lying(&["--cosigned", "--signed-requests=false"]);
    sandbox.decide(&format!("action = 'set_turn'\nseconds = {seconds}"));
    sandbox
}

/// Writes at one node after the other until `views` have passed, and reads each write at the next node. No request is repeated.
/// Returns the longest wait.
fn serve_for(views: u64, clients: &mut [Client]) -> Duration {
    let mut first_view = None;
    let mut longest = Duration::ZERO;
    for number in 0..usize::MAX {
        let began = Instant::now();
        let written = clients[number % clients.len()].put("/app/log/1", number.to_string()).unwrap();
        assert_eq!(written.status, 200, "{}", written.text());
        let reader = &mut clients[(number + 1) % clients.len()];
        let read = reader.send("GET", "/app/log/1", &[("synod-consistency", "linearizable")], b"").unwrap();
        assert_eq!(read.text(), number.to_string());
        longest = longest.max(began.elapsed());
        let view = written.header("synod-txid").unwrap().parse::<TxId>().unwrap().view.0;
        if view >= *first_view.get_or_insert(view) + views {
            break;
        }
        thread::sleep(Duration::from_millis(10));
    }
    longest
}

fn serve_without_a_voter(rounds: u64) -> Duration {
    let sandbox = with_turns_of(2);
    let identity = sandbox.identity.clone();
    let stopped = sandbox.stop();
    let _running = Vec::from_iter(stopped.nodes[..3].iter().map(|node| RunningNode::start(&node.dir)));
    let mut clients = [0, 1, 2].map(|node| {
        wait_until("the node takes writes", || {
            let mut client = Client::connect(&stopped.nodes[node].address, &identity).ok()?;
            (client.put("/app/log/1", "first").ok()?.status == 200).then_some(client)
        })
    });
    serve_for(4 * rounds, &mut clients)
}

#[test]
fn a_planned_change_of_leader_fails_no_request() {
    let sandbox = with_turns_of(2);
    let longest = serve_for(4, &mut [0, 1, 2, 3].map(|node| sandbox.client(node)));
    println!("longest wait with all voters: {longest:?}");
}

#[test]
fn the_turn_of_a_dead_voter_fails_no_request() {
    serve_without_a_voter(1);
}

#[test]
#[ignore = "takes minutes"]
fn requests_succeed_through_ten_rounds_without_a_voter() {
    println!("longest wait with a stopped voter: {:?}", serve_without_a_voter(10));

    // Its connections stay open at first, as after a loss of power.
    let sandbox = with_turns_of(2);
    let frozen = sandbox.nodes[3].pid();
    synod_tools::kill("-STOP", [frozen]);
    let longest = serve_for(40, &mut [0, 1, 2].map(|node| sandbox.client(node)));
    synod_tools::kill("-CONT", [frozen]);
    println!("longest wait with a frozen voter: {longest:?}");
}

#[test]
fn a_leader_that_refuses_ballots_is_removed_by_vote() {
    let sandbox = with_turns_of(3);
    let liar = 2;
    let path = |name: &str| sandbox.dir.join(name).display().to_string();
    let mut network: Value = serde_json::from_slice(&std::fs::read(path("network.json")).unwrap()).unwrap();
    network["nodes"].as_array_mut().unwrap().remove(liar as usize - 1);
    std::fs::write(path("honest.json"), network.to_string()).unwrap();
    std::fs::write(path("removal.toml"), format!("[[action]]\naction = 'remove_node'\nnode = {liar}")).unwrap();
    std::fs::write(path("other.toml"), "[[action]]\naction = 'set_turn'").unwrap();
    let as_member = |number: u32, arguments: &[&str]| {
        let member = path(&format!("members/member-{number}"));
        run([arguments, &["--json", "--nodes", &path("honest.json"), "--identity", &member]].concat())
    };

    assert!(as_member(1, &["node", "status"]).stderr.contains("the network file lacks the voter 2"));

    let id = as_member(1, &["proposal", "submit", &path("removal.toml")]).succeeded().json()["proposal"].to_string();
    sandbox.lie(liar, "refuse-ballots");
    let vote = |number| as_member(number, &["ballot", "submit", &id, "accept"]);
    // A ballot may miss the liar's turn, so each attempt is for a new proposal.
    wait_until("the liar refuses a ballot", || {
        let other = Some(as_member(1, &["proposal", "submit", &path("other.toml")])).filter(|it| it.status == 0)?;
        wait_until("the liar leads", || (leader(&sandbox).id == liar).then_some(()));
        let voted = as_member(1, &["ballot", "submit", &other.json()["proposal"].to_string(), "accept"]);
        (voted.stdout + &voted.stderr).contains("refused by a liar").then_some(())
    });
    wait_until("honest leaders take the ballots", || {
        (1..=4).map(vote).find(|voted| voted.status == 0 && voted.json()["status"] == "Accepted")
    });
    wait_until("the liar has left", || {
        let is_gone = |role: Option<&str>| !matches!(role, Some("leader" | "follower"));
        status(&sandbox).iter().all(|node| node.id != liar || is_gone(node.role.as_deref())).then_some(())
    });
    sandbox.put(1, "without the liar");
}
