//! Certified snapshots: how a node joins a network with co-signatures without applying its whole ledger.
//!
//! One sender may lie, and the digest in the ledger is only the leader's word. So the new node computes a [`CopyDigest`] over all
//! that it receives, and asks the co-signers for the digests of their own snapshots of that entry. It uses the copy only if as many
//! agree as a certificate needs. The digest covers the hash chain, and the copied ledger ends at the snapshot, so that is certified too.
//!
//! An honest node takes snapshots only of committed entries. It therefore suffices that these co-signers have formed any true term,
//! which [`TrustAnchor`] checks. The argument has the limits of [`crate::log::certification`].
//!
//! For a [shared](super::shared) snapshot, each node knows that digest already. For an older one, it computes the digest only on request,
//! because that reads the whole history.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use synod_consensus::Restored;
use synod_crypto::{Hasher, NetworkKeys, NodeKey};
use synod_governance::Tables;
use synod_kv::{Entry, Payer, entry_key};
use synod_ledger::{BlockHeader, BlockKind, Cosigners};
use synod_types::codec::DecodeReason;
use synod_types::{ActorId, Decode, DecodeError, Decoder, Digest, Encode, Encoder, NodeId, Untrusted};
use zeroize::Zeroizing;

use super::digest::shared_part;
use super::parts::{self, ENTRIES, REQUESTS};
use super::{NodeState, ReceivedState, SnapshotRefused};
use crate::log::certification::{CosignersUnreadable, cosigners_among};
use crate::requests::table::{Known, RequestKey};

/// The digest of everything in a copy. It does not depend on how a node has numbered actors, or has spread its history over files.
pub struct CopyDigest {
    hasher: Hasher,
    payers: Vec<ActorId>,
    requesters: Vec<ActorId>,
    /// Whether the next part has the events.
    awaits_events: bool,
}

/// Marks an entry of the history in the digest, as the kinds of parts mark their content.
const HISTORY: u8 = 2;

/// The most actors that a certified snapshot numbers, former ones too: a hundred times as many as a network has at once.
const NUMBERED_ACTORS_MAX: usize = 100_000;

impl CopyDigest {
    /// Begins with the first part of a snapshot.
    ///
    /// # Errors
    /// If an actor has two numbers, or there are too many. The digest would not show that.
    pub fn begin(ReceivedState(state): &ReceivedState) -> Result<Self, DecodeError> {
        Self::of(state, state.grown)
    }

    pub(super) fn of(state: &NodeState, grown: u64) -> Result<Self, DecodeError> {
        for actors in [&state.payers, &state.requesters] {
            if actors.len() > NUMBERED_ACTORS_MAX || BTreeSet::from_iter(actors).len() != actors.len() {
                return Err(not_allowed("actors"));
            }
        }
        let mut out = Encoder::default();
        out.bytes(b"synod certified snapshot v1");
        out.bytes(&shared_part(state));
        grown.encode(&mut out);
        state.certificates.encode(&mut out);
        out.count(state.services.len());
        for service in &state.services {
            service.verifying_key().encode(&mut out);
            service.decided.encode(&mut out);
            service.time.encode(&mut out);
        }
        let mut hasher = Hasher::default();
        hasher.update(&out.finish());
        Ok(Self { hasher, payers: state.payers.clone(), requesters: state.requesters.clone(), awaits_events: true })
    }

