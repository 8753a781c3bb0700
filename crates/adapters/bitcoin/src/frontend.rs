//! The stateless part: requests, reads, and the schedule.

use bitcoin::consensus::deserialize;
use serde::Deserialize;
use synod_kv::{State, Tx};
use synod_types::{Decode, Digest, Encode, Time};
use synod_worker::voters::Voters;
use synod_worker::{ActorFacts, ActorKind, Due, Frontend, Method, Plan, Reply, Request, Then};

use crate::api::{RelayReport, Watched};
use crate::call::Call;
use crate::headers::HEADERS_PER_REQUEST_MAX;
use crate::proof::Proof;
use crate::query::Query;
use crate::refusal::Refusal;
use crate::settings::{self, parse_account};
use crate::{addresses, deposits, keys, status, stranded, trail, transitions, withdrawals};

pub struct CustodyFrontend;

impl Frontend for CustodyFrontend {
    fn plan(&self, _actor: &ActorFacts, request: &Request<'_>) -> Plan {
        let plan = match request.method {
            Method::Get => query(request).map(|query| Plan::Read(query.to_bytes().into())),
            Method::Post => {
                call(request).map(|call| Plan::Execute { calls: vec![call.to_bytes().into()], then: Then::Reply })
            }
            _ => Err(Refusal::RequestNotValid),
        };
        plan.unwrap_or_else(|refusal| Plan::Answer(refusal.reply()))
    }

    fn may_be_due(&self, input: &[u8]) -> bool {
        Voters::is_call(input) || matches!(Call::from_bytes(input), Ok(Call::Advance | Call::Message(_)))
    }

    fn read(&self, state: &State, actor: &ActorFacts, query: &[u8]) -> Reply {
        let Some(settings) = settings::in_force(state) else { return Refusal::CustodyNotConfigured.reply() };
        match Query::from_bytes(query) {
            Ok(Query::Status(now)) => status::reply(&status::status(state, now, &settings, actor.id)),
            Ok(Query::Deposits { now, before }) => {
                let numbers = deposits::readable(state, actor.id, before, LISTED_MAX);
                status::reply(&status::deposits(state, now, &settings, numbers))
            }
            Ok(Query::Withdrawals { before }) => {
                let numbers = withdrawals::readable(state, actor.id, before, LISTED_MAX);
                status::reply(&status::withdrawals(state, &settings, numbers))
            }
            Ok(Query::Watched { from }) => {
                let waiting = deposits::waiting(state, WATCHED_MAX).into_iter().map(|(_, deposit)| deposit.outpoint);
                let outpoints =
                    trail::watched(state).into_iter().chain(waiting).chain(stranded::watched(state, WATCHED_MAX));
                status::reply(&Watched {
                    scripts: addresses::scripts(state, from, WATCHED_MAX)
                        .map(|script| script.to_hex_string())
                        .collect(),
                    outpoints: outpoints.map(|outpoint| outpoint.to_string()).collect(),
                })
            }
            Ok(Query::Debts) => status::reply(&status::debts(state, &settings, actor, LISTED_MAX)),
            Ok(Query::Settlements { before }) => {
                let count = if actor.kind == ActorKind::Member { LISTED_MAX } else { 0 };
                status::reply(&status::settlements(state, before, count))
            }
            Err(_) => Refusal::RequestNotValid.reply(),
        }
    }

    /// The organisations take turns, so that one at its quota stops nothing.
    fn due(&self, state: &State, now: Time) -> Vec<Due> {
        let payers = keys::payers(state);
        let Some(&actor) = payers.get(now.seconds() as usize % payers.len().max(1)) else { return Vec::new() };
        let mut trial = Tx::new(state);
        if let Some(settings) = settings::in_force(state) {
            transitions::advance(&mut trial, now, Digest([0; 32]), &settings);
        }
        let is_due = trial.has_written() || settings::are_postponed(state);
        Vec::from_iter(is_due.then(|| Due { actor, call: Call::Advance.to_bytes().into() }))
    }

    fn takes_long(&self, _query: &[u8]) -> bool {
        true
    }
}

fn query(&Request { path, query, now, .. }: &Request<'_>) -> Result<Query, Refusal> {
    let number = |name: &str, default: u64| match query {
        "" => Some(default),
        _ => query.strip_prefix(name)?.parse().ok(),
    };
    let query = match path {
        "status" if query.is_empty() => Some(Query::Status(now)),
        "deposits" => number("before=", u64::MAX).map(|before| Query::Deposits { now, before }),
        "withdrawals" => number("before=", u64::MAX).map(|before| Query::Withdrawals { before }),
        "debts" if query.is_empty() => Some(Query::Debts),
        "settlements" => number("before=", u64::MAX).map(|before| Query::Settlements { before }),
        "watched" => number("from=", 0).and_then(|from| from.try_into().ok()).map(|from| Query::Watched { from }),
        _ => None,
    };
    query.ok_or(Refusal::RequestNotValid)
}

fn call(&Request { path, query, body, .. }: &Request<'_>) -> Result<Call, Refusal> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct AddressRequest {
        account: String,
    }
    let call = match path {
        _ if !query.is_empty() || body.len() > BODY_BYTES_MAX => None,
        "addresses" => match serde_json::from_slice(body) {
            Ok(AddressRequest { account }) => {
                Some(Call::Address(parse_account(&account).ok_or(Refusal::AccountNotValid)?))
            }
            Err(_) => None,
        },
        "reserves" => Some(Call::Reserves),
        "vault" => Some(Call::VaultAddress),
        "headers" if body.len() <= 80 * HEADERS_PER_REQUEST_MAX => {
            body.chunks(80).map(|header| deserialize(header).ok()).collect::<Option<_>>().map(Call::Headers)
        }
        "proofs" => Proof::from_bytes(body).ok().map(Call::Prove),
        "relay" => {
            serde_json::from_slice(body).ok().map(|RelayReport { fee_rate, scanned }| Call::Relay { fee_rate, scanned })
        }
        _ => None,
    };
    call.ok_or(Refusal::RequestNotValid)
}

/// The most deposits or withdrawals in one response.
const LISTED_MAX: usize = 100;

/// The most scripts, and the most outpoints of each kind, in one response to a relay: less than two megabytes.
const WATCHED_MAX: usize = 5_000;

/// The largest request, in bytes. Without witnesses, the two transactions of a proof have at most a million together.
const BODY_BYTES_MAX: usize = 2_100_000;
