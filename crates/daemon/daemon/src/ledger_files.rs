//! Reads the files of a ledger: beside a node that may be running, or in a backup.
//!
//! [`locate`] finds the directory that a user means, and [`LedgerStore`] reads it, or a bucket in its place.

mod chunks;
mod deleted;
mod folder;
mod marks;
mod node_archive;
pub mod outlines;
mod pending;
pub mod rewrites;
mod store;
pub mod versions;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use synod_crypto::VerifyingKey;
use synod_enclave::{Outline, OutlineSource, StoredLedger, StoredSnapshots};
use synod_host::RecordReader;
use synod_ledger::{GovernancePublic, SealedBlock};
use synod_types::boundary::{EntryKind, LogRecord, SealedFiles};
use synod_types::chunk::{Scan, file_name};
use synod_types::limits::BLOCK_BYTES_MAX;
use synod_types::{Decode, LogIndex, NodeId};

pub use self::chunks::ChunkFile;
pub use self::deleted::DeletedPart;
pub use self::folder::{Folder, Listing, url_of};
pub use self::marks::Mark;
pub use self::pending::PendingDeletion;
pub use self::store::LedgerStore;
use crate::failure::{Failure, Hint, cannot_read};
use crate::ledger_origin;
use crate::node_dir::{LEDGER, NODE_CONFIG, NodeDir};

/// Where the files of a ledger are.
#[derive(Debug)]
pub struct Location {
    /// The ledger's directory.
    pub directory: PathBuf,
    /// The archive of its node, if that is a directory.
    pub archive: Option<PathBuf>,
    /// The archive of its node, if that is a bucket: its URL, and the directory of that node.
    pub bucket: Option<(String, PathBuf)>,
    /// The node whose directory was named, or contains the named one, or that has left the named ledger.
    pub node: Option<NodeDir>,
    /// The ledger that `node.toml` names, if `directory` is an earlier one of that node.
    pub superseded_by: Option<PathBuf>,
}

/// Finds the ledger that a user means by `path`. Every command that takes a ledger asks this function.
///
/// For the directory of a node or of its organisation, `node.toml` decides. Any other directory is a ledger, or has one in `ledger/`.
///
/// # Errors
/// If `path` is a node whose `node.toml` is unusable. A guess could select a stale ledger.
pub fn locate(path: &Path) -> Result<Location, Failure> {
    let node = NodeDir::find(path);
    if node.join(NODE_CONFIG).exists() {
        let config = node.config().hint("correct node.toml, or name the ledger's own directory")?;
        return Ok(Location {
            archive: config.archive_directory().map(Into::into),
            bucket: config.bucket().map(|url| (url.to_owned(), node.to_path_buf())),
            directory: config.directory,
            node: Some(node),
            superseded_by: None,
        });
    }
    let inner = path.join(LEDGER);
    let directory = if inner.is_dir() { inner } else { path.to_owned() };
    let node = enclosing_node(&directory).or_else(|| node_that_left(&directory));
    let (mut archive, mut superseded_by) = (None, None);
    if let Some(node) = &node
        && let Ok(config) = node.config()
    {
        if is_same_directory(&directory, &config.directory) {
            archive = config.archive_directory().map(Into::into);
        } else if is_same_directory(&directory, &node.join(LEDGER)) || synod_host::has_vote(&directory) {
            // Backups have no vote file, and may lie in a node's directory too.
            superseded_by = Some(config.directory);
        }
    }
    // A ledger on a volume of its own is not inside its node's directory.
    let owner = node.clone().or_else(|| Some(NodeDir::new(ledger_origin::read(&directory)?.node)));
    let bucket = owner.and_then(|owner| Some((owner.config().ok()?.bucket()?.to_owned(), owner.to_path_buf())));
    Ok(Location { directory, archive, bucket, node, superseded_by })
}

fn enclosing_node(directory: &Path) -> Option<NodeDir> {
    // `ledger` may be a link to a volume. But the parents of a path with `..` say nothing.
    let as_named = std::path::absolute(directory).ok().filter(|path| path.iter().all(|part| part != ".."));
    [as_named, directory.canonicalize().ok()].into_iter().flatten().find_map(|path| {
        let mut parents = path.ancestors().skip(1).take(DEPTH_IN_NODE_MAX);
        parents.find(|parent| parent.join(NODE_CONFIG).exists()).map(NodeDir::new)
    })
}

/// The node that has run with `directory`, and whose settings now name another one.
fn node_that_left(directory: &Path) -> Option<NodeDir> {
    let origin = ledger_origin::read(directory)?;
    if !is_same_directory(&origin.ledger, directory) {
        return None;
    }
    let node = NodeDir::new(origin.node);
    let current = node.config().ok()?.directory;
    (!is_same_directory(&current, directory)).then_some(node)
}

