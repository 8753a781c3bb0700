//! Writes chunk files so that a bucket always has an intact content of each. [`rewrites`] describes the steps.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;
use synod_daemon::ledger_files::rewrites;
use synod_types::chunk::Scan;

use super::target::Target;

/// Creates or replaces a chunk file. The caller must [finish interrupted writes](finish_interrupted) first.
pub(super) fn write(target: &Target, name: &str, bytes: Bytes) -> io::Result<()> {
    if !target.is_bucket() {
        return target.write(name, bytes);
    }
    let exists = target.listing().contains_key(name);
    if exists {
        target.write(&rewrites::spare(name), bytes.clone())?;
    }
    target.write(&rewrites::marker(name), Bytes::from_static(MARKER_TEXT))?;
    target.write(name, bytes)?;
    remove_marker_and_spare(target, name)
}

/// Completes or undoes the writes of earlier backups. Readers see the same ledger before and after each step.
pub(super) fn finish_interrupted(target: &Target) -> io::Result<()> {
    let interrupted: BTreeSet<String> =
        target.listing().keys().filter_map(|name| rewrites::file_of(name)).map(str::to_owned).collect();
    for name in interrupted {
        let is_marked = target.listing().contains_key(&rewrites::marker(&name));
        if is_marked {
            restore_from_spare(target, &name)?;
        }
        remove_marker_and_spare(target, &name)?;
    }
    Ok(())
}

/// Without a spare, the file was new, and is removed. The backup copies its records again.
fn restore_from_spare(target: &Target, name: &str) -> io::Result<()> {
    let spare = rewrites::spare(name);
    let Some(bytes) = target.read(&spare)? else { return remove_if_listed(target, name) };
    let damaged = |damage| io::Error::other(format!("{spare} is {damage}"));
    for record in Scan::new(bytes.clone()).map_err(damaged)? {
        record.map_err(damaged)?;
    }
    target.write(name, bytes)
}

/// The marker goes first, because a marker without a spare would hide the file.
fn remove_marker_and_spare(target: &Target, name: &str) -> io::Result<()> {
    remove_if_listed(target, &rewrites::marker(name))?;
    remove_if_listed(target, &rewrites::spare(name))
}

fn remove_if_listed(target: &Target, name: &str) -> io::Result<()> {
    let is_listed = target.listing().contains_key(name);
    if is_listed { target.remove(name) } else { Ok(()) }
}

/// For an operator who finds a marker. Readers use only its name.
const MARKER_TEXT: &[u8] = b"a backup has not verified this chunk file yet\n";
