//! Registers revocation lists: one of the actor's own CA, and one of each CA below it (RFC 5280, section 6.3).

use synod_crypto::chain::{self, ChainRefused};
use synod_crypto::crl::RevocationList;
use synod_crypto::{Algorithms, Certificate};
use synod_types::ActorId;

use crate::context::Work;
use crate::entries::{ActorEntry, CrlEntry};
use crate::event::Event;
use crate::format::bounded::Blob;
use crate::identity::IdentityRefused;
use crate::limits::{CRL_BYTES_MAX, SUB_CA_CRL_BYTES_MAX, SUB_CA_CRLS_MAX};
use crate::protocol::Feature;
use crate::refused::Refused;
use crate::request::SubCaChain;
use crate::tables::{Mark, REVOKED, SUB_CA_CRLS, SUB_CA_CRLS_CHANGED};

/// Replaces the list of the actor `id`.
pub(crate) fn revoke(work: &mut Work<'_>, id: ActorId, crl: &Blob<CRL_BYTES_MAX>) -> Result<(), Refused> {
    let (entry, known) = (actor(work, id)?, work.tables().revoked(&id)?);
    let check = |algorithms| checked(work, crl, entry.certificate.as_slice(), known.as_ref(), algorithms);
    let list = check(Algorithms::All)?;
    if !work.tables().has(Feature::AllCertificateAlgorithms)? && check(Algorithms::Basic).is_err() {
        return Err(Refused::ProtocolTooLow {
            what: "a list with this signature algorithm",
            needed: Feature::AllCertificateAlgorithms.protocol(),
        });
    }
    let key = work.tables().key_of(&id)?;
    REVOKED.put(&mut work.tx, &key, &list);
    work.events.push(Event::ActorChanged { id });
    Ok(())
}

/// Replaces the list of the CA at the start of `chain`, which leads to the actor `id`.
pub(crate) fn revoke_below(
    work: &mut Work<'_>,
    id: ActorId,
    crl: &Blob<CRL_BYTES_MAX>,
    chain: &SubCaChain,
) -> Result<(), Refused> {
    if !work.tables().has(Feature::SubCaRevocation)? {
        return Err(Refused::ProtocolTooLow {
            what: "the list of a sub-CA",
            needed: Feature::SubCaRevocation.protocol(),
        });
    }
    let chain: Vec<_> = chain.iter().map(|der| der.to_vec()).collect();
    let issuer = sub_ca(&actor(work, id)?, &chain).map_err(|why| Refused::Crl { why: why.into() })?;
    // Leaves belong to the nearest actor, and only its lists count for them.
    for certificate in chain.iter().filter_map(|der| Certificate::from_der(der.clone()).ok()) {
        if work.tables().actor_with_key(&certificate.actor_id())?.is_some_and(|nearer| nearer != id) {
            return Err(Refused::Crl { why: ChainRefused::OtherAuthority.into() });
        }
    }
    let mut others = work.tables().sub_ca_crls(&id)?;
    let known = others.remove(&issuer.spki_digest());
    let list = checked(work, crl, issuer.der(), known.as_ref(), Algorithms::All)?;
    let bytes: usize = others.values().map(|other| other.der.len()).sum();
    if others.len() >= SUB_CA_CRLS_MAX || bytes + crl.len() > SUB_CA_CRL_BYTES_MAX {
        return Err(Refused::TooManyCrls);
    }
    let key = work.tables().key_of(&id)?;
    SUB_CA_CRLS.put(&mut work.tx, &(key, issuer.spki_digest()), &list);
    SUB_CA_CRLS_CHANGED.put(&mut work.tx, &key, &Mark {});
    work.events.push(Event::ActorChanged { id });
    Ok(())
}

fn actor(work: &Work<'_>, id: ActorId) -> Result<ActorEntry, Refused> {
    work.tables().actor(&id)?.ok_or(Refused::NotAnActor { id })
}

/// The first certificate of `chain`, if it is a CA below the actor. Dates do not matter: a list only revokes.
fn sub_ca(actor: &ActorEntry, chain: &[Vec<u8>]) -> Result<Certificate, ChainRefused> {
    let certificates: Result<Vec<_>, _> = chain.iter().cloned().map(Certificate::from_der).collect();
    let certificates = certificates.map_err(|_| ChainRefused::Malformed { what: "certificate" })?;
    let first = certificates.first().ok_or(ChainRefused::Empty)?;
    // Otherwise, the thief of a leaf's key could invent CAs below it, and use up the actor's lists.
    let is_below = certificates.iter().all(Certificate::is_authority)
        && actor.certificate.read().is_ok_and(|own| own.is_authority() && own.actor_id() != first.actor_id())
        && chain::leads_to(actor.certificate.as_slice(), chain, Algorithms::All);
    if is_below { Ok(first.clone()) } else { Err(ChainRefused::OtherAuthority) }
}

/// The entry of a list that `issuer` has signed, and that is newer than the `known` one.
fn checked(
    work: &Work<'_>,
    der: &Blob<CRL_BYTES_MAX>,
    issuer: &[u8],
    known: Option<&CrlEntry>,
    algorithms: Algorithms,
) -> Result<CrlEntry, Refused> {
    let refused = |why: ChainRefused| Refused::Crl { why: why.into() };
    let list = RevocationList::from_der(der).map_err(refused)?;
    list.check(issuer, work.env.time, algorithms).map_err(refused)?;
    match known {
        Some(known) if list.number <= known.number => {
            Err(Refused::Crl { why: IdentityRefused::CrlNotNewer { number: list.number, last: known.number } })
        }
        _ => Ok(CrlEntry { number: list.number, der: der.clone() }),
    }
}
