//! The memory limits of this process's control group, and of the groups above it.
//!
//! `/proc/self/cgroup` names the group, and `/proc/self/mountinfo` says which part of the hierarchy is mounted where. A container
//! without a cgroup namespace sees the group's full name, but only that group is mounted. With a namespace, both are `/`.
//!
//! The kernel describes the files in `Documentation/admin-guide`: `cgroup-v2.rst` and `cgroup-v1/memory.rst`. Version 2 does not
//! reveal the limits of groups above the mounted part.

use std::fs;
use std::path::{Path, PathBuf};

use crate::ledger::Space;

/// A mounted hierarchy that may have the memory controller.
#[derive(Debug)]
pub struct Mount {
    version: Version,
    /// The name of the group that is mounted.
    root: PathBuf,
    /// Its directory.
    directory: PathBuf,
}

#[derive(Clone, Copy, Debug)]
enum Version {
    One,
    Two,
}

/// The hierarchies in the text of `/proc/self/mountinfo`. If it lists none, they may still be at the usual places.
pub fn mounts(mountinfo: &str) -> Vec<Mount> {
    let listed: Vec<_> = mountinfo.lines().filter_map(Mount::parse).collect();
    if !listed.is_empty() {
        return listed;
    }
    let usual = [(Version::One, "/sys/fs/cgroup/memory"), (Version::Two, "/sys/fs/cgroup")];
    usual.map(|(version, directory)| Mount { version, root: "/".into(), directory: directory.into() }).into()
}

/// What the groups leave of the `machine`'s memory. `groups` is the text of `/proc/self/cgroup`.
pub fn limit(machine: Space, mounts: &[Mount], groups: &str) -> Space {
    let mut least = machine;
    for mount in mounts {
        let Some(own) = mount.directory_of_own_group(groups) else { continue };
        let levels: Vec<_> = own.ancestors().take_while(|level| level.starts_with(&mount.directory)).collect();
        let limits = match mount.version {
            Version::One => limits_of_version_1(&levels, machine.total),
            Version::Two => levels.iter().filter_map(|level| limit_of_version_2(level)).collect(),
        };
        for Space { free, total } in limits {
            least = Space { free: least.free.min(free), total: least.total.min(total) };
        }
    }
    least
}

impl Mount {
    /// A line has the form `ID PARENT DEVICE ROOT DIRECTORY OPTIONS [TAG...] - TYPE SOURCE OPTIONS`: see proc_pid_mountinfo(5).
    fn parse(line: &str) -> Option<Self> {
        let (mount, file_system) = line.split_once(" - ")?;
        let version = match file_system.split(' ').collect::<Vec<_>>()[..] {
            ["cgroup2", ..] => Version::Two,
            ["cgroup", _, options] if names_memory(options) => Version::One,
            _ => return None,
        };
        let mut paths = mount.split(' ').skip(3).map(unescaped);
        Some(Self { version, root: paths.next()?, directory: paths.next()? })
    }

    /// `None` if the group is not below this mount.
    fn directory_of_own_group(&self, groups: &str) -> Option<PathBuf> {
        let group = groups.lines().find_map(|line| {
            let (_hierarchy, rest) = line.split_once(':')?;
            let (controllers, group) = rest.split_once(':')?;
            let is_of_mount = match self.version {
                Version::One => names_memory(controllers),
                Version::Two => controllers.is_empty(),
            };
            is_of_mount.then_some(Path::new(group))
        })?;
        match group.strip_prefix(&self.root) {
            // The process was moved out of its namespace.
            Ok(below) if below.starts_with("..") => None,
            Ok(below) => Some(self.directory.join(below)),
            // The mount is from outside the namespace. It shows a group above ours, but not the way down.
            Err(_) if self.root.ends_with("..") => Some(self.directory.clone()),
            Err(_) => None,
        }
    }
}

fn names_memory(list: &str) -> bool {
    list.split(',').any(|name| name == "memory")
}

/// The kernel writes four characters in octal. The names of systemd's units often contain a backslash.
fn unescaped(path: &str) -> PathBuf {
    path.replace("\\040", " ").replace("\\011", "\t").replace("\\012", "\n").replace("\\134", "\\").into()
}

