//! A Taproot key that several nodes generate and use together, and that is never assembled.
//!
//! This is FROST (RFC 9591) with its authors' distributed key generation, for the signatures of BIP 340. The holders talk through the ledger,
//! which gives all of them the same [`Message`]s in the same order.
//!
//! ```text
//! in the ledger   Ceremony   commitments ─▶ encrypted shares ─▶ a test signature by all ─▶ the public key
//!                 Round      nonces of the first M holders ─▶ their signature shares ─▶ the signatures
//!                 Repair     deltas of M holders ─▶ their sigmas ─▶ a confirmation by the new key ─▶ another holder
//! in a node       Holder     reads these records, and returns its next message
//! ```
//!
//! A holder stores nothing. Its share is in the [`Ceremony`], encrypted to its node's key. A [`Repair`] gives it to a new key. Nonces stay in
//! memory, and are removed before their only use. So a restart or an old disk loses at most a round.
//!
//! A [`Round`] begins again without the holders that stayed silent or sent a wrong share, as in ROAST (Ruffing et al., CCS 2022). A ceremony needs all
//! holders: if it could drop the absent, one liar could make honest ones look absent with wrong shares.

mod ceremony;
mod holder;
mod message;
mod offset;
#[cfg(test)]
mod tests;

pub use ceremony::Ceremony;
pub use ceremony::repair::Repair;
pub use ceremony::round::{ITEMS_MAX, Item, ROUND_TIMEOUT, Round};
pub use holder::{Fault, Holder};
pub use message::{Message, Refused, Step};
