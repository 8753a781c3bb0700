//! Keeps a private key that a user pastes in place of an actor or an account off the network and off the screen.
//!
//! Most forms of a key are neither a name nor an address: [`looks_like_key`] finds them, and [`redact`] removes them from
//! messages. But the 64 digits of an Ethereum key without `0x` look exactly like the ID of an actor. A client therefore sends such
//! digits only if the network has published them before. It fetches the [`PublishedIds`], and compares them locally.

mod forms;
mod named_ids;
mod published_ids;

pub use self::forms::{looks_like_key, redact};
pub use self::named_ids::{LooksLikeKey, NamedIds, check_actions, check_reason, check_rule};
pub use self::published_ids::PublishedIds;

/// The method of JSON-RPC with which the client packages fetch the [`PublishedIds`] from a gateway.
pub const PUBLISHED_IDS: &str = "synod_publishedIds";

/// Why a value is refused. It does not repeat the value.
pub const NO_SUCH_ACTOR: &str =
    "the network knows no actor with this ID; the value may be a private key, so it was not sent";

/// The hint for [`NO_SUCH_ACTOR`].
pub const NO_SUCH_ACTOR_HINT: &str =
    "synod constitution show lists the actors; propose the admission of a new actor before you name it";
