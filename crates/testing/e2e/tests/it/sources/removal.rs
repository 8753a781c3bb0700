//! Members remove an actor whose questions are still open.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use synod_e2e::{Sandbox, wait_until};

use super::server::{Flaw, Server, ok};
use super::world::World;
use crate::gateway::Gateway;

/// `copies` nodes send each request.
fn remove_the_asker(arguments: &[&str], copies: usize) {
    let arrived = Arc::new(AtomicUsize::new(0));
    let released = Arc::new(OnceLock::new());
    let server = Server::start(Flaw::None, {
        let arrived = Arc::clone(&arrived);
        let released = Arc::clone(&released);
        move |_, tls| {
            arrived.fetch_add(1, Ordering::Relaxed);
            released.wait();
            ok(tls, "late")
        }
    });
    // Another organisation reads the answers.
    let mut world = World::new(Sandbox::with_arguments(&[arguments, &["--policy", "transparent"]].concat()));
    world.decide(&[world.approval("slow", &server, "timeout_ms = 30000")]);
    let sent = world.ask("slow", "/v1/first", "");
    wait_until("all copies are on their way", || (arrived.load(Ordering::Relaxed) == copies).then_some(()));
    // Nodes work on eight questions of an actor at a time, so the ninth one waits.
    world.send(&["askMany(uint256,uint256,string,string)", "2", "8", "slow", "/v1/later"]);
    world.decide(&["action = 'remove_participant'\nid = 'participant-1'\n".into()]);
    released.set(()).unwrap();

    let reader = world.sandbox.dir.join("members/member-1").display().to_string();
    let (_gateway, url) = Gateway::start(&world.sandbox, &["--identity", &reader]);
    world.sandbox.rpc_url = url;
    assert_eq!(world.answer(sent).text, "Answered 200 late");
    assert_eq!(world.answer(9).text, "NotAllowed 0");
    wait_until("each question has its callback", || (world.answers().len() == 9).then_some(()));
    let ledger = world.sandbox.nodes[0].dir.display().to_string();
    world.sandbox.synod(&["ledger", "replay", &ledger]).succeeded();
}

#[test]
fn the_questions_of_a_removed_actor_get_their_callbacks() {
    remove_the_asker(&[], 1);
}

#[test]
fn voters_cosign_the_callbacks_of_a_removed_actor() {
    remove_the_asker(&["--cosigned", "--signed-requests=false"], 4);
}
