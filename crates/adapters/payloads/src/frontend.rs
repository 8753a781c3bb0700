//! The stateless part.

use std::collections::BTreeSet;
use std::ops::Bound;

use serde::Deserialize;
use serde_json::json;
use synod_companion::payloads::Call;
use synod_kv::State;
use synod_types::{ActorId, Decode, Decoder, Digest, Encode, Time};
use synod_worker::feed::{Page, Subscriber};
use synod_worker::{ActorFacts, Due, Frontend, Method, Plan, Reply, Request, Then};

use crate::{
    Content, HOLDERS_MAX, NAME, PAYLOAD_BYTES_MAX, READERS, RECORDS, Refusal, expiry, record_for, record_json,
    record_reply,
};

pub struct PayloadFrontend;

impl Frontend for PayloadFrontend {
    fn plan(&self, _actor: &ActorFacts, request: &Request<'_>) -> Plan {
        plan(request).unwrap_or_else(|refusal| Plan::Answer(refusal.reply()))
    }

    /// A query is an ID, and whether to list the payloads after it.
    fn read(&self, state: &State, actor: &ActorFacts, query: &[u8]) -> Reply {
        let mut input = Decoder::new(query);
        match (u64::decode(&mut input), bool::decode(&mut input)) {
            (Ok(id), Ok(false)) => {
                record_for(state, actor.id, id).map_or_else(Refusal::reply, |record| record_reply(state, id, &record))
            }
            (Ok(after), Ok(true)) => {
                let own =
                    READERS.range(state, (Bound::Excluded((actor.id, after)), Bound::Included((actor.id, u64::MAX))));
                let page = own
                    .flatten()
                    .filter_map(|((_, id), _)| Some(record_json(state, id, &record_for(state, actor.id, id).ok()?)))
                    .take(LISTED_MAX);
                Reply::json(200, json!({"payloads": page.collect::<Vec<_>>()}).to_string())
            }
            _ => Refusal::RequestNotValid.reply(),
        }
    }

    fn changes(&self, state: &State, subscriber: &Subscriber, page: &mut Page) -> Result<(), Reply> {
        subscriber.refuse_parts(NAME)?;
        let written = RECORDS.writes_in(state, page.range());
        let add_records = || {
            for (seqno, id) in written {
                if !page.covers(seqno) {
                    break;
                }
                if let Ok(record) = record_for(state, subscriber.actor.id, id) {
                    page.add(seqno, NAME, &record_json(state, id, &record).to_string());
                }
            }
        };
        state.budget().padded(add_records, |()| false).expect("each adapter has a whole budget");
        Ok(())
    }

    fn due(&self, state: &State, now: Time) -> Vec<Due> {
        expiry::due(state, now)
    }

    fn may_be_due(&self, input: &[u8]) -> bool {
        matches!(Call::from_bytes(input), Ok(Call::Expire(..)))
    }

    fn takes_long(&self, query: &[u8]) -> bool {
        query.last() == Some(&1)
    }
}

fn plan(request: &Request<'_>) -> Result<Plan, Refusal> {
    let id = |text: &str| text.parse::<u64>().map_err(|_| Refusal::RequestNotValid);
    let read = |id: u64, is_list: bool| Plan::Read([id.to_bytes(), is_list.to_bytes()].concat().into());
    let execute = |call: Vec<u8>| Plan::Execute { calls: vec![call.into()], then: Then::Reply };
    match (request.method, request.path, request.query) {
        (Method::Post, "", "") => Ok(execute(creation(request.body)?)),
        (Method::Get, "", "") => Ok(read(0, true)),
        (Method::Get, "", query) => Ok(read(id(query.strip_prefix("after=").unwrap_or_default())?, true)),
        (Method::Get, path, "") => Ok(read(id(path)?, false)),
        (Method::Delete, path, "") => Ok(execute(Call::Delete(id(path)?).to_bytes())),
        _ => Err(Refusal::RequestNotValid),
    }
}

/// The encoded call that creates the payload in `body`.
fn creation(body: &[u8]) -> Result<Vec<u8>, Refusal> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Body {
        digest: String,
        size: u64,
        holders: Vec<String>,
        expires_at: Option<u64>,
    }
    let body =
        Some(body).filter(|body| body.len() <= BODY_BYTES_MAX).and_then(|body| serde_json::from_slice(body).ok());
    let Body { digest, size, holders, expires_at } = body.ok_or(Refusal::RequestNotValid)?;
    let holders: Option<BTreeSet<_>> = holders.iter().map(|holder| ActorId::from_hex(holder)).collect();
    let content = Content {
        digest: Digest::from_hex(&digest).ok_or(Refusal::RequestNotValid)?,
        size: u32::try_from(size)
            .ok()
            .filter(|size| *size as usize <= PAYLOAD_BYTES_MAX)
            .ok_or(Refusal::PayloadTooLarge)?,
        holders: holders
            .filter(|holders| (1..=HOLDERS_MAX).contains(&holders.len()))
            .ok_or(Refusal::HoldersNotValid)?,
    };
    Ok(match expires_at {
        Some(expires_at) => Call::CreateExpiring(content, Time(expires_at)).to_bytes(),
        None => Call::Create(content).to_bytes(),
    })
}

/// The most payloads in one response: a few milliseconds of work.
const LISTED_MAX: usize = 100;

/// The largest request for a new payload, in bytes: all holders take 5,000.
const BODY_BYTES_MAX: usize = 16 << 10;
