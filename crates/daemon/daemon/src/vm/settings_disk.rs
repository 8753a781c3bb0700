//! Keeps the settings of a VM at the start of its disk.
//!
//! ```text
//! 0      1 MiB  the settings from the operator; in a cloud, the VM copies them from the metadata service
//! 1 MiB  1 MiB  the settings with new keys, once the node created them or got them from other nodes
//! ```
//! Each part has two copies of 512 KiB, written in turn, so a power loss leaves either the old or the new settings. A copy is
//! JSON with the number of the write and the settings, a zero byte, the size of the disk in 8 bytes, and zeros. Releases before 0.4.0
//! read only the JSON, and record no size.
//!
//! The VM uses the node's files and peers from the second part if it has settings, and the network's ID unless the operator
//! names one. Commands of the operator [import] them into the node's directory, and leave `null`.
//!
//! The operator can write both parts, so a VM trusts them as little as a node trusts its host. The settings are not measured,
//! so that all nodes have the same measurement.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{Seek, SeekFrom};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use synod_host::{LEDGER_START, NodeConfig};

use super::settings::Settings;
use super::settings_files::{
    Files, NODE_FILES, OPERATOR_FILES, REWRITE, read_decrypted_files, read_files, write_files,
};
use crate::bucket::VARIABLES_FILE;
use crate::failure::{Failure, Hint, unreadable, unwritable};
use crate::node_dir::{DISK, NO_NETWORK, NodeDir, OPERATOR_KEY, PROPOSAL};

impl Settings {
    /// Writes the operator's settings to a disk. If they contain the operator's key or credentials, first closes the disk to other users.
    ///
    /// # Errors
    /// If they are too large, or the disk is not writable, or stays open to other users.
    pub fn write(&self, disk: &Path) -> Result<(), Failure> {
        if let Some(secret) =
            [OPERATOR_KEY, VARIABLES_FILE].into_iter().find(|name| self.operator_files.contains_key(*name))
        {
            restrict_to_owner(disk, secret)?;
        }
        write_part(disk, FROM_OPERATOR, Some(self))
    }

    /// Like [`Self::write`], unless the disk has these settings. Returns whether it wrote them.
    pub(super) fn write_if_changed(&self, disk: &Path) -> Result<bool, Failure> {
        if Self::read_operators(disk).is_ok_and(|old| old == *self) {
            Ok(false)
        } else {
            self.write(disk).map(|()| true)
        }
    }

    /// Reads the operator's settings from a disk, without what the node has learned.
    pub(super) fn read_operators(disk: &Path) -> Result<Self, Failure> {
        read_part(disk, FROM_OPERATOR)?.1.ok_or("there are no settings").hint(REWRITE)
    }

    /// Reads the current settings from a disk.
    ///
    /// # Errors
    /// If they are not valid.
    pub fn read(disk: &Path) -> Result<Self, Failure> {
        let mut settings = Self::read_operators(disk)?;
        if let Ok((_, Some(newer))) = read_part(disk, FROM_NODE) {
            settings.node_files = newer.node_files;
            if settings.node.network == NO_NETWORK {
                settings.node.network = newer.node.network;
            }
            let peers = std::mem::take(&mut settings.node.peers);
            settings.node.peers = newer.node.peers.into_iter().chain(peers).collect();
        }
        Ok(settings)
    }
}

/// Copies the operator's files from the node's directory to the disk in it. The VM may be running. Returns whether there is a disk.
///
/// # Errors
/// If the files are too large, or the disk is not writable.
pub fn pass_operator_files(node: &Path) -> Result<bool, Failure> {
    let disk = node.join(DISK);
    if !disk.exists() {
        return Ok(false);
    }
    let settings = Settings::read_operators(&disk)?;
    Settings { operator_files: read_decrypted_files(node, &OPERATOR_FILES)?, ..settings }.write(&disk).map(|()| true)
}

