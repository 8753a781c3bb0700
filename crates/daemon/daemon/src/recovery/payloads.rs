//! Finds the payloads of the new node's owner in the copies. The keys of the recovery authenticate each file.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

use synod_companion::payloads::Record;
use synod_host::SealedKind;
use synod_node::HeldPayloads;
use synod_types::boundary::SealedFiles;

use crate::failure::{Failure, Hint};
use crate::ledger_files::LedgerStore;

/// Where the payloads that an organisation holds come from.
pub(super) struct PayloadSources<'s> {
    /// Each copy, with the payloads to take from it.
    pub found: Vec<(&'s LedgerStore, BTreeSet<u64>)>,
    /// Those of which no copy has an intact file.
    pub missing: BTreeSet<u64>,
}

impl<'s> PayloadSources<'s> {
    /// Looks for each of the `held` payloads in the `copies`, in their order.
    pub fn find(held: &HeldPayloads, copies: impl IntoIterator<Item = &'s LedgerStore>) -> io::Result<Self> {
        let mut sources = Self { found: Vec::new(), missing: held.keys().copied().collect() };
        for copy in copies {
            let files = copy.sealed(SealedKind::Payloads)?;
            let intact = intact_among(&*files, &sources.missing, held)?;
            sources.missing.retain(|id| !intact.contains(id));
            sources.found.push((copy, intact));
        }
        Ok(sources)
    }

    /// Fails if a missing payload has no other holder, from whose node the new one could fetch it later.
    pub fn check_none_is_lost(&self, held: &HeldPayloads) -> Result<(), Failure> {
        let mut lost = self.missing.iter().filter(|id| held[*id].content.holders.len() == 1);
        let Some(first) = lost.next() else { return Ok(()) };
        Err(Failure::new(
            format!(
                "no copy has an intact file of {} payload(s) that only the new node's owner holds, such as {first}",
                1 + lost.count()
            ),
            "nothing was changed; add a backup of that organisation with another --ledger, or continue without them with --accept-losses",
        ))
    }
}

/// Returns the `held` payloads that a node in a VM lacks among its `files`. Fails if one of them would be lost.
pub(crate) fn check_stored(files: &dyn SealedFiles, held: &HeldPayloads) -> Result<BTreeSet<u64>, Failure> {
    let wanted: BTreeSet<u64> = held.keys().copied().collect();
    let intact = intact_among(files, &wanted, held).hint("run the command again, or add --accept-losses")?;
    let sources = PayloadSources { found: Vec::new(), missing: &wanted - &intact };
    sources.check_none_is_lost(held)?;
    Ok(sources.missing)
}

/// Those of the `wanted` payloads of which `files` has an intact file. An unreadable one is an error, because it may be intact.
fn intact_among(files: &dyn SealedFiles, wanted: &BTreeSet<u64>, held: &HeldPayloads) -> io::Result<BTreeSet<u64>> {
    let mut intact = BTreeSet::new();
    for &id in wanted {
        match is_intact(files, id, &held[&id]) {
            Ok(true) => drop(intact.insert(id)),
            Ok(false) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => {
                let name = SealedKind::Payloads.file_name(id);
                return Err(io::Error::new(error.kind(), format!("cannot read {name}: {error}")));
            }
        }
    }
    Ok(intact)
}

fn is_intact(files: &dyn SealedFiles, id: u64, record: &Record) -> io::Result<bool> {
    let has_size = |size: u64| if size == record.sealed_size() as u64 { Ok(()) } else { Err(()) };
    // The size comes first, because a lying leader can write a record of any size.
    if files.size(id)?.check(has_size).is_err() {
        return Ok(false);
    }
    let sealed = files.read(id, 0, record.sealed_size())?;
    Ok(sealed.check(|sealed| record.open(&sealed).ok_or(())).is_ok())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use synod_companion::payloads::Content;
    use synod_crypto::sha256;
    use synod_types::{ActorId, Digest};

    use super::*;

    fn record(id: u8, holders: &[u8]) -> Record {
        let holders = holders.iter().map(|holder| ActorId([*holder; 32])).collect();
        Record::new(ActorId::default(), Content { digest: sha256(&[b"deed"]), size: 4, holders }, Digest([id; 32]))
    }

    /// A copy with these files. Each has the content of the payload that follows its ID.
    fn copy_with(files: &[(u64, u8)]) -> tempfile::TempDir {
        let copy = tempfile::tempdir().unwrap();
        fs::create_dir(copy.path().join(synod_host::PAYLOADS_FOLDER)).unwrap();
        for &(id, sealed_for) in files {
            let sealed = record(sealed_for, &[1]).seal(b"deed").unwrap();
            fs::write(copy.path().join(SealedKind::Payloads.file_name(id)), sealed).unwrap();
        }
        copy
    }

    #[test]
    fn only_intact_files_of_held_payloads_are_taken() {
        let mut held = HeldPayloads::from([(1, record(1, &[1])), (2, record(2, &[1])), (3, record(3, &[1, 2]))]);
        let copies = [copy_with(&[(1, 1), (2, 9), (7, 7)]), copy_with(&[(1, 1), (2, 2)])];
        let stores = copies.each_ref().map(|copy| LedgerStore::open(copy.path()).unwrap());
        let sources = PayloadSources::find(&held, &stores).unwrap();
        assert_eq!(
            Vec::from_iter(sources.found.iter().map(|(_, ids)| ids.clone())),
            [BTreeSet::from([1]), BTreeSet::from([2])]
        );
        assert_eq!(sources.missing, [3].into());
        sources.check_none_is_lost(&held).unwrap();

        held.insert(4, record(4, &[1]));
        let refused = PayloadSources::find(&held, &stores).unwrap().check_none_is_lost(&held).unwrap_err();
        assert!(refused.message().ends_with("such as 4"), "{refused}");
    }

    #[test]
    fn a_node_in_a_vm_refuses_to_lose_a_payload() {
        let copy = copy_with(&[(1, 1), (2, 9)]);
        let files = LedgerStore::open(copy.path()).unwrap().sealed(SealedKind::Payloads).unwrap();
        let mut held = HeldPayloads::from([(1, record(1, &[1])), (3, record(3, &[1, 2]))]);
        assert_eq!(check_stored(&*files, &held).unwrap(), BTreeSet::from([3]));

        held.insert(2, record(2, &[1]));
        let refused = check_stored(&*files, &held).unwrap_err();
        assert!(refused.message().ends_with("such as 2"), "{refused}");
    }

    #[test]
    fn an_unreadable_file_is_not_a_missing_one() {
        let copy = copy_with(&[]);
        let files = LedgerStore::open(copy.path()).unwrap().sealed(SealedKind::Payloads).unwrap();
        // Even root cannot follow a link to itself.
        let path = copy.path().join(SealedKind::Payloads.file_name(1));
        std::os::unix::fs::symlink(&path, &path).unwrap();
        let held = HeldPayloads::from([(1, record(1, &[1]))]);
        let error = intact_among(&*files, &BTreeSet::from([1]), &held).unwrap_err();
        assert!(error.to_string().starts_with("cannot read payloads/1.sealed"), "{error}");
    }
}
