//! One measured run.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use synod_client::Client;
use tokio::task::JoinSet;

use crate::cpu::Usage;
use crate::live;
use crate::load::{LoadConnection, Shared, Workload};
use crate::probe::Prober;
use crate::report::Report;
use crate::stats::Tally;
use crate::{BenchError, Load};

/// The nodes that the connections use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Home {
    /// All connections use the leader.
    Leader,
    /// The connections use the nodes in turn.
    Spread,
}

/// The parameters of a run.
pub(crate) struct Plan<'a> {
    /// The load.
    pub load: &'a Load,
    /// The default choice of nodes.
    pub home: Home,
    /// The maximum number of transactions.
    pub transactions: Option<u64>,
    /// The default number of requests in flight per connection.
    pub depth: usize,
    /// The duration in seconds; `None` until everything is sent.
    pub seconds: Option<f64>,
}

impl<'a> Plan<'a> {
    /// A run that ends as `load` says.
    pub(crate) const fn new(load: &'a Load, home: Home, depth: usize) -> Self {
        Self { load, home, transactions: load.transactions, depth, seconds: Some(load.seconds) }
    }
}

/// The result of a run.
pub(crate) struct Run<W> {
    /// The workloads after the run.
    pub workloads: Vec<W>,
    tally: Rc<RefCell<Tally>>,
    seconds: f64,
    cpu: (Vec<Option<f64>>, f64),
}

impl<W> Run<W> {
    /// Adds an error that was found after the run.
    pub(crate) fn add_problem(&mut self, problem: String) {
        self.tally.borrow_mut().wrong(1, problem);
    }

    /// The report. Prints errors to standard error.
    pub(crate) fn report(&self, workload: &str) -> Report {
        let tally = self.tally.borrow();
        explain(&tally);
        Report::new(workload, &tally, self.seconds, self.cpu.clone())
    }
}

/// Prints errors and the number of lost connections to standard error.
pub(crate) fn explain(tally: &Tally) {
    for problem in &tally.problems {
        eprintln!("wrong: {problem}");
    }
    if tally.errors > tally.problems.len() as u64 {
        eprintln!("wrong: {} in all", tally.errors);
    }
    if tally.reconnects > 0 {
        eprintln!("reconnects: {}", tally.reconnects);
    }
}

/// Runs one connection per workload. Must be called within a `LocalSet`.
///
/// # Errors
/// If the requested node is not part of the network.
pub(crate) async fn run<W: Workload + 'static>(
    client: &Client,
    plan: Plan<'_>,
    workloads: Vec<W>,
) -> Result<Run<W>, BenchError> {
    let tally = Rc::new(RefCell::new(Tally::new()));
    let prober = Prober::new(client.clone(), Rc::clone(&tally)).await;
    let (lanes, leader) = (workloads.len(), home(client, &plan).await?);
    let depth = plan.load.depth.unwrap_or(plan.depth);
    let before = Usage::now(&client.nodes());
    let start = Instant::now();
    let shared = Rc::new(Shared {
        client: client.clone(),
        tally: Rc::clone(&tally),
        prober: Rc::clone(&prober),
        stop_at: start + duration(&plan)?,
        budget: Cell::new(plan.transactions.unwrap_or(u64::MAX)),
    });
    let mut at_work = JoinSet::new();
    for (number, workload) in workloads.into_iter().enumerate() {
        let home = leader.unwrap_or(number);
        let interval = interval(plan.load, lanes)?;
        at_work.spawn_local(LoadConnection { shared: Rc::clone(&shared), workload, depth, interval, home }.run());
    }
    let live = plan.load.live.then(|| tokio::task::spawn_local(live::show(Rc::clone(&tally), start)));
    let workloads = at_work.join_all().await;
    live.inspect(tokio::task::JoinHandle::abort);
    let cpu = Usage::now(&client.nodes()).since(&before);
    let seconds = tally.borrow().last_answer.saturating_duration_since(start).as_secs_f64();
    prober.finish().await;
    Ok(Run { workloads, tally, seconds, cpu })
}

/// The index of the node for all connections; `None` if they use different nodes.
async fn home(client: &Client, plan: &Plan<'_>) -> Result<Option<usize>, BenchError> {
    let place = |id| client.nodes().iter().position(|node| node.id.0 == id);
    if let Some(id) = plan.load.node {
        return place(id).map(Some).ok_or(BenchError::UnknownNode(id));
    }
    match plan.home {
        Home::Spread => Ok(None),
        Home::Leader => Ok(Some(client.prefer_leader().await.and_then(|id| place(id.0)).unwrap_or(0))),
    }
}

/// The duration of the run.
fn duration(plan: &Plan<'_>) -> Result<Duration, BenchError> {
    let Some(seconds) = plan.seconds else { return Ok(NO_END) };
    let duration =
        Duration::try_from_secs_f64(seconds).ok().filter(|duration| !duration.is_zero() && *duration <= NO_END);
    duration.ok_or(BenchError::InvalidDuration(seconds))
}

/// The time between two requests of one connection.
fn interval(load: &Load, lanes: usize) -> Result<Option<Duration>, BenchError> {
    let Some(rate) = load.rate else { return Ok(None) };
    #[expect(clippy::cast_precision_loss, reason = "both are small")]
    let seconds = load.batch as f64 * lanes as f64 / rate;
    Ok(Some(Duration::try_from_secs_f64(seconds)?.max(Duration::from_nanos(1))))
}

/// A year, longer than any run.
const NO_END: Duration = Duration::from_secs(365 * 86_400);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::LOAD;

    #[test]
    fn the_rate_is_split_among_connections() {
        let check = |rate, batch, lanes| interval(&Load { rate, batch, ..LOAD }, lanes);
        assert_eq!(check(None, 1, 1).unwrap(), None);
        assert_eq!(check(Some(1_000.0), 1, 1).unwrap(), Some(Duration::from_millis(1)));
        assert_eq!(check(Some(1_000.0), 10, 4).unwrap(), Some(Duration::from_millis(40)));
        for rate in [0.0, -1.0] {
            assert!(check(Some(rate), 1, 1).is_err(), "{rate}");
        }
    }
}
