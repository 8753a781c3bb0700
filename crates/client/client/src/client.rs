//! A client of a whole network: selects a node, retries at others, and reads its own writes.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use bytes::Bytes;
use rustls_pki_types::CertificateDer;
use serde::Deserialize;
use synod_encapsulation::ENCAPSULATED_RETRY_TIME_MAX;
use synod_types::limits::RETRY_TIME_MAX;
use synod_types::{NodeId, Seqno, TxId};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::attestation::Requirement;
use crate::hedge::{Failed, HEDGES_MAX};
use crate::nodes::{Node, Nodes};
use crate::{
    ClientError, Identity, Link, LinkError, Method, Network, NodeEntry, NodeStatus, Outcome, Purpose, Request,
    RequestIds, Response, StateUsage, encapsulated, tls_config,
};

/// The behaviour of a client.
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// The endpoint that its connections serve.
    pub purpose: Purpose,
    /// The number of connections to the current node. Requests use the connection with the fewest in flight, because
    /// the responses on one connection arrive in order.
    pub connections: usize,
    /// How long one node may take to respond. A slow node is hedged with another one much earlier.
    pub response_timeout: Duration,
    /// How long a request is retried. Beyond [`RETRY_TIME_MAX`], a write may be executed twice.
    pub retry_for: Duration,
    /// Whether each request asks for a state that includes everything this client has seen.
    pub reads_own_writes: bool,
    /// Called when a request has waited for two seconds, with the maximum time of its retries. For interactive
    /// programs.
    pub still_waiting: Option<fn(Duration)>,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            purpose: Purpose::Application,
            connections: 1,
            response_timeout: Duration::from_secs(10),
            retry_for: RETRY_TIME_MAX,
            reads_own_writes: true,
            still_waiting: None,
        }
    }
}

/// A client of one network, shared by cloning. Must be used within a tokio runtime.
#[derive(Clone, Debug)]
pub struct Client {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    /// The pinned certificate of the service.
    service: CertificateDer<'static>,
    credentials: RwLock<Credentials>,
    options: ClientOptions,
    requirement: RwLock<Option<Arc<Requirement>>>,
    known: RwLock<Arc<Nodes>>,
    /// The index of the node that receives requests first.
    preferred: AtomicUsize,
    /// Limits the requests that are sent to a second node.
    hedges: Semaphore,
    mark: Mutex<Option<TxId>>,
    ids: Mutex<RequestIds>,
}

/// The identity and TLS settings of a client.
#[derive(Clone, Debug)]
struct Credentials {
    identity: Identity,
    tls: Arc<rustls::ClientConfig>,
}

impl Client {
    /// Creates a client with default options. It connects on first use.
    ///
    /// # Errors
    /// If the network lists no nodes or its certificates are unusable.
    pub fn new(network: Network) -> Result<Self, ClientError> {
        Self::with_options(network, ClientOptions::default())
    }

    /// Creates a client with these options.
    ///
    /// # Errors
    /// If the network lists no nodes or its certificates are unusable.
    pub fn with_options(network: Network, options: ClientOptions) -> Result<Self, ClientError> {
        if network.nodes.is_empty() {
            return Err(ClientError::NoNodes);
        }
        let Network { service, identity, nodes } = network;
        let tls = tls_config(&service, &identity)?;
        Ok(Self::with_credentials(service, nodes, Credentials { identity, tls }, options))
    }

    fn with_credentials(
        service: CertificateDer<'static>,
        nodes: Vec<NodeEntry>,
        credentials: Credentials,
        options: ClientOptions,
    ) -> Self {
        let nodes = Nodes::new(nodes, None);
        let inner = Inner {
            service,
            credentials: RwLock::new(credentials),
            options,
            requirement: RwLock::default(),
            known: RwLock::new(Arc::new(nodes)),
            preferred: AtomicUsize::new(0),
            hedges: Semaphore::new(HEDGES_MAX),
            mark: Mutex::default(),
            ids: Mutex::default(),
        };
        Self { inner: Arc::new(inner) }
    }

