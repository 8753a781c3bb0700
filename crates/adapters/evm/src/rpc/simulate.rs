//! `eth_call` and `eth_estimateGas`: simulated transactions.
//!
//! On a confidential instance, contracts protect their views with `msg.sender`, so a caller must prove its `from`. Tools
//! also send `from` without any proof. Such a call runs from the zero address, and is refused if a contract looks at the
//! sender. Such an estimate is a constant, because gas is free.

use alloy_consensus::Header;
use alloy_eips::eip2930::{AccessList, AccessListItem};
use alloy_eips::eip2935::HISTORY_STORAGE_ADDRESS;
use alloy_primitives::{Address, Bytes, TxKind, U256, keccak256};
use revm::Database;
use revm::context::result::ExecutionResult;
use revm::context::{BlockEnv, TxEnv};
use revm::primitives::hardfork::SpecId;
use serde::Deserialize;
use synod_kv::Lookup;

use super::authorizations::{self, AuthorizationObject};
use super::error::RpcError;
use super::overrides::{BlockOverrides, Overlay, StateOverrides};
use super::params::{AddressParam, BlockId, Quantity, Quantity64, Quantity128, Word};
use super::reader::Reader;
use super::signed_query::{self, Auth, number};
use super::viewer::Viewer;
use crate::block::{Ancestor, block_env};
use crate::error::StateError;
use crate::evm::{self, Purpose, RunError};
use crate::hex;
use crate::instance::Instance;
use crate::live::next_header;
use crate::meter;
use crate::precompiles::Precompiles;
use crate::refusal::{Facts, TIP_ABOVE_FEE, describe};
use crate::store::Store;

/// A call object. Fields without effect on the result are ignored, because gas is free in calls.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct CallObject {
    from: Option<AddressParam>,
    to: Option<AddressParam>,
    gas: Option<Quantity64>,
    gas_price: Option<Quantity128>,
    max_fee_per_gas: Option<Quantity128>,
    max_priority_fee_per_gas: Option<Quantity128>,
    value: Option<Quantity>,
    data: Option<hex::Data>,
    input: Option<hex::Data>,
    access_list: Option<Vec<AccessListEntry>>,
    authorization_list: Option<Vec<AuthorizationObject>>,
    chain_id: Option<Quantity64>,
    auth: Option<Auth>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct AccessListEntry {
    address: AddressParam,
    #[serde(default)]
    storage_keys: Vec<Word>,
}

/// The maximum gas of a call, even if transactions have less: geth's default. Expensive views are never sent as
/// transactions.
const VIEW_GAS_MAX: u64 = 50_000_000;
/// The maximum real gas of all calls and estimates in one batch: six of the largest.
pub(crate) const BATCH_GAS_MAX: u64 = 6 * VIEW_GAS_MAX;
/// A plain transfer takes exactly this.
const TRANSFER_GAS: u64 = 21_000;
/// The allowed overestimate in thousandths, as in geth. It also covers small differences from the later transaction.
const ESTIMATE_ERROR_PER_MILLE: u64 = 15;

/// `eth_call`: the output of the call.
pub(crate) fn call<L: Lookup>(
    reader: &Reader<'_, L>,
    object: CallObject,
    block: BlockId,
    state: StateOverrides,
    overrides: &BlockOverrides,
) -> Result<Bytes, RpcError> {
    let gas_max = reader.instance.limits.gas_limit.max(VIEW_GAS_MAX);
    let mut simulation = Simulation::new(reader, object, (block, state), gas_max)?;
    overrides.apply(&mut simulation.block);
    match simulation.ask(simulation.tx.gas_limit)? {
        ExecutionResult::Success { output, .. } => Ok(output.into_data()),
        ExecutionResult::Revert { output, .. } => Err(RpcError::reverted(output)),
        ExecutionResult::Halt { reason, .. } => Err(RpcError::halted(&reason)),
    }
}

