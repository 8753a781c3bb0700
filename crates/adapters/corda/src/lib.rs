//! Corda 5's uniqueness service: it decides whether the states that a transaction spends were spent before. It does not validate
//! contracts, and it does not sign for the notary.
//!
//! | request | answer |
//! |---|---|
//! | `POST /app/corda/uniqueness-checker`, a `UniquenessCheckRequestAvro` in its envelope | 200, a `FlowEvent` in its envelope |
//! | `POST /app/corda/decision`, `{"notary", "group", "transaction"}` | 200, `{"result", "txid"}`; 404 if there is none |
//!
//! Settings: `{"notaries": [{"name": X.500 NAME, "group": ID, "actors": [ID]}]}`. Each notary has its own states, and only its actors
//! may use it.
//!
//! The messages are those of Corda 5.2 (`corda-api`, package `net.corda.data.uniqueness`).

mod avro;
mod checker;
mod frontend;
mod refusal;
mod request;
mod response;

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::Deserialize;
use synod_kv::{Lookup, Tx};
use synod_types::{ActorId, Digest};
use synod_worker::{ActorNames, Adapter, AdapterKit, CallContext, Reply, SetupError};

use crate::refusal::Refusal;
use crate::request::{Notary, Request, TransactionId};
use crate::response::CheckResult;

/// The adapter's name in paths and in the constitution.
pub const NAME: &str = "corda";

/// The adapter, for a worker.
pub fn kit() -> AdapterKit {
    AdapterKit { name: NAME, adapter: || Box::new(Corda), frontend: Arc::new(frontend::CordaFrontend) }
}

/// The name of each result that a transaction can have, with the digest in the receipt of that decision. Empty if the ID is malformed.
///
/// The digest is SHA-256(`synod corda v1` || key || name of the result). The key is SHA-256(notary || ID in upper-case digits), and
/// the notary is SHA-256(SHA-256(X.500 name) || group).
pub fn claims(notary: &str, group: &str, transaction: &str) -> Vec<(&'static str, Digest)> {
    let key = TransactionId::parse(transaction).map(|id| Notary::new(notary, group).key(&id));
    key.into_iter().flat_map(|key| CheckResult::DECIDED.map(|result| (result, checker::claims(key, result)))).collect()
}

static NOTARIES: ActorNames = ActorNames::from_static("corda.notaries");

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    notaries: Vec<NotarySettings>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NotarySettings {
    name: String,
    group: String,
    actors: Vec<String>,
}

/// The ordered part. A call is the body of the request.
struct Corda;

impl Adapter for Corda {
    fn genesis(&mut self, tx: &mut Tx<'_>, settings: &[u8]) -> Result<(), SetupError> {
        let refused = |reason| SetupError { adapter: NAME, reason };
        let form = r#"{"notaries": [{"name": "O=Notary, L=London, C=GB", "group": GROUP, "actors": [ID]}]}"#;
        let Settings { notaries } = serde_json::from_slice(settings)
            .map_err(|error| refused(format!("{error}; the settings have the form {form}")))?;
        let names = notaries.iter().map(|it| (Notary::new(&it.name, &it.group).0.to_hex(), &it.actors[..]));
        NOTARIES.replace(tx, names).map_err(refused)
    }

    fn configure(&mut self, tx: &mut Tx<'_>, _old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        self.genesis(tx, new)
    }

    fn review(&self, _old: &[u8], new: &[u8]) -> Result<(), SetupError> {
        let refused = |reason: String| SetupError { adapter: NAME, reason };
        let Settings { notaries } = serde_json::from_slice(new).map_err(|error| refused(error.to_string()))?;
        let mut seen = BTreeSet::new();
        for NotarySettings { name, group, actors } in &notaries {
            if !seen.insert((name, group)) {
                return Err(refused(format!("the notary {name:?} of group {group:?} is listed twice")));
            }
            ActorNames::check_distinct(actors).map_err(|reason| refused(format!("notary {name:?}: {reason}")))?;
        }
        Ok(())
    }

    fn is_repeatable(&self, _input: &[u8]) -> bool {
        true
    }

    fn execute(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8]) -> Reply {
        let reply = Request::decode(input).and_then(|request| {
            authorise(tx, context.actor.id, request.notary)
                .map_err(|_| Refusal::NotaryNotAllowed(request.describe_notary()))?;
            // The frontend has answered malformed requests.
            checker::execute(tx, context, &request, &request.check().map_err(|_| Refusal::RequestNotValid)?)
        });
        let reply = reply.unwrap_or_else(Refusal::reply);
        let gas = reply.gas + BYTE_GAS * input.len() as u64;
        reply.with_gas(gas)
    }
}

/// The gas for parsing a byte of a call.
const BYTE_GAS: u64 = 10;

fn authorise(view: &impl Lookup, actor: ActorId, notary: Notary) -> Result<(), Refusal> {
    if NOTARIES.has(view, actor, &notary.0.to_hex()) {
        Ok(())
    } else {
        Err(Refusal::NotaryNotAllowed("this notary".into()))
    }
}

#[cfg(test)]
mod tests;
