//! Tells the disks of a VM apart by their content, because their names depend on the order in which they appear.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use synod_attest::boot::ImageDigests;

use super::settings::Settings;

/// A block device.
#[derive(Debug, PartialEq, Eq)]
pub struct Disk {
    /// Its file.
    pub path: PathBuf,
    /// Its serial number, which may be empty.
    pub serial: String,
    /// What is on it.
    pub content: Content,
}

/// What a disk holds, as far as its first and last [`EDGE_SIZE`] bytes show.
#[derive(Debug, PartialEq, Eq)]
pub enum Content {
    /// An image of Synod.
    Image,
    /// A node's settings and ledger.
    Node(Box<Settings>),
    /// Zeros.
    Blank,
    /// Bytes without a structure: encrypted data, or a new volume that the cloud decrypts.
    Noise,
    /// Anything else.
    Foreign,
    /// Nothing that lasts: the cloud erases this local disk when the VM stops.
    Temporary,
    /// The disk is read-only, or too small for a ledger.
    Unsuitable,
    /// Unknown.
    Unreadable,
}

/// The disks that are present now, by name. `root` contains `dev` and `sys`.
pub fn scan(root: &Path) -> Vec<Disk> {
    let entries = fs::read_dir(root.join("sys/block")).into_iter().flatten().flatten();
    // NVMe has a hidden entry for each path to a disk.
    let is_disk = |sysfs: &Path| attribute(sysfs, "hidden") != "1" && attribute(sysfs, "size") != "0";
    let disks = entries.filter(|entry| is_disk(&entry.path())).map(|entry| {
        let (sysfs, path) = (entry.path(), root.join("dev").join(entry.file_name()));
        let content = content(&path, &sysfs).unwrap_or(Content::Unreadable);
        // virtio has the first attribute, and NVMe the second.
        Disk { path, serial: attribute(&sysfs, "serial") + &attribute(&sysfs, "device/serial"), content }
    });
    let mut disks: Vec<_> = disks.collect();
    disks.sort_by(|a, b| a.path.cmp(&b.path));
    disks
}

/// Lets requests to a cloud's disk outlast a pause of its storage network. After a failed write, the node would never start again.
pub fn extend_timeout(disk: &Path) {
    let queue = Path::new("/sys/block").join(disk.file_name().unwrap_or_default()).join("queue");
    // Drivers without a timeout lack this file.
    let _ = fs::write(queue.join("io_timeout"), IO_TIME_MS_MAX.to_string());
}

/// Lets the kernel notice that a disk has grown. Only SCSI needs this, and has the file.
pub fn measure_again(disk: &Path) {
    let _ = fs::write(Path::new("/sys/block").join(disk.file_name().unwrap_or_default()).join("device/rescan"), "1");
}

fn content(path: &Path, sysfs: &Path) -> io::Result<Content> {
    let mut file = File::open(path)?;
    let size = file.seek(SeekFrom::End(0))?;
    let edge = size.min(EDGE_SIZE as u64);
    let mut edges = vec![0; 2 * edge as usize];
    let (head, tail) = edges.split_at_mut(edge as usize);
    file.read_exact_at(head, 0)?;
    if ImageDigests::from_disk(head).is_some() {
        return Ok(Content::Image);
    }
    if let Ok(settings) = Settings::read(path) {
        return Ok(Content::Node(Box::new(settings)));
    }
    // RAID and GPT also keep metadata at the end.
    file.read_exact_at(tail, size - edge)?;
    let mut used = edges.chunks(ZEROS.len()).filter(|sector| !ZEROS.starts_with(sector)).peekable();
    Ok(if is_temporary(sysfs) {
        Content::Temporary
    } else if size < DISK_BYTES_MIN || attribute(sysfs, "ro") == "1" {
        Content::Unsuitable
    } else if used.peek().is_none() {
        Content::Blank
    } else if used.all(is_noise) {
        Content::Noise
    } else {
        Content::Foreign
    })
}

/// Partition tables and file systems pad their headers with zeros, and text is ASCII. Random bytes show neither.
fn is_noise(sector: &[u8]) -> bool {
    !sector.is_ascii() && !sector.as_chunks().0.contains(&[0; 16])
}

/// The signs are those in the udev rules of each cloud.
fn is_temporary(sysfs: &Path) -> bool {
    let model = attribute(sysfs, "device/model");
    // Models are numbered: `nvme_card0`, or `... v2`. Google's persistent disks are `nvme_card-pd`.
    let is_local = |local: &&str| model.strip_prefix(*local).is_some_and(|rest| !rest.starts_with("-pd"));
    let is_beside_azures_system =
        fs::canonicalize(sysfs).is_ok_and(|path| path.iter().any(|part| part == AZURE_SYSTEM_CONTROLLER));
    LOCAL_MODELS.iter().any(is_local) || is_beside_azures_system
}

