//! The names of a contract's functions, and the layout of its events. Code contains only their hashes.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{B256, Selector};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::target::Target;
use crate::access_rules::signature::Signature;
use crate::formats::abi;
use crate::rpc::error::RpcError;
use crate::rpc::reader::Reader;

/// The longest ABI in the request of a check, in bytes: ten times that of an ERC-3643 token.
const ABI_BYTES_MAX: usize = 256 << 10;

/// The work of parsing and hashing one byte of an ABI, as gas.
const ABI_BYTE_GAS: u64 = 50;

/// The remedy for what the code does not show.
pub(super) const ABI_HINT: &str = "pass the contract's ABI, with --abi or the option abi";

/// Functions of common standards that the presets leave to readers.
const STANDARD_FUNCTIONS: [&str; 10] = [
    "totalSupply()",
    "balanceOf(address)",
    "ownerOf(uint256)",
    "getApproved(uint256)",
    "owner()",
    "paused()",
    "nonces(address)",
    "delegates(address)",
    "burn(uint256)",
    "withdraw(uint256)",
];

/// What the standards, the rules and the ABI say about a contract.
pub(super) struct Interface {
    functions: BTreeMap<Selector, String>,
    /// The functions of the ABI.
    pub(super) declared: BTreeSet<Selector>,
    /// The events of the ABI, by their first topic.
    pub(super) events: BTreeMap<B256, Signature>,
}

/// An entry of an ABI, or one of its parameters.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Item {
    #[serde(rename = "type")]
    kind: String,
    name: String,
    #[serde(alias = "components")]
    inputs: Vec<Item>,
    indexed: bool,
}

impl Interface {
    pub(super) fn new(reader: &Reader<'_>, abi: Option<&RawValue>) -> Result<Self, RpcError> {
        let functions = STANDARD_FUNCTIONS.map(|signature| (abi::selector(signature), signature.to_owned()));
        let mut interface = Self { functions: functions.into(), declared: BTreeSet::new(), events: BTreeMap::new() };
        let Some(json) = abi.map(RawValue::get) else { return Ok(interface) };
        if json.len() > ABI_BYTES_MAX {
            return Err(RpcError::invalid_params(format!("an ABI has at most {ABI_BYTES_MAX} bytes")));
        }
        reader.spend_gas(ABI_BYTE_GAS * json.len() as u64);
        let items: Vec<Item> = serde_json::from_str(json).map_err(|_| {
            RpcError::invalid_params("an ABI is a list of functions and events, as a compiler writes it")
        })?;
        for item in items {
            // Rules cannot name what does not parse, such as a parameter of a fixed-point type.
            let Ok(signature) = Signature::parse(&format!("{}{}", item.name, item.parameters())) else { continue };
            let hash = signature.hash();
            if item.kind == "event" {
                interface.events.insert(hash, signature);
            } else if item.kind == "function" {
                let selector = Selector::from_slice(&hash[..4]);
                interface.functions.insert(selector, signature.to_string());
                interface.declared.insert(selector);
            }
        }
        Ok(interface)
    }

    pub(super) fn add_functions(&mut self, target: &Target) {
        let named = target.functions.iter().map(|function| (function.subject.selector(), function.signature.clone()));
        self.functions.extend(named);
    }

    /// The signature of a function, or else its selector.
    pub(super) fn name(&self, selector: Selector) -> String {
        self.functions.get(&selector).cloned().unwrap_or_else(|| format!("the function {selector}"))
    }

    pub(super) fn knows(&self, selector: Selector) -> bool {
        self.functions.contains_key(&selector)
    }
}

impl Item {
    /// The parameters as a signature has them. The parser of JSON limits the depth of this recursion.
    fn parameters(&self) -> String {
        let describe = |parameter: &Self| {
            let kind = match parameter.kind.strip_prefix("tuple") {
                Some(dimensions) => parameter.parameters() + dimensions,
                None => parameter.kind.clone(),
            };
            let mark = if parameter.indexed { " indexed" } else { "" };
            format!("{kind}{mark} {}", parameter.name)
        };
        format!("({})", self.inputs.iter().map(describe).collect::<Vec<_>>().join(","))
    }
}
