//! Checks the calls that another node has planned: each sender must have signed its transaction.

use synod_types::Decode;

use crate::call::{Action, Call, Step};
use crate::formats::signed::{self, Malleable, SignedTransaction};
use crate::import::requests;
use crate::privacy::transaction::PrivateTransaction;

/// Whether the call names the true signer of its transaction, if it has one. Execution refuses a call that does not decode.
pub(crate) fn is_genuine(input: &[u8]) -> bool {
    let Ok(Call { action, .. }) = Call::from_bytes(input) else { return true };
    match action {
        Action::Transact(transaction) => is_signed(&transaction, Malleable::Refused),
        Action::Import(transaction) | Action::Step(Step::Transaction(_, transaction)) => {
            is_signed(&transaction, Malleable::Accepted)
        }
        Action::Step(Step::Private(at, transaction)) => requests::transaction_step(at, &transaction.raw, true)
            .is_ok_and(|step| step == Step::Private(at, transaction)),
        Action::TransactPrivately(SignedTransaction { sender, raw }) => {
            PrivateTransaction::decode(&raw).is_ok_and(|private| private.sender().is_ok_and(|signer| signer == sender))
        }
        Action::TransactQuorum(transaction) => transaction.is_genuine(),
        // A login has lost its signature. It allows only reads, and a node that forges one can read everything anyway.
        Action::Login(_) => true,
        Action::PendingNonce(_)
        | Action::Create { .. }
        | Action::Allocate(_)
        | Action::OpenBlock { .. }
        | Action::CloseBlock
        | Action::Complete
        | Action::Reopen(_)
        | Action::CloseEmpty
        | Action::Mint(_)
        | Action::Manage(_)
        | Action::AttestEvents
        | Action::ContractLogin(_)
        | Action::Revoke(_)
        | Action::Audit(_)
        | Action::CreateGroup(_)
        | Action::DeleteGroup(_)
        | Action::Step(Step::Open(..) | Step::Close(..))
        | Action::HashState => true,
    }
}

fn is_signed(SignedTransaction { sender, raw }: &SignedTransaction, malleable: Malleable) -> bool {
    signed::decode(raw).and_then(|envelope| signed::recover(&envelope, malleable)) == Ok(*sender)
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, address, hex};
    use synod_types::Encode;

    use super::*;

    #[test]
    fn a_call_must_name_the_signer_of_its_transaction() {
        let raw = hex!(
            "f86980808252089400000000000000000000000000000000000000aa880de0b6b3a764000080820a95"
            "a0aca99834cdcc20345cbe95596211fb938c9488a190e2c2b6bb37a502459a1082"
            "a034d6f5b13f6f824356dde4f73df7474c6675b069ed0b46151d79486de94413d0"
        );
        let signer = address!("70997970C51812dc3A010C7d01b50e0d17dc79C8");
        for action in [Action::Transact, Action::Import] {
            for (sender, raw, expected) in
                [(signer, &raw[..], true), (Address::ZERO, &raw, false), (signer, &raw[1..], false)]
            {
                let action = action(SignedTransaction { sender, raw: raw.to_vec().into() });
                assert_eq!(is_genuine(&Call { instance: "main".into(), action }.to_bytes()), expected);
            }
        }
    }
}