/// Stores the node's files, network and peers on the VM's disk, if they are new. `node` is its directory, which is in memory.
///
/// # Errors
/// If the disk is not writable.
pub fn store(node: &Path, config: &NodeConfig, disk: &Path) -> Result<(), Failure> {
    let _turn = NODE_PART.lock().unwrap_or_else(PoisonError::into_inner);
    let old = Settings::read(disk)?;
    let node_files = read_files(node, &NODE_FILES)?;
    // Only nodes with an operator's key take orders. For others, a write would needlessly hide keys that the operator writes later.
    let is_reconfigured =
        old.operator_key().is_some() && (config.network != old.node.network || config.peers != old.node.peers);
    if node_files == old.node_files && !is_reconfigured {
        return Ok(());
    }
    let new =
        Settings { node: config.clone(), node_files, operator_files: Files::new(), endorsements: String::new(), ..old };
    write_part(disk, FROM_NODE, Some(&new))
}

/// Like [`store`] for one file. Another thread may be writing the others.
///
/// # Errors
/// If the disk is not writable.
pub fn store_file(node: &Path, name: &str, disk: &Path) -> Result<(), Failure> {
    let _turn = NODE_PART.lock().unwrap_or_else(PoisonError::into_inner);
    let mut new = Settings { operator_files: Files::new(), endorsements: String::new(), ..Settings::read(disk)? };
    new.node_files.extend(read_files(node, &[name])?);
    write_part(disk, FROM_NODE, Some(&new))
}

/// Held while the node reads, changes and writes its part.
static NODE_PART: Mutex<()> = Mutex::new(());

/// Moves keys that the node got in its VM from the disk to the node's directory. Does nothing if there are none.
///
/// # Errors
/// If the disk or the directory is not writable.
pub fn import(node: &Path) -> Result<(), Failure> {
    let disk = node.join(DISK);
    let Ok((_, Some(settings))) = read_part(&disk, FROM_NODE) else { return Ok(()) };
    write_files(node, &NODE_FILES, &settings.node_files)?;
    let dir = NodeDir::new(node);
    dir.add_peers(settings.node.peers)?;
    let config = dir.written_config()?;
    if config.network == NO_NETWORK && settings.node.network != NO_NETWORK {
        dir.write_config(&NodeConfig { network: settings.node.network, ..config })?;
    }
    // The new files must survive a power loss before the disk no longer has them.
    File::open(node).and_then(|dir| dir.sync_all()).map_err(unwritable(node))?;
    write_part(&disk, FROM_NODE, None)
}

/// The proposal that the node on a disk has written for the members. The VM may be running.
///
/// # Errors
/// If the disk is unreadable, or the node has no proposal, or has not created it yet.
pub fn proposal(disk: &Path) -> Result<Vec<u8>, Failure> {
    let settings = Settings::read(disk)?;
    let hint = "wait until the node has created its keys; other nodes have no proposal on their disk";
    let text = settings.node_files.get(PROPOSAL).ok_or("there is no proposal").hint(hint)?;
    BASE64_STANDARD.decode(text).hint(REWRITE)
}

/// The size of a disk, in bytes.
pub struct DiskSize {
    /// What it has now.
    pub present: u64,
    /// The most that it has had at a write of its settings; 0 if only earlier releases have written them.
    pub recorded: u64,
}

impl DiskSize {
    /// Measures a file or a device.
    ///
    /// # Errors
    /// If it is unreadable.
    pub fn read(disk: &Path) -> Result<Self, Failure> {
        let mut file = File::open(disk).map_err(unreadable(disk))?;
        let present = file.seek(SeekFrom::End(0)).map_err(unreadable(disk))?;
        let mut recorded = 0;
        let mut copy = vec![0; COPY_SIZE];
        for start in (0..LEDGER_START).step_by(COPY_SIZE).filter(|start| start + COPY_SIZE as u64 <= present) {
            file.read_exact_at(&mut copy, start).map_err(unreadable(disk))?;
            // A torn copy may have text after its first zero.
            if parse(&copy).is_err() {
                continue;
            }
            let after_text = copy.splitn(2, |byte| *byte == 0).nth(1).unwrap_or_default();
            recorded = recorded.max(after_text.first_chunk().map_or(0, |size| u64::from_le_bytes(*size)));
        }
        Ok(Self { present, recorded })
    }