/// `eth_estimateGas`: a gas limit slightly above the minimum for success.
pub(crate) fn estimate_gas<L: Lookup>(
    reader: &Reader<'_, L>,
    object: CallObject,
    block: BlockId,
    state: StateOverrides,
    overrides: &BlockOverrides,
) -> Result<u64, RpcError> {
    let mut simulation = Simulation::new(reader, object, (block, state), reader.instance.limits.gas_limit)?;
    overrides.apply(&mut simulation.block);
    let mut high = simulation.tx.gas_limit;
    if simulation.unproven.is_some() {
        // Tools add a margin, and the result must stay within the limit.
        let ample = high.min(reader.instance.limits.gas_limit / 2);
        return Ok(if simulation.is_plain_transfer()? { TRANSFER_GAS } else { ample });
    }
    if simulation.is_plain_transfer()? && high >= TRANSFER_GAS {
        simulation.ask(TRANSFER_GAS)?;
        return Ok(TRANSFER_GAS);
    }
    let gas = match simulation.ask(high)? {
        ExecutionResult::Success { gas, .. } => gas,
        ExecutionResult::Revert { output, .. } => return Err(RpcError::reverted(output)),
        ExecutionResult::Halt { reason: revm::context::result::HaltReason::OutOfGas(_), .. } => {
            return Err(RpcError::server(format!("gas required exceeds allowance ({high})")));
        }
        ExecutionResult::Halt { reason, .. } => return Err(RpcError::halted(&reason)),
    };

    // Less than the used gas never suffices. Refunds, and the 64th that each call retains (EIP-150), may require more.
    let mut low = gas.tx_gas_used().saturating_sub(1);
    let likely = (gas.total_gas_spent() + CALL_STIPEND).saturating_mul(64) / 63;
    if likely < high {
        if simulation.succeeds(likely)? { high = likely } else { low = likely }
    }
    // Each iteration halves the gap or better, so there are at most 64.
    while low + 1 < high && (high - low) * 1_000 > high * ESTIMATE_ERROR_PER_MILLE {
        // The minimum is usually close to the used gas, so try low values first.
        let middle = (low + (high - low) / 2).min(low.saturating_mul(2).max(1));
        if simulation.succeeds(middle)? { high = middle } else { low = middle }
    }
    Ok(high)
}

/// The block and the state for a call after the block that `id` names. For the latest block of a live instance, this is the next block
/// with the current time, because the last block may be hours old, and the result should match that of a transaction.
fn context<L: Lookup>(
    reader: &Reader<'_, L>,
    store: &Store<'_, L>,
    id: BlockId,
    state: StateOverrides,
) -> Result<(Header, StateOverrides), RpcError> {
    let Some(block) = reader.block(id)? else { return Ok((Header::default(), state)) };
    if !reader.instance.is_live() || store.before.is_some() {
        return Ok((block.header.clone(), state));
    }
    let header = next_header(reader.instance, &Ancestor::from(&*block), reader.now, block.header.mix_hash);
    let has_history = reader.instance.fork_at(header.number, header.timestamp).is_enabled_in(SpecId::PRAGUE)
        && store.account(HISTORY_STORAGE_ADDRESS)?.is_some();
    let state = if has_history { state.with_parent(&header) } else { state };
    Ok((header, state))
}

/// The type of a transaction with authorizations.
const EIP7702: u8 = 4;

/// The additional gas of the callee in a call with value.
const CALL_STIPEND: u64 = 2_300;

/// A call, for one or several gas limits.
struct Simulation<'r, 'a, L> {
    reader: &'r Reader<'a, L>,
    store: Store<'a, L>,
    state: StateOverrides,
    block: BlockEnv,
    cfg: revm::context::CfgEnv,
    precompiles: Precompiles,
    tx: TxEnv,
    viewer: Viewer,
    /// The `from` that the caller has not proven. The call then runs from the zero address.
    unproven: Option<Address>,
}

