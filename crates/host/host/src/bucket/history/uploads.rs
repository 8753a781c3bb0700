//! What the archiver does with the parts of the history. The enclave may remove a file, or write another with its number, at any time.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::sync::PoisonError;
use std::time::{Duration, Instant};

use super::{History, OWN_FILE, PART_BYTES, Part, TieredHistory, object_name, split_number};
use crate::bucket::catalog::{Entry, StoredPart};

/// A part that is not in the bucket yet.
pub struct Upload {
    pub number: u64,
    pub part: u32,
    /// Its position in the local file.
    pub offset: u64,
    pub size: u32,
    pub is_last: bool,
    generation: u64,
}

impl TieredHistory {
    /// The next part of the local file `local_number`; `None` if all of it is in the bucket, or it was removed.
    pub fn next_upload(&self, local_number: u64) -> io::Result<Option<Upload>> {
        let (number, part) = split_number(local_number);
        // No removal may come between the size of a whole file and its generation.
        let _recording = self.archive.history.recording.lock();
        let local_size = match self.local.size(local_number) {
            Ok(size) => size.danger_unchecked(OWN_FILE),
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let mut state = self.state();
        if let Some(part) = part {
            let Some(file) = state.files.get(&number) else { return Ok(None) };
            let known = file.parts.get(&part).filter(|known| known.checksum.is_none());
            let generation = file.generation;
            return Ok(known.map(|&Part { size, is_last, .. }| Upload {
                number,
                part,
                offset: 0,
                size,
                is_last,
                generation,
            }));
        }
        let file = state.file(number);
        file.is_whole = true;
        if file.size().is_some() {
            return Ok(None);
        }
        let part = file.parts.len() as u32;
        let offset = u64::from(part) * PART_BYTES;
        let rest = local_size.saturating_sub(offset);
        let (size, is_last) = (rest.min(PART_BYTES) as u32, rest <= PART_BYTES);
        Ok(Some(Upload { number, part, offset, size, is_last, generation: file.generation }))
    }

    /// Whether the file of `upload` still exists.
    pub fn is_current(&self, upload: &Upload) -> bool {
        self.state()
            .files
            .get(&upload.number)
            .is_some_and(|file| file.generation == upload.generation && !file.is_discarded)
    }

    /// Adds an uploaded part to the catalog. Returns false if its file was removed meanwhile.
    pub fn record(&self, upload: &Upload, stored: StoredPart) -> io::Result<bool> {
        let _recording = self.archive.history.recording.lock();
        if !self.is_current(upload) {
            return Ok(false);
        }
        let Upload { number, part, size, is_last, .. } = *upload;
        self.archive.catalog.add(&Entry::HistoryPart { number, part, stored })?;
        let of_whole_file = Part { size, is_last, is_local: false, checksum: None };
        self.state().file(number).parts.entry(part).or_insert(of_whole_file).checksum = Some(stored.checksum);
        Ok(true)
    }

    /// Removes the local files that are in the catalog. Returns whether there were any.
    pub fn remove_uploaded(&self) -> io::Result<bool> {
        let history = &self.archive.history;
        let mut has_removed = false;
        for (local_number, _) in History::list_local(&*self.local)?.0 {
            let _recording = history.recording.lock();
            if self.note_moved(local_number) {
                // Waits for the reads that have learned of the local file.
                drop(history.places.write().unwrap_or_else(PoisonError::into_inner));
                self.local.remove(local_number);
                has_removed = true;
            }
        }
        Ok(has_removed)
    }

    /// Lets further reads of a local file use the bucket, if all of it is there.
    fn note_moved(&self, local_number: u64) -> bool {
        let (number, part) = split_number(local_number);
        let mut state = self.state();
        let Some(file) = state.files.get_mut(&number).filter(|file| !file.is_discarded) else { return false };
        let is_complete = file.size().is_some();
        match part.map(|part| file.parts.get_mut(&part)) {
            None if file.is_whole && is_complete => file.is_whole = false,
            Some(Some(known)) if known.checksum.is_some() => known.is_local = false,
            _ => return false,
        }
        true
    }

    /// The objects that no file needs. A file that a peer has replaced may get the same ones again.
    pub fn obsolete_objects(&self) -> BTreeSet<String> {
        let state = &mut *self.state();
        let is_needed = |name: &String| {
            let number = name.split(['/', '_']).nth(1).and_then(|number| number.parse().ok());
            let file = number.and_then(|number| Some((number, state.files.get(&number)?)));
            // What another program has put there is not this node's to delete.
            number.is_none() || file.is_some_and(|(number, file)| file.objects(number).any(|needed| needed == *name))
        };
        state.obsolete.retain(|name| !is_needed(name));
        state.obsolete.clone()
    }

    /// A part that a read has failed to get, and whose check is due, with the name of its object and its size.
    pub fn next_suspect(&self) -> Option<((u64, u32), String, u32)> {
        let (state, now) = (self.state(), Instant::now());
        let mut due = state.suspects.iter().filter(|(_, suspect)| suspect.check_at.is_none_or(|at| at <= now));
        due.find_map(|(&(number, part), _)| {
            let known = state.files.get(&number)?.parts.get(&part)?;
            Some(((number, part), object_name(number, part, known.checksum?), known.size))
        })
    }

    /// Notes whether that part `is_intact`. A damaged one is checked again, ever more rarely: the bucket may be at fault only for a while.
    pub fn note_check(&self, (number, part): (u64, u32), is_intact: bool, may_hide: bool) {
        let state = &mut *self.state();
        let Some(file) = state.files.get_mut(&number) else { return };
        if is_intact {
            state.suspects.remove(&(number, part));
            file.damaged_parts.remove(&part);
        } else if let Some(suspect) = state.suspects.get_mut(&(number, part)) {
            let pause = Duration::from_secs(suspect.failed_checks.saturating_pow(2).into()).min(CHECK_PAUSE_MAX);
            suspect.check_at = Some(Instant::now() + pause);
            suspect.failed_checks += 1;
            if may_hide {
                file.damaged_parts.insert(part);
            }
        }
    }

    /// The name of an object that its last check has found damaged.
    pub fn damaged_object(&self) -> Option<String> {
        let state = self.state();
        let mut damaged = state.suspects.iter().filter(|(_, suspect)| suspect.failed_checks > 0);
        damaged.find_map(|(&(number, part), _)| {
            Some(object_name(number, part, state.files.get(&number)?.parts.get(&part)?.checksum?))
        })
    }
}

/// The longest pause between two checks of a damaged object, each of which downloads all of it.
const CHECK_PAUSE_MAX: Duration = Duration::from_secs(600);