    /// Adds the next part, and returns as much of it as the digest covers. Entries of the history go to `set_aside` instead.
    ///
    /// # Errors
    /// If the part is malformed.
    pub fn add_part(&mut self, part: &[u8], set_aside: impl FnMut(Entry<'_>)) -> Result<Vec<u8>, DecodeError> {
        // Each node keeps other events. Without any, it reconstructs them from the tables.
        if std::mem::take(&mut self.awaits_events) {
            return Ok(Vec::new());
        }
        match part {
            [REQUESTS, requests @ ..] => self.add_requests(requests).map(|()| part.to_vec()),
            [ENTRIES, entries @ ..] => self.add_entries(entries, set_aside),
            _ => Err(not_allowed("kind of part")),
        }
    }

    /// Adds the entry of the history with the next [`entry_key`].
    pub fn add_history(&mut self, key: &[u8], value: &[u8]) {
        self.hasher.update(&[HISTORY]);
        for field in [key, value] {
            self.hasher.update(&(field.len() as u64).to_le_bytes());
            self.hasher.update(field);
        }
    }

    /// The digest.
    pub fn finish(self) -> Digest {
        self.hasher.finish()
    }

    fn add_requests(&mut self, requests: &[u8]) -> Result<(), DecodeError> {
        let input = &mut Decoder::new(requests);
        let mut hashed = Encoder::default();
        while !input.rest().is_empty() {
            let age = u64::decode(input.reading("requests"))?;
            let count = input.count(usize::MAX)?;
            REQUESTS.encode(&mut hashed);
            age.encode(&mut hashed);
            hashed.count(count);
            for _ in 0..count {
                let key = RequestKey::decode(input)?;
                self.requesters.get(key.actor()).ok_or_else(|| not_allowed("requester"))?.encode(&mut hashed);
                key.id().encode(&mut hashed);
                Known::decode(input)?.encode(&mut hashed);
            }
        }
        self.hasher.update(&hashed.finish());
        Ok(())
    }

    fn add_entries(&mut self, entries: &[u8], mut set_aside: impl FnMut(Entry<'_>)) -> Result<Vec<u8>, DecodeError> {
        let mut hashed = Encoder::default();
        let mut kept = Encoder::default();
        let mut last_map = String::new();
        ENTRIES.encode(&mut kept);
        for entry in Entry::decode_all(entries) {
            let mut entry = entry?;
            if entry.payer.0 as usize > self.payers.len() {
                return Err(not_allowed("payer"));
            }
            if entry.is_append_only() {
                set_aside(entry);
                continue;
            }
            // A leader charges these counters to no actor, and a follower to the last one. Their size never changes.
            if entry.map == "worker.used" {
                entry.payer = Payer::NONE;
            }
            // Refunds go to the payer, so a false one would change the results of later blocks.
            let payer = (entry.payer.0 as usize).checked_sub(1).map(|place| self.payers[place]);
            ENTRIES.encode(&mut hashed);
            hashed.bytes(entry.map.as_bytes());
            hashed.bytes(entry.key);
            hashed.bytes(entry.value);
            entry.version.encode(&mut hashed);
            payer.encode(&mut hashed);
            entry.encode(&mut last_map, &mut kept);
        }
        self.hasher.update(&hashed.finish());
        Ok(kept.finish())
    }
}

fn not_allowed(what: &'static str) -> DecodeError {
    Decoder::new(&[]).reading(what).error(DecodeReason::ValueNotAllowed)
}

/// Reads a node's own snapshot, to send it or to confirm the copy of another node.
pub struct Export<I: Iterator> {
    parts: parts::Reader<I>,
    /// The first part. It contains the service's keys.
    pub state: Zeroizing<Vec<u8>>,
    /// The digest of the parts so far.
    pub digest: CopyDigest,
    /// The entries of the history in those parts, by [`entry_key`]. They are newer than those in files.
    pub recent_history: BTreeMap<Vec<u8>, Vec<u8>>,
    /// After the last part: the list of the files.
    pub manifest: Zeroizing<Vec<u8>>,
}

impl<E, I> Export<I>
where
    E: std::error::Error + Send + Sync + 'static,
    I: Iterator<Item = Result<Untrusted<Bytes>, E>>,
{
    /// Takes the arguments of [`super::open_snapshot`]. `None` if the snapshot is shared, is from before all co-signatures, or rests on
    /// the word of one other node.
    ///
    /// # Errors
    /// If the snapshot is not readable.
    pub fn open(
        parts: I,
        network: Digest,
        own: &NodeKey,
        keys: impl FnOnce(Digest) -> Option<NetworkKeys>,
    ) -> Result<Option<Self>, SnapshotRefused> {
        let mut parts = parts::Reader::begin(parts, network, own, keys)?;
        let state = parts.next(|part, _| Ok(Zeroizing::new(part.to_vec())))?.ok_or(parts.damaged())?;
        let decoded = NodeState::from_bytes(&state)?;
        if parts.is_shared() || decoded.is_copy || decoded.certificates == Default::default() {
            return Ok(None);
        }
        let digest = CopyDigest::begin(&ReceivedState(decoded))?;
        Ok(Some(Self { parts, state, digest, recent_history: BTreeMap::new(), manifest: Zeroizing::default() }))
    }

    /// The next part to send; `None` after the last one.
    ///
    /// # Errors
    /// If it is damaged.
    pub fn next_part(&mut self) -> Result<Option<Vec<u8>>, SnapshotRefused> {
        let set_aside = |entry: Entry<'_>| {
            self.recent_history.insert(entry_key(entry.map, entry.key), entry.value.to_vec());
        };
        let read = |part: &[u8], is_last: bool| {
            if is_last {
                self.manifest = Zeroizing::new(part.to_vec());
                return Ok(None);
            }
            Ok(Some(self.digest.add_part(part, set_aside)?))
        };
        Ok(self.parts.next(read)?.flatten())
    }
}

/// The co-signers from which a new node follows handovers: the first ones since the genesis block, or since the last recovery.
///
/// A later decision to switch co-signatures on again sets no anchor, because a sender could move it to a list of its own choice.
/// Blocks do not show promotions, so the anchor has all listed voters. If they never formed a term, new nodes apply the whole ledger.
#[derive(Default)]
pub struct TrustAnchor {
    founding_voters: BTreeSet<NodeId>,
    cosigners: Option<Cosigners>,
    /// Whether the node knows these from its own past, and not from the blocks.
    is_known: bool,
}

/// Why no co-signers can certify a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoCosigners {
    /// The tables do not show them.
    #[error(transparent)]
    Unreadable(#[from] CosignersUnreadable),
    /// It claims a configuration that no network can have.
    #[error("the snapshot has no valid list of voters")]
    Voters,
    /// The sender has made them up, or they have changed while co-signatures were off.
    #[error("no certified handovers lead to the co-signers of the snapshot")]
    Untrusted,
}

impl TrustAnchor {
    /// For a node that has followed the network up to these `cosigners`. Earlier ones can no longer deceive it.
    pub fn known(cosigners: Cosigners) -> Self {
        Self { cosigners: Some(cosigners), is_known: true, ..Self::default() }
    }

