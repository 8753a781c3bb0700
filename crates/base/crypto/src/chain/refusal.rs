//! The reasons for which a chain is refused, and their translation from the errors of `webpki`.

use super::RSA_BITS_MAX;

/// Why a chain or a revocation list was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChainRefused {
    /// There is no certificate.
    #[error("there is no certificate")]
    Empty,
    /// A certificate or revocation list is malformed.
    #[error("not a valid {what} in DER")]
    Malformed {
        /// The expected type.
        what: &'static str,
    },
    /// A certificate has expired.
    #[error("{whose} certificate has expired")]
    Expired {
        /// [`ACTORS`](super::ACTORS) or `the leaf's`, which also stands for intermediate certificates.
        whose: &'static str,
    },
    /// A certificate is not valid yet.
    #[error("{whose} certificate is not valid yet")]
    NotValidYet {
        /// As above.
        whose: &'static str,
    },
    /// Verifying the chain would take long.
    #[error(
        "two certificates have the same subject and different keys, or an RSA key is unusual: use at most {RSA_BITS_MAX} bits and the exponent 65537"
    )]
    Costly,
    /// The chain does not lead to the actor's certificate.
    #[error("the actor has not issued the certificate")]
    OtherAuthority,
    /// A signature in the chain is not valid.
    #[error("a signature in the chain is not valid")]
    Signature,
    /// A revocation list has no number, or one above 64 bits.
    #[error("the revocation list has no valid number (the extension crlNumber)")]
    ListNumber,
    /// A revocation list is not complete.
    #[error("the revocation list covers only some of the certificates that were issued; register a complete one")]
    PartialList,
    /// A revocation list contains the certificate of the actor that registers it.
    #[error("the revocation list contains the actor's own certificate, which only members can replace or remove")]
    RevokesActor,
    /// A certificate was revoked.
    #[error("the certificate was revoked")]
    Revoked,
    /// The key usage of a certificate does not allow this use.
    #[error("{whose} certificate is not for {usage}")]
    Usage {
        /// As above.
        whose: &'static str,
        /// The intended use.
        usage: &'static str,
    },
    /// The type of the signing key is not supported.
    #[error("the key type is not supported: use P-256, P-384 or Ed25519")]
    KeyKind,
    /// A constraint of a CA excludes the leaf.
    #[error("a constraint of a CA excludes the leaf: {what}")]
    Constraint {
        /// The constraint.
        what: &'static str,
    },
    /// No leaf of this CA could authenticate.
    #[error("nodes would refuse every certificate that this CA issues: {why}")]
    AllLeavesRefused {
        /// The property of the CA.
        why: &'static str,
    },
    /// Another error of the verifier.
    #[error("the chain is not valid: {what}")]
    Other {
        /// The verifier's message.
        what: String,
    },
}

pub(crate) fn refused(error: webpki::Error) -> ChainRefused {
    use webpki::Error;
    match error {
        Error::CertExpired { .. } => ChainRefused::Expired { whose: "the leaf's" },
        Error::CertNotValidYet { .. } => ChainRefused::NotValidYet { whose: "the leaf's" },
        Error::CertRevoked => ChainRefused::Revoked,
        Error::UnknownIssuer => ChainRefused::OtherAuthority,
        Error::InvalidSignatureForPublicKey => ChainRefused::Signature,
        Error::RequiredEkuNotFoundContext(_) => {
            ChainRefused::Usage { whose: "the leaf's", usage: "authenticating a client" }
        }
        Error::CaUsedAsEndEntity => ChainRefused::Usage { whose: "the leaf's", usage: "end entities: it is a CA" },
        Error::EndEntityUsedAsCa => ChainRefused::Usage { whose: "an issuer's", usage: "issuing certificates" },
        Error::NameConstraintViolation => ChainRefused::Constraint { what: "names" },
        Error::PathLenConstraintViolated => ChainRefused::Constraint { what: "path length" },
        Error::BadDer | Error::BadDerTime | Error::TrailingData(_) => ChainRefused::Malformed { what: "certificate" },
        other => ChainRefused::Other { what: other.to_string() },
    }
}
