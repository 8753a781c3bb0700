//! The state of a request during its execution, and the verification of its statement.

use synod_attest::VendorRoots;
use synod_crypto::chain::is_gateway;
use synod_kv::{State, Tx};
use synod_types::{ActorId, Digest, Seqno, Time};

use crate::entries::ActorEntry;
use crate::event::Event;
use crate::format::bounded::Blob;
use crate::identity::{Authenticated, Caller, Scope, authenticate};
use crate::protocol::Feature;
use crate::refused::Refused;
use crate::request::Statement;
use crate::statement::{Body, StatementRefused, open};
use crate::tables::Tables;

/// The facts of the transaction that executes a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Env {
    /// The network.
    pub network: Digest,
    /// The transaction's seqno.
    pub seqno: Seqno,
    /// The ledger time.
    pub time: Time,
    /// The root over all earlier transactions.
    pub root: Digest,
    /// The makers of processors whose evidence admits nodes: the same in every network, except in tests.
    pub vendors: VendorRoots,
}

/// The state of a request during its execution.
pub(crate) struct Work<'s> {
    pub state: &'s State,
    pub env: &'s Env,
    pub tx: Tx<'s>,
    pub events: Vec<Event>,
}

impl Work<'_> {
    pub fn tables(&self) -> Tables<'_> {
        Tables(&self.tx)
    }
}

/// Verifies a statement that `caller` submitted and signed.
pub(crate) fn signed<B: Body>(
    work: &Work<'_>,
    caller: &Caller,
    bytes: &[u8],
) -> Result<(B, ActorId, ActorEntry), Refused> {
    if work.tables().actor(&caller.actor)?.is_none() {
        return Err(Refused::NotAnActor { id: caller.actor });
    }
    let (body, actor, entry) = opened(work, bytes)?;
    if actor == caller.actor { Ok((body, actor, entry)) } else { Err(Refused::SignerIsNotCaller) }
}

/// Verifies the statement of any actor.
pub(crate) fn opened<B: Body>(work: &Work<'_>, bytes: &[u8]) -> Result<(B, ActorId, ActorEntry), Refused> {
    let (body, statement) = open::<B>(bytes)?;
    let unsigned = &statement.unsigned;
    if unsigned.network != work.env.network {
        return Err(Refused::OtherNetwork);
    }
    let Authenticated { id: actor, entry, leaf, scope } = authenticate(work.tables(), &unsigned.chain, work.env.time)??;
    let signature = unsigned.algorithm.verify(&leaf.spki, &unsigned.to_be_signed(), &statement.signature);
    signature.map_err(|_| StatementRefused::Signature)?;
    if unsigned.chain.first().is_some_and(|leaf| is_gateway(leaf)) && work.tables().has(Feature::GatewayLeaves)? {
        return Err(Refused::SignerIsGateway);
    }
    if scope == Scope::Renewal && !body.is_about_renewal(work.tables())? {
        return Err(Refused::CertificateExpired);
    }
    Ok((body, actor, entry))
}

/// Like [`signed`], but only members may submit the statement.
pub(crate) fn signed_by_member<B: Body>(
    work: &Work<'_>,
    caller: &Caller,
    bytes: &[u8],
) -> Result<(B, ActorId, ActorEntry), Refused> {
    if !work.tables().is_member(&caller.actor)? {
        return Err(Refused::NotAMember { id: caller.actor });
    }
    signed(work, caller, bytes)
}

/// The digest of a statement. The tables keep only this, to recognise a statement that the ledger holds. Whole
/// statements would add a certificate chain to the tables with every ballot.
pub(crate) fn statement_digest(statement: &Statement) -> Blob<32> {
    Blob::new(synod_crypto::sha256(&[statement]).0.to_vec()).expect("a digest of this size")
}
