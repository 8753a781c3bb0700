//! The settings of a VM. Except for the operator's key and the credentials for a bucket, all files here are public or sealed.

use std::fmt;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::Path;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use synod_crypto::Certificate;
use synod_crypto::slot::slot_of;
use synod_host::NodeConfig;
use synod_types::NodeId;

use super::settings_files::{
    Files, NODE_FILES, OPERATOR_FILES, OWN_KEY, check_collateral, read_decrypted_files, write_files,
};
use crate::admission::Applicant;
use crate::failure::{Failure, unreadable};
use crate::node_dir::{NO_NETWORK, NodeDir, OPERATOR_KEY, REQUEST, SLOT_CERTIFICATE};

/// The settings of one VM.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The VM's network interface. Without one, and in a cloud, the VM uses DHCP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interface: Option<Interface>,
    /// The serial number of a disk that the operator declares to be new, although it may read as random bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blank_disk: Option<String>,
    /// `node.toml`. The VM ignores its paths.
    pub node: NodeConfig,
    /// What endorses the platform's key: see [`synod_tee::read_endorsements`].
    pub endorsements: String,
    /// Those of [`OPERATOR_FILES`] that exist.
    pub(super) operator_files: Files,
    /// Those of [`NODE_FILES`] that exist.
    pub(super) node_files: Files,
}

impl fmt::Debug for Settings {
    /// Omits the files, because they contain the operator's key and credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings").field("interface", &self.interface).field("node", &self.node).finish_non_exhaustive()
    }
}

/// The settings of the VM's network interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Interface {
    /// Its address.
    pub address: IpAddr,
    /// The number of bits that the addresses of its network have in common.
    pub prefix: u8,
    /// The router.
    pub gateway: IpAddr,
    /// The server that resolves the host names of peers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_server: Option<IpAddr>,
}

impl Settings {
    /// The settings of the node in the directory `node`.
    ///
    /// # Errors
    /// If the node has no key, or a file is unreadable.
    pub fn of_node(node: &Path, config: NodeConfig, interface: Interface) -> Result<Self, Failure> {
        super::archive::check(node, &config)?;
        let operator_files = read_decrypted_files(node, &OPERATOR_FILES)?;
        let node_files = read_decrypted_files(node, &NODE_FILES)?;
        if let Some(missing) = OWN_KEY.into_iter().find(|name| !node_files.contains_key(*name))
            && !NodeDir::new(node).creates_keys_at_start()
        {
            return Err(unreadable(&node.join(missing))(ErrorKind::NotFound.into()));
        }
        let path = crate::platform::endorsements_file(node)?;
        let endorsements =
            match (synod_files::text(&path, synod_files::SMALL_FILE_BYTES_MAX), synod_files::chain(&path)) {
                // Intel's collateral contains certificates too.
                (Ok(json), _) if json.trim_start().starts_with('{') => check_collateral(&path, &json).map(|()| json)?,
                (Ok(text), _) if text.trim().is_empty() => text,
                (_, chain) => chain?.iter().map(Certificate::to_pem).collect(),
            };
        Ok(Self {
            interface: Some(interface),
            blank_disk: None,
            node: config,
            endorsements,
            operator_files,
            node_files,
        })
    }

    /// Whether `new` may replace these settings: it belongs to the same network and slot, as far as these have one yet.
    pub fn is_same_node(&self, new: &Self) -> bool {
        // The operator's directory may not know of a network that the node has joined in its VM.
        let is_learned = new.node.network == NO_NETWORK && self.has_same_operator(new);
        (is_learned || [NO_NETWORK, new.node.network].contains(&self.node.network))
            && self.slot().zip(new.slot()).is_none_or(|(old, new)| old == new)
    }

    /// Like [`Self::is_same_node`], for a disk that no person has chosen. Needs the same operator's key, or the same name in a network.
    pub(super) fn is_certainly_same_node(&self, new: &Self) -> bool {
        let is_named = self.node.network != NO_NETWORK && self.shares(new, Self::name);
        self.is_same_node(new) && (is_named || self.has_same_operator(new))
    }

    fn has_same_operator(&self, new: &Self) -> bool {
        if self.shares(new, Self::operator_key) {
            return true;
        }
        // Earlier versions copied an encrypted key to the disk as it was. New settings have that key in PEM, and the first process of a
        // VM cannot compare the two. The node's name, owner and addresses then identify it.
        let has_encrypted_key = self.file(OPERATOR_KEY).is_some_and(|key| synod_files::is_encrypted(&key));
        has_encrypted_key && self.shares(new, |settings| settings.file(REQUEST))
    }

    fn shares<T: PartialEq>(&self, other: &Self, property: fn(&Self) -> Option<T>) -> bool {
        property(self).is_some_and(|value| property(other) == Some(value))
    }

    fn slot(&self) -> Option<NodeId> {
        slot_of(Certificate::from_pem(&self.text(SLOT_CERTIFICATE)?).ok()?.der()).ok()
    }

    fn name(&self) -> Option<String> {
        Some(toml::from_str::<Applicant>(&self.text(REQUEST)?).ok()?.name)
    }

    pub(super) fn operator_key(&self) -> Option<String> {
        self.text(OPERATOR_KEY)
    }

    fn text(&self, name: &str) -> Option<String> {
        synod_types::text::decode(&self.file(name)?).ok()
    }

    /// The content of a file. `None` if it is missing, or not base64.
    pub(super) fn file(&self, name: &str) -> Option<Vec<u8>> {
        BASE64_STANDARD.decode(self.node_files.get(name).or(self.operator_files.get(name))?).ok()
    }

    /// Writes all files to the node's directory in the VM.
    ///
    /// # Errors
    /// If a file is not base64, or the directory is not writable.
    pub fn write_files(&self, node: &Path) -> Result<(), Failure> {
        write_files(node, &OPERATOR_FILES, &self.operator_files)?;
        write_files(node, &NODE_FILES, &self.node_files)
    }
}
