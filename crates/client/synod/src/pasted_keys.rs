//! Keeps private keys that users paste into a command line out of its messages. [`synod_describe::pasted_keys`] has the rules.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use synod_client::governance::Governance;
use synod_describe::pasted_keys::{NO_SUCH_ACTOR, PublishedIds, looks_like_key};
use synod_types::ActorId;

use crate::cli::NetworkArgs;
use crate::failure::Failure;
use crate::runtime::wait_for;

/// `message` without the arguments, and the values of [`VARIABLES`], that look like a private key.
///
/// Other digests stay, because hints name them.
pub fn without_pasted_keys(message: &str, arguments: &[OsString]) -> String {
    let mut message = message.to_owned();
    for value in arguments.iter().cloned().chain(VARIABLES.into_iter().filter_map(env::var_os)) {
        let value = value.to_string_lossy();
        let value = match value.split_once('=') {
            Some((option, value)) if option.starts_with("--") && !option.contains(' ') => value.trim(),
            _ => value.trim(),
        };
        if is_pasted_key(value) {
            message = message.replace(value, "<redacted>").replace(&value.escape_debug().to_string(), "<redacted>");
        } else if let Some(name) = missing_file_like_key(value) {
            message = message.replace(name, "<redacted>");
        }
    }
    message
}

/// The first of [`VARIABLES`] whose value looks like a private key.
pub fn variable_with_key() -> Option<&'static str> {
    VARIABLES.into_iter().find(|name| env::var(name).is_ok_and(|value| is_pasted_key(&value)))
}

/// Checks the value of `--owner`, which a command will print in a proposal.
///
/// These commands also work offline. If neither `network_file` nor `SYNOD_NODES` leads to a network, an ID gets only a warning, and
/// `synod proposal submit` checks it later.
///
/// # Errors
/// If the value is an ID that the network has not published.
pub fn check_owner(owner: &str, network_file: Option<&Path>) -> Result<(), Failure> {
    let Some(id) = ActorId::from_hex(owner) else { return Ok(()) };
    let network_file = network_file.map(Path::to_owned).or_else(|| env::var_os("SYNOD_NODES").map(PathBuf::from));
    let is_published = match network_file {
        Some(file) => wait_for(async { Ok::<_, Failure>(is_published(id, file).await) })?,
        None => None,
    };
    match is_published {
        Some(true) => {}
        Some(false) => return Err(Failure::new(format!("--owner: {NO_SUCH_ACTOR}"), "pass the actor's certificate")),
        None => eprintln!(
            "warning: no network has confirmed that --owner is an actor's ID and not a private key; a certificate is safer"
        ),
    }
    Ok(())
}

/// Checks the value of `--only`, whose last part may be an account.
///
/// # Errors
/// If it looks like a private key.
pub fn check_feed_filter(only: &str) -> Result<(), Failure> {
    if looks_like_key(only) {
        let message = "a part of --only looks like a private key, so it was not sent";
        return Err(Failure::new(message, "an address has 40 hexadecimal digits after 0x"));
    }
    Ok(())
}

fn is_pasted_key(value: &str) -> bool {
    // A path may contain a digest, and the user must see it to correct it.
    let is_path = value.contains('/') && !value.contains("PRIVATE KEY");
    looks_like_key(value) && !is_path
}

/// The last part of a path that does not exist, if that part looks like a private key.
fn missing_file_like_key(value: &str) -> Option<&str> {
    let (_, name) = value.rsplit_once('/')?;
    let digits = name.strip_prefix("0x").unwrap_or(name);
    let is_like_key = ActorId::from_hex(&digits.to_ascii_lowercase()).is_some();
    (is_like_key && !Path::new(value).exists()).then_some(name)
}

/// `None` if the network does not answer.
async fn is_published(id: ActorId, network: PathBuf) -> Option<bool> {
    let identity = env::var_os("SYNOD_IDENTITY").map(PathBuf::from);
    let client = NetworkArgs { network, identity }.client().ok()?;
    let governance = Governance::new(&client);
    let published = PublishedIds::default();
    tokio::time::timeout(OWNER_LOOKUP_WAIT, published.contain(&governance, &[id])).await.ok()?.ok()
}

/// The variables that take the path of an identity, or of a file near one.
const VARIABLES: [&str; 3] = ["SYNOD_IDENTITY", "SYNOD_KEY_PASSPHRASE_FILE", "SYNOD_NODES"];

/// How long an offline command waits for a network that can confirm the ID of an owner. The network may be down.
const OWNER_LOOKUP_WAIT: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_at_the_end_of_a_missing_path_is_not_repeated() {
        let key = "5a".repeat(32);
        let path = format!("keys/{key}");
        let message = without_pasted_keys(&format!("cannot read {path}"), &[path.into()]);
        assert_eq!(message, "cannot read keys/<redacted>");
    }
}
