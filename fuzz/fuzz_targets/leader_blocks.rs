//! Alters blocks of any kind, seals them again with the leader's keys, and sends them to a real follower.
//!
//! The follower may refuse or commit them. But it must keep running, serve receipts, and start again from its disk. Sometimes the
//! honest nodes then elect a new leader with that ledger.

#![no_main]

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use synod_attest::VendorRoots;
use synod_fuzz::consortium::{NODES, OWNERS};
use synod_fuzz::network::{Append, Cluster, Entry, Input, Machine, Parts, PlainBlock, Recording, SCENES, kind};
use synod_fuzz::script::Script;
use synod_fuzz::seeds;
use synod_governance::{Caller, Env, Request, Role, Scope, execute};
use synod_kv::{State, WriteSet};
use synod_ledger::{
    ActorRecord, AdminRecord, BlockHeader, CallRecord, Content, GovernancePublic, RequestRecord, SealedBlock,
    chain_next,
};
use synod_node::{Query, follower_vote};
use synod_types::{AdapterId, Decode, Digest, Encode, LogIndex, RequestId, Time, TxId};
use synod_worker::ActorKind;

fuzz_target!(init: seeds::write(each_block_unchanged), |input: &[u8]| {
    let mut script = Script::new(input);
    let recording = Recording::of_scene(script.below(SCENES));
    let first_lie = script.pick(&recording.leaders_blocks()).header.index;
    let continues_without_liar = script.one_in(16);
    let shows_honest_history = script.one_in(8);
    let mut liar = Liar { recording, script, first_lie, forged: BTreeMap::new() };

    let mut follower = recording.start_follower();
    for (now, input) in &recording.inputs {
        let input = match input {
            // These would prove that the leader has signed two histories, and the follower would ignore it.
            Input::Message { bytes, .. } if bytes[0] == kind::SYNCED && liar.has_lied() && !shows_honest_history => {
                continue;
            }
            Input::Message { from, bytes } if *from == recording.leader => {
                let tables = follower.tables().expect("the follower runs");
                Input::Message { from: *from, bytes: liar.rewrite(bytes, tables) }
            }
            other => other.clone(),
        };
        follower.handle(*now, input);
        assert_eq!(follower.stop_reason, None, "a block has stopped the follower");
    }
    if input.iter().skip(2).all(|choice| *choice == 0) {
        assert_eq!(follower.log.len(), recording.log.len(), "the follower refuses blocks that are only sealed again");
    }

    serve_receipts(&mut follower, recording);
    follower.founding.keys = recording.keys.clone();
    follower.start(recording.end).expect("a follower can start from what it has stored");
    if continues_without_liar {
        elect_another_leader(follower, recording);
    }
});

struct Liar<'i> {
    recording: &'static Recording,
    script: Script<'i>,
    first_lie: LogIndex,
    /// The replacement for each honest block so far.
    forged: BTreeMap<LogIndex, SealedBlock>,
}

impl Liar<'_> {
    fn has_lied(&self) -> bool {
        !self.forged.is_empty()
    }

    /// Replaces the blocks in `message`, from the first lie on. `tables` are those of the follower.
    fn rewrite(&mut self, message: &Bytes, tables: &State) -> Bytes {
        let Ok(mut append) = Append::from_bytes(message) else { return message.clone() };
        for entry in &mut append.entries {
            if let Entry::Block(block) = entry
                && block.header.index >= self.first_lie
            {
                **block = self.forge(block, tables);
            }
        }
        if self.has_lied() { append.to_bytes().into() } else { message.clone() }
    }

    fn forge(&mut self, honest: &SealedBlock, tables: &State) -> SealedBlock {
        let index = honest.header.index;
        if let Some(sent_before) = self.forged.get(&index) {
            return sent_before.clone();
        }
        let mut block = PlainBlock::open(self.recording, honest);
        if let Some(SealedBlock { header: parent, .. }) = self.forged.get(&LogIndex(index.0 - 1)) {
            block.header.chain = chain_next(parent.chain, parent.entry_digest());
            block.header.parent_root = parent.root;
            block.header.first_seqno = parent.last_seqno().next();
        }
        if index == self.first_lie || self.script.one_in(2) {
            self.alter(&mut block, tables);
        }
        let forged = block.seal().unwrap_or_else(|| honest.clone());
        self.forged.insert(index, forged.clone());
        forged
    }

    fn alter(&mut self, block: &mut PlainBlock, tables: &State) {
        let script = &mut self.script;
        match (script.below(8), &mut block.parts) {
            (1, _) => block.header = script.altered(&block.header),
            (2, parts) => {
                if let Some(admin) = invented_governance(script, &block.header, tables) {
                    *parts = Parts::Governance(admin, GovernancePublic::default());
                }
            }
            (3, parts) => {
                let other = script.pick(&self.recording.leaders_blocks()).clone();
                *parts = PlainBlock::open(self.recording, &other).parts;
                block.header.kind = other.header.kind;
            }
            (_, Parts::Application(content)) => alter_content(script, self.recording, content),
            (4, Parts::Governance(_, public)) => *public = script.altered(public),
            (_, Parts::Governance(admin, _)) => *admin = script.altered(admin),
            (_, Parts::Public(public)) => *public = script.edited(public).into(),
        }
    }
}

