//! Measures free memory.

use std::fs;
use std::path::Path;

use crate::ledger::Space;

/// The memory that processes can still use, and all of it: of the machine, or of this process's control group if that has less.
/// `None` if the system does not report it.
pub fn space() -> Option<Space> {
    let machine = machine(&fs::read_to_string("/proc/meminfo").ok()?)?;
    let group = group(&fs::read_to_string("/proc/self/cgroup").unwrap_or_default(), |file| {
        fs::read_to_string(Path::new("/sys/fs/cgroup").join(file)).ok()
    });
    Some(group.filter(|group| group.free < machine.free).unwrap_or(machine))
}

fn machine(meminfo: &str) -> Option<Space> {
    let bytes = |name| Some(number(meminfo, name)? << 10);
    Some(Space { free: bytes("MemAvailable:")?, total: bytes("MemTotal:")? })
}

/// Reads the limit of a control group (version 2). The page cache counts towards it, but the kernel can free that.
fn group(groups: &str, read: impl Fn(&str) -> Option<String>) -> Option<Space> {
    let group = groups.lines().find_map(|line| line.strip_prefix("0::/"))?;
    let read = |file: &str| read(&format!("{group}/{file}")).or_else(|| read(file));
    let total = read("memory.max")?.trim().parse().ok()?;
    let used: u64 = read("memory.current")?.trim().parse().ok()?;
    let stat = read("memory.stat")?;
    let cache = number(&stat, "inactive_file")? + number(&stat, "active_file")?;
    Some(Space { free: u64::saturating_sub(total, used.saturating_sub(cache)), total })
}

/// The number after a name at the beginning of a line.
fn number(text: &str, name: &str) -> Option<u64> {
    let mut lines = text.lines().map(str::split_whitespace);
    lines.find_map(|mut words| (words.next() == Some(name)).then(|| words.next()?.parse().ok())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_memory_is_that_of_the_machine_or_the_control_group() {
        let meminfo = "MemTotal:       24576000 kB\nMemFree:          100000 kB\nMemAvailable:   20480000 kB\n";
        let Space { free, total } = machine(meminfo).unwrap();
        assert_eq!((free, total), (20_480_000 << 10, 24_576_000 << 10));

        let files = |max: &'static str| {
            move |file: &str| match file {
                "a/b/memory.max" => Some(max.to_owned()),
                "a/b/memory.current" => Some("700\n".to_owned()),
                "a/b/memory.stat" => Some("anon 400\nfile 300\ninactive_file 200\nactive_file 100\n".to_owned()),
                _ => None,
            }
        };
        let Space { free, total } = group("0::/a/b\n", files("1000\n")).unwrap();
        assert_eq!((free, total), (600, 1_000));
        assert!(group("0::/a/b\n", files("max\n")).is_none(), "no limit");
        assert!(group("1:memory:/a\n", files("1000\n")).is_none(), "version 1");
        assert!(space().is_some_and(|space| space.free > 0 && space.free <= space.total));
    }
}
