//! Monitors the free space on disk and in memory, and notifies the enclave when it changes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_types::boundary::{FreeSpace, SealedFiles};

use crate::ledger::{Ledger, Space};
use crate::memory;
use crate::sealed::remove_oldest_snapshot;

/// Monitors the space for the ledger, and the memory for the state.
#[derive(Debug)]
pub struct SpaceMonitor {
    /// The configured reserves in MiB.
    disk_reserve: Option<u64>,
    memory_reserve: Option<u64>,
    /// The snapshots beside the ledger.
    snapshots: Arc<dyn SealedFiles>,
    measured_at: Option<Instant>,
    reported: FreeSpace,
}

impl SpaceMonitor {
    /// Without configured reserves, the defaults apply: [for disks](RESERVE_MIB) and [for memory](MEMORY_RESERVE_MIB).
    pub fn new(disk_reserve: Option<u64>, memory_reserve: Option<u64>, snapshots: Arc<dyn SealedFiles>) -> Self {
        let reported = FreeSpace { disk_mib: 0, memory_mib: 0, disk_low: false, memory_low: false };
        Self { disk_reserve, memory_reserve, snapshots, measured_at: None, reported }
    }

    /// Measures the free space, unless that was done within [`MEASURE_EVERY`]. Returns it if it has changed noticeably.
    pub fn measure_if_due(&mut self, ledger: &Ledger) -> Option<FreeSpace> {
        if self.measured_at.is_some_and(|at| at.elapsed() < MEASURE_EVERY) {
            return None;
        }
        self.measured_at = Some(Instant::now());
        let before = self.reported;
        let mut now = before;
        self.measure_disk(ledger, &mut now);
        if let Some(Space { free, total }) = memory::space() {
            let reserve = memory_reserve(self.memory_reserve, total >> 20);
            (now.memory_mib, now.memory_low) = (free >> 20, is_low(before.memory_low, free >> 20, reserve));
            if now.memory_low != before.memory_low {
                report("memory", now.memory_low, free >> 20, reserve);
            }
        }
        let differs = |now: u64, before: u64| now.abs_diff(before) > before / NOTICEABLE_PART;
        let is_new = (now.disk_low, now.memory_low) != (before.disk_low, before.memory_low)
            || differs(now.disk_mib, before.disk_mib)
            || differs(now.memory_mib, before.memory_mib);
        is_new.then(|| {
            self.reported = now;
            now
        })
    }

    /// If this fails, the next write will fail too and report the reason.
    fn measure_disk(&self, ledger: &Ledger, now: &mut FreeSpace) {
        let measure = || {
            let space = ledger.space().ok()?;
            Some((space.free >> 20, reserve(self.disk_reserve, space.total >> 20)))
        };
        let Some((mut free, reserve)) = measure() else { return };
        let was_low = now.disk_low;
        let mut low = is_low(was_low, free, reserve);
        // The ledger needs the space more than older snapshots do. But after a deletion, the oldest may be the only confirmed one.
        while low && !was_low && ledger.deleted_end().is_none() && remove_oldest_snapshot(&*self.snapshots) {
            free = measure().map_or(free, |(free, _)| free);
            low = free < reserve;
        }
        if low != was_low {
            report("disk space", low, free, reserve);
        }
        (now.disk_mib, now.disk_low) = (free, low);
    }
}

fn report(what: &str, is_low: bool, free_mib: u64, reserve_mib: u64) {
    if is_low {
        let hint =
            "add some, or change the reserve in node.toml; see `Disk space` and `Memory` under Capacity in the manual";
        tracing::warn!(free_mib, reserve_mib, hint, "{what} is low: less than the reserve is free");
    } else {
        tracing::info!(free_mib, reserve_mib, "{what} is sufficient again");
    }
}

/// Whether there is room for snapshots: twice the reserve, so that the ledger can grow.
pub fn has_room(space: Space, reserve_mib: Option<u64>) -> bool {
    space.free >> 20 >= reserve(reserve_mib, space.total >> 20).saturating_mul(2)
}

/// The free space of the file system with `directory`, and the reserve on it, in MiB.
///
/// # Errors
/// If the file system does not report its space.
pub fn free_and_reserved_mib(directory: &std::path::Path, configured: Option<u64>) -> std::io::Result<(u64, u64)> {
    let space = crate::ledger::file_system_space(directory)?;
    Ok((space.free >> 20, reserve(configured, space.total >> 20)))
}

