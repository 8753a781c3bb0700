//! `synod network apply|found|invite|accept`: an organisation joins with two commands, one file sent and one received.
//!
//! ```text
//! apply ── application ──▶ found, or invite and a vote ── invitation ──▶ accept
//! ```
//! Both files are public, and contain no path. All commands work in the organisation's [`Home`].

mod accept;
mod apply;
mod files;
mod found;
mod invite;
mod safe;

use std::path::{Path, PathBuf};

use synod_client::NETWORK_ID_FILE;
use synod_daemon::node_dir::{NO_NETWORK, NODE, NodeDir};
use synod_types::Digest;

pub use self::accept::accept;
pub use self::apply::apply;
use self::files::Application;
pub use self::found::found;
pub use self::invite::invite;
use crate::cli::HomeArgs;
use crate::failure::{Failure, Hint};

/// The directory of an organisation.
///
/// ```text
/// ca.crt                     the organisation's CA, unless it has its own
/// safe/                      the keys that it moves off the machine
/// desk.crt desk.key          its identity for commands
/// gateway.crt gateway.key    its identity for gateways, which cannot vote
/// platform.crt platform.key  the software platform
/// node/                      its node, if it has one
/// network.json service.crt   for clients
/// ```
struct Home {
    dir: PathBuf,
    node: Option<NodeDir>,
    application: Application,
}

impl Home {
    fn open(HomeArgs { dir }: &HomeArgs) -> Result<Self, Failure> {
        let node = Some(NodeDir::new(dir.join(NODE))).filter(|node| node.join(OWN_APPLICATION).exists());
        let path = node.as_deref().unwrap_or(dir).join(OWN_APPLICATION);
        if !path.exists() {
            let what = format!(
                "{} is not the directory of an organisation",
                std::path::absolute(dir).as_deref().unwrap_or(dir).display()
            );
            return Err(Failure::new(what, "run synod network apply there first, or set --dir"));
        }
        Ok(Self { dir: dir.clone(), application: Application::read(&path)?, node })
    }

    /// The own node, for a command that needs it.
    fn node(&self) -> Result<&NodeDir, Failure> {
        let missing = || Failure::new("this organisation has no node", "let an organisation with a node do this");
        self.node.as_ref().ok_or_else(missing)
    }

    /// The network that this organisation has founded or accepted.
    fn network(&self) -> Result<Option<Digest>, Failure> {
        let file = self.dir.join(NETWORK_ID_FILE);
        Ok(match &self.node {
            Some(node) => Some(node.config().hint("correct node.toml")?.network).filter(|id| *id != NO_NETWORK),
            None if file.exists() => {
                Digest::from_hex(synod_files::text(&file, synod_files::SMALL_FILE_BYTES_MAX)?.trim())
            }
            None => None,
        })
    }
}

/// The file for others that is about `name`. Names may contain any character.
fn file_for(dir: &Path, name: &str, kind: &str) -> PathBuf {
    let name: String = name.chars().map(|it| if it.is_alphanumeric() { it } else { '-' }).collect();
    let file = format!("{}.{kind}.toml", name.trim_start_matches('-'));
    if dir == Path::new(".") { file.into() } else { dir.join(file) }
}

/// The identity for commands.
pub const DESK: &str = "desk";

/// The identity for gateways.
pub const GATEWAY: &str = "gateway";

/// The copy of the application in the node's directory, or else in the organisation's. The other one is sent away.
pub const OWN_APPLICATION: &str = "application.toml";
