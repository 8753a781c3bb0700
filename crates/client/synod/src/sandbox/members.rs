//! The Ethereum URLs of the first members, at which a user sees the network as other organisations.

use std::net::Ipv4Addr;

use synod_client::Network;
use synod_gateway::{Access, Gateway};

use crate::failure::Failure;
use crate::local_network::NetworkDir;

/// The most members with a URL: enough for a counterparty, a rival and a regulator. `synod gateway --identity` serves others.
const MEMBER_URLS_MAX: usize = 3;

/// The Ethereum URL of a member.
pub struct MemberUrl {
    /// Such as `member-2`.
    pub name: String,
    pub url: String,
}

impl MemberUrl {
    /// The name of its environment variable, such as `SYNOD_MEMBER_2_URL`.
    pub fn variable(&self) -> String {
        format!("SYNOD_{}_URL", self.name.to_ascii_uppercase().replace('-', "_"))
    }
}

/// Opens a gateway on a free port for each of the first members. It contacts no node before its first request.
///
/// # Errors
/// If there is no free port.
pub async fn gateways(dir: &NetworkDir, access: &Access) -> Result<Vec<(MemberUrl, Gateway)>, Failure> {
    let mut gateways = Vec::new();
    for name in names(dir) {
        // Users may have removed or replaced the key.
        let Ok(network) = Network::load_as(dir.path(), Some(&dir.path().join("members").join(&name))) else { continue };
        let gateway = Gateway::bind((Ipv4Addr::LOCALHOST, 0).into(), network, access.clone()).await?;
        gateways.push((MemberUrl { name, url: gateway.url() }, gateway.with_api(synod_gateway::ApiPart::ALL)));
    }
    Ok(gateways)
}

/// The members' URLs at a server that needs no gateways. `url_of` returns the URL for a name.
pub fn urls(dir: &NetworkDir, url_of: impl Fn(&str) -> Option<String>) -> Vec<MemberUrl> {
    names(dir).into_iter().filter_map(|name| Some(MemberUrl { url: url_of(&name)?, name })).collect()
}

/// A sandbox with the key of a real organisation lends no other identity.
fn names(dir: &NetworkDir) -> Vec<String> {
    let count = if dir.has_generated_identity() { dir.identities("members").len() } else { 0 };
    (1..=count.min(MEMBER_URLS_MAX)).map(|number| format!("member-{number}")).collect()
}
