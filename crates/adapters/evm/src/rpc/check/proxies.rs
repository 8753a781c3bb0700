//! Finds out whether the checked contract is only the code of a proxy. Rules on such an implementation protect nothing.

use alloy_primitives::{Address, B256, U256, b256, keccak256};
use serde::Deserialize;
use serde_json::json;

use super::accounts::HOLDER;
use super::calls;
use super::report::{Finding, Kind, Report};
use super::runner::{Plants, Runner, Stop};
use super::target::Target;
use crate::access_rules::table::Principal;
use crate::formats::abi;
use crate::rpc::advice;
use crate::rpc::error::RpcError;
use crate::rpc::json::Json;
use crate::rpc::logs;
use crate::rpc::params::{AddressParam, BlockId};
use crate::rpc::reader::Reader;

/// The most recent blocks in which a check looks for the proxies of an implementation. No index of topics serves a confidential search.
const SEARCHED_BLOCKS_MAX: u64 = 256;

/// The slot in which a proxy of ERC-1967 has its implementation.
const IMPLEMENTATION_SLOT: B256 = b256!("360894a13ba1a3210667c828492db98dca3e2076cc3735a920a3ca505d382bbc");

/// The slot in which OpenZeppelin 5 has the initialised version. OpenZeppelin 4 has it in the first slot.
const INITIALIZABLE_SLOT: B256 = b256!("f0c57e16840df040f15088dc2f81fe391c3923bec73e23a9662efc9c229c6a00");

#[derive(Deserialize)]
struct Emitter {
    address: AddressParam,
}

pub(super) fn check(runner: &mut Runner<'_>, target: &Target, report: &mut Report) -> Result<(), Stop> {
    let is_marked = is_marked_as_implementation(runner)?;
    // The search comes last, because on a busy network it may use up what the batch may read.
    let emitters = match recent_upgrades(runner.reader, runner.contract) {
        Ok(emitters) => emitters,
        Err(error) if error.is_limit() => {
            // Other actors decide how large the blocks are, and must not be able to stop a deployment.
            let message = "the recent blocks are too large to search for proxies that use this contract";
            let finding = Finding::new(Kind::Incomplete, "proxies", message, "protect each proxy at its own address");
            report.add(finding, Some("a proxy has its own rules, on which these have no effect"));
            Vec::new()
        }
        Err(error) => return Err(error.into()),
    };
    let (message, hint) = match unprotected_proxy(runner, &emitters)? {
        Some(proxy) => (
            format!(
                "it is the implementation behind {proxy}, which is not protected; rules here do not apply to a proxy"
            ),
            format!("run synod contract protect on the proxy {proxy}, or on each proxy if that is a beacon"),
        ),
        None if is_marked => (
            "it is an implementation for proxies; rules here do not apply to a proxy".to_owned(),
            "run synod contract protect on the address of the proxy".to_owned(),
        ),
        None => return Ok(()),
    };
    target.add_general(Finding::new(Kind::Implementation, "the contract", message, hint), report);
    Ok(())
}

/// Whether the contract says that it serves proxies: by ERC-1822, or by disabling its own initialisers.
fn is_marked_as_implementation(runner: &mut Runner<'_>) -> Result<bool, Stop> {
    let run = runner.guess(HOLDER, &calls::with_words(abi::selector("proxiableUUID()"), &[]), &Plants::new())?;
    let is_proxy = run.trace.calls.iter().any(|call| call.is_delegated);
    if run.is_success && !is_proxy && run.output[..] == IMPLEMENTATION_SLOT[..] {
        return Ok(true);
    }
    let store = &runner.reader.store;
    if store.slot(runner.contract, INITIALIZABLE_SLOT.into())? == U256::from(u64::MAX) {
        return Ok(true);
    }
    // Any contract uses its first slot, so the code must also have the library's event.
    let event = keccak256("Initialized(uint8)");
    let has_event = memchr::memmem::find(&runner.code(runner.contract)?, event.as_slice()).is_some();
    Ok(has_event && store.slot(runner.contract, U256::ZERO)? == U256::from(u8::MAX))
}

/// The contracts that have named `implementation` in the event `Upgraded` of ERC-1967. This is the asker's own `eth_getLogs`.
fn recent_upgrades(reader: &Reader<'_>, implementation: Address) -> Result<Vec<Emitter>, RpcError> {
    let first = reader.store.head()?.unwrap_or_default().saturating_sub(SEARCHED_BLOCKS_MAX);
    // Only the tag also works if even the latest block is deleted.
    let first = if first <= reader.number(BlockId::Earliest)? { "earliest".to_owned() } else { format!("{first:#x}") };
    let topics = [keccak256("Upgraded(address)"), implementation.into_word()].map(|topic| topic.to_string());
    let filter = json!({"fromBlock": first, "topics": topics}).to_string();
    let mut found = Json::default();
    logs::get_logs(reader, &mut found, serde_json::from_str(&filter).expect("the filter is valid"))?;
    Ok(serde_json::from_str(&found.finish()).expect("each log has an address"))
}

/// Any contract can emit that event. So only one with the same manager counts: that manager can end the finding by protecting it.
fn unprotected_proxy(runner: &Runner<'_>, emitters: &[Emitter]) -> Result<Option<Address>, Stop> {
    let store = &runner.reader.store;
    let manager = store.records().management(runner.contract)?.manager;
    // Any actor can renounce its own contract, and no manager could then end the finding.
    if manager == Principal::NONE {
        return Ok(None);
    }
    for Emitter { address: AddressParam(proxy) } in emitters {
        if store.records().management(*proxy)?.manager == manager
            && advice::rules_of(runner.reader, *proxy)?.as_ref().is_none_or(advice::is_as_deployed)
        {
            return Ok(Some(*proxy));
        }
    }
    Ok(None)
}
