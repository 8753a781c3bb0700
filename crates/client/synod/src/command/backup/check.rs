//! Finds the missing and the damaged files of a copy, without keys.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::Path;

use synod_crypto::random_bytes;
use synod_daemon::ledger_files::versions::{Generations, Version};
use synod_daemon::ledger_files::{ChunkFile, LedgerStore, Listing, shared_snapshots};
use synod_host::{SealedKind, has_vote};
use synod_types::boundary::SealedFiles;
use synod_types::{Seqno, TxId};

use super::constitution;
use super::contents::{Contents, Fingerprint, StoredContents};
use super::copy::{Chunk, last_transaction};
use super::report::LastComplete;
use super::sealed_file::{SealedFile, numbers, read_whole, size_of_file};
use crate::command::trailers::check_file;
use crate::failure::{Failure, cannot_read};

/// How much of the snapshots, the history and the payloads a check reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Extent<'n> {
    /// Nothing: it finds only missing files.
    Names,
    /// The files that were damaged last time, and others from a random one on, up to [`SAMPLE_BYTES`].
    Sample,
    /// The files that were damaged last time, and those with these names.
    Named(&'n BTreeSet<String>),
    /// Every byte.
    All,
}

/// What is wrong with the files of a copy.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FileFaults {
    /// The names of the files that its lists have, and it lacks.
    pub missing: BTreeSet<String>,
    /// The names of the files that differ from their checksums.
    pub damaged: BTreeSet<String>,
    /// The last transaction that it once had, if its ledger now ends earlier.
    pub lost_end: Option<TxId>,
    /// Whether it has neither its oldest blocks nor an intact snapshot.
    pub lacks_snapshot: bool,
    /// Whether it was made with `--ledger-only`, as for an auditor, who needs no snapshot.
    pub is_ledger_only: bool,
}

impl FileFaults {
    /// Checks the backup, or the directory of a node, in `store`. Its ledger ends with `last`.
    ///
    /// # Errors
    /// If a file is unreadable.
    pub fn find(store: &LedgerStore, last: TxId, extent: Extent<'_>) -> Result<Self, Failure> {
        let deleted_end = store.deleted_end()?;
        let place = store.folder().place();
        let mut faults = Self::default();
        let mut find = || {
            // A backup may have filled the directory in which a node has run since. Its lists are outdated then.
            let is_backup = store.location().is_none() || !has_vote(place);
            let contents = if is_backup { faults.compare_with_lists(store, last)? } else { None };
            // Files from before protocol 7 have no trailer, nor has the history of the genesis block. A deletion removes both.
            let may_lack_trailer = |kind: SealedKind, number: u64, size: u64| match (kind, &contents) {
                _ if deleted_end.is_some() => false,
                (SealedKind::History, Some(listed)) => listed.without_trailer.get(&number) == Some(&size),
                (SealedKind::History, None) => true,
                _ => !is_backup,
            };
            if extent != Extent::Names {
                faults.read_files(store, contents.as_ref(), &may_lack_trailer, extent)?;
            }
            if let Some(end) = deleted_end {
                let mut snapshots = shared_snapshots(store.sealed(SealedKind::Snapshot)?)?;
                snapshots.retain(|index| !faults.damaged.contains(&SealedKind::Snapshot.file_name(index.0)));
                faults.lacks_snapshot = snapshots.iter().all(|index| *index < end);
            }
            io::Result::Ok(())
        };
        find().map_err(cannot_read(place, "make all files of the copy readable, and run the command again"))?;
        Ok(faults)
    }

