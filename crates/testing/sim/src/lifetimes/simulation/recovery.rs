//! Backups and disaster recovery, with the steps of `synod recover`.

use synod_crypto::{AuditorKeys, LedgerKeys, NodeKey};
use synod_explorer::{Actor, Approval, Checked, Node, Subject, Violation, violated};
use synod_governance::RecoveryBody;
use synod_governance::bounded::List;
use synod_node::{Audit, Config, KeyRecords, Recovered, Start};
use synod_threshold::PrivateKey;
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{NodeId, Untrusted};

use super::Simulation;
use super::identities::share_key;
use super::votes::admission;
use crate::clock::Clock;
use crate::consortium::seed;
use crate::governor::sign;
use crate::machine::{blocks, caught};
use crate::swarm::Delay;
use crate::world::World;

/// A copy of the ledger up to a block.
pub struct Backup(Vec<LogRecord>);

impl Simulation<'_> {
    /// Copies the ledger of the leader.
    pub(super) async fn copy_ledger(&self) -> Backup {
        // The certificate of the last write follows it into the ledger.
        self.task.sleep(Delay { min: 500_000, max: 500_000 }).await;
        self.task.until_true("a network without pending entries", |world| world.settled_leader().is_some()).await;
        let world = self.task.world();
        let leader = world.settled_leader().expect("just waited for");
        let mut ledger: Vec<_> = world.machines[&leader].disk.durable().cloned().collect();
        while ledger.pop_if(|record| record.kind != EntryKind::Block).is_some() {}
        Backup(ledger)
    }

    pub(super) fn continue_ledger(
        &self,
        Backup(copy): &Backup,
        node: NodeId,
        approvals: &[Approval],
        holders: &[Actor],
    ) -> Checked<Result<(), String>> {
        let signers: Vec<_> = approvals.iter().map(|approval| self.identity(approval.signer.key)).collect();
        let owner = self.knowledge.consortium().members()[0];
        let mut world = self.task.world();
        let statements = signers.iter().zip(approvals).map(|(signer, approval)| {
            sign(&world.consortium, signer, &plan(&world, approval.subject, copy, node, owner))
        });
        let statements = List::new(statements.collect()).expect("few members");

        let keys = restore_keys(&world, copy, holders)?;
        let mut audit = Audit::new(AuditorKeys::new(&keys.session));
        let node_key = world.machines[&node].key.clone();
        let config = Config { id: NodeId::default(), node_key, keys, seed: world.node_seeds.bytes(), times: None };
        let now = Clock::default().shows(world.now);
        let start = caught(node, || read_ledger(config, copy))?.map_err(cannot_recover)?;
        let Recovered { records, vote } = match caught(node, || start.recover(now, statements))? {
            Ok(recovered) => recovered,
            Err(refusal) => return Ok(Err(refusal.to_string())),
        };

        let ledger = [&copy[..], &records].concat();
        for block in blocks(&ledger) {
            audit.block(&block).map_err(cannot_recover)?;
        }
        world.continue_backup(node, &ledger, vote, audit.tables().clone());
        world.probes.recoveries += 1;
        Ok(Ok(()))
    }
}

/// What members sign.
fn plan(world: &World, subject: Subject, copy: &[LogRecord], node: NodeId, owner: Actor) -> RecoveryBody {
    let history = if subject == Subject::OtherHistory { world.truth.committed() } else { copy };
    let last_block = history.iter().rfind(|record| record.kind == EntryKind::Block);
    let last = blocks(last_block).next().expect("a ledger has the genesis block").header;
    let key = match subject {
        Subject::OtherNode => NodeKey::from_seed(&seed(b'o', node.0)),
        Subject::Plan | Subject::OtherHistory => world.machines[&node].key.clone(),
    };
    let node = admission(node, Node { owner: owner.id, is_voter: true }, &key);
    RecoveryBody { last: last.last_seqno().0, root: last.root, node, changes: List::default() }
}

fn read_ledger(config: Config, ledger: &[LogRecord]) -> Result<Start, Box<dyn std::error::Error>> {
    let mut records = ledger.iter().cloned().map(Untrusted::new);
    let mut start = Start::new(config, records.next().expect("a ledger has the genesis block"))?;
    for record in records {
        start.push(record)?;
        while start.poll_action().is_some() {}
    }
    Ok(start)
}

/// Restores the keys of a ledger from the share keys of `holders`.
pub fn restore_keys(world: &World, ledger: &[LogRecord], holders: &[Actor]) -> Checked<LedgerKeys> {
    let network = world.consortium.network;
    let mut records = KeyRecords::default();
    blocks(ledger).for_each(|block| records.note(&block).expect("nodes have written these blocks"));
    let recovery = records.recovery().expect("nodes have written this record");
    let mut shares = Vec::new();
    for holder in holders {
        match recovery.keys.open_own(recovery.scope(network), holder.id, &PrivateKey::from(&share_key(*holder))) {
            Ok(share) => shares.push(share),
            Err(cause) => return violated("each owner of a node has a share", format!("{holder:?}: {cause}")),
        }
    }
    let too_few = |cause: String| Violation {
        claim: "members can recover without one organisation",
        seen: format!("{} shares are left: {cause}", shares.len()),
    };
    let (last, history) = recovery.keys.combine(&shares).map_err(|cause| too_few(cause.to_string()))?;
    records.unlock(network, last, &history).map_err(|cause| too_few(cause.to_string()))
}

fn cannot_recover(cause: impl ToString) -> Violation {
    Violation { claim: "members can recover from the last backup", seen: cause.to_string() }
}
