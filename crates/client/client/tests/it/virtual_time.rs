//! Virtual time for tests whose client and servers run on one thread and use real sockets.

use std::time::Duration;

/// Pauses tokio's clock. It then advances by one tick whenever no task can run, so a busy machine adds no time.
///
/// Without the ticks, the clock would jump to the next timeout while bytes are still on their way through the kernel.
pub fn start() {
    tokio::time::pause();
    tokio::spawn(async {
        loop {
            tokio::time::sleep(TICK).await;
            // The kernel gets this much real time to deliver what the tasks have sent.
            std::thread::sleep(TICK);
        }
    });
}

/// The resolution of tokio's timers.
const TICK: Duration = Duration::from_millis(1);
