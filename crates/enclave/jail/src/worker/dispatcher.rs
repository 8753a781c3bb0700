//! The thread that receives queries. It answers quick ones itself, and passes the others to pools.
//!
//! Plans and reads have separate pools, so that heavy reads do not delay writes. Reads beyond an actor's [allowance](super::read_time)
//! run in a pool with low priority. If an adapter's frontend panics, only its query fails.

use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use synod_companion::CompanionKit;
use synod_crypto::sha256;
use synod_lsm::Latest;
use synod_transport::Lock;
use synod_transport::{Length, Pool};
use synod_types::{ActorId, Encode, Seqno};
use synod_worker::Reader;

use super::answers::Sources;
use super::read_time::{Foreground, ReadTime};
use crate::pipes::{FRAME_BYTES_MAX, LANES, Lane, READ_BYTES, Receiver, append_frame, recycle};
use crate::protocol::queries::{BRIEF_WAIT_MAX, Effort, NO_QUERY, QUICK_REPLY_BYTES_MAX, Query, Replied};

pub struct Dispatcher {
    sources: Arc<Sources>,
    answers: [Arc<AnswerPipe>; LANES],
    plans: Pool,
    reads: Pool,
    background: Pool,
    settings: Pool,
    companions: Pool,
    pub read_time: ReadTime,
    /// Counts the large answers to brief reads. After each, the manager must check its quotas again.
    large_answers: Arc<AtomicU64>,
}

/// Where a query runs.
struct Assignment<'d> {
    pool: &'d Pool,
    lane: Lane,
    actor: ActorId,
    length: Length,
    allowance: Option<Foreground>,
}

impl Dispatcher {
    /// Starts the pools, for a machine with so many `cores`.
    pub fn start(
        reader: Reader,
        companions: &[CompanionKit],
        history: Option<Latest>,
        answers: [Arc<AnswerPipe>; LANES],
        cores: usize,
    ) -> io::Result<Self> {
        Ok(Self {
            sources: Arc::new(Sources { reader, companions: companions.to_vec(), history }),
            answers,
            // The busiest actor cannot occupy the last thread.
            plans: Pool::start("plan", cores.min(PLAN_CORES_MAX) + 1)?,
            reads: Pool::start("read", READ_THREADS)?,
            background: Pool::start_background("background", BACKGROUND_THREADS, READ_THREADS - 1)?,
            settings: Pool::start("settings", 1)?,
            companions: Pool::start("companions", COMPANION_THREADS)?,
            read_time: ReadTime::default(),
            large_answers: Arc::default(),
        })
    }

    /// Runs until the pipe closes.
    pub fn run(&self, mut queries: Receiver) -> io::Result<()> {
        loop {
            let (token, query) = queries.receive()?;
            self.dispatch(token, query);
            if !queries.has_frame() {
                self.flush();
            }
        }
    }

    /// Begins a query. A quick answer waits for [`Self::flush`].
    pub fn dispatch(&self, token: u64, query: Query) {
        let Some(Assignment { pool, lane, actor, length, allowance }) = self.assign(&query) else {
            return self.answers[Lane::Quick as usize].push(&answer(&self.sources, token, query));
        };
        let sources = Arc::clone(&self.sources);
        let pipe = Arc::clone(&self.answers[lane as usize]);
        let is_brief =
            matches!(query, Query::Read { effort: Effort::Brief, .. } | Query::Finish { effort: Effort::Brief, .. });
        let brief = is_brief.then(|| BriefRead::queued(&self.large_answers));
        pool.spawn(actor, if is_brief { Length::Short } else { length }, move || {
            let began = Instant::now();
            let frame = match brief {
                Some(brief) => brief.answer(&sources, token, query),
                None => answer(&sources, token, query),
            };
            if let Some(allowance) = allowance {
                allowance.charge(Instant::now(), began.elapsed());
            }
            pipe.push(&frame);
            Box::new(move || pipe.flush())
        });
    }