fn alter_content(script: &mut Script<'_>, recording: &Recording, content: &mut Content) {
    let place = script.below(content.requests.len());
    let request = &mut content.requests[place];
    let call = &mut request.calls[0];
    match script.below(9) {
        1 => call.input = script.edited(&call.input).into(),
        2 => call.reply = script.edited(&call.reply).into(),
        3 => {
            let mut writes = WriteSet::default();
            recording.originals.forge(script, &mut writes);
            call.write_set = Some(writes.to_bytes().into());
        }
        4 => {
            let second = CallRecord { write_set: call.write_set.clone().filter(|_| script.one_in(2)), ..call.clone() };
            request.calls.push(script.altered(&second));
        }
        5 => {
            let calls = if script.one_in(4) { Vec::new() } else { request.calls.clone() };
            let another = script.altered(&RequestRecord { calls, ..request.clone() });
            content.requests.push(another);
        }
        6 => *request = script.altered(request),
        _ => *content = script.altered(content),
    }
}

/// A request in the name of a node's owner, with the writes that it really has.
fn invented_governance(script: &mut Script<'_>, header: &BlockHeader, tables: &State) -> Option<AdminRecord> {
    let actor = script.pick(&*OWNERS).id();
    let input = Bytes::copy_from_slice(script.bytes(255));
    let env = Env {
        network: header.network,
        seqno: header.first_seqno,
        time: header.time,
        root: header.parent_root,
        vendors: VendorRoots::PRODUCTION,
    };
    let caller = Caller {
        actor,
        role: Role::Participant,
        key: Digest(actor.0),
        valid_until: Time(u64::MAX),
        scope: Scope::Full,
    };
    let outcome = execute(tables, &env, &caller, &Request::from_bytes(&input).ok()?).ok()?;
    let request = RequestRecord {
        adapter: AdapterId::GOVERNANCE,
        actor: ActorRecord { id: actor, kind: ActorKind::Participant as u8 },
        request_id: RequestId([0xee; 16]),
        calls: vec![CallRecord { input, ..CallRecord::default() }],
    };
    Some(AdminRecord { write_set: outcome.writes.to_bytes().into(), detail: request.to_bytes().into() })
}

fn serve_receipts(follower: &mut Machine, recording: &Recording) {
    let blocks = follower.log.iter().filter(|record| record.count > 0);
    let firsts: Vec<_> = blocks.map(|record| TxId::new(record.view, record.first_seqno)).collect();
    for txid in firsts {
        follower.handle(recording.end, Input::Query(Query::Receipt(txid, OWNERS[0].id())));
        follower.handle(recording.end, Input::Query(Query::Certificate(txid)));
    }
}

/// All honest nodes have the follower's ledger. Clients send their requests again, which the new leader may find in forged blocks.
fn elect_another_leader(follower: Machine, recording: &Recording) {
    const TIME_MAX: Duration = Duration::from_secs(5);
    let founding = &follower.founding;
    let last = follower.log.last().expect("a ledger has its genesis block");
    let mut machines = Vec::new();
    for node in NODES.into_iter().filter(|node| ![recording.leader, follower.id].contains(node)) {
        let mut machine = Machine::new(node, founding);
        machine.log.clone_from(&follower.log);
        machine.vote = Some(follower_vote(&founding.keys.service, node, founding.network, (last.index, last.view)));
        // A node refuses a copy that ends with entries without a signature.
        if machine.start(recording.end).is_ok() {
            machines.push(machine);
        }
    }
    machines.push(follower);
    let mut cluster = Cluster::new(recording.end, machines);
    cluster.run_until(TIME_MAX, |cluster| cluster.leader().is_some());
    let Some(leader) = cluster.leader() else { return };
    for request in &recording.requests {
        cluster.send(leader, Input::Request(request.clone()));
    }
    cluster.run_until(TIME_MAX, |cluster| cluster.machines[&leader].responses.len() == recording.requests.len());
}

fn each_block_unchanged() -> Vec<Vec<u8>> {
    let blocks = |scene| (0..Recording::of_scene(scene).leaders_blocks().len()).map(move |block| (scene, block));
    // The zeros change nothing, and leave the fuzzer room for its choices.
    (0..SCENES).flat_map(blocks).map(|(scene, block)| [&[scene as u8, block as u8][..], &[0; 14]].concat()).collect()
}
