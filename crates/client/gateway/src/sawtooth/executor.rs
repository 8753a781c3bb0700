//! Runs the batches through their processors, one at a time and in the order of arrival, and submits the results.
//!
//! Later batches overtake one that waits for a processor or a dependency. Sawtooth would keep it for a long time; here it becomes
//! invalid, with the reason, and its client may send it again.

use std::collections::VecDeque;
use std::time::Duration;

use synod_sawtooth::{EXECUTION_BYTES_MAX, Execution, ITEMS_MAX, Id, Invalid, Kind, Outcome};
use synod_types::Encode as _;
use tokio::time::{Instant, sleep, timeout};

use super::Sawtooth;
use super::context::{Context, Interruption};
use super::ledger::LedgerError;
use super::messages::{OK, REFUSED};
use super::queue::{Refusal, Submitted};

/// How long a Sawtooth batch waits for a processor: enough to restart one.
const PROCESSOR_WAIT_MAX: Duration = Duration::from_secs(60);

/// How long a Sawtooth batch waits for a dependency, which may come through another gateway.
const DEPENDENCY_WAIT_MAX: Duration = Duration::from_secs(10);

/// How long a Sawtooth batch is executed again because other gateways change what it reads.
const CONFLICT_TIME_MAX: Duration = Duration::from_secs(30);

/// How often processors may fail on a Sawtooth batch. It may be the reason, and then it must not stop them for ever.
const FAILURES_MAX: usize = 3;

/// The pause before a waiting batch is checked again, and the one before the nodes are asked again.
const SHORT_PAUSE: Duration = Duration::from_millis(50);
const LONG_PAUSE: Duration = Duration::from_millis(500);

struct Waiting {
    submitted: Submitted,
    /// Since when it has lacked a processor.
    without_processor: Option<Instant>,
    missing: Option<Missing>,
    failures: usize,
}

/// A dependency that is not committed.
struct Missing {
    id: Id,
    since: Instant,
    check_at: Instant,
}

/// The result of one attempt.
enum Attempt {
    Committed,
    Refused(Refusal),
    Conflict,
    /// The batch returns to its place.
    Postponed,
}

pub(super) async fn run(sawtooth: &Sawtooth) {
    let mut queue = VecDeque::new();
    loop {
        let new = sawtooth.queue.take().into_iter();
        queue.extend(new.map(|submitted| Waiting { submitted, without_processor: None, missing: None, failures: 0 }));
        let now = Instant::now();
        let Some(place) = queue.iter_mut().position(|waiting| waiting.is_due(sawtooth, now)) else {
            let _ = timeout(if queue.is_empty() { Duration::MAX } else { SHORT_PAUSE }, sawtooth.queue.arrival()).await;
            continue;
        };
        let Some(verdict) = queue[place].execute(sawtooth).await else { continue };
        let batch = queue.remove(place).expect("it was found there").submitted.batch;
        for missing in queue.iter_mut().filter_map(|waiting| waiting.missing.as_mut()) {
            if batch.transactions.iter().any(|transaction| transaction.id == missing.id) {
                missing.check_at = now;
            }
        }
        sawtooth.queue.decide(batch.id, verdict.err());
        // Many batches in a row may be refused without a wait.
        tokio::task::yield_now().await;
    }
}

impl Waiting {
    /// Whether the batch can be executed, or has waited too long.
    fn is_due(&mut self, sawtooth: &Sawtooth, now: Instant) -> bool {
        if self.submitted.declared.iter().all(|declared| sawtooth.processors.has(&declared.header)) {
            self.without_processor = None;
            return self.missing.as_ref().is_none_or(|missing| missing.check_at <= now);
        }
        now - *self.without_processor.get_or_insert(now) >= PROCESSOR_WAIT_MAX
    }

