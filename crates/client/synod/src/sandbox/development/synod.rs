//! Runs Synod's development chain with the actors of the sandbox, and tells `synod contract` where it is.

use std::fs;

use alloy_primitives::B256;
use secp256k1::SecretKey;
use synod_client::Network;
use synod_crypto::Certificate;
use synod_development::{Options, Organisation};
use synod_worker::{ActorFacts, ActorKind};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::command::json_rpc::actor_of;
use crate::failure::{Failure, Hint};
use crate::local_network::NetworkDir;
use crate::local_network::development_url::PublishedUrl;
use crate::sandbox::accounts::{DEV_ACCOUNTS, FURTHER_KEYS};
use crate::sandbox::create::CHAIN_ID;

const DAMAGED: &str = "create a new network in another --dir";

/// The running chain, until this is dropped.
pub struct SynodChain {
    _url: PublishedUrl,
    _server: JoinSet<()>,
}

impl SynodChain {
    /// Serves a new chain on `listener`, whose address is `url`.
    pub fn start(listener: TcpListener, url: &str, dir: &NetworkDir, network: &Network) -> Result<Self, Failure> {
        let keys = DEV_ACCOUNTS.iter().map(|account| account.private_key).chain(FURTHER_KEYS).map(secret_key).collect();
        let options = Options { chain_id: CHAIN_ID, keys, organisations: organisations(dir, network)? };
        let server =
            synod_development::serve(listener, options).hint("this is a defect of synod sandbox: please report it")?;
        Ok(Self { _url: PublishedUrl::new(dir.path(), &network.service, url)?, _server: JoinSet::from_iter([server]) })
    }
}

/// The generated actors. The identity of the network file comes first, as `own` if it is none of them.
fn organisations(dir: &NetworkDir, network: &Network) -> Result<Vec<Organisation>, Failure> {
    let mut organisations = Vec::new();
    for (folder, kind) in [("participants", ActorKind::Participant), ("members", ActorKind::Member)] {
        for identity in dir.identities(folder) {
            let pem = fs::read_to_string(dir.path().join(format!("{identity}.crt"))).hint(DAMAGED)?;
            let id = Certificate::from_pem(&pem).hint(DAMAGED)?.actor_id();
            let name = identity.rsplit('/').next().unwrap_or_default().to_owned();
            organisations.push(Organisation { name, actor: ActorFacts { id, kind } });
        }
    }
    let id = actor_of(network)?;
    let own = match organisations.iter().position(|organisation| organisation.actor.id == id) {
        Some(place) => organisations.remove(place),
        None => Organisation { name: "own".into(), actor: ActorFacts { id, kind: ActorKind::Participant } },
    };
    organisations.insert(0, own);
    Ok(organisations)
}

fn secret_key(text: &str) -> SecretKey {
    let bytes: B256 = text.parse().expect("the published keys have 32 bytes");
    SecretKey::from_byte_array(bytes.0).expect("the published keys are valid")
}
