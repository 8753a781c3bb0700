//! Copies the ledger of a node in its virtual machine.

use synod_daemon::setup::{BODY_BYTES_MAX, path};
use synod_types::LogIndex;

use super::copy::{Chunk, Copy};
use super::refusals::{NEW_PLACE, deleted_meanwhile, refusal};
use crate::failure::{Failure, Hint};
use crate::output;
use crate::waiting_node::WaitingNode;

/// Adds the new records of the node's ledger to the copy. The node's deleted part has this `deleted_end`.
pub(super) async fn update<'t>(
    mut copy: Copy<'t>,
    node: &WaitingNode,
    deleted_end: Option<LogIndex>,
) -> Result<Copy<'t>, Failure> {
    let mut next = copy.first_to_compare(deleted_end).ok_or_else(deleted_meanwhile)?;
    let spinner = output::spinner("copying");
    let mut earlier_size = BODY_BYTES_MAX;
    loop {
        let file = node.get(&format!("{}/{next}", path::LEDGER)).await?;
        // The earlier response had room for these records, so they are newer than this command. A busy ledger has no other end.
        let is_recent = std::mem::replace(&mut earlier_size, file.len()) + file.len() < BODY_BYTES_MAX;
        let chunk = Chunk::parse(file).ok();
        let chunk = chunk.filter(|chunk| chunk.header.first_index == next);
        let chunk = chunk.ok_or("the node has sent a damaged file").hint("back up another node")?;
        let Some(last) = chunk.records.last() else { break };
        // The ledger ends in this view or a later one.
        copy.add(&chunk, last.view).map_err(refusal)?;
        next = chunk.next_index();
        spinner.set_message(format!("copied {} MiB", copy.bytes_written >> 20));
        if is_recent {
            break;
        }
    }
    if next == LogIndex(1) {
        return Err(Failure::new("the node's ledger has no record", "back up another node"));
    }
    if next < copy.next_index() {
        return Err(Failure::new("the copy is newer than the node's ledger", NEW_PLACE));
    }
    Ok(copy)
}
