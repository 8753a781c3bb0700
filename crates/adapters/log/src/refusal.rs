//! The log's errors.

use synod_worker::Reply;

use crate::MESSAGE_BYTES_MAX;
use crate::messages::{GROUP_ACTORS_MAX, GROUP_NAME_BYTES_MAX, READERS_MAX};

/// The reason why a request was refused. The response is `{"error":{"code","message","hint"}}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// There is no message at the key, or the actor may not read it.
    KeyNotFound,
    /// The actor has no message at the key, but a shared one is there, whose author is unknown.
    MessageShared,
    /// The request needs revision 2 of the adapter.
    RevisionRequired,
    /// The path's first segment is not a decimal number of 64 bits.
    KeyInvalid,
    /// The path has unknown segments.
    PathUnknown,
    /// The path exists, but not for this method.
    MethodNotAllowed,
    /// The message is above [`MESSAGE_BYTES_MAX`].
    MessageTooLarge,
    /// The query has a parameter that the path does not take, or an invalid author.
    QueryInvalid,
    /// The list of a message's readers is malformed or too long.
    ReadersInvalid,
    /// The name of a group, or the list of its actors, is malformed or too long.
    GroupInvalid,
    /// The call is malformed, because another version of the program created it.
    CallMalformed,
}

impl Refusal {
    /// The HTTP status.
    pub const fn status(self) -> u16 {
        match self {
            Self::KeyInvalid | Self::QueryInvalid | Self::ReadersInvalid | Self::GroupInvalid | Self::CallMalformed => {
                400
            }
            Self::KeyNotFound | Self::PathUnknown => 404,
            Self::MethodNotAllowed => 405,
            Self::MessageShared | Self::RevisionRequired => 409,
            Self::MessageTooLarge => 413,
        }
    }

    /// The response. Its texts are constant, so nothing needs escaping.
    pub fn reply(self) -> Reply {
        let (message, hint) = self.words();
        Reply::json(
            self.status(),
            format!(r#"{{"error":{{"code":"{self:?}","message":"{message}","hint":"{hint}"}}}}"#),
        )
    }

    fn words(self) -> (&'static str, String) {
        match self {
            Self::KeyNotFound => ("there is no message at this key", "PUT a message first, or name its author".into()),
            Self::MessageShared => (
                "you have no message at this key, but there is an older shared one, which any actor may have written",
                "to read or delete it, add --shared to the command, or shared=true at a gateway, or use /app/log/shared/<key>".into(),
            ),
            Self::RevisionRequired => (
                "this network still has shared messages, so this request needs revision 2 of the adapter log",
                "ask the members to accept synod proposal defaults; until then, messages with readers are at \
                 /app/log/private/<key>, and shared ones at /app/log/<key>".into(),
            ),
            Self::KeyInvalid => ("the key is not a decimal number of 64 bits", "use a path such as /app/log/42".into()),
            Self::PathUnknown => (
                "the log has no such path",
                "use /app/log/ with <key>, <key>/random or groups/<name>".into(),
            ),
            Self::MethodNotAllowed => {
                ("the path does not support this method", "PUT, GET or DELETE a key; POST to its /random".into())
            }
            Self::MessageTooLarge => {
                ("the message is too large", format!("send at most {MESSAGE_BYTES_MAX} bytes; split larger messages"))
            }
            Self::QueryInvalid => (
                "the query is not valid for this path",
                "PUT /app/log/<key>?readers=<list>, or GET /app/log/<key>?author=<actor ID>; DELETE takes no query".into(),
            ),
            Self::ReadersInvalid => (
                "the list of readers is not valid",
                format!(
                    "list at most {READERS_MAX} of <actor ID>, group:<name> and everyone, with plain commas and colons"
                ),
            ),
            Self::GroupInvalid => (
                "the group is not valid",
                format!(
                    "name it with at most {GROUP_NAME_BYTES_MAX} characters of a-z, 0-9 and hyphen; \
                     list at most {GROUP_ACTORS_MAX} actor IDs, with commas"
                ),
            ),
            Self::CallMalformed => ("the call is malformed", "run the same release on all nodes".into()),
        }
    }
}
