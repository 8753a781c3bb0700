//! Nodes and workers with an instant network and instant disks.

#[path = "harness/disks.rs"]
pub mod disks;
#[path = "harness/settable.rs"]
mod settable;
#[path = "harness/snapshots.rs"]
mod snapshots;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use synod_crypto::{
    ActorKey, AuditorKeys, Certificate, LedgerKeys, NodeKey, ServiceKey, SessionKeys, VerifyingKey, x509,
};
use synod_governance::Statement;
use synod_governance::bounded::List;
use synod_governance::limits::APPROVALS_MAX;
use synod_ledger::{Receipt, SealedBlock};
use synod_node::{
    Action, Answer, Availability, CLIENT_READS_AT_ONCE_MAX, CLIENT_READS_WAITING_MAX, ClientRequest, Config, Event,
    Genesis, GovernanceCommitted, KeyRecords, Node, OldKeys, Opening, Proof, Query, QueryAnswer, RecoverError, Refusal,
    Role, Start, StartError, Status, StopReason,
};
use synod_types::boundary::{Append, EntryKind, LedgerRange, LogRecord};
use synod_types::{
    ActorId, AdapterId, Decode, Digest, Encode, Encoder, Epoch, NodeId, RequestId, Seqno, Time, TxId, Untrusted,
};
use synod_worker::{ActorFacts, ActorKind, AdapterKit, Method, Plan, Request, Worker};

/// A node with its worker and its disk.
struct Machine {
    node: Option<Node>,
    worker: Worker,
    log: Vec<LogRecord>,
    vote: Option<Bytes>,
    /// The parts of the newest snapshot.
    snapshot: Option<Vec<Bytes>>,
    starts: u8,
    /// How far its clock is ahead of the cluster's clock, in microseconds.
    ahead: i64,
}

impl Machine {
    fn clock(&self, now: Time) -> Time {
        Time(now.0.checked_add_signed(self.ahead).unwrap())
    }
}

pub struct Cluster {
    machines: BTreeMap<NodeId, Machine>,
    events: VecDeque<(NodeId, Event)>,
    /// Blocked directions: sender and receiver.
    blocked: BTreeSet<(NodeId, NodeId)>,
    /// The sender whose long blocks are corrupted on the way.
    pub corrupted: Option<NodeId>,
    /// After how many bytes of the log nodes take a snapshot. Applies from their next start on.
    pub snapshot_interval: Option<u64>,
    /// The node whose state has a wrong digest, until it reports that.
    pub faulty: Option<NodeId>,
    /// The most simultaneous reads for clients at one node.
    pub reads_at_once: usize,
    /// Whether blocks from the ledger stay in `openings`.
    pub holds_openings: bool,
    openings: Vec<(NodeId, Opening)>,
    /// Messages to slots without a machine.
    pub to_unlisted: Vec<Bytes>,
    /// The nodes to which others have sent session keys.
    pub keys_sent_to: BTreeSet<NodeId>,
    /// What each node has reported about old keys.
    pub old_keys: BTreeMap<NodeId, Vec<OldKeys>>,
    /// Whether messages with shares are lost.
    pub drops_shares: bool,
    /// Why nodes have stopped.
    stops: BTreeMap<NodeId, StopReason>,
    /// The node that crashes in its next append, and the number of entries on its disk then.
    crash: Option<(NodeId, usize)>,
    now: Time,
    kits: Vec<AdapterKit>,
    keys: BTreeMap<NodeId, NodeKey>,
    /// All keys that nodes have had. Running nodes would hand over what these open.
    earlier_keys: Vec<NodeKey>,
    pub network: Digest,
    /// The first key of the service.
    service: VerifyingKey,
    member: ActorId,
    /// The authentication of later writes.
    pub proof: Proof,
    /// The member's key and certificate.
    pub founder: (ActorKey, Certificate),
    /// The governance events of each node since its last start, including the replay.
    pub governed: BTreeMap<NodeId, Vec<GovernanceCommitted>>,
    /// The last announced peers of each node.
    pub announced_peers: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// The last announced availability of each node.
    pub availability: BTreeMap<NodeId, Availability>,
    /// The keys of the nodes' last starts.
    peer_keys: BTreeMap<NodeId, Digest>,
    /// The rotated service keys that each node has reported since its last start, including the replay.
    pub rotated: BTreeMap<NodeId, Vec<VerifyingKey>>,
    answers: BTreeMap<u64, Result<Answer, Refusal>>,
    query_answers: BTreeMap<u64, Result<QueryAnswer, Refusal>>,
    last_token: u64,
}

