//! The IDs of payloads.
//!
//! An ID is the seqno of the transaction that creates the payload. But a recovery skips only views, and uses the seqnos of lost
//! transactions again. So with the setting `unique_ids`, a payload in a view that may follow a recovery gets the ledger's time in
//! microseconds instead. That is above every seqno, above the time of every lost block, and exact as a number of JavaScript.
//!
//! A stop of all nodes counts as a recovery from protocol 8 on, because the disks may be old copies.
//!
//! A network whose leaders take turns reaches such views within days, without a recovery. Its IDs still ascend and stay unique.

use synod_companion::payloads::RECOVERED_VIEW_MIN;
use synod_kv::{Map, Tx};
use synod_worker::CallContext;

/// The setting `unique_ids`. Empty unless members have decided it.
pub static UNIQUE_IDS: Map<(), bool> = Map::from_static("payloads.unique_ids");

/// The last ID that was taken from the time. The payloads of one block have the same time.
static LAST_ID: Map<(), u64> = Map::from_static("payloads.last_id");

/// Takes the ID for the payload that this call creates.
pub fn next_id(tx: &mut Tx<'_>, context: &CallContext<'_>) -> u64 {
    let is_unique = UNIQUE_IDS.get(tx, &()).expect(READABLE).unwrap_or(false);
    if !is_unique || context.block.view < RECOVERED_VIEW_MIN {
        return context.seqno.0;
    }
    let last = LAST_ID.get(tx, &()).expect(READABLE).unwrap_or(0);
    let id = context.block.time.0.max(last + 1);
    LAST_ID.put(tx, &(), &id);
    id
}

const READABLE: &str = "only this adapter writes its maps";
