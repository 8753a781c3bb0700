//! `eth_call` and `eth_createAccessList`: simulated transactions.
//!
//! On a confidential instance, contracts protect their views with `msg.sender`, so a caller must prove its `from`. Tools
//! also send `from` without any proof. Such a call runs from an [address without a key](super::viewer::Viewer::default_sender),
//! and is refused if a contract looks at the sender.

use alloy_consensus::TxType;
use alloy_eips::eip2930::AccessList;
use alloy_primitives::Bytes;
use revm::context::result::ExecutionResult;
use revm::primitives::hardfork::SpecId;
use revm_inspectors::access_list::AccessListInspector;

use super::call_object::CallObject;
use super::error::RpcError;
use super::multicall::KeepSender;
use super::named_block::{self, BatchCaller, Prepared};
use super::overrides::Overrides;
use super::params::{BlockId, Quantity64};
use super::reader::Reader;
use super::simulation::{Simulation, call_gas_max, output};
use super::{blind, refusals};

/// `eth_call`: the output of the call.
pub(crate) fn call(
    reader: &Reader<'_>,
    object: CallObject,
    block: BlockId,
    overrides: Overrides,
) -> Result<Bytes, RpcError> {
    let called = named_block::prepare(reader, object, block, overrides, BatchCaller::Sender).and_then(run);
    called.map_err(|error| refusals::explain(reader, error))
}

fn run(Prepared { mut simulation, result }: Prepared<'_>) -> Result<Bytes, RpcError> {
    if let Some(result) = result {
        simulation.check_balances()?;
        return output(result);
    }
    if !simulation.scratch.is_blind {
        let mut keep_sender = KeepSender::of(&simulation)?;
        let result =
            if keep_sender.is_enabled { simulation.view(Some(&mut keep_sender))? } else { simulation.view(None)? };
        if !simulation.has_refused_preview.get() {
            simulation.check_balances()?;
            return output(result);
        }
        simulation.scratch.is_blind = true;
    }
    let result = blind::view(&simulation)?;
    simulation.check_balances()?;
    output(result)
}

/// `eth_createAccessList`: the accounts and slots that the call uses, and its result with that list.
pub(super) fn create_access_list(
    reader: &Reader<'_>,
    object: CallObject,
    block: BlockId,
    overrides: Overrides,
) -> Result<(AccessList, ExecutionResult), RpcError> {
    let nonce = object.nonce;
    let mut simulation = Simulation::new(reader, object, block, overrides, call_gas_max(reader.instance))?;
    // The nonce decides the address of a new contract.
    if let Some(Quantity64(nonce)) = nonce {
        simulation.scratch.change(simulation.tx.caller)?.info.nonce = nonce;
    }
    // The list changes the gas, which may change the path. Each round uses gas of the batch, so this ends.
    loop {
        let mut inspector = AccessListInspector::new(simulation.tx.access_list.clone());
        let result = simulation.inspect(&mut inspector)?.result;
        let list = inspector.into_access_list();
        if list == simulation.tx.access_list || !simulation.cfg.spec.is_enabled_in(SpecId::BERLIN) {
            return Ok((list, result));
        }
        simulation.tx.access_list = list;
        simulation.tx.tx_type = simulation.tx.tx_type.max(TxType::Eip2930 as u8);
    }
}
