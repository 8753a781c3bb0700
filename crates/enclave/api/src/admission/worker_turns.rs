//! Limits the jobs that each actor has at the worker.
//!
//! The worker can neither skip the job of a cancelled request nor see an actor's quotas. So further jobs wait here, where both is possible.

use std::collections::HashMap;
use std::sync::Arc;

use synod_transport::Lock;
use synod_types::ActorId;
use tokio::sync::Semaphore;

use crate::admission::backoff::Backoff;
use crate::admission::burst::Burst;

/// The turns of one actor, which all its connections share.
#[derive(Clone)]
pub struct WorkerTurns {
    /// For quick plans and reads, which share one thread with those of all actors.
    pub quick: Arc<Semaphore>,
    /// For plans in the pool.
    pub plans: Arc<Semaphore>,
    /// For responses to writes, which must not wait for slow reads.
    pub reports: Arc<Semaphore>,
    /// For reads that are expected to be brief.
    pub brief: Arc<Semaphore>,
    /// For other reads.
    pub reads: Arc<Semaphore>,
    /// For speculations, which then take a turn for plans.
    pub speculations: Arc<Lock<Backoff>>,
    /// For their results.
    pub burst: Arc<Burst>,
}

/// The turns of each actor that has ever connected. Members have admitted each, so they are few.
#[derive(Default)]
pub struct TurnsByActor(Lock<HashMap<ActorId, WorkerTurns>>);

impl TurnsByActor {
    /// The turns of `actor`.
    pub fn of(&self, actor: ActorId) -> WorkerTurns {
        let turns = |count| Arc::new(Semaphore::new(count));
        let new = || WorkerTurns {
            quick: turns(WORKER_QUICK_MAX),
            plans: turns(WORKER_PLANS_MAX),
            reports: turns(WORKER_READS_MAX),
            brief: turns(WORKER_QUICK_MAX),
            reads: turns(WORKER_READS_MAX),
            speculations: Arc::default(),
            burst: Arc::default(),
        };
        self.0.lock().entry(actor).or_insert_with(new).clone()
    }

    /// Notes that the leader has not used a speculation for `actor`.
    pub fn note_conflict(&self, actor: &ActorId) {
        if let Some(turns) = self.0.lock().get(actor) {
            turns.speculations.lock().failed();
        }
    }
}

/// Quick jobs of one actor at the worker, and brief reads. They usually delay those of others by a millisecond.
const WORKER_QUICK_MAX: usize = 512;

/// Plans of one actor in the worker's pool: enough to keep sixteen cores busy.
const WORKER_PLANS_MAX: usize = 256;

/// Long reads of one actor at the worker: twice as many as can run. Their replies may exceed the actor's memory quota.
const WORKER_READS_MAX: usize = 8;
