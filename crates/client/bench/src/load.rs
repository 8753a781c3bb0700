//! The load generator: connections that keep requests in flight, retry lost ones, and check responses.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::pending;
use std::rc::Rc;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use synod_client::{Client, Expiry, Link, LinkError, Request, RequestIds, Response, WriteId};
use synod_types::Seqno;
use tokio::sync::Notify;
use tokio::time::{sleep_until, timeout};

use crate::probe::{CONNECT_WITHIN, Prober};
use crate::stats::Tally;

/// The requests of one connection, and their expected responses.
pub(crate) trait Workload {
    /// The next request; `None` if there is none at the moment, or no more at all.
    fn next(&mut self) -> Option<LoadRequest>;

    /// Checks the response to the request with this tag.
    ///
    /// # Errors
    /// If the response is wrong, with the reason.
    fn check_response(&mut self, tag: u64, response: &Response) -> Result<(), String>;

    /// Whether requests depend on earlier ones. Postponed requests are then not retried out of order.
    fn is_ordered(&self) -> bool {
        false
    }
}

/// A request with its bookkeeping.
pub(crate) struct LoadRequest {
    /// The request. Writes get an id.
    pub request: Request,
    /// Identifies the response.
    pub tag: u64,
    /// The number of transactions in the request.
    pub transactions: u64,
}

/// The shared state of a run's connections.
pub(crate) struct Shared {
    /// The client with all nodes.
    pub client: Client,
    /// The results so far.
    pub tally: Rc<RefCell<Tally>>,
    /// Probes all nodes for a sample of transactions.
    pub prober: Rc<Prober>,
    /// When to stop sending.
    pub stop_at: Instant,
    /// The number of transactions that may still be sent.
    pub budget: Cell<u64>,
}

/// One connection of a run.
pub(crate) struct LoadConnection<W> {
    /// The shared state of all connections.
    pub shared: Rc<Shared>,
    /// The source of requests.
    pub workload: W,
    /// The number of requests in flight.
    pub depth: usize,
    /// The time between two requests, for a fixed rate.
    pub interval: Option<Duration>,
    /// The index of the node to use first.
    pub home: usize,
}

/// Wakes a connection whenever its next request is due. Timers of the runtime are up to 2 ms late, which would count as latency.
struct Pacer(Arc<Notify>);

impl Pacer {
    fn start(interval: Duration) -> Self {
        let notify = Arc::<Notify>::default();
        let connection = Arc::downgrade(&notify);
        let mut due = Instant::now();
        thread::spawn(move || {
            while let Some(notify) = connection.upgrade() {
                notify.notify_one();
                drop(notify);
                due += interval;
                thread::sleep(due.saturating_duration_since(Instant::now()));
            }
        });
        Self(notify)
    }
}

struct Waiting {
    load_request: LoadRequest,
    since: Instant,
}

impl<W: Workload> LoadConnection<W> {
    /// Sends until the time is up or the workload is exhausted, waits for the responses, and returns the workload.
    pub(crate) async fn run(self) -> W {
        let link = self.connect().await;
        // If no node names a transaction, the responses to the requests explain why.
        let latest = match link {
            Ok(_) => self.shared.client.recent_seqno().await.unwrap_or_default(),
            Err(_) => Seqno::default(),
        };
        let pacer = self.interval.map(Pacer::start);
        let mut run = Run {
            connection: self,
            pacer,
            waiting: VecDeque::new(),
            again: VecDeque::new(),
            ids: RequestIds::new(),
            latest,
            due: Instant::now(),
            exhausted: false,
        };
        match link {
            Ok(link) => run.go(link).await,
            Err(error) => {
                run.connection.shared.tally.borrow_mut().wrong(1, format!("no node accepts a connection: {error}"))
            }
        }
        run.connection.workload
    }

    /// Connects to the home node, or to the next one that accepts.
    async fn connect(&self) -> Result<Link, LinkError> {
        let nodes = self.shared.client.nodes();
        let give_up_at = Instant::now() + RECONNECT_FOR;
        let mut place = self.home;
        loop {
            let attempt = self.shared.client.connect(&nodes[place % nodes.len()], synod_client::Purpose::Application);
            let error = match timeout(CONNECT_WITHIN, attempt).await {
                Ok(Ok(link)) => return Ok(link),
                Ok(Err(error)) => error,
                Err(_) => LinkError::TimedOut,
            };
            if Instant::now() >= give_up_at {
                return Err(error);
            }
            place += 1;
            tokio::time::sleep(RECONNECT_PAUSE).await;
        }
    }
}

struct Run<W> {
    connection: LoadConnection<W>,
    /// For a fixed rate.
    pacer: Option<Pacer>,
    waiting: VecDeque<Waiting>,
    again: VecDeque<(Instant, Waiting)>,
    ids: RequestIds,
    /// The latest transaction in a response, for the expiry of new requests.
    latest: Seqno,
    due: Instant,
    exhausted: bool,
}

impl<W: Workload> Run<W> {
    async fn go(&mut self, mut link: Link) {
        loop {
            let now = Instant::now();
            self.resend(&mut link, now);
            self.fill(&mut link, now);
            if self.waiting.is_empty() && self.again.is_empty() && self.is_over(now) {
                return;
            }
            let wake_at = self.wake_at(now);
            let due = async {
                match &self.pacer {
                    Some(pacer) => pacer.0.notified().await,
                    None => pending().await,
                }
            };
            let outcome = tokio::select! {
                biased;
                outcome = link.exchange() => outcome.and_then(|()| self.take_answers(&mut link)),
                () = due => Ok(()),
                () = sleep_until(wake_at.into()) => self.check_patience(),
            };
            if let Err(error) = outcome {
                match self.reconnect(&error).await {
                    Some(fresh) => link = fresh,
                    None => return,
                }
            }
        }
    }