    pub fn flush(&self) {
        self.answers[Lane::Quick as usize].flush();
    }

    /// `None` for this thread.
    fn assign(&self, query: &Query) -> Option<Assignment<'_>> {
        let to = |pool, lane, actor| Assignment { pool, lane, actor, length: Length::Unknown, allowance: None };
        let to_readers = |actor| match self.read_time.foreground(Instant::now(), actor) {
            None => to(&self.background, Lane::Background, actor),
            allowance => Assignment { allowance, ..to(&self.reads, Lane::Reads, actor) },
        };
        Some(match query {
            Query::Plan { effort: Effort::Quick, .. }
            | Query::Companion { is_quick: true, .. }
            | Query::Usage { .. }
            | Query::Health => return None,
            Query::Plan { actor, request, .. } => {
                Assignment { length: Length::of_plan(request.size()), ..to(&self.plans, Lane::Plans, actor.id) }
            }
            Query::Speculate { context, .. } => to(&self.plans, Lane::Plans, context.actor),
            Query::Read { actor, effort, .. } | Query::Finish { actor, effort, .. } => match effort {
                Effort::Quick => return None,
                Effort::Write => to(&self.reads, Lane::Reads, actor.id),
                Effort::Read | Effort::Brief => to_readers(actor.id),
            },
            Query::MayReadClaims { actor, .. } => to_readers(actor.id),
            Query::Changes { subscriber, .. } => to_readers(subscriber.actor.id),
            Query::TrySettings { .. } => to(&self.settings, Lane::Plans, ActorId::default()),
            // The pool is fair among actors, and gives none its last thread. Each kit counts as one.
            Query::Companion { kit, .. } => to(&self.companions, Lane::Reads, ActorId(sha256(&[kit.as_bytes()]).0)),
        })
    }
}

/// The moment at which a read with [`Effort::Brief`] has entered its pool.
struct BriefRead {
    queued: Instant,
    large_answers: Arc<AtomicU64>,
    large_answers_before: u64,
}

impl BriefRead {
    fn queued(large_answers: &Arc<AtomicU64>) -> Self {
        Self {
            queued: Instant::now(),
            large_answers: Arc::clone(large_answers),
            large_answers_before: large_answers.load(Ordering::Relaxed),
        }
    }

    fn answer(self, sources: &Sources, token: u64, query: Query) -> Vec<u8> {
        if self.queued.elapsed() > BRIEF_WAIT_MAX
            || self.large_answers.load(Ordering::Relaxed) != self.large_answers_before
        {
            let mut undone = Vec::new();
            append_frame(&mut undone, |out| ((token, sources.reader.latest().seqno), Some(Replied(None))).encode(out));
            return undone;
        }
        let frame = answer(sources, token, query);
        if frame.len() > QUICK_REPLY_BYTES_MAX {
            self.large_answers.fetch_add(1, Ordering::Relaxed);
        }
        frame
    }
}

/// The frame with the answer. A waiting query holds no snapshot: it reads the latest one now.
fn answer(sources: &Sources, token: u64, query: Query) -> Vec<u8> {
    let latest = sources.reader.latest();
    let mut frame = Vec::with_capacity(ANSWER_BYTES_TYPICAL);
    let size = catch_unwind(AssertUnwindSafe(|| {
        append_frame(&mut frame, |out| {
            ((token, latest.seqno), true).encode(out);
            sources.answer(&latest.state, query, out);
        })
    }));
    if size.is_ok_and(|size| size <= FRAME_BYTES_MAX) { frame } else { without_answer(token, latest.seqno) }
}

fn without_answer(token: u64, seqno: Seqno) -> Vec<u8> {
    let mut frame = Vec::with_capacity(ANSWER_BYTES_TYPICAL);
    append_frame(&mut frame, |out| ((token, seqno), false).encode(out));
    frame
}

