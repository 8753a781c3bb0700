//! Feeds arbitrary bytes to the decoders of governance requests, certificates, revocation lists and documents.
//!
//! A request is executed on real tables. An action is also proposed and accepted by the only member, with valid signatures. Every
//! follower executes these again for a leader's block.

#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use synod_attest::VendorRoots;
use synod_crypto::chain;
use synod_crypto::crl::RevocationList;
use synod_fuzz::consortium::{self, Actor, MEMBER, NODES, START};
use synod_fuzz::{canonical, seeds};
use synod_governance::bounded::Name;
use synod_governance::document::{Document, diff, to_toml};
use synod_governance::entries::CertificateDer;
use synod_governance::{Action, ActionKind, AddActor, Caller, Constitution, Env, Pins, Request, Role, Scope, execute};
use synod_kv::State;
use synod_node::Genesis;
use synod_types::protocol::LATEST;
use synod_types::{Decode, Digest, Encode, Seqno, Time};

const NETWORK: Digest = Digest([1; 32]);

static GENESIS: LazyLock<Genesis> = LazyLock::new(genesis);
static TABLES: LazyLock<State> = LazyLock::new(|| consortium::tables(&GENESIS));

fuzz_target!(init: seeds::write(valid_inputs), |bytes: &[u8]| {
    if let Some(request) = canonical::<Request>(bytes) {
        apply(&mut TABLES.clone(), Seqno(2), &request);
    }
    if let Some(action) = canonical::<Action>(bytes) {
        let _ = action.summary();
        decide(action);
    }
    let _ = chain::check_anchor(bytes, START);
    if let Ok(list) = RevocationList::from_der(bytes) {
        let _ = (list.check(bytes, START, synod_crypto::Algorithms::All), list.count());
    }
    let _ = synod_crypto::statement::SignedStatement::read(bytes, 5);
    if let Ok(text) = std::str::from_utf8(bytes)
        && let Ok(document) = Document::parse(text)
    {
        let _ = document.genesis_writes(START);
    }
});

fn decide(action: Action) {
    let mut tables = TABLES.clone();
    apply(&mut tables, Seqno(2), &MEMBER.propose(NETWORK, action));
    if let Some(ballot) = MEMBER.accept_last(NETWORK, &tables) {
        apply(&mut tables, Seqno(3), &ballot);
    }
}

/// Executes a request of the member, unless governance refuses it.
fn apply(tables: &mut State, seqno: Seqno, request: &Request) {
    let env = Env { network: NETWORK, seqno, time: START, root: Digest::default(), vendors: VendorRoots::PRODUCTION };
    let actor = MEMBER.id();
    let caller =
        Caller { actor, role: Role::Member, key: Digest(actor.0), valid_until: Time(u64::MAX), scope: Scope::Full };
    let Ok(outcome) = execute(tables, &env, &caller, request) else { return };
    let again = execute(tables, &env, &caller, request).expect("a follower refuses what the leader has executed");
    assert!(again == outcome, "a follower gets another result");
    tables.apply(&outcome.writes, seqno);
    let constitution = Constitution::from_state(tables).expect("nodes stop if they cannot read their tables");
    let constitution = constitution.expect("no request removes the constitution");
    let _ = diff(&GENESIS.constitution, &constitution);
    Document::parse(&to_toml(&constitution)).expect("members cannot vote if they cannot read the constitution");
}

fn genesis() -> Genesis {
    let mut genesis = consortium::genesis(&["log"]);
    genesis.constitution.protocol = Some(LATEST);
    genesis
}

fn valid_inputs() -> Vec<Vec<u8>> {
    let certificate = CertificateDer::of(&Actor::new("newcomer", 102).certificate);
    let name = Name::new("newcomer").expect("the name is valid");
    let mut inputs = vec![
        Action::AddMember(AddActor { name, certificate, pins: Pins::default() }).to_bytes(),
        consortium::add_node().to_bytes(),
        MEMBER.propose(NETWORK, consortium::add_node()).to_bytes(),
        Request::AdvanceLease(NODES[0]).to_bytes(),
        MEMBER.certificate.der().to_vec(),
        to_toml(&GENESIS.constitution).into(),
    ];
    // The shortest action of each kind, without and with its first optional field.
    for start in ActionKind::ALL.iter().flat_map(|kind| [vec![kind.tag()], vec![kind.tag(), 1]]) {
        let mut padded = (0..200).map(|zeros| [start.clone(), vec![0; zeros]].concat());
        inputs.extend(padded.find(|bytes| Action::from_bytes(bytes).is_ok()));
    }
    inputs
}
