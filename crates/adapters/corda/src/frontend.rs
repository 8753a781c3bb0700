//! The stateless part.

use serde::Deserialize;
use synod_kv::State;
use synod_types::Digest;
use synod_worker::{ActorFacts, Frontend, Method, Plan, Reply, Request, Then};

use crate::authorise;
use crate::checker::Decision;
use crate::refusal::Refusal;
use crate::request::{self, Notary, TransactionId};
use crate::response::CheckResult;

pub struct CordaFrontend;

impl Frontend for CordaFrontend {
    fn plan(&self, _actor: &ActorFacts, request: &Request<'_>) -> Plan {
        let plan = match (request.method, request.path) {
            (Method::Post, "uniqueness-checker") => plan_check(request),
            (Method::Post, "decision") => plan_lookup(request.body).ok_or(Refusal::RequestNotValid),
            _ => Err(Refusal::RequestNotValid),
        };
        plan.unwrap_or_else(|refusal| Plan::Answer(refusal.reply()))
    }

    /// A query is a notary, and the key of a transaction.
    fn read(&self, state: &State, actor: &ActorFacts, query: &[u8]) -> Reply {
        let &[notary, key] = query.as_chunks().0 else { return Refusal::RequestNotValid.reply() };
        let decision = authorise(state, actor.id, Notary(Digest(notary)))
            .and_then(|()| Decision::load(state, Digest(key))?.ok_or(Refusal::DecisionNotFound));
        decision.map_or_else(Refusal::reply, |decision| Reply::json(200, decision.json()))
    }

    fn may_read_claims(&self, state: &State, actor: &ActorFacts, input: &[u8]) -> bool {
        request::Request::decode(input).is_ok_and(|request| authorise(state, actor.id, request.notary).is_ok())
    }
}

/// Checks that only read are ordered too: a node that lags must not report a decided transaction as unseen.
fn plan_check(request: &Request<'_>) -> Result<Plan, Refusal> {
    let decoded = request::Request::decode(request.body)?;
    Ok(match decoded.check() {
        Ok(_) => Plan::Execute { calls: vec![request.body.to_vec().into()], then: Then::Reply },
        Err(reason) => Plan::Answer(decoded.reply(&CheckResult::MalformedRequest(reason).encode(), request.now)),
    })
}

fn plan_lookup(body: &[u8]) -> Option<Plan> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Body {
        notary: String,
        group: String,
        transaction: String,
    }
    let Body { notary, group, transaction } = serde_json::from_slice(body).ok()?;
    let notary = Notary::new(&notary, &group);
    Some(Plan::Read([notary.0.0, notary.key(&TransactionId::parse(&transaction)?).0].concat().into()))
}
