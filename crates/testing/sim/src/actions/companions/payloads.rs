//! The files of payloads on the nodes' disks, and their transfers.
//!
//! A transfer uses the queries and the encryption of the enclave (`payloads/transfer.rs`), but no connection of its own. It succeeds
//! if the two nodes have a clear channel.

use std::collections::BTreeSet;

use synod_companion::Event;
use synod_companion::payloads::{PayloadIds, PayloadQuery, Record, read_record, read_subset};
use synod_governance::Tables;
use synod_types::{ActorId, NodeId};

use crate::check::{Checked, secrecy, violated};
use crate::governor::READABLE;
use crate::swarm::Delay;
use crate::world::World;

impl World {
    pub(super) fn list_payloads(&mut self, node: NodeId, place: usize) {
        let ids = self.machines[&node].payloads.keys().copied().collect();
        let listed = if self.draws_companion_fault() { None } else { Some(ids) };
        self.deliver(Delay::QUICK, node, place, Event::PayloadsListed(listed));
    }

    pub(super) fn remove_payloads(&mut self, node: NodeId, ids: &BTreeSet<u64>) -> Checked {
        for id in ids {
            if !self.deleted_payloads.contains(id) {
                return violated("only a deletion removes a payload", format!("node {node} removes payload {id}"));
            }
            self.trace.note(self.now, node, "removes a payload", &[("id", *id)]);
            self.probes.payloads_removed += u64::from(self.machine(node).payloads.remove(id).is_some());
        }
        Ok(())
    }

    /// Stores at `node` what `from` has of these payloads, and returns the others.
    pub(super) fn copy_payloads(&mut self, node: NodeId, from: NodeId, ids: BTreeSet<u64>) -> Checked<BTreeSet<u64>> {
        if !self.slots.contains(&from) || !self.is_serving(from) || !self.network.is_clear(node, from) {
            return Ok(ids);
        }
        // The sender decides with its own tables whose node is asking.
        let Some(owner) = self.owner_at(from, node) else { return Ok(ids) };
        let present: BTreeSet<_> = self.machines[&from].payloads.keys().copied().collect();
        let answer = self.answer_query(from, &PayloadQuery::Held(owner, PayloadIds(present.clone())).into())?;
        let offered = read_subset(&answer, &present).expect("this worker keeps the format");
        let mut remaining: Vec<_> = ids.difference(&offered).copied().collect();
        for id in &ids & &offered {
            match self.read_payload(from, owner, id)? {
                Some(content) if self.store_payload(node, id, &content)? => self.probes.payloads_copied += 1,
                _ => remaining.push(id),
            }
        }
        Ok(remaining.into_iter().collect())
    }

    /// The content at a running node, if it has it and `reader` may read it.
    pub(crate) fn read_payload(&self, node: NodeId, reader: ActorId, id: u64) -> Checked<Option<Vec<u8>>> {
        let Some(record) = self.held_for(node, reader, id)? else { return Ok(None) };
        let Some(file) = self.machines[&node].payloads.get(&id) else { return Ok(None) };
        match record.open(file) {
            Some(content) => Ok(Some(content)),
            None => violated("the record of a payload opens its files", format!("node {node}, payload {id}")),
        }
    }

    /// Stores a content at a running node. Returns false if the node does not know that it must hold it.
    pub(crate) fn store_payload(&mut self, node: NodeId, id: u64, content: &[u8]) -> Checked<bool> {
        let Some(owner) = self.owner_at(node, node) else { return Ok(false) };
        let Some(record) = self.held_for(node, owner, id)? else { return Ok(false) };
        let Some(file) = record.seal(content) else {
            return violated("an ID names one payload", format!("node {node} has another digest for payload {id}"));
        };
        secrecy::check_payload(node, &file)?;
        self.record(|recording| recording.note_files([file.clone().into()]));
        self.trace.note(self.now, node, "stores a payload", &[("id", id)]);
        self.machine(node).payloads.insert(id, file);
        Ok(true)
    }

    /// The record at a running node, if `reader` may read it and that node must store it.
    fn held_for(&self, node: NodeId, reader: ActorId, id: u64) -> Checked<Option<Record>> {
        let answer = self.answer_query(node, &PayloadQuery::Record(reader, id).into())?;
        let record = read_record(&answer).expect("this worker keeps the format");
        let Some(owner) = self.owner_at(node, node) else { return Ok(None) };
        Ok(record.filter(|record| record.deleted_by().is_none() && record.content.holders.contains(&owner)))
    }

    /// The owner of `node` in the committed tables of the running node `at`.
    fn owner_at(&self, at: NodeId, node: NodeId) -> Option<ActorId> {
        let process = self.machines[&at].process.as_ref()?;
        let tables = Tables::new(process.node.governance_tables().committed());
        tables.node(node).expect(READABLE).map(|entry| entry.owner)
    }
}
