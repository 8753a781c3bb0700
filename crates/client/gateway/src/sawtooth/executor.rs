//! Runs the batches through their processors, one at a time, and submits the results.

use std::sync::Arc;
use std::time::Duration;

use synod_sawtooth::{EXECUTION_BYTES_MAX, Execution, ITEMS_MAX, Id, InvalidBatch, Kind, Outcome};
use synod_types::Encode as _;
use tokio::time::{Instant, sleep, timeout};

use super::Sawtooth;
use super::context::{Context, Interruption};
use super::ledger::{LedgerError, RETRY_PAUSE};
use super::messages::{OK, REFUSED};
use super::queue::{Rejection, Submitted};
use super::schedule::{Next, Schedule, Waiting, family};

/// How long a Sawtooth batch is executed again because other gateways change what it reads.
const CONFLICT_TIME_MAX: Duration = Duration::from_secs(30);

/// How often the schedule is checked while all its batches wait.
const TICK: Duration = Duration::from_millis(50);

/// The pause between searches for missing dependencies, which may come through another gateway.
const SEARCH_PAUSE: Duration = Duration::from_millis(500);

/// The result of running a batch.
enum Attempt {
    Committed,
    Refused(Rejection),
    Conflict,
    /// The batch stays in the schedule.
    Postponed,
}

/// Executes the batches from the REST API, until the task is dropped.
pub(crate) async fn run(sawtooth: Arc<Sawtooth>) {
    let (mut schedule, mut search_at) = (Schedule::new(), Instant::now());
    loop {
        for mut submitted in sawtooth.queue.take() {
            let families = std::mem::take(&mut submitted.families);
            if let Some((name, version)) = families.iter().find(|family| !sawtooth.processors.has(family)) {
                sawtooth.warnings.warn("a batch waits for a processor", &format!("{name} {version:.64}"));
            }
            schedule.push(submitted, families);
        }
        if search_at <= Instant::now() {
            search_dependencies(&sawtooth, &mut schedule).await;
            search_at = Instant::now() + SEARCH_PAUSE;
        }
        let (index, rejection) = match schedule.next(Instant::now(), |family| sawtooth.processors.has(family)) {
            None => {
                let _ = timeout(if schedule.is_empty() { Duration::MAX } else { TICK }, sawtooth.queue.arrival()).await;
                continue;
            }
            Some(Next::Refuse(index, reason)) => (index, Some(InvalidBatch::batch(reason).into())),
            Some(Next::Run(index)) => match execute(&sawtooth, schedule.get(index)).await {
                Attempt::Committed => (index, None),
                Attempt::Refused(rejection) => (index, Some(rejection)),
                Attempt::Conflict => {
                    (index, Some(InvalidBatch::batch("other batches keep changing the values that it reads").into()))
                }
                Attempt::Postponed => continue,
            },
        };
        let Submitted { batch, .. } = schedule.remove(index);
        if rejection.is_none() {
            schedule.note_committed(&batch.transactions.iter().map(|transaction| transaction.id).collect());
        }
        sawtooth.queue.decide(batch.id, rejection);
        // Many batches in a row may be refused without a wait.
        tokio::task::yield_now().await;
    }
}

async fn search_dependencies(sawtooth: &Sawtooth, schedule: &mut Schedule<Submitted>) {
    let missing = schedule.missing();
    if let Ok(blocks) = sawtooth.ledger.find(Kind::Transaction, &missing).await {
        schedule
            .note_committed(&missing.into_iter().zip(blocks).filter_map(|(id, block)| block.and(Some(id))).collect());
    }
}

/// Repeats attempts after conflicts, and while the nodes are unavailable.
async fn execute(sawtooth: &Sawtooth, waiting: &mut Waiting<Submitted>) -> Attempt {
    let (mut first_conflict, mut has_warned) = (None, false);
    loop {
        match attempt(sawtooth, waiting).await {
            Ok(Attempt::Conflict) if first_conflict.get_or_insert_with(Instant::now).elapsed() < CONFLICT_TIME_MAX => {}
            Ok(attempt) => return attempt,
            Err(LedgerError::Refused(_, message)) => return Attempt::Refused(InvalidBatch::batch(message).into()),
            Err(LedgerError::Unavailable(message)) => {
                if !std::mem::replace(&mut has_warned, true) {
                    eprintln!("warning: Sawtooth's batches wait for the network: {message}");
                }
                sleep(RETRY_PAUSE).await;
            }
        }
    }
}

async fn attempt(sawtooth: &Sawtooth, waiting: &mut Waiting<Submitted>) -> Result<Attempt, LedgerError> {
    let batch = &waiting.batch.batch;
    let declared = batch.parse_headers().ok().expect("the batch was verified");
    let dependencies: Vec<_> = declared.iter().flat_map(|it| &it.dependencies).copied().collect();
    let blocks = sawtooth.ledger.find(Kind::Transaction, &dependencies).await?;
    if let Some((id, _)) = dependencies.into_iter().zip(blocks).find(|(_, block)| block.is_none()) {
        waiting.await_dependency(id);
        return Ok(Attempt::Postponed);
    }
    let mut context = Context::new(sawtooth.ledger.clone());
    for (transaction, declared) in batch.transactions.iter().zip(&declared) {
        let Some(processor) = sawtooth.processors.select(&family(&declared.header), waiting.failures()) else {
            return Ok(Attempt::Postponed);
        };
        let id = transaction.id;
        context.begin(declared);
        // Without a pause, so that the batch is the first again when a processor returns.
        let Some((after, response)) = processor.process(transaction, context).await else {
            return Ok(retry(waiting, None, id, "it has stopped, or taken too long"));
        };
        context = after;
        match (context.end(), response.status) {
            (Err(Interruption::Ledger(error)), _) => return Err(error),
            (Err(Interruption::TooLarge), _) => return Ok(too_large()),
            (Ok(()), OK) => {}
            // The values may have come from different blocks, or from a node that lags.
            _ if !sawtooth.ledger.are_current(context.reads()).await? => return Ok(Attempt::Conflict),
            (Ok(()), REFUSED) => {
                let invalid = InvalidBatch::transaction(id, response.message);
                return Ok(Attempt::Refused(Rejection { invalid, extended_data: response.extended_data }));
            }
            (Ok(()), _) => return Ok(retry(waiting, Some(Instant::now()), id, &response.message)),
        }
    }
    let execution =
        Execution { batch: batch.clone(), reads: context.reads(), receipts: context.into_receipts() }.to_bytes();
    if execution.len() > EXECUTION_BYTES_MAX {
        return Ok(too_large());
    }
    Ok(match sawtooth.ledger.submit(execution).await? {
        Outcome::Committed => Attempt::Committed,
        Outcome::Conflict => Attempt::Conflict,
        Outcome::Invalid(invalid) => Attempt::Refused(invalid.into()),
    })
}

fn retry(waiting: &mut Waiting<Submitted>, pause_from: Option<Instant>, transaction: Id, reason: &str) -> Attempt {
    if waiting.retry(pause_from) {
        return Attempt::Postponed;
    }
    let message = format!("the processor has failed {} times: {reason}", waiting.failures());
    Attempt::Refused(InvalidBatch::transaction(transaction, message).into())
}

fn too_large() -> Attempt {
    let limits = format!("{EXECUTION_BYTES_MAX} bytes with its results, {ITEMS_MAX} reads and {ITEMS_MAX} writes");
    Attempt::Refused(InvalidBatch::batch(format!("the batch reads or writes too much: it may have {limits}")).into())
}
