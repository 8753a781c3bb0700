//! Fetches the [questions](synod_worker::sources) in the committed state, and submits reports on them.
//!
//! Each question has a task, which ends when the state no longer has the question. All run on a thread of their own, so a source delays
//! only those who ask it.

mod fetch;
mod http;
mod turns;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use synod_api::Service;
use synod_crypto::{NodeKey, sha256};
use synod_governance::Tables;
use synod_governance::entries::{HttpMethod, SourceEntry};
use synod_governance::protocol::SHARED_WORK;
use synod_ledger::ServiceIdentity;
use synod_node::report_call;
use synod_peers::NodeKeys;
use synod_transport::{Connections, Lock};
use synod_types::{AdapterId, Digest, Encode, NodeId};
use synod_worker::Method;
use synod_worker::sources::{Asked, Failure, Fetched, Observation};
use tokio::task::AbortHandle;
use tokio::time::sleep;

use self::turns::Turns;

/// What a node needs to ask sources.
pub struct Sources {
    pub service: Arc<Service>,
    pub connections: Arc<Connections>,
    /// Has the committed tables.
    pub nodes: Arc<NodeKeys>,
    /// All identities of the service so far. A credential is encrypted to one of them.
    pub identities: Arc<Lock<Vec<Arc<ServiceIdentity>>>>,
    pub network: Digest,
    pub node: NodeId,
    pub key: NodeKey,
}

impl Sources {
    /// Keeps one task for each open question, while this node is among those that fetch.
    pub async fn run(self) {
        let (sources, turns) = (Arc::new(self), Arc::new(Turns::default()));
        let mut tasks: BTreeMap<_, AbortHandle> = BTreeMap::new();
        loop {
            sleep(POLL_INTERVAL).await;
            let open = match sources.fetches() {
                true => sources.service.committed.worker.questions().await,
                false => Ok(Vec::new()),
            };
            // If the worker fails, it is asked again in the next round.
            let Ok(open) = open else { continue };
            let mut ended = std::mem::take(&mut tasks);
            for (adapter, asked) in open {
                let key = (adapter, asked.id);
                let task = ended.remove(&key).unwrap_or_else(|| {
                    tokio::spawn(Arc::clone(&sources).answer(Arc::clone(&turns), adapter, asked)).abort_handle()
                });
                tasks.insert(key, task);
            }
            ended.values().for_each(AbortHandle::abort);
        }
    }

    fn fetches(&self) -> bool {
        let state = self.nodes.tables();
        let tables = Tables::new(&state);
        let cosigns = || {
            tables.is_cosigned() == Ok(true)
                && tables.node(self.node).ok().flatten().is_some_and(|it| it.is_active_voter())
        };
        tables.protocol().is_ok_and(|protocol| protocol >= SHARED_WORK) && (self.service.node.leads() || cosigns())
    }

    /// Fetches once, and reports until the task is aborted: a report may be lost, and a repeated one ends the wait for an agreement.
    async fn answer(self: Arc<Self>, turns: Arc<Turns>, adapter: AdapterId, asked: Asked) {
        let actor = asked.id.actor;
        // No call of a removed actor is ordered.
        while !self.service.committed.is_actor(&actor) {
            sleep(REPORT_INTERVAL_MAX).await;
        }
        let observation = self.observe(&turns, adapter, &asked).await;
        let fetched = Fetched { node: self.node, asked, time: self.service.committed.calendar.now(), observation };
        let mut interval = REPORT_INTERVAL_MIN;
        loop {
            let call =
                report_call(Tables::new(&self.nodes.tables()), (self.network, adapter), fetched.clone(), &self.key);
            if let Some(call) = call {
                self.service.node.submit_own(actor, adapter, call).await;
            }
            sleep(interval).await;
            interval = REPORT_INTERVAL_MAX.min(2 * interval);
        }
    }

    async fn observe(&self, turns: &Turns, adapter: AdapterId, asked: &Asked) -> Observation {
        let _turn = turns.wait(&self.source_for(adapter, asked)?, asked.id.actor).await;
        // A host could start its node from an old disk, and so have it repeat old requests under old approvals.
        while !self.is_still_open(adapter, asked).await {
            sleep(POLL_INTERVAL).await;
        }
        let source = self.source_for(adapter, asked)?;
        // The same on all nodes.
        let key = sha256(&[b"synod idempotency key v1\0", &(self.network, adapter).to_bytes(), &asked.to_bytes()]);
        self.fetch(&source, &asked.question, key).await
    }

    async fn is_still_open(&self, adapter: AdapterId, asked: &Asked) -> bool {
        let lists = |open: Vec<(AdapterId, Asked)>| open.iter().any(|it| (it.0, &it.1) == (adapter, asked));
        self.service.catch_up().await && self.service.committed.worker.questions().await.is_ok_and(lists)
    }

    /// The source of a question, if it allows the question.
    fn source_for(&self, adapter: AdapterId, Asked { id, question }: &Asked) -> Result<SourceEntry, Failure> {
        let source = Tables::new(&self.nodes.tables()).source(&question.source).ok().flatten();
        let source = source.ok_or(Failure::SourceUnknown)?;
        let adapter = self.service.committed.worker.name(adapter).ok_or(Failure::NotAllowed)?;
        let method = match question.method {
            Method::Get => HttpMethod::Get,
            Method::Post => HttpMethod::Post,
            Method::Put => HttpMethod::Put,
            Method::Delete => HttpMethod::Delete,
        };
        // A server that reads no body would take it for the next request.
        let is_framed = question.body.is_empty() || matches!(method, HttpMethod::Post | HttpMethod::Put);
        let is_allowed = source.allows(&id.actor, &format!("{adapter}/{}", question.asker), method, &question.path);
        if is_framed && is_allowed { Ok(source) } else { Err(Failure::NotAllowed) }
    }
}

/// How often a node looks for new questions.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long a node first waits before it repeats a report. The wait doubles each time.
const REPORT_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The longest wait before a node repeats a report.
const REPORT_INTERVAL_MAX: Duration = Duration::from_secs(8);
