//! Keeps the payloads of two organisations out of one copy. Either organisation could read those of the other, and would judge them by
//! its own list.

use serde::{Deserialize, Serialize};
use synod_types::{Digest, NodeId};

use super::contents::Contents;
use super::network::NetworkState;
use super::target::Target;
use crate::failure::Failure;

/// The node of a backup, as far as it is known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Origin {
    /// Its network, and the ID of its owner. Only a running network shows them.
    owner: Option<(Digest, String)>,
    slot: Option<NodeId>,
}

impl Origin {
    /// The node with this `slot`, in a network with this `state`.
    pub fn new(slot: Option<NodeId>, state: Option<&NetworkState>) -> Self {
        let owner = state.and_then(|state| Some((state.network, state.owner?.to_hex())));
        Self { owner, slot }
    }

    /// Fails if the copy in `target` belongs to another organisation, or may do so.
    pub fn check(&self, target: &Target) -> Result<(), Failure> {
        let Some(Contents { origin: recorded, .. }) = Contents::intact_in(target)? else { return Ok(()) };
        let place = target.place().display();
        let what = match (&recorded.owner, &self.owner, recorded.slot, self.slot) {
            // The comparison of the ledgers finds another network.
            (Some((network, owner)), Some((own_network, own)), ..) if network != own_network || owner == own => {
                return Ok(());
            }
            (Some((_, owner)), Some(_), ..) => format!("{place} is the backup of another organisation: {owner}"),
            (.., Some(slot), Some(own)) if slot != own => {
                format!("{place} is the backup of node {slot}, and nothing shows that node {own} has the same owner")
            }
            _ => return Ok(()),
        };
        Err(Failure::new(what, "the copy is unchanged; back this node up into a directory or prefix of its own"))
    }

    /// Adds what a `later` backup knows.
    pub fn update(&mut self, later: Self) {
        self.owner = later.owner.or_else(|| self.owner.take());
        self.slot = later.slot.or(self.slot);
    }
}
