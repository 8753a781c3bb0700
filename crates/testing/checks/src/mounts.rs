//! Checks what the first process of a virtual machine mounts. The host can write all disks and shared folders.

use crate::repository;
use crate::sources::without_tests;

/// File systems whose content the kernel makes up, in the order in which a machine mounts them.
const OF_THE_KERNEL: [&str; 5] = ["devtmpfs", "proc", "sysfs", "configfs", "securityfs"];

/// Each mount is in a loop over a list of kinds and paths, and names no device.
#[test]
fn a_virtual_machine_mounts_only_file_systems_of_the_kernel() {
    let mut kinds = Vec::new();
    for path in repository::files_below("crates/daemon", ".rs") {
        let file = repository::relative(&path);
        let text = repository::read(&file);
        let lines = without_tests(&text);
        for ((_, before), (number, line)) in lines.iter().zip(lines.iter().skip(1)) {
            if !line.contains("mount(") {
                continue;
            }
            let is_in_loop = before.trim().starts_with("for (kind, path) in [(\"");
            let names_no_device = line.trim().starts_with("mount(kind, path, kind,");
            assert!(is_in_loop && names_no_device, "{file}:{number}: this check cannot tell what the line mounts");
            let pairs = before.split("(\"").skip(1);
            kinds.extend(pairs.filter_map(|pair| pair.split('"').next()).map(str::to_owned));
        }
    }
    assert_eq!(kinds, OF_THE_KERNEL);
}
