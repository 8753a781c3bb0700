//! Nodes and their addresses.

use std::sync::LazyLock;

// For parsing addresses only; `core` has no sockets.
use core::net::IpAddr;

use synod_crypto::{VerifyingKey, sha256};
use synod_types::{ActorId, Digest};

use crate::entries::NodeClaims;
use crate::format::bounded::{Blob, Name};
use crate::format::macros::{record, tagged};
use crate::format::text::text_forms;
use crate::limits::PUBLIC_KEY_BYTES_MAX;

record! {
    /// A node in the node list.
    pub struct NodeEntry {
        /// The display name, unique among nodes.
        pub name: Name,
        /// The owner.
        pub owner: ActorId,
        /// The key that signs the node's blocks and authenticates it to peers: SubjectPublicKeyInfo, DER.
        pub public_key: Blob<PUBLIC_KEY_BYTES_MAX>,
        /// The node's address.
        pub address: Address,
        /// Its role, which never changes.
        #[serde(default, skip_serializing_if = "NodeRole::is_voter")]
        pub role: NodeRole,
        /// What the node ran when members admitted it, as its evidence proved.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub claims: Option<NodeClaims>,
    }
}

tagged! {
    /// The part that a node takes in consensus.
    #[derive(Copy, Default)]
    pub enum NodeRole {
        /// Counts in quorums, and may lead.
        #[default]
        0 => Voter,
        /// Executes every block again. It never votes, and counts in no quorum.
        1 => Validator,
    }
}

impl NodeRole {
    /// Whether this is [`Self::Voter`].
    pub fn is_voter(&self) -> bool {
        *self == Self::Voter
    }
}

impl NodeEntry {
    /// Whether the slot has no usable key. Its node gets no session keys and counts as offline, until members give it a new key.
    pub fn is_suspended(&self) -> bool {
        static ENCODED: LazyLock<Vec<u8>> = LazyLock::new(|| suspended_key().to_spki_der());
        self.public_key[..] == ENCODED[..]
    }

    /// Whether the node can contribute to a quorum.
    pub fn is_active_voter(&self) -> bool {
        self.role.is_voter() && !self.is_suspended()
    }

    /// Whether the node keeps its key across a restart. Nodes without evidence are assumed to.
    pub fn seals_keys(&self) -> bool {
        self.claims.as_ref().is_none_or(|claims| claims.tee().seals_keys())
    }

    /// This entry after a suspension.
    pub(crate) fn suspended(self) -> Self {
        Self { public_key: Blob::new(suspended_key().to_spki_der()).expect("a key on P-256 fits"), ..self }
    }
}

/// The key of suspended nodes. Its x-coordinate is SHA-256 of "synod suspended node", so its private key is unknown. Code that
/// knows nothing of suspensions therefore refuses the node too.
pub fn suspended_key() -> VerifyingKey {
    const Y: &str = "76a2eba0f4ed5cf5c6af8c6b298f677da80ac89b42c32a36763f4c1e1429323a";
    let (x, y) = (sha256(&[b"synod suspended node"]), Digest::from_hex(Y).expect("64 digits"));
    VerifyingKey::from_point(&[&[4][..], &x.0, &y.0].concat()).expect("the point is on the curve")
}

/// A node's address: `name:port` or `address:port`, such as `vn1.example.org:7001`, `10.0.0.7:7001`, `[::1]:7001`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Address(String);

/// A text that is not an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an address is a lower-case DNS name or an IP address, a colon, and a port, such as vn1.example.org:7001")]
pub struct AddressRefused;

impl Address {
    /// Parses an address.
    ///
    /// # Errors
    /// If the text is malformed. Each address has one valid spelling, so IP addresses must be in their usual form.
    pub fn new(text: impl Into<String>) -> Result<Self, AddressRefused> {
        let text = text.into();
        let (host, port) = text.rsplit_once(':').ok_or(AddressRefused)?;
        let is_port = port.parse::<u16>().is_ok() && !port.starts_with(['0', '+']);
        let is_host = match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            Some(v6) => matches!(v6.parse(), Ok(IpAddr::V6(ip)) if ip.to_string() == v6),
            None => is_ip4(host) || is_dns_name(host),
        };
        if is_host && is_port { Ok(Self(text)) } else { Err(AddressRefused) }
    }

    /// The part before the port.
    pub fn host(&self) -> &str {
        self.0.rsplit_once(':').map_or("", |(host, _)| host)
    }
}

/// The parser refuses leading zeros, so it accepts one spelling of each address.
fn is_ip4(host: &str) -> bool {
    matches!(host.parse(), Ok(IpAddr::V4(_)))
}

/// RFC 1123, section 2.1. The last label must not be all digits, so that no name looks like an IP address.
fn is_dns_name(host: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-'))
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    let last = host.rsplit('.').next().unwrap_or("");
    host.len() <= DNS_NAME_BYTES_MAX && host.split('.').all(is_label) && !last.bytes().all(|b| b.is_ascii_digit())
}

/// The longest DNS name, in bytes: RFC 1035, section 2.3.4, without the root's dot.
const DNS_NAME_BYTES_MAX: usize = 253;

/// The longest address, in bytes: the longest name, a colon and a port.
const ADDRESS_BYTES_MAX: usize = DNS_NAME_BYTES_MAX + 6;

text_forms!(Address, ADDRESS_BYTES_MAX, AddressRefused);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_one_text_form() {
        for text in ["vn1.example.org:7001", "localhost:1", "10.0.0.7:65535", "[::1]:7001", "1a.b-c:80"] {
            assert_eq!(Address::new(text).unwrap().as_str(), text);
        }
        for text in [
            "",
            "a",
            "a:",
            ":80",
            "a:0",
            "a:65536",
            "a:+80",
            "a:080",
            "A:80",
            "a..b:80",
            "-a:80",
            "a_b:80",
            "::1:80",
            "[::0001]:80",
            "010.0.0.7:80",
            "10.0.0.256:80",
            "10.0.0.7.:80",
            "a b:80",
            "[10.0.0.7]:80",
        ] {
            assert_eq!(Address::new(text), Err(AddressRefused), "{text}");
        }
        assert_eq!(Address::new("[::1]:7001").unwrap().host(), "[::1]");
    }
}
