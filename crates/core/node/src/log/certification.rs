//! What the log says about co-signatures: who must sign the next entry, and which certificates it has recorded.
//!
//! The *co-signers* are the listed nodes that vote in consensus. So they change one promotion at a time, when a new node has caught up.
//!
//! A leader records certificates in blocks of their own. A node that reads its disk or catches up commits by these, and by nothing else.
//! The certificate of a change of the co-signers or of the configuration is the next thing that a leader must record.
//!
//! # Trust follows the ledger
//! A node trusts the genesis block, or the last entry that it has committed, and no peer. The co-signers of that entry are those of its
//! *term*. A term ends in one of two ways:
//!
//! - **A handover.** The co-signers certify the entry that names their successors, or that switches co-signatures off. No transaction and
//!   no further change may follow before that certificate is recorded, so a peer cannot skip a term.
//! - **A recovery.** Members sign the root of one history and the node that continues it. Every node executes these approvals again.
//!   That node alone signs the blocks up to the next term, in which it is the only co-signer.
//!
//! Assume that fewer than a third of each term's co-signers lie. Then a term has one certified history, and so one successor unless
//! members decide otherwise. By induction, a node that has been away for any number of terms commits the same entries as all others.
//! A forged entry lacks a certificate. A truncated ledger is a true beginning, which the next leader continues.
//!
//! The argument has three limits:
//!
//! - **The assumption never expires.** The keys of more than two thirds of a past term can certify another history from there on. After a
//!   recovery, that is one key. This deceives only nodes that have not passed that term, because a node takes no commit back.
//! - **Entries without co-signatures** are as trustworthy as the nodes of their time. Each of them can sign another history from there.
//! - **A recovery from an older copy** abandons certified entries. A peer can still show them to a new node, which then cannot follow the
//!   recovery, and needs an empty disk. It serves no clients meanwhile, because the abandoned history does not list it.
//!
//! # Is the log co-signed?
//! The answers differ on purpose while members switch co-signatures on or off:
//!
//! | question | true from | true until |
//! |---|---|---|
//! | [`Mode::is_cosigned`] | the decision to switch on | the decision to switch off |
//! | [`Certification::needs_certificate`] | the same | the same, but false from a recovery block to the next election |
//! | [`Certification::expects_certificates`] | the same | the block that records the certificate of that decision, with the same exception |
//! | [`Certification::has_ever_needed_certificate`] | the same | for ever |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use synod_crypto::VerifyingKey;
use synod_governance::protocol::Feature;
use synod_governance::{Mode, Tables};
use synod_kv::{EntryRefused, State};
use synod_ledger::{BlockHeader, BlockKind, Certificate, Cosigned, Cosigners, Handover, TREES_MAX, Tip};
use synod_types::boundary::LogRecord;
use synod_types::codec::DecodeReason;
use synod_types::limits::BLOCK_BYTES_MAX;
use synod_types::{
    ConfigurationChange, ConfigurationStep, Decode, DecodeError, Decoder, Digest, Encode, Encoder, LogIndex, NodeId,
    Seqno, encode_fields,
};

use crate::log::voter_terms::{FOUNDING, VoterTerms, certifying};
use crate::precautions::CertificateNeed;

/// The state after an entry. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Certification {
    /// The voters of consensus, whether or not they are still listed.
    voters: Arc<BTreeSet<NodeId>>,
    /// Those who must co-sign the next entry; `None` if it commits without a certificate.
    cosigners: Option<Cosigners>,
    records: Arc<Records>,
}

/// The part of a [`Certification`] that follows from neither the tables nor the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records {
    /// The entry of the last recorded certificate, or the one after which co-signing began.
    last: Recorded,
    /// A change whose certificate is not recorded yet.
    open: Option<OpenHandover>,
    /// The recorded changes of the co-signers, oldest first. A term that a recovery has ended is among them, without signatures.
    handovers: Arc<Vec<Handover>>,
    /// Whether the configuration follows a recovery block, with no leader to certify each step.
    is_recovering: bool,
    /// The index and the size of each large block after `last`, from protocol 7 on.
    large_blocks: Vec<(LogIndex, u32)>,
    /// The voters that certify receipts, from protocol 8 on.
    voter_terms: VoterTerms,
}

