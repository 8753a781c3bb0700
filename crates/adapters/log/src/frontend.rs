//! The log's frontend.

use bytes::Bytes;
use synod_kv::{State, Tx};
use synod_types::ActorId;
use synod_worker::feed::{Page, Subscriber};
use synod_worker::{
    ActorFacts, ContentType, Frontend, Method, Plan, Reply, Request, Speculation, SpeculationContext, Then,
};

use crate::call::LogCall;
use crate::{MESSAGE_BYTES_MAX, NAME, Refusal, execution, feed, legacy, messages, settings};

/// The stateless part.
pub struct LogFrontend;

impl Frontend for LogFrontend {
    fn plan(&self, actor: &ActorFacts, request: &Request<'_>) -> Plan {
        plan(actor.id, request).unwrap_or_else(|refusal| Plan::Answer(refusal.reply()))
    }

    /// The log's calls use no gas.
    fn may_speculate(&self, input: &[u8], gas_min: u64) -> bool {
        gas_min == 0 && LogCall::decode(input).is_none_or(LogCall::allows_speculation)
    }

    fn speculate(&self, state: &State, context: &SpeculationContext, input: &[u8]) -> Option<Speculation> {
        let mut tx = Tx::recording(state);
        let reply = execution::write(&mut tx, context.actor, LogCall::decode(input)?).ok()?;
        Speculation::new(tx, reply)
    }

    fn changes(&self, state: &State, subscriber: &Subscriber, page: &mut Page) -> Result<(), Reply> {
        subscriber.refuse_parts(NAME)?;
        feed::add_messages(state, subscriber.actor.id, page);
        Ok(())
    }

    fn read(&self, state: &State, actor: &ActorFacts, query: &[u8]) -> Reply {
        match read(state, actor.id, query) {
            Ok(message) => Reply::new(200, ContentType::Binary, message),
            Err(refusal) => refusal.reply(),
        }
    }
}

/// A query is a key. An author or [`SHARED`] follows, if the request names one.
fn read(state: &State, reader: ActorId, query: &[u8]) -> Result<Bytes, Refusal> {
    let (key, owner) = query.split_first_chunk().ok_or(Refusal::CallMalformed)?;
    let key = u64::from_be_bytes(*key);
    match owner {
        // Nothing is hidden from an author, so this needs no padding.
        [] if settings::has_revision_2(state) => {
            messages::get(state, reader, reader, key).ok_or_else(|| legacy::absence(state, key))
        }
        [] | [SHARED] => legacy::get(state, key).ok_or(Refusal::KeyNotFound),
        author => {
            let Ok(author) = author.try_into().map(ActorId) else { return Err(Refusal::CallMalformed) };
            let found = state.budget().padded(|| messages::get(state, reader, author, key), Option::is_some);
            // Without a budget for padding, the node repeats the read on another thread.
            found.ok().flatten().ok_or(Refusal::KeyNotFound)
        }
    }
}

/// Ends the query for a [shared message](legacy).
const SHARED: u8 = 0;

fn plan(actor: ActorId, request: &Request<'_>) -> Result<Plan, Refusal> {
    let body = || Some(request.body).filter(|body| body.len() <= MESSAGE_BYTES_MAX).ok_or(Refusal::MessageTooLarge);
    let plan = match (request.path.split_once('/'), request.method) {
        (None, Method::Get) => match author(request)? {
            Some(author) => query(request.path, &author.0)?,
            None => query(request.path, &[])?,
        },
        (None, Method::Put) => match parameter(request, "readers=")? {
            Some(readers) => execute(LogCall::PutForReaders { key: key(request.path)?, readers, message: body()? }),
            None => execute(LogCall::Put { key: key(request.path)?, message: body()? }),
        },
        (Some(("private", segment)), Method::Get) => query(segment, &author(request)?.unwrap_or(actor).0)?,
        (Some(("private", segment)), Method::Put) => {
            let readers = parameter(request, "readers=")?.unwrap_or_default();
            execute(LogCall::PutPrivate { key: key(segment)?, readers, message: body()? })
        }
        // To ignore an author would delete the caller's own message.
        _ if !request.query.is_empty() => return Err(Refusal::QueryInvalid),
        (None, Method::Delete) => execute(LogCall::Delete { key: key(request.path)? }),
        (Some(("private", segment)), Method::Delete) => execute(LogCall::DeletePrivate { key: key(segment)? }),
        (Some(("shared", segment)), Method::Get) => query(segment, &[SHARED])?,
        (Some(("shared", segment)), Method::Delete) => execute(LogCall::DeleteShared { key: key(segment)? }),
        (Some(("groups", name)), Method::Put) => execute(LogCall::SetGroup { name, actors: body()? }),
        (Some((segment, "random")), Method::Post) => execute(LogCall::Random { key: key(segment)? }),
        (None | Some(("private" | "shared" | "groups", _) | (_, "random")), _) => {
            return Err(Refusal::MethodNotAllowed);
        }
        (Some(_), _) => return Err(Refusal::PathUnknown),
    };
    Ok(plan)
}

fn author(request: &Request<'_>) -> Result<Option<ActorId>, Refusal> {
    let Some(digits) = parameter(request, "author=")? else { return Ok(None) };
    ActorId::from_hex(digits).map(Some).ok_or(Refusal::QueryInvalid)
}

/// The value of the only parameter that the query may have.
fn parameter<'r>(request: &Request<'r>, prefix: &str) -> Result<Option<&'r str>, Refusal> {
    if request.query.is_empty() {
        return Ok(None);
    }
    request.query.strip_prefix(prefix).map(Some).ok_or(Refusal::QueryInvalid)
}

fn query(segment: &str, owner: &[u8]) -> Result<Plan, Refusal> {
    Ok(Plan::Read([&key(segment)?.to_be_bytes()[..], owner].concat().into()))
}

fn execute(call: LogCall<'_>) -> Plan {
    Plan::Execute { calls: vec![call.encode()], then: Then::Reply }
}

fn key(segment: &str) -> Result<u64, Refusal> {
    // `parse` alone would accept a leading plus sign.
    let digits = segment.bytes().all(|byte| byte.is_ascii_digit());
    segment.parse().ok().filter(|_| digits).ok_or(Refusal::KeyInvalid)
}
