//! Loads the kernel's [modules](super::modules).

use rustix::fs::{Mode, OFlags, open};
use rustix::io::Errno;
use rustix::system::finit_module;
use synod_tee::Cloud;

use super::modules::{AWS, AZURE, COMMON, GCP, MODULE_FOLDER, SCSI, VMBUS};

/// Loads the modules for every machine, and returns those that the kernel has refused.
pub(super) fn load_common() -> Vec<(&'static str, Errno)> {
    COMMON.iter().filter_map(|name| Some((*name, load(name).err()?))).collect()
}

/// Loads the drivers of a cloud. Stops if the machine lacks their bus, as an emulated one does.
pub(super) fn load_for(cloud: Cloud) {
    let lists: &[&[&str]] = match cloud {
        Cloud::Azure => &[SCSI, AZURE],
        Cloud::Gcp => &[SCSI, GCP],
        Cloud::Aws => &[AWS],
    };
    for name in lists.concat() {
        if load(name) == Err(Errno::NODEV) && name == VMBUS {
            return;
        }
    }
}

fn load(name: &str) -> Result<(), Errno> {
    let file = open(format!("{MODULE_FOLDER}/{name}.ko.xz"), OFlags::RDONLY, Mode::empty());
    file.and_then(|file| finit_module(file, c"", MODULE_INIT_COMPRESSED_FILE)).inspect_err(|error| {
        // Drivers for attestation, ciphers and clocks refuse to load on other machines.
        if ![Errno::NODEV, Errno::OPNOTSUPP].contains(error) {
            eprintln!("synod vm: the module {name} was not loaded: {error}");
        }
    })
}

/// linux/module.h
const MODULE_INIT_COMPRESSED_FILE: i32 = 4;
