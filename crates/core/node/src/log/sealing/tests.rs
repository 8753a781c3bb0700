//! Tests that checking a block also decrypts and decodes it.

use synod_crypto::{AdminKey, ApplicationKey};
use synod_ledger::{AdminRecord, CallRecord, GenesisParts, RequestRecord, seal_genesis};
use synod_types::{AdapterId, Epoch, RequestId, Seqno, Time, View};

use super::*;

fn session_keys(application: u8) -> SessionKeys {
    let (application, admin) = (ApplicationKey::new([application; 32]), AdminKey::new([9; 32]));
    SessionKeys { epoch: Epoch(1), application, admin, nodes: None }
}

/// A checker, and the first block with transactions of an elected leader, sealed with `keys`.
fn block_under(keys: SessionKeys, written: Vec<u8>) -> (Seals, Position, LogRecord) {
    block_with_salt(keys, written, false)
}

fn block_with_salt(keys: SessionKeys, written: Vec<u8>, is_salted: bool) -> (Seals, Position, LogRecord) {
    let (service_key, node_key) = (ServiceKey::from_seed(&[1; 32]), NodeKey::from_seed(&[2; 32]));
    let nodes = [(NodeId(1), node_key.verifying_key().clone())].into();
    let (content, admin) = (Content { setup: Some(Bytes::new()), ..Content::default() }, AdminRecord::default());
    let parts = GenesisParts { content: &content, admin: &admin, admin_is_public: false };
    let genesis =
        seal_genesis(&service_key, nodes, &session_keys(1), [3; 32], Time(1), parts, |_| Bytes::new()).unwrap();
    let genesis = genesis.block.to_record();

    let ledger_keys = LedgerKeys { service: service_key, session: vec![session_keys(1)] };
    let (checker, _, first) = Seals::new(NodeId(1), &genesis, node_key, ledger_keys).unwrap();
    let own = first.clone();
    let first = Position { sealer: Arc::new(first.sealer.with_keys(keys)), ..first };
    let elected = first.tip.after_engine_entry(first.tip.index.next(), View(2)).unwrap();
    let elected = Position::after(&first, elected, genesis.clone(), None);
    let moment = Moment { view: View(2), time: Time(2), committed: Seqno(1) };
    let opened = checker.seal_view_start(&elected, moment, [4; 32]);
    let call = CallRecord { write_set: Some(Bytes::from(written)), ..CallRecord::default() };
    let request = RequestRecord {
        adapter: AdapterId(0),
        actor: synod_ledger::ActorRecord::default(),
        request_id: RequestId([5; 16]),
        calls: vec![call],
    };
    let content = Content { requests: vec![request], is_salted, ..Content::default() };
    let block = checker.seal(&opened, moment, &content, &mut crate::probe::NoProbe).unwrap();
    (checker, Position { sealer: own.sealer, ..opened }, block.record)
}

#[test]
fn checking_rejects_blocks_that_cannot_be_decrypted_or_decoded() {
    let (checker, parent, record) = block_under(session_keys(1), synod_kv::WriteSet::default().to_bytes());
    let checked = checker.check(&record, &parent).unwrap();
    assert_eq!(checked.content.unwrap().content.requests[0].request_id, RequestId([5; 16]));

    let (checker, parent, record) = block_under(session_keys(7), synod_kv::WriteSet::default().to_bytes());
    assert!(matches!(checker.check(&record, &parent), Err(CheckRefused::Sealed(_))), "all of its signatures are right");

    let (checker, parent, record) = block_under(session_keys(1), b"no write set".to_vec());
    assert!(matches!(checker.check(&record, &parent), Err(CheckRefused::WriteSet(_))));
}

#[test]
fn only_packed_blocks_have_abridged_writes() {
    let mut writes = synod_kv::WriteSet::default();
    writes.put(&synod_kv::MapName::from_static("worker.abridged.evm"), [1], b"note");
    let (checker, parent, record) = block_under(session_keys(1), writes.to_bytes());
    assert!(matches!(checker.check(&record, &parent), Err(CheckRefused::FormatNotDecided)));
}

#[test]
fn no_leader_sets_the_horizon_or_the_size_of_runs() {
    for map in [synod_kv::HORIZON, synod_kv::RUN_BYTES] {
        let mut writes = synod_kv::WriteSet::default();
        writes.put(map.name(), &b""[..], 9_u64.to_bytes());
        let (checker, parent, record) = block_under(session_keys(1), writes.to_bytes());
        assert!(matches!(checker.check(&record, &parent), Err(CheckRefused::WritesForGovernance)));
    }
}

#[test]
fn no_transaction_follows_the_vote_for_hybrid_keys_in_a_classical_epoch() {
    let mut writes = synod_kv::WriteSet::default();
    let (checker, parent, record) = block_with_salt(session_keys(1), writes.to_bytes(), true);
    writes.put(&synod_kv::MapName::from_static("gov.protocol"), &b""[..], 7u32.to_le_bytes());
    let check_with = |writes: &synod_kv::WriteSet| {
        let mut tables = synod_kv::State::default();
        tables.apply(writes, Seqno(1));
        let mode = synod_governance::Tables::new(&tables).mode().unwrap();
        checker.check(&record, &Position { mode, ..parent.clone() })
    };
    assert!(check_with(&writes).is_ok());
    writes.put(&synod_kv::MapName::from_static("gov.hybrid_keys"), &b""[..], true.to_bytes());
    assert!(matches!(check_with(&writes), Err(CheckRefused::FormatNotDecided)));
}

#[test]
fn blocks_have_a_salt_exactly_from_protocol_7_on() {
    for (protocol, is_salted, is_accepted) in
        [(6u32, false, true), (6, true, false), (7, false, false), (7, true, true)]
    {
        let mut writes = synod_kv::WriteSet::default();
        let (checker, parent, record) = block_with_salt(session_keys(1), writes.to_bytes(), is_salted);
        writes.put(&synod_kv::MapName::from_static("gov.protocol"), &b""[..], protocol.to_le_bytes());
        let mut tables = synod_kv::State::default();
        tables.apply(&writes, Seqno(1));
        let mode = synod_governance::Tables::new(&tables).mode().unwrap();
        match checker.check(&record, &Position { mode, ..parent }) {
            Ok(_) => assert!(is_accepted, "protocol {protocol}"),
            Err(refused) => assert!(!is_accepted && matches!(refused, CheckRefused::FormatNotDecided), "{refused}"),
        }
    }
}