    /// Notes the next block of a ledger, with the audited `tables` after it.
    ///
    /// # Errors
    /// If governance did not write these tables.
    pub fn note(&mut self, header: &BlockHeader, tables: Tables<'_>) -> Result<(), CosignersUnreadable> {
        match header.kind {
            BlockKind::Genesis => {
                let voters = tables.nodes()?.into_iter().filter(|(_, node)| node.role.is_voter());
                self.founding_voters = voters.map(|(slot, _)| slot).collect();
            }
            BlockKind::Recovery if !self.is_known => self.cosigners = None,
            BlockKind::Governance => {}
            _ => return Ok(()),
        }
        if self.cosigners.is_none() && tables.mode()?.is_cosigned() {
            self.cosigners = cosigners_among(header.network, tables, |_| true)?;
        }
        Ok(())
    }

    /// Those who must certify a snapshot of the last noted block, which has led to `tables`.
    ///
    /// # Errors
    /// If they do not descend from this anchor.
    pub fn cosigners_of(
        &self,
        ReceivedState(state): &ReceivedState,
        tables: Tables<'_>,
    ) -> Result<Cosigners, NoCosigners> {
        let anchor = self.cosigners.as_ref().ok_or(NoCosigners::Untrusted)?;
        let claimed = match state.certificates.departing() {
            Some(departing) => departing.clone(),
            None => {
                let founders = self.founding_voters.iter().copied();
                let configuration = Restored::after(state.prefix.clone()).configuration(founders);
                let voters = configuration.ok_or(NoCosigners::Voters)?.voters;
                cosigners_among(state.tip.network, tables, |node| voters.contains(&node))?.ok_or(NoCosigners::Voters)?
            }
        };
        if !claimed.descend_from(anchor.digest(), state.certificates.terms()) {
            return Err(NoCosigners::Untrusted);
        }
        Ok(claimed)
    }
}
