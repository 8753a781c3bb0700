//! The error of `eth_sendRawTransaction` for a transaction that has failed on a confidential instance.
//!
//! An [estimate](super::estimate) cannot try the call of a sender that has not logged in, and many tools wait for no receipt. So the
//! submission reports the failure. That tells the submitter nothing new, because it can read the status in the receipt.
//!
//! The contract's reason may show the sender's data, such as its balance. So the error has it only for an organisation that reads for
//! the sender anyway. That includes a wallet without a login, if its page has logged in through the same organisation.

use alloy_primitives::{Address, B256};
use revm::inspector::NoOpInspector;

use super::error::RpcError;
use super::reader::Reader;
use super::simulation::output;
use super::{refusals, trace};
use crate::access::sessions;
use crate::access_rules::caller::Caller;
use crate::error::StateError;
use crate::formats::block::Position;
use crate::formats::{abi, signed};

/// Fails unless the committed transaction with this hash has succeeded. Transparent instances answer as Ethereum does.
pub(super) fn check_success(reader: &Reader<'_>, hash: B256) -> Result<(), RpcError> {
    if !reader.instance.is_confidential() {
        return Ok(());
    }
    let unknown =
        |_| RpcError::limit("the transaction is committed, but its status is unreadable; ask for its receipt");
    let Some(at) = position_if_failed(reader, hash).map_err(unknown)? else { return Ok(()) };

    let failed = format!("transaction {hash} has failed, and has used its nonce");
    let with_note = |note: &str| RpcError::reverted(abi::revert_data(&format!("{failed}{note}")));
    Err(match reason(reader, at) {
        Ok(Some(RpcError { message, data: Some(data), .. })) => {
            // The hash comes first, because the contract chooses the rest.
            let text = message.strip_prefix("execution reverted").unwrap_or_default();
            RpcError { data: Some(data), ..with_note(text) }
        }
        Ok(Some(halt)) => with_note(&format!(": {}", halt.message)),
        Ok(None) => with_note(". Only its sender may read the reason: log in with synod_login"),
        // The batch may have used up its gas. The failure itself must still be reported.
        Err(_) => with_note(". Its sender finds the reason with debug_traceTransaction"),
    })
}

fn position_if_failed(reader: &Reader<'_>, hash: B256) -> Result<Option<Position>, StateError> {
    let at = reader.store.position(hash)?.ok_or(StateError::Damaged("position"))?;
    Ok(if reader.store.has_succeeded(at)? { None } else { Some(at) })
}

/// What a call would have answered in place of the transaction at `at`. `None` if the reader may not know that.
fn reason(reader: &Reader<'_>, at: Position) -> Result<Option<RpcError>, RpcError> {
    let stored = reader.transaction(at)?;
    if !reads_for(reader, stored.sender)? {
        return Ok(None);
    }
    let run_again = || {
        let block = reader.block_at(at.block)?.ok_or(StateError::Damaged("block"))?;
        let envelope = signed::decode(&stored.raw).map_err(|_| StateError::Damaged("transaction"))?;
        let simulation = trace::replay(reader, &block, (stored.sender, &envelope), &reader.receipt(at)?)?;
        let result = simulation.inspect(&mut NoOpInspector)?.result;
        Ok(output(result).err().map(|error| refusals::explain(reader, error)))
    };
    // Nothing is hidden here. But a quick read cannot afford a padded lookup, so the worker repeats it on a thread that may run contracts.
    reader.padded(run_again, |_| true)
}

/// Whether the reader's organisation may read for `sender`: as an auditor, with a login of that account, or as its named reader.
fn reads_for(reader: &Reader<'_>, sender: Address) -> Result<bool, StateError> {
    let Reader { store, name, actor, now, .. } = *reader;
    let is_proven = reader.viewer_for(sender).is_ok_and(|viewer| viewer.sees_all || viewer.account == Some(sender));
    if is_proven || sessions::is_logged_in(sender, name, store, actor.id, now) {
        return Ok(true);
    }
    Caller::new(None, now.seconds()).of(actor.id, &[]).reads_for(store.records(), sender)
}
