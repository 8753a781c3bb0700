//! Saves the constitution in force with a backup, for `synod recover approve --constitution`. The ledger has it only in encrypted form.

use std::fs;
use std::path::Path;

use synod_daemon::ledger_files::{Folder, url_of};
use synod_governance::Constitution;
use synod_worker::AdapterKit;

use super::target::Target;
use crate::failure::{Failure, Hint, cannot_read, unwritable};
use crate::founding::read_expected;

/// Saves the `text` of a constitution, unless the copy has it.
pub(super) fn save(text: &str, target: &Target) -> Result<(), Failure> {
    let path = target.place().join(FILE);
    if target.read(FILE).map_err(cannot_read(&path, "run the command again"))?.is_none_or(|saved| saved != text) {
        target.write(FILE, text.to_owned().into()).map_err(unwritable(&path))?;
    }
    Ok(())
}

/// Reads a saved constitution: a file, or an object in a bucket.
///
/// # Errors
/// If it is missing, unreadable or invalid.
pub fn read_saved(place: &Path, kits: &[AdapterKit]) -> Result<Constitution, Failure> {
    let Some((url, name)) = url_of(place).and_then(|url| url.rsplit_once('/')) else {
        return read_expected(place, None, kits).map_err(|refused| refused.into_failure(place));
    };
    let folder = Folder::open(Path::new(url))?;
    let read = folder.list().and_then(|listing| folder.read_listed(&listing, name));
    let Some(text) = read.map_err(cannot_read(place, Folder::BUCKET_HINT))? else {
        let hint = format!("add /{FILE} to the URL of your backup; it has that file only if the network has answered");
        return Err(Failure::new(format!("there is no {}", place.display()), hint));
    };
    // A document may name other files beside it. An empty directory has none.
    let directory = tempfile::tempdir().hint("set TMPDIR to a writable directory")?;
    let file = directory.path().join(FILE);
    fs::write(&file, text).map_err(unwritable(&file))?;
    read_expected(&file, None, kits).map_err(|refused| refused.into_failure(place))
}

pub(super) const FILE: &str = "constitution.toml";