/// Whether both paths lead to one directory, through whatever links and mounts.
pub fn is_same_directory(one: &Path, other: &Path) -> bool {
    let id = |path: &Path| fs::metadata(path).map(|metadata| (metadata.dev(), metadata.ino()));
    matches!((id(one), id(other)), (Ok(one), Ok(other)) if one == other)
}

/// The chunk files of the ledger that `named` stands for, in order.
///
/// # Errors
/// As [`LedgerStore::open`] and [`LedgerStore::chunks`].
pub fn files(named: &Path) -> Result<Vec<ChunkFile>, Failure> {
    LedgerStore::open(named)?.chunks()
}

/// Reads the first record of the ledger in the directory `ledger`. The node may be running.
///
/// # Errors
/// If there is no record.
pub fn first_record(ledger: &Path) -> Result<LogRecord, Failure> {
    let path = ledger.join(file_name(LogIndex(1)));
    let hint = "use a node's directory whose ledger contains the genesis block";
    let mut bytes = Vec::new();
    let file = File::open(&path).map_err(cannot_read(&path, hint))?;
    file.take(FIRST_RECORD_BYTES_MAX).read_to_end(&mut bytes).map_err(cannot_read(&path, hint))?;
    let mut scan = Scan::new(Bytes::from(bytes)).hint(hint)?;
    let first = scan.next().ok_or_else(|| Failure::new(format!("{} contains no record", path.display()), hint))?;
    Ok(first.hint(hint)?.record)
}

/// The records of a ledger. The node may be running: an incomplete write ends them. A deleted part ends them with an error.
///
/// # Errors
/// If the directory is unreadable.
pub fn records(ledger: &Path) -> Result<impl Iterator<Item = io::Result<LogRecord>>, Failure> {
    Ok(chunks::records_from(&files(ledger)?, LogIndex(1)))
}

/// A ledger for a [`synod_enclave::LockedNode`]. The node may be running.
///
/// # Errors
/// If the directory is unreadable.
pub(crate) fn stored(ledger: &Path) -> Result<StoredLedger, Failure> {
    LedgerStore::open(ledger)?.stored()
}

pub(crate) fn outline_source(reader: RecordReader) -> OutlineSource {
    Arc::new(move |before, bytes_min| {
        let parts = reader.outline(before, bytes_min).map_err(io::Error::other)?;
        Ok(parts.map(|parts| Box::new(parts.map(|part| part.map_err(io::Error::other))) as Outline))
    })
}

/// The unverified blocks of the outline after the genesis block, up to the block with which the file of the record `last` begins.
pub(crate) fn outline_up_to(reader: &RecordReader, last: LogIndex) -> io::Result<Vec<LogRecord>> {
    let parts = reader.outline(last, 0).map_err(io::Error::other)?;
    let parts: Vec<_> = parts.into_iter().flatten().collect::<Result<_, _>>().map_err(io::Error::other)?;
    Ok(parts.into_iter().flatten().map(|record| record.danger_unchecked("the caller verifies it")).collect())
}

