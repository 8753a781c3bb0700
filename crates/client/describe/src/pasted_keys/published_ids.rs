//! The IDs that a network's governance has published.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use synod_client::Request;
use synod_client::governance::{Governance, GovernanceError, Which};
use synod_governance::document::Document;
use synod_governance::view::ConstitutionView;
use synod_types::{ActorId, TxId};

/// The values of 64 hexadecimal digits in the constitution and in the summaries of proposals. They are no secret.
///
/// So the set has the current actors, those that have left, and those whose admission is proposed. It only grows.
/// One node's answer suffices, because a lying node would have to know a key to list it.
#[derive(Default)]
pub struct PublishedIds(Mutex<Seen>);

#[derive(Default)]
struct Seen {
    ids: BTreeSet<ActorId>,
    /// The last proposal whose IDs are in the set.
    last_proposal: u64,
}

impl PublishedIds {
    /// Whether all of `ids` are published. It reads only as much of the network as it needs, and sends none of them.
    ///
    /// # Errors
    /// If no node responds, or a node refuses.
    pub async fn contain(&self, governance: &Governance, ids: &[ActorId]) -> Result<bool, GovernanceError> {
        if self.have_seen(ids) {
            return Ok(true);
        }
        // Any state will do for a first look, so reads with IDs keep working without a leader.
        let request = Request { at_least: Some(TxId::default()), ..Request::get("/gov/constitution") };
        let response = governance.client().send(request).await?;
        if let Ok(view) = serde_json::from_slice::<ConstitutionView>(&response.body) {
            self.add_constitution(&view.toml);
        }
        if !self.have_seen(ids) {
            self.update(governance).await?;
        }
        Ok(self.have_seen(ids))
    }

    /// All IDs that are published now.
    ///
    /// # Errors
    /// If no node responds, or a node refuses.
    pub async fn list(&self, governance: &Governance) -> Result<BTreeSet<ActorId>, GovernanceError> {
        self.update(governance).await?;
        Ok(self.seen().ids.clone())
    }

    async fn update(&self, governance: &Governance) -> Result<(), GovernanceError> {
        let constitution = governance.constitution().await?.view;
        self.add_constitution(&constitution.toml);
        for _ in 0..PROPOSAL_PAGES_MAX {
            let after = self.seen().last_proposal;
            let page = governance.proposals(Which::All, after).await?.view;
            let mut seen = self.seen();
            for proposal in &page.proposals {
                seen.ids.extend(proposal.summary.iter().flat_map(|line| ids_in(line)));
                seen.last_proposal = seen.last_proposal.max(proposal.id);
            }
            let Some(next) = page.next else { break };
            seen.last_proposal = seen.last_proposal.max(next);
        }
        Ok(())
    }

    fn add_constitution(&self, toml: &str) {
        let document = Document::parse(toml);
        let mut seen = self.seen();
        seen.ids.extend(ids_in(toml));
        // The text lacks the digest of a key that has inherited an ID, but commands accept it for that actor.
        if let Ok(document) = document {
            seen.ids.extend(document.constitution().inherited_ids.keys());
        }
    }

    /// Whether earlier lookups have found all of `ids`.
    pub fn have_seen(&self, ids: &[ActorId]) -> bool {
        let seen = self.seen();
        // Zero is no private key, so a node may explain what is wrong with it.
        ids.iter().all(|id| *id == ActorId::default() || seen.ids.contains(id))
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn ids_in(text: &str) -> impl Iterator<Item = ActorId> {
    text.split(|c: char| !c.is_ascii_hexdigit()).filter_map(ActorId::from_hex)
}

/// The most pages of proposals in one search for a published ID. They hold 100,000 proposals, and a lying node could send pages for ever.
const PROPOSAL_PAGES_MAX: usize = 100;
