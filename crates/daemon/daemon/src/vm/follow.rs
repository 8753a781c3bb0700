//! Passes changed settings to the running node: from the metadata service to the disk, and from there to the node's directory.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use super::cloud::Provider;
use super::settings::Settings;
use super::settings_files::{ENDORSEMENTS, OPERATOR_FILES, write_files};
use super::steps::{NEW_ENDORSEMENTS, NEW_SETTINGS};
use crate::failure::Failure;
use crate::file::{Access, write};
use crate::node_dir::NodeDir;

/// Follows the settings. `known` are the operator's settings with which the node has started.
pub fn follow(provider: Option<Provider>, disk: &Path, dir: &NodeDir, mut known: Settings) -> ! {
    let mut reported = None;
    loop {
        sleep(SETTINGS_AGE_MAX);
        super::disks::measure_again(disk);
        let failure = provider.and_then(|provider| provider.settings().and_then(|new| store(&new, disk)).err());
        let failure = failure.map(|failure| format!("{}\nhint: {}", failure.message(), failure.hint()));
        if let Some(warning) = failure.as_ref().filter(|_| failure != reported) {
            eprintln!("warning: the node keeps its settings: {warning}");
        }
        reported = failure;
        // After a failure, the next round tries again.
        if let Ok(new) = Settings::read_operators(disk)
            && pass_changes(&known, &new, dir).is_ok()
        {
            known = new;
        }
    }
}

fn store(new: &Settings, disk: &Path) -> Result<(), Failure> {
    if !Settings::read(disk)?.is_certainly_same_node(new) {
        let hint = "run synod image settings with the directory of this VM's node";
        return Err(Failure::new("the metadata service has the settings of another node", hint));
    }
    if new.write_if_changed(disk)? {
        eprintln!("{NEW_SETTINGS}");
    }
    Ok(())
}

/// Writes only what the operator has changed, because the node writes some of these files too.
fn pass_changes(old: &Settings, new: &Settings, dir: &NodeDir) -> Result<(), Failure> {
    let is_changed = |name: &&str| old.operator_files.get(*name) != new.operator_files.get(*name);
    write_files(dir, &Vec::from_iter(OPERATOR_FILES.into_iter().filter(is_changed)), &new.operator_files)?;
    if new.node.peers != old.node.peers {
        let mut config = dir.written_config()?;
        config.peers.extend(new.node.peers.clone());
        dir.write_config(&config)?;
    }
    if new.endorsements != old.endorsements {
        write(&dir.with_file_name(ENDORSEMENTS), new.endorsements.as_bytes(), Access::Public)?;
        eprintln!("{NEW_ENDORSEMENTS}");
    }
    Ok(())
}

/// How long the node may use files that the operator has replaced: soon enough to see the effect, for a few reads of 1 MiB.
const SETTINGS_AGE_MAX: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use synod_tee::Cloud;
    use synod_types::{Digest, NodeId};

    use super::*;
    use crate::node_dir::{APPROVALS, DISK, RELEASE, SERVICE_CERTIFICATE};
    use crate::vm::settings_disk;
    use crate::vm::testing::{cloud_node, cloud_settings};

    #[test]
    fn what_the_node_has_learned_outlasts_the_metadata() {
        let (_folder, dir) = cloud_node("north");
        let (mut metadata, disk) = (Settings::for_cloud(&dir, Cloud::Gcp).unwrap(), dir.join(DISK));
        File::create(&disk).unwrap().set_len(4 << 20).unwrap();
        assert!(metadata.write_if_changed(&disk).unwrap() && !metadata.write_if_changed(&disk).unwrap());
        let mut learned = metadata.node.clone();
        learned.network = Digest([1; 32]);
        learned.peers.insert(NodeId(2), "10.0.0.2:7001".into());
        settings_disk::store(&dir, &learned, &disk).unwrap();
        assert_eq!(Settings::read(&disk).unwrap().node, learned);
        fs::write(dir.join(SERVICE_CERTIFICATE), "learned").unwrap();
        settings_disk::store(&dir, &learned, &disk).unwrap();

        metadata.endorsements = "new".into();
        store(&metadata, &disk).unwrap();
        store(&cloud_settings("south"), &disk).unwrap_err();
        let current = Settings::read(&disk).unwrap();
        assert_eq!((&current.node, &*current.endorsements), (&learned, "new"));
        assert_eq!(current.file(SERVICE_CERTIFICATE).unwrap(), b"learned");
        settings_disk::import(&dir).unwrap();
        assert_eq!(dir.config().unwrap().network, learned.network);
    }

    #[test]
    fn only_changes_reach_the_node() {
        let (_folder, dir) = cloud_node("north");
        let old = Settings::for_cloud(&dir, Cloud::Gcp).unwrap();
        fs::write(dir.join(APPROVALS), "from a request").unwrap();
        let mut new = old.clone();
        new.operator_files.insert(RELEASE.into(), "YWJj".into());
        new.node.peers.insert(NodeId(2), "10.0.0.2:7001".into());
        pass_changes(&old, &new, &dir).unwrap();
        assert_eq!(fs::read(dir.join(RELEASE)).unwrap(), b"abc");
        assert_eq!(dir.config().unwrap().peers, new.node.peers);
        pass_changes(&new, &old, &dir).unwrap();
        assert!(!dir.join(RELEASE).exists() && dir.join(APPROVALS).exists());
    }
}
