//! Measures free memory.

mod cgroup;

use std::fs;
use std::sync::LazyLock;

use self::cgroup::Mount;
use crate::ledger::Space;

/// The memory that this process can still use, and all of it: the least that the machine and its control groups allow.
/// `None` if the system does not report it.
pub fn space() -> Option<Space> {
    // The kernel renders the whole table for each read. The process may move to another group, but the mounts stay.
    static MOUNTS: LazyLock<Vec<Mount>> = LazyLock::new(|| {
        cgroup::mounts(&String::from_utf8_lossy(&fs::read("/proc/self/mountinfo").unwrap_or_default()))
    });
    let machine = machine(&fs::read_to_string("/proc/meminfo").ok()?)?;
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    Some(cgroup::limit(machine, &MOUNTS, &groups))
}

fn machine(meminfo: &str) -> Option<Space> {
    let bytes = |name| Some(cgroup::number(meminfo, name)? << 10);
    Some(Space { free: bytes("MemAvailable:")?, total: bytes("MemTotal:")? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_memory_is_what_the_machine_reports_as_available() {
        let meminfo = "MemTotal:       24576000 kB\nMemFree:          100000 kB\nMemAvailable:   20480000 kB\n";
        let Space { free, total } = machine(meminfo).unwrap();
        assert_eq!((free, total), (20_480_000 << 10, 24_576_000 << 10));
        assert!(space().is_some_and(|space| space.free > 0 && space.free <= space.total));
    }
}