    /// A client for the governance of the same network, with its own connections. It sees the writes of this one.
    ///
    /// ```no_run
    /// # async fn example(client: synod_client::Client) -> Result<(), synod_client::ClientError> {
    /// let members = client.governance();
    /// let constitution = members.send(synod_client::Request::get("/gov/constitution")).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn governance(&self) -> Self {
        let inner = &*self.inner;
        let options = ClientOptions { purpose: Purpose::Governance, ..inner.options.clone() };
        let governance = Self::with_credentials(inner.service.clone(), self.nodes(), self.credentials(), options);
        governance.prefer(self.known().1);
        governance.set_requirement(self.requirement());
        if let Some(mark) = self.mark() {
            governance.raise_mark(mark);
        }
        governance
    }

    /// Takes over the nodes, the identity and the requirement of `other`, where they differ. For the result of
    /// [`Self::governance`] in a program that runs for long.
    pub fn adopt(&self, other: &Self) {
        self.set_nodes(other.nodes());
        let (credentials, requirement) = (other.credentials(), other.requirement());
        let is_same = Arc::ptr_eq(&credentials.tls, &self.credentials().tls)
            && requirement.as_ref().map(Arc::as_ptr) == self.requirement().as_ref().map(Arc::as_ptr);
        if !is_same {
            *self.inner.credentials.write().unwrap_or_else(PoisonError::into_inner) = credentials;
            self.set_requirement(requirement);
            self.known().0.all().iter().for_each(Node::disconnect);
        }
    }

    /// The identity of this client.
    pub fn identity(&self) -> Identity {
        self.credentials().identity
    }

    /// The nodes of this client.
    pub fn nodes(&self) -> Vec<NodeEntry> {
        self.known().0.all().iter().map(|node| node.entry.clone()).collect()
    }

    /// Replaces the nodes, unless `nodes` is empty. Connections to nodes that stay remain open, and requests in flight
    /// use the new nodes from their next attempt on.
    pub fn set_nodes(&self, nodes: Vec<NodeEntry>) {
        if nodes.is_empty() || nodes == self.nodes() {
            return;
        }
        let mut known = self.inner.known.write().unwrap_or_else(PoisonError::into_inner);
        let preferred = known.at(self.inner.preferred.load(Ordering::Relaxed)).entry.id;
        self.prefer(nodes.iter().position(|node| node.id == preferred).unwrap_or(0));
        *known = Arc::new(Nodes::new(nodes, Some(&known)));
    }

    /// The nodes, and the index of the preferred one.
    pub(crate) fn known(&self) -> (Arc<Nodes>, usize) {
        let nodes = Arc::clone(&self.inner.known.read().unwrap_or_else(PoisonError::into_inner));
        let preferred = self.inner.preferred.load(Ordering::Relaxed) % nodes.all().len();
        (nodes, preferred)
    }

    /// Sends requests to the node at this index first.
    pub(crate) fn prefer(&self, place: usize) {
        self.inner.preferred.store(place, Ordering::Relaxed);
    }

    pub(crate) fn options(&self) -> &ClientOptions {
        &self.inner.options
    }

    pub(crate) fn hedges(&self) -> &Semaphore {
        &self.inner.hedges
    }

    /// Authenticates as this identity from now on. Requests in flight keep the old one.
    ///
    /// # Errors
    /// If certificate and key are unusable.
    pub fn authenticate_as(&self, identity: Identity) -> Result<(), ClientError> {
        if self.credentials().identity.certificates() == identity.certificates() {
            return Ok(());
        }
        let tls = tls_config(&self.inner.service, &identity)?;
        *self.inner.credentials.write().unwrap_or_else(PoisonError::into_inner) = Credentials { identity, tls };
        self.known().0.all().iter().for_each(Node::disconnect);
        Ok(())
    }

    /// Sends requests only to nodes that meet this requirement, from the next connection on.
    pub fn require(&self, requirement: Requirement) {
        self.set_requirement(Some(Arc::new(requirement)));
        self.known().0.all().iter().for_each(Node::disconnect);
    }

    /// What nodes must prove, if anything.
    pub fn requirement(&self) -> Option<Arc<Requirement>> {
        self.inner.requirement.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn set_requirement(&self, requirement: Option<Arc<Requirement>>) {
        *self.inner.requirement.write().unwrap_or_else(PoisonError::into_inner) = requirement;
    }

    /// Opens a link of its own to `node`, which must meet the [requirement](Self::require).
    ///
    /// # Errors
    /// If the node is unreachable, is not part of the service, or does not meet it.
    pub async fn connect(&self, node: &NodeEntry, purpose: Purpose) -> Result<Link, LinkError> {
        let mut link = self.connect_unchecked(node, purpose).await?;
        if let Some(requirement) = self.requirement() {
            requirement.check(&mut link).await?;
        }
        Ok(link)
    }

    pub(crate) async fn connect_unchecked(&self, node: &NodeEntry, purpose: Purpose) -> Result<Link, LinkError> {
        let Credentials { identity, tls } = self.credentials();
        if !node.is_encapsulated {
            return Link::connect_for(purpose, node.address, &tls).await;
        }
        let (pipe, channel) = encapsulated::connect(&node.url, purpose, &self.inner.service, identity).await?;
        Ok(Link::over(pipe, channel))
    }

    fn credentials(&self) -> Credentials {
        self.inner.credentials.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The high-water mark: the highest transaction id in any response.
    pub fn mark(&self) -> Option<TxId> {
        *lock(&self.inner.mark)
    }

    /// Raises the high-water mark to at least `txid`.
    pub fn raise_mark(&self, txid: TxId) {
        let mut mark = lock(&self.inner.mark);
        *mark = (*mark).max(Some(txid));
    }

    /// Sends a request to the preferred node, then to the others in turn, until one responds or the time is up. A write
    /// without an id gets one, so that retries execute it only once.
    ///
    /// Refusals are returned as responses, except for those that allow a retry (status 429 and 503).
    ///
    /// # Errors
    /// If no node responds in time, or no node passes [attestation](Self::require).
    pub async fn send(&self, mut request: Request) -> Result<Response, ClientError> {
        if request.id.is_none() && request.method != Method::Get {
            request.id = Some(lock(&self.inner.ids).next_id());
        }
        let (retry_for, still_waiting) = (self.retry_for(), self.inner.options.still_waiting);
        let answer = self.send_until(request, Instant::now() + retry_for);
        let Some(still_waiting) = still_waiting else { return answer.await };
        let mut answer = pin!(answer);
        match timeout(NOTICE_AFTER, &mut answer).await {
            Ok(answer) => answer,
            Err(_) => {
                still_waiting(retry_for);
                answer.await
            }
        }
    }

    fn retry_for(&self) -> Duration {
        let is_encapsulated = self.known().0.all().iter().any(|node| node.entry.is_encapsulated);
        self.inner.options.retry_for.min(if is_encapsulated { ENCAPSULATED_RETRY_TIME_MAX } else { Duration::MAX })
    }

    async fn send_until(&self, mut request: Request, give_up_at: Instant) -> Result<Response, ClientError> {
        let (mut pause, mut refusing) = (PAUSE_FIRST, BTreeSet::new());
        loop {
            if self.inner.options.reads_own_writes {
                request.at_least = request.at_least.max(self.mark());
            }
            let Failed { place, node, error } = match self.send_hedged(&request, give_up_at).await {
                Ok(response) => {
                    self.note(&response);
                    return Ok(response);
                }
                Err(failed) => failed,
            };
            self.switch_node(place);
            refusing.extend(error.is_lasting().then_some(node));
            let is_hopeless = self.known().0.all().iter().all(|known| refusing.contains(&known.entry.id));
            let again_at = Instant::now() + pause;
            match error {
                LinkError::Refused { message, hint } if is_hopeless => {
                    return Err(ClientError::Refused { node, status: 403, message, hint });
                }
                source if is_hopeless || again_at >= give_up_at => {
                    return Err(ClientError::NoNodeAnswered { within: self.retry_for(), node, source });
                }
                _ => {}
            }
            sleep_until(again_at).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    /// Sends a request to one node, without retries.
    ///
    /// # Errors
    /// If the node does not respond in time, or is not one of [`Client::nodes`].
    pub async fn send_to(&self, node: NodeId, request: &Request) -> Result<Response, LinkError> {
        let (nodes, _) = self.known();
        let known = nodes.all().iter().find(|known| known.entry.id == node).ok_or(LinkError::NotKnown { node })?;
        let response = self.ask(known, request.clone(), self.answer_until()).await?;
        self.note(&response);
        Ok(response)
    }

    /// Sends a request to every node at once. After the first response, the others have one more second, or twice the
    /// time of the first response, so that a silent node costs little.
    ///
    /// # Panics
    /// If it is not called within a tokio runtime.
    pub async fn send_to_all(&self, request: &Request) -> Vec<(NodeId, Result<Response, LinkError>)> {
        let ((nodes, _), asked_at, mut until) = (self.known(), Instant::now(), self.answer_until());
        let mut asked = JoinSet::new();
        for (place, node) in nodes.all().iter().enumerate() {
            let (client, node, request) = (self.clone(), node.clone(), request.clone());
            asked.spawn(async move { (place, client.ask(&node, request, until).await) });
        }
        let mut answers: Vec<_> = nodes.all().iter().map(|node| (node.entry.id, Err(LinkError::TimedOut))).collect();
        while let Ok(Some(answer)) = timeout_at(until, asked.join_next()).await {
            let (place, answer) = answer.expect("asking a node does not panic");
            if let Ok(response) = &answer {
                self.note(response);
                until = until.min(Instant::now() + OTHERS_WITHIN_MIN.max(2 * asked_at.elapsed()));
            }
            answers[place].1 = answer;
        }
        for (node, (_, answer)) in nodes.all().iter().zip(&answers) {
            if matches!(answer, Err(LinkError::TimedOut)) {
                node.mark_slow(asked_at);
            }
        }
        answers
    }

    /// The status of each node, in the order of the network file.
    ///
    /// # Panics
    /// If it is not called within a tokio runtime.
    pub async fn statuses(&self) -> Vec<(NodeId, Result<NodeStatus, LinkError>)> {
        let answers = self.send_to_all(&Request::get("/node/status")).await;
        answers.into_iter().map(|(node, answer)| (node, answer.and_then(|response| status(&response)))).collect()
    }

    /// The status of one node.
    ///
    /// # Errors
    /// If the node does not respond, or refuses.
    pub async fn status(&self, node: NodeId) -> Result<NodeStatus, LinkError> {
        status(&self.send_to(node, &Request::get("/node/status")).await?)
    }

    /// The application state that the client's actor uses; for a member, that of all actors.
    ///
    /// # Errors
    /// If the node does not respond, or refuses.
    pub async fn usage(&self, node: NodeId) -> Result<StateUsage, LinkError> {
        let response = self.send_to(node, &Request::get("/node/usage")).await?;
        serde_json::from_slice(&response.body).map_err(|_| LinkError::MalformedResponse("a malformed usage report"))
    }

    /// Waits until the outcome of `txid` is final, for as long as requests are retried. Responses to writes arrive
    /// after their commit; this is for transaction ids from other sources.
    ///
    /// # Errors
    /// If no node responds, or the response is malformed.
    pub async fn outcome(&self, txid: TxId) -> Result<Outcome, ClientError> {
        let give_up_at = Instant::now() + self.inner.options.retry_for;
        loop {
            let outcome = self.current_outcome(txid).await?;
            if outcome.is_final() || Instant::now() >= give_up_at {
                return Ok(outcome);
            }
            sleep_until(Instant::now() + PAUSE_FIRST).await;
        }
    }

    /// Like [`Self::outcome`], but does not wait until it is final.
    ///
    /// # Errors
    /// If no node responds, or the response is malformed.
    pub async fn current_outcome(&self, txid: TxId) -> Result<Outcome, ClientError> {
        #[derive(Deserialize)]
        struct Answer {
            status: Outcome,
        }
        let response = self.send(Request::get(format!("/node/tx/{txid}"))).await?;
        let invalid = |_| ClientError::InvalidResponse { node: self.preferred(), what: response.summary() };
        serde_json::from_slice(&response.body).map(|Answer { status }| status).map_err(invalid)
    }

    /// The id of the committed transaction with this seqno.
    ///
    /// # Errors
    /// If no node responds, or no such transaction is committed.
    pub async fn transaction_at(&self, seqno: Seqno) -> Result<TxId, ClientError> {
        #[derive(Deserialize)]
        struct Answer {
            txid: String,
        }
        let response = self.send(Request::get(format!("/node/seqno/{seqno}"))).await?;
        let txid = serde_json::from_slice(&response.body).ok().and_then(|Answer { txid }| txid.parse().ok());
        txid.ok_or_else(|| ClientError::refused(self.preferred(), &response))
    }

    /// Fetches the receipt of a committed transaction. [`crate::verify_receipt`] verifies it.
    ///
    /// # Errors
    /// If no node responds, or the transaction is not committed.
    pub async fn receipt(&self, txid: TxId) -> Result<Bytes, ClientError> {
        let request = Request::get(format!("/node/receipt/{txid}"));
        let response = self.send(request.clone()).await?;
        if response.is_success() {
            return Ok(response.body);
        }
        // The node cannot read its archive, or its disk. Others may.
        if matches!(response.status, 410 | 500) {
            let mut answers = self.send_to_all(&request).await.into_iter().filter_map(|(_, answer)| answer.ok());
            if let Some(found) = answers.find(Response::is_success) {
                return Ok(found.body);
            }
        }
        Err(ClientError::refused(self.preferred(), &response))
    }

    /// Finds the leader and prefers it from now on. `None` if no node is the leader.
    ///
    /// # Panics
    /// If it is not called within a tokio runtime.
    pub async fn prefer_leader(&self) -> Option<NodeId> {
        let statuses = self.statuses().await;
        let leads = |answer: &Result<NodeStatus, LinkError>| answer.as_ref().is_ok_and(NodeStatus::is_leader);
        let leader = statuses.into_iter().find_map(|(node, answer)| leads(&answer).then_some(node))?;
        // The index may have changed.
        self.prefer(self.nodes().iter().position(|known| known.id == leader)?);
        Some(leader)
    }

    /// The preferred node, which sent the last response.
    pub(crate) fn preferred(&self) -> NodeId {
        let (nodes, preferred) = self.known();
        nodes.at(preferred).entry.id
    }

    /// The pinned certificate of the service.
    pub(crate) fn pinned(&self) -> &CertificateDer<'static> {
        &self.inner.service
    }

    /// Sends a request to a node, and waits until `give_up_at` or the response timeout.
    pub(crate) async fn ask(&self, node: &Node, request: Request, give_up_at: Instant) -> Result<Response, LinkError> {
        let asked_at = Instant::now();
        let answer =
            timeout_at(give_up_at.min(self.answer_until()), async { node.connection(self).await?.send(request).await });
        match answer.await {
            Ok(answer) => {
                if answer.is_ok() {
                    node.answered(asked_at);
                }
                answer
            }
            Err(_) => {
                node.disconnect();
                Err(LinkError::TimedOut)
            }
        }
    }

    pub(crate) fn answer_until(&self) -> Instant {
        Instant::now() + self.inner.options.response_timeout
    }

    fn note(&self, response: &Response) {
        if let Some(txid) = response.txid {
            self.raise_mark(txid);
        }
    }

    /// Moves on to the next node, unless another request already did.
    fn switch_node(&self, place: usize) {
        let (nodes, _) = self.known();
        let next = nodes.after(place % nodes.all().len()).first().copied().unwrap_or(0);
        let _ = self.inner.preferred.compare_exchange(place, next, Ordering::Relaxed, Ordering::Relaxed);
    }
}

fn status(response: &Response) -> Result<NodeStatus, LinkError> {
    if !response.is_success() {
        let hint = response.error().and_then(|error| error.hint);
        return Err(LinkError::Refused { message: response.summary(), hint });
    }
    serde_json::from_slice(&response.body).map_err(|_| LinkError::MalformedResponse("a malformed status"))
}

/// Whether the node cannot serve the request now, so that the client may retry it.
pub(crate) const fn is_unavailable(response: &Response) -> bool {
    matches!(response.status, 429 | 503)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No code under these locks can panic in the middle of a change.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The pause before the first retry: a node that restarts needs longer, a leader that just changed does not.
const PAUSE_FIRST: Duration = Duration::from_millis(20);

/// The longest pause between retries: an election takes about this long.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// How long a request waits before the program is notified.
const NOTICE_AFTER: Duration = Duration::from_secs(2);

/// The minimum time for the other nodes after the first response: a busy machine may delay them.
const OTHERS_WITHIN_MIN: Duration = Duration::from_secs(1);
