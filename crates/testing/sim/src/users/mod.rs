//! Users of the simulated network, written as `async` functions.
//!
//! A story such as "deploy, vote, deposit, wait" reads best in that order. So each user is a task, and the event queue wakes it. There is no
//! runtime and no thread: [`run`] handles one event, then polls the task that it has woken.

mod requests;

use std::cell::{Cell, RefCell, RefMut};
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use synod_types::{NodeId, Seqno, TxId};
use synod_worker::ActorFacts;

use crate::check::{Checked, violated};
use crate::clock::Instant;
use crate::prng::Prng;
use crate::swarm::Delay;
use crate::world::{ScheduledEvent, World};

pub use self::requests::Http;

/// What the users of one task share.
pub struct Task<'w> {
    world: &'w RefCell<World>,
    number: usize,
    name: &'static str,
    prng: RefCell<Prng>,
    /// The last transaction that a user has seen. Each read includes it.
    high_water: Cell<Seqno>,
    /// The last transaction that a user has written.
    last_write: Cell<TxId>,
    /// What the task is waiting for, in case that never comes.
    awaits: Cell<&'static str>,
}

/// An organisation that acts in a task.
#[derive(Clone, Copy)]
pub struct User<'t> {
    /// The task.
    pub task: &'t Task<'t>,
    /// The organisation.
    pub actor: ActorFacts,
}

/// The property that a run violates if a story does not end.
const USERS_FINISH: &str = "without faults, each user finishes its work";

/// The work of a task.
pub type Story<'t> = Pin<Box<dyn Future<Output = Checked> + 't>>;

/// Runs the world until the story of each task has ended.
///
/// # Errors
/// The first violation, or if a story has not ended by the `deadline`, which stories may move.
pub fn run(world: &RefCell<World>, stories: Vec<(&Task<'_>, Story<'_>)>, deadline: &Cell<Instant>) -> Checked {
    let mut open: Vec<_> = stories.into_iter().map(Some).collect();
    for (task, _) in open.iter().flatten() {
        task.wake_after(0);
    }
    while open.iter().any(Option::is_some) {
        let woken = {
            let mut world = world.borrow_mut();
            if world.queue.next_at().is_none_or(|at| at > deadline.get()) {
                let waiting =
                    open.iter().flatten().map(|(task, _)| format!("{} awaits {}; ", task.name, task.awaits.get()));
                return violated(USERS_FINISH, waiting.collect::<String>() + &world.summary());
            }
            world.step()?;
            world.woken.take()
        };
        if let Some(number) = woken
            && let Some((_, story)) = &mut open[number]
            && let Poll::Ready(result) = story.as_mut().poll(&mut Context::from_waker(Waker::noop()))
        {
            result?;
            open[number] = None;
        }
    }
    Ok(())
}

impl<'w> Task<'w> {
    /// A task. `number` is its place in the argument of [`run`].
    pub fn new(world: &'w RefCell<World>, seed: u64, number: usize, name: &'static str) -> Self {
        Self {
            world,
            number,
            name,
            prng: RefCell::new(Prng::new(seed, name)),
            // Before the genesis transaction, a worker has no state.
            high_water: Cell::new(Seqno(1)),
            last_write: Cell::default(),
            awaits: Cell::new("its start"),
        }
    }

    /// The actor with this number in the genesis block. The first two are members.
    pub fn user(&'w self, number: usize) -> User<'w> {
        User { task: self, actor: self.world().consortium.actors[number] }
    }

    /// The world. Do not keep it across an `await`.
    pub fn world(&self) -> RefMut<'w, World> {
        self.world.borrow_mut()
    }

    /// The random numbers of this task.
    pub fn prng(&self) -> RefMut<'_, Prng> {
        self.prng.borrow_mut()
    }

    /// The last transaction that a user of this task has written.
    pub const fn last_write(&self) -> TxId {
        self.last_write.get()
    }

    /// Lets the next read see all that is committed now, and no more. After a recovery, that is less than before.
    pub fn catch_up(&self) {
        self.high_water.set(self.world().truth.last().seqno);
    }

    /// Prints a line with the event log.
    pub fn remark(&self, text: impl FnOnce() -> String) {
        let world = self.world();
        world.trace.remark(world.now, NodeId(0), text);
    }

    /// Lets time pass.
    pub async fn sleep(&self, delay: Delay) {
        let micros = delay.draw(&mut self.prng());
        self.wait(micros, |_| None::<()>).await;
    }

    /// Repeats `attempt`, with pauses, until it returns a value. `what` names that value.
    ///
    /// # Errors
    /// The first error of `attempt`.
    pub async fn until<T>(
        &self,
        what: &'static str,
        mut attempt: impl AsyncFnMut() -> Checked<Option<T>>,
    ) -> Checked<T> {
        loop {
            if let Some(value) = attempt().await? {
                return Ok(value);
            }
            self.awaits.set(what);
            self.sleep(ATTEMPT_PAUSE).await;
        }
    }

    /// Waits until `holds` is true of the world.
    pub async fn until_true(&self, what: &'static str, holds: impl Fn(&World) -> bool) {
        self.awaits.set(what);
        while !holds(&self.world()) {
            self.sleep(ATTEMPT_PAUSE).await;
        }
    }

    /// Waits until the faults have ended, and the nodes are those that members have decided on.
    pub async fn until_calm(&self) {
        self.until_true("the end of faults and decisions", World::is_calm).await;
    }

    /// Waits for at most `micros`, until an event that wakes this task lets `take` return a value.
    async fn wait<T>(&self, micros: u64, mut take: impl FnMut(&mut World) -> Option<T>) -> Option<T> {
        let until = self.wake_after(micros);
        poll_fn(|_| {
            let mut world = self.world();
            match take(&mut world) {
                None if world.now < until => Poll::Pending,
                taken => Poll::Ready(taken),
            }
        })
        .await
    }

    fn wake_after(&self, micros: u64) -> Instant {
        let mut world = self.world();
        let at = world.now.plus(micros);
        world.queue.push(at, ScheduledEvent::Resume { task: self.number, response: None });
        at
    }
}

/// The pause before a user looks again.
const ATTEMPT_PAUSE: Delay = Delay { min: 50_000, max: 500_000 };
