//! Finds the actors that calls of the registry of access rules name, in transactions, estimates and calls.
//!
//! An encoder has no connection, so it cannot tell a pasted private key from the ID of an actor. The gateway is the last place that can keep
//! such a key from the nodes. It searches the text of a request, and so also finds a call that a Safe or a batch carries.

use alloy_primitives::{Address, B256, U256, hex, keccak256};
use serde_json::Value;
use synod_describe::pasted_keys::{LooksLikeKey, NamedIds};
use synod_evm::access_rules::RULES_BYTES_MAX;
use synod_types::ActorId;

/// The digits of the registry's address. Each request that reaches it contains them.
const REGISTRY: &str = "0000000000000000000000000000000000005052";

/// The most calls of one function of the registry in a request to a gateway. They may overlap, and each may have 32 KiB of rules.
const REGISTRY_CALLS_MAX: usize = 10_000;

/// The instruction with which a contract's code pushes a selector, in hexadecimal.
const PUSH4: &str = "63";

/// What follows a selector that is an argument of the type `bytes4`.
const SELECTOR_PADDING: &str = "00000000000000000000000000000000000000000000000000000000";

/// Why the calls of a request cannot be sent.
pub(super) enum Unchecked {
    LooksLikeKey,
    TooMany,
    TooManyValues,
}

/// Whether `body` may contain a call of the registry.
pub(super) fn is_mentioned(body: &[u8]) -> bool {
    str::from_utf8(body).is_ok_and(|text| text.contains(REGISTRY))
}

/// Adds the IDs that calls of the registry in `body` name as a manager or a reader.
pub(super) fn add_named_ids(body: &[u8], named: &mut NamedIds) -> Result<(), Unchecked> {
    if !is_mentioned(body) {
        return Ok(());
    }
    let text = String::from_utf8_lossy(body).to_ascii_lowercase();
    named.0.extend(arguments_of(&text, "setManager(address,bytes32)", begins_call)?.into_iter().filter_map(manager));
    named.0.extend(arguments_of(&text, "setReader(bytes32,uint64)", begins_call)?.into_iter().filter_map(reader));
    for rules in arguments_of(&text, "setRules(address,string)", |_, _| true)?.into_iter().filter_map(rules) {
        named.add(&rules)?;
    }
    Ok(())
}

/// A selector can also be a constant in code, or an argument of another call. Its neighbours would then pass for an account and an ID.
fn begins_call(before: &str, after: &str) -> bool {
    !before.ends_with(PUSH4) && !after.starts_with(SELECTOR_PADDING)
}

/// The text after each occurrence of the selector of `function`, if `begins_call` accepts the texts before and after it.
fn arguments_of<'t>(
    text: &'t str,
    function: &str,
    begins_call: impl Fn(&str, &str) -> bool,
) -> Result<Vec<&'t str>, Unchecked> {
    let selector = hex::encode(&keccak256(function)[..4]);
    let places = text.match_indices(&selector).map(|(start, _)| (&text[..start], &text[start + selector.len()..]));
    let calls = places.filter(|(before, after)| begins_call(before, after)).map(|(_, after)| after);
    let calls: Vec<_> = calls.take(REGISTRY_CALLS_MAX + 1).collect();
    if calls.len() > REGISTRY_CALLS_MAX {
        return Err(Unchecked::TooMany);
    }
    Ok(calls)
}

impl From<LooksLikeKey> for Unchecked {
    fn from(_: LooksLikeKey) -> Self {
        Self::LooksLikeKey
    }
}

fn manager(arguments: &str) -> Option<ActorId> {
    if !is_address(word(arguments, 0)?) {
        return None;
    }
    actor(word(arguments, 1)?)
}

/// An account must be able to remove any reader that it has named, so the expiry zero needs no check.
fn reader(arguments: &str) -> Option<ActorId> {
    if number(arguments, 1)? == 0 {
        return None;
    }
    actor(word(arguments, 0)?)
}

/// The rules follow the two words of the head, and their length.
fn rules(arguments: &str) -> Option<Value> {
    if !is_address(word(arguments, 0)?) || number(arguments, 1)? != 64 {
        return None;
    }
    let size = usize::try_from(number(arguments, 2)?).ok().filter(|size| *size <= RULES_BYTES_MAX)?;
    let digits = arguments.get(3 * WORD_DIGITS..)?.get(..2 * size)?;
    serde_json::from_slice(&hex::decode(digits).ok()?).ok()
}

fn actor(principal: B256) -> Option<ActorId> {
    (!is_address(principal)).then_some(ActorId(principal.0))
}

fn is_address(word: B256) -> bool {
    Address::from_word(word).into_word() == word
}

fn number(arguments: &str, index: usize) -> Option<u64> {
    U256::from_be_bytes(word(arguments, index)?.0).try_into().ok()
}

fn word(arguments: &str, index: usize) -> Option<B256> {
    arguments.get(index * WORD_DIGITS..)?.get(..WORD_DIGITS)?.parse().ok()
}

const WORD_DIGITS: usize = 64;