    /// New settings must not hide that a disk was cut.
    fn largest(&self) -> u64 {
        self.present.max(self.recorded)
    }
}

/// Removes the permissions of the group and of others from the file of a disk. Earlier versions created it with mode 0644.
fn restrict_to_owner(disk: &Path, secret: &str) -> Result<(), Failure> {
    let metadata = fs::metadata(disk).map_err(unwritable(disk))?;
    // The system manages the permissions of a device, such as the disk inside a VM.
    if !metadata.is_file() {
        return Ok(());
    }
    let mode = metadata.permissions().mode();
    let owners_mode = mode & 0o700;
    if mode & 0o777 == owners_mode {
        return Ok(());
    }
    if let Err(error) = fs::set_permissions(disk, Permissions::from_mode(owners_mode)) {
        let what = format!("cannot close {} to other users, who could read {secret} there: {error}", disk.display());
        return Err(Failure::new(what, "run this command as the owner of the disk"));
    }
    eprintln!("note: only its owner can now open {}, because it gets {secret}", disk.display());
    Ok(())
}

/// Writes the settings over the older copy of a part.
fn write_part(disk: &Path, part: u64, settings: Option<&Settings>) -> Result<(), Failure> {
    let last = read_part(disk, part).map_or(0, |(number, _)| number);
    let number = last.saturating_add(1);
    let mut text = serde_json::to_vec_pretty(&(number, settings)).hint("use paths that are text")?;
    text.push(0);
    text.extend(DiskSize::read(disk)?.largest().to_le_bytes());
    if text.len() > COPY_SIZE {
        return Err(Failure::new(
            "the settings are larger than 512 KiB",
            "list fewer peers in node.toml; in a recovery, use no more approvals than needed",
        ));
    }
    let start = part + number % 2 * COPY_SIZE as u64;
    // After a power loss, the missing sectors are zero. The text then ends early, which is not valid.
    write_synced(disk, start, &vec![0; COPY_SIZE])?;
    write_synced(disk, start, &text)
}

/// Reads the newer copy of a part, with the number of its write.
fn read_part(disk: &Path, part: u64) -> Result<(u64, Option<Settings>), Failure> {
    let file = File::open(disk).map_err(unreadable(disk))?;
    // The operator changes the disk of a running VM, whose kernel would return what it read before.
    #[cfg(target_os = "linux")]
    rustix::fs::fadvise(&file, 0, std::num::NonZeroU64::new(LEDGER_START), rustix::fs::Advice::DontNeed)
        .map_err(|error| unreadable(disk)(error.into()))?;
    let read = |copy| {
        let mut text = vec![0; COPY_SIZE];
        file.read_exact_at(&mut text, part + copy * COPY_SIZE as u64).map_err(unreadable(disk))?;
        parse(&text)
    };
    match (read(0), read(1)) {
        (Ok(first), Ok(second)) => Ok(if first.0 > second.0 { first } else { second }),
        (copy, Err(_)) | (Err(_), copy) => copy,
    }
}

fn parse(text: &[u8]) -> Result<(u64, Option<Settings>), Failure> {
    let end = text.iter().position(|byte| *byte == 0).unwrap_or(text.len());
    serde_json::from_slice(&text[..end]).hint(REWRITE)
}

/// Writes to a disk, and waits until the bytes are stored.
pub(super) fn write_synced(disk: &Path, start: u64, bytes: &[u8]) -> Result<(), Failure> {
    let file = OpenOptions::new().write(true).open(disk).map_err(unwritable(disk))?;
    file.write_all_at(bytes, start).and_then(|()| file.sync_data()).map_err(unwritable(disk))
}

