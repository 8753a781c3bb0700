//! All requests of clients and their responses.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_node::{Answer, ClientRequest, Refusal, SessionValidity, TxStatus};
use synod_types::{ActorId, AdapterId, NodeId, RequestId, Seqno, Time, TxId};
use synod_worker::{ActorFacts, Frontend, Method, Plan, Reply, Request};

use super::secrecy::MARKER;
use super::truth::Truth;
use super::{Checked, violated};
use crate::fragile;

/// The authentication of all clients: always valid, because they have no certificates. It differs from
/// [`SessionValidity::OF_NODE`], with which the leader would take an unsigned request for scheduled work.
pub const VALIDITY: SessionValidity = SessionValidity { seqno: Seqno(u64::MAX), valid_until: Time(u64::MAX - 1) };

/// A call of the log adapter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// Writes a message.
    Put {
        /// The key.
        key: u64,
        /// The message. It contains the marker.
        message: String,
    },
    /// Writes random bytes.
    Random {
        /// The key.
        key: u64,
    },
    /// Raises a counter.
    Count {
        /// The counter.
        counter: u16,
    },
    /// Bytes that are not a call. The adapter rejects them, and there is no transaction.
    Malformed,
    /// The adapter panics, and no call of the request is executed.
    Panics,
    /// An expensive call that is rejected.
    Heavy,
}

/// A request of a client. All retries have the same ID.
#[derive(Clone, Debug)]
pub struct Asked {
    /// The actor.
    pub actor: ActorFacts,
    /// The request ID.
    pub request_id: RequestId,
    /// The calls.
    pub calls: Vec<Call>,
    /// The calls in the frontend's encoding.
    pub planned: Vec<Bytes>,
    /// The last transaction in any response before the first attempt.
    pub floor: Seqno,
    /// The response.
    pub answer: Option<Answer>,
    /// The number of attempts.
    pub times: u32,
}

/// A request of an application or a companion. The ledger must have it unchanged, if at all.
#[derive(Clone, Debug)]
pub struct Submitted {
    /// The actor.
    pub actor: ActorId,
    /// The calls.
    pub calls: Vec<Bytes>,
    /// Its last transaction, if a response has said that it wrote.
    pub txid: Option<TxId>,
    /// Whether the response came from a liar that executes retries again.
    /// If that changes nothing, the liar tells its own client a later transaction.
    pub may_be_repeated: bool,
}

/// A read from a committed snapshot.
#[derive(Clone, Debug)]
pub struct Observation {
    /// The node.
    pub node: NodeId,
    /// The snapshot's last transaction.
    pub seqno: Seqno,
    /// The key read.
    pub key: u64,
    /// The result.
    pub found: Reply,
}

/// All requests, responses and reads.
#[derive(Debug, Default)]
pub struct History {
    asked: Vec<Asked>,
    by_id: BTreeMap<RequestId, usize>,
    /// The requests of applications and companions.
    pub submitted: BTreeMap<RequestId, Submitted>,
    /// The last transaction in any response.
    told: Seqno,
    /// Reads, to be compared with a replay.
    pub observations: Vec<Observation>,
    /// Final transaction statuses.
    pub statuses: Vec<(NodeId, TxId, TxStatus)>,
    /// Receipts.
    pub receipts: Vec<(TxId, Bytes)>,
}

impl History {
    /// Adds a new request. Returns its number.
    pub fn ask(
        &mut self,
        actor: ActorFacts,
        request_id: RequestId,
        calls: Vec<Call>,
        frontend: &dyn Frontend,
    ) -> usize {
        let planned = calls.iter().map(|call| call.plan(&actor, frontend)).collect();
        let number = self.asked.len();
        let asked = Asked { actor, request_id, calls, planned, floor: self.told, answer: None, times: 0 };
        self.asked.push(asked);
        assert!(self.by_id.insert(request_id, number).is_none(), "request ids are drawn apart");
        number
    }

