//! The log's frontend.

use bytes::Bytes;
use synod_kv::{State, Tx};
use synod_types::ActorId;
use synod_worker::feed::{Page, Subscriber};
use synod_worker::{
    ActorFacts, ContentType, Frontend, Method, Plan, Reply, Request, Speculation, SpeculationContext, Then,
};

use crate::call::LogCall;
use crate::{MESSAGE_BYTES_MAX, MESSAGES, NAME, Refusal, feed, private, write};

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
        let reply = Some(write(&mut tx, context.actor, LogCall::decode(input))).filter(|reply| reply.writes)?;
        Speculation::new(tx, reply)
    }

    fn changes(&self, state: &State, subscriber: &Subscriber, page: &mut Page) -> Result<(), Reply> {
        subscriber.refuse_parts(NAME)?;
        feed::add_messages(state, subscriber.actor.id, page);
        Ok(())
    }

    /// A query is a key, followed by the author if the message is private.
    fn read(&self, state: &State, actor: &ActorFacts, query: &[u8]) -> Reply {
        let Some((key, author)) = query.split_first_chunk() else { return Refusal::CallMalformed.reply() };
        let key = u64::from_be_bytes(*key);
        let reply = |message| match message {
            Some(message) => Reply::new(200, ContentType::Binary, message),
            None => Refusal::KeyNotFound.reply(),
        };
        if author.is_empty() {
            // All stored values are valid messages.
            return reply(MESSAGES.get(state, &key).ok().flatten().map(|message| message.to_bytes()));
        }
        let Ok(author) = author.try_into().map(ActorId) else { return Refusal::CallMalformed.reply() };
        let found = state.budget().padded(|| private::get(state, actor.id, author, key), Option::is_some);
        // Without a budget for padding, the node repeats the read on another thread.
        reply(found.ok().flatten())
    }
}

fn plan(actor: ActorId, request: &Request<'_>) -> Result<Plan, Refusal> {
    let body = || Some(request.body).filter(|body| body.len() <= MESSAGE_BYTES_MAX).ok_or(Refusal::MessageTooLarge);
    let plan = match (request.path.split_once('/'), request.method) {
        (Some(("private", segment)), Method::Get) => {
            let author = parameter(request, "author=")?.map_or(Some(actor), ActorId::from_hex);
            let author = author.ok_or(Refusal::QueryInvalid)?;
            Plan::Read([&key(segment)?.to_be_bytes()[..], &author.0].concat().into())
        }
        (Some(("private", segment)), Method::Put) => {
            let readers = parameter(request, "readers=")?.unwrap_or_default();
            execute(LogCall::PutPrivate { key: key(segment)?, readers, message: body()? })
        }
        // To ignore a list of readers would publish the message. To ignore an author would return that of any actor,
        // or delete the caller's own.
        _ if !request.query.is_empty() => return Err(Refusal::QueryInvalid),
        (Some(("private", segment)), Method::Delete) => execute(LogCall::DeletePrivate { key: key(segment)? }),
        (None, Method::Delete) => execute(LogCall::Delete { key: key(request.path)? }),
        (Some(("groups", name)), Method::Put) => execute(LogCall::SetGroup { name, actors: body()? }),
        (None, Method::Get) => Plan::Read(Bytes::copy_from_slice(&key(request.path)?.to_be_bytes())),
        (None, Method::Put) => execute(LogCall::Put { key: key(request.path)?, message: body()? }),
        (Some((segment, "random")), Method::Post) => execute(LogCall::Random { key: key(segment)? }),
        (None | Some(("private" | "groups", _) | (_, "random")), _) => return Err(Refusal::MethodNotAllowed),
        (Some(_), _) => return Err(Refusal::PathUnknown),
    };
    Ok(plan)
}

/// The value of the only parameter that the query may have.
fn parameter<'r>(request: &Request<'r>, prefix: &str) -> Result<Option<&'r str>, Refusal> {
    if request.query.is_empty() {
        return Ok(None);
    }
    request.query.strip_prefix(prefix).map(Some).ok_or(Refusal::QueryInvalid)
}

fn execute(call: LogCall<'_>) -> Plan {
    Plan::Execute { calls: vec![call.encode()], then: Then::Reply }
}

fn key(segment: &str) -> Result<u64, Refusal> {
    // `parse` alone would accept a leading plus sign.
    let digits = segment.bytes().all(|byte| byte.is_ascii_digit());
    segment.parse().ok().filter(|_| digits).ok_or(Refusal::KeyInvalid)
}