impl<'r, 'a, L: Lookup> Simulation<'r, 'a, L> {
    fn new(
        reader: &'r Reader<'a, L>,
        object: CallObject,
        (id, state): (BlockId, StateOverrides),
        gas_max: u64,
    ) -> Result<Self, RpcError> {
        meter::take();
        check_gas(reader)?;
        let instance = reader.instance;
        let store = reader.state(id)?;
        let viewer = object.viewer(reader)?;
        let (sender, unproven) = object.sender(viewer)?;
        if !viewer.sees_all && store.before.is_some() {
            check_recent(reader, id)?;
        }
        let (mut header, state) = context(reader, &store, id, state)?;
        if !viewer.sees_all {
            // On a quiet chain, a recently replaced block may be old. Access that has expired since must not return.
            header.timestamp = header.timestamp.max(reader.now.seconds().saturating_sub(STATE_AGE_SECONDS_MAX));
        }
        let fork = instance.fork_at(header.number, header.timestamp);
        let mut block = block_env(&header, fork);
        let gas_max = evm::question_gas_max(gas_max, fork);
        let tx = object.tx_env(instance, sender, gas_max)?;
        let mut cfg = evm::rules(instance, fork, Purpose::Question);
        // Without a fee, the call need not meet the base fee, and sees none, as in geth.
        if tx.gas_price == 0 {
            cfg.disable_base_fee = true;
            block.basefee = 0;
        }
        let precompiles = state.precompiles(fork)?;
        Ok(Self { reader, store, state, block, cfg, precompiles, tx, viewer, unproven })
    }

    fn ask(&self, gas_limit: u64) -> Result<ExecutionResult, RpcError> {
        check_gas(self.reader)?;
        let tx = TxEnv { gas_limit, ..self.tx.clone() };
        let run = if self.reader.instance.is_confidential() { evm::run_confidential } else { evm::run };
        let outcome = run(self.overlay(), self.cfg.clone(), self.block.clone(), self.precompiles.clone(), tx);
        self.reader.spend_gas(meter::take().max(TRANSFER_GAS));
        if let Some(from) = self.unproven
            && (evm::has_seen_zero_sender() || !self.tx.value.is_zero())
        {
            return Err(RpcError::unauthorized(format!(
                "the call depends on its sender, and {from} is not proven; log in with synod_login, sign the query, or omit `from`"
            )));
        }
        outcome.map(|outcome| outcome.result).map_err(|error| self.refused(error))
    }

