//! Call objects: unsigned transactions in the parameters of `eth_call` and its relatives.

use alloy_consensus::{SignableTransaction as _, TxEip1559, TxEip4844, TxEip7702, TxLegacy, TxType};
use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_primitives::{Address, Bytes, Signature, TxKind, U256, keccak256};
use revm::context::TxEnv;
use revm::primitives::hardfork::SpecId;
use serde::Deserialize;

use super::authorizations::{self, AuthorizationObject};
use super::error::RpcError;
use super::params::{AddressParam, Quantity, Quantity64, Quantity128};
use super::reader::Reader;
use super::signed_query::{self, Auth, number};
use super::viewer::Viewer;
use crate::formats::hex::{self, Word};
use crate::formats::instance::Instance;
use crate::formats::json_keys::AnyCase;
use crate::formats::refusal::{TIP_ABOVE_FEE, TxRefused};
use crate::formats::signed::Envelope;
use crate::meter::Meter;

/// A call object. Unknown fields are ignored.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct CallObject {
    from: Option<AddressParam>,
    to: Option<AddressParam>,
    pub(super) gas: Option<Quantity64>,
    gas_price: Option<Quantity128>,
    max_fee_per_gas: Option<Quantity128>,
    max_priority_fee_per_gas: Option<Quantity128>,
    value: Option<Quantity>,
    data: Option<hex::Data>,
    input: Option<hex::Data>,
    access_list: Option<Vec<AnyCase<AccessListEntry>>>,
    authorization_list: Option<Vec<AuthorizationObject>>,
    chain_id: Option<Quantity64>,
    blob_versioned_hashes: Option<Vec<Word>>,
    max_fee_per_blob_gas: Option<Quantity128>,
    /// Calls and estimates ignore it.
    pub(super) nonce: Option<Quantity64>,
    auth: Option<Auth>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct AccessListEntry {
    address: AddressParam,
    #[serde(default)]
    storage_keys: Vec<Word>,
}

impl CallObject {
    /// A call of `to` from the viewer's default sender.
    pub(super) fn of(to: Address, input: Bytes) -> Self {
        Self { to: Some(AddressParam(to)), input: Some(hex::Data(input)), ..Self::default() }
    }

    /// The viewer whose login is for `from`, or else the first one of the batch.
    pub(super) fn logged_in_viewer(&self, reader: &Reader<'_>) -> Result<Viewer, RpcError> {
        match self.from {
            Some(AddressParam(from)) => reader.viewer_for(from),
            None => reader.viewer(),
        }
    }

    /// Like [`Self::logged_in_viewer`], with the account that has signed the query if there is one.
    pub(super) fn viewer(&self, reader: &Reader<'_>) -> Result<Viewer, RpcError> {
        let Some(auth) = &self.auth else { return self.logged_in_viewer(reader) };
        // The signature does not cover these lists, and they could change which code runs.
        let (Some(from), Some(to), None, None) = (self.from, self.to, &self.access_list, &self.authorization_list)
        else {
            return Err(RpcError::invalid_params(
                "a signed call has `from` and `to`, and no access list or authorizations",
            ));
        };
        let fields = [
            to.0.into_word(),
            number(self.gas.unwrap_or_default().0),
            number(self.gas_price.unwrap_or_default().0),
            self.value.unwrap_or_default().0.into(),
            keccak256(input(self.data.clone(), self.input.clone())?),
        ];
        auth.verify(reader, signed_query::CALL, from.0, &fields)
    }

    /// The sender that contracts see, and `from` if it is not proven.
    pub(super) fn sender(&self, viewer: Viewer) -> Result<(Address, Option<Address>), RpcError> {
        // Some tools send the zero address when the user has named no sender.
        let Some(AddressParam(from)) = self.from.filter(|from| !from.0.is_zero()) else {
            return Ok((viewer.default_sender(), None));
        };
        match viewer.account {
            account if viewer.sees_all || account == Some(from) => Ok((from, None)),
            Some(account) => Err(RpcError::unauthorized(format!(
                "`from` is {from}, but the login is for {account}; log that account in too, and append its token to the URL"
            ))),
            None => Ok((viewer.default_sender(), Some(from))),
        }
    }

