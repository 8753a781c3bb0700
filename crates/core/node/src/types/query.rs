//! The queries that a node answers without a transaction, and their answers.

use bytes::Bytes;
use synod_types::{ActorId, AdapterId, Seqno, TxId};

use super::Status;

/// A query about this node or its ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Query {
    /// The status of the node.
    Status,
    /// The status of a transaction.
    Transaction(TxId),
    /// The id of the committed transaction with this seqno.
    TransactionAt(Seqno),
    /// The receipt of a committed transaction, for this actor.
    Receipt(TxId, ActorId),
    /// The committed transaction from which on a read that begins now is linearizable.
    ReadIndex,
    /// The certificate for the receipt of a committed transaction.
    Certificate(TxId),
}

/// The answer to a [`Query`].
#[derive(Clone, PartialEq, Eq)]
pub enum QueryAnswer {
    /// To [`Query::Status`].
    Status(Status),
    /// To [`Query::Transaction`].
    Transaction(TxStatus),
    /// To [`Query::TransactionAt`].
    TransactionAt(TxId),
    /// To [`Query::Receipt`]: a COSE receipt. If there is a call too, the actor gets the receipt only if the call's adapter allows it.
    Receipt(Bytes, Option<ClaimedCall>),
    /// To [`Query::Receipt`]: transactions up to this one are archived, and this node cannot read the archive.
    Archived(TxId),
    /// The transaction has outlived the retention period, so nodes no longer serve its block.
    Deleted {
        /// The first transaction that they keep.
        horizon: synod_types::Seqno,
    },
    /// Only the actor that has sent the transaction gets its receipt.
    Private,
    /// To [`Query::ReadIndex`]: a snapshot with this transaction is recent enough.
    ReadIndex(TxId),
    /// To [`Query::Certificate`]: an encoded [`synod_ledger::RootProof`].
    Certificate(Bytes),
}

/// Another actor's call, whose claims are in a receipt. Claims have no salt, so that the holder of a receipt can check them. Only the
/// adapter knows who may read what they cover.
#[derive(Clone, PartialEq, Eq)]
pub struct ClaimedCall {
    /// The adapter.
    pub adapter: AdapterId,
    /// The input.
    pub input: Bytes,
}

/// The status of a transaction ID. `Committed` and `Invalid` are final.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxStatus {
    /// This node does not know the transaction.
    Unknown,
    /// The transaction is in this node's log and not yet committed.
    Pending,
    /// The transaction is committed.
    Committed,
    /// The transaction can never commit: its seqno or its view was superseded.
    Invalid,
}

impl TxStatus {
    /// The name of the status in user output.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unknown => "Unknown",
            Self::Pending => "Pending",
            Self::Committed => "Committed",
            Self::Invalid => "Invalid",
        }
    }
}