    fn succeeds(&self, gas_limit: u64) -> Result<bool, RpcError> {
        match self.ask(gas_limit) {
            Ok(result) => Ok(result.is_success()),
            Err(error) if error.message.starts_with("intrinsic gas too low") => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn is_plain_transfer(&self) -> Result<bool, StateError> {
        let TxKind::Call(to) = self.tx.kind else { return Ok(false) };
        let precompile = to.as_slice()[..18].iter().all(|byte| *byte == 0);
        let code = if self.state.contains(to) {
            true
        } else {
            self.store.account(to)?.is_some_and(|account| account.code_hash.is_some())
        };
        Ok(self.tx.data.is_empty()
            && self.tx.access_list.0.is_empty()
            && self.tx.authorization_list.is_empty()
            && !precompile
            && !code)
    }

    fn overlay(&self) -> impl Database<Error = StateError> + '_ {
        Overlay { store: &self.store, overrides: &self.state, viewer: self.viewer }
    }

    fn refused(&self, error: RunError) -> RpcError {
        let facts = Facts { gas_limit: self.tx.gas_limit, chain_id: self.tx.chain_id, input_size: self.tx.data.len() };
        match error {
            RunError::Transaction(invalid) => {
                RpcError::server(describe(&invalid, self.reader.instance, self.tx.caller, &facts))
            }
            RunError::Database(error) => error.into(),
            other => RpcError::server(other.to_string()),
        }
    }
}

fn check_gas<L: Lookup>(reader: &Reader<'_, L>) -> Result<(), RpcError> {
    if reader.gas_left.get() > 0 {
        return Ok(());
    }
    Err(RpcError::limit("the calls of this batch use too much gas together, send fewer"))
}

/// Refuses a call in an old state, where a revoked reader would still have access, and a mended contract its defect.
fn check_recent<L: Lookup>(reader: &Reader<'_, L>, id: BlockId) -> Result<(), RpcError> {
    if reader.seconds_since_replaced(reader.number(id)?)? <= STATE_AGE_SECONDS_MAX {
        return Ok(());
    }
    Err(RpcError::unauthorized(format!(
        "on a confidential network, calls use a state of the last {STATE_AGE_SECONDS_MAX} seconds; use the block \"latest\""
    )))
}

/// How long a replaced state serves confidential calls: wallets name the block that they have polled last, every 20 s.
const STATE_AGE_SECONDS_MAX: u64 = 30;

impl CallObject {
    /// The viewer of the batch, with the account that has signed the query if there is one.
    fn viewer<L: Lookup>(&self, reader: &Reader<'_, L>) -> Result<Viewer, RpcError> {
        let Some(auth) = &self.auth else { return reader.viewer() };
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
    fn sender(&self, viewer: Viewer) -> Result<(Address, Option<Address>), RpcError> {
        // Some tools send the zero address when the user has named no sender.
        let Some(AddressParam(from)) = self.from.filter(|from| !from.0.is_zero()) else {
            return Ok((viewer.account.unwrap_or_default(), None));
        };
        match viewer.account {
            account if viewer.sees_all || account == Some(from) => Ok((from, None)),
            Some(account) => Err(RpcError::unauthorized(format!("`from` is {from}, but the login is for {account}"))),
            None => Ok((Address::ZERO, Some(from))),
        }
    }

    fn tx_env(self, instance: &Instance, sender: Address, gas_max: u64) -> Result<TxEnv, RpcError> {
        let chain_id = instance.chain_id;
        if let Some(Quantity64(asked)) = self.chain_id
            && asked != chain_id
        {
            return Err(RpcError::server(format!("chainId does not match node's (have={asked}, want={chain_id})")));
        }
        let (fee, tip) = self.fees()?;
        let (fee, tip) = if instance.is_live() { (0, None) } else { (fee, tip) };
        let gas_limit = self.gas.map_or(gas_max, |Quantity64(gas)| gas.min(gas_max));
        let access_list = self.access_list.map(|entries| AccessList(entries.into_iter().map(Into::into).collect()));
        let (to, data) = (self.to.map(|AddressParam(to)| to), input(self.data, self.input)?);
        let authorizations = authorizations::recovered(self.authorization_list.unwrap_or_default(), gas_limit)?;
        Ok(TxEnv {
            tx_type: match (tip, &access_list) {
                _ if !authorizations.is_empty() => EIP7702,
                (Some(_), _) => EIP1559,
                (None, list) => u8::from(list.is_some()),
            },
            caller: sender,
            gas_limit,
            gas_price: fee,
            kind: to.map_or(TxKind::Create, TxKind::Call),
            value: self.value.map_or(U256::ZERO, |Quantity(value)| value),
            data,
            nonce: 0,
            chain_id: Some(chain_id),
            access_list: access_list.unwrap_or_default(),
            gas_priority_fee: tip.or_else(|| (!authorizations.is_empty()).then_some(0)),
            blob_hashes: Vec::new(),
            max_fee_per_blob_gas: 0,
            authorization_list: authorizations,
        })
    }

    /// The maximum fee per gas in wei, and the priority fee if there is one.
    fn fees(&self) -> Result<(u128, Option<u128>), RpcError> {
        let wei = |fee: &Option<Quantity128>| fee.as_ref().map(|Quantity128(wei)| *wei);
        match (wei(&self.gas_price), wei(&self.max_fee_per_gas), wei(&self.max_priority_fee_per_gas)) {
            (price, None, None) => Ok((price.unwrap_or_default(), None)),
            (Some(_), ..) => {
                Err(RpcError::server("both gasPrice and (maxFeePerGas or maxPriorityFeePerGas) specified"))
            }
            (None, fee, tip) if tip > fee => Err(RpcError::server(TIP_ABOVE_FEE)),
            (None, fee, tip) => Ok((fee.unwrap_or_default(), Some(tip.unwrap_or_default()))),
        }
    }
}

/// The type of a transaction with a maximum fee and a priority fee.
const EIP1559: u8 = 2;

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
