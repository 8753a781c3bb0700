//! Transactions that the nodes make themselves: the answers of sources, and mints for bitcoin. Like others, they have receipts, logs and traces.
//!
//! Their sender has no key, and always the nonce 0: a counter would show how many others get. No key can make their signature, so no client can
//! submit the same bytes. Each input must therefore be unique.
//!
//! The reader of one event learns the hash of its transaction, and may not read the input. A real signature cannot be guessed, so the
//! hash confirms no guess of the input. From revision 4 on, these signatures contain a secret for the same purpose.

use alloy_consensus::{SignableTransaction, TxLegacy};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, Signature, U256};
use synod_crypto::sha256;
use synod_kv::{Lookup, Tx};
use synod_worker::CallContext;

use crate::access::submitter::NODES_SENDER as SENDER;
use crate::chain::Chain;
use crate::formats::account::Account;
use crate::formats::signed::{self, SignedTransaction};
use crate::state::maps::Maps;
use crate::state::settle::put_account;
use crate::state::store;

/// The most gas of a transaction of the nodes: the limit of mainnet transactions since Osaka (EIP-7825).
const SYSTEM_GAS_MAX: u64 = 1 << 24;

/// The first revision in which the signatures contain a secret.
const SALTED_REVISION: u8 = 4;

/// The value `s` of a signature.
#[derive(Clone, Copy)]
pub(crate) struct Salt(U256);

impl Salt {
    /// The salt for the transaction of this call.
    pub(crate) fn of(view: &impl Lookup, context: &CallContext<'_>) -> Self {
        if store::revision(view) < SALTED_REVISION {
            return Self(U256::ONE);
        }
        let secret = sha256(&[b"synod evm system salt", &context.block.seed, &context.seqno.0.to_be_bytes()]);
        // EIP-2 allows every value from 1 to about 2^255.
        Self(U256::from_be_slice(&secret.0[..16]) + U256::ONE)
    }
}

/// A call of the contract `to`. Every fork has its type.
pub(crate) fn transaction(chain: &Chain, to: Address, input: Vec<u8>, salt: Salt) -> SignedTransaction {
    let (limits, chain_id) = (chain.instance.limits, Some(chain.instance.chain_id));
    let gas_limit = SYSTEM_GAS_MAX.min(limits.gas_limit).min(limits.block_gas_limit);
    let unsigned = TxLegacy { chain_id, gas_limit, to: to.into(), input: input.into(), ..TxLegacy::default() };
    // No point of the curve has x = 5. go-ethereum would refuse a block with r = 0.
    let signature = Signature::new(U256::from(5), salt.0, false);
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
