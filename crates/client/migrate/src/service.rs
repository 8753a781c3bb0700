//! The certificate file of a service whose key members have replaced.
//!
//! Only a running node serves that file, and this version cannot run the old nodes. Without it, receipts from after the
//! first replacement would not verify.

use synod_crypto::x509::{Validity, service_certificate};
use synod_crypto::{ServiceKey, SessionKeys, VerifyingKey, derive, labels};
use synod_ledger::{BlockHeader, ServiceHistory, ServiceIdentity};
use synod_types::TxId;
use zeroize::Zeroizing;

/// The certificate of the last of `services`, with the terms of all. `None` if their keys do not derive from `first`
/// and `session`.
pub(crate) fn with_history(
    first: &ServiceKey,
    session: &SessionKeys,
    services: &[(VerifyingKey, BlockHeader)],
) -> Option<String> {
    let mut key = first.clone();
    let mut history = ServiceHistory::new(key.verifying_key().clone());
    for (announced, header) in services.iter().skip(1) {
        let secret = Zeroizing::new([&session.application.expose_secret()[..], &key.expose_scalar()[..]].concat());
        let seed = Zeroizing::new(derive(&secret, labels::NEXT_SERVICE, &[&header.network.0, &header.chain.0]));
        key = ServiceKey::from_seed(&seed);
        if key.verifying_key() != announced {
            return None;
        }
        history.push(announced.clone(), TxId::new(header.view, header.first_seqno));
    }
    let certificate = service_certificate(&key, Validity::endless(services.last()?.1.time));
    Some(certificate.to_pem() + &history.to_pem(&ServiceIdentity::new(key)))
}