/// The call that stores `message` under `key`.
pub fn put(key: u64, message: &str) -> Bytes {
    let request =
        Request { method: Method::Put, path: &key.to_string(), query: "", body: message.as_bytes(), now: Time(0) };
    match synod_log::kit().frontend.plan(&member_facts(ActorId::default()), &request) {
        Plan::Execute { mut calls, .. } => calls.remove(0),
        other => panic!("not a write: {other:?}"),
    }
}

/// A call that the adapter rejects.
pub fn refused_call() -> Bytes {
    Bytes::from_static(b"\xff\xff\xff")
}

const fn member_facts(id: ActorId) -> ActorFacts {
    ActorFacts { id, kind: ActorKind::Member }
}

impl Cluster {
    pub fn new(nodes: u64) -> Self {
        Self::with_clock(nodes, NodeId(1), 0)
    }

    /// A cluster with a leader whose clock is ahead of all others by `seconds`, or behind if negative.
    pub fn led_by_clock_ahead(nodes: u64, seconds: i64) -> (Self, NodeId) {
        // Elections depend on time differences, not on the absolute time.
        let leader = Self::new(nodes).run_until_leader();
        let mut cluster = Self::with_clock(nodes, leader, seconds);
        assert_eq!(cluster.run_until_leader(), leader);
        (cluster, leader)
    }