const FROM_OPERATOR: u64 = 0;
const FROM_NODE: u64 = LEDGER_START / 2;
/// The largest proposal has 256 KiB: 96 KiB of evidence, in hexadecimal digits and base64.
const COPY_SIZE: usize = LEDGER_START as usize / 4;

#[cfg(test)]
mod tests {

    use std::path::PathBuf;

    use synod_governance::limits::EVIDENCE_BYTES_MAX;
    use synod_types::NodeId;

    use super::*;
    use crate::node_dir::{RELEASE, SERVICE_CERTIFICATE};
    use crate::testing::made_for_test;
    use crate::vm::settings::Interface;
    use crate::vm::settings_files::ENDORSEMENTS;

    /// A node, its settings, and an empty disk in its directory.
    fn made() -> (tempfile::TempDir, PathBuf, Settings) {
        let net = made_for_test(2);
        let node = net.path().join("node-1");
        File::create(node.join(DISK)).unwrap().set_len(8 << 20).unwrap();
        let settings = settings(&node);
        (net, node, settings)
    }

    fn settings(node: &Path) -> Settings {
        let config = NodeConfig { file: None, ..NodeDir::new(node).config().unwrap() };
        let [address, gateway] = ["10.0.0.7", "10.0.0.1"].map(|address| address.parse().unwrap());
        let interface = Interface { address, prefix: 24, gateway, name_server: None };
        Settings::of_node(node, config, interface).unwrap()
    }

    /// Clears a sector of the newest copy, as if the power had failed before it was written.
    fn lose_sector(disk: &Path, part: u64) {
        let (number, _) = read_part(disk, part).unwrap();
        write_synced(disk, part + number % 2 * COPY_SIZE as u64 + 512, &[0; 512]).unwrap();
    }

    #[test]
    fn settings_survive_a_round_trip() {
        let (_net, node, settings) = made();
        settings.write(&node.join(DISK)).unwrap();
        assert_eq!(Settings::read(&node.join(DISK)).unwrap(), settings);
        assert!(!settings.node_files.contains_key("platform.key"), "the key of the platform is not on the disk");
    }

    #[test]
    fn a_disk_of_an_earlier_release_gets_its_size() {
        let (_net, node, settings) = made();
        let disk = node.join(DISK);
        write_synced(&disk, 0, &serde_json::to_vec_pretty(&(2, &settings)).unwrap()).unwrap();
        assert_eq!(Settings::read(&disk).unwrap(), settings);
        assert_eq!(DiskSize::read(&disk).unwrap().recorded, 0);
        settings.write(&disk).unwrap();
        assert_eq!(DiskSize::read(&disk).unwrap().recorded, 8 << 20);
    }

    #[test]
    fn a_disk_with_the_operators_key_is_private() {
        let (net, node, without_key) = made();
        let disk = node.join(DISK);
        let mode = || fs::metadata(&disk).unwrap().permissions().mode() & 0o777;
        fs::set_permissions(&disk, Permissions::from_mode(0o644)).unwrap();
        without_key.write(&disk).unwrap();
        assert_eq!(mode(), 0o644);

        fs::copy(net.path().join("platform.key"), node.join(OPERATOR_KEY)).unwrap();
        settings(&node).write(&disk).unwrap();
        assert_eq!(mode(), 0o600);
    }

    #[test]
    fn a_power_loss_leaves_the_old_or_the_new_settings() {
        let (_net, node, old) = made();
        let disk = node.join(DISK);
        for part in [FROM_OPERATOR, FROM_NODE] {
            let mut new = old.clone();
            write_part(&disk, part, Some(&old)).unwrap();
            for name_server in [1, 2, 3].map(|last| Some([10, 0, 0, last].into())) {
                new.interface.as_mut().unwrap().name_server = name_server;
                write_part(&disk, part, Some(&new)).unwrap();
                assert_eq!(read_part(&disk, part).unwrap().1.as_ref(), Some(&new));
                new.interface.as_mut().unwrap().name_server = None;
                write_part(&disk, part, Some(&new)).unwrap();
                lose_sector(&disk, part);
                new.interface.as_mut().unwrap().name_server = name_server;
                assert_eq!(read_part(&disk, part).unwrap().1.as_ref(), Some(&new));
            }
        }
    }

