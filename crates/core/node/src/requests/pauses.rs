//! The expiry that a node gives to a write that has none: as if the write had arrived before the node's last pause.
//!
//! From protocol 8 on, such a write has no request ID either. It still needs an expiry, because a node that was frozen forwards it again.
//!
//! While a node is frozen or cut off, a write may wait in a socket's buffer, or in the retransmissions of its sender. Its client has
//! then succeeded at another node. So the expiry must name a transaction from before the pause, although the node has caught up.
//!
//! No clock shows a pause, because the clocks of a frozen VM may stand still too. The ledger does: afterwards, it ages faster than
//! the node's ticks pass. Until the ticks have shown that, the expiry names the transaction of some ticks ago.

use std::collections::VecDeque;
use std::time::Duration;

use synod_types::tolerances::AGEING_STEP_MAX;
use synod_types::{Expiry, Seqno};

/// How far a node has committed the ledger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The last transaction.
    pub seqno: Seqno,
    /// The age by which request IDs are forgotten.
    pub age: Duration,
}

/// A node's recent progress, and its last pause.
#[derive(Debug, Default)]
pub struct Pauses {
    ticks: u64,
    /// The progress at the last ticks, oldest first.
    recent: VecDeque<Progress>,
    /// The last tick at which the node was catching up.
    caught_up_at: u64,
}

/// What is known about the age of the writes on one connection.
#[derive(Clone, Copy, Debug)]
pub struct Arrivals {
    /// The tick of the last write, or of the beginning.
    tick: u64,
    /// The transaction for its expiry.
    after: Seqno,
    /// The tick until which writes may be from before a pause.
    suspect_until: u64,
}

impl Pauses {
    /// Notes the progress. Call it once a second, and do not make up for missed calls.
    pub fn tick(&mut self, progress: Progress) {
        self.ticks += 1;
        if self.recent.front().is_some_and(|oldest| progress.age.saturating_sub(oldest.age) > STEADY_AGEING_MAX) {
            self.caught_up_at = self.ticks;
        }
        if self.recent.len() == RECENT_TICKS {
            self.recent.pop_front();
        }
        self.recent.push_back(progress);
    }

    /// The state of a new connection. No write on it is older than the `committed` transaction.
    pub const fn connect(&self, committed: Seqno) -> Arrivals {
        Arrivals { tick: self.ticks, after: committed, suspect_until: 0 }
    }

    /// The expiry for a write that arrives now on a connection.
    pub fn expiry(&self, connection: &mut Arrivals) -> Expiry {
        if self.caught_up_at > connection.tick {
            connection.suspect_until = self.ticks + SUSPECT_TICKS;
        }
        connection.tick = self.ticks;
        if self.ticks >= connection.suspect_until
            && let Some(oldest) = self.recent.front()
        {
            connection.after = connection.after.max(oldest.seqno);
        }
        Expiry::of_possible_retry(connection.after)
    }
}

/// The ticks over which the progress is compared. A node that catches up slowly needs several to show it.
const RECENT_TICKS: usize = 3;

/// The most by which the ledger ages in those ticks at a node that keeps up: their time, and two steps after idle times.
const STEADY_AGEING_MAX: Duration = Duration::from_secs(RECENT_TICKS as u64 + 2 * AGEING_STEP_MAX.as_secs());

/// The ticks for which a connection from before a pause is suspect, from its next write on. Pipelined writes follow at once.
const SUSPECT_TICKS: u64 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    /// Ticks in a ledger with one transaction a second.
    fn tick(pauses: &mut Pauses, seconds: impl IntoIterator<Item = u64>) {
        for second in seconds {
            pauses.tick(Progress { seqno: Seqno(second), age: Duration::from_secs(second) });
        }
    }

    #[test]
    fn an_idle_connection_of_a_steady_node_is_current() {
        let mut pauses = Pauses::default();
        let mut connection = pauses.connect(Seqno(0));
        tick(&mut pauses, (1..500).chain([505, 510, 511]));
        assert_eq!(pauses.expiry(&mut connection), Expiry::of_possible_retry(Seqno(505)));
    }

    /// The write is read before any tick shows the pause, at the next tick, or after a late retransmission.
    #[test]
    fn a_write_from_before_a_pause_keeps_its_age() {
        for ticks_after in [0, 1, 3, 100] {
            let mut pauses = Pauses::default();
            tick(&mut pauses, 1..=10);
            let mut connection = pauses.connect(Seqno(10));
            tick(&mut pauses, 80..80 + ticks_after);
            for _pipelined in 0..3 {
                assert_eq!(pauses.expiry(&mut connection).after, Seqno(10), "after {ticks_after} ticks");
            }
        }
    }

    #[test]
    fn connections_serve_again_after_a_pause() {
        let mut pauses = Pauses::default();
        tick(&mut pauses, 1..=10);
        let mut old = pauses.connect(Seqno(10));
        tick(&mut pauses, [80]);
        let mut new = pauses.connect(Seqno(80));
        tick(&mut pauses, 81..90);
        assert_eq!(pauses.expiry(&mut new).after, Seqno(80));
        assert_eq!(pauses.expiry(&mut old).after, Seqno(10));
        tick(&mut pauses, 90..90 + SUSPECT_TICKS);
        assert_eq!(pauses.expiry(&mut old).after, Seqno(89));
    }
}
