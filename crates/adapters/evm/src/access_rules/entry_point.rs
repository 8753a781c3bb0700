//! Recognises ERC-4337's EntryPoint by its code.
//!
//! Smart accounts obey their EntryPoint, and it lets anybody preview a call in its name: `simulateHandleOp` in version 0.6, and
//! `delegateAndRevert` later. Without rules, every actor could therefore read whatever such an account may read.
//!
//! A list of code hashes would not do. The code contains addresses and the chain ID, and teams compile it themselves. Nor may the
//! recognition wait for the end of the creating transaction: many accounts trust a fixed address, at which a rival could deploy the
//! EntryPoint within a simulation.

use std::ops::RangeInclusive;
use std::sync::LazyLock;

use alloy_primitives::{Selector, keccak256};
use memchr::memmem::Finder;

use crate::formats::abi::selector;
use crate::formats::opcodes::{before_data, can_create};

/// Whether `code` handles user operations and reports them. Validators repeat this, so it changes only with a revision.
pub(crate) fn is_entry_point(code: &[u8]) -> bool {
    static EVENT: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(&keccak256(OPERATION_EVENT)).into_owned());
    if !CODE_BYTES.contains(&code.len()) || EVENT.find(code).is_none() {
        return false;
    }
    HANDLE_OPERATIONS.iter().any(|function| memchr::memmem::find(code, selector(function).as_slice()).is_some())
}

/// Whether a call with this `input` lets an EntryPoint run the operations of users.
pub(crate) fn handles_operations(input: &[u8]) -> bool {
    static SELECTORS: LazyLock<Vec<Selector>> =
        LazyLock::new(|| HANDLE_OPERATIONS.into_iter().chain(HANDLE_AGGREGATED_OPERATIONS).map(selector).collect());
    input.first_chunk().is_some_and(|first| SELECTORS.contains(&Selector::new(*first)))
}

/// Whether `code` is that of a smart account, or contains it.
pub(crate) fn has_account_code(code: &[u8]) -> bool {
    ACCOUNT_VALIDATIONS.iter().any(|function| memchr::memmem::find(code, selector(function).as_slice()).is_some())
}

/// Whether `code` is that of a smart account, and not that of a factory which only contains it.
pub(crate) fn is_account_code(code: &[u8]) -> bool {
    let instructions = before_data(code);
    // Vyper may keep its selectors among the data.
    has_account_code(if can_create(instructions) { instructions } else { code })
}

const OPERATION_EVENT: &str = "UserOperationEvent(bytes32,address,address,uint256,bool,uint256,uint256)";

/// The function of version 0.6, and that of later versions.
const HANDLE_OPERATIONS: [&str; 2] = [
    "handleOps((address,uint256,bytes,bytes,uint256,uint256,uint256,uint256,uint256,bytes,bytes)[],address)",
    "handleOps((address,uint256,bytes,bytes,bytes32,uint256,bytes32,bytes,bytes)[],address)",
];

/// The same with aggregated signatures.
const HANDLE_AGGREGATED_OPERATIONS: [&str; 2] = [
    "handleAggregatedOps(((address,uint256,bytes,bytes,uint256,uint256,uint256,uint256,uint256,bytes,bytes)[],address,bytes)[],address)",
    "handleAggregatedOps(((address,uint256,bytes,bytes,bytes32,uint256,bytes32,bytes,bytes)[],address,bytes)[],address)",
];

/// How an EntryPoint asks an account about an operation, in version 0.6 and in later ones.
pub(crate) const ACCOUNT_VALIDATIONS: [&str; 2] = [
    "validateUserOp((address,uint256,bytes,bytes,uint256,uint256,uint256,uint256,uint256,bytes,bytes),bytes32,uint256)",
    "validateUserOp((address,uint256,bytes,bytes,bytes32,uint256,bytes32,bytes,bytes),bytes32,uint256)",
];

/// How it asks a paymaster.
pub(crate) const PAYMASTER_VALIDATIONS: [&str; 2] = [
    "validatePaymasterUserOp((address,uint256,bytes,bytes,uint256,uint256,uint256,uint256,uint256,bytes,bytes),bytes32,uint256)",
    "validatePaymasterUserOp((address,uint256,bytes,bytes,bytes32,uint256,bytes32,bytes,bytes),bytes32,uint256)",
];

/// Published builds have 16 to 24 KB. With these bounds, an ordinary token needs no search, and no search takes long.
const CODE_BYTES: RangeInclusive<usize> = (8 << 10)..=(48 << 10);