impl Records {
    /// The ended terms, oldest first.
    pub fn terms(&self) -> &[Handover] {
        &self.handovers
    }

    /// The co-signers before a change whose certificate is not recorded yet.
    pub fn departing(&self) -> Option<&Cosigners> {
        self.open.as_ref().map(|open| &open.from)
    }

    fn move_to(&mut self, last: Recorded) {
        self.last = last;
        self.large_blocks.retain(|(index, _)| *index > last.index);
    }
}

/// An entry that a later block has declared committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Recorded {
    /// Its index.
    pub index: LogIndex,
    /// The chain up to it.
    pub chain: Digest,
    /// The last transaction up to it.
    pub seqno: Seqno,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct OpenHandover {
    from: Cosigners,
    statement: Cosigned,
}

encode_fields! {
    Recorded { index, chain, seqno }
    OpenHandover { from, statement }
}

/// The flags in the encoding of [`Records`]. Up to protocol 6, only the first one occurs.
const IS_RECOVERING: u8 = 1;
const HAS_LARGE_BLOCKS: u8 = 2;
const HAS_VOTER_TERMS: u8 = 4;

impl Encode for Records {
    fn encode(&self, out: &mut Encoder) {
        self.last.encode(out);
        self.open.encode(out);
        out.list(&self.handovers);
        let has_large_blocks = !self.large_blocks.is_empty();
        let has_voter_terms = !self.voter_terms.all().is_empty();
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let flags = flag(self.is_recovering, IS_RECOVERING)
            | flag(has_large_blocks, HAS_LARGE_BLOCKS)
            | flag(has_voter_terms, HAS_VOTER_TERMS);
        flags.encode(out);
        if has_large_blocks {
            out.list(&self.large_blocks);
        }
        if has_voter_terms {
            self.voter_terms.encode(out);
        }
    }
}

impl Decode for Records {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let last = Recorded::decode(input.reading("certificates"))?;
        let open = Option::decode(input)?;
        let handovers = Arc::new(input.list(usize::MAX)?);
        let flags = u8::decode(input)?;
        let has_large_blocks = flags & HAS_LARGE_BLOCKS != 0;
        let large_blocks = if has_large_blocks { input.list(usize::MAX)? } else { Vec::new() };
        let has_voter_terms = flags & HAS_VOTER_TERMS != 0;
        let voter_terms = if has_voter_terms { VoterTerms::decode(input)? } else { VoterTerms::default() };
        let has_empty_list =
            (has_large_blocks && large_blocks.is_empty()) || (has_voter_terms && voter_terms.all().is_empty());
        if flags > (IS_RECOVERING | HAS_LARGE_BLOCKS | HAS_VOTER_TERMS) || has_empty_list {
            return Err(input.error(DecodeReason::ValueNotAllowed));
        }
        Ok(Self { last, open, handovers, is_recovering: flags & IS_RECOVERING != 0, large_blocks, voter_terms })
    }
}

/// Why an entry breaks the rules for certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Uncertified {
    /// It records a certificate that is invalid, old, or of another history.
    #[error("its certificate is invalid")]
    Invalid,
    /// A certificate had to come first.
    #[error("a certificate must be recorded first")]
    Overdue,
    /// Its header declares more as committed than the certificates show.
    #[error("it declares transactions committed that have no certificate")]
    Claimed,
}

/// The most entries after the last recorded certificate that a block with transactions may follow: four times the most
/// uncommitted blocks. It bounds what a leader can make a node keep in memory, and the search for the certificate of a receipt.
pub const UNRECORDED_MAX: u64 = 256;

/// The most bytes of large blocks after it that a block with transactions may follow. A lagging node must store all of them before it
/// can tell whether they lead to a certificate. A correct leader records one every 100 ms, so it seldom waits.
const UNRECORDED_BYTES_MAX: u64 = 2 * BLOCK_BYTES_MAX as u64;

/// The size from which a block counts as large. The smaller ones have at most 32 MiB together, because their number is limited.
const LARGE_BLOCK_BYTES_MIN: usize = BLOCK_BYTES_MAX / UNRECORDED_MAX as usize;

