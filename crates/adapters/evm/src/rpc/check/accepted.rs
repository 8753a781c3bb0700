//! The disclosures that the presets accept by name. The manual lists them under "What remains visible".
//!
//! Each entry is narrow. For example, the preset `erc721` accepts that a transfer shows whether a token exists, but not who owns it.

use alloy_primitives::Selector;

use super::recorder::Read;
use super::secrets::Field;
use super::target::{Function, Target};
use crate::access_rules::table::Subject;
use crate::formats::abi;

/// A hidden field on which a function depends.
pub(super) struct Disclosure<'d> {
    pub(super) function: &'d Function,
    pub(super) read: &'d Read,
    pub(super) field: &'d Field,
    /// Whether the rival can only tell zero from the other values.
    pub(super) is_emptiness: bool,
}

struct Accepted {
    presets: &'static [&'static str],
    /// The names of the functions that may show it. An empty list stands for all.
    functions: &'static [&'static str],
    storage: Storage,
    reason: &'static str,
}

enum Storage {
    /// What this view returns.
    Value(&'static str),
    /// Whether this view returns anything.
    Emptiness(&'static str),
    /// That of other contracts, which the token calls with one of these functions.
    Behind(&'static [&'static str]),
    /// Any of the checked contract.
    Own,
}

const ACCEPTED: [Accepted; 9] = [
    Accepted {
        presets: &["erc20", "erc721", "erc1155", "erc3643"],
        functions: &[],
        storage: Storage::Value("paused()"),
        reason: "every holder notices whether a token is paused",
    },
    Accepted {
        presets: &["erc20"],
        functions: &["nonces", "permit"],
        storage: Storage::Value("nonces(address)"),
        reason: "the preset shows how many permits an account has used, because relayers need that",
    },
    Accepted {
        presets: &["erc20"],
        functions: &[
            "deposit",
            "mint",
            "withdraw",
            "redeem",
            "previewDeposit",
            "previewMint",
            "previewWithdraw",
            "previewRedeem",
            "convertToAssets",
            "convertToShares",
        ],
        storage: Storage::Value("totalSupply()"),
        reason: "the price of a vault's shares depends on their total, and every depositor sees that price",
    },
    Accepted {
        presets: &["erc721"],
        functions: &[],
        storage: Storage::Emptiness("ownerOf(uint256)"),
        reason: "the preset shows whether a token exists, but not who owns it",
    },
    Accepted {
        presets: &["erc3643"],
        functions: &["transfer", "transferFrom", "batchTransfer"],
        storage: Storage::Value("isFrozen(address)"),
        reason: "a payer learns whether its payee is frozen",
    },
    Accepted {
        presets: &["erc3643"],
        functions: &["transfer", "transferFrom", "batchTransfer"],
        storage: Storage::Behind(&[
            "isVerified(address)",
            "canTransfer(address,address,uint256)",
            "transferred(address,address,uint256)",
        ]),
        reason: "a payer learns whether its payee is eligible, and what a compliance limit implies about its balance",
    },
    Accepted {
        presets: &["safe"],
        functions: &[],
        storage: Storage::Value("isOwner(address)"),
        reason: "the preset shows a Safe's owners",
    },
    Accepted {
        presets: &["safe"],
        functions: &["approvedHashes"],
        storage: Storage::Own,
        reason: "the preset shows whether an owner has approved a given hash",
    },
    Accepted {
        presets: &["entry_point"],
        functions: &[
            "balanceOf",
            "deposits",
            "getDepositInfo",
            "depositTo",
            "getNonce",
            "nonceSequenceNumber",
            "handleOps",
            "handleAggregatedOps",
        ],
        storage: Storage::Own,
        reason: "the preset shows the deposits, stakes and nonces of accounts, because bundlers need them",
    },
];

/// The reason with which the target's preset or its entries accept `disclosure`.
pub(super) fn reason(target: &Target, disclosure: &Disclosure<'_>) -> Option<&'static str> {
    let callers = &disclosure.function.listed_callers;
    let is_granted = |view: &Selector| target.lists(Subject::Function(view.0), callers);
    if !callers.is_empty() && disclosure.field.closed_views.iter().any(is_granted) {
        return Some("the rules list these callers for a view that returns it");
    }
    by_preset(target, disclosure)
}

/// The reason with which the target's preset accepts that a function calls contracts which the asker may not read.
pub(super) fn unreadable_callees(target: &Target) -> Option<&'static str> {
    let calls_for_its_users = matches!(target.preset.as_deref(), Some("safe" | "entry_point"));
    calls_for_its_users.then_some("Safes and EntryPoints call the handlers and accounts that their users choose")
}

fn by_preset(target: &Target, disclosure: &Disclosure<'_>) -> Option<&'static str> {
    let preset = target.preset.as_deref()?;
    let Disclosure { function, read, field, is_emptiness } = *disclosure;
    let is_among =
        |via: Selector, signatures: &[&str]| signatures.iter().any(|signature| abi::selector(signature) == via);
    let covers = |accepted: &&Accepted| match accepted.storage {
        Storage::Value(view) => field.has_view(view),
        Storage::Emptiness(view) => is_emptiness && field.has_view(view),
        Storage::Behind(functions) => read.via.is_some_and(|via| is_among(via, functions)),
        Storage::Own => read.slot.contract == target.address,
    };
    ACCEPTED
        .iter()
        .filter(|accepted| accepted.presets.contains(&preset))
        .filter(|accepted| accepted.functions.is_empty() || accepted.functions.contains(&function.name()))
        .find(covers)
        .map(|accepted| accepted.reason)
}
