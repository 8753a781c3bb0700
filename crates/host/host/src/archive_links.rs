//! Finds archived files after the archive, or the node's directory around it, has moved.
//!
//! A link in the ledger's directory only remembers where its file was put. If the archive of `node.toml` has a file of that name, that
//! one counts. Otherwise the link stays, because an operator may begin a second archive when the first one is full.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;
use std::{fs, io, thread};

use synod_types::chunk::parse_file_name;

use crate::sync::{self, Fsync};

/// The place in `archive` of the file that `link` stands for. `None` if it is not a link, leads there already, or the archive lacks
/// the file. Never accesses the earlier archive, which may be gone.
pub fn moved_file(link: &Path, archive: &Path) -> Option<PathBuf> {
    let remembered = fs::read_link(link).ok()?;
    let configured = std::path::absolute(archive.join(link.file_name()?)).ok()?;
    // Without following links: if `archive` names the ledger's own directory, a link must not come to point at itself.
    let is_moved = configured != remembered && fs::symlink_metadata(&configured).is_ok_and(|file| file.is_file());
    is_moved.then_some(configured)
}

/// Points the links in `ledger` at the files that have moved to `archive`.
///
/// # Errors
/// If the ledger's directory is not writable.
pub fn follow_archive(ledger: &Path, archive: &Path) -> io::Result<()> {
    relink(ledger, &moved_files(ledger, archive))
}

/// Like [`follow_archive`], for a start. A node runs without its archive, so it does not wait long for one. The archiver follows later.
pub fn follow_archive_at_start(ledger: &Path, archive: &Path) -> io::Result<()> {
    let (found, moved) = mpsc::channel();
    let directories = (ledger.to_owned(), archive.to_owned());
    // This thread only reads, so it does no harm if it continues later.
    thread::Builder::new()
        .name("archive".into())
        .spawn(move || found.send(moved_files(&directories.0, &directories.1)))?;
    relink(ledger, &moved.recv_timeout(SEARCH_TIME_MAX).map_err(|_| io::Error::other("it does not respond"))?)
}

/// Each link with the new place of its file. An unreadable directory has none: the caller reports that when it opens the ledger.
fn moved_files(ledger: &Path, archive: &Path) -> Vec<(PathBuf, PathBuf)> {
    let entries = fs::read_dir(ledger).into_iter().flatten().flatten();
    let chunks = entries.filter(|entry| entry.file_name().to_str().and_then(parse_file_name).is_some());
    let links = chunks.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_symlink()));
    links.filter_map(|link| Some((link.path(), moved_file(&link.path(), archive)?))).collect()
}

fn relink(ledger: &Path, moved: &[(PathBuf, PathBuf)]) -> io::Result<()> {
    if moved.is_empty() {
        return Ok(());
    }
    for (link, file) in moved {
        replace_by_link(link, file)?;
    }
    tracing::info!(files = moved.len(), "the archive has moved; the ledger now links to its new place");
    sync::directory(ledger, Fsync::Always).map_err(io::Error::other)
}

/// Replaces `path` by a link to `target`, atomically.
pub fn replace_by_link(path: &Path, target: &Path) -> io::Result<()> {
    let link = path.with_added_extension(INCOMPLETE);
    // A crash may have left one.
    let _ = fs::remove_file(&link);
    symlink(std::path::absolute(target)?, &link)?;
    fs::rename(&link, path)
}

/// The extension of a file or link before it gets its name.
pub const INCOMPLETE: &str = "new";

/// How long a starting node looks for moved files: enough for a terabyte of them on a network file system.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(20);
