//! Limits the bytes in flight to what a path delivers in a given time.
//!
//! Each acknowledgement gives a sample of the delivery rate: the bytes that were acknowledged while it was under way, divided by
//! that time (Cardwell et al., "BBR: congestion-based congestion control", 2016). The window is that rate times the allowed delay.
//! It grows only while acknowledgements are punctual, and shrinks only while they are late. So a sender with little to say keeps
//! its window.
//!
//! A path can be too long for the allowed delay even without a queue. The delay is therefore at least two round trips.

use std::collections::VecDeque;
use std::time::Duration;

use synod_types::Time;

/// The bytes in flight on one path, and their limit.
///
/// The sender reports bytes with [`Self::sent`], and sets a [mark](Self::mark) wherever it expects an acknowledgement.
#[derive(Debug)]
pub struct Window {
    size: usize,
    /// The delay that a full window should have.
    delay: Duration,
    /// The delay without a queue; `None` before the first acknowledgement.
    round_trip: Option<Duration>,
    /// The total of all bytes that were sent.
    sent: u64,
    /// The total of all bytes that were acknowledged.
    delivered: u64,
    /// The time and the value of `delivered` when the first byte after the last mark was sent.
    unmarked: Option<(Time, u64)>,
    marks: VecDeque<Mark>,
}

/// A position that waits for its acknowledgement.
#[derive(Debug)]
struct Mark {
    id: u64,
    at: Time,
    sent: u64,
    /// See [`Window::unmarked`].
    began: (Time, u64),
    /// Whether so little was in flight that its delay is a round trip.
    is_unloaded: bool,
}

impl Window {
    /// A window whose bytes should be acknowledged within `delay`.
    pub const fn new(delay: Duration) -> Self {
        Self {
            size: WINDOW_BYTES_AT_FIRST,
            delay,
            round_trip: None,
            sent: 0,
            delivered: 0,
            unmarked: None,
            marks: VecDeque::new(),
        }
    }

    /// Changes the allowed delay.
    pub const fn set_delay(&mut self, delay: Duration) {
        self.delay = delay;
    }

    /// The current limit, in bytes.
    pub const fn size(&self) -> usize {
        self.size
    }

    /// Whether the sender should wait for an acknowledgement.
    pub const fn is_full(&self) -> bool {
        self.is_full_after(0)
    }

    /// Whether it should wait after sending `bytes` more.
    pub const fn is_full_after(&self, bytes: usize) -> bool {
        self.sent - self.delivered + bytes as u64 >= self.size as u64
    }

    /// The delay of an acknowledgement without a queue; `None` before the first one.
    pub const fn round_trip(&self) -> Option<Duration> {
        self.round_trip
    }

    /// Notes that `bytes` were sent.
    pub fn sent(&mut self, now: Time, bytes: usize) {
        self.unmarked.get_or_insert((now, self.delivered));
        self.sent += bytes as u64;
    }

    /// Expects an acknowledgement of all bytes so far. `id` must be higher than that of the last mark.
    pub fn mark(&mut self, now: Time, id: u64) {
        let began = self.unmarked.take().unwrap_or((now, self.delivered));
        let is_unloaded = self.sent - self.delivered <= WINDOW_BYTES_MIN as u64 / 4;
        self.marks.push_back(Mark { id, at: now, sent: self.sent, began, is_unloaded });
    }

    /// Notes the acknowledgement of all marks up to `id`, which has waited for `queued` on its way back. That time is added to the
    /// allowed delay. Otherwise, the traffic of one direction would throttle the other.
    pub fn acknowledged(&mut self, now: Time, id: u64, queued: Duration) {
        let Some(mark) = std::iter::from_fn(|| self.marks.pop_front_if(|mark| mark.id <= id)).last() else { return };
        self.delivered = mark.sent;
        let took = now.since(mark.at);
        let round_trip = match self.round_trip {
            // The path may have become longer. Under load, this shows when the window has shrunk in vain.
            Some(known) if known < took && (mark.is_unloaded || self.size == WINDOW_BYTES_MIN) => {
                known + (took - known) / 4
            }
            known => known.map_or(took, |known| known.min(took)),
        };
        self.round_trip = Some(round_trip);

        let delay = self.delay.max(2 * round_trip);
        let delay = delay + queued.min(delay);
        let (began, delivered_before) = mark.began;
        let bytes = u128::from(self.delivered - delivered_before) * delay.as_micros();
        let target = usize::try_from(bytes / now.since(began).as_micros().max(1)).unwrap_or(usize::MAX);
        // One late acknowledgement may have another cause than the rate, such as a lost packet.
        let size = if took <= delay { self.size.max(target) } else { target.clamp(self.size / 2, self.size) };
        self.size = size.clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX);
    }
}

/// The smallest window: 100 ms at 5 Mbit/s.
const WINDOW_BYTES_MIN: usize = 64 << 10;

/// The window before the first acknowledgement: 400 ms at 5 Mbit/s, which is less than an election timeout.
const WINDOW_BYTES_AT_FIRST: usize = 256 << 10;

/// The largest window: 500 ms at 1 Gbit/s.
const WINDOW_BYTES_MAX: usize = 64 << 20;
