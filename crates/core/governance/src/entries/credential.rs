//! The secrets with which nodes log in to a source.
//!
//! Protocol 5 has room for one header. From protocol 6 on, the same field can hold a list of [`Secret`]s: its header is then `*`,
//! and its bytes are the encoded list. Documents show each secret under a key of its own, so that lines can simply be appended.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use synod_types::{Decode, Encode};

use crate::entries::CertificateDer;
use crate::entries::origin::split_url;
use crate::format::bounded::{Blob, List, Name};
use crate::format::macros::{record, tagged};
use crate::limits::{CREDENTIAL_BYTES_MAX, SOURCE_SECRETS_MAX};

record! {
    /// A secret header, or [several secrets](Self::of_secrets).
    pub struct Credential {
        /// Its name.
        pub header: Name,
        /// Its value, encrypted to a key of the network for this header and the source's origin.
        pub encrypted: Blob<CREDENTIAL_BYTES_MAX>,
    }
}

record! {
    /// One secret of a source.
    pub struct Secret {
        /// The origin for which it was encrypted.
        pub origin: Name,
        /// What nodes do with it.
        pub purpose: Purpose,
        /// Its value, encrypted to a key of the network for this origin and purpose.
        pub encrypted: Blob<CREDENTIAL_BYTES_MAX>,
    }
}

tagged! {
    /// What a secret is.
    pub enum Purpose {
        /// The value of the header with this name.
        0 => Header(Name),
        /// The value of the query parameter with this name.
        1 => Query(Name),
        /// The client secret for OAuth 2.0 (RFC 6749, section 4.4).
        2 => Oauth {
            /// Where nodes get their access tokens.
            token_url: Name,
            /// The client's public name.
            client_id: Name,
            /// The scopes, with spaces between them.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            scope: Option<Name>,
            /// The API, for providers that demand its name.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            audience: Option<Name>,
        },
        /// The private key for this chain of TLS client certificates, as DER in base64.
        3 => Certificate(List<CertificateDer, 4>),
    }
}

type Secrets = List<Secret, SOURCE_SECRETS_MAX>;

impl Credential {
    /// Whether a credential may have this header: a token in lower case, which does not frame or route the request.
    pub fn may_use(header: &str) -> bool {
        let own = ["host", "connection", "transfer-encoding", "accept-encoding", "upgrade", "idempotency-key"];
        let is_token = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte);
        !header.is_empty() && header.bytes().all(is_token) && !own.contains(&header) && !header.starts_with("content-")
    }

    /// The credential with these secrets, for protocol 6 or later. `None` if they are too many or too large.
    pub fn of_secrets(mut secrets: Vec<Secret>) -> Option<Self> {
        secrets.sort_by(|one, other| one.purpose.cmp(&other.purpose));
        let encrypted = Blob::new(Secrets::new(secrets).ok()?.to_bytes()).ok()?;
        Some(Self { header: Name::new(LIST).ok()?, encrypted })
    }

    /// The secrets of this credential of the source at `origin`.
    pub fn secrets(&self, origin: &Name) -> Vec<Secret> {
        let Self { header, encrypted } = self.clone();
        match self.list() {
            Some(secrets) => secrets.to_vec(),
            None => vec![Secret { origin: origin.clone(), purpose: Purpose::Header(header), encrypted }],
        }
    }

    /// Whether protocol 5 has this credential.
    pub fn is_one_header(&self) -> bool {
        self.header.as_str() != LIST && self.encrypted.len() <= ONE_HEADER_BYTES_MAX
    }

    /// What is wrong with this credential for the source at `origin`.
    pub(crate) fn flaw(&self, origin: &Name) -> Option<&'static str> {
        let secrets = self.secrets(origin);
        let labels = BTreeSet::from_iter(secrets.iter().map(|secret| secret.purpose.label()));
        if labels.len() < secrets.len() || !secrets.iter().all(|secret| secret.purpose.is_valid()) {
            Some("its credential must be as `synod source credential` prints it")
        } else if secrets.iter().any(|secret| secret.origin != *origin) {
            Some("its credential was encrypted for another origin")
        } else if labels.contains("oauth") && labels.contains("header-authorization") {
            Some("OAuth needs the header authorization, so no other credential may have it")
        } else {
            None
        }
    }

    /// The list, if this is one in the form that [`Self::of_secrets`] makes.
    fn list(&self) -> Option<Secrets> {
        let secrets = Secrets::from_bytes(&self.encrypted).ok()?;
        let is_canonical = !secrets.is_empty() && secrets.is_sorted_by_key(|secret| &secret.purpose);
        (self.header.as_str() == LIST && is_canonical).then_some(secrets)
    }
}

