//! The snapshots, the history, the payloads and the outline of a node in a virtual machine, which its operator copies with the ledger.
//!
//! ```text
//! GET  /setup/ledger/<kind>                                  the number and the size of each file
//! GET  /setup/ledger/<kind>/<number>/<offset>/<size>         that many bytes of a file
//! POST /setup/ledger/<kind>/<number>/<offset>/<file's size>  the next part of a file
//! ```

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use bytes::Bytes;
use synod_host::{FilePart, SealedKind};
use synod_types::boundary::SealedFiles;

use super::messages::{BODY_BYTES_MAX, path};

/// What a path names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FilesPath {
    /// The kind of the files.
    pub kind: SealedKind,
    /// The number of a file, an offset and a size; `None` for the list.
    pub part: Option<[u64; 3]>,
}

impl FilesPath {
    pub(super) fn parse(target: &str) -> Option<Self> {
        let mut segments = target.strip_prefix(path::LEDGER)?.strip_prefix('/')?.split('/');
        let name = segments.next()?;
        let mut kinds = SealedKind::ALL.into_iter().chain([SealedKind::Payloads, SealedKind::Outline]);
        let kind = kinds.find(|kind| kind.name() == name)?;
        let numbers: Vec<u64> = segments.map(|segment| segment.parse().ok()).collect::<Option<_>>()?;
        Some(Self { kind, part: if numbers.is_empty() { None } else { Some(numbers.try_into().ok()?) } })
    }
}

impl std::fmt::Display for FilesPath {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}/{}", path::LEDGER, self.kind.name())?;
        self.part.iter().flatten().try_for_each(|number| write!(formatter, "/{number}"))
    }
}

/// The size of each file, by its number.
pub(super) fn sizes(files: &dyn SealedFiles) -> io::Result<BTreeMap<u64, u64>> {
    let mut sizes = BTreeMap::new();
    for number in files.list()?.danger_unchecked(TO_OPERATOR) {
        let size = match files.size(number) {
            // The node has removed it meanwhile.
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            size => size?,
        };
        sizes.insert(number, size.danger_unchecked(TO_OPERATOR));
    }
    Ok(sizes)
}

/// A part of a file. The error is of the kind `NotFound` if the node has removed or replaced it.
pub(super) fn read(files: &dyn SealedFiles, [number, offset, size]: [u64; 3]) -> io::Result<Bytes> {
    if size > BODY_BYTES_MAX as u64 {
        return Err(ErrorKind::FileTooLarge.into());
    }
    // A failed read would be logged as damage.
    let check = || match files.size(number)?.danger_unchecked(TO_OPERATOR).checked_sub(offset) {
        Some(rest) if rest >= size => Ok(()),
        _ => Err(io::Error::from(ErrorKind::NotFound)),
    };
    check()?;
    let mut bytes = Vec::with_capacity(size as usize);
    for start in (0..size).step_by(READ_BYTES) {
        let count = READ_BYTES.min((size - start) as usize);
        bytes.extend_from_slice(&files.read(number, offset + start, count)?.danger_unchecked(TO_OPERATOR));
    }
    // On a device, another file may have taken its place meanwhile.
    check().map(|()| bytes.into())
}

/// The file that an operator is sending.
#[derive(Default)]
pub(super) struct Upload(Option<Incomplete>);

/// A file with its number, and the offset of its next part.
struct Incomplete {
    files: Arc<dyn SealedFiles>,
    next: (SealedKind, u64, u64),
}

impl Upload {
    /// Stores a `part` in the `files` of this `kind`. The first part replaces an earlier file, so an upload can be repeated.
    pub fn store(
        &mut self,
        files: Arc<dyn SealedFiles>,
        kind: SealedKind,
        number: u64,
        part: &FilePart,
    ) -> io::Result<()> {
        let is_next = self.0.as_ref().is_some_and(|file| file.next == (kind, number, part.offset));
        let end =
            part.offset.checked_add(part.bytes.len() as u64).filter(|end| part.offset < *end && *end <= part.file_size);
        let Some(end) = end.filter(|_| part.offset == 0 || is_next) else {
            return Err(io::Error::other("this is not the next part of the file"));
        };
        if part.offset == 0 {
            self.abandon();
            // A complete payload replaces the earlier one. Its removal would tell backups that the payload was deleted.
            if kind != SealedKind::Payloads {
                files.remove(number);
            }
        }
        self.0 = Some(Incomplete { files: Arc::clone(&files), next: (kind, number, end) });
        files.append(number, &part.bytes).inspect_err(|_| self.abandon())?;
        if end == part.file_size {
            files.complete(number).inspect_err(|_| self.abandon())?;
            self.0 = None;
        }
        Ok(())
    }

    /// Removes an incomplete file. The node would otherwise append its own file of that number to it.
    pub fn abandon(&mut self) {
        match self.0.take() {
            Some(Incomplete { files, next: (SealedKind::Payloads, id, _) }) => files.discard(id),
            Some(Incomplete { files, next: (_, number, _) }) => files.remove(number),
            None => {}
        }
    }
}

/// The size of one read. A node takes its disk for hung if a read lasts for seconds.
const READ_BYTES: usize = 1 << 20;

const TO_OPERATOR: &str = "it returns to the operator, whose disk it is from";

#[cfg(test)]
mod tests {
    use synod_host::temporary_history;

    use super::*;

    #[test]
    fn paths_name_a_list_or_a_part() {
        for part in [None, Some([7, 0, u64::MAX])] {
            let path = FilesPath { kind: SealedKind::History, part };
            assert_eq!(FilesPath::parse(&path.to_string()), Some(path));
        }
        for rest in ["1", "indexes", "history/", "history/1/2", "history/1/2/3/4", "history/../1/2"] {
            assert_eq!(FilesPath::parse(&format!("{}/{rest}", path::LEDGER)), None, "{rest}");
        }
    }

    #[test]
    fn only_a_whole_file_in_order_is_stored() {
        let directory = tempfile::tempdir().unwrap();
        let (files, mut upload) = (temporary_history(directory.path()), Upload::default());
        let mut store = |offset, bytes| {
            let part = FilePart { offset, file_size: 6, bytes: Bytes::from_static(bytes) };
            upload.store(Arc::clone(&files), SealedKind::History, 4, &part).is_ok()
        };
        assert!(store(0, b"old") && !store(4, b"ef") && !store(0, b"too long") && !store(0, b""));
        assert!(sizes(&*files).unwrap().is_empty());
        assert!(store(0, b"abc") && store(3, b"def"));
        assert_eq!(sizes(&*files).unwrap(), [(4, 6)].into());
        assert_eq!(read(&*files, [4, 2, 4]).unwrap(), "cdef");
        for beyond in [[4, 2, 5], [4, u64::MAX, 1], [5, 0, 1]] {
            assert_eq!(read(&*files, beyond).unwrap_err().kind(), ErrorKind::NotFound);
        }

        assert!(store(0, b"cut"));
        upload.abandon();
        files.append(4, b"own").and_then(|()| files.complete(4)).unwrap();
        assert_eq!(sizes(&*files).unwrap(), [(4, 3)].into());
    }
}