/// The most entries of any kind after the last recorded certificate. Each election adds two, and each epoch one.
const BACKLOG_MAX: u64 = 1 << 14;

/// The part of the backlog that voters leave for a new leader, which may open its view and an epoch before it records a certificate.
const BACKLOG_RESERVE: u64 = 8;

const _: () = assert!(2 * UNRECORDED_MAX <= TREES_MAX as u64, "a certified receipt can reach its certificate");

impl Certification {
    /// The state after the genesis block.
    pub fn genesis(tip: &Tip, tables: &State) -> Self {
        let nodes = Tables::new(tables).nodes().expect(READABLE);
        let voters = nodes.into_iter().filter(|(_, node)| node.role.is_voter()).map(|(slot, _)| slot);
        Self { voters: Arc::new(voters.collect()), ..Self::default() }.follow(tip, tables, false, FOUNDING)
    }

    /// The state that a snapshot has stored as `records`.
    pub fn restore(records: Records, voters: BTreeSet<NodeId>, network: Digest, tables: &State) -> Self {
        let restored = Self { voters: Arc::new(voters), cosigners: None, records: Arc::new(records) };
        Self { cosigners: restored.cosigners_of(network, tables), ..restored }
    }

    /// What a snapshot must store.
    pub fn records(&self) -> &Records {
        &self.records
    }

    /// The voters that certify receipts.
    pub fn voter_terms(&self) -> &VoterTerms {
        &self.records.voter_terms
    }

    /// The voters of consensus, whether or not they are still listed.
    pub fn voters(&self) -> &BTreeSet<NodeId> {
        &self.voters
    }

    /// Those who must co-sign the next entry; `None` if it commits without a certificate.
    pub const fn cosigners(&self) -> Option<&Cosigners> {
        self.cosigners.as_ref()
    }

    /// The co-signers after a governance transaction that leads to `tables`.
    pub fn cosigners_of(&self, network: Digest, tables: &State) -> Option<Cosigners> {
        let tables = Tables::new(tables);
        if self.records.is_recovering || !tables.mode().expect(READABLE).is_cosigned() {
            return None;
        }
        cosigners_among(network, tables, |node| self.voters.contains(&node)).expect(READABLE)
    }

    /// Whether the next entry commits only with a certificate.
    pub const fn needs_certificate(&self) -> bool {
        self.cosigners.is_some()
    }

    /// Whether the log is between a recovery block and the next election, where entries need no certificate.
    pub fn is_recovering(&self) -> bool {
        self.records.is_recovering
    }

    /// Whether the next entry needs a certificate, or an earlier one still lacks its record.
    pub fn expects_certificates(&self) -> bool {
        self.needs_certificate() || self.records.open.is_some()
    }

    /// Whether any entry so far has needed a certificate.
    pub fn has_ever_needed_certificate(&self) -> bool {
        self.records.last.index > LogIndex(0)
    }

    /// The answers to these questions as one value, from which the [precautions](crate::precautions) follow.
    #[inline]
    pub fn need(&self) -> CertificateNeed {
        if self.needs_certificate() {
            CertificateNeed::NextEntry
        } else if self.expects_certificates() {
            CertificateNeed::LastRecord
        } else {
            CertificateNeed::Nothing
        }
    }

    /// Whether the nodes for which `signs` is true suffice for the next entry's certificate, if it needs one.
    pub fn can_certify(&self, signs: impl Fn(NodeId) -> bool) -> bool {
        self.cosigners().is_none_or(|cosigners| cosigners.suffice(signs))
    }

    /// The entry of the last recorded certificate.
    pub fn recorded(&self) -> Recorded {
        self.records.last
    }

    /// Whether transactions up to `tip` wait for the block that records their certificate.
    pub fn has_unrecorded_transactions(&self, tip: &Tip) -> bool {
        self.expects_certificates() && self.records.last.seqno < tip.seqno
    }

    /// The recorded changes of the co-signers, oldest first.
    pub fn handovers(&self) -> impl Iterator<Item = &Handover> {
        self.records.handovers.iter().filter(|handover| !handover.certificate.signatures.is_empty())
    }

