//! The manager's side against a worker that the test plays, honestly or not. The end-to-end tests have real processes.

mod answers;
mod files;
mod journal;
mod restarts;
mod streams;

use synod_types::ActorId;
use synod_worker::{ActorFacts, ActorKind};

const ACTOR: ActorFacts = ActorFacts { id: ActorId([1; 32]), kind: ActorKind::Participant };

fn adapters() -> Vec<String> {
    vec!["log".into(), "evm".into()]
}
