//! The writes, governance requests and queries that clients send to the cluster.

use bytes::Bytes;
use synod_node::{
    Answer, CLIENT_READS_AT_ONCE_MAX, CLIENT_READS_WAITING_MAX, ClientRequest, Event, Query, QueryAnswer, Refusal,
};
use synod_types::{ActorId, AdapterId, Encode, Encoder, NodeId, RequestId, TxId};

use super::Cluster;

impl Cluster {
    /// A write of the founder with an ID that no other request has.
    pub fn write_of(&self, token: u64, call: Bytes) -> ClientRequest {
        let request_id = RequestId(u128::from(token).to_le_bytes());
        let (actor, adapter) = (self.member, AdapterId(0));
        ClientRequest {
            token,
            connection: 0,
            actor,
            validity: self.validity,
            request_id,
            adapter,
            calls: vec![call],
            speculations: Vec::new(),
            signed: None,
            expiry: None,
        }
    }

    pub(super) fn send(&mut self, node: NodeId, request: ClientRequest) {
        self.events.push_back((node, Event::Requests(vec![request])));
    }

    pub fn write(&mut self, node: NodeId, id: u8, call: Bytes) -> Result<Answer, Refusal> {
        self.write_by(self.member, node, id, call)
    }

    pub fn write_as_unknown_actor(&mut self, node: NodeId, call: Bytes) -> Result<Answer, Refusal> {
        self.write_by(ActorId([9; 32]), node, 1, call)
    }

    /// Sends a write with the given token. [`Self::answer`] returns the response.
    pub fn submit(&mut self, node: NodeId, token: u64, id: u8, call: Bytes) {
        self.send(node, ClientRequest { request_id: RequestId([id; 16]), ..self.write_of(token, call) });
    }

    /// Sends a write of `actor` with the given token.
    pub fn submit_by(&mut self, actor: ActorId, node: NodeId, token: u64, call: Bytes) {
        let request_id = RequestId([0xff; 16]);
        self.send(node, ClientRequest { actor, request_id, ..self.write_of(token, call) });
    }

    /// Sends a governance request of the founder with the given token.
    pub fn submit_governance(&mut self, node: NodeId, token: u64, id: u8, call: Bytes) {
        let (request_id, adapter) = (RequestId([id; 16]), AdapterId::GOVERNANCE);
        self.send(node, ClientRequest { request_id, adapter, ..self.write_of(token, call) });
    }

    /// Sends a governance request of `actor` with the given token.
    pub fn submit_governance_by(&mut self, actor: ActorId, node: NodeId, token: u64, call: Bytes) {
        let (request_id, adapter) = (RequestId([0xff; 16]), AdapterId::GOVERNANCE);
        self.send(node, ClientRequest { actor, request_id, adapter, ..self.write_of(token, call) });
    }

    /// A write of the founder as one node forwards it to another.
    pub fn forwarded(&self, id: u8, call: Bytes) -> Vec<u8> {
        let request = ClientRequest { request_id: RequestId([id; 16]), ..self.write_of(7, call) };
        let mut out = Encoder::default();
        1u8.encode(&mut out);
        out.list(&[request]);
        out.finish()
    }

    pub fn answer(&mut self, token: u64) -> Result<Answer, Refusal> {
        self.run_until(|cluster| cluster.answers.remove(&token))
    }

    /// Sends a governance request of `actor` and waits for the response.
    pub fn govern(&mut self, node: NodeId, actor: ActorId, id: u8, call: Bytes) -> Result<Answer, Refusal> {
        self.request(node, actor, id, AdapterId::GOVERNANCE, call)
    }

    /// Sends a write of `actor` and waits for the response.
    pub fn write_by(&mut self, actor: ActorId, node: NodeId, id: u8, call: Bytes) -> Result<Answer, Refusal> {
        self.request(node, actor, id, AdapterId(0), call)
    }

    fn request(
        &mut self,
        node: NodeId,
        actor: ActorId,
        id: u8,
        adapter: AdapterId,
        call: Bytes,
    ) -> Result<Answer, Refusal> {
        let token = self.next_token();
        let request_id = RequestId([id; 16]);
        self.send(node, ClientRequest { actor, request_id, adapter, ..self.write_of(token, call) });
        self.answer(token)
    }

    /// Sends requests together, each with its own ID, and waits for all responses.
    pub fn request_at_once(
        &mut self,
        node: NodeId,
        actor: ActorId,
        calls: &[(AdapterId, Bytes)],
    ) -> Vec<Result<Answer, Refusal>> {
        let calls: Vec<_> = calls.iter().map(|(adapter, call)| (actor, *adapter, call.clone())).collect();
        self.requests_at_once(node, &calls)
    }

