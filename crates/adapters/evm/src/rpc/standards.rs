//! Recognises the standard that a contract follows, also behind a proxy.
//!
//! A selector in the code does not suffice, because a contract that calls a token contains that token's selectors too. So the
//! standard's views must also answer. They are asked only about an invented account.

use alloy_primitives::{Address, Bytes};

use super::error::RpcError;
use super::reader::Reader;
use super::simulation::Simulation;
use super::trial::RIVAL;
use super::upgrades::functions_in_code;
use crate::access_rules::Rules;
use crate::formats::abi;

/// What all contracts of a standard have.
struct Standard {
    preset: &'static str,
    /// A function that the code must contain.
    action: &'static str,
    /// Each takes at most two words, and returns one.
    views: [&'static str; 2],
}

/// The first match counts. An ERC-3643 token is also an ERC-20.
const STANDARDS: [Standard; 5] = [
    Standard {
        preset: "erc3643",
        action: "batchTransfer(address[],uint256[])",
        views: ["balanceOf(address)", "identityRegistry()"],
    },
    Standard {
        preset: "erc20",
        action: "transfer(address,uint256)",
        views: ["balanceOf(address)", "allowance(address,address)"],
    },
    Standard {
        preset: "erc721",
        action: "safeTransferFrom(address,address,uint256)",
        views: ["balanceOf(address)", "isApprovedForAll(address,address)"],
    },
    Standard {
        preset: "erc1155",
        action: "safeTransferFrom(address,address,uint256,uint256,bytes)",
        views: ["balanceOf(address,uint256)", "isApprovedForAll(address,address)"],
    },
    Standard { preset: "safe", action: "approveHash(bytes32)", views: ["getThreshold()", "nonce()"] },
];

/// The preset for the standard of `contract`. `None` if it follows none, or if `rules` are a table of their own for that standard,
/// to which a preset would add rights.
pub(super) fn preset_for(reader: &Reader<'_>, contract: Address, rules: &Rules) -> Result<Option<String>, RpcError> {
    let actions = functions_in_code(reader, contract, &STANDARDS.map(|standard| standard.action))?;
    for Standard { preset, action, views: [first, second] } in STANDARDS {
        if actions.contains(action) && answers(reader, contract, first)? && answers(reader, contract, second)? {
            let has_own_table =
                rules.own_subjects()?.iter().any(|(_, subject)| subject.selector() == abi::selector(first));
            return Ok((!has_own_table).then(|| preset.to_owned()));
        }
    }
    Ok(None)
}

/// Whether `view` returns one word to an account that asks about itself.
fn answers(reader: &Reader<'_>, contract: Address, view: &str) -> Result<bool, RpcError> {
    let account = RIVAL.into_word();
    let input = Bytes::from([&abi::selector(view)[..], &account[..], &account[..]].concat());
    let mut simulation = Simulation::examination(reader, contract, input)?;
    simulation.tx.caller = RIVAL;
    let result = simulation.view(None)?;
    Ok(result.is_success() && result.output().is_some_and(|output| output.len() == account.len()))
}