    /// The co-signers of the first term that has not ended before the entry `index`.
    pub fn cosigners_at(&self, index: LogIndex) -> Option<&Cosigners> {
        let ended = self.records.handovers.iter().find(|handover| handover.certificate.statement.index >= index);
        ended.map(|handover| &handover.from).or(self.current_term())
    }

    /// Those who sign the next recorded certificate.
    fn current_term(&self) -> Option<&Cosigners> {
        self.open_handover().map(|(_, from)| from).or(self.cosigners())
    }

    /// The change whose certificate must be recorded next, with those who sign it.
    pub fn open_handover(&self) -> Option<(Cosigned, &Cosigners)> {
        self.records.open.as_ref().map(|open| (open.statement, &open.from))
    }

    /// What to co-sign for the entry with this `tip`, and who does. `None` if it can have no certificate of its own.
    pub fn statement(&self, tip: &Tip) -> Option<(Cosigned, &Cosigners)> {
        match self.open_handover() {
            Some(open) => (open.0.index == tip.index).then_some(open),
            None => self.cosigners().map(|cosigners| (statement_about(tip, cosigners, Some(cosigners)), cosigners)),
        }
    }

    /// Whether a block with transactions may follow `tip`.
    pub fn accepts_transactions(&self, tip: &Tip) -> bool {
        if self.records.open.is_some() {
            return false;
        }
        if !self.needs_certificate() {
            return true;
        }
        let entries = tip.index.0 - self.records.last.index.0;
        let bytes: u64 = self.records.large_blocks.iter().map(|(_, size)| u64::from(*size)).sum();
        entries <= UNRECORDED_MAX && bytes <= UNRECORDED_BYTES_MAX
    }

    /// Counts the next entry, if it is a large block. `mode` is the one before it.
    ///
    /// Only blocks with transactions count, because only these make a leader record their certificate.
    #[inline]
    pub fn note_size(&mut self, record: &LogRecord, mode: Mode) {
        let is_large = record.payload.len() >= LARGE_BLOCK_BYTES_MIN && record.count > 0;
        if is_large && self.needs_certificate() && mode.has(Feature::UnrecordedBytes) {
            let size = u32::try_from(record.payload.len()).expect("blocks have a size limit");
            Arc::make_mut(&mut self.records).large_blocks.push((record.index, size));
        }
    }

    /// Checks a leader's new entry with this `tip`, which has led to this state.
    ///
    /// # Errors
    /// If too many entries wait in memory for a certificate.
    pub fn check_backlog(&self, tip: &Tip) -> Result<(), Uncertified> {
        let is_overdue = self.expects_certificates() && tip.index.0 - self.records.last.index.0 > BACKLOG_MAX;
        if is_overdue { Err(Uncertified::Overdue) } else { Ok(()) }
    }

    /// Whether a leader could continue the log after `tip`, if voters were locked on that entry.
    pub fn leaves_room_for_a_view(&self, tip: &Tip) -> bool {
        tip.index.0 - self.records.last.index.0 <= BACKLOG_MAX - BACKLOG_RESERVE
    }

    /// The state after an engine entry.
    pub fn after_engine_entry(&self, tip: &Tip, tables: &State) -> Self {
        let mut next = self.clone();
        if !self.records.is_recovering {
            return next;
        }
        Arc::make_mut(&mut next.records).is_recovering = false;
        // The new node also certifies the transactions for which the copy had no certificate.
        next.follow(tip, tables, false, self.records.last.seqno.next())
    }

    /// The state after a change of the configuration.
    ///
    /// It needs a certificate even if the co-signers stay: a node takes the next change as proof that this one is committed.
    ///
    /// # Errors
    /// If a certificate had to come first.
    pub fn after_change(&self, change: ConfigurationChange, tip: &Tip, tables: &State) -> Result<Self, Uncertified> {
        if self.records.open.is_some() {
            return Err(Uncertified::Overdue);
        }
        let mut next = self.clone();
        match change.step {
            ConfigurationStep::AddLearner => {}
            ConfigurationStep::Promote => _ = Arc::make_mut(&mut next.voters).insert(change.node),
            ConfigurationStep::Remove => _ = Arc::make_mut(&mut next.voters).remove(&change.node),
        }
        Ok(next.follow(tip, tables, true, tip.seqno.next()))
    }

