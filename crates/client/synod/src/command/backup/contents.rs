//! The list of what a backup should have besides the files in its generations. It lets a check without keys find losses.
//!
//! ```text
//! contents.txt    one line of JSON, and one with the SHA-256 of that line
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use serde::{Deserialize, Serialize};
use synod_crypto::sha256;
use synod_daemon::ledger_files::{Folder, Listing};
use synod_types::Digest;

use super::origin::Origin;
use super::target::Target;
use crate::failure::{Failure, cannot_read, unwritable};

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Contents {
    /// The last transaction of the copy's ledger.
    pub last: String,
    /// Whether the copy has got a constitution.
    pub has_constitution: bool,
    /// The sizes of the files with history that had no trailer on the node, by their numbers. Any other file without one is truncated.
    pub without_trailer: BTreeMap<u64, u64>,
    /// The payloads, by their IDs.
    pub payloads: BTreeMap<u64, Payload>,
    /// The names of the sealed files that the last backup has found damaged. The next one reads them again.
    #[serde(default)]
    pub damaged: BTreeSet<String>,
    /// Whose payloads the copy has.
    #[serde(default)]
    pub origin: Origin,
}

/// How far the backup of one payload has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Payload {
    /// The copy should have it. Any file of its name is from an interrupted backup, which may not have read it back.
    Wanted,
    /// The copy has this file, which may have been damaged on the node already.
    Copied(Fingerprint),
    /// The copy has this file, and the node has authenticated it.
    Checked(Fingerprint),
}

/// The size and the SHA-256 of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fingerprint {
    pub size: u64,
    digest: Digest,
}

/// What a copy has under the name of the list.
pub(super) enum StoredContents {
    /// Backups from before release 0.4.0 have no list, nor do copies of only the ledger.
    Absent,
    Damaged,
    Intact(Contents),
}

impl Contents {
    pub const FILE: &str = "contents.txt";

    pub fn read(folder: &Folder, listing: &Listing) -> io::Result<StoredContents> {
        let Some(bytes) = folder.read_listed(listing, Self::FILE)? else { return Ok(StoredContents::Absent) };
        Ok(Self::parse(&bytes).map_or(StoredContents::Damaged, StoredContents::Intact))
    }

    /// The list in `target`, if that is intact.
    pub fn intact_in(target: &Target) -> Result<Option<Self>, Failure> {
        let path = target.place().join(Self::FILE);
        let stored =
            Self::read(target.folder(), &target.listing()).map_err(cannot_read(&path, "run the command again"))?;
        match stored {
            StoredContents::Intact(contents) => Ok(Some(contents)),
            StoredContents::Absent | StoredContents::Damaged => Ok(None),
        }
    }

    /// Like [`Self::write`], with a failure for people.
    pub fn save(&self, target: &Target) -> Result<(), Failure> {
        let path = target.place().join(Self::FILE);
        self.write(target).map_err(unwritable(&path))?;
        Ok(())
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let (json, digest) = str::from_utf8(bytes).ok()?.split_once('\n')?;
        if digest.trim_end() != sha256(&[json.as_bytes()]).to_hex() {
            return None;
        }
        serde_json::from_str(json).ok()
    }

    pub fn write(&self, target: &Target) -> io::Result<()> {
        let json = serde_json::to_string(self).expect("the list has a JSON form");
        let digest = sha256(&[json.as_bytes()]).to_hex();
        target.write(Self::FILE, format!("{json}\n{digest}\n").into())
    }
}

impl Payload {
    /// That of the file in the copy, if one was stored.
    pub const fn fingerprint(self) -> Option<Fingerprint> {
        match self {
            Self::Wanted => None,
            Self::Copied(fingerprint) | Self::Checked(fingerprint) => Some(fingerprint),
        }
    }
}

impl Fingerprint {
    pub fn of(file: &[u8]) -> Self {
        Self { size: file.len() as u64, digest: sha256(&[file]) }
    }
}
