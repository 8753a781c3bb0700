//! The parts of a snapshot.
//!
//! ```text
//! part 0    Header
//! part 1    NodeState
//! part 2    the events that the caller has kept
//! others    0: u8, (age: u64, request*)*                  the requests of blocks
//!           1: u8, (map: text or none, entry)*            entries, ascending by map and key; without a map: that of the entry before
//! last      the manifest of the files with older entries
//! ```
//! The key is derived from the digest of part 0, so each snapshot has another one. The number of a part is its nonce, and the
//! associated data says whether it is the last one. So parts cannot be exchanged, and none can be missing. In a [shared](super::shared)
//! snapshot, each sealed part is followed by the node's tag over it.

use std::iter::Peekable;
use std::time::Duration;

use bytes::Bytes;
use synod_crypto::{NetworkKeys, NodeKey, SALT_SIZE, SEAL_OVERHEAD, SealingKey, sha256};
use synod_kv::{Entry, State, StateBuilder};
use synod_types::codec::DecodeReason;
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder, Untrusted};
use zeroize::Zeroizing;

use super::header::{Header, PublicState};
use super::{MapsEnd, MapsSink, MapsSource, NodeState, SharedDigest, SnapshotRefused};
use crate::requests::table::{ExecutedRequests, Known, RequestKey, RequestTable};

/// The size at which a part is sealed: small enough to take little memory, and large enough for fast writes.
const PART_BYTES: usize = 1 << 20;

pub(super) const REQUESTS: u8 = 0;
pub(super) const ENTRIES: u8 = 1;

/// The maps of governance. All others belong to the worker.
pub(super) const GOVERNANCE: &str = "gov.";

/// Seals and writes parts.
pub struct Writer<W> {
    keys: PartKeys,
    number: u32,
    write: W,
    /// Gets all parts after the state, except for the last one.
    pub(super) digest: Option<SharedDigest>,
}

/// The keys of one snapshot.
enum PartKeys {
    Private(SealingKey),
    Shared {
        key: SealingKey,
        /// The key of the tags; `None` if another node key has made them.
        own: Option<SealingKey>,
    },
}

impl PartKeys {
    /// For a snapshot with this encoded `header`. `own` is the key that has written it, if the node has that.
    fn new(header: &[u8], is_shared: bool, keys: &NetworkKeys, network: Digest, own: Option<&NodeKey>) -> Option<Self> {
        let header = sha256(&[header]);
        let own = own.map(|own| SealingKey::snapshot(keys, own, network, header));
        match is_shared {
            true => Some(Self::Shared { key: SealingKey::shared_snapshot(keys, network, header), own }),
            false => own.map(Self::Private),
        }
    }

    fn seal(&self, number: u32, is_last: bool, part: Vec<u8>) -> Vec<u8> {
        let (Self::Private(key) | Self::Shared { key, .. }) = self;
        let mut sealed = key.seal(0, number, &[u8::from(is_last)], part);
        if let Self::Shared { own: Some(own), .. } = self {
            sealed.extend(own.seal(0, number, &sealed, Vec::new()));
        }
        sealed
    }

    fn open(&self, number: u32, is_last: bool, mut sealed: &[u8]) -> Option<Vec<u8>> {
        if let Self::Shared { own, .. } = self {
            let tag = sealed.split_off(sealed.len().checked_sub(SEAL_OVERHEAD)?..)?;
            own.iter().try_for_each(|own| own.open(0, number, sealed, tag).map(drop)).ok()?;
        }
        let (Self::Private(key) | Self::Shared { key, .. }) = self;
        key.open(0, number, &[u8::from(is_last)], sealed).ok()
    }
}