/// The reserve in MiB, if `configured` is that of `node.toml`.
fn reserve(configured: Option<u64>, total_mib: u64) -> u64 {
    configured.unwrap_or(RESERVE_MIB.min(total_mib / 4))
}

/// Like [`reserve`], for memory.
pub fn memory_reserve(configured: Option<u64>, total_mib: u64) -> u64 {
    configured.unwrap_or(MEMORY_RESERVE_MIB.min(total_mib / MEMORY_RESERVE_PART))
}

/// Whether space is low. After it was low, 125 % of the reserve must be free, so that writes do not alternate between
/// accepted and refused.
const fn is_low(was_low: bool, free_mib: u64, reserve_mib: u64) -> bool {
    let enough = if was_low { reserve_mib.saturating_add(reserve_mib / 4) } else { reserve_mib };
    free_mib < enough
}

/// The interval between measurements. A fast disk writes a few hundred MiB in it, less than the default reserve.
const MEASURE_EVERY: Duration = Duration::from_millis(250);

/// The interval while the ledger does not grow. The first append afterwards causes a measurement.
pub const MEASURE_IDLE_EVERY: Duration = Duration::from_secs(2);

/// The default reserve, in MiB; a quarter of the disk if that is less: snapshots need twice as much. It is four times the largest blocks in flight when
/// space becomes low: eight of 32 MiB by default.
const RESERVE_MIB: u64 = 1_024;

/// The default reserve of memory, in MiB; a [part](MEMORY_RESERVE_PART) of the memory if that is less. It is enough for the blocks in
/// flight, and for a snapshot.
const MEMORY_RESERVE_MIB: u64 = 512;

/// The largest default reserve, as a part of the memory.
const MEMORY_RESERVE_PART: u64 = 16;

/// The enclave learns of changes larger than this part of the free space.
const NOTICEABLE_PART: u64 = 32;

#[cfg(test)]
mod tests {
    use synod_types::Digest;

    use super::*;
    use crate::sealed::Kind;
    use crate::sync::Fsync;

    #[test]
    fn space_is_low_until_a_quarter_more_is_free() {
        for (was_low, free_mib, expected) in
            [(false, 100, false), (false, 99, true), (true, 100, true), (true, 124, true), (true, 125, false)]
        {
            assert_eq!(is_low(was_low, free_mib, 100), expected, "{free_mib} MiB, was low: {was_low}");
        }
        assert!(!is_low(true, 0, 0), "no reserve, no limit");
    }

    #[test]
    fn snapshots_are_removed_before_space_is_low() {
        let directory = tempfile::tempdir().unwrap();
        let ledger = Ledger::open(directory.path(), Digest::default(), Fsync::Never).unwrap();
        for index in [7, 9] {
            std::fs::write(directory.path().join(format!("snapshot_{index:020}.sealed")), "").unwrap();
        }
        let is_low = |reserve| monitor(&ledger, reserve).measure_if_due(&ledger).map(|space| space.disk_low);
        let newest_of = || std::fs::read_dir(directory.path()).unwrap().filter(is_snapshot).count();
        assert_eq!((is_low(0), newest_of()), (Some(false), 2));
        assert_eq!((is_low(u64::MAX), newest_of()), (Some(true), 1), "the newest one lists the history");
    }

    fn is_snapshot(entry: &std::io::Result<std::fs::DirEntry>) -> bool {
        entry.as_ref().is_ok_and(|entry| entry.file_name().to_string_lossy().starts_with("snapshot_"))
    }

    #[test]
    fn changes_are_reported() {
        let directory = tempfile::tempdir().unwrap();
        let ledger = Ledger::open(directory.path(), Digest::default(), Fsync::Never).unwrap();
        let mut monitor = monitor(&ledger, u64::MAX);
        let mut measure = |disk, memory| {
            monitor.measured_at = None;
            (monitor.disk_reserve, monitor.memory_reserve) = (Some(disk), Some(memory));
            monitor.measure_if_due(&ledger).map(|space| (space.disk_low, space.memory_low))
        };
        assert_eq!(measure(u64::MAX, 0), Some((true, false)));
        assert_eq!(measure(0, u64::MAX), Some((false, true)));
        assert_eq!(measure(0, 0), Some((false, false)));
        assert_eq!(monitor.measure_if_due(&ledger), None, "it is not due");
    }

    fn monitor(ledger: &Ledger, disk_reserve: u64) -> SpaceMonitor {
        SpaceMonitor::new(Some(disk_reserve), Some(0), ledger.sealed_files(Kind::Snapshot, None).unwrap())
    }
}
