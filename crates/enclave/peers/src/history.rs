//! The files with history that a node's snapshots list. All nodes have the same ones, so any peer can replace a missing or damaged file.
//!
//! ```text
//!  node  ── TLS as for the keys, then [`Asked::History`] with the digest of the file's root  ──▶  any node
//!        ◀── frames `HISTORY` with leaves, each after its size; then an empty frame. Only that, if the peer lacks the file ──
//! ```
//! The sender is a node, but it may lie: the receiver builds the file again, and keeps it only if it has that root.
//!
//! [`Asked::History`]: crate::copy::Asked::History

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;

use synod_kv::agreed_part;
use synod_lsm::{AgreedFile, FileCopy, Manifest};
use synod_node::SnapshotFacts;
use synod_transport::Lock;
use synod_types::boundary::SealedFiles;
use synod_types::{Decoder, Digest, LogIndex};
use tokio::sync::mpsc::Sender;

use crate::copy::{FRAME_BYTES, FRAME_BYTES_MAX, Frame, HISTORY, begin_frame, send_frame};
use crate::stored::StoredSnapshots;

/// A node's files with history, and the snapshots that list them. Clones share all.
#[derive(Clone)]
pub struct HistoryFiles {
    /// The files.
    pub files: Arc<dyn SealedFiles>,
    known: Arc<Lock<Known>>,
}

#[derive(Default)]
struct Known {
    /// The snapshots that this process has started from or written, newest first.
    snapshots: VecDeque<Arc<ListingSnapshot>>,
    /// The numbers of the missing files that no peer has.
    lost: BTreeSet<u64>,
}

/// A snapshot, and its files.
pub(crate) struct ListingSnapshot {
    pub facts: SnapshotFacts,
    pub files: Vec<AgreedFile>,
}

impl ListingSnapshot {
    /// The description of its files, if it is shared.
    pub fn description(&self) -> Option<&[u8]> {
        self.facts.digest.and(agreed_part(&self.facts.manifest))
    }

    /// Its digest, unless that rests on the word of a leader, or the snapshot has left the `stored` ones with a dead branch.
    pub fn vouched_digest(&self, stored: &StoredSnapshots) -> io::Result<Option<Digest>> {
        let is_own = !self.facts.is_copy && stored.list()?.contains(&self.facts.index);
        Ok(self.facts.digest.filter(|_| is_own))
    }
}

impl HistoryFiles {
    /// These files, before any snapshot is known.
    pub fn new(files: Arc<dyn SealedFiles>) -> Self {
        Self { files, known: Arc::default() }
    }

    /// Notes the newest snapshot of a node that keeps this many.
    pub fn note(&self, facts: SnapshotFacts, kept: usize) {
        let snapshot = Arc::new(ListingSnapshot { files: listed_in(&facts.manifest), facts });
        let snapshots = &mut self.known.lock().snapshots;
        snapshots.push_front(snapshot);
        snapshots.truncate(kept.max(1));
    }

    /// The files of the newest snapshot, newest first.
    pub fn listed(&self) -> Vec<AgreedFile> {
        self.known.lock().snapshots.front().map(|newest| newest.files.clone()).unwrap_or_default()
    }

    /// Those of [them](Self::listed) that the host does not have.
    ///
    /// # Errors
    /// If the host cannot list its files.
    pub fn missing(&self) -> io::Result<Vec<AgreedFile>> {
        let mut listed = self.listed();
        if !listed.is_empty() {
            let present = BTreeSet::from_iter(
                self.files.list()?.danger_unchecked("a false list only causes or prevents a fetch"),
            );
            listed.retain(|file| !present.contains(&file.number()));
            self.known.lock().lost.retain(|number| !present.contains(number));
        }
        Ok(listed)
    }

