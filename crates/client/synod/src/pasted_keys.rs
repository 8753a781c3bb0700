//! Keeps private keys that users paste into a command line out of its messages. [`synod_describe::pasted_keys`] has the rules.

use std::env;
use std::ffi::OsString;
use std::path::Path;

use synod_describe::pasted_keys::looks_like_key;
use synod_types::ActorId;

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

/// The variables that take the path of an identity, or of a file near one.
const VARIABLES: [&str; 3] = ["SYNOD_IDENTITY", "SYNOD_KEY_PASSPHRASE_FILE", "SYNOD_NODES"];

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
