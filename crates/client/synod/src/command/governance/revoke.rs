//! `synod revoke`.

use std::fs;

use rustls_pki_types::CertificateRevocationListDer;
use rustls_pki_types::pem::PemObject;
use serde_json::json;
use synod_client::governance::GovernanceError;
use synod_crypto::chain::ChainRefused;
use synod_crypto::crl::RevocationList;
use synod_describe::events::certificates;
use synod_governance::Request;
use synod_governance::bounded::Blob;

use crate::cli::RevokeArgs;
use crate::failure::{Failure, unreadable};
use crate::output;

use super::session::{Session, txid_of};

/// Registers a revocation list.
///
/// # Errors
/// If the list is refused, or no node responds.
pub async fn revoke(args: RevokeArgs, json: bool) -> Result<(), Failure> {
    let bytes = fs::read(&args.crl).map_err(unreadable(&args.crl))?;
    // The first byte distinguishes DER from PEM.
    let der = CertificateRevocationListDer::from_pem_slice(&bytes).map_or(bytes, |list| list.to_vec());
    let session = Session::open(&args.network)?;
    let (count, names_own) = {
        let list = RevocationList::from_der(&der).map_err(|refused| {
            let what = match refused {
                ChainRefused::Malformed { .. } => format!("{} contains no revocation list", args.crl.display()),
                _ => format!("the revocation list {} is unusable: {refused}", args.crl.display()),
            };
            Failure::new(what, "use a complete list with a number, in PEM or DER, as openssl ca -gencrl writes it")
        })?;
        (list.count() as u64, session.certificates().iter().any(|certificate| list.names(certificate)))
    };
    let list = Blob::new(der).map_err(|refused| {
        let what = format!("the revocation list {} is too large: {refused}", args.crl.display());
        Failure::new(what, "remove expired certificates from the list")
    })?;
    if names_own {
        // Nodes accept this certificate now. If they refuse it as revoked later, the list is in force.
        session.governance.constitution().await?;
    }
    let txid = match session.governance.submit(&Request::Revoke(list)).await {
        Err(GovernanceError::Refused(refusal)) if names_own && refusal.code == REVOKED => {
            eprintln!("hint: use another certificate from now on: the list revokes the one of this command");
            None
        }
        answer => Some(txid_of(&answer?)?),
    };
    let at = txid.as_ref().map(|txid| format!(" at {txid}")).unwrap_or_default();
    let text = || format!("revocation list in force{at}: it revokes {}\n", certificates(count));
    output::json_or_text(json, &json!({"txid": txid, "revoked": count}), text)
}

/// The error code for revoked certificates.
const REVOKED: &str = "CertificateRevoked";
