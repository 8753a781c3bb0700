//! Copies one sealed file into a backup, without replacing other content of its name.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use synod_daemon::ledger_files::versions::{PART_BYTES, Version, end_of};
use synod_host::SealedKind;
use synod_types::boundary::SealedFiles;
use synod_types::trailer::TrailerCheck;

use super::target::Target;
use crate::command::trailers::check_file;

/// Returns the current files of a node, by their kind.
pub(super) type NodeFiles<'n> = &'n dyn Fn(SealedKind) -> io::Result<Arc<dyn SealedFiles>>;

/// The cause of the error for a file that differs from its trailer.
#[derive(Debug)]
struct Damaged;

impl fmt::Display for Damaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the file is damaged")
    }
}

impl Error for Damaged {}

/// Whether `error` says that the node's file differs from its trailer.
pub(super) fn is_damage(error: &io::Error) -> bool {
    error.get_ref().is_some_and(<dyn Error + Send + Sync>::is::<Damaged>)
}

/// A file of a node.
pub(super) struct SealedFile<'f> {
    files: &'f dyn SealedFiles,
    whole: Version,
    /// Its last bytes when it was opened.
    end: Bytes,
}

impl<'f> SealedFile<'f> {
    /// Opens one of the `files` of a `kind`. Here and later, an error of the kind `NotFound` says that the node may have removed it.
    pub fn open(files: &'f dyn SealedFiles, kind: SealedKind, number: u64) -> io::Result<Self> {
        let size = files.size(number)?.danger_unchecked(ONLY_COPIED);
        let mut file = Self { files, whole: Version::whole(kind, number, size), end: Bytes::new() };
        file.end = file.read(end_of(size))?;
        Ok(file)
    }

    /// Fails as a [damaged](is_damage) file does, unless this one has a trailer. Truncation and zeros both remove it.
    pub fn require_trailer(&self) -> io::Result<()> {
        self.trailer_check().map(drop).ok_or_else(|| io::Error::other(Damaged))
    }

    fn trailer_check(&self) -> Option<TrailerCheck> {
        let may_have_trailer = matches!(self.whole.kind, SealedKind::Snapshot | SealedKind::History);
        TrailerCheck::begin(self.whole.size, &self.end).filter(|_| may_have_trailer)
    }

    /// Makes sure that `target` has this content, beside the `stored` versions of the file. Returns the version with it, and passes the
    /// size of each written piece to `progress`. A [damaged](is_damage) file never becomes complete there.
    pub fn store(&self, target: &Target, stored: &[Version], progress: &mut dyn FnMut(u64)) -> io::Result<Version> {
        let in_parts = self.whole.clone().in_parts(&self.end);
        if stored.contains(&in_parts) {
            return Ok(in_parts);
        }
        let mut is_name_taken = false;
        for version in stored {
            let has_same_start = self.has_same_start(target, version)?;
            // The copy has this file, or more of it than the node has left.
            if has_same_start && version.size >= self.whole.size {
                return Ok(version.clone());
            }
            // A truncated file may be replaced. So may the signatures of a snapshot, which the node rewrites as it collects them.
            is_name_taken |= version.is_whole() && !has_same_start && version.kind != SealedKind::Signatures;
        }
        let is_too_large = target.is_bucket() && self.whole.size > PART_BYTES;
        let version = if is_name_taken || is_too_large { in_parts } else { self.whole.clone() };
        let mut check = self.trailer_check();
        let has_trailer = check.is_some();
        let mut read_checked = |range: Range<u64>| {
            let piece = self.read_unchanged(range)?;
            let is_sound = check.as_mut().is_none_or(|check| check.add(&piece));
            if is_sound { Ok(piece) } else { Err(io::Error::other(Damaged)) }
        };
        for (name, range) in version.files() {
            // An interrupted backup has stored this part, perhaps from a file that turned out to be damaged.
            if !version.is_whole() && target.listing().get(&name) == Some(&(range.end - range.start)) {
                if has_trailer {
                    let own = read_checked(range)?;
                    if !has_content(target, &name, &own)? {
                        target.write(&name, own)?;
                    }
                }
                continue;
            }
            let pieces = range.clone().step_by(PART_BYTES as usize).map(|start| {
                let piece = read_checked(start..range.end.min(start + PART_BYTES))?;
                progress(piece.len() as u64);
                Ok(piece)
            });
            target.write_pieces(&name, pieces)?;
        }
        Ok(version)
    }

