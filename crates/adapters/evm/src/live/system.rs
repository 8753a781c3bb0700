//! Transactions that the nodes make themselves: the answers of sources, and mints for bitcoin. Like others, they have receipts, logs and traces.
//!
//! Their sender has no key, and always the nonce 0: a counter would show how many others get. No key can make their signature, so no client can
//! submit the same bytes. Each input must therefore be unique.

use alloy_consensus::{SignableTransaction, TxLegacy};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, Signature, U256};
use synod_kv::{Lookup, Tx};

use crate::access::submitter::NODES_SENDER as SENDER;
use crate::chain::Chain;
use crate::formats::account::Account;
use crate::formats::signed::{self, SignedTransaction};
use crate::state::maps::Maps;
use crate::state::settle::put_account;

/// The most gas of a transaction of the nodes: the limit of mainnet transactions since Osaka (EIP-7825).
const SYSTEM_GAS_MAX: u64 = 1 << 24;

/// A call of the contract `to`. Every fork has its type.
pub(crate) fn transaction(chain: &Chain, to: Address, input: Vec<u8>) -> SignedTransaction {
    let (limits, chain_id) = (chain.instance.limits, Some(chain.instance.chain_id));
    let gas_limit = SYSTEM_GAS_MAX.min(limits.gas_limit).min(limits.block_gas_limit);
    let unsigned = TxLegacy { chain_id, gas_limit, to: to.into(), input: input.into(), ..TxLegacy::default() };
    // No point of the curve has x = 5. go-ethereum would refuse a block with r = 0.
    let signature = Signature::new(U256::from(5), U256::ONE, false);
    let envelope = signed::Envelope::from(unsigned.into_signed(signature));
    SignedTransaction { sender: SENDER, raw: envelope.encoded_2718().into() }
}

/// Sets the nonce of the sender to 0. It keeps what others have sent to it.
pub(crate) fn reset_sender(tx: &mut Tx<'_>, maps: &Maps) {
    match tx.get(&maps.accounts, SENDER.as_slice()).and_then(|record| Account::decode(record.as_slice()).ok()) {
        Some(Account { balance: U256::ZERO, code_hash: None, .. }) => tx.remove(&maps.accounts, SENDER.as_slice()),
        Some(account) => put_account(tx, maps, SENDER, &Account { nonce: 0, ..account }),
        None => {}
    }
}
