//! The paths with which clients address messages.
//!
//! Readers and authors go to `private/<key>`, because networks from before revision 2 take them only there.

use synod_types::ActorId;

/// The path that writes the caller's message at `key`. Each of the `readers` is an actor ID, `group:NAME` or `everyone`.
///
/// ```
/// assert_eq!(synod_log::paths::write(7, None), "/app/log/7");
/// ```
pub fn write(key: u64, readers: Option<&[String]>) -> String {
    match readers {
        Some(readers) => format!("/app/log/private/{key}?readers={}", readers.join(",")),
        None => format!("/app/log/{key}"),
    }
}

/// The path that reads the message of `author` at `key`.
pub fn of_author(key: u64, author: ActorId) -> String {
    format!("/app/log/private/{key}?author={}", author.to_hex())
}

/// The path that reads or deletes the message that [`write()`] stores without readers.
///
/// In an older network, a key can have both a shared message and one of the caller. `shared` then chooses between them.
pub fn at_key(key: u64, shared: Option<bool>) -> String {
    match shared {
        None => format!("/app/log/{key}"),
        Some(true) => format!("/app/log/shared/{key}"),
        Some(false) => format!("/app/log/private/{key}"),
    }
}