    /// Compares the stored file `name` with this `range` of the content, and replaces it if they differ. A backup that was killed before it
    /// had read an object back may have left wrong bytes.
    pub fn repair(&self, target: &Target, name: &str, range: Range<u64>) -> io::Result<()> {
        // A tool may have uploaded a larger file as a whole. The node may also have less of the file than the copy.
        if range.end - range.start > PART_BYTES || range.end > self.whole.size {
            return Ok(());
        }
        let own = self.read_unchanged(range.clone())?;
        if has_content(target, name, &own)? {
            return Ok(());
        }
        // The stored bytes may be the right ones, and the node's disk may have returned wrong ones always or once.
        let is_sound = self.trailer_check().is_none() || check_file(self.files, self.whole.number)? == Some(true);
        if !is_sound || self.read_unchanged(range)? != own {
            return Err(io::Error::other(Damaged));
        }
        target.write(name, own)
    }

    /// Whether the shorter one of this file and the stored `version` is the start of the other.
    fn has_same_start(&self, target: &Target, version: &Version) -> io::Result<bool> {
        let range = end_of(version.size.min(self.whole.size));
        let own = if range.end == self.whole.size { self.end.clone() } else { self.read(range.clone())? };
        // This error must not pass for a file that the node has removed.
        Ok(version.read(target.folder(), range).map_err(io::Error::other)? == own)
    }

    /// Reads a `range`, and checks that the node has not put another file in this one's place.
    fn read_unchanged(&self, range: Range<u64>) -> io::Result<Bytes> {
        let bytes = self.read(range.clone())?;
        let is_unchanged = match range == (0..self.whole.size) {
            true => bytes.ends_with(&self.end),
            false => self.read(end_of(self.whole.size))? == self.end,
        };
        if !is_unchanged {
            return Err(io::Error::new(ErrorKind::NotFound, "the node has replaced the file meanwhile"));
        }
        Ok(bytes)
    }

    fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        let size = (range.end - range.start) as usize;
        Ok(self.files.read(self.whole.number, range.start, size)?.danger_unchecked(ONLY_COPIED))
    }
}

fn has_content(target: &Target, name: &str, own: &Bytes) -> io::Result<bool> {
    // This error must not pass for a file that the node has removed.
    let stored = target.folder().read(name, 0..own.len() as u64).map_err(io::Error::other)?;
    Ok(stored == *own)
}

/// The numbers of these `files`, in order.
pub(super) fn numbers(files: &dyn SealedFiles) -> io::Result<BTreeSet<u64>> {
    Ok(files.list()?.danger_unchecked(ONLY_COPIED).into_iter().collect())
}

/// The size of one of these `files`, in bytes.
pub(super) fn size_of_file(files: &dyn SealedFiles, number: u64) -> io::Result<u64> {
    Ok(files.size(number)?.danger_unchecked(ONLY_COPIED))
}

/// Reads the file of a payload, which fits into one part.
pub(super) fn read_whole(files: &dyn SealedFiles, number: u64) -> io::Result<Bytes> {
    let size = size_of_file(files, number)?;
    if size > PART_BYTES {
        return Err(ErrorKind::FileTooLarge.into());
    }
    Ok(files.read(number, 0, size as usize)?.danger_unchecked(ONLY_COPIED))
}

/// Returns `None` for an error that only says that the node has removed the file with this `number` since it was listed. A file that the
/// node still lists must be readable, or the backup would silently lack it.
pub(super) fn unless_removed<T>(
    result: io::Result<T>,
    node: NodeFiles<'_>,
    kind: SealedKind,
    number: u64,
) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == ErrorKind::NotFound && !numbers(&*node(kind)?)?.contains(&number) => Ok(None),
        Err(error) => Err(io::Error::new(error.kind(), format!("{}: {error}", kind.file_name(number)))),
    }
}

const ONLY_COPIED: &str = "the file is only copied; an enclave authenticates it before any use";