    /// Compares the files of the ledger with the checksums of their records, up to the one with the transaction `end`. That is much quicker
    /// than a verification of their signatures.
    ///
    /// # Errors
    /// If a file is unreadable.
    pub fn read_ledger_before(&mut self, store: &LedgerStore, end: Seqno) -> Result<(), Failure> {
        let files = store.chunks()?;
        let deleted_end = ChunkFile::deleted_end(&files);
        for [file, next] in files.array_windows() {
            let bytes = file.read().map_err(|error| LedgerStore::unreadable(file, error))?;
            let is_continued =
                |chunk: &Chunk| [Some(chunk.next_index()), deleted_end].contains(&Some(next.first_index));
            match Chunk::parse(bytes) {
                Ok(chunk) if last_transaction(&chunk).is_some_and(|last| last.seqno >= end) => break,
                Ok(chunk) if is_continued(&chunk) => {}
                _ => drop(self.damaged.insert(file.name())),
            }
        }
        Ok(())
    }

    /// One sentence for each kind of fault of the copy in `place`.
    pub fn describe(&self, place: &Path) -> Vec<String> {
        let place = place.display();
        let mut sentences = Vec::new();
        if let Some(last) = self.lost_end {
            sentences.push(format!("{place} has lost the end of its ledger, which reached transaction {last}"));
        }
        if !self.missing.is_empty() {
            sentences.push(format!("{place} lacks {}", some_of(&self.missing)));
        }
        if !self.damaged.is_empty() {
            sentences.push(format!("{place} has damage in {}", some_of(&self.damaged)));
        }
        if self.lacks_snapshot && !self.is_ledger_only {
            sentences.push(format!("{place} {NO_SNAPSHOT}"));
        }
        sentences
    }

    /// Notes what the backup lacks of that which its lists name. Returns the list of its contents, if that is intact.
    fn compare_with_lists(&mut self, store: &LedgerStore, last: TxId) -> io::Result<Option<Contents>> {
        let folder = store.folder();
        let listing = folder.list()?;
        let last_complete = LastComplete::read(folder, &listing)?;
        self.is_ledger_only = !listing.contains_key(Contents::FILE) && last_complete.is_none();
        let contents = match Contents::read(folder, &listing)? {
            StoredContents::Intact(contents) => Some(contents),
            StoredContents::Absent => None,
            StoredContents::Damaged => {
                self.damaged.insert(Contents::FILE.into());
                None
            }
        };

        let mut expected: Vec<&str> = Vec::new();
        let mut noted_ends: Vec<&String> = Vec::new();
        if let Some(contents) = &contents {
            expected.extend(contents.has_constitution.then_some(constitution::FILE));
            noted_ends.push(&contents.last);
        }
        if let Some(last_complete) = &last_complete {
            expected.extend(last_complete.has_contents.then_some(Contents::FILE));
            expected.extend(last_complete.snapshot.map(|_| Generations::FILE));
            noted_ends.push(&last_complete.last);
        }
        self.missing.extend(expected.into_iter().filter(|name| !listing.contains_key(*name)).map(String::from));
        // A leader of a later view may have replaced uncommitted records with fewer ones.
        let is_lost = |noted: &TxId| last.seqno < noted.seqno && last.view <= noted.view;
        self.lost_end = noted_ends.into_iter().filter_map(|noted| noted.parse().ok()).find(is_lost);

        let Generations { last: newer, previous: older } = Generations::read(folder, &listing)?;
        self.missing.extend(&(&newer | &older) - &complete_versions(&listing));
        let stored = Version::complete(&listing, SealedKind::Payloads);
        let lacking =
            contents.iter().flat_map(|contents| contents.payloads.keys()).filter(|id| !stored.contains_key(id));
        self.missing.extend(lacking.map(|id| SealedKind::Payloads.file_name(*id)));
        Ok(contents)
    }

