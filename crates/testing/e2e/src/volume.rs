//! A file system that can lose power.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::{Finished, Node, RunningNode, shell};

/// An ext4 file system in a file. It is unmounted when this is dropped.
#[derive(Debug)]
pub struct Volume {
    image: PathBuf,
    mounted: PathBuf,
    _folder: TempDir,
}

impl Volume {
    /// Creates one in a sparse file, and mounts it. `None` if this process may not mount: that needs root and loop devices.
    ///
    /// # Panics
    /// If the files cannot be created.
    pub fn mount(size_gib: u64) -> Option<Self> {
        let folder = tempfile::tempdir().expect("a temporary folder can be made");
        let (image, mounted) = (folder.path().join("image"), folder.path().join("mounted"));
        File::create(&image).and_then(|file| file.set_len(size_gib << 30)).expect("a file can be created");
        fs::create_dir(&mounted).expect("a directory can be created");
        let volume = Self { image, mounted, _folder: folder };
        (succeeds(Command::new("mkfs.ext4").arg(&volume.image)) && volume.attach()).then_some(volume)
    }

    /// Its root.
    pub fn path(&self) -> &Path {
        &self.mounted
    }

    /// Moves the ledger of a stopped node to the volume, and leaves a link.
    ///
    /// # Panics
    /// If the files cannot be moved.
    pub fn take_ledger(&self, node: &Node) {
        let moved = self.mounted.join(node.id.to_string());
        shell(&format!("mv ledger '{0}' && sync --file-system '{0}'", moved.display()), &node.dir, &[]).succeeded();
        symlink(moved, node.dir.join("ledger")).expect("a link can be created");
    }

    /// Kills the nodes, drops all writes that were not synced, and lets every later operation fail. The kernel's own tests simulate a power loss with
    /// the same request: `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`.
    ///
    /// # Panics
    /// If the kernel refuses.
    pub fn lose_power(&self, nodes: &mut [RunningNode]) {
        // Processors stop together with the disk. Otherwise, nodes would act on syncs that ext4 confirms while it shuts down, and loses.
        synod_tools::kill("-STOP", nodes.iter().map(RunningNode::pid));
        let request =
            "import fcntl, os, struct, sys; fcntl.ioctl(os.open(sys.argv[1], 0), 0x8004587D, struct.pack('I', 2))";
        let output = synod_tools::command("python3").args(["-c", request]).arg(&self.mounted).output();
        nodes.iter_mut().for_each(RunningNode::kill);
        Finished::from(output.expect("Python runs")).succeeded();
    }

    /// Mounts it again, which replays its journal.
    ///
    /// # Panics
    /// If a process still uses it.
    pub fn restore_power(&self) {
        assert!(succeeds(Command::new("umount").arg(&self.mounted)) && self.attach(), "the volume is mounted again");
        fs::write(self.mounted.join("usable"), "").expect("no other mount namespace keeps the old, failed mount");
    }

    fn attach(&self) -> bool {
        succeeds(Command::new("mount").args(["-o", "loop"]).args([&self.image, &self.mounted]))
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        // After a failed test, nodes may still use it.
        succeeds(Command::new("umount").arg("--lazy").arg(&self.mounted));
    }
}

fn succeeds(command: &mut Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}
