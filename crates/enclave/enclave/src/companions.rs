//! The driver of [companions](synod_companion): it wakes them, and executes their actions. It makes no decisions.
//!
//! Each companion is a task on the thread `companions`. Requests to sources and copies of payloads run on other threads, so a
//! slow server delays only the actors that ask it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use synod_api::Service;
use synod_companion::{Action, Companion, CompanionKit, Event, Facts, Identity, OwnCall, Ticket};
use synod_crypto::random_bytes;
use synod_governance::Tables;
use synod_peers::NodeKeys;
use synod_transport::TaskThread;
use synod_types::Time;
use synod_worker::sources::Failure;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};
use zeroize::Zeroizing;

use crate::payloads::Payloads;
use crate::sources::Sources;

/// What the actions of companions can reach.
pub struct Resources {
    pub service: Arc<Service>,
    /// Has the committed tables.
    pub nodes: Arc<NodeKeys>,
    pub sources: Sources,
    /// The thread for requests to sources.
    pub fetches: Arc<TaskThread>,
    /// `None` if this node stores no payloads.
    pub payloads: Option<Arc<Payloads>>,
}

/// Starts the companions of `kit` as soon as the network has their adapter.
pub async fn run_kit(kit: CompanionKit, mut identity: Identity, resources: Arc<Resources>) {
    let worker = &resources.service.committed.worker;
    let mut changes = resources.service.committed.watch_changes();
    let companions = loop {
        identity.adapters = worker.adapters().map(str::to_owned).collect();
        let companions = (kit.start)(&identity);
        if !companions.is_empty() {
            break companions;
        }
        sleep(COMMIT_INTERVAL_MIN).await;
        if changes.changed().await.is_err() {
            return;
        }
    };
    for companion in companions {
        tokio::spawn(Driver::new(companion, Arc::clone(&resources)).run());
    }
}

/// Runs one companion.
struct Driver {
    companion: Box<dyn Companion>,
    resources: Arc<Resources>,
    /// The origin of the companion's clock.
    started: Instant,
    changes: watch::Receiver<()>,
    leadership: watch::Receiver<bool>,
    /// Until then, commits do not wake the companion.
    ignores_commits_until: Instant,
    /// The running actions. Each ends with its result, if it has one.
    running: JoinSet<Option<Event>>,
    fetches: BTreeMap<Ticket, AbortHandle>,
}

impl Driver {
    fn new(companion: Box<dyn Companion>, resources: Arc<Resources>) -> Self {
        Self {
            companion,
            started: Instant::now(),
            changes: resources.service.committed.watch_changes(),
            leadership: resources.service.node.watch_leadership(),
            ignores_commits_until: Instant::now(),
            running: JoinSet::new(),
            fetches: BTreeMap::new(),
            resources,
        }
    }

    /// Runs until the task is dropped, which also ends the running actions.
    async fn run(mut self) {
        self.handle(Event::Changed);
        loop {
            if let Some(event) = self.next_event().await {
                self.handle(event);
            }
        }
    }

    /// `None` if an action has ended without a result.
    async fn next_event(&mut self) -> Option<Event> {
        let timeout = self.companion.poll_timeout().map(|time| self.started + time.since(Time(0)));
        let pause = sleep_until(self.ignores_commits_until);
        let commit = async {
            pause.await;
            self.changes.changed().await
        };
        tokio::select! {
            Ok(()) = commit => {
                self.ignores_commits_until = Instant::now() + COMMIT_INTERVAL_MIN;
                Some(Event::Changed)
            }
            Ok(()) = self.leadership.changed() => Some(Event::Changed),
            // A cancelled fetch is an error here.
            Some(ended) = self.running.join_next() => ended.unwrap_or(None),
            () = sleep_until(timeout.unwrap_or(self.started)), if timeout.is_some() => Some(Event::Timeout),
        }
    }

    fn handle(&mut self, event: Event) {
        if let Event::Fetched(ticket, _) = &event {
            self.fetches.remove(ticket);
        }
        let service = &self.resources.service;
        let tables = self.resources.nodes.tables();
        let voters = service.node.voters();
        let entropy = Zeroizing::new(random_bytes());
        let facts = Facts {
            tables: Tables::new(&tables),
            voters: &voters,
            is_leader: service.node.leads(),
            time: service.committed.calendar.now(),
            entropy: &entropy,
        };
        let now = Time(0).after(self.started.elapsed());
        if let Err(refused) = self.companion.handle(now, &facts, event) {
            service.committed.worker.reject_answer(&refused);
        }
        while let Some(action) = self.companion.poll_action() {
            self.execute(action);
        }
    }

    fn execute(&mut self, action: Action) {
        let service = Arc::clone(&self.resources.service);
        match action {
            Action::Query(query) => self.begin(async move {
                let answer = service.committed.worker.inquire(query, Ok).await;
                Event::Answered(answer.ok())
            }),
            Action::CatchUp => self.begin(async move { Event::CaughtUp { is_current: service.catch_up().await } }),
            Action::Submit(ticket, OwnCall { actor, adapter, call }) => self.begin(async move {
                service.node.submit_own(actor, adapter, call).await;
                // Without a worker, the companion's next query fails.
                let _ = service.committed.promise_kept().await;
                Event::Submitted(ticket)
            }),
            Action::Schedule(calls) => service.node.schedule(calls),
            Action::ReportDeposits(terms, deposits) => {
                service.node.manager.event(synod_node::Event::Deposits(Box::new(terms), deposits));
            }
            Action::ReportHolding(holding) => service.node.manager.event(synod_node::Event::Holding(holding)),
            Action::Fetch(ticket, fetch) => {
                let resources = Arc::clone(&self.resources);
                let thread = Arc::clone(&resources.fetches);
                let fetching = self.running.spawn(async move {
                    let ended = thread.run_to_end(async move { Ok(resources.sources.fetch(&fetch).await) }).await;
                    Some(Event::Fetched(ticket, ended.unwrap_or_else(|_| Err(Failure::Interrupted).into())))
                });
                self.fetches.insert(ticket, fetching);
            }
            Action::CancelFetch(ticket) => {
                if let Some(fetching) = self.fetches.remove(&ticket) {
                    fetching.abort();
                }
            }
            Action::ListPayloads => match self.resources.payloads.clone() {
                Some(payloads) => self.begin(async move { Event::PayloadsListed(payloads.list().await) }),
                None => self.begin(async { Event::PayloadsListed(Some(BTreeSet::new())) }),
            },
            Action::RemovePayloads(ids) => {
                let payloads = self.payloads();
                self.running.spawn(async move {
                    payloads.remove(ids).await;
                    None
                });
            }
            Action::CopyPayloads(node, ids) => {
                let payloads = self.payloads();
                self.begin(async move { Event::PayloadsCopied { remaining: payloads.copy(node, ids).await } });
            }
            Action::SetGauge(name, value) => service.telemetry.metrics.set_gauge(name, value),
            Action::Warn(warning) => tracing::warn!("{warning}"),
        }
    }

    fn begin(&mut self, action: impl Future<Output = Event> + Send + 'static) {
        self.running.spawn(async move { Some(action.await) });
    }

    fn payloads(&self) -> Arc<Payloads> {
        self.resources.payloads.clone().expect("companions change files only on a node that stores them")
    }
}

/// The shortest time between two events for commits. A busy node commits a thousand times as often as its companions need to know.
const COMMIT_INTERVAL_MIN: Duration = Duration::from_millis(50);
