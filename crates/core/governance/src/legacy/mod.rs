//! What only networks need that run an older protocol, or began with one. A reader of the latest protocol can skip this module.

mod assurance;
mod bonds;
pub mod idempotency_keys;
mod joins;
