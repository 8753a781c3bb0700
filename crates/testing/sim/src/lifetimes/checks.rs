//! What must hold after each operation.

use synod_ledger::RootProof;
use synod_node::{Query, QueryAnswer, Refusal};
use synod_types::Decode;

use super::operation::Kind;
use super::operator::Operator;
use super::records::Record;
use crate::check::truth::last_seqno;
use crate::check::{Checked, violated};
use crate::machine::blocks;
use crate::swarm::Delay;
use crate::users::User;
use crate::world::World;

impl Operator<'_> {
    /// Checks a sample of the records, or all of them after an operation that concerns readers or copies.
    pub async fn check_step(&self, kind: Kind) -> Checked {
        self.shared.write(self.task).await?;
        self.check_shares()?;
        self.shared.parties().check_former_keys(&self.task.world())?;
        if matches!(kind, Kind::ReplaceActorKey | Kind::Recover) {
            return self.check_all_records().await;
        }
        let mut records = self.shared.records.borrow().clone();
        records.iter().try_for_each(|record| record.check_copy(&self.task.world()))?;
        self.task.prng().shuffle(&mut records);
        for record in records.iter().take(SAMPLE) {
            record.check_readers(self.task, &self.shared.parties()).await?;
            self.check_receipt(record).await?;
        }
        Ok(())
    }

    pub async fn check_all_records(&self) -> Checked {
        self.task.catch_up();
        let parties = self.shared.parties();
        let records = self.shared.records.borrow().clone();
        for record in &records {
            record.check_copy(&self.task.world())?;
            record.check_readers(self.task, &parties).await?;
        }
        for record in records.iter().rev().step_by(records.len().div_ceil(SAMPLE).max(1)) {
            self.check_receipt(record).await?;
        }
        for record in &self.lost {
            record.check_lost(self.task, &parties).await?;
        }
        Ok(())
    }

    /// Waits until all nodes have the same ledger, and compares it with all promises so far.
    pub async fn audit(&self) -> Checked {
        self.expect("all nodes end with the same ledger", World::is_settled).await?;
        let mut world = self.task.world();
        world.participants().into_iter().try_for_each(|node| world.compare_state(node))?;
        world.audit(1)
    }

    /// The audit verifies the receipt.
    async fn check_receipt(&self, record: &Record) -> Checked {
        let Some(author) = self.shared.parties().current.remove(&record.author) else { return Ok(()) };
        let user = author.user(self.task)?;
        match self.ask(user, Query::Receipt(record.txid, user.actor.id)).await? {
            Ok(QueryAnswer::Receipt(receipt, _)) => {
                let mut world = self.task.world();
                world.history.receipts.push((record.txid, receipt));
                world.probes.receipts += 1;
            }
            // The sessions read such receipts from the archive, and the simulation has none.
            Ok(QueryAnswer::Archived(_)) => self.task.world().probes.receipts_archived += 1,
            other => return violated("old receipts can be fetched", format!("{other:?} for {record:?}")),
        }
        if record.is_certified { self.check_certificate(user, record).await } else { Ok(()) }
    }

    async fn check_certificate(&self, user: User<'_>, record: &Record) -> Checked {
        let proof = match self.ask(user, Query::Certificate(record.txid)).await? {
            Ok(QueryAnswer::Certificate(proof)) => RootProof::from_bytes(&proof).expect("a node has encoded it"),
            Ok(QueryAnswer::Archived(_)) => return Ok(()),
            other => return violated("old certified receipts can be fetched", format!("{other:?} for {record:?}")),
        };
        let mut world = self.task.world();
        let entry = world.truth.committed().iter().find(|entry| last_seqno(entry) >= record.txid.seqno);
        let block = blocks(entry).next().expect("the record is in a committed block");
        if let Err(cause) = proof.verify(block.header.root, proof.cosigners.digest()) {
            return violated("old certified receipts verify", format!("{cause:?} for {record:?}"));
        }
        world.probes.certified_receipts += 1;
        Ok(())
    }

    /// Asks several nodes, because one may be restarting, or may not have the latest certificate yet.
    async fn ask(&self, user: User<'_>, query: Query) -> Checked<Result<QueryAnswer, Refusal>> {
        let mut answer = user.query(query).await?;
        for _ in 1..QUERY_ATTEMPTS {
            if answer.is_ok() {
                break;
            }
            self.task.sleep(Delay { min: 100_000, max: 1_000_000 }).await;
            answer = user.query(query).await?;
        }
        Ok(answer)
    }
}

/// How many records are read after most operations.
const SAMPLE: usize = 4;

/// How many nodes may refuse a query before that counts as a violation.
const QUERY_ATTEMPTS: usize = 10;
