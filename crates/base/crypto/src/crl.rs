//! Certificate revocation lists (RFC 5280, section 5) that actors register, for their own CA or one below it.
//!
//! A list revokes the certificates with the listed serial numbers that were issued in its issuer's name. Its
//! distribution point is ignored, because the actor submits the list itself. A registered list replaces the previous
//! one. Delta lists and lists for some kinds of certificates are therefore rejected: they would reinstate the
//! certificates that they omit.

use synod_types::Time;
use webpki::{CertRevocationList, OwnedCertRevocationList};
use x509_parser::asn1_rs::Header;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{IssuingDistributionPoint, ParsedExtension};
use x509_parser::prelude::{CertificateRevocationList, FromDer};

use crate::any_key::Algorithms;
use crate::chain::{ChainRefused, key_usage, parse, refused, seconds};

/// A well-formed revocation list. [`RevocationList::check`] verifies it for an actor.
pub struct RevocationList<'d> {
    /// The CRL number (section 5.2.3): later lists have higher ones.
    pub number: u64,
    der: &'d [u8],
    list: CertificateRevocationList<'d>,
    entries: CertRevocationList<'d>,
}

impl<'d> RevocationList<'d> {
    /// Parses a DER revocation list.
    ///
    /// # Errors
    /// If it is not a complete, numbered list of a single issuer.
    pub fn from_der(der: &'d [u8]) -> Result<Self, ChainRefused> {
        const MALFORMED: ChainRefused = ChainRefused::Malformed { what: "revocation list" };
        let Ok(([], list)) = CertificateRevocationList::from_der(der) else { return Err(MALFORMED) };
        let number = list.crl_number().and_then(|number| u64::try_from(number).ok());
        let number = number.ok_or(ChainRefused::ListNumber)?;
        // Rejects delta lists, indirect lists, and unknown critical extensions.
        let entries = OwnedCertRevocationList::from_der(der).map_err(refused)?.into();
        for extension in list.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::IssuingDistributionPoint(scope) if is_partial(scope) => {
                    return Err(ChainRefused::PartialList);
                }
                ParsedExtension::ParseError { .. } => return Err(MALFORMED),
                _ => {}
            }
        }
        Ok(Self { number, der, list, entries })
    }

    /// Checks that the key of the DER certificate `anchor` signed this list, no later than `at`. The certificate may
    /// have expired: a list only revokes certificates, and leaves may be valid for longer.
    ///
    /// # Errors
    /// The first error found.
    pub fn check(&self, anchor: &[u8], at: Time, algorithms: Algorithms) -> Result<(), ChainRefused> {
        let (actor, list) = (parse(anchor)?, &self.list);
        if list.issuer().as_raw() != actor.subject().as_raw() {
            return Err(ChainRefused::OtherAuthority);
        }
        let may_sign = key_usage(&actor)?.is_none_or(|usage| usage.crl_sign());
        if !may_sign {
            return Err(ChainRefused::Usage { whose: "the actor's", usage: "signing revocation lists" });
        }
        if !algorithms.is_signed(actor.public_key().raw, self.der) {
            return Err(ChainRefused::Signature);
        }
        if seconds(list.last_update().timestamp()) > at.seconds() {
            return Err(ChainRefused::NotValidYet { whose: "the list's" });
        }
        if revokes(&self.entries, &actor) {
            return Err(ChainRefused::RevokesActor);
        }
        Ok(())
    }

    /// Whether the key of this DER certificate has signed the list.
    pub fn is_signed_by(&self, certificate: &[u8]) -> bool {
        parse(certificate).is_ok_and(|issuer| Algorithms::All.is_signed(issuer.public_key().raw, self.der))
    }

    /// The name of its issuer, for messages.
    pub fn issuer(&self) -> String {
        self.list.issuer().to_string()
    }

    /// Whether the list contains this DER certificate.
    pub fn names(&self, certificate: &[u8]) -> bool {
        parse(certificate).is_ok_and(|certificate| revokes(&self.entries, &certificate))
    }

    /// The number of revoked certificates.
    pub fn count(&self) -> usize {
        self.list.iter_revoked_certificates().count()
    }
}

/// Whether a list contains this certificate. Returns true if an entry is malformed.
///
/// Registered lists were fully validated before. Parsing without copying the entries is therefore sufficient here.
/// Each handshake does this lookup, and copying the largest list would block the handshakes thread for 5 ms.
pub(crate) fn revokes(list: &CertRevocationList<'_>, certificate: &X509Certificate<'_>) -> bool {
    // `webpki` returns the name without its DER header.
    let is_issuer = |(name, _): (&[u8], _)| name == list.issuer();
    Header::from_der(certificate.issuer().as_raw()).is_ok_and(is_issuer)
        && !matches!(list.find_serial(certificate.raw_serial()), Ok(None))
}

/// Whether the list is limited to some certificates (section 5.2.5).
const fn is_partial(scope: &IssuingDistributionPoint<'_>) -> bool {
    scope.only_contains_user_certs
        || scope.only_contains_ca_certs
        || scope.only_contains_attribute_certs
        || scope.only_some_reasons.is_some()
        || scope.indirect_crl
}
