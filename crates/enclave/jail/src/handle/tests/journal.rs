use bytes::{Buf, Bytes};
use synod_kv::{MapName, WriteSet};
use synod_types::{AdapterId, Decode, Digest, Encode, Seqno, Time, View};
use synod_worker::{BlockEnv, Call, Configure, DecidedSettings, Execute, Outcome, Reply};

use super::{ACTOR, adapters};
use crate::handle::journal::{Journal, WorkerMisbehaved};
use crate::protocol::blocks::Command;

fn env(first: u64) -> BlockEnv {
    BlockEnv { view: View(2), first_seqno: Seqno(first), time: Time(0), seed: [0; 32] }
}

/// Requests to `log`, with so many calls each.
fn execute(first: u64, requests: &[usize]) -> Command {
    let calls = vec![Call { adapter: AdapterId(0), actor: ACTOR, input: Bytes::new() }; requests.iter().sum()];
    Command::Execute(
        Execute { env: env(first), calls, requests: requests.to_vec(), state_quota: 0 },
        Default::default(),
        Default::default(),
    )
}

fn configure() -> Command {
    let decided = DecidedSettings { adapter: AdapterId(0), at: Seqno(1), settings: Bytes::new() };
    Command::Configure(Configure { env: env(2), decided })
}

fn writes(map: &'static str) -> Outcome {
    let mut writes = WriteSet::default();
    writes.put(&MapName::from_static(map), b"k", b"v");
    Outcome { write_set: Some(writes.to_bytes().into()), claims: None, reply: Reply::text(200, "").with_writes() }
}

fn send(journal: &mut Journal, command: Command) -> Vec<String> {
    let mut frames = Vec::new();
    journal.send(command, &mut frames);
    shown(frames.into())
}

/// What the next worker gets, and the statuses in the results that the node gets instead.
fn crash(journal: &mut Journal) -> (Vec<String>, Vec<Vec<u16>>) {
    let mut frames = Vec::new();
    journal.crashed(false);
    let results = journal.repeat(&mut frames).into_iter();
    (
        shown(frames.into()),
        results.map(|result| result.outcomes.iter().map(|outcome| outcome.reply.status).collect()).collect(),
    )
}

fn shown(mut frames: Bytes) -> Vec<String> {
    let next =
        || frames.try_get_u32_le().ok().map(|size| Command::from_bytes(&frames.split_to(size as usize)).unwrap());
    let show = |command| match command {
        Command::Execute(execute, ..) => format!("execute {} {:?}", execute.env.first_seqno, execute.requests),
        Command::Apply(apply) => format!("apply {} x{}", apply.first_seqno, apply.write_sets.len()),
        Command::Configure(_) => "configure".into(),
        Command::RefuseSettings(_) => "refuse".into(),
        _ => "other".into(),
    };
    std::iter::from_fn(next).map(show).collect()
}

