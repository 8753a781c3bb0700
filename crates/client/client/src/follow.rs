//! Follows changes of the network file, for clients that run for a long time.
//!
//! Nodes join and leave a running network, and operators record the client addresses in the network file. The client
//! reads the file again, so that no gateway needs a restart for a new node or a renewed certificate.

use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;

use crate::{Client, ClientError, Network};

impl Client {
    /// Follows the nodes and the identity in the network file at `path` until the future is dropped. `identity`
    /// replaces the file's identity, as in [`Network::load_as`]. An unusable file changes nothing; `complain` is called
    /// once per error.
    pub async fn follow(&self, path: &Path, identity: Option<&Path>, mut complain: impl FnMut(&ClientError)) {
        let mut complaint = None;
        loop {
            let (path, identity) = (path.to_path_buf(), identity.map(Path::to_path_buf));
            // Reading the file may involve DNS lookups.
            let read = tokio::task::spawn_blocking(move || Network::load_as(path, identity.as_deref())).await;
            let followed = read.expect("reading a file does not panic").and_then(|network| {
                self.set_nodes(network.nodes);
                self.authenticate_as(network.identity)
            });
            match followed {
                Ok(()) => complaint = None,
                Err(error) => {
                    let words = Some(error.to_string());
                    if complaint != words {
                        complain(&error);
                        complaint = words;
                    }
                }
            }
            sleep(LOOK_EVERY).await;
        }
    }
}

/// How often the network file is read: operators check the effect of a change soon after it.
const LOOK_EVERY: Duration = Duration::from_secs(2);
