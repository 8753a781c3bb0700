//! `synod node service`: the service's current certificate after a key rotation.

use serde_json::{Value, json};
use synod_client::{Client, NodeKeyReport, ServiceInForce};
use synod_crypto::Certificate;
use synod_types::TxId;

use crate::cli::NodeServiceArgs;
use crate::failure::{Failure, Hint};
use crate::output;
use crate::overwrite::replace_older;

/// Prints the service's current certificate, or writes it to a file.
///
/// # Errors
/// If no node responds, or the certificate does not follow from the pinned one.
pub async fn service(args: NodeServiceArgs, json: bool) -> Result<(), Failure> {
    let network = args.network.load()?;
    let hint = "set the service's certificate in the network file";
    let pinned = Certificate::from_der(network.service.to_vec()).hint(hint)?.spki_digest();
    let found = Client::with_options(network, output::client_options())?.service().await?;
    let certificates = &found.certificates;
    if let Some(path) = &args.out {
        let is_older = |old: &[u8]| {
            let key = synod_types::text::decode(old)
                .ok()
                .and_then(|old| Certificate::from_pem(&old).ok()?.verifying_key().ok());
            certificates.history.terms().any(|(term, _)| Some(&term.key) == key.as_ref())
        };
        replace_older(path, certificates.to_pem().as_bytes(), "an earlier certificate of this service", is_older)?;
    }
    if json {
        return output::json(&as_json(&found, &pinned.to_hex()));
    }
    let since = certificates.history.in_force().after;
    let since = since.map_or_else(String::new, |txid| format!(", since {txid}"));
    eprintln!("pinned    {pinned}\nin force  {}{since}", certificates.certificate.spki_digest());
    found.nodes.iter().for_each(|said| eprintln!("{}", line(said, &found)));
    match &args.out {
        Some(path) => eprintln!("the certificate in force is in {}", path.display()),
        None => output::text(certificates.to_pem())?,
    }
    if !certificates.is_new {
        eprintln!("the pinned certificate is current, according to these nodes");
    }
    Ok(())
}

fn line(said: &NodeKeyReport, found: &ServiceInForce) -> String {
    let node = said.node;
    match &said.answer {
        Ok(known) if known.key == found.certificates.history.in_force().key => {
            format!("node {node} confirms this at {}", known.at)
        }
        Ok(known) => format!("node {node} at {} only knows an earlier key", known.at),
        Err(error) => format!("node {node} did not respond: {error}"),
    }
}

fn as_json(found: &ServiceInForce, pinned: &str) -> Value {
    let certificates = &found.certificates;
    let text = |txid: Option<TxId>| txid.map(|txid| txid.to_string());
    let keys = certificates.history.terms().map(|(term, until)| {
        json!({ "digest": term.key.digest().to_hex(), "after": text(term.after), "until": text(until) })
    });
    let nodes = found.nodes.iter().map(|said| {
        let known = said.answer.as_ref().ok();
        json!({
            "id": said.node.0,
            "service_digest": known.map(|known| known.key.digest().to_hex()),
            "at": known.map(|known| known.at.to_string()),
        })
    });
    json!({
        "service_digest": certificates.certificate.spki_digest().to_hex(),
        "pinned_digest": pinned,
        "rotated": certificates.is_new,
        "certificate": certificates.certificate.to_pem(),
        "endorsements": certificates.endorsements.iter().map(Certificate::to_pem).collect::<Vec<_>>(),
        "keys": keys.collect::<Vec<_>>(),
        "nodes": nodes.collect::<Vec<_>>(),
    })
}
