//! `synod node service`: the service's current certificate after a key rotation.

use std::path::Path;

use serde_json::{Value, json};
use synod_client::{Client, NodeKeyReport, ServiceInForce};
use synod_crypto::Certificate;
use synod_types::TxId;

use crate::cli::NodeServiceArgs;
use crate::command::receipt;
use crate::failure::{Failure, Hint};
use crate::output;
use crate::overwrite::replace_older;

/// Prints the service's current certificate, or writes it to a file.
///
/// # Errors
/// Unless most nodes confirm a certificate that follows from the pinned one, or if the nodes hide the voters.
pub async fn service(args: NodeServiceArgs, json: bool) -> Result<(), Failure> {
    let network = args.network.load()?;
    let hint = "set the service's certificate in the network file";
    let pinned = Certificate::from_der(network.service.to_vec()).hint(hint)?.spki_digest();
    let found = Client::with_options(network, output::client_options())?.service().await?;
    let certificates = &found.certificates;
    if !certificates.names_voters() {
        check_no_voters_are_known(args.out.as_deref())?;
    }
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

/// A network keeps the terms of its voters for ever. So if the file to replace has any, a response without is false.
fn check_no_voters_are_known(out: Option<&Path>) -> Result<(), Failure> {
    let replaced = out.filter(|path| path.is_file()).and_then(|path| receipt::service(Some(path), None).ok());
    if replaced.is_some_and(|service| !service.signers().terms.is_empty()) {
        let what = "the responding nodes name no voters, although the file to replace does";
        let hint = "nothing was written; check that this file is of this network, and try again once most nodes run";
        return Err(Failure::new(what, hint));
    }
    Ok(())
}

fn line(said: &NodeKeyReport, found: &ServiceInForce) -> String {
    let node = said.node;
    match &said.answer {
        Ok(known) if known.key == found.certificates.history.in_force().key => {
            format!("node {node} confirms this at {}", known.at)
        }
        Ok(known) => format!("node {node} at {} names another key", known.at),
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

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_file_with_voters_is_never_replaced_by_one_without() {
        let vectors = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../clients/certified-vectors.json");
        let vectors: Value = serde_json::from_slice(&fs::read(vectors).unwrap()).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let out = dir.path().join("voters.crt");
        let is_refused = || check_no_voters_are_known(Some(out.as_path())).is_err();
        assert!(!is_refused());
        fs::write(&out, vectors["service"].as_str().unwrap()).unwrap();
        assert!(!is_refused());
        fs::write(&out, vectors["cosigned"]["service"].as_str().unwrap()).unwrap();
        assert!(is_refused());
    }
}