    /// The state after a governance transaction. A recovery needs no certificate: members have signed it.
    ///
    /// A decision that begins turns is a handover, so that no certificate covers entries under both rules.
    pub fn after_governance(&self, tip: &Tip, tables: &State, is_recovery: bool, before: Mode) -> Self {
        let begins_turns = Tables::new(tables).mode().expect(READABLE).takes_turns() && !before.takes_turns();
        let mut next = self.clone();
        if is_recovery && let Some(ended) = self.current_term() {
            // The receipts of this term need its co-signers. A handover without signatures stores them in the format that snapshots
            // of protocol 5 have, and no verifier follows it.
            let certificate =
                Certificate { statement: statement_about(tip, ended, None), round: None, signatures: Vec::new() };
            let records = Arc::make_mut(&mut next.records);
            Arc::make_mut(&mut records.handovers).push(Handover { from: ended.clone(), certificate });
            records.open = None;
            records.is_recovering = true;
            next.cosigners = None;
        }
        next.follow(tip, tables, begins_turns, tip.seqno.next())
    }

    /// Checks the header of the block after `tip`, unless it records a certificate.
    ///
    /// # Errors
    /// If the block may not follow.
    pub fn check_block(&self, tip: &Tip, header: &BlockHeader) -> Result<(), Uncertified> {
        let may_follow = match header.kind {
            _ if !self.expects_certificates() => return Ok(()),
            BlockKind::Recovery | BlockKind::Certificate => return Ok(()),
            BlockKind::Genesis | BlockKind::ViewStart => true,
            BlockKind::EpochStart => self.records.open.is_none(),
            BlockKind::Application | BlockKind::Governance => self.accepts_transactions(tip),
        };
        if header.committed > tip.committed.max(self.records.last.seqno) {
            return Err(Uncertified::Claimed);
        }
        if may_follow { Ok(()) } else { Err(Uncertified::Overdue) }
    }

    /// Checks the block with this `header`, which records `certificate`. The caller must still compare [`Self::recorded`] with its log.
    ///
    /// # Errors
    /// If the certificate is not the next valid one.
    pub fn check_record(&self, tip: &Tip, header: &BlockHeader, certificate: &Certificate) -> Result<(), Uncertified> {
        let statement = &certificate.statement;
        let signers = match self.open_handover() {
            Some((open, from)) => (open == *statement).then_some(from),
            None => self.cosigners().filter(|cosigners| statement.next == Some(cosigners.digest())),
        };
        let is_new = (self.records.last.index.next()..=tip.index).contains(&statement.index);
        if header.committed > tip.committed.max(statement.seqno) {
            return Err(Uncertified::Claimed);
        }
        if is_new && signers.is_some_and(|it| it.have_certified(certificate)) {
            Ok(())
        } else {
            Err(Uncertified::Invalid)
        }
    }

    /// The state after the block that records `certificate`.
    pub fn after_record(&self, certificate: &Certificate) -> Self {
        let Cosigned { index, chain, seqno, by, next, .. } = certificate.statement;
        let mut after = self.clone();
        let records = Arc::make_mut(&mut after.records);
        records.move_to(Recorded { index, chain, seqno });
        records.voter_terms.note_record();
        if let Some(OpenHandover { from, .. }) = records.open.take().filter(|_| next != Some(by)) {
            Arc::make_mut(&mut records.handovers).push(Handover { from, certificate: certificate.clone() });
        }
        after
    }

