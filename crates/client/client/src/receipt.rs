//! Verifies receipts with only the service's certificate and its key history.

use rustls_pki_types::CertificateDer;
use synod_crypto::{Certificate, CertificateRefused};
use synod_ledger::{
    CertificateRefused as NotCertified, CertifiedReceipt, HistoryRefused, Receipt, ReceiptRefused, ServiceHistory,
    VerifiedReceipt,
};
use synod_types::{Digest, NodeId, TxId};

/// The reason why a receipt is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptError {
    /// The certificate is not a service certificate.
    #[error("the service's certificate is invalid")]
    Service(#[from] CertificateRefused),
    /// The certificate's key did not sign the key history in the file.
    #[error("the key history in the file does not match the service's certificate")]
    History(#[from] HistoryRefused),
    /// The receipt is malformed or belongs to another service.
    #[error("the receipt is invalid")]
    Receipt(#[from] ReceiptRefused),
    /// The receipt has no valid certificate of the trusted voters.
    #[error(transparent)]
    NotCertified(#[from] NotCertified),
}

/// A trusted certificate of the service, with the history of its keys if available.
#[derive(Clone, Debug)]
pub struct Service {
    certificate: Certificate,
    history: Option<ServiceHistory>,
}

/// A verified receipt, and the key that signed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verification {
    /// The receipt's content.
    pub receipt: VerifiedReceipt,
    /// The digest of the service's key that signed it.
    pub key: Digest,
    /// The last transaction that this key signed, if the key is known to be replaced.
    pub until: Option<TxId>,
}

/// Who has co-signed a verified receipt.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Certification {
    /// The nodes that have co-signed.
    pub signers: Vec<NodeId>,
    /// The number of voters at that time.
    pub voters: usize,
    /// The digest of these voters.
    pub cosigners: Digest,
}

impl Service {
    /// Reads the first certificate of a PEM text, and the key history if there is one.
    ///
    /// # Errors
    /// If there is no certificate, or its key did not sign the history.
    pub fn from_pem(text: &str) -> Result<Self, ReceiptError> {
        let certificate = Certificate::from_pem(text)?;
        let history = ServiceHistory::from_pem(text, &certificate.verifying_key()?)?;
        Ok(Self { certificate, history })
    }

    /// The first key of the service, if the text has a key history; otherwise that of the certificate.
    ///
    /// # Errors
    /// If the certificate is not a service certificate.
    pub fn first_key(&self) -> Result<synod_crypto::VerifyingKey, ReceiptError> {
        match self.history.as_ref().and_then(|history| history.terms().next()) {
            Some((term, _)) => Ok(term.key.clone()),
            None => Ok(self.certificate.verifying_key()?),
        }
    }

    /// Verifies a receipt under the certificate's key. With a key history, earlier keys are accepted for the
    /// transactions of their term. The certificate of a certified receipt is ignored: see [`Self::verify_certified`].
    ///
    /// # Errors
    /// If the receipt is invalid.
    pub fn verify(&self, receipt: &[u8]) -> Result<Verification, ReceiptError> {
        match CertifiedReceipt::from_file(receipt) {
            Ok(certified) => self.verify_signed(&certified.receipt),
            Err(NotCertified::Missing) => self.verify_signed(receipt),
            Err(malformed) => Err(malformed.into()),
        }
    }

    /// Verifies a receipt, and that more than two thirds of the voters have co-signed it: those with the digest `trusted`, or the
    /// successors that they have certified. Every node has the service's key, but none can forge this.
    ///
    /// # Errors
    /// If the receipt is invalid, or has no such certificate.
    pub fn verify_certified(
        &self,
        receipt: &[u8],
        trusted: Digest,
    ) -> Result<(Verification, Certification), ReceiptError> {
        let verified = self.verify(receipt)?;
        let proof = CertifiedReceipt::from_file(receipt)?.proof;
        proof.verify(verified.receipt.root, trusted)?;
        let signers = proof.certificate.signatures.iter().map(|(node, _)| *node).collect();
        Ok((
            verified,
            Certification { signers, voters: proof.cosigners.nodes().len(), cosigners: proof.cosigners.digest() },
        ))
    }

    fn verify_signed(&self, receipt: &[u8]) -> Result<Verification, ReceiptError> {
        let key = self.certificate.spki_digest();
        let Some(history) = &self.history else {
            let receipt = Receipt::verify(receipt, &self.certificate.verifying_key()?)?;
            return Ok(Verification { receipt, key, until: None });
        };
        let (receipt, place) = history.verify(receipt)?;
        let term = history.terms().nth(place);
        let (key, until) = term.map_or((key, None), |(term, until)| (term.key.digest(), until));
        Ok(Verification { receipt, key, until })
    }
}

/// Verifies a receipt under one key, regardless of the key's term.
///
/// # Errors
/// If the certificate is not a service certificate, or the receipt is invalid under its key.
pub fn verify_receipt(bytes: &[u8], service: &CertificateDer<'_>) -> Result<VerifiedReceipt, ReceiptError> {
    let key = Certificate::from_der(service.to_vec())?.verifying_key()?;
    Ok(Receipt::verify(bytes, &key)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_certificates_and_receipts_have_different_errors() {
        let key = synod_crypto::ServiceKey::generate();
        let validity = synod_crypto::x509::Validity::days(synod_types::Time(1_700_000_000_000_000), 30);
        let service = synod_crypto::x509::service_certificate(&key, validity).to_pki();
        assert!(matches!(verify_receipt(b"x", &service), Err(ReceiptError::Receipt(_))));
        assert!(matches!(verify_receipt(b"x", &CertificateDer::from(vec![1])), Err(ReceiptError::Service(_))));
    }
}
