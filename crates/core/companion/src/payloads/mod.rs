//! What a node must know of payloads to store and send their content. The adapter `payloads` keeps the records, answers the
//! queries, and has the companions that repair a node's files.

mod call;
mod holders;
mod query;
mod record;
mod refusal;

pub use self::call::Call;
pub use self::holders::{HELD, RECORDS, held_by, without_former_holders};
pub use self::query::{NodeOwners, PayloadIds, PayloadQuery, read_record, read_subset};
pub use self::record::{Content, Record};
pub use self::refusal::Refusal;

/// The name of the adapter, in paths and in the constitution, and of its kit.
pub const NAME: &str = "payloads";

/// The lowest view after a recovery, which skips at least so many. It decides the IDs of payloads in ledgers, so it must not change.
pub const RECOVERED_VIEW_MIN: synod_types::View = synod_types::View(1_000);

/// The largest payload, in bytes: it is the body of one request.
pub const PAYLOAD_BYTES_MAX: usize = synod_types::limits::REQUEST_BODY_BYTES_MAX;

/// The most holders of a payload: each needs a node.
pub const HOLDERS_MAX: usize = synod_types::limits::NODES_MAX;
