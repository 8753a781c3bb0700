//! Transactions that the founder of a network has carried over from another ledger.
//!
//! Another version has executed them, so they cannot be executed again. Like the genesis block, they are the founder's
//! word. They follow that block in its view, which has no leader, and the genesis transaction names the last one. So a
//! leader cannot exempt its own blocks from the check.

use synod_kv::{Lookup, MapName, State, WriteSet};
use synod_types::{Decode, Encode, Seqno, TxId, View};

const MIGRATED: MapName = MapName::from_static("worker.migrated");

/// The key of the seqno of the last such transaction.
const LAST: &[u8] = b"last";

const GENESIS_VIEW: View = View(1);

/// Adds to the writes of a genesis transaction that the transactions up to `last` come from another ledger. Validators
/// and replays do not execute them.
pub fn mark_migrated(genesis: &mut WriteSet, last: Seqno) {
    genesis.put(&MIGRATED, LAST, last.to_bytes());
}

/// Whether this transaction comes from another ledger.
pub(crate) fn is_migrated(state: &State, txid: TxId) -> bool {
    let last = state.get(&MIGRATED, LAST).and_then(|last| Seqno::from_bytes(last.as_slice()).ok());
    txid.view == GENESIS_VIEW && last.is_some_and(|last| txid.seqno <= last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_marked_transactions_of_view_1_are_exempt() {
        let (mut state, mut genesis) = (State::default(), WriteSet::default());
        let txid = |text: &str| text.parse::<TxId>().unwrap();
        assert!(!is_migrated(&state, txid("1.1")));
        mark_migrated(&mut genesis, Seqno(9));
        state.apply(&genesis, Seqno(1));
        let exempt = ["1.1", "1.9", "1.10", "2.9"].map(|text| is_migrated(&state, txid(text)));
        assert_eq!(exempt, [true, true, false, false]);
    }
}
