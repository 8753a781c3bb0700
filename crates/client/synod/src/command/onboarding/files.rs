//! The two files that pass between organisations.

use std::collections::BTreeSet;
use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use synod_governance::entries::Address;
use synod_governance::{AddActor, AddNode};
use synod_types::{ActorId, Digest};

use crate::failure::Failure;

/// An organisation and its node.
#[derive(Serialize, Deserialize)]
pub struct Application {
    #[serde(default)]
    pub participant: bool,
    /// Where other nodes reach this one.
    pub peer_address: Address,
    pub organisation: AddActor,
    pub node: AddNode,
}

/// A network, and where its nodes are.
#[derive(Serialize, Deserialize)]
pub struct Invitation {
    pub network: Digest,
    /// The proposal that admits the invited organisation; `None` for founders.
    pub proposal: Option<u64>,
    /// In PEM.
    pub service_certificate: String,
    /// For founders the first one, otherwise the one before the proposal.
    pub constitution: String,
    #[serde(rename = "node")]
    pub nodes: Vec<InvitedNode>,
}

#[derive(Serialize, Deserialize)]
pub struct InvitedNode {
    pub slot: u64,
    /// The digest of its key.
    pub key: Digest,
    pub address: Address,
    /// `None` if the inviter does not know it.
    pub peer_address: Option<Address>,
}

impl Application {
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let hint = "use the unchanged file that synod network apply wrote";
        let application: Self = read(path, "application", hint)?;
        if application.organisation.certificate.actor_id() != Some(application.node.owner) {
            return Err(Failure::new(format!("the node in {} belongs to another organisation", path.display()), hint));
        }
        Ok(application)
    }

    pub fn text(&self) -> String {
        text("An application for a Synod network. It is public: send it to the founder, or to a member.", self)
    }

    pub const fn actor(&self) -> ActorId {
        self.node.owner
    }

    pub fn name(&self) -> &str {
        self.organisation.name.as_str()
    }

    /// The digest of the node's key.
    pub fn key(&self) -> Digest {
        synod_crypto::sha256(&[&self.node.public_key])
    }

    pub fn in_slot(&self, slot: u64) -> InvitedNode {
        InvitedNode {
            slot,
            key: self.key(),
            address: self.node.address.clone(),
            peer_address: Some(self.peer_address.clone()),
        }
    }
}

impl Invitation {
    pub fn read(path: &Path) -> Result<Self, Failure> {
        let hint = "use the unchanged file that synod network found or synod network invite wrote";
        let mut invitation: Self = read(path, "invitation", hint)?;
        invitation.constitution = invitation.constitution.replace("\r\n", "\n");
        let mut slots = BTreeSet::from([0]);
        match invitation.nodes.iter().find(|node| !slots.insert(node.slot)) {
            Some(node) => {
                Err(Failure::new(format!("{} has an invalid or repeated slot: {}", path.display(), node.slot), hint))
            }
            None => Ok(invitation),
        }
    }

    pub fn text(&self) -> String {
        text("An invitation to a Synod network. It has no secret. Use it with: synod network accept FILE", self)
    }
}

fn read<T: DeserializeOwned>(path: &Path, kind: &str, hint: &str) -> Result<T, Failure> {
    let text = synod_files::text(path, synod_files::LARGE_FILE_BYTES_MAX)?;
    toml::from_str(&text)
        .map_err(|error| Failure::new(format!("{} is not an {kind}: {}", path.display(), error.message()), hint))
}

fn text(comment: &str, value: &impl Serialize) -> String {
    format!("# {comment}\n{}", toml::to_string(value).expect("these files have a TOML form"))
}