    /// Takes the co-signers from `tables` and the voters. The entry at `tip` is a handover if they differ, or if it `must_be_recorded`.
    /// New co-signers certify the receipts from the transaction `first` on.
    fn follow(mut self, tip: &Tip, tables: &State, must_be_recorded: bool, first: Seqno) -> Self {
        let next = self.cosigners_of(tip.network, tables);
        let certifying = certifying(next.as_ref(), Tables::new(tables)).expect(READABLE);
        if certifying != self.records.voter_terms.current() {
            Arc::make_mut(&mut self.records).voter_terms.change(tip.seqno, certifying, first);
        }
        match self.cosigners.take() {
            Some(from) if must_be_recorded || next.as_ref() != Some(&from) => {
                let statement = statement_about(tip, &from, next.as_ref());
                Arc::make_mut(&mut self.records).open = Some(OpenHandover { from, statement });
            }
            None if next.is_some() => {
                let first = Recorded { index: tip.index, chain: tip.chain, seqno: tip.seqno };
                Arc::make_mut(&mut self.records).move_to(first);
            }
            _ => {}
        }
        Self { cosigners: next, ..self }
    }
}

/// What `by` co-sign about the last entry of the log with this `tip`.
fn statement_about(tip: &Tip, by: &Cosigners, next: Option<&Cosigners>) -> Cosigned {
    let Tip { index, chain, seqno, root, .. } = *tip;
    Cosigned { index, chain, seqno, root, by: by.digest(), next: next.map(Cosigners::digest) }
}

/// The listed voters for which `votes` is true, unless they are suspended; `None` if there are none.
///
/// # Errors
/// If governance did not write these tables. To skip a voter instead would lower the number of co-signatures in a certificate.
pub fn cosigners_among(
    network: Digest,
    tables: Tables<'_>,
    votes: impl Fn(NodeId) -> bool,
) -> Result<Option<Cosigners>, CosignersUnreadable> {
    let mut voters = BTreeMap::new();
    for (node, entry) in tables.nodes()? {
        if !entry.is_active_voter() || !votes(node) {
            continue;
        }
        let key = VerifyingKey::from_spki_der(&entry.public_key).map_err(|_| CosignersUnreadable::Key { node })?;
        voters.insert(node, (entry.owner, key));
    }
    Ok(Cosigners::new(network, &voters))
}

/// Why the tables do not show who must co-sign.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CosignersUnreadable {
    /// An entry of the node list cannot be decoded.
    #[error("the node list cannot be decoded")]
    NodeList(#[from] EntryRefused),
    /// A voter has a key that governance does not accept.
    #[error("the listed key of node {node} is invalid")]
    Key {
        /// The voter.
        node: NodeId,
    },
}

const READABLE: &str = "governance has read and written the tables";

#[cfg(test)]
mod tests {
    use synod_kv::{MapName, WriteSet};

    use super::*;

    #[test]
    fn large_blocks_extend_the_earlier_format() {
        for is_recovering in [false, true] {
            let mut records = Records { is_recovering, ..Records::default() };
            // The entry, no open handover and no recorded one.
            let start = [0; 48 + 1 + 4];
            assert_eq!(records.to_bytes(), [&start[..], &[u8::from(is_recovering)]].concat());

            records.large_blocks.push((LogIndex(5), 6));
            let list = [1, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 6, 0, 0, 0];
            let bytes = [&start[..], &[2 + u8::from(is_recovering)], &list].concat();
            assert_eq!(records.to_bytes(), bytes);
            assert_eq!(Records::from_bytes(&bytes), Ok(records));
            assert!((0..bytes.len()).all(|end| Records::from_bytes(&bytes[..end]).is_err()));
        }
    }

    #[test]
    fn a_record_releases_only_the_blocks_that_it_certifies() {
        let mut records = Records { large_blocks: vec![(LogIndex(5), 1), (LogIndex(6), 2)], ..Records::default() };
        records.move_to(Recorded { index: LogIndex(5), ..Recorded::default() });
        assert_eq!(records.large_blocks, [(LogIndex(6), 2)]);
    }

    #[test]
    fn a_malformed_node_list_is_not_an_empty_one() {
        let cosigners = |tables: &State| cosigners_among(Digest::default(), Tables::new(tables), |_| true);
        let mut tables = State::default();
        assert!(matches!(cosigners(&tables), Ok(None)));

        let mut writes = WriteSet::default();
        writes.put(&MapName::from_static("gov.nodes"), [0, 0, 0, 0, 0, 0, 0, 1], [7, 7, 7]);
        tables.apply(&writes, Seqno(1));
        assert!(matches!(cosigners(&tables), Err(CosignersUnreadable::NodeList(_))));
    }
}
