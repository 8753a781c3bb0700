//! Access rules in words.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use synod_evm::access_rules::{EVERYONE, Entry, Rules};

use super::node::{Actors, HIDDEN_VIEWS, NONE, Protection};

/// What `synod contract show` prints.
pub fn protection(address: Address, protection: &Protection, actors: &Actors) -> String {
    let mut text = format!("contract   {address}\n");
    if let Some(hash) = protection.code_hash {
        text += &format!("code hash  {hash}\n");
    }
    text += &format!("manager    {}\n", manager(address, &protection.manager, actors));
    let source = match (protection.source.as_deref(), protection.pinned) {
        (None, _) => "none",
        (Some("code"), _) => "set by members for this code hash",
        (Some(HIDDEN_VIEWS), _) => {
            "none since its deployment: it takes all transactions, but hides its views and events"
        }
        (Some(_), true) => "set by members; the manager cannot change them",
        (Some("deployment"), false) => "closed since its deployment; synod contract protect admits others",
        (Some(_), false) => "set for this contract",
    };
    text += &format!("rules      {source}\n");
    if protection.creates_public_contracts {
        text += "creates    public contracts\n";
    }
    text += "\n";
    if let Some(in_force) = protection.rules.as_ref().filter(|_| !hides_only_views(protection)) {
        text += &rules(in_force, actors);
        text += "\n";
    }
    text + &what_a_rival_sees(protection)
}

/// The readers, and the entries by who may use them.
pub fn rules(rules: &Rules, actors: &Actors) -> String {
    let readers: Vec<_> = rules.readers.iter().map(|reader| actors.with_names(reader)).collect();
    let mut text = list("Readers may call and read everything:", &readers);
    let (open, restricted) = split(&rules.functions, actors);
    text += &list("Everyone may call:", &open);
    text += &list("Only readers and the named accounts may call:", &restricted);
    let (open, restricted) = split(&rules.events, actors);
    text += &list("Everyone reads:", &open);
    text += &list("Only readers and the named accounts read:", &restricted);
    text + "All other functions and events are only for readers, and for the contract itself.\n"
}

/// The manager of `contract`, as `access_getRules` names it.
pub fn manager(contract: Address, manager: &str, actors: &Actors) -> String {
    if manager == NONE {
        return "none, so only a vote changes the rules".into();
    }
    if manager.parse::<Address>().is_ok_and(|account| account == contract) {
        return "the contract itself".into();
    }
    actors.with_names(manager)
}

fn hides_only_views(protection: &Protection) -> bool {
    protection.source.as_deref() == Some(HIDDEN_VIEWS)
}

fn what_a_rival_sees(protection: &Protection) -> String {
    let mut seen = Vec::new();
    match &protection.rules {
        _ if !protection.enforced => seen.push("everything, including the storage: the policy is transparent"),
        _ if hides_only_views(protection) => {
            seen.push(
                "the results, errors and gas of all transactions, which it can simulate, and the errors of views",
            );
            seen.push("its own balances, and the events that name its own accounts");
        }
        None => {
            seen.push("the results of all functions, unless the contract checks its callers itself");
            seen.push(if protection.has_event_rule { "the events that canReadEvent allows it" } else { "all events" });
        }
        Some(rules) => {
            if rules.functions.values().any(is_open) {
                seen.push("the results, errors and gas of the functions that everyone may call");
            }
            if rules.events.values().any(is_open) {
                seen.push("the events that everyone reads");
            }
            seen.push("the calls and events that name its own accounts");
        }
    }
    if protection.enforced && !protection.constant_gas {
        seen.push("from the gas of its calls, which storage slots are empty");
    }
    seen.push("the code, the balance in ether, the manager and the rules");
    list("A rival sees:", &seen)
}

/// The lines of the entries that everyone may use, and of those that name some accounts.
fn split(entries: &BTreeMap<String, Entry>, actors: &Actors) -> (Vec<String>, Vec<String>) {
    let mut open = Vec::new();
    let mut restricted = Vec::new();
    for (signature, entry) in entries {
        let limits = entry.limits().map(|(name, accounts)| match &accounts[..] {
            [] => format!("; no value of {name} is allowed"),
            accounts => format!("; {name} must be {}", accounts.join(" or ")),
        });
        let limits: String = limits.collect();
        match entry.allowed() {
            _ if is_open(entry) => open.push(format!("{signature}{limits}")),
            [] if limits.is_empty() => {}
            [] => restricted.push(format!("{signature}: only readers{limits}")),
            allowed => restricted.push(format!("{signature}: {}{limits}", actors.with_names(&allowed.join(", ")))),
        }
    }
    (open, restricted)
}

fn is_open(entry: &Entry) -> bool {
    entry.allowed().iter().any(|word| word == EVERYONE)
}

fn list(heading: &str, lines: &[impl AsRef<str>]) -> String {
    if lines.is_empty() {
        return String::new();
    }
    lines.iter().fold(format!("{heading}\n"), |text, line| text + "  " + line.as_ref() + "\n")
}
