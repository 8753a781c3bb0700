//! The steps of [`Host::open`](crate::Host::open), one by one and without a lasting effect, for `synod doctor`.
//!
//! Steps that take a `progress` call it after each access to the disk, so that the caller can tell a slow disk from a hung one.
//! Only [`write()`] writes, so only that step waits for a frozen file system.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::{Resource, getrlimit};
use synod_types::LogIndex;

use crate::archive::check_place;
use crate::archive_links::moved_file;
use crate::capacity::{Capacity, raise_file_limit};
use crate::disk_space::memory_reserve;
use crate::ledger::{CHUNK_BYTES_MAX, Ledger, LedgerError, doing, has_gap, is_locked};
use crate::sync::{self, Fsync};
use crate::{HostError, NodeConfig, address, memory, quarantine};

pub use crate::config_warnings::warnings;

/// Creates, syncs and removes a file in `directory`. Returns the median time of a sync.
///
/// # Errors
/// If one of these fails.
pub fn write(directory: &Path, progress: &dyn Fn()) -> Result<Duration, LedgerError> {
    // Containers have the same process IDs.
    let unique = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
    let path = directory.join(format!(".trial-{}-{unique}", std::process::id()));
    let mut file = File::create_new(&path).map_err(doing("write to", directory))?;
    let mut sync_once = || {
        progress();
        let begun = Instant::now();
        file.write_all(&[0; 4096]).map_err(doing("write to", directory))?;
        sync::data(&file, directory, Fsync::Always).map(|()| begun.elapsed())
    };
    let times: Result<Vec<_>, _> = (0..5).map(|_| sync_once()).collect();
    drop(file);
    let removed = fs::remove_file(&path).map_err(doing("remove", &path));
    let mut times = times?;
    removed?;
    progress();
    sync::directory(directory, Fsync::Always)?;
    times.sort();
    Ok(times[times.len() / 2])
}

/// Checks the quarantine and the files of the ledger. Returns the index of its next record, if it has records and they can be
/// checked: those of a running node change, and a start first completes an interrupted copy.
///
/// # Errors
/// With the error that would end a start.
pub fn open_ledger(config: &NodeConfig, progress: &dyn Fn()) -> Result<Option<LogIndex>, HostError> {
    let directory = &config.directory;
    quarantine::check(directory)?;
    if !directory.is_dir() {
        return Ok(None);
    }
    for entry in entries(directory)? {
        progress();
        let path = entry.path();
        if entry.file_type().is_ok_and(|kind| kind.is_file())
            && let Err(error) = File::open(&path)
            // A running node removes files.
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(doing("open", &path)(error).into());
        }
    }
    if is_locked(directory) || has_gap(directory) {
        return Ok(None);
    }
    match Ledger::inspect(directory, config.network, progress) {
        // A start follows the archive first.
        Err(LedgerError::ArchiveOffline { path, .. })
            if config.archive_directory().is_some_and(|archive| moved_file(&path, archive).is_some()) =>
        {
            Ok(None)
        }
        inspected => Ok(inspected?),
    }
}

/// Checks the place of the archive, and that the archived files are readable. Returns their number.
///
/// # Errors
/// If not.
pub fn open_archive(config: &NodeConfig, progress: &dyn Fn()) -> Result<usize, LedgerError> {
    if let Some(archive) = config.archive_directory() {
        check_place(&config.directory, archive).map_err(doing("use the archive", archive))?;
    }
    // A ledger that cannot be listed is not the archive's fault.
    let mut links = entries(&config.directory).unwrap_or_default();
    links.retain(|entry| entry.file_type().is_ok_and(|kind| kind.is_symlink()));
    links.retain(|entry| entry.file_name().to_str().and_then(synod_types::chunk::parse_file_name).is_some());
    for link in links.iter().map(fs::DirEntry::path) {
        progress();
        let moved = config.archive_directory().and_then(|archive| moved_file(&link, archive));
        let file: PathBuf = moved.or_else(|| fs::read_link(&link).ok()).unwrap_or(link);
        // The operator may have made the link, with a relative path.
        let file = if file.is_relative() { config.directory.join(file) } else { file };
        File::open(&file).map_err(doing("open the archived file", &file))?;
    }
    Ok(links.len())
}

fn entries(directory: &Path) -> Result<Vec<fs::DirEntry>, LedgerError> {
    fs::read_dir(directory).and_then(Iterator::collect).map_err(doing("list", directory))
}

/// Listens at `address`, until the result is dropped.
///
/// # Errors
/// With the error that would end a start.
pub fn listen(address: &str) -> Result<Vec<TcpListener>, HostError> {
    address::listen(address)
}

/// The limits that a node would have in place of this process.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// On open files.
    pub files: usize,
    /// The limit that `connections_max` needs, if the actual one is too low for it.
    pub files_needed: Option<usize>,
    /// On the size of a file in bytes, if it is too low for a file of the ledger.
    pub file_bytes: Option<u64>,
    /// On the address space in bytes, if there is one.
    pub address_bytes: Option<u64>,
    /// `None` if the system does not report it.
    pub memory: Option<Memory>,
}

/// The memory within the limits of the control groups, in MiB.
#[derive(Clone, Copy, Debug)]
pub struct Memory {
    /// The unused part.
    pub free_mib: u64,
    /// All of it.
    pub total_mib: u64,
    /// With less free, the node is low on memory.
    pub reserve_mib: u64,
}

/// Measures the limits. Raises the one on open files first, as a node does.
pub fn limits(config: &NodeConfig) -> Limits {
    let files = raise_file_limit();
    let is_short = Capacity::within(config, files).sessions.total_max < config.connections_max;
    let file_bytes = getrlimit(Resource::Fsize).current;
    Limits {
        files,
        files_needed: is_short.then(|| Capacity::files_needed(config)),
        file_bytes: file_bytes.filter(|bytes| *bytes < CHUNK_BYTES_MAX as u64),
        address_bytes: getrlimit(Resource::As).current,
        memory: memory::space().map(|space| Memory {
            free_mib: space.free >> 20,
            total_mib: space.total >> 20,
            reserve_mib: memory_reserve(config.memory_reserve_mib, space.total >> 20),
        }),
    }
}
