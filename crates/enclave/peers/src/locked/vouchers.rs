//! Finds [vouchers](Voucher) for the snapshots that a node has written with an earlier key.
//!
//! That key may have been broken, and former nodes know the network's keys of their time. So the node treats its own disk like the sender
//! of a copy. It verifies the outline of its ledger, and executes the governance requests in it again. Without co-signatures, the blocks
//! after the snapshot must then confirm its digest during the start. With them, the co-signers must confirm it now.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::{Duration, Instant};

use synod_crypto::{AuditorKeys, LedgerKeys, NetworkKeys};
use synod_governance::Tables;
use synod_ledger::{Cosigners, SealedBlock, Tip, Verifier};
use synod_node::{Audit, ForeignSnapshot, ReceivedState, TrustAnchor, Voucher};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{Decode, Digest, LogIndex, NodeId, Seqno};
use tokio::time::sleep;

use super::LockedNode;
use super::certified_copy::{Confirmation, Confirmations, confirm};
use super::copy_target::LOG_TARGET;
use crate::copy::invalid;
use crate::provisioning::ProvisionError;
use crate::stored::{Parts, StoredLedger};

/// What a node with a new key knows.
pub struct Vouching<'v> {
    /// Its slot.
    pub slot: NodeId,
    /// The keys of all epochs.
    pub keys: &'v LedgerKeys,
    /// Its disk.
    pub ledger: &'v StoredLedger,
    /// Begins to [ask](LockedNode::request_confirmation) the peers for the digest of their snapshot of an entry.
    pub ask_cosigners: &'v dyn Fn(LogIndex) -> Confirmations,
}

/// What a node has learned about the snapshots of its earlier keys.
#[derive(Default)]
pub struct Vouchers {
    /// The vouchers, by the entry of their snapshot.
    pub found: BTreeMap<LogIndex, Voucher>,
    /// The shared snapshots without one. Co-signers or an archive may only be offline, so the node keeps them for its next start.
    pub unconfirmed: BTreeSet<LogIndex>,
}

impl LockedNode {
    /// The vouchers for the snapshots that other keys have written, as far as these are newer than all that this key has written.
    pub async fn vouchers(&self, vouching: &Vouching<'_>) -> Vouchers {
        let Vouching { keys, ledger, .. } = *vouching;
        let find = |check: Digest| {
            let session = keys.session.iter().find(|session| session.check_value() == check)?.clone();
            Some(NetworkKeys { service: keys.service.clone(), session })
        };
        let (mut vouchers, begun) = (Vouchers::default(), Instant::now());
        for index in ledger.snapshots.list().unwrap_or_default() {
            let opened = match ForeignSnapshot::open(ledger.snapshots.parts(index), self.network, &self.key, find) {
                Ok(Some(opened)) => opened,
                Ok(None) => break,
                Err(error) => {
                    report_unusable(index, &error);
                    continue;
                }
            };
            // The co-signers may have removed older ones, and the node would wait in vain.
            let is_needed = !vouchers.found.values().any(|voucher| matches!(voucher, Voucher::Digest(_)));
            let voucher = if is_needed { Some(self.voucher(index, opened, vouching, begun).await) } else { None };
            if let Some(Ok(voucher)) = voucher.map(|voucher| voucher.inspect_err(|error| report_unusable(index, error)))
            {
                vouchers.found.insert(index, voucher);
            } else {
                vouchers.unconfirmed.insert(index);
            }
        }
        vouchers
    }

    /// For the `snapshot` of the entry `index`, whose first part is `state`. The search for all vouchers has `begun` at that time.
    async fn voucher(
        &self,
        index: LogIndex,
        (snapshot, state): (ForeignSnapshot<Parts>, ReceivedState),
        vouching: &Vouching<'_>,
        begun: Instant,
    ) -> Result<Voucher, ProvisionError> {
        let Vouching { slot, keys, ledger, ask_cosigners } = *vouching;
        let mut outline = CheckedOutline::new(self.network, keys, ledger, index)?;
        if Tables::new(outline.audit.tables()).mode().map_err(invalid)?.trusts_announced_snapshots() {
            return Ok(Voucher::Ledger(Box::new(outline.tip)));
        }

        let cosigners = outline.cosigners_of(&state)?;
        if cosigners.suffice(|node| node == slot) {
            return Err(invalid("no other co-signer would have to confirm it"));
        }
        let earlier_keys = outline.earlier_keys(ledger, &cosigners);
        let digest = snapshot.digest().map_err(invalid)?;
        let own_key = cosigners.key(slot).map(|key| key.digest()).unwrap_or_default();
        loop {
            let own = Confirmation { key: own_key, digest };
            if confirm(&cosigners, own, ask_cosigners(index), &earlier_keys, Duration::ZERO).await.is_ok() {
                return Ok(Voucher::Digest(digest));
            }
            if begun.elapsed() >= patience_after(outline.tip.seqno) {
                return Err(ProvisionError::Uncertified);
            }
            tracing::info!(target: LOG_TARGET, snapshot = %index, "waiting until enough co-signers confirm a snapshot of an earlier key");
            sleep(RETRY_DELAY).await;
        }
    }
}

