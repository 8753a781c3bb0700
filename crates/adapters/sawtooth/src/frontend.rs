//! The stateless part. It verifies the signatures, so the worker does not have to.

use bytes::Bytes;
use synod_kv::State;
use synod_types::Decode as _;
use synod_worker::{ActorFacts, ContentType, Frontend, Method, Plan, Reply, Request, Then};

use crate::query::{self, Families, Query as _, ValueAt};
use crate::refusal::Refusal;
use crate::settings::check_reader;
use crate::{EXECUTION_BYTES_MAX, Execution, Outcome};

pub struct SawtoothFrontend;

impl Frontend for SawtoothFrontend {
    fn plan(&self, _actor: &ActorFacts, request: &Request<'_>) -> Plan {
        if request.method != Method::Post || request.body.len() > EXECUTION_BYTES_MAX {
            return Plan::Answer(Refusal::RequestNotValid.reply());
        }
        if request.path != Execution::PATH {
            return Plan::Read([request.path.as_bytes(), b" ", request.body].concat().into());
        }
        let call = Bytes::copy_from_slice(request.body);
        match Execution::from_shared(&call).map(|execution| execution.verify()) {
            Ok(Ok(())) => Plan::Execute { calls: vec![call], then: Then::Reply },
            Ok(Err(invalid)) => Plan::Answer(Outcome::Invalid(invalid).reply()),
            Err(_) => Plan::Answer(Refusal::RequestNotValid.reply()),
        }
    }

    fn read(&self, state: &State, actor: &ActorFacts, query: &[u8]) -> Reply {
        let (path, body) = split(query);
        let answer = query::answer(state, actor.id, path, body);
        answer.map_or_else(Refusal::reply, |answer| Reply::new(200, ContentType::Binary, answer.into()))
    }

    fn may_read_claims(&self, state: &State, actor: &ActorFacts, _input: &[u8]) -> bool {
        check_reader(state, actor.id).is_ok()
    }

    fn takes_long(&self, query: &[u8]) -> bool {
        ![Families::PATH, ValueAt::PATH].contains(&split(query).0)
    }
}

/// A query is the path, a space and the body.
fn split(query: &[u8]) -> (&str, &[u8]) {
    let mut parts = query.splitn(2, |byte| *byte == b' ');
    (parts.next().and_then(|path| str::from_utf8(path).ok()).unwrap_or_default(), parts.next().unwrap_or_default())
}
