//! What the buttons of the sandbox's console do.

use std::io;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Mutex, MutexGuard, PoisonError};

use synod_client::Identity;
use synod_types::NodeId;
use tokio::process::{Child, Command};

use super::supervise::Killer;
use crate::local_network::NetworkDir;

/// The controls of a network whose keys the sandbox has generated.
pub struct Controls {
    members: Vec<PathBuf>,
    network_file: PathBuf,
    killer: Killer,
    /// `synod bench`, in processes of its own: it would delay the gateway.
    load: Mutex<Vec<Child>>,
}

impl Controls {
    pub fn new(dir: &NetworkDir, killer: Killer) -> Self {
        let members = dir.identities("members").iter().map(|member| dir.path().join(member)).collect();
        Self { members, network_file: dir.network_file(), killer, load: Mutex::default() }
    }

    fn load(&self) -> MutexGuard<'_, Vec<Child>> {
        self.load.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl synod_console::Sandbox for Controls {
    fn members(&self) -> Vec<Identity> {
        // Users may have removed or replaced the files.
        self.members.iter().filter_map(|path| Identity::load_pair(path).ok()).collect()
    }

    fn is_loaded(&self) -> bool {
        self.load().iter_mut().any(|load| matches!(load.try_wait(), Ok(None)))
    }

    fn start_load(&self) -> io::Result<()> {
        let start = |(workload, rate)| {
            let mut command = Command::new(std::env::current_exe()?);
            command
                .args([
                    "bench",
                    workload,
                    "--json",
                    "--depth",
                    "1000",
                    "--rate",
                    rate,
                    "--duration",
                    LOAD_SECONDS,
                    "--nodes",
                ])
                .arg(&self.network_file);
            command.stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true).spawn()
        };
        if !self.is_loaded() {
            *self.load() = LOAD.into_iter().map(start).collect::<io::Result<_>>()?;
        }
        Ok(())
    }

    fn stop_load(&self) {
        self.load().clear();
    }

    fn kill(&self, node: NodeId) {
        self.killer.kill(node);
    }
}

/// Workloads with their rates, which leave a small machine time for the browser. Most are messages, because `synod bench` signs all
/// transfers before it sends the first.
const LOAD: [(&str, &str); 2] = [("log", "900"), ("erc20", "100")];

/// The load ends by itself, so that a forgotten sandbox does not fill the disk.
const LOAD_SECONDS: &str = "300";