    /// The call for the EVM, with at most `gas_max`. Fees count only on historic instances.
    pub(super) fn tx_env(
        self,
        instance: &Instance,
        sender: Address,
        gas_max: u64,
        meter: &Meter,
    ) -> Result<TxEnv, RpcError> {
        let chain_id = instance.chain_id;
        if let Some(Quantity64(asked)) = self.chain_id
            && asked != chain_id
        {
            return Err(RpcError::server(format!("chainId does not match node's (have={asked}, want={chain_id})")));
        }
        let (fee, tip) = self.fees(instance)?;
        let (fee, tip) = if instance.is_live() { (0, None) } else { (fee, tip) };
        let gas_limit = self.gas.map_or(gas_max, |Quantity64(gas)| gas.min(gas_max));
        let access_list =
            self.access_list.map(|entries| AccessList(entries.into_iter().map(|entry| entry.0.into()).collect()));
        let (to, data) = (self.to.map(|AddressParam(to)| to), input(self.data, self.input)?);
        let authorizations = self.authorization_list.unwrap_or_default();
        let blob_hashes: Vec<_> = self.blob_versioned_hashes.into_iter().flatten().map(|Word(hash)| hash).collect();
        let tx_type = match (tip, &access_list) {
            _ if !authorizations.is_empty() => TxType::Eip7702,
            _ if !blob_hashes.is_empty() && instance.is_live() => return Err(TxRefused::Blob.into()),
            _ if !blob_hashes.is_empty() => TxType::Eip4844,
            (Some(_), _) => TxType::Eip1559,
            (None, Some(_)) => TxType::Eip2930,
            (None, None) => TxType::Legacy,
        };
        if tx_type >= TxType::Eip4844 && to.is_none() {
            return Err(RpcError::server("a transaction with blobs or authorizations cannot create a contract"));
        }
        Ok(TxEnv {
            tx_type: tx_type as u8,
            caller: sender,
            gas_limit,
            gas_price: fee,
            kind: to.map_or(TxKind::Create, TxKind::Call),
            value: self.value.map_or(U256::ZERO, |Quantity(value)| value),
            data,
            nonce: 0,
            chain_id: Some(chain_id),
            access_list: access_list.unwrap_or_default(),
            gas_priority_fee: tip.or_else(|| (tx_type >= TxType::Eip1559).then_some(0)),
            blob_hashes,
            max_fee_per_blob_gas: self.max_fee_per_blob_gas.unwrap_or_default().0,
            // Last, because an error after this work would leave it unpaid.
            authorization_list: authorizations::recovered(authorizations, gas_limit, meter)?,
        })
    }

    /// The transaction that stands for this call in a simulated block. `tx` is the call for the EVM. The signature is zero.
    pub(super) fn unsigned(
        &self,
        instance: &Instance,
        tx: &TxEnv,
        nonce: u64,
        fork: SpecId,
    ) -> Result<Envelope, RpcError> {
        let (max_fee_per_gas, tip) = self.fees(instance)?;
        let TxEnv { gas_limit, kind, value, data: input, access_list, .. } = tx.clone();
        let signature = Signature::new(U256::ZERO, U256::ZERO, false);
        if self.gas_price.is_some() || !fork.is_enabled_in(SpecId::LONDON) {
            // geth leaves it out, which decides the hashes of simulated blocks. Live instances require it.
            let chain_id = tx.chain_id.filter(|_| instance.is_live());
            let legacy = TxLegacy { chain_id, nonce, gas_price: max_fee_per_gas, gas_limit, to: kind, value, input };
            return Ok(legacy.into_signed(signature).into());
        }
        let (chain_id, max_priority_fee_per_gas) = (tx.chain_id.unwrap_or_default(), tip.unwrap_or_default());
        // The three types have no common struct.
        macro_rules! typed {
            ($kind:ident { $($name:ident: $value:expr),* }) => {{
                let tx = $kind {
                    chain_id, nonce, gas_limit, max_fee_per_gas, max_priority_fee_per_gas, value, access_list, input,
                    $($name: $value),*
                };
                Envelope::from(tx.into_signed(signature))
            }};
        }
        let authorizations = self.authorization_list.iter().flatten().cloned().map(AuthorizationObject::signed);
        Ok(match kind {
            TxKind::Call(to) if !tx.authorization_list.is_empty() => {
                typed!(TxEip7702 { to: to, authorization_list: authorizations.collect() })
            }
            TxKind::Call(to) if !tx.blob_hashes.is_empty() => typed!(TxEip4844 {
                to: to,
                blob_versioned_hashes: tx.blob_hashes.clone(),
                max_fee_per_blob_gas: tx.max_fee_per_blob_gas
            }),
            _ => typed!(TxEip1559 { to: kind }),
        })
    }

    /// The maximum fee per gas in wei, and the priority fee if there is one.
    fn fees(&self, instance: &Instance) -> Result<(u128, Option<u128>), RpcError> {
        let wei = |fee: &Option<Quantity128>| fee.as_ref().map(|Quantity128(wei)| *wei);
        match (wei(&self.gas_price), wei(&self.max_fee_per_gas), wei(&self.max_priority_fee_per_gas)) {
            (price, None, None) => Ok((price.unwrap_or_default(), None)),
            (Some(_), ..) => {
                Err(RpcError::server("both gasPrice and (maxFeePerGas or maxPriorityFeePerGas) specified"))
            }
            // Without a base fee, a tip needs no higher cap than itself.
            (None, None, Some(tip)) if instance.is_live() => Ok((tip, Some(tip))),
            (None, fee, tip) if tip > fee => Err(RpcError::server(TIP_ABOVE_FEE)),
            (None, fee, tip) => Ok((fee.unwrap_or_default(), Some(tip.unwrap_or_default()))),
        }
    }
}

fn input(data: Option<hex::Data>, input: Option<hex::Data>) -> Result<Bytes, RpcError> {
    match (data, input) {
        (Some(data), Some(input)) if data != input => Err(RpcError::server(
            "both \"data\" and \"input\" are set and not equal. Please use \"input\" to pass transaction call data",
        )),
        (data, input) => Ok(input.or(data).unwrap_or_default().0),
    }
}

impl From<AccessListEntry> for AccessListItem {
    fn from(entry: AccessListEntry) -> Self {
        let storage_keys = entry.storage_keys.into_iter().map(|Word(key)| key).collect();
        Self { address: entry.address.0, storage_keys }
    }
}
