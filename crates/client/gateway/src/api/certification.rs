//! Verifies a certified receipt for a caller that trusts this gateway, and names the voters that it trusts.

use std::fmt::Display;

use schemars::JsonSchema;
use serde::Serialize;
use synod_client::{Client, ReceiptError, Service, Verification};
use synod_types::TxId;

use super::ApiError;
use super::values::Digest;

/// What the gateway has verified.
#[derive(Serialize, JsonSchema)]
pub(super) struct VerifiedCertificate {
    /// The claims digest of the transaction. Compare it with that of the content that you expect.
    claims: Option<Digest>,
    /// The nodes that have co-signed.
    signers: Vec<u64>,
    /// The number of voters at that time.
    voters: u64,
    /// The digest of these voters.
    cosigners: Digest,
}

/// Verifies that the voters with the digest `trusted`, or their successors, have certified `receipt` for `txid`.
pub(super) async fn verify(
    client: &Client,
    receipt: &[u8],
    txid: TxId,
    trusted: &Digest,
) -> Result<VerifiedCertificate, ApiError> {
    let trusted = synod_types::Digest::from_hex(&trusted.0);
    let trusted = trusted.ok_or_else(|| ApiError::invalid("cosigners is not a digest"))?;
    // The key history takes a request to every node, so only the receipts of other keys wait for it.
    let mut service = client.pinned_service().map_err(ApiError::invalid_response)?;
    if matches!(service.verify(receipt), Err(ReceiptError::Receipt(_))) {
        let keys = client.service_keys().await?;
        service = Service::from_pem(keys.to_pem()).map_err(ApiError::invalid_response)?;
    }
    verify_under(&service, receipt, txid, trusted)
}

fn verify_under(
    service: &Service,
    receipt: &[u8],
    txid: TxId,
    trusted: synod_types::Digest,
) -> Result<VerifiedCertificate, ApiError> {
    let (Verification { receipt, .. }, certification) = service.verify_certified(receipt, trusted).map_err(refused)?;
    if receipt.txid != txid {
        return Err(refused(format!("the node sent the receipt of transaction {}, not of {txid}", receipt.txid)));
    }
    Ok(VerifiedCertificate {
        claims: receipt.claims.map(|claims| Digest(claims.to_hex())),
        signers: certification.signers.iter().map(|node| node.0).collect(),
        voters: certification.voters as u64,
        cosigners: Digest(certification.cosigners.to_hex()),
    })
}

fn refused(reason: impl Display) -> ApiError {
    let hint = "name voters of this network from before the transaction, and from after any recovery or change of voters \
        without co-signatures before it. If that fails, do not rely on the transaction";
    ApiError::new(422, "CertificateNotValid", reason, hint)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::values::Base64;

    /// The packages for Python and TypeScript are tested with the same file.
    fn vectors() -> Value {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../clients/certified-vectors.json");
        serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
    }

    fn check(vectors: &Value, case: &Value, txid: &str) -> Result<VerifiedCertificate, ApiError> {
        let service = Service::from_pem(vectors["service"].as_str().unwrap()).unwrap();
        let receipt = Base64::decode(case["receipt"].as_str().unwrap()).unwrap();
        let trusted = synod_types::Digest::from_hex(case["trusted"].as_str().unwrap()).unwrap();
        verify_under(&service, &receipt, txid.parse().unwrap(), trusted)
    }

    #[test]
    fn agrees_with_the_vectors_of_the_packages() {
        let vectors = vectors();
        for (name, case) in vectors["cases"].as_object().unwrap() {
            match check(&vectors, case, vectors["txid"].as_str().unwrap()) {
                Ok(verified) => {
                    let mut expected = case["certification"].clone();
                    expected["claims"] = vectors["claims"].clone();
                    assert_eq!(json!(verified), expected, "{name}");
                }
                Err(_) => assert!(case["error"].is_string(), "{name}"),
            }
        }
    }

    #[test]
    fn refuses_the_receipt_of_another_transaction() {
        let vectors = vectors();
        let refused = check(&vectors, &vectors["cases"]["recorded"], "2.2").err().unwrap();
        assert_eq!(refused.code(), "CertificateNotValid");
    }
}
