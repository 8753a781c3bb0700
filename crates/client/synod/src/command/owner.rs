//! Keeps a private key that is pasted as `--owner` out of a node's proposal.

use std::env;
use std::path::{Path, PathBuf};
use std::time::Duration;

use synod_client::governance::Governance;
use synod_describe::pasted_keys::{NO_SUCH_ACTOR, PublishedIds};
use synod_types::ActorId;

use crate::cli::NetworkArgs;
use crate::failure::Failure;
use crate::runtime::wait_for;

/// Checks the value of `--owner`, which a command will print in a proposal.
///
/// Only a network can tell an actor's ID from a key. If neither `network_file` nor `SYNOD_NODES` leads to one, the user passes the
/// certificate instead.
///
/// # Errors
/// If the value looks like an ID, and no network confirms that it is one.
pub fn check_owner(owner: &str, network_file: Option<&Path>) -> Result<(), Failure> {
    let Some(id) = ActorId::from_hex(owner) else { return Ok(()) };
    let network_file = network_file.map(Path::to_owned).or_else(|| env::var_os("SYNOD_NODES").map(PathBuf::from));
    let is_published = match network_file {
        Some(file) => wait_for(async { Ok::<_, Failure>(is_published(id, file).await) })?,
        None => None,
    };
    match is_published {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::new(format!("--owner: {NO_SUCH_ACTOR}"), "pass the actor's certificate")),
        None => Err(Failure::new(
            "--owner: no network has confirmed that the value is an actor's ID, and not a private key",
            "pass the actor's certificate, or set SYNOD_NODES to the file of a running network",
        )),
    }
}

/// `None` if the network does not answer.
async fn is_published(id: ActorId, network: PathBuf) -> Option<bool> {
    let identity = env::var_os("SYNOD_IDENTITY").map(PathBuf::from);
    let client = NetworkArgs { network, identity }.client().ok()?;
    let governance = Governance::new(&client);
    let published = PublishedIds::default();
    tokio::time::timeout(OWNER_LOOKUP_WAIT, published.contain(&governance, &[id])).await.ok()?.ok()
}

/// How long an offline command waits for a network that can confirm the ID of an owner. The network may be down.
const OWNER_LOOKUP_WAIT: Duration = Duration::from_secs(5);
