//! Backups and disaster recovery, with the steps of `synod recover`.

use std::collections::BTreeSet;

use synod_crypto::{AuditorKeys, LedgerKeys};
use synod_governance::bounded::List;
use synod_governance::protocol::PROTOCOL_6;
use synod_governance::{Action, NodeRole, RecoveryBody, RotateServiceIdentity, Tables};
use synod_kv::State;
use synod_node::{Audit, Config, KeyRecords, Recovered, Start};
use synod_threshold::PrivateKey;
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{NodeId, Untrusted};

use super::nodes::add_node_action;
use super::operation::Operation;
use super::operator::{Operator, Outcome};
use super::parties::Parties;
use super::records::{Place, Record, is_cosigned};
use crate::check::{Checked, Violation, violated};
use crate::governor::{READABLE, sign};
use crate::machine::{blocks, caught};
use crate::swarm::Delay;

/// A copy of the ledger up to a block, and what the explorer knew then.
pub struct Backup {
    ledger: Vec<LogRecord>,
    tables: State,
    parties: Parties,
    records: Vec<Record>,
}

impl Operator<'_> {
    pub async fn back_up(&mut self) {
        self.pause_applications().await;
        // The certificate of the last write follows it into the ledger.
        self.task.sleep(Delay { min: 500_000, max: 500_000 }).await;
        self.task.until_true("a network without pending entries", |world| world.settled_leader().is_some()).await;
        let world = self.task.world();
        let leader = world.settled_leader().expect("just waited for");
        let mut ledger: Vec<_> = world.machines[&leader].disk.durable().cloned().collect();
        while ledger.pop_if(|record| record.kind != EntryKind::Block).is_some() {}
        let records = self.shared.records.borrow().clone();
        if let Some(vault) = &mut self.vault {
            vault.note_backup();
        }
        self.backup =
            Some(Backup { ledger, tables: world.truth.tables().clone(), parties: self.shared.parties(), records });
    }

    /// All nodes are lost, with their payloads. A member's new node continues the last backup, and members add nodes again.
    pub async fn recover(&mut self, operation: Operation) -> Checked<Outcome> {
        self.pause_applications().await;
        self.audit().await?;
        let nodes = self.task.world().slots.clone();
        nodes.into_iter().for_each(|node| self.task.world().retire_machine(node));
        let backup = self.backup.take().expect("each lifetime begins with a backup");
        let node = self.continue_ledger(&backup)?;
        self.return_to(backup);
        self.task.world().start(node);
        self.await_node(node).await?;

        let size = if is_cosigned(&self.task.world()) { 4 } else { 3 };
        for _ in 1..size {
            self.allow_time();
            if self.add_node(self.next_owner(operation)?, NodeRole::Voter).await? == Outcome::Skipped {
                return violated("a recovered network admits nodes", self.task.world().summary());
            }
        }
        self.decide_or_fail(vec![Action::RotateServiceIdentity(RotateServiceIdentity {})]).await?;
        self.with_vault(async |custody| custody.restore().await).await?;
        // A second recovery from the same backup would fork the ledger.
        self.back_up().await;
        self.task.world().probes.recoveries += 1;
        Ok(Outcome::Done)
    }

    /// Checks that a recovery could restore the keys of the current ledger.
    pub fn check_shares(&self) -> Checked {
        let world = self.task.world();
        let ledger = world.truth.committed().to_vec();
        let tables = world.truth.tables().clone();
        drop(world);
        self.restore_keys(&ledger, Tables::new(&tables), &self.shared.parties()).map(drop)
    }

    /// Restores the network's keys from share keys. With three owners of nodes or more, one of these keys is lost.
    fn restore_keys(&self, ledger: &[LogRecord], tables: Tables<'_>, parties: &Parties) -> Checked<LedgerKeys> {
        let network = self.task.world().consortium.network;
        let mut records = KeyRecords::default();
        blocks(ledger).for_each(|block| records.note(&block).expect("nodes have written these blocks"));
        let recovery = records.recovery().expect("nodes have written this record");
        let mut shares = Vec::new();
        for party in parties.current.values() {
            let id = party.actor_under(tables).expect("these are the parties of that ledger").id;
            // An organisation without a node has no share.
            shares.extend(recovery.keys.open_own(recovery.scope(network), id, &PrivateKey::from(&party.share_key)));
        }
        let mut nodes = tables.nodes().expect(READABLE);
        // Under an earlier protocol, a suspension takes its owner's share, as in the last release.
        if tables.protocol().expect(READABLE) < PROTOCOL_6 {
            nodes.retain(|_, entry| !entry.is_suspended());
        }
        let owners = BTreeSet::from_iter(nodes.values().map(|entry| entry.owner)).len();
        if owners >= 3 && !shares.is_empty() {
            shares.swap_remove(self.task.prng().index(shares.len()));
        }
        let refused = |cause: String| Violation {
            claim: "members can recover without one organisation",
            seen: format!("{owners} organisations own nodes, and {} shares are left: {cause}", shares.len()),
        };
        let (last, history) = recovery.keys.combine(&shares).map_err(|cause| refused(cause.to_string()))?;
        records.unlock(network, last, &history).map_err(|cause| refused(cause.to_string()))
    }

    /// Returns the slot of the new node, whose machine is still off.
    fn continue_ledger(&self, backup: &Backup) -> Checked<NodeId> {
        let tables = Tables::new(&backup.tables);
        let keys = self.restore_keys(&backup.ledger, tables, &backup.parties)?;
        let members: Vec<_> = backup.parties.members().iter().map(|number| &backup.parties.current[number]).collect();
        let owner = members[0].actor_under(tables).expect("it was a member then").id;
        let mut world = self.task.world();
        let node_key = world.new_node_key();
        let node = add_node_action(tables.next_slot().expect(READABLE), owner, &node_key, NodeRole::Voter);
        let last = blocks(&backup.ledger).last().expect("a ledger has the genesis block").header;
        let body = RecoveryBody { last: last.last_seqno().0, root: last.root, node, changes: Default::default() };
        let approvals = members.iter().map(|member| sign(&world.consortium, &member.identity, &body)).collect();
        let approvals = List::new(approvals).expect("few members");

        let mut audit = Audit::new(AuditorKeys::new(&keys.session));
        let seed = world.node_seeds.bytes();
        let config = Config { id: NodeId::default(), node_key: node_key.clone(), keys, seed, times: None };
        let now = crate::clock::Clock::default().shows(world.now);
        let recovered = caught(NodeId(0), || {
            let mut records = backup.ledger.iter().cloned().map(Untrusted::new);
            let mut start = Start::new(config, records.next().expect("a ledger has the genesis block"))?;
            for record in records {
                start.push(record)?;
                while start.poll_action().is_some() {}
            }
            Ok::<_, Box<dyn std::error::Error>>(start.recover(now, approvals)?)
        })?;
        let failed = |seen: String| Violation { claim: "members can recover from the last backup", seen };
        let Recovered { records, vote, .. } = recovered.map_err(|cause| failed(cause.to_string()))?;

        let slot = blocks(&records).next().expect("a recovery adds a block").header.signer;
        let ledger = [&backup.ledger[..], &records].concat();
        for block in blocks(&ledger) {
            audit.block(&block).map_err(|cause| failed(cause.to_string()))?;
        }
        world.add_machine(slot, node_key);
        world.continue_backup(slot, &ledger, vote, audit.tables().clone());
        Ok(slot)
    }

    /// Forgets all that has happened since the backup. A backup contains no payloads.
    fn return_to(&mut self, Backup { tables, parties, mut records, .. }: Backup) {
        for record in &mut records {
            if let Place::Payload { is_stored, .. } = &mut record.place {
                *is_stored = false;
            }
        }
        let kept = records.len();
        self.lost.extend(self.shared.records.replace(records).split_off(kept));
        // Under an earlier protocol, the ID of a payload is its seqno, which the recovered network uses again.
        if Tables::new(&tables).protocol().expect(READABLE) < PROTOCOL_6 {
            self.lost.retain(|record| !matches!(record.place, Place::Payload { .. }));
        }
        self.shared.parties.replace(parties);
        self.task.catch_up();
    }
}