    /// Notes the damaged files. It leaves out those in a node's bucket, whose objects have checksums of their own.
    fn read_files(
        &mut self,
        store: &LedgerStore,
        contents: Option<&Contents>,
        may_lack_trailer: &dyn Fn(SealedKind, u64, u64) -> bool,
        extent: Extent<'_>,
    ) -> io::Result<()> {
        let snapshots = store.sealed(SealedKind::Snapshot)?;
        let history = store.sealed(SealedKind::History)?;
        let payloads = store.sealed(SealedKind::Payloads)?;
        let mut unread: Vec<(SealedKind, &dyn SealedFiles, u64)> = Vec::new();
        for (kind, files) in
            [(SealedKind::Snapshot, &*snapshots), (SealedKind::History, &*history), (SealedKind::Payloads, &*payloads)]
        {
            let local = numbers(files)?.into_iter().filter(|number| !files.is_archived(*number));
            unread.extend(local.map(|number| (kind, files, number)));
        }
        let first = random_below(unread.len());
        unread.rotate_left(first);

        let mut bytes_read = 0;
        for (kind, files, number) in unread {
            let was_damaged = contents.is_some_and(|contents| contents.damaged.contains(&kind.file_name(number)));
            let is_wanted = match extent {
                Extent::Names => false,
                Extent::Sample => bytes_read < SAMPLE_BYTES,
                Extent::Named(names) => names.contains(&kind.file_name(number)),
                Extent::All => true,
            };
            if !is_wanted && !was_damaged {
                continue;
            }
            let mut is_intact = || -> io::Result<bool> {
                let size = size_of_file(files, number)?;
                bytes_read += size.max(REQUEST_BYTES);
                if kind != SealedKind::Payloads {
                    return Ok(check_file(files, number)?.unwrap_or_else(|| may_lack_trailer(kind, number, size)));
                }
                let listed = contents.and_then(|contents| contents.payloads.get(&number)?.fingerprint());
                let Some(listed) = listed else { return Ok(true) };
                Ok(size == listed.size && Fingerprint::of(&read_whole(files, number)?) == listed)
            };
            match is_intact() {
                Ok(true) => {}
                Ok(false) => drop(self.damaged.insert(kind.file_name(number))),
                // A running node has removed it meanwhile.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(io::Error::new(error.kind(), format!("{}: {error}", kind.file_name(number)))),
            }
        }
        Ok(())
    }
}

/// The names of the snapshots, the files with history and the signatures of which the `listing` has all parts.
pub(super) fn complete_versions(listing: &Listing) -> BTreeSet<String> {
    let by_number = SealedKind::ALL.into_iter().flat_map(|kind| Version::complete(listing, kind).into_values());
    by_number.flatten().map(|version| version.name()).collect()
}

/// The size of each file with history in `store` that has no trailer, by its number.
pub(super) fn history_without_trailers(store: &LedgerStore) -> io::Result<BTreeMap<u64, u64>> {
    let files = store.sealed(SealedKind::History)?;
    let mut sizes = BTreeMap::new();
    for number in numbers(&*files)? {
        if SealedFile::open(&*files, SealedKind::History, number)?.require_trailer().is_err() {
            sizes.insert(number, size_of_file(&*files, number)?);
        }
    }
    Ok(sizes)
}

/// A random place in a list of this `length`; 0 if it is empty.
fn random_below(length: usize) -> usize {
    usize::from_le_bytes(random_bytes()).checked_rem(length).unwrap_or(0)
}

/// The first of these `items`, and the number of the others.
pub(super) fn some_of<T: ToString>(items: &BTreeSet<T>) -> String {
    let first = Vec::from_iter(items.iter().take(NAMED_MAX).map(T::to_string)).join(", ");
    match items.len().saturating_sub(NAMED_MAX) {
        0 => first,
        others => format!("{first} and {others} more"),
    }
}

/// What follows from [`FileFaults::lacks_snapshot`].
pub const NO_SNAPSHOT: &str = "has neither its oldest blocks nor an intact snapshot, so it cannot recover the network";

/// How much the plan of a recovery reads of a copy if it accepts losses. A small copy is checked as a whole.
const SAMPLE_BYTES: u64 = 64 << 20;

/// What a file counts at least towards a sample, because a bucket takes some requests for each.
const REQUEST_BYTES: u64 = 256 << 10;

/// The most files or payloads that a message names. The JSON has all.
const NAMED_MAX: usize = 5;
