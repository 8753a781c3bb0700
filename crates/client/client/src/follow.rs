//! Follows changes of the network file, for clients that run for a long time.
//!
//! Nodes join and leave a running network, and operators record the client addresses in the network file. The client
//! reads the file again, so that no gateway needs a restart for a new node or a renewed certificate. It also asks the
//! nodes for the service's key, because an open connection does not show a rotation.

use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;

use crate::{Client, ClientError, Network};

impl Client {
    /// Follows the nodes, the identity and the service's certificate in the network file at `path` until the future is dropped. `identity`
    /// replaces the file's identity, as in [`Network::load_as`]. An unusable file changes nothing; `complain` is called
    /// once per error.
    pub async fn follow(&self, path: &Path, identity: Option<&Path>, complain: impl FnMut(&ClientError)) {
        let follow_the_key = async {
            loop {
                sleep(ASK_FOR_KEY_EVERY).await;
                self.update_pin().await;
            }
        };
        tokio::join!(self.follow_file(path, identity, complain), follow_the_key);
    }

    async fn follow_file(&self, path: &Path, identity: Option<&Path>, mut complain: impl FnMut(&ClientError)) {
        let mut complaint = None;
        let mut stored_pin = None;
        loop {
            let (path, identity) = (path.to_path_buf(), identity.map(Path::to_path_buf));
            // Reading the file may involve DNS lookups.
            let read = tokio::task::spawn_blocking(move || Network::load_as(path, identity.as_deref())).await;
            let followed = read.expect("reading a file does not panic").and_then(|network| {
                // Only a change counts, because a read-only file lags behind the pin.
                if stored_pin.replace(network.service.clone()).is_some_and(|earlier| earlier != network.service) {
                    self.pin().set(network.service);
                    self.disconnect_if_repinned();
                }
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

/// How often all nodes are asked for the service's key. For this long after a rotation, the client may still accept the old key.
const ASK_FOR_KEY_EVERY: Duration = Duration::from_secs(30);
