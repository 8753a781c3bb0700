//! Transactions that wait in a gateway. They are read and shown as on a node.

use std::sync::OnceLock;

use alloy_consensus::Transaction as _;
use alloy_eips::eip2718::Encodable2718 as _;
use alloy_primitives::{Address, B256};

use super::json::Json;
use super::params::Params;
use super::render;
use crate::formats::hex;
use crate::formats::signed::{self, Envelope, Malleable};

/// A signed transaction that is in no block.
#[derive(Debug)]
pub struct PendingTransaction {
    envelope: Envelope,
    sender: OnceLock<Option<Address>>,
}

impl PendingTransaction {
    /// The transaction in the parameters of `eth_sendRawTransaction`, which are JSON. `None` if it does not decode.
    pub fn from_params(params: &str) -> Option<Self> {
        let hex::Data(raw) = Params::parse(Some(params)).ok()?.required(0).ok()?;
        Some(Self { envelope: signed::decode(&raw).ok()?, sender: OnceLock::new() })
    }

    /// The account that has signed it; `None` if the signature is invalid. The first call takes some 50 µs.
    pub fn sender(&self) -> Option<Address> {
        *self.sender.get_or_init(|| signed::recover(&self.envelope, Malleable::Refused).ok())
    }

    /// Its hash.
    pub fn hash(&self) -> B256 {
        *self.envelope.tx_hash()
    }

    /// Its nonce.
    pub fn nonce(&self) -> u64 {
        self.envelope.nonce()
    }

    /// The most that it offers for a unit of gas, in wei.
    pub fn fee_cap(&self) -> u128 {
        self.envelope.max_fee_per_gas()
    }

    /// Its priority fee for a unit of gas, in wei. For a type with one price, that price.
    pub fn tip(&self) -> u128 {
        self.envelope.max_priority_fee_per_gas().unwrap_or_else(|| self.fee_cap())
    }

    /// The result of `eth_getTransactionByHash`. As in go-ethereum, `gasPrice` is the fee cap.
    pub fn to_json(&self) -> String {
        let mut json = Json::default();
        json.object(|json| {
            for name in ["blockHash", "blockNumber", "blockTimestamp", "transactionIndex"] {
                json.name(name).null();
            }
            let sender = self.sender().unwrap_or_default();
            render::transaction_members(json, &self.envelope, (self.hash(), sender), self.fee_cap());
        });
        json.finish()
    }

    /// The result of `eth_getRawTransactionByHash`.
    pub fn to_raw_json(&self) -> String {
        let mut json = Json::default();
        json.data(&self.envelope.encoded_2718());
        json.finish()
    }

    /// Its entry in the result of `txpool_inspect`.
    pub fn to_summary_json(&self) -> String {
        let to = self.envelope.to().map_or_else(|| "contract creation".to_owned(), |to| to.to_string());
        let (value, gas, price) = (self.envelope.value(), self.envelope.gas_limit(), self.fee_cap());
        format!("\"{to}: {value} wei + {gas} gas × {price} wei\"")
    }
}
