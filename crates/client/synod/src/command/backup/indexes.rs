//! Lets a recovery find the governance blocks of a backup without reading all its files.

use std::collections::BTreeSet;
use std::io;

use synod_daemon::ledger_files::outlines;
use synod_host::{Archive, RecordReader};

use super::copy::Chunk;
use super::refusals::describe;
use super::target::Target;

/// Completes the indexes of a directory, or the outlines of a bucket. Both are only caches, so a failure is a warning.
pub(super) fn store(target: &Target) {
    let stored = match target.is_bucket() {
        true => store_outlines(target),
        false => store_indexes(target),
    };
    if let Err(error) = stored {
        eprintln!("warning: cannot index the copy: {error}");
    }
}

fn store_indexes(target: &Target) -> io::Result<()> {
    // The archive of a backup is empty, but knows the deleted part.
    let archive = Archive::of_directory(target.place(), None)?;
    RecordReader::Directory(target.place().into()).with_archive(archive).store_indexes().map_err(io::Error::other)
}

/// A backup writes each outline with its chunk file. They are missing only if a tool has uploaded a directory.
fn store_outlines(target: &Target) -> io::Result<()> {
    // The listing also has the objects of any backup below this one's prefix.
    let is_outline =
        |name: &&String| name.starts_with("ledger_") && !name.contains('/') && name.ends_with(outlines::SUFFIX);
    let mut outdated: BTreeSet<String> = target.listing().keys().filter(is_outline).cloned().collect();
    for file in target.chunks() {
        let name = outlines::name(file.first_index, file.size);
        if !outdated.remove(&name) {
            let damaged = |why| io::Error::other(describe(&file.path, &why));
            let chunk = Chunk::parse(file.read()?).map_err(damaged)?;
            target.write(&name, outlines::encode(&chunk.records).into())?;
        }
    }
    outdated.iter().try_for_each(|name| target.remove(name))
}
