//! The initial content of a node's directory.
//!
//! ```text
//! slot.key slot.crt  the slot's key, sealed (see [`crate::platform`]), and its certificate
//! service.crt        the service's certificate
//! ledger/            the genesis block
//! ```

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use bytes::Bytes;
pub use synod_client::now;
use synod_crypto::x509::{NameRefused, Validity, applicant_certificate, node_certificate};
use synod_crypto::{Certificate, NodeKey, ServiceKey, VerifyingKey};
use synod_enclave::StoredLedger;
use synod_host::begin_ledger;
use synod_ledger::{GovernancePublic, SealedBlock};
use synod_tee::Platform;
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::chunk::{Scan, file_name};
use synod_types::limits::BLOCK_BYTES_MAX;
use synod_types::{Decode, LogIndex, NodeId};

use crate::command::ledger::files;
use crate::failure::{Failure, Hint, cannot_read};
use crate::platform::{KeyFile, SLOT_KEY_FILE};
use crate::sandbox::{Access, SERVICE_CERTIFICATE, write};

/// Writes the genesis block to `ledger`, if it is empty, and the service's certificate to the directory at `path`. The keys of the
/// network are on no disk: see [`crate::provision`].
///
/// # Errors
/// If a file is not writable.
pub fn write_network(
    path: &Path,
    ledger: &Path,
    service_certificate: &str,
    genesis: &LogRecord,
) -> Result<(), Failure> {
    let block = SealedBlock::from_bytes(&genesis.payload).expect("the genesis block was parsed before");
    begin_ledger(ledger, block.header.network, genesis).hint("choose another directory for the ledger")?;
    write(&path.join(SERVICE_CERTIFICATE), service_certificate.as_bytes(), Access::Public)
}

/// Writes a slot's key, sealed by `platform`, and its certificate to the directory at `path`.
///
/// # Errors
/// If a file is not writable.
pub fn write_slot(path: &Path, key: &NodeKey, certificate: &Certificate, platform: &Platform) -> Result<(), Failure> {
    write_key(path, SLOT_KEY_FILE, &key.expose_pem(), platform)?;
    write(&path.join(SLOT_CERTIFICATE), certificate.to_pem().as_bytes(), Access::Public)
}

/// The certificate of a slot, with the DNS names and addresses for clients.
///
/// # Errors
/// If a name is invalid.
pub fn slot_certificate(
    service: &ServiceKey,
    id: NodeId,
    key: &NodeKey,
    names: &[String],
) -> Result<Certificate, Failure> {
    named(node_certificate(service, id, key.verifying_key(), names, Validity::endless(now())))
}

/// The certificate of a slot's key, until the node gets one from the service at its start.
///
/// # Errors
/// If a name is invalid.
pub fn provisional_certificate(key: &NodeKey, names: &[String]) -> Result<Certificate, Failure> {
    named(applicant_certificate(key, names, Validity::endless(now())))
}

/// Reads the one certificate that a file stands for.
///
/// # Errors
/// With `hint`, if the file is unusable.
pub fn read_certificate(path: &Path, hint: &str) -> Result<Certificate, Failure> {
    synod_files::certificate(path).hint(hint)
}

/// Adds the hint for names that a certificate cannot contain.
fn named(certificate: Result<Certificate, NameRefused>) -> Result<Certificate, Failure> {
    certificate.map_err(|refused| Failure::new(refused, "use DNS names or IP addresses for the client addresses"))
}

fn write_key(dir: &Path, (file, name): KeyFile, pem: &str, platform: &Platform) -> Result<(), Failure> {
    write(&dir.join(file), &platform.seal(name, pem.as_bytes()), Access::Secret)
}

/// The file of a slot's certificate.
pub const SLOT_CERTIFICATE: &str = "slot.crt";

/// The file of the certificate for a slot's next key.
pub const NEXT_SLOT_CERTIFICATE: &str = "slot.crt.next";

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

/// The validity of certificates of a sandbox's actors and of `synod identity new`, in days: ten years.
pub const VALID_DAYS: u32 = 3_650;

/// The maximum read from a ledger's first file: its first record is a block of at most the largest size, with its
/// frame.
const FIRST_RECORD_BYTES_MAX: u64 = BLOCK_BYTES_MAX as u64 + (1 << 20);

/// The records of a ledger. The node may be running: an incomplete write ends them.
///
/// # Errors
/// If the directory is unreadable.
pub fn records(ledger: &Path) -> Result<impl Iterator<Item = io::Result<LogRecord>>, Failure> {
    Ok(records_in(files(ledger)?))
}

/// A ledger for a [`synod_enclave::LockedNode`]. The node may be running.
///
/// # Errors
/// If the directory is unreadable.
pub fn stored(ledger: &Path) -> Result<StoredLedger, Failure> {
    let files = files(ledger)?;
    Ok(StoredLedger::of(move || records_in(files.clone())))
}

fn records_in(files: Vec<(PathBuf, u64)>) -> impl Iterator<Item = io::Result<LogRecord>> {
    let read = |(path, _): (PathBuf, u64)| {
        let scan = std::fs::read(&path).and_then(|bytes| Scan::new(Bytes::from(bytes)).map_err(io::Error::other));
        let (scan, refused) = match scan {
            Ok(scan) => (Some(scan), None),
            Err(error) => (None, Some(Err(naming_file(&path, &error)))),
        };
        scan.into_iter().flatten().map_while(|placed| Some(Ok(placed.ok()?.record))).chain(refused)
    };
    files.into_iter().flat_map(read)
}

/// The error with the name of the ledger's file, and its place in the archive if it is there.
fn naming_file(path: &Path, error: &io::Error) -> io::Error {
    let archived = std::fs::read_link(path).map(|target| format!(", which was archived as {}", target.display()));
    io::Error::new(error.kind(), format!("cannot read {}{}: {error}", path.display(), archived.unwrap_or_default()))
}

/// The node list of a ledger. `first` is that of its genesis block. The node may be running.
///
/// # Errors
/// If the ledger is unreadable.
pub fn node_keys(
    ledger: &Path,
    first: BTreeMap<NodeId, VerifyingKey>,
) -> Result<BTreeMap<NodeId, VerifyingKey>, Failure> {
    let (mut nodes, hint) = (first, "use the directory of an up-to-date node whose ledger and archive are readable");
    for record in records(ledger)? {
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
