//! Actors and auditors.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use synod_crypto::{Certificate, CertificateRefused};
use synod_types::codec::field;
use synod_types::{ActorId, Epoch, Time, encode_fields};

use crate::format::bounded::{Blob, Name, Set};
use crate::format::macros::{record, tagged};
use crate::limits::{CERTIFICATE_BYTES_MAX, CRL_BYTES_MAX, LIST_MAX};

tagged! {
    /// The permissions of an actor.
    #[derive(Copy)]
    pub enum Role {
        /// Governs, and may transact.
        0 => Member,
        /// Transacts, and may run nodes.
        1 => Participant,
    }
}

impl std::fmt::Display for Role {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

impl Role {
    /// The role as a word.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Member => "member",
            Self::Participant => "participant",
        }
    }
}

record! {
    /// An organisation, or a part of one, that governs or transacts.
    pub struct ActorEntry {
        /// The actor's permissions.
        pub role: Role,
        /// The display name, unique among actors.
        pub name: Name,
        /// The actor's certificate. Its own key and every leaf under it that matches the pins authenticate as the
        /// actor.
        pub certificate: CertificateDer,
        /// Further conditions for leaf certificates.
        pub pins: Pins,
        /// The seqno of the transaction that added the actor, or gave it its key. Earlier ballots under its id do not count.
        pub since: u64,
    }
}

record! {
    /// Conditions for the leaf certificates of an actor. They keep out leaves of sibling departments and leaves issued
    /// for other purposes. A leaf must match one entry of each non-empty set.
    #[derive(Default)]
    pub struct Pins {
        /// Subject alternative names, such as `dns:gov.example.org`, `email:ops@example.org`,
        /// `uri:spiffe://example.org/gov`.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        pub san: Set<Name, LIST_MAX>,
        /// Organisational units of the subject.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        pub organizational_unit: Set<Name, LIST_MAX>,
        /// Certificate policies in dotted notation.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        pub policy_oid: Set<Name, LIST_MAX>,
        /// SHA-256 of the public key (SubjectPublicKeyInfo) of a CA between the actor's certificate and the leaf.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        pub sub_ca: Set<Blob<32>, LIST_MAX>,
    }
}

impl Pins {
    /// Whether there are no conditions.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

record! {
    /// The newest revocation list that an actor registered.
    pub struct CrlEntry {
        /// The list's number. Only a higher one replaces it.
        pub number: u64,
        /// The list, DER, signed under the actor's certificate.
        pub der: Blob<CRL_BYTES_MAX>,
    }
}

tagged! {
    /// A part of the ledger.
    #[derive(Copy)]
    pub enum Part {
        /// The applications' transactions.
        0 => Application,
        /// Governance.
        1 => Administration,
        /// Both.
        2 => Both,
    }
}

record! {
    /// An auditor with read access to a part of the ledger.
    pub struct AuditorEntry {
        /// The display name.
        pub name: Name,
        /// The certificate of the key that receives the ledger's keys.
        #[serde(deserialize_with = "auditor_certificate")]
        pub certificate: CertificateDer,
        /// The readable part of the ledger.
        pub part: Part,
        /// The first epoch that the auditor may read.
        #[serde(default = "first_epoch")]
        pub first_epoch: u32,
        /// The last one; without a value, all later ones too.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub last_epoch: Option<u32>,
        /// When the grant ends, in seconds since 1970: the auditor cannot read epochs that begin later. Without a value, never.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub expires: Option<u64>,
    }
}

const fn first_epoch() -> u32 {
    1
}

impl AuditorEntry {
    /// What the auditor may read, as text.
    pub fn range(&self) -> String {
        let part = match self.part {
            Part::Application => "application data",
            Part::Administration => "governance",
            Part::Both => "everything",
        };
        let first = self.first_epoch;
        let epochs = match self.last_epoch {
            Some(last) if last == first => format!("epoch {first}"),
            Some(last) => format!("epochs {first} to {last}"),
            None => format!("epochs from {first} on"),
        };
        let until =
            self.expires.map_or_else(String::new, |expires| format!(", begun before {expires} (seconds since 1970)"));
        format!("{part} of {epochs}{until}")
    }

    /// Whether the auditor gets the keys of this epoch at the time `now`.
    pub fn covers(&self, epoch: Epoch, now: Time) -> bool {
        epoch.0 >= self.first_epoch
            && self.last_epoch.is_none_or(|last| epoch.0 <= last)
            && self.expires.is_none_or(|expires| now.seconds() < expires)
    }
}

/// A DER certificate, shown as PEM in documents.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct CertificateDer(Bytes);

impl CertificateDer {
    /// The DER of `certificate`.
    pub fn of(certificate: &Certificate) -> Self {
        Self(Bytes::copy_from_slice(certificate.der()))
    }

    /// The bytes.
    pub fn as_slice(&self) -> &[u8] {
        &self.0
    }

    /// Parses the certificate.
    ///
    /// # Errors
    /// If the bytes are not a certificate.
    pub fn read(&self) -> Result<Certificate, CertificateRefused> {
        Certificate::from_der(self.0.to_vec())
    }

    /// The digest of the certificate's key, which is its actor's id unless the key has
    /// [inherited another](crate::Constitution::id_of). `None` if the bytes are not a certificate.
    pub fn actor_id(&self) -> Option<ActorId> {
        self.read().ok().map(|certificate| certificate.actor_id())
    }
}

impl std::fmt::Debug for CertificateDer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "CertificateDer({} bytes)", self.0.len())
    }
}

encode_fields! { CertificateDer { 0: field::Blob(CERTIFICATE_BYTES_MAX) } }

impl Serialize for CertificateDer {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::Error as _;
        let certificate = self.read().map_err(S::Error::custom)?;
        serializer.serialize_str(&certificate.to_pem())
    }
}

/// Prefers the certificate with the auditor's encryption key, if the text has one for the same key.
fn auditor_certificate<'de, D: Deserializer<'de>>(deserializer: D) -> Result<CertificateDer, D::Error> {
    let text = String::deserialize(deserializer)?;
    let plain = Certificate::from_pem(&text).map_err(D::Error::custom)?;
    Ok(CertificateDer::of(&plain.for_auditor(&text).map_err(D::Error::custom)?))
}

impl<'de> Deserialize<'de> for CertificateDer {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Certificate::from_pem(&text).map(|certificate| Self::of(&certificate)).map_err(D::Error::custom)
    }
}
