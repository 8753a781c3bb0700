//! What the buttons of the sandbox's console do.

use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Mutex, MutexGuard, PoisonError};

use synod_client::Identity;
use synod_types::NodeId;
use tokio::process::{Child, Command};

use super::layout::NetworkDir;
use super::supervise::Killer;

/// The controls of a network whose keys the sandbox has generated.
pub struct Controls {
    members: Vec<PathBuf>,
    network_file: PathBuf,
    killer: Killer,
    /// `synod bench`, in a process of its own: it would delay the gateway.
    load: Mutex<Option<Child>>,
}

impl Controls {
    pub fn new(dir: &NetworkDir, killer: Killer) -> Self {
        let members = dir.identities("members").iter().map(|member| dir.path().join(member)).collect();
        Self { members, network_file: dir.network_file(), killer, load: Mutex::default() }
    }

    fn load(&self) -> MutexGuard<'_, Option<Child>> {
        self.load.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl synod_console::Sandbox for Controls {
    fn members(&self) -> Vec<Identity> {
        // Users may have removed or replaced the files.
        self.members.iter().filter_map(|path| Identity::load_pair(path).ok()).collect()
    }

    fn is_loaded(&self) -> bool {
        self.load().as_mut().is_some_and(|load| matches!(load.try_wait(), Ok(None)))
    }

    fn start_load(&self) -> io::Result<()> {
        if !self.is_loaded() {
            let mut command = Command::new(std::env::current_exe()?);
            command.args(LOAD).arg("--nodes").arg(&self.network_file);
            *self.load() = Some(command.stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true).spawn()?);
        }
        Ok(())
    }

    fn stop_load(&self) {
        *self.load() = None;
    }

    fn kill(&self, node: NodeId) {
        self.killer.kill(node);
    }
}

/// Leaves a small machine time for the browser. It ends by itself, because it writes 100 MB a minute to each node's disk.
const LOAD: [&str; 7] = ["bench", "erc20", "--json", "--rate", "1000", "--duration", "300"];
