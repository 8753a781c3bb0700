//! The statements that nodes sign about their logs, and about the blocks of others.

use bytes::Bytes;
use synod_crypto::{NodeKey, Signature, VerifyingKey, labels, sha256};
use synod_ledger::{BlockHeader, Tip, chain_next};
use synod_types::{
    ActorId, AdapterId, Decode, DecodeError, Decoder, Digest, Encode, Encoder, LogIndex, Seqno, View, encode_fields,
};

use crate::Offence;

/// Identifies a log entry together with all entries before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EntryRef {
    /// The view of the entry.
    pub view: View,
    /// Its index.
    pub index: LogIndex,
    /// The last transaction up to it.
    pub seqno: Seqno,
    /// The root over these transactions, as in receipts.
    pub root: Digest,
    /// The chain over all entries up to it.
    pub chain: Digest,
}

impl EntryRef {
    /// The last entry of the log with this tip.
    pub const fn of_tip(tip: &Tip) -> Self {
        Self { view: tip.entry_view, index: tip.index, seqno: tip.seqno, root: tip.root, chain: tip.chain }
    }

    /// The block with this header.
    pub fn of_block(header: &BlockHeader) -> Self {
        let chain = chain_next(header.chain, header.entry_digest());
        Self { view: header.view, index: header.index, seqno: header.last_seqno(), root: header.root, chain }
    }

    /// The key by which Raft decides which of two logs is more up to date (dissertation, section 3.6.1).
    pub const fn rank(&self) -> (View, LogIndex) {
        (self.view, self.index)
    }

    /// Whether the two entries differ although Raft takes them for the same. One of two nodes has lied then.
    pub fn conflicts_with(&self, other: &Self) -> bool {
        self.rank() == other.rank() && self.chain != other.chain
    }
}

/// "This entry is on my disk."
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    /// The view that the signer has reached. Its votes in higher views are later than this statement.
    pub view: View,
    /// The entry.
    pub entry: EntryRef,
}

/// "I vote in this view, and have acknowledged no entry that ranks above this one."
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoteStatement {
    /// The view of the vote.
    pub view: View,
    /// The signer's last entry, or one of a higher rank that it has acknowledged before a leader replaced it.
    pub last: EntryRef,
    /// The view of a branch that the signer has dropped. Peers accept this only if they know that its leader equivocated.
    pub dropped: Option<View>,
}

impl VoteStatement {
    /// Whether a correct node cannot sign both statements.
    pub fn denies(&self, acknowledged: &Acknowledgement) -> bool {
        let Acknowledgement { view, entry } = acknowledged;
        let lacks_entry = self.last.rank() < entry.rank() || self.last.conflicts_with(entry);
        self.view > *view && lacks_entry && self.dropped != Some(entry.view)
    }
}

/// "I have checked a block of this view, and the node with this key has made it invalid."
///
/// It names no block: each node may check other ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The digest of the key.
    pub key: Digest,
    /// The view.
    pub view: View,
    /// What is wrong.
    pub offence: Offence,
}

/// "If the reads of these speculations hold, the calls of this request give their results."
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Computation {
    /// The digest of the request and the speculations.
    pub digest: Digest,
}

impl Computation {
    /// The statement about a request, with each call and its encoded speculation.
    pub fn of<'c>(adapter: AdapterId, actor: ActorId, calls: impl Iterator<Item = (&'c Bytes, &'c Bytes)>) -> Self {
        let mut out = Encoder::default();
        (adapter, actor).encode(&mut out);
        for (input, speculation) in calls {
            out.bytes(input);
            out.bytes(speculation);
        }
        Self { digest: sha256(&[&out.finish()]) }
    }
}

encode_fields! {
    Computation { digest }
    EntryRef { view, index, seqno, root, chain }
    Acknowledgement as "acknowledgement" { view, entry }
    VoteStatement as "vote statement" { view, last, dropped }
    Finding { key, view, offence }
}

/// A statement that a node signs.
pub trait Statement: Encode {
    /// Separates its signatures from all others.
    const LABEL: &'static str;

    /// The signature of the node with `key` in `network`.
    fn signature(&self, network: Digest, key: &NodeKey) -> Signature {
        key.sign_labelled(Self::LABEL, &[&network.0[..], &self.to_bytes()].concat())
    }

    /// Whether the node with `key` has made `signature` in `network`.
    fn is_signed(&self, network: Digest, key: &VerifyingKey, signature: &Signature) -> bool {
        key.verify_labelled(Self::LABEL, &[&network.0[..], &self.to_bytes()].concat(), signature).is_ok()
    }
}

impl Statement for Acknowledgement {
    const LABEL: &'static str = labels::SIGN_ACKNOWLEDGEMENT;
}

impl Statement for VoteStatement {
    const LABEL: &'static str = labels::SIGN_VOTE;
}

impl Statement for Computation {
    const LABEL: &'static str = labels::SIGN_SPECULATION;
}

impl Statement for Finding {
    const LABEL: &'static str = labels::SIGN_FINDING;
}

/// A statement with a signature, which may be invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signed<S> {
    /// The statement.
    pub statement: S,
    /// The signature.
    pub signature: Signature,
}

impl<S: Statement> Signed<S> {
    /// Signs a statement.
    pub fn new(statement: S, network: Digest, key: &NodeKey) -> Self {
        Self { signature: statement.signature(network, key), statement }
    }

    /// Whether the node with `key` has signed it in `network`.
    pub fn is_by(&self, network: Digest, key: &VerifyingKey) -> bool {
        self.statement.is_signed(network, key, &self.signature)
    }
}

impl<S: Encode> Encode for Signed<S> {
    fn encode(&self, out: &mut Encoder) {
        self.statement.encode(out);
        self.signature.encode(out);
    }
}

impl<S: Decode> Decode for Signed<S> {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        Ok(Self { statement: S::decode(input)?, signature: Signature::decode(input)? })
    }
}
