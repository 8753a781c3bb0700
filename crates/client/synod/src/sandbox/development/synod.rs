//! Runs Synod's development chain with the actors of the sandbox, and tells `synod contract` where it is.

use std::fs;

use alloy_primitives::B256;
use hyper::HeaderMap;
use secp256k1::SecretKey;
use synod_client::Network;
use synod_crypto::Certificate;
use synod_development::{Options, Organisation, RunningChain};
use synod_gateway::Access;
use synod_worker::{ActorFacts, ActorKind};
use tokio::net::TcpListener;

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
    _server: RunningChain,
}

impl SynodChain {
    /// Serves a new chain on `listener`, whose address is `url`.
    pub fn start(
        listener: TcpListener,
        url: &str,
        dir: &NetworkDir,
        network: &Network,
        access: Access,
    ) -> Result<Self, Failure> {
        let keys = DEV_ACCOUNTS.iter().map(|account| account.private_key).chain(FURTHER_KEYS).map(secret_key).collect();
        let options = Options { chain_id: CHAIN_ID, keys, organisations: organisations(dir, network)? };
        let server = serve(listener, options, access)?;
        Ok(Self { _url: PublishedUrl::new(dir.path(), url)?, _server: server })
    }
}

fn serve(listener: TcpListener, options: Options, access: Access) -> Result<RunningChain, Failure> {
    let hint = "let the process start threads, and open files and sockets";
    let check_access = Box::new(move |headers: &HeaderMap| access.check(headers, "/").map(|(origin, _)| origin));
    synod_development::serve(listener.into_std().hint(hint)?, options, check_access).hint(hint)
}

/// The generated actors. The identity of the network file comes first, under the name `own` if the sandbox has not generated it.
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

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpStream;

    use synod_gateway::Origins;
    use synod_types::ActorId;

    use super::*;

    /// The response to a request with these `headers`. This blocks the test's only thread, so the chain must answer on its own.
    async fn response(origins: Origins, headers: &str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let actor = ActorFacts { id: ActorId([1; 32]), kind: ActorKind::Participant };
        let organisations = vec![Organisation { name: "own".into(), actor }];
        let options = Options { chain_id: CHAIN_ID, keys: vec![secret_key(FURTHER_KEYS[0])], organisations };
        let _chain = serve(listener, options, Access { origins, ..Access::default() }).unwrap();

        let body = r#"{"jsonrpc":"2.0","id":1,"method":"eth_chainId"}"#;
        let head = format!("POST / HTTP/1.1\r\n{headers}\r\nconnection: close\r\ncontent-length: {}", body.len());
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response
    }

    #[tokio::test]
    async fn hosts_and_pages_are_checked_as_at_the_gateway() {
        let page = "host: localhost\r\norigin: https://page.example";
        for (origins, headers, status, allows_pages) in [
            (Origins::Any, page, 200, true),
            (Origins::Any, "host: page.example", 403, false),
            (Origins::None, page, 403, false),
            (Origins::None, "host: 127.0.0.1", 200, false),
        ] {
            let response = response(origins, headers).await;
            assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{headers}: {response}");
            assert_eq!(response.contains("access-control-allow-origin: *"), allows_pages, "{headers}");
        }
    }
}