    /// Whether the host has the files of each known snapshot that is still among the `stored` ones.
    ///
    /// # Errors
    /// If the host cannot list its files.
    pub fn has_all_files_of(&self, stored: &StoredSnapshots) -> io::Result<bool> {
        let snapshots = self.known.lock().snapshots.clone();
        let stored = stored.list()?;
        let present = BTreeSet::from_iter(self.files.list()?.danger_unchecked("the host can spoil a backup anyway"));
        let kept = snapshots.iter().filter(|snapshot| stored.contains(&snapshot.facts.index));
        Ok(kept.flat_map(|snapshot| &snapshot.files).all(|file| present.contains(&file.number())))
    }

    /// Notes that no peer has `file`, and removes the `snapshots` that list it. The next start then writes it again from the ledger.
    pub fn give_up(&self, file: &AgreedFile, snapshots: &StoredSnapshots) {
        let listing = {
            let mut known = self.known.lock();
            known.lost.insert(file.number());
            known.snapshots.clone()
        };
        let lists_file =
            |snapshot: &&Arc<ListingSnapshot>| snapshot.files.iter().any(|other| other.number() == file.number());
        listing.iter().filter(lists_file).for_each(|snapshot| snapshots.remove(snapshot.facts.index));
    }

    /// Whether `manifest` lists a file that the node has [given up](Self::give_up).
    pub fn lists_lost_file(&self, manifest: &[u8]) -> bool {
        let lost = self.known.lock().lost.clone();
        !lost.is_empty() && listed_in(manifest).iter().any(|file| lost.contains(&file.number()))
    }

    /// The entries and the digests of the shared snapshots, newest first.
    pub fn digests(&self) -> Vec<(LogIndex, Digest)> {
        let snapshots = &self.known.lock().snapshots;
        snapshots.iter().filter_map(|snapshot| Some((snapshot.facts.index, snapshot.facts.digest?))).collect()
    }

    /// The snapshot of the entry `index`, if it is shared.
    pub(crate) fn shared(&self, index: LogIndex) -> Option<Arc<ListingSnapshot>> {
        let is_wanted =
            |snapshot: &&Arc<ListingSnapshot>| snapshot.facts.index == index && snapshot.description().is_some();
        self.known.lock().snapshots.iter().find(is_wanted).cloned()
    }

    /// Sends the file with this digest; nothing if this node does not have it.
    pub(crate) fn send_by_digest(&self, digest: Digest, sender: &Sender<Frame>) -> io::Result<()> {
        let snapshots = self.known.lock().snapshots.clone();
        let present = self.files.list()?.danger_unchecked("a false list only prevents a copy");
        let is_wanted = |file: &&AgreedFile| file.digest() == digest && present.contains(&file.number());
        snapshots
            .iter()
            .flat_map(|snapshot| &snapshot.files)
            .find(is_wanted)
            .map_or(Ok(()), |file| self.send(file, sender))
    }

    /// Sends the leaves of `file`.
    pub(crate) fn send(&self, file: &AgreedFile, sender: &Sender<Frame>) -> io::Result<()> {
        let mut frame = begin_frame(HISTORY);
        file.read(Arc::clone(&self.files), |leaf| {
            if frame.size() >= FRAME_BYTES {
                send_frame(sender, std::mem::replace(&mut frame, begin_frame(HISTORY)).finish().into())?;
            }
            frame.bytes(leaf.as_bytes());
            Ok(())
        })?;
        send_frame(sender, frame.finish().into())
    }
}

/// Only a compromised worker writes a manifest that cannot be decoded. The next start refuses its snapshot.
fn listed_in(manifest: &[u8]) -> Vec<AgreedFile> {
    Manifest::decode(manifest).map(|manifest| manifest.agreed_files().collect()).unwrap_or_default()
}

/// Adds the leaves in the content of a frame `HISTORY`. There is at least one, so that a liar cannot send frames for ever.
pub(crate) fn add_leaves(copy: &mut FileCopy, content: &[u8]) -> io::Result<()> {
    let mut input = Decoder::new(content);
    loop {
        copy.add(input.bytes(FRAME_BYTES_MAX).map_err(io::Error::other)?)?;
        if input.rest().is_empty() {
            return Ok(());
        }
    }
}