    /// Returns the verdict, or `None` if the batch waits again.
    async fn execute(&mut self, sawtooth: &Sawtooth) -> Option<Result<(), Refusal>> {
        let refused = |message| Some(Err(Invalid::batch(message).into()));
        let mut first_conflict = None;
        loop {
            match self.attempt(sawtooth).await {
                Ok(Attempt::Committed) => return Some(Ok(())),
                Ok(Attempt::Refused(refusal)) => return Some(Err(refusal)),
                Ok(Attempt::Postponed) => return None,
                Ok(Attempt::Conflict)
                    if first_conflict.get_or_insert_with(Instant::now).elapsed() < CONFLICT_TIME_MAX => {}
                Ok(Attempt::Conflict) => return refused("other batches keep changing the values that it reads".into()),
                Err(LedgerError::Refused(_, message)) => return refused(message),
                Err(LedgerError::Unavailable(message)) => {
                    eprintln!("warning: Sawtooth's batches wait: {message}");
                    sleep(LONG_PAUSE).await;
                }
            }
        }
    }

    async fn attempt(&mut self, sawtooth: &Sawtooth) -> Result<Attempt, LedgerError> {
        let dependencies: Vec<_> = self.submitted.declared.iter().flat_map(|it| &it.dependencies).copied().collect();
        let found = sawtooth.ledger.find(Kind::Transaction, &dependencies).await?;
        if let Some((id, _)) = dependencies.into_iter().zip(found).find(|(_, block)| block.is_none()) {
            return Ok(self.await_dependency(id));
        }
        let mut context = Context::new(sawtooth.ledger.clone());
        for (transaction, declared) in self.submitted.batch.transactions.iter().zip(&self.submitted.declared) {
            let (id, header) = (transaction.id, &declared.header);
            let Some(processor) = sawtooth.processors.select(header, self.failures) else {
                let message = format!("no processor for {} {} is connected", header.family_name, header.family_version);
                return Ok(if self.without_processor.is_some() { refuse(id, message) } else { Attempt::Postponed });
            };
            context.begin(declared);
            let Some((after, response)) = processor.process(transaction, context).await else {
                return Ok(self.count_failure(id, "it has stopped, or taken too long").await);
            };
            context = after;
            match (context.end(), response.status) {
                (Err(Interruption::Ledger(error)), _) => return Err(error),
                (Err(Interruption::TooLarge), _) => return Ok(too_large()),
                (Ok(()), OK) => {}
                // The values may have come from different blocks, or from a node that lags.
                (Ok(()), REFUSED) if !sawtooth.ledger.are_current(context.reads()).await? => {
                    return Ok(Attempt::Conflict);
                }
                (Ok(()), REFUSED) => {
                    let invalid = Invalid::transaction(id, response.message);
                    return Ok(Attempt::Refused(Refusal { invalid, extended_data: response.extended_data }));
                }
                (Ok(()), _) => return Ok(self.count_failure(id, &response.message).await),
            }
        }
        let (batch, reads) = (self.submitted.batch.clone(), context.reads());
        let execution = Execution { batch, reads, receipts: context.into_receipts() }.to_bytes();
        if execution.len() > EXECUTION_BYTES_MAX {
            return Ok(too_large());
        }
        Ok(match sawtooth.ledger.submit(execution).await? {
            Outcome::Committed => Attempt::Committed,
            Outcome::Conflict => Attempt::Conflict,
            Outcome::Invalid(invalid) => Attempt::Refused(invalid.into()),
        })
    }

    fn await_dependency(&mut self, id: Id) -> Attempt {
        let now = Instant::now();
        let since = self.missing.as_ref().map_or(now, |missing| missing.since);
        self.missing = Some(Missing { id, since, check_at: now + LONG_PAUSE });
        if now - since < DEPENDENCY_WAIT_MAX {
            return Attempt::Postponed;
        }
        Attempt::Refused(Invalid::batch(format!("the dependency {id} is not committed")).into())
    }

    async fn count_failure(&mut self, transaction: Id, reason: &str) -> Attempt {
        self.failures += 1;
        if self.failures >= FAILURES_MAX {
            return refuse(transaction, format!("the processor has failed {FAILURES_MAX} times: {reason}"));
        }
        // Also lets a closed connection withdraw its registrations.
        sleep(SHORT_PAUSE).await;
        Attempt::Postponed
    }
}

fn refuse(transaction: Id, message: String) -> Attempt {
    Attempt::Refused(Invalid::transaction(transaction, message).into())
}

fn too_large() -> Attempt {
    let limits = format!("{EXECUTION_BYTES_MAX} bytes with its results, {ITEMS_MAX} reads and {ITEMS_MAX} writes");
    Attempt::Refused(Invalid::batch(format!("the batch reads or writes too much: it may have {limits}")).into())
}
