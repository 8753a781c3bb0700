//! Access rules: a table beside a contract says who may call each of its functions, and who may read each of its events.
//!
//! The contract needs no change. Its *manager* writes a document of [`Rules`], which compiles to a table. The state keeps tables,
//! managers and named readers as records. A gate decides each call frame of one run of the EVM. A new contract gets a first
//! table by itself: see `start`.
//!
//! ```text
//! signature ─▶ document ─▶ table ─▶ records ─▶ caller ─▶ gate
//!                 ▲                    ▲
//!              presets              settings (votes)
//! ```
//!
//! This module knows nothing of the EVM. `execution::frames` installs the gate in a run, `execution::registry` is the contract
//! through which accounts change rules, and `rpc::rules` applies the tables to events. Validators execute all of this again, so
//! within a revision, no document may change its meaning.

pub(crate) mod caller;
mod document;
pub(crate) mod entry_point;
pub(crate) mod gate;
pub(crate) mod newcomers;
mod presets;
pub(crate) mod proposed;
pub(crate) mod records;
pub(crate) mod revision;
pub(crate) mod settings;
pub(crate) mod signature;
pub(crate) mod start;
pub(crate) mod table;

pub use document::{Created, EVERYONE, Entry, PUBLIC_FACTORY, RULES_BYTES_MAX, Rules, RulesError, TRANSACTION_SENDER};
pub use presets::PRESETS;
pub(crate) use presets::{SAFE_CODE_HASHES, SAFE_HELPER_CODE_HASHES};
