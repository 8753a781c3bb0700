//! The names of the network and its actors, which the header of every page needs.
//!
//! They only label pages. What a member votes on is described with the constitution on which all nodes agree.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::Deserialize;
use synod_client::Client;
use synod_client::governance::Governance;
use synod_crypto::Certificate;
use synod_governance::{AddActor, Constitution};
use synod_types::ActorId;
use tokio::time::{Instant, timeout};

use crate::constitution::InForce;

/// The names in a constitution. The default has none.
#[derive(Default)]
pub(crate) struct Roster {
    pub network: String,
    names: BTreeMap<ActorId, String>,
    /// The actors' ids by the digests of their keys.
    ids: BTreeMap<ActorId, ActorId>,
    /// The auditors of the Ethereum adapter.
    auditors: BTreeSet<ActorId>,
}

/// The latest roster, and when the console last asked for it.
#[derive(Default)]
pub(crate) struct RosterCache(Mutex<Option<(Instant, Arc<Roster>)>>);

impl Roster {
    fn of(constitution: &Constitution) -> Self {
        #[derive(Default, Deserialize)]
        struct Settings {
            auditors: Vec<String>,
        }
        let adapter = constitution.adapters.iter().find(|adapter| adapter.name.as_str() == "evm");
        let settings: Settings =
            adapter.and_then(|adapter| serde_json::from_slice(&adapter.settings).ok()).unwrap_or_default();
        let key_and_id = |actor: &AddActor| Some((actor.certificate.actor_id()?, constitution.id_of(actor)?));
        Self {
            ids: constitution.actors.iter().filter_map(|(_, actor)| key_and_id(actor)).collect(),
            network: constitution.network.name.as_str().to_owned(),
            names: constitution.names().into_iter().map(|(id, name)| (id, name.to_owned())).collect(),
            auditors: settings.auditors.iter().filter_map(|id| ActorId::from_hex(id)).collect(),
        }
    }

    /// The name of the organisation for which `client` acts. While that is unknown, the name in its leaf certificate.
    pub fn organisation(&self, client: &Client) -> String {
        let chain = chain(client);
        let name = self.actor(&chain).and_then(|id| self.names.get(&id)).map(String::as_str);
        name.or_else(|| chain.first()?.common_name()).unwrap_or_default().to_owned()
    }

    pub fn is_auditor(&self, client: &Client) -> bool {
        self.actor(&chain(client)).is_some_and(|id| self.auditors.contains(&id))
    }

    /// The actor that a chain of certificates authenticates: the one nearest to the leaf.
    fn actor(&self, chain: &[Certificate]) -> Option<ActorId> {
        chain.iter().find_map(|certificate| self.ids.get(&certificate.actor_id()).copied())
    }
}

impl RosterCache {
    pub fn get(&self) -> Arc<Roster> {
        self.lock().as_ref().map(|(_, roster)| Arc::clone(roster)).unwrap_or_default()
    }

    /// Reads the constitution, unless the roster is recent. If no node responds, the earlier roster stays.
    pub async fn refresh(&self, client: &Client) {
        if let Some((asked, _)) = &mut *self.lock() {
            if asked.elapsed() < AGE_MAX {
                return;
            }
            // Other pages need not wait for the same response.
            *asked = Instant::now();
        }
        if let Ok(Ok(answer)) = timeout(WAIT_MAX, Governance::on(client).constitution()).await
            && let Ok(InForce { constitution, .. }) = InForce::parse(&answer.view)
        {
            *self.lock() = Some((Instant::now(), Arc::new(Roster::of(&constitution))));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<(Instant, Arc<Roster>)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The certificates of `client`, leaf first.
fn chain(client: &Client) -> Vec<Certificate> {
    let identity = client.identity();
    identity.certificates().iter().filter_map(|der| Certificate::from_der(der.to_vec()).ok()).collect()
}

/// How long the console keeps the names of actors. Only a vote changes them.
const AGE_MAX: Duration = Duration::from_secs(10);

/// How long a page waits for the names of actors. Without a leader they never arrive, and the page Now matters most then.
const WAIT_MAX: Duration = Duration::from_secs(2);
