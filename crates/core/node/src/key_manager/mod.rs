//! Creates, exchanges and forgets session keys. [`crate::keys::epochs`] describes the protocol.

pub mod forgetting;