/// The entries of the shared snapshots among these `files`, newest first. A recovery can use no others.
///
/// # Errors
/// If they are unreadable.
pub fn shared_snapshots(files: Arc<dyn SealedFiles>) -> io::Result<Vec<LogIndex>> {
    let snapshots = StoredSnapshots::new(files);
    let mut shared = Vec::new();
    for index in snapshots.list()? {
        match snapshots.parts(index).next().transpose() {
            Ok(header) => {
                let header = header.map(|header| header.danger_unchecked("it is authenticated when it is opened"));
                shared.extend(header.is_some_and(|header| synod_node::is_shared(&header)).then_some(index));
            }
            // The node has removed it meanwhile, or it is damaged.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof | io::ErrorKind::InvalidData
                ) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(shared)
}

/// The node list of a ledger. `first` is that of its genesis block. The node may be running.
///
/// # Errors
/// If the ledger is unreadable.
pub fn node_keys(
    ledger: &Path,
    first: BTreeMap<NodeId, VerifyingKey>,
) -> Result<BTreeMap<NodeId, VerifyingKey>, Failure> {
    let mut nodes = first;
    let hint = "use the directory of an up-to-date node whose ledger and archive are readable";
    let (files, deleted) = LedgerStore::open(ledger)?.chunks_and_deleted()?;
    let first_kept = deleted.as_ref().map_or(LogIndex(1), |deleted| deleted.end);
    let outline = deleted.into_iter().flat_map(|deleted| deleted.blocks).map(Ok);
    for record in outline.chain(chunks::records_from(&files, first_kept)) {
        let record = record.hint(hint)?;
        if record.kind != EntryKind::Block {
            continue;
        }
        let block = SealedBlock::from_bytes(&record.payload).hint(hint)?;
        if block.header.kind.is_governance() {
            nodes = GovernancePublic::from_bytes(&block.public).hint(hint)?.nodes.unwrap_or(nodes);
        }
    }
    Ok(nodes)
}

/// The maximum read from a ledger's first file: its first record is a block of at most the largest size, with its
/// frame.
const FIRST_RECORD_BYTES_MAX: u64 = BLOCK_BYTES_MAX as u64 + (1 << 20);

/// How deep a ledger may lie in a node's directory to count as that node's, as in `node/volumes/fast/ledger`.
const DEPTH_IN_NODE_MAX: usize = 3;

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// An organisation whose node has these settings, and an earlier ledger at the default place.
    fn organisation(settings: &str) -> tempfile::TempDir {
        let home = tempfile::tempdir().unwrap();
        for directory in ["node/ledger", "node/backup", "volume/ledger", "archive"] {
            fs::create_dir_all(home.path().join(directory)).unwrap();
        }
        let network = synod_types::Digest::default();
        let settings = settings.replace("HOME", home.path().to_str().unwrap());
        let text = format!("\u{feff}network = '{network}'\nclient_address = 'a:1'\npeer_address = 'a:2'\n{settings}\n");
        fs::write(home.path().join("node/node.toml"), text.replace('\n', "\r\n")).unwrap();
        home
    }

    #[test]
    fn the_settings_decide_where_a_ledger_is() {
        for settings in ["directory = '../volume/ledger'", "directory = 'HOME/volume/ledger/'"] {
            let home = organisation(settings);
            for (named, ledger, is_superseded) in [
                ("", "volume/ledger", false),
                ("node", "volume/ledger", false),
                ("node/ledger/..", "volume/ledger", false),
                ("volume", "volume/ledger", false),
                ("node/../volume/ledger", "volume/ledger", false),
                ("node/backup", "node/backup", false),
                ("node/ledger", "node/ledger", true),
                ("volume/../node/ledger/.", "node/ledger", true),
            ] {
                let found = locate(&home.path().join(named)).unwrap();
                assert!(is_same_directory(&found.directory, &home.path().join(ledger)), "{named}: {found:?}");
                assert_eq!(found.superseded_by.is_some(), is_superseded, "{named}");
            }
        }
    }

    #[test]
    fn a_link_to_the_current_ledger_is_not_superseded() {
        let home = organisation("directory = '../volume/ledger'");
        let link = home.path().join("node/ledger");
        fs::remove_dir(&link).unwrap();
        symlink("../volume/ledger", &link).unwrap();
        let found = locate(&link).unwrap();
        assert!(found.node.is_some() && found.superseded_by.is_none(), "{found:?}");
    }

    #[test]
    fn invalid_settings_never_select_the_default_ledger() {
        let home = organisation("directroy = '../volume/ledger'");
        assert!(locate(home.path()).unwrap_err().message().contains("directroy"));
    }

    #[test]
    fn archived_files_are_found_where_the_settings_say() {
        let home = organisation("directory = 'ledger'\narchive = '../archive'");
        let [first, second, third] = [1, 2, 3].map(|index| file_name(LogIndex(index)));
        let ledger = home.path().join("node/ledger");
        fs::write(ledger.join(first), "a").unwrap();
        symlink(home.path().join("gone").join(&second), ledger.join(&second)).unwrap();
        fs::write(home.path().join("archive").join(second), "b").unwrap();
        fs::write(ledger.join(third), "c").unwrap();
        for named in [home.path(), &ledger] {
            let contents: Vec<_> = files(named).unwrap().iter().map(|file| file.read().unwrap()).collect();
            assert_eq!(contents.concat(), b"abc");
        }
    }

    #[test]
    fn the_platform_key_is_found_by_any_path_to_the_node() {
        let home = organisation("directory = 'ledger'");
        let key = home.path().join("platform.key");
        fs::write(&key, "").unwrap();
        symlink("../node", home.path().join("volume/link")).unwrap();
        for named in ["node", "node/.", "node/ledger/..", "volume/link"] {
            let found = crate::platform::key_file(&home.path().join(named)).unwrap();
            assert_eq!(found.canonicalize().unwrap(), key.canonicalize().unwrap(), "{named}");
        }
    }
}
