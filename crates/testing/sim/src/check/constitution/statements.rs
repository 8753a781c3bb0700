//! The statements of actors, and who has signed them.

use synod_crypto::Certificate;
use synod_crypto::statement::SignedStatement;
use synod_governance::limits::CHAIN_CERTIFICATES_MAX;
use synod_governance::{Role, Tables};
use synod_types::{ActorId, Decode, Digest};

use crate::check::{Checked, violated};
use crate::governor::READABLE;

/// A key under an ID. Members can give the ID another key, and the key another ID. What it has signed counts in neither case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    actor: ActorId,
    digest: ActorId,
}

/// The actor that has sent a request.
#[derive(Clone, Copy, Debug)]
pub struct Signer {
    pub id: ActorId,
    pub key: Key,
    pub role: Role,
}

impl Key {
    /// The key of `actor`, if it is one.
    pub fn of(tables: Tables<'_>, actor: &ActorId) -> Option<Self> {
        let digest = tables.actor(actor).expect(READABLE)?.certificate.actor_id()?;
        Some(Self { actor: *actor, digest })
    }
}

/// The body of a `statement` in the ledger, which the current key of the `caller` must have signed for this `network`.
///
/// Simulated actors have no CA, so their certificate is the whole chain.
pub fn open<B: Decode>(tables: Tables<'_>, network: Digest, caller: ActorId, statement: &[u8]) -> Checked<(B, Signer)> {
    const CLAIM: &str = "only the current key of its sender signs a statement";
    let Ok(signed) = SignedStatement::read(statement, CHAIN_CERTIFICATES_MAX) else {
        return violated(CLAIM, "one is malformed");
    };
    let Some(actor) = tables.actor(&caller).expect(READABLE) else {
        return violated(CLAIM, format!("{caller} is no actor"));
    };
    let Some(Ok(certificate)) = signed.unsigned.chain.first().cloned().map(Certificate::from_der) else {
        return violated(CLAIM, "one has no certificate");
    };
    let key = Key { actor: caller, digest: certificate.actor_id() };
    if Key::of(tables, &caller) != Some(key) || signed.unsigned.network != network {
        return violated(CLAIM, format!("{caller} has sent one of {key:?} for {}", signed.unsigned.network));
    }
    if !has_signed(&certificate, &signed) {
        return violated(CLAIM, format!("one of {caller} has a wrong signature"));
    }
    // The first byte is the version.
    match signed.unsigned.payload.get(1..).map(B::from_bytes) {
        Some(Ok(body)) => Ok((body, Signer { id: caller, key, role: actor.role })),
        _ => violated(CLAIM, format!("one of {caller} is of another kind")),
    }
}

fn has_signed(certificate: &Certificate, signed: &SignedStatement) -> bool {
    let key = synod_crypto::VerifyingKey::from_spki_der(certificate.spki_der()).expect("simulated keys are on P-256");
    let Ok(signature) = signed.signature.as_slice().try_into().map(synod_crypto::Signature) else { return false };
    key.verify(&signed.unsigned.to_be_signed(), &signature).is_ok()
}
