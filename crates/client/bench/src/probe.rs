//! Measures when all nodes have committed a transaction, by probing a sample of them.
//!
//! A probe is a read with `synod-at-least`, which a node answers once it has applied the transaction. Probes start
//! after the response to the transaction, so the result includes two round trips and is an upper bound. They read an
//! unused key.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use synod_client::{Client, Connection, LinkError, NodeEntry, Purpose, Request};
use synod_types::TxId;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::stats::Tally;

/// Probes every node for a sample of transactions.
pub(crate) struct Prober {
    client: Client,
    connections: RefCell<Vec<Option<Connection>>>,
    next_at: Cell<Instant>,
    in_flight: Cell<usize>,
    tally: Rc<RefCell<Tally>>,
}

impl Prober {
    /// Connects to every node.
    pub(crate) async fn new(client: Client, tally: Rc<RefCell<Tally>>) -> Rc<Self> {
        let mut connections = Vec::new();
        for node in client.nodes() {
            connections.push(connect(&client, &node).await.ok());
        }
        let (next_at, in_flight) = (Cell::new(Instant::now()), Cell::new(0));
        Rc::new(Self { client, connections: RefCell::new(connections), next_at, in_flight, tally })
    }

    /// Samples a transaction that was sent (or scheduled) at `since`, unless the last sample was too recent.
    pub(crate) fn offer(self: &Rc<Self>, txid: TxId, since: Instant, now: Instant) {
        if now < self.next_at.get() || self.in_flight.get() >= IN_FLIGHT_MAX {
            return;
        }
        self.next_at.set(now + SAMPLE_EVERY);
        self.in_flight.update(|count| count + 1);
        let prober = Rc::clone(self);
        tokio::task::spawn_local(async move {
            if prober.all_have(txid).await {
                prober.tally.borrow_mut().all.note(since.elapsed(), 1);
            }
            prober.in_flight.update(|count| count - 1);
        });
    }

    /// Waits for the pending probes, but not for a node that hangs.
    pub(crate) async fn finish(&self) {
        let began = Instant::now();
        while self.in_flight.get() > 0 {
            if began.elapsed() >= LAST_PROBES_WAIT {
                return eprintln!("a node has not confirmed the last transactions; see synod node status");
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Waits until every node has committed `txid`. An unreachable node invalidates the sample, not the run.
    async fn all_have(&self, txid: TxId) -> bool {
        let mut asked = JoinSet::new();
        for (place, connection) in self.connections.borrow().iter().enumerate() {
            let (connection, client, node) =
                (connection.clone(), self.client.clone(), self.client.nodes().swap_remove(place));
            asked.spawn_local(async move {
                let connection = match connection.filter(Connection::is_open) {
                    Some(connection) => connection,
                    None => connect(&client, &node).await?,
                };
                let answer = connection.send(Request::get(PROBE_PATH).at_least(txid)).await?;
                Ok::<_, LinkError>((place, connection, answer))
            });
        }
        let mut all = true;
        while let Some(answer) = asked.join_next().await {
            match answer {
                Ok(Ok((place, connection, answer))) => {
                    self.connections.borrow_mut()[place] = Some(connection);
                    // The key is unused, so the status is 404. A response without a transaction id did not wait.
                    let has = answer.txid.is_some_and(|seen| seen.seqno >= txid.seqno);
                    all &= has && matches!(answer.status, 200 | 404);
                }
                _ => all = false,
            }
        }
        all
    }
}

/// The largest key of the log.
const PROBE_PATH: &str = "/app/log/18446744073709551615";

/// Often enough for percentiles, and rare enough to add little load.
const SAMPLE_EVERY: Duration = Duration::from_millis(10);

/// How long one node may take to accept a connection.
pub(crate) const CONNECT_WITHIN: Duration = Duration::from_secs(5);

/// How long a lagging node may delay the report.
const LAST_PROBES_WAIT: Duration = Duration::from_secs(10);

/// The maximum number of pending probes, because lagging nodes delay theirs.
const IN_FLIGHT_MAX: usize = 64;

/// A frozen node accepts the connection, and never completes the handshake.
async fn connect(client: &Client, node: &NodeEntry) -> Result<Connection, LinkError> {
    let link = timeout(CONNECT_WITHIN, client.connect(node, Purpose::Application)).await;
    link.unwrap_or(Err(LinkError::TimedOut)).map(Connection::drive)
}