impl<E, W: FnMut(Bytes) -> Result<(), E>> Writer<W> {
    /// Writes the header, then `state`. `own` is the key of this node, and `salt` is random.
    pub(super) fn begin(
        state: &NodeState,
        keys: &NetworkKeys,
        own: &NodeKey,
        salt: [u8; SALT_SIZE],
        mut write: W,
    ) -> Result<Self, E> {
        let NodeState { tip, key_history, key_records, .. } = state;
        let public = PublicState {
            index: tip.index,
            signers: (*tip.signers).clone(),
            key_history: key_history.clone(),
            records: key_records.clone(),
        };
        let mut header = Header::new(tip.network, keys.session.check_value(), salt, &public, own);
        header.is_shared = state.is_shared;
        let header = header.to_bytes();
        let keys = PartKeys::new(&header, state.is_shared, keys, tip.network, Some(own)).expect("the node has its key");
        write(header.into())?;
        let mut parts = Self { keys, number: 1, write, digest: None };
        parts.write(state.to_bytes())?;
        Ok(parts)
    }

    /// Writes a part, which is not the last one.
    pub fn write(&mut self, part: Vec<u8>) -> Result<(), E> {
        if let Some(digest) = &mut self.digest {
            digest.add_part(&part).expect("this node has encoded the part, and has checked the payers");
        }
        self.seal(part, false)
    }

    fn seal(&mut self, part: Vec<u8>, is_last: bool) -> Result<(), E> {
        let sealed = self.keys.seal(self.number, is_last, part);
        self.number += 1;
        (self.write)(sealed.into())
    }

    /// Writes requests.
    pub fn requests(&mut self, requests: &ExecutedRequests) -> Result<(), E> {
        let mut part = begin(REQUESTS);
        for (age, requests) in &requests.blocks {
            micros(*age).encode(&mut part);
            part.count(requests.len());
            for (key, known) in &**requests {
                key.encode(&mut part);
                known.encode(&mut part);
            }
            if part.size() >= PART_BYTES {
                self.write(std::mem::replace(&mut part, begin(REQUESTS)).finish())?;
            }
        }
        self.write(part.finish())
    }

    /// Writes the entries of governance, then those of the worker.
    pub fn entries(&mut self, tables: &State, maps: &mut dyn MapsSource<E>) -> Result<MapsEnd, E> {
        let mut part = begin(ENTRIES);
        let mut last_map = String::new();
        let mut write = |entry: Entry<'_>| {
            entry.encode(&mut last_map, &mut part);
            if part.size() >= PART_BYTES {
                self.write(std::mem::replace(&mut part, begin(ENTRIES)).finish())?;
                last_map.clear();
            }
            Ok(())
        };
        tables.entries().try_for_each(&mut write)?;
        let end = maps.for_each(&mut write)?;
        self.write(part.finish()).map(|()| end)
    }

    /// Ends the snapshot with a [manifest](synod_kv::DiskMaps::manifest).
    pub fn finish(mut self, manifest: &[u8]) -> Result<(), E> {
        self.seal(manifest.to_vec(), true)
    }
}

fn begin(kind: u8) -> Encoder {
    let mut part = Encoder::with_capacity(PART_BYTES + (PART_BYTES >> 4));
    kind.encode(&mut part);
    part
}

/// Adds the requests or entries of a part. `payers` is the number of actors that pay for entries.
pub fn read(
    part: &[u8],
    payers: usize,
    requests: &mut RequestTable,
    tables: &mut StateBuilder,
    maps: &mut dyn MapsSink,
) -> Result<(), DecodeError> {
    let input = &mut Decoder::new(part);
    match u8::decode(input)? {
        REQUESTS => read_requests(input, requests),
        ENTRIES => Entry::decode_all(input.rest()).try_for_each(|entry| {
            match entry? {
                entry if entry.payer.0 as usize > payers => {
                    return Err(input.reading("payer").error(DecodeReason::ValueNotAllowed));
                }
                entry if entry.map.starts_with(GOVERNANCE) => tables.insert(entry),
                entry => maps.insert(entry),
            }
            Ok(())
        }),
        _ => Err(input.error(DecodeReason::ValueNotAllowed)),
    }
}