    #[test]
    fn the_largest_files_fit() {
        let (_net, node, _) = made();
        let proposal = "0".repeat(2 * EVIDENCE_BYTES_MAX + 4_096);
        for (name, content) in [(PROPOSAL, &proposal[..]), (RELEASE, &proposal[..32 << 10])] {
            fs::write(node.join(name), content).unwrap();
        }
        let collateral = serde_json::json!({"tcb_info": "0".repeat(64 << 10), "qe_identity": "", "pck_crl": ""});
        fs::write(node.with_file_name(ENDORSEMENTS), collateral.to_string()).unwrap();
        settings(&node).write(&node.join(DISK)).unwrap();
    }

    #[test]
    fn keys_from_other_nodes_return_to_the_directory() {
        let (net, node, complete) = made();
        let (disk, in_vm) = (node.join(DISK), net.path().join("in-vm"));
        complete.write_files(&in_vm).unwrap();
        fs::remove_file(node.join(SERVICE_CERTIFICATE)).unwrap();
        fs::write(node.join("slot.key.next"), "replaced by slot.key").unwrap();
        let new = settings(&node);
        new.write(&disk).unwrap();
        store(&node, &new.node, &disk).unwrap();
        import(&node).unwrap();
        assert_eq!(Settings::read(&disk).unwrap(), new, "there is nothing to store or import");

        let mut config = complete.node.clone();
        config.peers.insert(NodeId(7), "10.0.0.9:7001".into());
        store(&in_vm, &config, &disk).unwrap();
        assert_eq!(Settings::read(&disk).unwrap().node_files, complete.node_files);
        import(&node).unwrap();
        let imported = settings(&node);
        assert_eq!(imported.node.peers[&NodeId(7)], "10.0.0.9:7001");
        assert_eq!(imported.node_files, complete.node_files);
        assert_eq!(Settings::read(&disk).unwrap(), new, "the operator's settings count again");
    }

    #[test]
    fn the_operators_files_are_never_replaced() {
        let (net, node, _) = made();
        let (disk, in_vm) = (node.join(DISK), net.path().join("in-vm"));
        fs::write(node.join(RELEASE), "old").unwrap();
        settings(&node).write(&disk).unwrap();
        settings(&node).write_files(&in_vm).unwrap();
        assert_eq!(fs::read(in_vm.join(RELEASE)).unwrap(), b"old");
        fs::write(in_vm.join(PROPOSAL), "with the old release").unwrap();
        store(&in_vm, &settings(&node).node, &disk).unwrap();

        fs::write(node.join(RELEASE), "new").unwrap();
        settings(&node).write(&disk).unwrap();
        let current = Settings::read(&disk).unwrap();
        assert_eq!(current.operator_files, settings(&node).operator_files);
        assert!(current.node_files.contains_key(PROPOSAL));
        import(&node).unwrap();
        assert_eq!(fs::read(node.join(RELEASE)).unwrap(), b"new");
    }

    #[test]
    fn malformed_settings_are_refused() {
        let (_net, _, settings) = made();
        let text = serde_json::to_string(&(1, settings)).unwrap();
        let refused = |text: &str| parse(text.as_bytes()).unwrap_err().to_string();
        assert!(refused(&text.replacen('{', "{\"shell\":true,", 1)).contains("unknown field `shell`"));
        assert!(refused(&text.replacen("\"prefix\":24", "\"prefix\":256", 1)).contains("256"));
        assert!(refused("").contains("hint: write the disk with synod image disk"));
        for end in (0..text.len()).step_by(7) {
            assert!(parse(&text.as_bytes()[..end]).is_err(), "{end}");
        }
    }
}
