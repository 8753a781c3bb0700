//! The messages of [`crate::commit_rule`] under protocol 5.

use synod_crypto::Signature;
use synod_ledger::{Certificate, Cosigned};
use synod_types::{LogIndex, encode_variants};

/// A step towards a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cosign {
    /// The leader asks a voter to co-sign this.
    Request(Cosigned),
    /// The answer.
    Signature {
        /// The entry of the statement.
        index: LogIndex,
        /// The co-signature.
        signature: Signature,
    },
    /// The entry is certified.
    Certificate(Certificate),
    /// A follower has missed the last certificate.
    RequestCertificate,
}

encode_variants! {
    Cosign as "co-signing message" {
        0 => Request(statement),
        1 => Signature { index, signature },
        2 => Certificate(certificate),
        3 => RequestCertificate,
    }
}
