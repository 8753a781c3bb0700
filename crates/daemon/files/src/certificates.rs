//! Reads certificates, chains and revocation lists.

use std::path::Path;

use synod_crypto::Certificate;
use zeroize::Zeroizing;

use crate::contents::Contents;
use crate::{FileError, invalid};

/// The certificates of a file in its order, at least one.
///
/// # Errors
/// If there is none, or one is damaged.
pub fn certificates(path: &Path) -> Result<Vec<Certificate>, FileError> {
    let contents = Contents::read(path)?;
    match contents.certificates.is_empty() {
        true => Err(invalid(path)(contents.lacks("certificate"))),
        false => Ok(contents.certificates),
    }
}

/// The certificates of a file, with the leaf first and each issuer after its subject.
///
/// # Errors
/// As [`certificates`].
pub fn chain(path: &Path) -> Result<Vec<Certificate>, FileError> {
    certificates(path).map(leaf_first)
}

/// The one certificate that a file stands for: its first, which only its issuers may follow.
///
/// # Errors
/// As [`certificates`], or if the file may mean another one.
pub fn certificate(path: &Path) -> Result<Certificate, FileError> {
    certificate_in(&Contents::read(path)?, path)
}

fn certificate_in(contents: &Contents, path: &Path) -> Result<Certificate, FileError> {
    let all = &contents.certificates;
    if all.is_empty() {
        return Err(invalid(path)(contents.lacks("certificate")));
    }
    let (mut path_up, others) = split_path(all.clone(), 0);
    let is_related = |other: &Certificate| path_up.iter().any(|known| known.spki_der() == other.spki_der());
    if others.iter().all(is_related) {
        return Ok(path_up.swap_remove(0));
    }
    let names: Vec<_> = all.iter().take(NAMED_MAX).map(|one| one.common_name().unwrap_or_default()).collect();
    Err(invalid(path)(format!(
        "it contains several certificates, {names:?}, which are not a chain in the order leaf first; keep only the one that you mean"
    )))
}

/// Orders a chain from its leaf up. Certificates that are not on the way follow. Keeps the order if there are several leaves.
pub fn leaf_first(certificates: Vec<Certificate>) -> Vec<Certificate> {
    let is_leaf = |at: &usize| !certificates.iter().any(|other| has_issued(&certificates[*at], other));
    let leaves: Vec<_> = (0..certificates.len()).filter(is_leaf).collect();
    let [leaf] = leaves[..] else { return certificates };
    starting_at(certificates, leaf)
}

/// Orders a chain from the certificate at `start` up. Certificates that are not on the way follow.
pub fn starting_at(certificates: Vec<Certificate>, start: usize) -> Vec<Certificate> {
    let (path_up, others) = split_path(certificates, start);
    [path_up, others].concat()
}

/// The certificate at `start` with its issuers in order, and all others.
fn split_path(mut others: Vec<Certificate>, start: usize) -> (Vec<Certificate>, Vec<Certificate>) {
    let (mut path_up, mut next) = (Vec::new(), Some(start));
    while let Some(at) = next {
        let subject = others.remove(at);
        next = others.iter().position(|issuer| has_issued(issuer, &subject));
        path_up.push(subject);
    }
    (path_up, others)
}

/// A renewed certificate has the same name and key, and is not a link of the chain.
fn has_issued(issuer: &Certificate, subject: &Certificate) -> bool {
    issuer.spki_der() != subject.spki_der() && subject.names_issuer(issuer)
}

/// The certificates of a file, and then Synod's own blocks, as clean PEM. Empty if the file has neither.
///
/// # Errors
/// If a part is damaged.
pub fn pem_text(path: &Path) -> Result<Zeroizing<String>, FileError> {
    let contents = Contents::read(path)?;
    let certificates: String = contents.certificates.iter().map(Certificate::to_pem).collect();
    Ok(Zeroizing::new(certificates + &contents.own_blocks))
}

/// Like [`certificate`], but prefers the one [for an auditor](Certificate::for_auditor).
///
/// # Errors
/// As [`certificate`], or if that block is damaged, or for another key.
pub fn auditor_certificate(path: &Path) -> Result<Certificate, FileError> {
    let contents = Contents::read(path)?;
    certificate_in(&contents, path)?
        .for_auditor(&contents.own_blocks)
        .map_err(|refused| invalid(path)(refused.to_string()))
}

/// The one revocation list of a file in DER, and the certificates beside it.
///
/// # Errors
/// If there is none, or several.
pub fn revocation_list(path: &Path) -> Result<(Vec<u8>, Vec<Certificate>), FileError> {
    let mut contents = Contents::read(path)?;
    match contents.lists.len() {
        0 => Err(invalid(path)(contents.lacks("revocation list"))),
        1 if synod_crypto::has_unusual_pss(&contents.lists[0]) => Err(invalid(path)(format!("it is {UNUSUAL_PSS}"))),
        1 => Ok((contents.lists.swap_remove(0), contents.certificates)),
        count => Err(invalid(path)(format!("it contains {count} revocation lists; submit each in a file of its own"))),
    }
}

/// Describes a signature that nodes do not accept.
const UNUSUAL_PSS: &str =
    "signed with RSA-PSS and a salt that is not as long as the digest; OpenSSL needs -sigopt rsa_pss_saltlen:digest";

/// The most certificates that a message names: a bundle of public CAs has more than a hundred.
const NAMED_MAX: usize = 5;