    /// Sends requests of several actors together, in this order, and waits for all responses.
    pub fn requests_at_once(
        &mut self,
        node: NodeId,
        calls: &[(ActorId, AdapterId, Bytes)],
    ) -> Vec<Result<Answer, Refusal>> {
        let tokens = self.send_at_once(node, calls);
        tokens.into_iter().map(|token| self.answer(token)).collect()
    }

    /// Sends requests of several actors together, in this order. Returns their tokens.
    pub fn send_at_once(&mut self, node: NodeId, calls: &[(ActorId, AdapterId, Bytes)]) -> Vec<u64> {
        let tokens: Vec<_> = calls.iter().map(|_| self.next_token()).collect();
        let request = |(token, (actor, adapter, call)): (&u64, &(ActorId, AdapterId, Bytes))| {
            let write = self.write_of(*token, call.clone());
            ClientRequest { actor: *actor, adapter: *adapter, ..write }
        };
        let requests = tokens.iter().zip(calls).map(request).collect();
        self.events.push_back((node, Event::Requests(requests)));
        tokens
    }

    /// Whether a request has an unread response.
    pub fn is_answered(&self, token: u64) -> bool {
        self.answers.contains_key(&token)
    }

    /// Sends one write per call together, all with the same ID.
    pub fn write_at_once(&mut self, node: NodeId, id: u8, calls: &[Bytes]) -> Vec<Result<Answer, Refusal>> {
        let tokens: Vec<_> = calls.iter().map(|_| self.next_token()).collect();
        let request = |(token, call): (&u64, &Bytes)| {
            let write = self.write_of(*token, call.clone());
            ClientRequest { request_id: RequestId([id; 16]), ..write }
        };
        let requests = tokens.iter().zip(calls).map(request).collect();
        self.events.push_back((node, Event::Requests(requests)));
        tokens.into_iter().map(|token| self.answer(token)).collect()
    }

    /// Sends one write per call together, and waits for all responses.
    pub fn write_many(&mut self, node: NodeId, calls: &[Bytes]) {
        let first = self.last_token + 1;
        let requests: Vec<_> = (first..).zip(calls).map(|(token, call)| self.write_of(token, call.clone())).collect();
        self.last_token += requests.len() as u64;
        let wanted = requests.len();
        self.events.push_back((node, Event::Requests(requests)));
        self.run_until(|cluster| (cluster.answers.len() == wanted).then_some(()));
        assert!(std::mem::take(&mut self.answers).into_values().all(|answer| answer.is_ok()));
    }

    pub fn query(&mut self, node: NodeId, query: Query) -> Result<QueryAnswer, Refusal> {
        let token = self.next_token();
        self.events.push_back((node, Event::Query { token, query }));
        self.run_until(|cluster| cluster.query_answers.remove(&token))
    }

    /// The answer to an earlier query.
    pub fn next_query_answer(&mut self) -> Result<QueryAnswer, Refusal> {
        self.run_until(|cluster| cluster.query_answers.pop_first()).1
    }

    /// Requests as many receipts of a transaction as reads can wait, each for another actor.
    pub fn take_all_reads(&mut self, node: NodeId, txid: TxId) {
        let actors = (0..(CLIENT_READS_AT_ONCE_MAX + CLIENT_READS_WAITING_MAX) as u64).map(|number| {
            let mut id = [0; 32];
            id[..8].copy_from_slice(&number.to_be_bytes());
            ActorId(id)
        });
        let receipts: Vec<_> = actors.map(|actor| Query::Receipt(txid, actor)).collect();
        self.ask_many(node, &receipts);
    }

    /// Sends all `queries` together.
    pub fn ask_many(&mut self, node: NodeId, queries: &[Query]) {
        for query in queries {
            let token = self.next_token();
            self.events.push_back((node, Event::Query { token, query: *query }));
        }
    }

    /// Sends all `queries` together, and waits for all answers, in the order of the queries.
    pub fn query_many(&mut self, node: NodeId, queries: &[Query]) -> Vec<Result<QueryAnswer, Refusal>> {
        self.ask_many(node, queries);
        self.run_until(|cluster| (cluster.query_answers.len() == queries.len()).then_some(()));
        std::mem::take(&mut self.query_answers).into_values().collect()
    }

    pub(super) fn next_token(&mut self) -> u64 {
        self.last_token += 1;
        self.last_token
    }
}
