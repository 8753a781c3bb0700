//! `synod revoke`.

use serde_json::json;
use synod_client::governance::{GovernanceError, Signer};
use synod_crypto::chain::leads_to;
use synod_crypto::crl::RevocationList;
use synod_crypto::{Algorithms, Certificate};
use synod_describe::events::certificates;
use synod_governance::bounded::{Blob, List};
use synod_governance::{Request, SubCaChain};

use crate::cli::RevokeArgs;
use crate::failure::{Failure, Hint};
use crate::output;

use super::session::{Session, txid_of};

/// Registers a revocation list.
///
/// # Errors
/// If the list is refused, or no node responds.
pub async fn revoke(args: RevokeArgs, json: bool) -> Result<(), Failure> {
    let hint = "use a complete list with a number, in PEM or DER, as openssl ca -gencrl writes it";
    let (der, mut known) = synod_files::revocation_list(&args.crl).hint(hint)?;
    let der = Blob::new(der).map_err(|refused| {
        let what = format!("the revocation list {} is too large: {refused}", args.crl.display());
        Failure::new(what, "remove expired certificates from the list")
    })?;
    let unusable = |refused| format!("the revocation list {} is unusable: {refused}", args.crl.display());
    let list = RevocationList::from_der(&der).map_err(unusable).hint(hint)?;
    known.extend(args.issuer.as_deref().map(synod_files::certificates).transpose()?.into_iter().flatten());
    let session = Session::open(&args.network)?;
    known.extend(session.certificates().iter().filter_map(|der| Certificate::from_der(der.to_vec()).ok()));
    let (count, names_own) = (list.count() as u64, session.certificates().iter().any(|own| list.names(own)));

    // Nodes accept this certificate now. If they refuse it as revoked later, the list is in force.
    let in_force = session.governance.constitution().await?.view;
    let signer = Signer::new(&in_force, session.certificates())?;
    let registered = known.iter().find(|own| signer.constitution.actor_with_key(&own.actor_id()) == Some(signer.actor));
    let request = match sub_ca_chain(&list, &known, registered)? {
        Some(chain) => Request::RevokeBelow { list: der.clone(), chain },
        None => Request::Revoke(der.clone()),
    };
    let txid = match session.governance.submit(&request).await {
        Err(error) if names_own && is_revoked(&error) => {
            eprintln!("hint: use another certificate from now on: the list revokes the one of this command");
            None
        }
        answer => Some(txid_of(&answer?)?),
    };
    let at = txid.as_ref().map(|txid| format!(" at {txid}")).unwrap_or_default();
    let text = || format!("revocation list in force{at}: it revokes {}\n", certificates(count));
    output::json_or_text(json, &json!({"txid": txid, "revoked": count}), text)
}

/// The certificates from the list's issuer up to `actor`, out of the `known` ones. `None` unless a sub-CA has signed the list.
fn sub_ca_chain(
    list: &RevocationList<'_>,
    known: &[Certificate],
    actor: Option<&Certificate>,
) -> Result<Option<SubCaChain>, Failure> {
    let Some(actor) = actor.filter(|actor| !list.is_signed_by(actor.der())) else { return Ok(None) };
    let issuer_of = |subject: &&Certificate| {
        let is_issuer = |other: &&Certificate| {
            other.is_authority()
                && other.actor_id() != subject.actor_id()
                && leads_to(other.der(), &[subject.der().to_vec()], Algorithms::All)
        };
        known.iter().find(is_issuer).filter(|issuer| issuer.actor_id() != actor.actor_id())
    };
    let first = known.iter().find(|issuer| list.is_signed_by(issuer.der()));
    let chain: Vec<_> =
        std::iter::successors(first, issuer_of).take(known.len()).map(|one| one.der().to_vec()).collect();
    if !leads_to(actor.der(), &chain, Algorithms::All) {
        // The nodes refuse it, with the code that programs know.
        let issuer = list.issuer();
        eprintln!(
            "warning: {issuer:?} is neither this identity's actor nor a known CA below it; for a sub-CA, add its certificate with --issuer FILE"
        );
        return Ok(None);
    }
    let chain = chain.into_iter().map(|der| Blob::new(der).expect("a certificate fits")).collect();
    List::new(chain).map(Some).hint("revoke a CA nearer to the actor instead")
}

/// Whether a node says that the certificate of this command is revoked.
fn is_revoked(error: &GovernanceError) -> bool {
    match error {
        GovernanceError::Refused(refusal) => refusal.code == REVOKED,
        GovernanceError::Client(error) => error.is_refused_retry(REVOKED),
        _ => false,
    }
}

/// The error code for revoked certificates.
const REVOKED: &str = "CertificateRevoked";