    /// The request for another attempt, for the session `token`.
    pub fn request(&mut self, number: usize, token: u64) -> ClientRequest {
        let asked = &mut self.asked[number];
        asked.times += 1;
        let (actor, request_id, calls) = (asked.actor.id, asked.request_id, asked.planned.clone());
        ClientRequest {
            token,
            connection: number as u64,
            actor,
            validity: VALIDITY,
            request_id,
            adapter: AdapterId(0),
            calls,
            speculations: Vec::new(),
            signed: None,
            expiry: None,
        }
    }

    /// Adds a request of an application or a companion, unless it is a retry.
    pub fn note_submitted(&mut self, request: &ClientRequest) {
        let submitted =
            || Submitted { actor: request.actor, calls: request.calls.clone(), txid: None, may_be_repeated: false };
        self.submitted.entry(request.request_id).or_insert_with(submitted);
    }

    /// Forgets the promises about transactions from `lost` on, which a recovery has dropped.
    pub fn forget_from(&mut self, lost: Seqno) {
        assert!(self.asked.is_empty(), "only applications write in runs with recoveries");
        for submitted in self.submitted.values_mut() {
            submitted.txid.take_if(|txid| txid.seqno >= lost);
        }
        self.receipts.retain(|(txid, _)| txid.seqno < lost);
    }

    /// The actor and the calls of any request with this ID.
    pub fn calls_of(&self, id: RequestId) -> Option<(ActorId, &[Bytes])> {
        match self.by_id(id) {
            Some(asked) => Some((asked.actor.id, &asked.planned)),
            None => self.submitted.get(&id).map(|submitted| (submitted.actor, &submitted.calls[..])),
        }
    }

    /// The last transaction in any response.
    pub const fn told(&self) -> Seqno {
        self.told
    }

    /// All requests.
    pub fn asked(&self) -> &[Asked] {
        &self.asked
    }

    /// The request with this ID.
    pub fn by_id(&self, id: RequestId) -> Option<&Asked> {
        self.by_id.get(&id).map(|number| &self.asked[*number])
    }

    /// Checks the successful response of a node.
    ///
    /// # Errors
    /// If the transaction is not committed, an earlier response differs, or the response does not match the request.
    pub fn answered(&mut self, node: NodeId, number: usize, answer: &Answer, truth: &Truth) -> Checked {
        let asked = &mut self.asked[number];
        let seen =
            |what: &str| format!("node {node} answers request {} with {}: {what}", asked.request_id, answer.txid);
        if truth.view_of(answer.txid.seqno) != Some(answer.txid.view) {
            return violated("a response follows the commit of its transaction", seen("not committed"));
        }
        let panics = asked.panics();
        let fits = |(call, reply): (&Call, &Reply)| if panics { Call::Panics.fits(reply) } else { call.fits(reply) };
        let fits = asked.calls.len() == answer.replies.len() && asked.calls.iter().zip(&answer.replies).all(fits);
        if !fits {
            return violated("each call is answered", seen(&format!("{:?}", answer.replies)));
        }
        if !asked.writes() {
            return Ok(());
        }
        if answer.txid.seqno <= asked.floor {
            return violated("the order keeps real time", seen(&format!("asked after {} was told", asked.floor)));
        }
        match &asked.answer {
            Some(before) if before != answer => {
                violated("a request has one response", seen(&format!("before with {}", before.txid)))
            }
            _ => {
                asked.answer = Some(answer.clone());
                self.told = self.told.max(answer.txid.seqno);
                Ok(())
            }
        }
    }

    /// Checks a refusal of a node.
    ///
    /// # Errors
    /// If there is no reason for it.
    pub fn refused(&self, node: NodeId, number: usize, refusal: Refusal, is_actor: bool) -> Checked {
        let justified = match refusal {
            Refusal::NotAuthorized => !is_actor,
            Refusal::NetworkPaused | Refusal::DiskSpaceLow | Refusal::SignatureNotCurrent => true,
            _ => is_unavailable(refusal),
        };
        if justified {
            return Ok(());
        }
        let id = self.asked[number].request_id;
        violated("a refusal has a reason", format!("node {node} refuses request {id}: {refusal}"))
    }