/// The kernel kills a process at `memory.max`. Above `memory.high` it throttles the process, which stalls a node as badly.
fn limit_of_version_2(group: &Path) -> Option<Space> {
    // Without a limit, a file contains the word `max`.
    let total = ["memory.max", "memory.high"].into_iter().filter_map(|file| value(group, file)).min()?;
    let stat = fs::read_to_string(group.join("memory.stat")).ok()?;
    // The caches count towards the limit, but the kernel frees them when it needs to.
    let caches = sum(&stat, &["inactive_file", "active_file", "slab_reclaimable"]);
    let used = value(group, "memory.current")?.saturating_sub(caches);
    Some(Space { free: total.saturating_sub(used), total })
}

/// `levels` begins with the process's own group. A group without a limit reports a number near 2^63.
fn limits_of_version_1(levels: &[&Path], machine_total: u64) -> Vec<Space> {
    let stat = |group: &Path| fs::read_to_string(group.join("memory.stat")).unwrap_or_default();
    let Some(own) = levels.iter().find(|level| level.is_dir()) else { return Vec::new() };
    // The lowest limit that applies, even if its group is not mounted.
    let lowest = number(&stat(own), "hierarchical_memory_limit");
    if lowest.is_some_and(|lowest| lowest >= machine_total) {
        return Vec::new();
    }
    // The other groups below a parent use its memory too. A lower limit is that of a parent without `memory.use_hierarchy`.
    let applies = lowest.unwrap_or(0)..machine_total;
    let visible = levels.iter().filter_map(|level| Some((level, value(level, "memory.limit_in_bytes")?)));
    let limits = visible.filter(|(_, total)| applies.contains(total)).chain(lowest.map(|total| (own, total)));
    limits
        .map(|(group, total)| Space { free: total.saturating_sub(used_in_version_1(group, &stat(group))), total })
        .collect()
}

fn used_in_version_1(group: &Path, stat: &str) -> u64 {
    if number(stat, "total_active_anon").is_some() {
        return sum(stat, &["total_inactive_anon", "total_active_anon", "total_unevictable"]);
    }
    // Only for kernels without those lines, because this also counts the kernel's own caches.
    let usage = value(group, "memory.usage_in_bytes").unwrap_or_default();
    usage.saturating_sub(sum(stat, &["total_inactive_file", "total_active_file"]))
}

fn value(group: &Path, file: &str) -> Option<u64> {
    fs::read_to_string(group.join(file)).ok()?.trim().parse().ok()
}

fn sum(stat: &str, names: &[&str]) -> u64 {
    names.iter().filter_map(|name| number(stat, name)).sum()
}