#[test]
fn results_that_no_correct_worker_returns_are_refused() {
    use WorkerMisbehaved::*;
    let good = || writes("log.messages");
    let huge = || Outcome { reply: Reply::text(200, "x".repeat(28 << 20)).with_writes(), ..good() };
    for (command, outcomes, expected) in [
        (execute(2, &[2, 1]), vec![good(), writes("worker.used")], None),
        (configure(), vec![writes("worker.settings")], None),
        (Command::Keep, vec![good()], Some(Unsolicited)),
        (execute(2, &[1]), vec![], Some(WrongCount)),
        (execute(2, &[2, 1]), vec![good()], Some(WrongCount)),
        (execute(2, &[1]), vec![good(), good()], Some(WrongCount)),
        (execute(2, &[1]), vec![writes("gov.actors")], Some(ForeignMap)),
        (execute(2, &[1]), vec![writes("evm.main.accounts")], Some(ForeignMap)),
        (execute(2, &[1]), vec![writes("logs.messages")], Some(ForeignMap)),
        (execute(2, &[1]), vec![writes("worker.settings")], Some(ForeignMap)),
        (execute(2, &[1]), vec![Outcome { write_set: Some("junk".into()), ..good() }], Some(MalformedWrites)),
        (
            execute(2, &[1]),
            vec![Outcome { reply: good().reply.with_claims(Digest([1; 32])), ..good() }],
            Some(Inconsistent),
        ),
        (
            execute(2, &[1]),
            vec![Outcome { claims: Some(Digest::default()), write_set: None, ..good() }],
            Some(Inconsistent),
        ),
        (execute(2, &[1]), vec![Outcome { claims: Some(Digest::default()), ..writes("worker.abridged.log") }], None),
        (execute(2, &[1]), vec![Outcome { claims: Some(Digest::default()), ..good() }], Some(Inconsistent)),
        (execute(2, &[1]), vec![writes("worker.abridged.evm")], Some(ForeignMap)),
        (execute(2, &[1]), vec![Outcome { reply: Reply::text(400, ""), ..good() }], Some(Inconsistent)),
        (execute(2, &[1]), vec![huge()], Some(TooLarge)),
        (configure(), vec![good(), good()], Some(WrongCount)),
        (configure(), vec![Outcome { write_set: None, ..good() }], Some(Inconsistent)),
        (configure(), vec![huge()], Some(TooLarge)),
    ] {
        let mut journal = Journal::new(adapters());
        send(&mut journal, command);
        assert_eq!(journal.receive(outcomes.clone()).err(), expected, "{outcomes:?}");
        assert_eq!(journal.is_executing(), expected.is_some_and(|error| error != Unsolicited));
    }
}

#[test]
fn a_new_worker_gets_exactly_the_uncommitted_blocks() {
    let mut journal = Journal::new(adapters());
    for first in [2, 4, 6] {
        send(&mut journal, execute(first, &[2]));
        journal.receive(vec![writes("log.messages"); 2]).unwrap();
    }
    send(&mut journal, Command::Commit(Seqno(3)));
    send(&mut journal, Command::Truncate(Seqno(5)));
    send(&mut journal, execute(6, &[1]));
    assert_eq!(crash(&mut journal).0, ["apply 4 x2", "execute 6 [1]"]);
}

#[test]
fn a_dropped_block_has_one_result_and_leaves_no_layer() {
    let mut journal = Journal::new(adapters());
    for _ in 0..2 {
        send(&mut journal, execute(2, &[1]));
        send(&mut journal, Command::Truncate(Seqno(1)));
    }
    send(&mut journal, execute(2, &[3, 1]));
    journal.receive(vec![writes("log.messages")]).unwrap();
    assert_eq!(crash(&mut journal), (vec!["execute 2 [3, 1]".into()], vec![vec![]]));
}

#[test]
fn only_the_request_that_kills_workers_is_refused() {
    let mut journal = Journal::new(adapters());
    send(&mut journal, execute(2, &[1, 2]));
    assert_eq!(crash(&mut journal).0, ["execute 2 [1]"]);
    journal.receive(vec![writes("log.messages")]).unwrap();
    send(&mut journal, Command::Commit(Seqno(2)));
    assert_eq!(send(&mut journal, execute(3, &[2, 1, 1])), ["execute 3 [2]"]);
    assert_eq!(crash(&mut journal), (vec!["execute 3 [2]".into()], vec![]));
    assert_eq!(crash(&mut journal), (vec![], vec![vec![500, 500]]));
    assert_eq!(send(&mut journal, execute(3, &[1, 1])), ["execute 3 [1, 1]"]);
}

#[test]
fn settings_that_kill_workers_are_refused() {
    let mut journal = Journal::new(adapters());
    send(&mut journal, configure());
    assert_eq!([(); 3].map(|()| crash(&mut journal).0.concat()), ["configure", "refuse", "refuse"]);
}

#[test]
fn a_few_kills_do_not_overrule_the_members() {
    let mut journal = Journal::new(adapters());
    send(&mut journal, configure());
    (0..5).for_each(|_| journal.crashed(true));
    let mut frames = Vec::new();
    journal.repeat(&mut frames);
    assert_eq!(shown(frames.into()), ["configure"]);
}