impl Secret {
    /// Whether it is encrypted with the hybrid KEM. Such a value begins with 1, and one for a key of the service with 4.
    pub fn is_hybrid(&self) -> bool {
        self.encrypted.first() == Some(&1)
    }
}

impl Purpose {
    /// The secret's key in documents.
    pub fn label(&self) -> String {
        match self {
            Self::Header(name) => format!("header-{}", name.as_str()),
            Self::Query(name) => format!("query-{}", name.as_str()),
            Self::Oauth { .. } => "oauth".into(),
            Self::Certificate(_) => "certificate".into(),
        }
    }

    /// What the encryption authenticates beside the origin. So members cannot send a client secret to another token URL.
    pub fn binding(&self) -> String {
        match self {
            Self::Header(name) => name.as_str().into(),
            other => format!("{LIST} {}", synod_crypto::sha256(&[&other.to_bytes()]).to_hex()),
        }
    }

    /// Whether nodes can use a secret in this way.
    pub fn is_valid(&self) -> bool {
        match self {
            Self::Header(name) => Credential::may_use(name.as_str()),
            Self::Query(name) => {
                let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.$".contains(&byte);
                !name.as_str().is_empty() && name.as_str().bytes().all(is_allowed)
            }
            Self::Oauth { token_url, .. } => split_url(token_url.as_str()).is_some(),
            Self::Certificate(chain) => !chain.is_empty() && chain.iter().all(|der| der.read().is_ok()),
        }
    }
}

/// A credential as documents show it.
pub(crate) struct Shown<'c>(pub(crate) &'c Credential);

impl Serialize for Shown<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self.0.list() {
            Some(secrets) => out.collect_map(secrets.iter().map(|secret| (secret.purpose.label(), secret))),
            None => self.0.serialize(out),
        }
    }
}

pub(super) fn serialize<S: Serializer>(credential: &Option<Credential>, out: S) -> Result<S::Ok, S::Error> {
    credential.as_ref().map(Shown).serialize(out)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Credential>, D::Error> {
    #[derive(Deserialize)]
    struct Written {
        header: Option<Name>,
        encrypted: Option<Blob<CREDENTIAL_BYTES_MAX>>,
        #[serde(flatten)]
        secrets: BTreeMap<String, Secret>,
    }
    let Some(Written { header, encrypted, secrets }) = Option::deserialize(input)? else { return Ok(None) };
    match (header, encrypted) {
        (Some(header), Some(encrypted)) if secrets.is_empty() => Ok(Some(Credential { header, encrypted })),
        (None, None) => match Credential::of_secrets(secrets.into_values().collect()) {
            Some(credential) => Ok(Some(credential)),
            None => Err(D::Error::custom(format!(
                "a source may have {SOURCE_SECRETS_MAX} credentials, with {CREDENTIAL_BYTES_MAX} bytes together"
            ))),
        },
        _ => Err(D::Error::custom("a credential must be as `synod source credential` prints it")),
    }
}

/// The header of a credential that is a list.
const LIST: &str = "*";

/// The largest encrypted credential of protocol 5, in bytes.
const ONE_HEADER_BYTES_MAX: usize = 4 << 10;