/// The number after a name at the beginning of a line.
pub fn number(text: &str, name: &str) -> Option<u64> {
    let mut lines = text.lines().map(str::split_whitespace);
    lines.find_map(|mut words| (words.next() == Some(name)).then(|| words.next()?.parse().ok())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MACHINE: Space = Space { free: 8_000, total: 9_000 };
    const UNLIMITED: u64 = 9_223_372_036_854_771_712;

    struct Hierarchy(tempfile::TempDir);

    impl Hierarchy {
        fn new() -> Self {
            Self(tempfile::Builder::new().prefix("with space").tempdir().unwrap())
        }

        fn write(&self, group: &str, files: &[(&str, &str)]) {
            let directory = self.0.path().join(group);
            fs::create_dir_all(&directory).unwrap();
            for (name, content) in files {
                fs::write(directory.join(name), format!("{content}\n")).unwrap();
            }
        }

        /// Each group also has 350 bytes in caches.
        fn version_2(&self, group: &str, max: &str, high: &str, used: u64) {
            let stat = format!("anon {used}\nfile 300\ninactive_file 200\nactive_file 100\nslab_reclaimable 50");
            let current = (used + 350).to_string();
            let files =
                [("memory.max", max), ("memory.high", high), ("memory.current", &current), ("memory.stat", &stat)];
            self.write(group, &files);
        }

        fn version_1(&self, group: &str, limit: u64, lowest: u64, used: u64) {
            let stat = format!(
                "active_anon 1\nhierarchical_memory_limit {lowest}\ntotal_cache 300\ntotal_inactive_anon {used}\ntotal_active_anon 0"
            );
            self.write(group, &[("memory.limit_in_bytes", &limit.to_string()), ("memory.stat", &stat)]);
        }

        /// The free memory and all of it, if the group `root` is mounted with this type, source and options.
        fn space(&self, file_system: &str, root: &str, groups: &str) -> (u64, u64) {
            let directory = self.0.path().to_str().unwrap().replace(' ', "\\040");
            let mountinfo = format!(
                "21 1 8:1 / / rw - ext4 /dev/sda1 rw\n\
                 30 21 0:25 / {directory} rw - cgroup cgroup rw,cpu,cpuacct\n\
                 31 21 0:26 {root} {directory} rw,nosuid shared:9 - {file_system}\n"
            );
            let Space { free, total } = limit(MACHINE, &mounts(&mountinfo), groups);
            (free, total)
        }
    }

    const ONE: &str = "cgroup cgroup rw,memory";
    const TWO: &str = "cgroup2 cgroup2 rw,nsdelegate";

    #[test]
    fn the_tightest_limit_of_a_unit_and_its_slices_counts() {
        let hierarchy = Hierarchy::new();
        for (unit, slice, expected) in [
            (["max", "max"], ["max", "max"], (8_000, 9_000)),
            (["1000", "max"], ["max", "max"], (600, 1_000)),
            (["1000", "700"], ["max", "max"], (300, 700)),
            (["max", "max"], ["2000", "max"], (100, 2_000)),
            (["1000", "max"], ["max", "2000"], (100, 1_000)),
            (["300", "max"], ["max", "max"], (0, 300)),
            (["50000", "max"], ["max", "max"], (8_000, 9_000)),
        ] {
            hierarchy.version_2("bank.slice/synod.service", unit[0], unit[1], 400);
            hierarchy.version_2("bank.slice", slice[0], slice[1], 1_900);
            assert_eq!(hierarchy.space(TWO, "/", "0::/bank.slice/synod.service\n"), expected, "{unit:?} {slice:?}");
        }
    }

    #[test]
    fn a_container_finds_its_group_with_or_without_a_namespace() {
        let (one, two) = (Hierarchy::new(), Hierarchy::new());
        one.version_1("", 1_000, 1_000, 400);
        two.version_2("", "1000", "max", 400);
        for (root, group, expected) in [
            ("/", "/", (600, 1_000)),
            ("/docker/ab:cd", "/docker/ab:cd", (600, 1_000)),
            ("/machine\\134x2d1.scope", "/machine\\x2d1.scope/init", (600, 1_000)),
            ("/../..", "/", (600, 1_000)),
            ("/docker/other", "/docker/own", (8_000, 9_000)),
            ("/", "/../outside", (8_000, 9_000)),
        ] {
            assert_eq!(one.space(ONE, root, &format!("5:cpu:/x\n4:memory:{group}\n0::/\n")), expected, "{root}");
            assert_eq!(two.space(TWO, root, &format!("1:name=systemd:/x\n0::{group}\n")), expected, "{root}");
        }
    }

    #[test]
    fn a_limit_counts_without_statistics() {
        let hierarchy = Hierarchy::new();
        hierarchy.write("", &[("memory.limit_in_bytes", "1000"), ("memory.usage_in_bytes", "400")]);
        assert_eq!(hierarchy.space(ONE, "/", "4:memory:/docker/own\n"), (600, 1_000));
    }

    #[test]
    fn version_1_applies_the_limits_of_parents() {
        let hierarchy = Hierarchy::new();
        for (own, parent, lowest, expected) in [
            (UNLIMITED, UNLIMITED, UNLIMITED, (8_000, 9_000)),
            (1_000, UNLIMITED, 1_000, (600, 1_000)),
            (UNLIMITED, 2_000, 2_000, (100, 2_000)),
            // The limit is on a group that is not mounted.
            (UNLIMITED, UNLIMITED, 3_000, (2_600, 3_000)),
            // The parent does not account for its children.
            (3_000, 2_000, 3_000, (2_600, 3_000)),
        ] {
            hierarchy.version_1("pods/node", own, lowest, 400);
            hierarchy.version_1("pods", parent, parent, 1_900);
            assert_eq!(hierarchy.space(ONE, "/", "4:memory:/pods/node\n"), expected, "{own} {parent} {lowest}");
        }
    }
}