fn report_unusable(snapshot: LogIndex, error: &dyn Error) {
    let cause = error.source().map(ToString::to_string);
    tracing::warn!(target: LOG_TARGET, %snapshot, %error, cause, "cannot use a snapshot of an earlier key");
}

/// How long the node asks the co-signers, some of which may not know its new key yet, or may be starting too. That is about as long as
/// it would need to apply this many transactions instead.
fn patience_after(transactions: Seqno) -> Duration {
    (PATIENCE_MIN + Duration::from_micros(transactions.0.saturating_mul(MICROS_PER_TRANSACTION))).min(PATIENCE_MAX)
}

/// Roughly the time in which a start applies a transaction of a small block.
const MICROS_PER_TRANSACTION: u64 = 200;

/// Enough for a peer to restart.
const PATIENCE_MIN: Duration = Duration::from_secs(6);

/// The peers may also have replaced the snapshot with newer ones.
const PATIENCE_MAX: Duration = Duration::from_secs(600);

/// The pause between two attempts.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The outline of a node's own ledger, verified up to a block.
struct CheckedOutline {
    verifier: Verifier,
    audit: Audit,
    anchor: TrustAnchor,
    tip: Tip,
}

impl CheckedOutline {
    /// Up to the block `last`.
    fn new(network: Digest, keys: &LedgerKeys, ledger: &StoredLedger, last: LogIndex) -> Result<Self, ProvisionError> {
        let unchecked = "the verifier checks each block that is used";
        let genesis = (ledger.records)(LogIndex(1)).next().ok_or_else(|| invalid("the ledger is empty"))??;
        let mut verifier = Verifier::new();
        let (block, tip) = verifier.skip_to(&genesis.danger_unchecked(unchecked)).map_err(invalid)?;
        if tip.network != network {
            return Err(invalid("the ledger belongs to another network"));
        }
        let (audit, tip) = (Audit::new(AuditorKeys::new(&keys.session)), tip.clone());
        let mut outline = Self { verifier, audit, anchor: TrustAnchor::default(), tip };
        outline.note(&block)?;
        for record in ledger.outline_and_rest(last) {
            let record = record?.danger_unchecked(unchecked);
            if record.index == last {
                return outline.add(&record).map(|()| outline);
            }
            if record.index > last {
                break;
            }
            if is_in_outline(&record) {
                outline.add(&record)?;
            }
        }
        Err(invalid("the ledger ends before the snapshot"))
    }

    fn add(&mut self, record: &LogRecord) -> Result<(), ProvisionError> {
        let (block, tip) = self.verifier.skip_to(record).map_err(invalid)?;
        let tip = tip.clone();
        self.note(&block)?;
        self.tip = tip;
        Ok(())
    }

    fn note(&mut self, block: &SealedBlock) -> Result<(), ProvisionError> {
        self.audit.block(block).map_err(invalid)?;
        self.anchor.note(&block.header, Tables::new(self.audit.tables())).map_err(invalid)
    }

    /// Those who must confirm the snapshot of the last block, whose first part is `state`.
    fn cosigners_of(&self, state: &ReceivedState) -> Result<Cosigners, ProvisionError> {
        let tables = Tables::new(self.audit.tables());
        if state.index() != self.tip.index || !tables.mode().map_err(invalid)?.certifies_snapshots() {
            return Err(ProvisionError::Uncertified);
        }
        self.anchor.cosigners_of(state, tables).map_err(ProvisionError::NoCosigners)
    }

    /// Follows the ledger as far as it is valid. Maps the digest of each later key of a co-signer to that of its key in `cosigners`.
    fn earlier_keys(&mut self, ledger: &StoredLedger, cosigners: &Cosigners) -> BTreeMap<Digest, Digest> {
        let records = (ledger.records)(self.tip.index.next()).map_while(Result::ok);
        let records = records.map(|record| record.danger_unchecked("the verifier checks each block that is used"));
        for record in records.filter(is_in_outline) {
            if self.add(&record).is_err() {
                break;
            }
        }
        let nodes = self.tip.signers.keys().nodes.iter();
        nodes.filter_map(|(slot, key)| Some((key.digest(), cosigners.key(*slot)?.digest()))).collect()
    }
}

fn is_in_outline(record: &LogRecord) -> bool {
    let is_outlined = |block: SealedBlock| block.header.kind.is_in_outline();
    record.kind == EntryKind::Block && SealedBlock::from_shared(&record.payload).is_ok_and(is_outlined)
}
