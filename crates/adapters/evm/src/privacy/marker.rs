//! Markers: the public transactions that stand for private ones in the blocks of an instance.
//!
//! Clients wait for the receipt of the marker, and name the private transaction by the marker's hash. A marker is not executed,
//! and does not depend on the private transaction: it has a random input, no gas, and always succeeds.

use alloy_consensus::{SignableTransaction as _, TxLegacy};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, B256, Signature, U256, keccak256};

use crate::chain::{AcceptedTransaction, Chain, OpenBlock};
use crate::formats::receipt::Receipt;
use crate::formats::refusal::TxRefused;
use crate::formats::signed::{self, Envelope, Malleable, SignedTransaction};
use crate::meter::{self, Meter};

/// The recipient of all markers, as in Besu.
pub(crate) const MARKER_ADDRESS: Address = Address::with_last_byte(0x7e);

impl Chain {
    /// Adds a marker with the input `salt` to `block`.
    pub(super) fn add_marker(
        &self,
        tx: &mut synod_kv::Tx<'_>,
        block: &OpenBlock,
        salt: B256,
        meter: &Meter,
    ) -> Result<AcceptedTransaction, TxRefused> {
        let (chain_id, to) = (Some(self.instance.chain_id), MARKER_ADDRESS.into());
        let marker = TxLegacy { chain_id, to, input: salt.into(), ..TxLegacy::default() };
        // Tools recover the sender. With a constant signature, each marker has another one, whose key is unknown.
        let envelope = Envelope::from(marker.into_signed(Signature::new(U256::ONE, U256::ONE, false)));
        meter.spend(meter::RECOVERY_GAS);
        let sender = signed::recover(&envelope, Malleable::Refused)?;
        let marker = SignedTransaction { sender, raw: envelope.encoded_2718().into() };
        // On a confidential instance, the block's gas and logs include those of hidden transactions.
        let is_open = !self.instance.is_confidential();
        let receipt = Receipt {
            success: true,
            hash: keccak256(&marker.raw),
            cumulative_gas_used: if is_open { block.progress.gas_used } else { 0 },
            first_log: if is_open { block.progress.logs } else { 0 },
            ..Receipt::default()
        };
        self.record(tx, block, &marker, &receipt)
    }
}