fn read_requests(input: &mut Decoder<'_>, requests: &mut RequestTable) -> Result<(), DecodeError> {
    while !input.rest().is_empty() {
        let age = Duration::from_micros(u64::decode(input.reading("requests"))?);
        let count = input.count(usize::MAX)?;
        let actors = requests.actors();
        let executed = (0..count).map(|_| {
            let key = RequestKey::decode(input)?;
            if key.actor() >= actors {
                return Err(input.error(DecodeReason::ValueNotAllowed));
            }
            Ok((key, Known::decode(input)?))
        });
        requests.push(age, executed.collect::<Result<Vec<_>, DecodeError>>()?);
    }
    Ok(())
}

/// Ages are differences of ledger times, which are in microseconds.
pub fn micros(age: Duration) -> u64 {
    u64::try_from(age.as_micros()).expect("a log is younger than 500,000 years")
}

/// Reads and opens parts.
pub struct Reader<I: Iterator> {
    parts: Peekable<I>,
    /// Those with which the snapshot is sealed.
    pub(crate) network_keys: NetworkKeys,
    keys: PartKeys,
    number: u32,
    size: u64,
}

impl<E, I> Reader<I>
where
    E: std::error::Error + Send + Sync + 'static,
    I: Iterator<Item = Result<Untrusted<Bytes>, E>>,
{
    /// Checks that the node with the key `own` has written the header, or that the snapshot is shared. `keys` finds the network's keys by
    /// the check value of the session keys.
    pub fn begin(
        parts: impl IntoIterator<Item = Result<Untrusted<Bytes>, E>, IntoIter = I>,
        network: Digest,
        own: &NodeKey,
        keys: impl FnOnce(Digest) -> Option<NetworkKeys>,
    ) -> Result<Self, SnapshotRefused> {
        let mut parts = parts.into_iter().peekable();
        let header = parts.next().ok_or(SnapshotRefused::Damaged { number: 0 })?.map_err(unreadable)?;
        let encoded = header.danger_unchecked("the node's key or the key of the parts authenticates the header below");
        let header = Header::from_bytes(&encoded)?;
        let own = header.open(network, std::iter::once(own)).map(|_| own);
        if own.is_none() && !header.is_shared {
            return Err(SnapshotRefused::OtherKey);
        }
        let network_keys = keys(header.check).ok_or(SnapshotRefused::KeysUnknown)?;
        let keys = PartKeys::new(&encoded, header.is_shared, &network_keys, network, own);
        let keys = keys.ok_or(SnapshotRefused::OtherKey)?;
        Ok(Self { parts, network_keys, keys, number: 1, size: encoded.len() as u64 })
    }

    /// Whether the snapshot is [shared](super::shared).
    pub const fn is_shared(&self) -> bool {
        matches!(self.keys, PartKeys::Shared { .. })
    }

    /// Whether it is shared, and another key has written it. Its parts may then be forged.
    pub const fn is_foreign(&self) -> bool {
        matches!(self.keys, PartKeys::Shared { own: None, .. })
    }

    /// Takes the next part for the one with this `number`.
    pub const fn skip_to(&mut self, number: u32) {
        self.number = number;
    }

    /// Whether the next part has the events.
    pub const fn awaits_events(&self) -> bool {
        self.number == 2
    }

    /// Passes the next part to `read`, and whether it is the last one; `None` after that.
    pub fn next<T>(
        &mut self,
        read: impl FnOnce(&[u8], bool) -> Result<T, SnapshotRefused>,
    ) -> Result<Option<T>, SnapshotRefused> {
        let Some(part) = self.parts.next() else { return Ok(None) };
        let is_last = self.parts.peek().is_none();
        let damaged = self.damaged();
        let opened = part.map_err(unreadable)?.check(|sealed| {
            self.size += sealed.len() as u64;
            self.keys.open(self.number, is_last, &sealed).ok_or(damaged)
        })?;
        // The first one contains the keys of the service.
        let opened = Zeroizing::new(opened);
        self.number += 1;
        read(&opened, is_last).map(Some)
    }

    /// The size of all parts so far, in bytes.
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// The error for the next part.
    pub const fn damaged(&self) -> SnapshotRefused {
        SnapshotRefused::Damaged { number: self.number }
    }
}

fn unreadable(error: impl std::error::Error + Send + Sync + 'static) -> SnapshotRefused {
    SnapshotRefused::Unreadable(Box::new(error))
}
