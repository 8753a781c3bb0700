//! Hides from a client how long its read took: see [`Reply::with_padding`].

use std::thread;
use std::time::{Duration, Instant};

use synod_types::TxId;
use synod_worker::Reply;

/// Runs `read`, then sleeps as its reply asks.
///
/// This blocks a thread of the pool on purpose. Otherwise, the start of the client's next read would reveal the end of
/// this one.
pub fn padded(read: impl FnOnce() -> (Reply, TxId)) -> (Reply, TxId) {
    let start = Instant::now();
    let (reply, txid) = read();
    if reply.padding_us > 0 {
        thread::sleep(until_multiple(start.elapsed(), Duration::from_micros(reply.padding_us.into())));
    }
    (reply, txid)
}

/// The time from `elapsed` to the next multiple of `step`.
fn until_multiple(elapsed: Duration, step: Duration) -> Duration {
    step - Duration::from_nanos_u128(elapsed.as_nanos() % step.as_nanos())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_end_at_multiples_of_the_padding() {
        let us = Duration::from_micros;
        for (elapsed, end) in [(0, 500), (20, 500), (499, 500), (500, 1_000), (1_730, 2_000)] {
            assert_eq!(us(elapsed) + until_multiple(us(elapsed), us(500)), us(end));
        }
    }

    #[test]
    fn quick_reads_wait_for_their_padding() {
        let start = Instant::now();
        let (reply, _) = padded(|| (Reply::text(404, "").with_padding(40), TxId::default()));
        assert!(start.elapsed().as_micros() >= u128::from(reply.padding_us).max(10_000));
    }
}
