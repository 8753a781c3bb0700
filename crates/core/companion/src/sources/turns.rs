//! Keeps requests within the rate of their source. Actors take turns, so that one actor's questions cannot delay another's for long.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use synod_governance::entries::SourceEntry;
use synod_types::{ActorId, Time};

use crate::companion::Ticket;

/// The questions that wait for their sources.
#[derive(Default)]
pub struct Turns {
    /// By the name of the source. An entry outlives its questions, because it remembers the last request.
    queues: BTreeMap<String, Queue>,
}

#[derive(Default)]
struct Queue {
    /// The first actor is next. Each has at least one question.
    actors: VecDeque<(ActorId, VecDeque<Ticket>)>,
    /// The questions whose turn has begun and not ended.
    running: BTreeSet<Ticket>,
    /// The time between two requests.
    interval: Duration,
    last_turn: Option<Time>,
}

impl Turns {
    /// Lets a question of `actor` wait for `source`.
    pub fn push(&mut self, source: &SourceEntry, actor: ActorId, ticket: Ticket) {
        let queue = self.queues.entry(source.name.as_str().to_owned()).or_default();
        queue.interval = Duration::from_secs(60) / source.requests_per_minute;
        match queue.actors.iter_mut().find(|(waiting, _)| *waiting == actor) {
            Some((_, tickets)) => tickets.push_back(ticket),
            None => queue.actors.push_back((actor, VecDeque::from([ticket]))),
        }
    }

    /// Begins the turn of a question, if one is due. The turn lasts until [`Self::remove`].
    pub fn pop(&mut self, now: Time) -> Option<Ticket> {
        let queue = self.queues.values_mut().find(|queue| queue.next_turn().is_some_and(|due| due <= now))?;
        let (actor, mut tickets) = queue.actors.pop_front().expect("a turn is due only if an actor waits");
        let ticket = tickets.pop_front().expect("each waiting actor has a question");
        if !tickets.is_empty() {
            queue.actors.push_back((actor, tickets));
        }
        queue.running.insert(ticket);
        queue.last_turn = Some(now);
        Some(ticket)
    }

    /// Ends the turn of a question, or its wait.
    pub fn remove(&mut self, source: &str, ticket: Ticket) {
        let Some(queue) = self.queues.get_mut(source) else { return };
        if queue.running.remove(&ticket) {
            return;
        }
        queue.actors.retain_mut(|(_, tickets)| {
            tickets.retain(|waiting| *waiting != ticket);
            !tickets.is_empty()
        });
    }

    /// When the next turn is due.
    pub fn poll_timeout(&self) -> Option<Time> {
        self.queues.values().filter_map(Queue::next_turn).min()
    }
}

impl Queue {
    fn next_turn(&self) -> Option<Time> {
        if self.actors.is_empty() || self.running.len() >= SOURCE_CONNECTIONS_MAX {
            return None;
        }
        Some(self.last_turn.map_or(Time(0), |last| last.after(self.interval)))
    }
}

/// The most connections of a node to one source: the full shares of four actors.
const SOURCE_CONNECTIONS_MAX: usize = 32;