/// Collects the answers of several threads, so that a burst takes one write.
///
/// Write errors are ignored: the node has ended then, and the threads that read from it end the process.
pub struct AnswerPipe {
    frames: Lock<Vec<u8>>,
    /// With the buffer that is being written.
    pipe: Lock<(Box<dyn Write + Send>, Vec<u8>)>,
}

impl AnswerPipe {
    pub fn new(pipe: impl Write + Send + 'static) -> Arc<Self> {
        Arc::new(Self { frames: Lock::default(), pipe: Lock::new((Box::new(pipe), Vec::new())) })
    }

    /// Tells the manager that queries now see the transactions up to `seqno`.
    pub fn announce(&self, seqno: Seqno) {
        let _ = self.pipe.lock().0.write_all(&without_answer(NO_QUERY, seqno));
    }

    fn push(&self, frame: &[u8]) {
        let mut frames = self.frames.lock();
        if frames.len() + frame.len() <= READ_BYTES {
            return frames.extend_from_slice(frame);
        }
        drop(frames);
        self.flush();
        let _ = self.pipe.lock().0.write_all(frame);
    }

    fn flush(&self) {
        if self.frames.lock().is_empty() {
            return;
        }
        let (pipe, frames) = &mut *self.pipe.lock();
        std::mem::swap(frames, &mut self.frames.lock());
        let _ = pipe.write_all(frames);
        recycle(frames);
    }
}

/// The first size of the buffer for an answer: the plan of a token transfer fits.
const ANSWER_BYTES_TYPICAL: usize = 512;

/// Cores used for plans: more would verify signatures faster than a leader executes transactions.
const PLAN_CORES_MAX: usize = 16;

/// Reading threads: each may hold several copies of the largest response.
const READ_THREADS: usize = 3;

/// Threads for the queries of companions. One that scans a large state leaves a thread to the others.
const COMPANION_THREADS: usize = 2;

/// Threads for background reads. On a busy node, one such read may take many seconds, so three actors must still leave a thread.
const BACKGROUND_THREADS: usize = 7;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use synod_kv::State;
    use synod_types::{AdapterId, Decode};
    use synod_worker::{ActorFacts, ActorKind, Frontend, Plan, Reply, Request, Worker};

    use super::*;

    struct Echo;

    impl Frontend for Echo {
        fn plan(&self, _: &ActorFacts, _: &Request<'_>) -> Plan {
            unreachable!("the test only reads")
        }

        fn read(&self, _: &State, _: &ActorFacts, query: &[u8]) -> Reply {
            Reply::json(200, query.to_vec())
        }
    }

    #[test]
    fn a_brief_read_returns_undone_behind_a_large_or_slow_one() {
        let kits = [synod_worker::AdapterKit { frontend: Arc::new(Echo), ..synod_log::kit() }];
        let sources = Sources { reader: Worker::new(&kits).reader(), companions: Vec::new(), history: None };
        let is_done = |brief: BriefRead, size| {
            let actor = ActorFacts { id: ActorId::default(), kind: ActorKind::Participant };
            let query =
                Query::Read { adapter: AdapterId(0), actor, query: vec![0; size].into(), effort: Effort::Brief };
            let (_, replied) =
                <((u64, Seqno), Option<Replied>)>::from_bytes(&brief.answer(&sources, 1, query)[4..]).unwrap();
            replied.unwrap().0.is_some()
        };
        let large_answers = Arc::default();
        let queued_at = |queued| BriefRead { queued, ..BriefRead::queued(&large_answers) };
        let [small, large, behind] = [Instant::now() + Duration::from_hours(1); 3].map(queued_at);
        assert_eq!([is_done(small, 1), is_done(large, 1 << 20), is_done(behind, 1)], [true, true, false]);
        assert!(!is_done(queued_at(Instant::now() - 2 * BRIEF_WAIT_MAX), 1));
    }
}
