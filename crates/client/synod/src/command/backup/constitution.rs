//! Saves the constitution in force with a backup, for `synod recover approve --constitution`.
//!
//! The ledger has it only in encrypted form. So the command asks the running network, as a client.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use synod_client::governance::Governance;
use synod_client::{Client, ClientOptions, NETWORK_FILE, Network};
use synod_daemon::ledger_files::{Folder, locate, url_of};
use synod_governance::Constitution;
use synod_types::Digest;
use synod_worker::AdapterKit;
use tokio::time::timeout;

use super::target::Target;
use crate::cli::BackupArgs;
use crate::failure::{Failure, Hint, cannot_read, unwritable};
use crate::founding::read_expected;
use crate::runtime::wait_for;

/// What a backup has done with the constitution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SavedConstitution {
    /// The copy has the one in force.
    Current,
    /// The user does not want it, or has no network file with which to ask.
    NotAsked,
    /// The request has failed. The copy keeps any earlier one.
    Unavailable,
}

/// Saves the constitution of the `network` to which the node in the directory `node` belongs.
pub(super) fn save(
    args: &BackupArgs,
    node: &Path,
    network: Digest,
    target: &Target,
) -> Result<SavedConstitution, Failure> {
    if args.ledger_only || args.without_constitution {
        return Ok(SavedConstitution::NotAsked);
    }
    let has_earlier = target.listing().contains_key(FILE);
    let result = if has_earlier { "the copy keeps its earlier constitution" } else { "the copy has no constitution" };
    let Some(network_file) = args.network.clone().or_else(|| network_file_beside(node)) else {
        eprintln!("warning: {result}, because there is no network file with which to ask for it");
        eprintln!(
            "hint: set --nodes; or save the output of synod constitution show yourself, and add --without-constitution"
        );
        return Ok(SavedConstitution::NotAsked);
    };
    let text = match wait_for(fetch(&network_file, args.identity.as_deref(), network)) {
        Ok(text) => text,
        Err(failure) => {
            eprintln!("warning: {result}: {}\nhint: {}", failure.message(), failure.hint());
            return Ok(SavedConstitution::Unavailable);
        }
    };
    let path = target.place().join(FILE);
    if target.read(FILE).map_err(cannot_read(&path, "run the command again"))?.is_none_or(|saved| saved != text) {
        target.write(FILE, text.into()).map_err(unwritable(&path))?;
    }
    Ok(SavedConstitution::Current)
}

fn network_file_beside(node: &Path) -> Option<PathBuf> {
    Some(locate(node).ok()?.node?.join("..").join(NETWORK_FILE)).filter(|file| file.exists())
}

async fn fetch(network_file: &Path, identity: Option<&Path>, network: Digest) -> Result<String, Failure> {
    let client = Client::with_options(Network::load_as(network_file, identity)?, ClientOptions::default())?;
    let no_response = || {
        let hint = "start the nodes, or check the addresses and the identity in the network file";
        Failure::new(format!("no node in {} responds", network_file.display()), hint)
    };
    let ask = async {
        // A request for the constitution would wait for stopped nodes to return.
        if client.statuses().await.iter().all(|(_, status)| status.is_err()) {
            return Err(no_response());
        }
        Ok(Governance::new(&client).constitution().await?.view)
    };
    let view = timeout(RESPONSE_TIME_MAX, ask).await.map_err(|_| no_response())??;
    if view.network != network.to_hex() {
        return Err(Failure::new("the network file is for another network than the node", "set --nodes"));
    }
    Ok(view.toml)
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

const FILE: &str = "constitution.toml";

/// How long a backup waits for the constitution. That covers an election, and the backup may be the rescue of a network without a leader.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(10);