    pub fn with_clock(nodes: u64, node: NodeId, seconds_ahead: i64) -> Self {
        let ids = (1..=nodes).map(NodeId);
        let keys: BTreeMap<_, _> = ids.map(|id| (id, NodeKey::from_seed(&[id.0 as u8; 32]))).collect();
        let service_key = ServiceKey::from_seed(&[100; 32]);
        let session_keys = SessionKeys::generate(Epoch(1));
        let actor_key = ActorKey::from_seed(&[101; 32]);
        let now = Time(1_800_000_000_000_000);
        let validity = x509::Validity { from: Time(0), until: Time(now.0 + 1_000_000_000_000) };
        let certificate = x509::actor_certificate(&actor_key, "Port of Antwerp", validity);
        let member = certificate.actor_id();
        let kits = vec![settable::kit()];
        // In the past, so that a slow clock does not delay blocks: block time never decreases.
        let mut genesis = Genesis::new("network", Time(now.0 - 3_600_000_000)).unwrap();
        genesis.add_actor(synod_governance::Role::Member, "Port of Antwerp", &certificate).unwrap();
        // Each node has another owner, so that a majority of them restores the network's keys.
        for (id, key) in &keys {
            let (name, address) = (format!("node {id}"), format!("127.0.0.1:{}", 7_000 + id.0));
            let owner = x509::actor_certificate(&ActorKey::from_seed(&[150 + id.0 as u8; 32]), &name, validity);
            genesis.add_actor(synod_governance::Role::Participant, &name, &owner).unwrap();
            genesis.add_node(*id, &name, owner.actor_id(), key.verifying_key(), &address).unwrap();
        }
        genesis.add_adapter("log", "").unwrap();
        let first = genesis.seal(&kits, &service_key, &session_keys, [1; 32]).unwrap();
        let network = SealedBlock::from_bytes(&first.payload).unwrap().header.network;
        let machine = || Machine {
            node: None,
            worker: Worker::new(&kits),
            log: vec![first.clone()],
            vote: None,
            snapshot: None,
            starts: 0,
            ahead: 0,
        };
        let machines = keys.keys().map(|id| (*id, machine())).collect();
        let mut cluster = Self {
            machines,
            events: VecDeque::new(),
            blocked: BTreeSet::new(),
            corrupted: None,
            snapshot_interval: None,
            faulty: None,
            reads_at_once: 0,
            holds_openings: false,
            openings: Vec::new(),
            to_unlisted: Vec::new(),
            keys_sent_to: BTreeSet::new(),
            old_keys: BTreeMap::new(),
            drops_shares: false,
            stops: BTreeMap::new(),
            crash: None,
            now,
            kits: kits.clone(),
            earlier_keys: keys.values().cloned().collect(),
            keys,
            network,
            service: service_key.verifying_key().clone(),
            member,
            proof: ALWAYS_VALID,
            founder: (actor_key, certificate),
            governed: BTreeMap::new(),
            announced_peers: BTreeMap::new(),
            availability: BTreeMap::new(),
            peer_keys: BTreeMap::new(),
            rotated: BTreeMap::new(),
            answers: BTreeMap::new(),
            query_answers: BTreeMap::new(),
            last_token: 0,
        };
        cluster.machines.get_mut(&node).unwrap().ahead = seconds_ahead * 1_000_000;
        cluster.start_all();
        cluster
    }

    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        let running: Vec<_> =
            self.machines.iter().filter(|(_, machine)| machine.node.is_some()).map(|(id, _)| *id).collect();
        running.into_iter()
    }

    pub fn now(&self) -> Time {
        self.now
    }

    pub fn status(&self, node: NodeId) -> Status {
        self.machines[&node].node.as_ref().unwrap().status()
    }

    /// The number of entries in the log of `node`.
    pub fn entries(&self, node: NodeId) -> usize {
        self.machines[&node].log.len()
    }

    pub fn read(&self, node: NodeId, key: u64) -> Option<String> {
        let reader = self.machines[&node].worker.reader();
        let frontend = reader.frontend(AdapterId(0)).unwrap();
        let request = Request { method: Method::Get, path: &key.to_string(), query: "", body: b"", now: Time(0) };
        let facts = member_facts(self.member);
        let Plan::Read(query) = frontend.plan(&facts, &request) else { panic!("not a read") };
        let reply = frontend.read(&reader.latest().state, &facts, &query);
        (reply.status == 200).then(|| String::from_utf8(reply.body.to_vec()).unwrap())
    }

    /// The state size of each actor in bytes, as `node` knows it.
    pub fn used(&self, node: NodeId) -> BTreeMap<ActorId, u64> {
        synod_worker::state_used(&self.machines[&node].worker.reader().latest().state)
    }

    /// A write of the founder with an ID that no other request has.
    fn write_of(&self, token: u64, call: Bytes) -> ClientRequest {
        let request_id = RequestId(u128::from(token).to_le_bytes());
        let (actor, adapter) = (self.member, AdapterId(0));
        ClientRequest { token, actor, proof: self.proof, request_id, adapter, calls: vec![call] }
    }

    fn send(&mut self, node: NodeId, request: ClientRequest) {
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

    /// Sends an event to `node`.
    pub fn event(&mut self, node: NodeId, event: Event) {
        self.events.push_back((node, event));
    }

    /// Delivers a forged message of `from` to `node`.
    pub fn deliver_message(&mut self, node: NodeId, from: NodeId, message: Vec<u8>) {
        let bytes = Untrusted::new(Bytes::from(message));
        self.events.push_back((node, Event::PeerMessage { from, bytes }));
    }

    /// Connects `node` to `peer`, which has authenticated with the key of digest `key`.
    pub fn authenticate(&mut self, node: NodeId, peer: NodeId, key: Digest) {
        self.events.push_back((node, Event::PeerAuthenticated { peer, key }));
        self.events.push_back((node, Event::PeerConnected(peer)));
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

    /// Runs until `node` has written more than `entries` entries.
    pub fn run_until_filed(&mut self, node: NodeId, entries: usize) {
        self.run_until(|cluster| (cluster.entries(node) > entries).then_some(()));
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

    /// Creates a machine for the slot `node` with only the genesis block, to be started later. Returns its public key.
    pub fn add_machine(&mut self, node: NodeId) -> synod_crypto::VerifyingKey {
        let key = NodeKey::from_seed(&[node.0 as u8; 32]);
        let public = key.verifying_key().clone();
        self.earlier_keys.push(key.clone());
        self.keys.insert(node, key);
        let genesis = self.machines.values().next().unwrap().log[0].clone();
        let worker = Worker::new(&self.kits);
        let machine =
            Machine { node: None, worker, log: vec![genesis], vote: None, snapshot: None, starts: 0, ahead: 0 };
        self.machines.insert(node, machine);
        public
    }

    /// Replaces the credential of a machine for its next start.
    pub fn replace_credential(&mut self, node: NodeId, seed: u8) -> synod_crypto::VerifyingKey {
        let key = NodeKey::from_seed(&[seed; 32]);
        let public = key.verifying_key().clone();
        self.earlier_keys.push(key.clone());
        self.keys.insert(node, key);
        public
    }

    /// The committed governance tables of a node.
    pub fn tables(&self, node: NodeId) -> synod_kv::State {
        self.machines[&node].node.as_ref().unwrap().governance_tables().committed().clone()
    }

    /// The records on a node's disk.
    pub fn log(&self, node: NodeId) -> &[LogRecord] {
        &self.machines[&node].log
    }

    /// The keys that encrypt the log of `node`, restored by all actors that ever owned a node.
    pub fn ledger_keys(&self, node: NodeId) -> LedgerKeys {
        self.key_records(node).restore(self.network, &self.earlier_keys).unwrap()
    }

    /// What the log of `node` shows about the keys.
    pub fn key_records(&self, node: NodeId) -> KeyRecords {
        let mut records = KeyRecords::default();
        for record in self.log(node).iter().filter(|record| record.kind == EntryKind::Block) {
            records.note(&SealedBlock::from_shared(&record.payload).unwrap()).unwrap();
        }
        records
    }

    /// The keys of an auditor who may read all governance in the log of `node`.
    pub fn auditor_keys(&self, node: NodeId) -> AuditorKeys {
        AuditorKeys::new(&self.ledger_keys(node).session)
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

    /// Opens the held blocks, and all later ones immediately.
    pub fn open_held_blocks(&mut self) {
        self.holds_openings = false;
        let opened = self.openings.drain(..).map(|(node, opening)| (node, opening.run()));
        self.events.extend(opened);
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

    /// Blocks all messages between the nodes of `one` and those of `other`.
    pub fn partition(&mut self, one: &[NodeId], other: &[NodeId]) {
        for (a, b) in one.iter().flat_map(|a| other.iter().map(move |b| (*a, *b))) {
            self.blocked.extend([(a, b), (b, a)]);
        }
        let blocked = &self.blocked;
        let gets_through = |to: NodeId, event: &Event| match event {
            Event::PeerMessage { from, .. } | Event::PeerConnected(from) => !blocked.contains(&(*from, to)),
            _ => true,
        };
        self.events.retain(|(to, event)| gets_through(*to, event));
    }

    /// Blocks all messages from one node to another, but not the reverse direction.
    pub fn silence(&mut self, from: NodeId, to: NodeId) {
        self.blocked.insert((from, to));
    }

    /// Unblocks all messages on the existing channels.
    pub fn heal(&mut self) {
        self.blocked.clear();
    }

    /// Connects `node` to `peer`.
    fn connect(&mut self, node: NodeId, peer: NodeId) {
        if let Some(key) = self.peer_keys.get(&peer).copied() {
            self.events.push_back((node, Event::PeerAuthenticated { peer, key }));
        }
        self.events.push_back((node, Event::PeerConnected(peer)));
    }

    /// Unblocks all messages, with new channels.
    pub fn reconnect(&mut self) {
        for (from, to) in std::mem::take(&mut self.blocked) {
            self.connect(to, from);
        }
    }

    fn next_token(&mut self) -> u64 {
        self.last_token += 1;
        self.last_token
    }

    /// The first service key.
    pub const fn first_service(&self) -> &VerifyingKey {
        &self.service
    }

    pub fn verify_receipt(&self, receipt: &[u8], txid: TxId) {
        let verified = Receipt::verify(receipt, &self.service).unwrap();
        assert_eq!(verified.txid, txid);
    }

    pub fn run_until_leader(&mut self) -> NodeId {
        self.run_until(|cluster| cluster.nodes().find(|node| cluster.status(*node).role == Role::Leader))
    }

    pub fn set_clock_forward(&mut self, node: NodeId, seconds: i64) {
        self.machines.get_mut(&node).unwrap().ahead += seconds * 1_000_000;
    }

    /// Runs for one second of virtual time.
    pub fn run_idle(&mut self) {
        self.run_for(Duration::from_secs(1));
    }

    pub fn run_for(&mut self, time: Duration) {
        let until = self.now.after(time);
        self.run_until(|cluster| (cluster.now >= until).then_some(()));
    }

    pub fn restart(&mut self, node: NodeId) {
        self.stop(node);
        self.start(node);
    }

    /// Restarts all running nodes together.
    pub fn restart_all_running(&mut self) {
        let nodes: Vec<_> = self.nodes().collect();
        nodes.iter().for_each(|node| self.stop(*node));
        nodes.into_iter().for_each(|node| self.start(node));
    }

    pub fn restart_all(&mut self) {
        let nodes: Vec<_> = self.nodes().collect();
        nodes.iter().for_each(|node| self.stop(*node));
        self.start_all();
    }

    pub fn shut_down(&mut self, node: NodeId) {
        self.events.push_back((node, Event::Shutdown));
        self.run_until(|cluster| cluster.machines[&node].node.is_none().then_some(()));
    }

    pub fn stop(&mut self, node: NodeId) {
        self.machines.get_mut(&node).unwrap().node = None;
        self.events.retain(|(to, _)| *to != node);
    }

    fn start_all(&mut self) {
        let nodes: Vec<_> = self.machines.keys().copied().collect();
        nodes.into_iter().for_each(|node| self.start(node));
    }

    pub fn start(&mut self, id: NodeId) {
        self.try_start(id).unwrap();
    }

    /// Continues a copy of the log of `from` with only the new machine `id`.
    pub fn recover(
        &mut self,
        id: NodeId,
        from: NodeId,
        approvals: List<Statement, APPROVALS_MAX>,
    ) -> Result<(), RecoverError> {
        self.machines.get_mut(&id).unwrap().log = self.log(from).to_vec();
        let recovered = self.read_disk(id).unwrap().recover(self.now, approvals)?;
        let machine = self.machines.get_mut(&id).unwrap();
        machine.log.extend(recovered.records);
        machine.vote = Some(recovered.vote);
        Ok(())
    }

    fn read_disk(&mut self, id: NodeId) -> Result<Start, StartError> {
        let keys = self.ledger_keys(id);
        let machine = self.machines.get_mut(&id).unwrap();
        machine.starts += 1;
        machine.worker = Worker::new(&self.kits);
        let config = Config {
            id,
            node_key: self.keys[&id].clone(),
            keys,
            seed: [id.0 as u8 ^ machine.starts << 4; 32],
            times: None,
        };
        let mut records = machine.log.iter().cloned().map(Untrusted::new);
        let mut start = Start::new(config, records.next().unwrap())?;
        start.take_snapshots(self.snapshot_interval);
        if let Some(parts) = &machine.snapshot {
            start.restore(snapshots::read(parts), snapshots::without_history).unwrap();
        }
        for record in records {
            start.push(record)?;
        }
        Ok(start)
    }

    pub fn try_start(&mut self, id: NodeId) -> Result<(), StartError> {
        let mut start = self.read_disk(id)?;
        let machine = self.machines.get_mut(&id).unwrap();
        let (mut told, mut rotated) = (Vec::new(), Vec::new());
        while let Some(action) = start.poll_action() {
            match action {
                Action::Worker(message) => drop(machine.worker.handle(message)),
                Action::GovernanceCommitted(governed) => told.push(governed),
                Action::ServiceRotated(service) => rotated.push(service.verifying_key().clone()),
                Action::Restored(earlier) => {
                    rotated.extend(earlier.services.iter().map(|service| service.verifying_key().clone()));
                    assert_eq!(earlier.events, "events");
                    told.push(earlier.governed);
                }
                Action::StateCompared { is_equal, .. } => assert_eq!(is_equal, self.faulty != Some(id), "node {id}"),
                _ => {}
            }
        }
        self.governed.insert(id, told);
        self.rotated.insert(id, rotated);
        self.peer_keys.insert(id, self.keys[&id].verifying_key().digest());
        // Until the node announces something else.
        self.availability.insert(id, Availability::Joining);
        machine.node = Some(start.finish(machine.clock(self.now), machine.vote.clone().map(Untrusted::new))?);
        self.work_off_actions(id);
        for peer in self.nodes().filter(|peer| *peer != id).collect::<Vec<_>>() {
            if !self.blocked.contains(&(id, peer)) {
                self.connect(id, peer);
                self.connect(peer, id);
            }
        }
        Ok(())
    }

    /// Runs until `done` returns a value, for at most a minute of virtual time.
    pub fn run_until<T>(&mut self, mut done: impl FnMut(&mut Self) -> Option<T>) -> T {
        let deadline = self.now.after(Duration::from_secs(60));
        loop {
            if let Some(result) = done(self) {
                return result;
            }
            let states = || self.nodes().map(|node| self.status(node)).collect::<Vec<_>>();
            assert!(self.now < deadline, "nothing happens any more: {:?}", states());
            self.step();
        }
    }

    pub fn step(&mut self) {
        if let Some((node, event)) = self.events.pop_front() {
            return self.deliver(node, event);
        }
        let next = self.machines.iter().filter_map(|(id, machine)| {
            let due = machine.node.as_ref()?.poll_timeout()?;
            Some((Time(due.0.checked_add_signed(-machine.ahead)?), *id))
        });
        let (at, node) = next.min().expect("some node waits for something");
        self.now = self.now.max(at);
        self.deliver(node, Event::Timeout);
    }

    fn deliver(&mut self, node: NodeId, event: Event) {
        let Some(machine) = self.machines.get_mut(&node) else {
            self.to_unlisted.extend(match event {
                Event::PeerMessage { bytes, .. } => bytes.check(Ok::<_, ()>).ok(),
                _ => None,
            });
            return;
        };
        let now = machine.clock(self.now);
        let Some(running) = &mut machine.node else { return };
        running.handle(now, event);
        self.work_off_actions(node);
        let reads = self.events.iter().filter(|(to, event)| *to == node && matches!(event, Event::LedgerRead { .. }));
        self.reads_at_once = self.reads_at_once.max(reads.count());
    }

    fn work_off_actions(&mut self, id: NodeId) {
        let machine = self.machines.get_mut(&id).unwrap();
        while let Some(action) = machine.node.as_mut().and_then(Node::poll_action) {
            match action {
                Action::Send { to, .. } if self.blocked.contains(&(id, to)) => {}
                // The format is that of `PeerMessage::Share`.
                Action::Send { bytes, .. } if self.drops_shares && bytes.first() == Some(&10) => {}
                Action::Send { to, bytes } => {
                    // The format is that of `PeerMessage::Keys`.
                    if bytes.first() == Some(&8) {
                        self.keys_sent_to.insert(to);
                    }
                    let bytes = if self.corrupted == Some(id) { corrupt(bytes) } else { bytes };
                    self.events.push_back((to, Event::PeerMessage { from: id, bytes: Untrusted::new(bytes) }));
                }
                Action::Append(mut append) if !append.records.is_empty() && self.crash.is_some_and(|it| it.0 == id) => {
                    let (_, kept) = self.crash.take().unwrap();
                    append.records.truncate(kept);
                    file(machine, append);
                    machine.node = None;
                }
                Action::Append(append) => {
                    let ticket = append.ticket;
                    file(machine, append);
                    self.events.push_back((id, Event::Persisted(ticket)));
                }
                Action::ReadLedger { ticket, range } => {
                    let records = Ok(read(&machine.log, range).into_iter().map(Untrusted::new).collect());
                    self.events.push_back((id, Event::LedgerRead { ticket, records }));
                }
                Action::Open(opening) if self.holds_openings => self.openings.push((id, opening)),
                Action::Open(opening) => self.events.push_back((id, opening.run())),
                Action::Worker(message) => {
                    if let Some(executed) = machine.worker.handle(message) {
                        self.events.push_back((id, Event::Executed(executed)));
                    }
                }
                Action::Snapshot(snapshot) => {
                    let (parts, mut checkpoint) = snapshots::seal(&snapshot, &machine.worker);
                    if self.faulty == Some(id) {
                        checkpoint.digest = Digest::default();
                    }
                    machine.snapshot = Some(parts);
                    self.events.push_back((id, Event::SnapshotEnded(Some(checkpoint))));
                }
                // A leader that was rolled back signs its blocks a second time.
                Action::Report(_) => {}
                Action::Reexecute(_) | Action::Attest(_) | Action::RemoveSnapshots { .. } => {
                    unreachable!("these networks have no validator, lease or fork: the simulation has")
                }
                Action::StateCompared { is_equal: true, .. } => {}
                Action::StateCompared { .. } => {
                    assert_eq!(self.faulty, Some(id), "all nodes have the same state");
                    self.faulty = None;
                }
                Action::Restored(_) => unreachable!("a running node continues from its own state"),
                Action::Respond(responses) => {
                    self.answers.extend(responses.into_iter().map(|response| (response.token, response.result)));
                }
                Action::Reauthenticate(requests) => {
                    self.answers.extend(requests.into_iter().map(|it| (it.token, Err(Refusal::Reauthenticate))));
                }
                Action::Answer { token, result } => drop(self.query_answers.insert(token, result)),
                Action::Committed { .. } => {}
                Action::PeersChanged(nodes) => drop(self.announced_peers.insert(id, nodes)),
                Action::Availability(serving) => drop(self.availability.insert(id, serving)),
                Action::EpochBegan(_) => {}
                Action::OldKeys(report) => self.old_keys.entry(id).or_default().push(report),
                Action::ServiceRotated(service) => {
                    self.rotated.entry(id).or_default().push(service.verifying_key().clone());
                }
                Action::GovernanceCommitted(governed) => self.governed.entry(id).or_default().push(governed),
                Action::Stop { reason } => {
                    self.stops.insert(id, reason);
                    machine.node = None;
                }
            }
        }
    }
}

/// An authentication that is always valid.
pub const ALWAYS_VALID: Proof = Proof { seqno: Seqno(u64::MAX), valid_until: Time(u64::MAX) };

/// Changes a byte in the middle of a message with a long block, and thus the content of the block.
fn corrupt(bytes: Bytes) -> Bytes {
    let mut bytes = bytes.to_vec();
    // Forwarded requests are a different kind of message and stay unchanged.
    if bytes.len() > 4_096 && bytes[0] == 0 {
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
    }
    bytes.into()
}

fn file(machine: &mut Machine, append: Append) {
    if let Some(from) = append.truncate_from {
        machine.log.retain(|record| record.index < from);
    }
    machine.log.extend(append.records);
    machine.vote = append.vote.or(machine.vote.take());
}

fn read(log: &[LogRecord], range: LedgerRange) -> Vec<LogRecord> {
    let wanted = |record: &&LogRecord| match range {
        LedgerRange::Indexes { from, to, .. } => (from..=to).contains(&record.index),
        LedgerRange::Covering(seqno) => {
            record.count > 0
                && (record.first_seqno.0..record.first_seqno.0 + u64::from(record.count)).contains(&seqno.0)
        }
    };
    log.iter().filter(wanted).cloned().collect()
}
