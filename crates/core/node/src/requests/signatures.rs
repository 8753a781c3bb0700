//! Signed requests: a node cannot invent or repeat the requests of an actor.
//!
//! A signature is valid for a short window of block time, and its request ID stays in the [table](super::table) for longer. A client signs
//! each retry again, so the window plus its time for retries must fit into the table's.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use synod_crypto::{Algorithm, Certificate};
use synod_governance::{Scope, Tables, UnchangedTables, identify};
use synod_kv::State;
use synod_ledger::{Content, SignedRequest};
use synod_types::limits::RETRY_TIME_MAX;
use synod_types::{ActorId, Digest, RequestId, Time};
use synod_worker::{Method, OwnedRequest, Source};

use crate::requests::table::WINDOW;
use crate::types::Refusal;

/// How far a client's clock may be ahead of the leader's.
pub const SIGNATURE_AHEAD_MAX: Duration = Duration::from_secs(10);

/// How long after its signature a request may be ordered. The client's clock may lag by what the request does not spend waiting.
pub const SIGNATURE_AGE_MAX: Duration = Duration::from_secs(19);

const _: () = assert!(
    SIGNATURE_AHEAD_MAX.as_secs() + RETRY_TIME_MAX.as_secs() + SIGNATURE_AGE_MAX.as_secs() < WINDOW.as_secs(),
    "the last signature of a request expires before its ID"
);

/// The most verified chains in memory: one for each connection of a busy node.
const SIGNERS_MAX: usize = 1_024;

/// Verifies signatures, and remembers the certificate chains that it has verified.
#[derive(Default)]
pub struct Signers {
    /// The tables under which they are valid.
    tables: State,
    known: BTreeMap<Digest, Signer>,
}

struct Signer {
    actor: ActorId,
    valid: std::ops::RangeInclusive<Time>,
    algorithm: Algorithm,
    key: Vec<u8>,
}

/// The block that a request is in.
#[derive(Clone, Copy)]
pub struct Place<'t> {
    /// The network.
    pub network: Digest,
    /// The tables before the block.
    pub tables: &'t State,
    /// Its time.
    pub time: Time,
}

impl Signers {
    /// Checks that `actor` has signed `request` with the ID `id`. The result depends only on the arguments.
    ///
    /// # Errors
    /// If it has not, or not for that time.
    pub fn verify(
        &mut self,
        place: Place<'_>,
        actor: ActorId,
        id: RequestId,
        request: &SignedRequest,
    ) -> Result<(), Refusal> {
        let is_current =
            |time: Time| time <= place.time.after(SIGNATURE_AHEAD_MAX) && place.time.since(time) <= SIGNATURE_AGE_MAX;
        if !is_current(request.message.signed_at) || !is_current(request.message.planned_at) {
            return Err(Refusal::SignatureNotCurrent);
        }
        let Signer { algorithm, key, .. } =
            self.signer(place, request).filter(|it| it.actor == actor).ok_or(Refusal::SignatureInvalid)?;
        let signed = algorithm.verify(key, &request.to_be_signed(place.network, id), &request.message.signature);
        signed.map_err(|_| Refusal::SignatureInvalid)
    }

    fn signer(&mut self, Place { tables, time, .. }: Place<'_>, request: &SignedRequest) -> Option<&Signer> {
        let unchanged = UnchangedTables::between(&self.tables, tables);
        if !(unchanged.actors() && unchanged.revoked()) || self.known.len() >= SIGNERS_MAX {
            *self = Self { tables: tables.clone(), known: BTreeMap::new() };
        }
        // The digest of the chain does not say where one certificate ends.
        let lengths: Vec<_> = request.chain.iter().flat_map(|der| (der.len() as u64).to_le_bytes()).collect();
        let digest = synod_crypto::sha256(&[&request.chain_digest().0, &lengths]);
        if !self.known.get(&digest).is_some_and(|signer| signer.valid.contains(&time)) {
            let chain: Vec<_> = request.chain.iter().map(|der| der.to_vec()).collect();
            let caller = identify(Tables::new(tables), &chain, time).ok()?.ok().filter(|it| it.scope == Scope::Full)?;
            let key = Certificate::from_der(chain.into_iter().next()?).ok()?.spki_der().to_vec();
            let signer = Signer {
                actor: caller.actor,
                valid: time..=caller.valid_until,
                algorithm: Algorithm::of_spki(&key)?,
                key,
            };
            self.known.insert(digest, signer);
        }
        self.known.get(&digest)
    }
}

/// What the worker must plan again for `request`; `None` unless it is for the adapter with this name.
pub fn source_of(request: &SignedRequest, adapter: &str) -> Option<Source> {
    let message = &request.message;
    let methods = [Method::Get, Method::Post, Method::Put, Method::Delete];
    let method = methods.into_iter().find(|method| method_name(*method) == message.method)?;
    let (path, query) = message.target.split_once('?').unwrap_or((&message.target, ""));
    let rest = path.strip_prefix("/app/")?;
    let (name, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (path, query, body) = (path.into(), query.into(), message.body.clone());
    (name == adapter).then_some(Source::Planned(OwnedRequest { method, path, query, body, now: message.planned_at }))
}

/// The name of `method` in HTTP.
pub const fn method_name(method: Method) -> &'static str {
    match method {
        Method::Get => "GET",
        Method::Post => "POST",
        Method::Put => "PUT",
        Method::Delete => "DELETE",
    }
}

/// The actor and the ID of each signed request in a block.
pub fn signed_ids(content: &Content) -> impl Iterator<Item = (ActorId, RequestId)> {
    let records = content.signed.iter().filter_map(|(place, _)| content.requests.get(*place as usize));
    records.map(|record| (record.actor.id, record.request_id))
}

/// Adds the signed requests of a block to `seen`. Returns whether one was in it already, or `is_older`.
pub fn repeats(
    content: &Content,
    seen: &mut HashSet<(ActorId, RequestId)>,
    mut is_older: impl FnMut(ActorId, RequestId) -> bool,
) -> bool {
    signed_ids(content).fold(false, |repeats, (actor, id)| !seen.insert((actor, id)) || repeats || is_older(actor, id))
}