fn attribute(sysfs: &Path, name: &str) -> String {
    fs::read_to_string(sysfs.join(name)).unwrap_or_default().trim().to_owned()
}

impl fmt::Display for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.path.display())?;
        if !self.serial.is_empty() {
            write!(f, "(serial {}) ", self.serial.escape_default())?;
        }
        f.write_str(match self.content {
            Content::Image => "has the image",
            Content::Node(_) => "has a node",
            Content::Blank => "is blank",
            Content::Noise => "has random bytes",
            Content::Foreign => "has other data",
            Content::Temporary => "is temporary",
            Content::Unsuitable => "is read-only or smaller than 256 MiB",
            Content::Unreadable => "is unreadable",
        })
    }
}

/// The settings and the ledger's state take this much. The ledger clears the rest of a disk as it grows.
pub const EDGE_SIZE: usize = 3 << 20;

/// The smallest blank disk that a VM adopts: a few slots of 33 MiB each for the ledger, its snapshots and the reserve.
pub const DISK_BYTES_MIN: u64 = 256 << 20;

/// How long a request to a cloud's disk may take. The kernel's default of 30 seconds is too short for the clouds' maintenance.
const IO_TIME_MS_MAX: u32 = 600_000;

const ZEROS: [u8; 512] = [0; 512];

/// The local disks of Azure, AWS, and Google Cloud with NVMe and with SCSI.
const LOCAL_MODELS: [&str; 4] =
    ["Microsoft NVMe Direct Disk", "Amazon EC2 NVMe Instance Storage", "nvme_card", "EphemeralDisk"];

/// This SCSI controller has the boot disk and the temporary disk. Data disks are on another.
const AZURE_SYSTEM_CONTROLLER: &str = "f8b3781a-1e82-4818-a1c3-63d806ec15bb";

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// The content of a disk on `controller` with one attribute, and with `bytes` at a position.
    fn scanned(controller: &str, (name, value): (&str, &str), (at, bytes): (u64, &[u8])) -> Option<Content> {
        let root = tempfile::tempdir().unwrap();
        let (root, sysfs) = (root.path(), root.path().join(controller).join("sda"));
        for folder in [root.join("dev"), root.join("sys/block"), sysfs.join("device")] {
            fs::create_dir_all(folder).unwrap();
        }
        symlink(&sysfs, root.join("sys/block/sda")).unwrap();
        fs::write(sysfs.join(name), format!("{value}  \n")).unwrap();
        let disk = File::create(root.join("dev/sda")).unwrap();
        disk.set_len(DISK_BYTES_MIN).and_then(|()| disk.write_all_at(bytes, at)).unwrap();
        scan(root).pop().map(|disk| disk.content)
    }

    #[test]
    fn only_zeros_are_blank() {
        let content = |at, bytes: &[u8]| scanned("pci", ("ro", "0"), (at, bytes)).unwrap();
        assert_eq!(content(0, &[]), Content::Blank);
        for at in [510, 0x438, 2 << 20, DISK_BYTES_MIN - 1] {
            assert_eq!(content(at, &[0xaa]), Content::Foreign, "{at}");
        }
        assert_eq!(content(0, &[b'a'; 4_096]), Content::Foreign);
        assert_eq!(content(0, &Vec::from_iter(0..=255).repeat(16)), Content::Noise);
    }

    #[test]
    fn temporary_and_read_only_disks_are_never_blank() {
        let content = |controller, attribute| scanned(controller, attribute, (0, &[]));
        for model in ["Microsoft NVMe Direct Disk v2", "Amazon EC2 NVMe Instance Storage", "nvme_card", "nvme_card3"] {
            assert_eq!(content("pci", ("device/model", model)), Some(Content::Temporary), "{model}");
        }
        for model in ["MSFT NVMe Accelerator v1.0", "Amazon Elastic Block Store", "nvme_card-pd"] {
            assert_eq!(content("pci", ("device/model", model)), Some(Content::Blank), "{model}");
        }
        assert_eq!(content(AZURE_SYSTEM_CONTROLLER, ("ro", "0")), Some(Content::Temporary));
        assert_eq!(content("pci", ("ro", "1")), Some(Content::Unsuitable));
        assert_eq!(content("pci", ("hidden", "1")), None);
    }
}