    fn is_over(&self, now: Instant) -> bool {
        self.exhausted || now >= self.connection.shared.stop_at || self.connection.shared.budget.get() == 0
    }

    /// Sends new requests up to the depth, or according to the rate.
    fn fill(&mut self, link: &mut Link, now: Instant) {
        while self.waiting.len() + self.again.len() < self.connection.depth && !self.is_over(now) {
            if self.connection.interval.is_some() && now < self.due {
                return;
            }
            let Some(mut load_request) = self.connection.workload.next() else {
                // No response is pending that could produce more requests.
                self.exhausted = self.waiting.is_empty() && self.again.is_empty();
                return;
            };
            if load_request.request.id.is_none() && load_request.request.method != synod_client::Method::Get {
                let expiry = Some(Expiry::of_new_request(self.latest));
                load_request.request.id = Some(WriteId { expiry, ..WriteId::from(self.ids.next_id()) });
            }
            self.connection.shared.budget.update(|budget| budget.saturating_sub(load_request.transactions));
            let since = self.connection.interval.map_or(now, |_| self.due);
            self.due += self.connection.interval.unwrap_or_default();
            link.push(&load_request.request);
            self.waiting.push_back(Waiting { load_request, since });
        }
    }

    /// Retries postponed requests after their pause.
    fn resend(&mut self, link: &mut Link, now: Instant) {
        while self.again.front().is_some_and(|(at, _)| *at <= now) {
            let (_, waiting) = self.again.pop_front().expect("looked at just before");
            link.push(&waiting.load_request.request);
            self.waiting.push_back(waiting);
        }
    }

    fn wake_at(&self, now: Instant) -> Instant {
        let mut at = now + ANSWER_WITHIN;
        if let Some((again_at, _)) = self.again.front() {
            at = at.min(*again_at);
        }
        if self.waiting.is_empty() {
            at = at.min(self.connection.shared.stop_at.max(now));
        }
        at
    }

    /// Gives up a connection whose oldest request has waited too long.
    fn check_patience(&self) -> Result<(), LinkError> {
        let overdue = self.waiting.front().is_some_and(|waiting| waiting.since.elapsed() >= ANSWER_WITHIN);
        if overdue { Err(LinkError::TimedOut) } else { Ok(()) }
    }

    fn take_answers(&mut self, link: &mut Link) -> Result<(), LinkError> {
        let now = Instant::now();
        while let Some(response) = link.next_response()? {
            let waiting = self.waiting.pop_front().expect("the link counts the same requests in flight");
            self.take_answer(waiting, &response, now);
        }
        Ok(())
    }

    fn take_answer(&mut self, waiting: Waiting, response: &Response, now: Instant) {
        if let Some(txid) = response.txid {
            self.latest = self.latest.max(txid.seqno);
        }
        let busy = matches!(response.status, 429 | 503);
        let patient = now.duration_since(waiting.since) < RETRY_FOR && !self.connection.workload.is_ordered();
        if busy && patient {
            self.again.push_back((now + BUSY_PAUSE, waiting));
            return;
        }
        let Waiting { load_request, since } = waiting;
        let verdict = self.connection.workload.check_response(load_request.tag, response);
        let mut tally = self.connection.shared.tally.borrow_mut();
        match verdict {
            Ok(()) => tally.right(now.duration_since(since), load_request.transactions, now),
            Err(problem) => tally.wrong(load_request.transactions, problem),
        }
        drop(tally);
        if let (Some(txid), true) = (response.txid, load_request.request.id.is_some() && load_request.transactions > 0)
        {
            self.connection.shared.client.raise_mark(txid);
            self.connection.shared.prober.offer(txid, since, now);
        }
    }

    /// Reconnects and retries the requests in flight, in order and under the same ids. `None` if no node accepts a
    /// connection; the requests are then lost.
    async fn reconnect(&mut self, error: &LinkError) -> Option<Link> {
        self.connection.shared.tally.borrow_mut().reconnects += 1;
        self.connection.home += 1;
        if let Ok(mut link) = self.connection.connect().await {
            self.waiting.iter().for_each(|waiting| link.push(&waiting.load_request.request));
            return Some(link);
        }
        let lost = self.waiting.drain(..).chain(self.again.drain(..).map(|(_, waiting)| waiting));
        let count = lost.map(|waiting| waiting.load_request.transactions).sum();
        self.connection
            .shared
            .tally
            .borrow_mut()
            .wrong(count, format!("lost: {error}, and no node accepts a new connection"));
        None
    }
}

/// The response timeout: longer than an election and the timeout of a node.
const ANSWER_WITHIN: Duration = Duration::from_secs(20);

/// How long postponed requests are retried.
const RETRY_FOR: Duration = synod_types::limits::RETRY_TIME_MAX;

/// The pause before a retry.
const BUSY_PAUSE: Duration = Duration::from_millis(20);

/// How long to look for a node that accepts a connection.
const RECONNECT_FOR: Duration = Duration::from_secs(30);

/// The pause between two nodes.
const RECONNECT_PAUSE: Duration = Duration::from_millis(50);
