//! The parameter of `eth_sendTransaction`, and its signed form.

use alloy_consensus::{
    EthereumTxEnvelope, SignableTransaction, Signed, TxEip1559, TxEip2930, TxEip4844, TxEip7702, TxLegacy,
};
use alloy_eips::eip2718::Encodable2718 as _;
use alloy_eips::eip2930::AccessList;
use alloy_eips::eip7702::SignedAuthorization;
use alloy_primitives::{Address, B256, Bytes, Signature, U64, U128, U256};
use secp256k1::SecretKey;
use serde::Deserialize;

use crate::accounts::sign;
use crate::rpc::RpcError;

/// The gas of a transaction that names none: the default limit of an instance. Gas is free, so no estimate is needed.
const DEFAULT_GAS: u64 = 30_000_000;

/// An unsigned transaction. Unknown fields are ignored.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TransactionRequest {
    pub(crate) from: Option<Address>,
    to: Option<Address>,
    nonce: Option<U64>,
    chain_id: Option<U64>,
    gas: Option<U64>,
    gas_price: Option<U128>,
    max_fee_per_gas: Option<U128>,
    max_priority_fee_per_gas: Option<U128>,
    value: Option<U256>,
    data: Option<Bytes>,
    input: Option<Bytes>,
    access_list: Option<AccessList>,
    authorization_list: Option<Vec<SignedAuthorization>>,
    blob_versioned_hashes: Option<Vec<B256>>,
}

impl TransactionRequest {
    /// The raw transaction. `chain_id` and `nonce` apply unless the request has its own.
    pub(crate) fn signed(self, key: &SecretKey, chain_id: u64, nonce: u64) -> Result<Bytes, RpcError> {
        if self.blob_versioned_hashes.is_some_and(|hashes| !hashes.is_empty()) {
            return Err(RpcError::invalid_params("transactions with blobs are not supported"));
        }
        if self.data.is_some() && self.input.is_some() && self.data != self.input {
            return Err(RpcError::invalid_params("`data` and `input` differ; set only one"));
        }
        let chain_id = self.chain_id.map_or(chain_id, |id| id.to());
        let nonce = self.nonce.map_or(nonce, |nonce| nonce.to());
        let gas_limit = self.gas.map_or(DEFAULT_GAS, |gas| gas.to());
        let value = self.value.unwrap_or_default();
        let input = self.input.or(self.data).unwrap_or_default();
        let max_priority_fee_per_gas = self.max_priority_fee_per_gas.unwrap_or_default().to();
        let max_fee_per_gas = self.max_fee_per_gas.map_or(max_priority_fee_per_gas, |fee| fee.to());
        let to = self.to.into();

        let authorization_list = self.authorization_list.unwrap_or_default();
        if !authorization_list.is_empty() {
            let to = self.to.ok_or_else(|| RpcError::invalid_params("a transaction with authorizations needs `to`"))?;
            let access_list = self.access_list.unwrap_or_default();
            let transaction = TxEip7702 {
                chain_id,
                nonce,
                gas_limit,
                max_fee_per_gas,
                max_priority_fee_per_gas,
                to,
                value,
                access_list,
                authorization_list,
                input,
            };
            return Ok(encode(transaction, key));
        }
        Ok(match (self.gas_price.map(|price| price.to()), self.access_list) {
            (Some(gas_price), None) => {
                encode(TxLegacy { chain_id: Some(chain_id), nonce, gas_price, gas_limit, to, value, input }, key)
            }
            (Some(gas_price), Some(access_list)) => {
                encode(TxEip2930 { chain_id, nonce, gas_price, gas_limit, to, value, access_list, input }, key)
            }
            (None, access_list) => {
                let access_list = access_list.unwrap_or_default();
                encode(
                    TxEip1559 {
                        chain_id,
                        nonce,
                        gas_limit,
                        max_fee_per_gas,
                        max_priority_fee_per_gas,
                        to,
                        value,
                        access_list,
                        input,
                    },
                    key,
                )
            }
        })
    }
}

fn encode<T: SignableTransaction<Signature>>(transaction: T, key: &SecretKey) -> Bytes
where
    EthereumTxEnvelope<TxEip4844>: From<Signed<T>>,
{
    let signature = sign(key, transaction.signature_hash());
    EthereumTxEnvelope::from(transaction.into_signed(signature)).encoded_2718().into()
}