    /// Checks the read index that a node returns. `floor` is the last transaction in any response before the query.
    ///
    /// # Errors
    /// If the read index is lower than `floor`.
    pub fn read_index(node: NodeId, floor: Seqno, answered: TxId) -> Checked {
        if answered.seqno >= floor {
            return Ok(());
        }
        let seen = format!("node {node} says {answered}, though seqno {floor} had been told");
        violated("a linearizable read sees all earlier responses", seen)
    }

    /// A transaction ID from some response, or one close to it.
    pub fn some_txid(&self, place: usize) -> Option<TxId> {
        let told: Vec<_> =
            self.asked.iter().filter(|asked| asked.writes()).filter_map(|asked| asked.answer.as_ref()).collect();
        (!told.is_empty()).then(|| told[place % told.len()].txid)
    }
}

/// Whether a node may refuse any valid request for this reason, even one of governance.
pub const fn is_unavailable(refusal: Refusal) -> bool {
    matches!(
        refusal,
        Refusal::NoLeader
            | Refusal::NodeRemoved
            | Refusal::Stopping
            | Refusal::DiskStalled
            | Refusal::LedgerUnreadable
            | Refusal::KeysUnavailable
            | Refusal::TooManyPending
    )
}

impl Asked {
    /// Whether the request leads to transactions.
    pub fn writes(&self) -> bool {
        !self.panics() && self.calls.iter().any(Call::writes)
    }

    fn panics(&self) -> bool {
        self.calls.contains(&Call::Panics)
    }
}

impl Call {
    /// A call that writes a unique message.
    pub fn put(key: u64, request: RequestId) -> Self {
        Self::Put { key, message: format!("{MARKER} {request}") }
    }

    /// A call that writes a message of the largest size.
    pub fn put_large(key: u64, request: RequestId) -> Self {
        let mut message = format!("{MARKER} {request} ");
        message.push_str(&".".repeat(synod_log::MESSAGE_BYTES_MAX - message.len()));
        Self::Put { key, message }
    }

    /// Whether the call leads to a transaction.
    pub const fn writes(&self) -> bool {
        matches!(self, Self::Put { .. } | Self::Random { .. } | Self::Count { .. })
    }

    fn plan(&self, actor: &ActorFacts, frontend: &dyn Frontend) -> Bytes {
        let (method, path, body) = match self {
            Self::Put { key, message } => (Method::Put, key.to_string(), message.as_bytes()),
            Self::Random { key } => (Method::Post, format!("{key}/random"), &b""[..]),
            Self::Count { counter } => return fragile::count(*counter),
            Self::Malformed => return Bytes::from_static(b"\xff"),
            Self::Panics => return Bytes::from_static(fragile::PANICS),
            Self::Heavy => return Bytes::from_static(fragile::HEAVY),
        };
        match frontend.plan(actor, &Request { method, path: &path, query: "", body, now: Time(0) }) {
            Plan::Execute { mut calls, .. } if calls.len() == 1 => calls.remove(0),
            other => panic!("the log plans one call for a write, not {other:?}"),
        }
    }

    fn fits(&self, reply: &Reply) -> bool {
        match self {
            Self::Put { .. } => (reply.status, reply.body.len(), reply.writes) == (200, 0, true),
            Self::Random { .. } => (reply.status, reply.body.len(), reply.writes) == (200, 64, true),
            Self::Count { .. } => (reply.status, reply.writes) == (200, true),
            Self::Malformed | Self::Heavy => (reply.status, reply.writes) == (400, false),
            Self::Panics => (reply.status, reply.writes) == (500, false),
        }
    }
}
