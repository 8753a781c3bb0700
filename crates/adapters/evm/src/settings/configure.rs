//! Changes of the settings: new instances, other limits, a later fork, the policy, permissions, and access rules.

use std::collections::BTreeMap;

use synod_kv::{Lookup, Tx};

use super::{LiveInstance, Settings, note_ether};
use crate::access::setup;
use crate::access_rules::settings::AccessSettings;
use crate::formats::instance::{Instance, Policy};
use crate::live::sources;
use crate::meter::Meter;
use crate::state::code_cache::CodeCache;
use crate::state::maps::Maps;
use crate::state::store::{self, Store, put_instance};

/// Changes the settings from `old` to `new`. An error lists all reasons.
///
/// Existing blocks keep their rules. A new fork takes effect with the next block.
pub(crate) fn configure(tx: &mut Tx<'_>, old: &[u8], new: &[u8]) -> Result<(), String> {
    let old = Settings::parse(old).map_err(|why| format!("the settings in force cannot be read: {why}"))?;
    let new = Settings::parse(new)?;
    new.check_revision(tx)?;
    new.write_permissions(tx);
    let mut known: BTreeMap<_, _> = old.instances.into_iter().map(|live| (live.name.clone(), live)).collect();
    let mut reasons = Vec::new();
    for live in new.instances {
        let done = match known.remove(&live.name) {
            Some(before) => follow(tx, &before, &live, new.policy),
            None => live.create(tx, new.policy),
        };
        reasons.extend(done.err());
    }
    reasons
        .extend(known.into_keys().map(|name| format!("instance {name} is missing, but instances cannot be removed")));
    if reasons.is_empty() { Ok(()) } else { Err(reasons.join("; ")) }
}

/// Changes the mutable settings of an existing instance.
fn follow(tx: &mut Tx<'_>, before: &LiveInstance, after: &LiveInstance, policy: Policy) -> Result<(), String> {
    let name = &after.name;
    let changed: Vec<_> = after.beginning(before).collect();
    if !changed.is_empty() {
        return Err(format!("instance {name} already exists, so {} cannot change", changed.join(", ")));
    }
    let (old_fork, fork) = (before.fork()?, after.fork()?);
    if fork < old_fork {
        return Err(format!("instance {name} cannot go back from fork {} to {}", before.fork, after.fork));
    }
    let damaged = || format!("the records of instance {name} cannot be read");
    let instance = store::instance(&*tx, name).ok().flatten().filter(Instance::is_live).ok_or_else(damaged)?;
    let mut next = Instance { limits: after.limits()?, kind: after.kind(policy)?, ..instance.clone() };
    if fork > old_fork {
        let head = head(&*tx, &Maps::of(name, &instance)).ok_or_else(damaged)?;
        next.forks = next.forks.raised(head + 1, fork);
    }
    if next != instance {
        put_instance(tx, name, &next);
    }
    if after.has_ether() {
        note_ether(tx, name);
    }
    sources::install(tx, name)?;
    let silent = AccessSettings::default();
    setup::configure(
        tx,
        name,
        after.access.as_ref().unwrap_or(&silent),
        Some(before.access.as_ref().unwrap_or(&silent)),
    )
}

fn head(view: &impl Lookup, maps: &Maps) -> Option<u64> {
    Store { view, maps, codes: &CodeCache::default(), meter: &Meter::default(), before: None }.head().ok()?
}
