//! Detects CAs under which no leaf can authenticate. Such an actor would be locked out from its registration on.

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::public_key::PublicKey;

use super::usage::{basic_constraints, check_is_authority};
use super::{ChainRefused, check_cost, parse};
use crate::der;

/// Checks that leaves of the DER certificate `anchor` can authenticate, if it claims to be a CA.
///
/// # Errors
/// If [`verify`](super::verify) would refuse all of them.
pub fn check_can_issue(anchor: &[u8]) -> Result<(), ChainRefused> {
    let authority = parse(anchor)?;
    if !basic_constraints(&authority)?.is_some_and(|constraints| constraints.ca) {
        return Ok(());
    }
    let refuse = |why| Err(ChainRefused::AllLeavesRefused { why });
    if check_is_authority(&authority).is_err() {
        return refuse("its key usage lacks keyCertSign");
    }
    // Clients present the actor's certificate too.
    if !is_verifiable(&authority) || check_cost([anchor]).is_err() {
        return refuse(
            "its key is not P-256, P-384, P-521, Ed25519, or RSA with 2,048 to 4,096 bits and the exponent 65537",
        );
    }
    if constrains_directory_names(&authority)? {
        return refuse("it has name constraints on directory names (dirName), which are not supported");
    }
    Ok(())
}

fn is_verifiable(authority: &X509Certificate<'_>) -> bool {
    let key_type = der::fields(authority.public_key().raw).next().map(|algorithm| algorithm.content);
    let is_known = webpki::ALL_VERIFICATION_ALGS.iter().any(|known| Some(&*known.public_key_alg_id()) == key_type);
    let is_short = matches!(authority.public_key().parsed(), Ok(PublicKey::RSA(key)) if key.key_size() < RSA_BITS_MIN);
    is_known && !is_short
}

/// `webpki` implements no such constraint, and therefore refuses every subject under one.
fn constrains_directory_names(authority: &X509Certificate<'_>) -> Result<bool, ChainRefused> {
    let constraints = authority.name_constraints().map_err(|_| ChainRefused::Malformed { what: "certificate" })?;
    let lists = constraints.iter().flat_map(|all| [&all.value.permitted_subtrees, &all.value.excluded_subtrees]);
    let mut subtrees = lists.flatten().flatten();
    Ok(subtrees.any(|subtree| matches!(subtree.base, GeneralName::DirectoryName(_))))
}

/// The smallest RSA key that `webpki` accepts.
const RSA_BITS_MIN: usize = 2_048;
