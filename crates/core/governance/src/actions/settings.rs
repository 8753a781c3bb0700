//! Settings of the network that are one optional value.
//!
//! `setting!` declares a setting's action, and how the constitution reads, writes and compares its value. A new setting also needs
//! a place in [`SETTINGS`], a tag in the registry of actions, its map, and a field in [`Constitution`] and in the parsed document.

use synod_kv::Tx;

use super::set_adapter::CUSTODY_ADAPTER;
use super::{Action, ActionContext, ActionHandler, ActionKind, SetBond, SetQuorums, SetRetention};
use crate::actions::reason::Reason;
use crate::constitution::Constitution;
use crate::context::Env;
use crate::document::{short, value};
use crate::entries::{Consequences, Epochs, Restart, Rules};
use crate::format::macros::record;
use crate::limits::{ELECTION_TIMEOUT_MS, LEASE_SECONDS_MIN, SEGMENT_BYTES, STATE_QUOTA_BYTES, TURN_SECONDS};
use crate::protocol::Feature;
use crate::tables::{
    BLOCK_INTERVAL, CONSEQUENCES, COSIGNING, ELECTION_TIMEOUT, EPOCHS, EXPIRY, HYBRID_KEYS, HYBRID_TLS, LEASE, RESTART,
    RULES, Read, SAMPLE_PERCENT, SEGMENT_SIZE, SHARE_THRESHOLD, SIGNED_REQUESTS, SPECULATION_GAS_MIN, STATE_QUOTA,
    TURN, Tables,
};

/// How one optional value of a [`Constitution`] is read, written and compared. The functions return `None` if it is unset.
pub(crate) struct Setting {
    /// The kind of action that changes it.
    pub kind: ActionKind,
    /// Copies the value from the tables to a constitution that has its nodes.
    pub read: fn(Tables<'_>, &mut Constitution) -> Read<()>,
    /// The action with which genesis writes the value.
    pub action: fn(&Constitution) -> Option<Action>,
    /// Its key in a document.
    pub key: &'static str,
    /// The comment that states its default there.
    pub comment: fn() -> String,
    /// The value in a document.
    pub toml: fn(&Constitution) -> Option<String>,
    /// Its name in the differences between two constitutions.
    pub name: &'static str,
    /// The value there.
    pub describe: fn(&Constitution) -> Option<String>,
}

/// All settings, in the paragraphs of a document. A paragraph has the comments of its settings, then their values. The text under a
/// released protocol never changes, so add new settings at the end.
pub(crate) const SETTINGS: &[&[Setting]] = &[
    &[SetBlocks::SETTING],
    &[SetEpochs::SETTING],
    &[SetLease::SETTING],
    &[SetProposalExpiry::SETTING],
    &[SetStateQuota::SETTING],
    &[SetShareThreshold::SETTING],
    &[SetRestart::SETTING],
    &[SetSample::SETTING],
    &[SetConsequences::SETTING],
    &[SetElectionTimeout::SETTING],
    &[QUORUMS],
    &[SetSpeculation::SETTING],
    &[SetCosigning::SETTING, SetSignedRequests::SETTING, BOND],
    &[SetTurn::SETTING],
    &[SetHybridKeys::SETTING, SetHybridTls::SETTING],
    &[SetSegmentSize::SETTING],
    &[SetBlockInterval::SETTING],
    &[RETENTION],
];

impl Setting {
    /// All settings, in the order of a document.
    pub fn all() -> impl Iterator<Item = &'static Self> {
        SETTINGS.iter().copied().flatten()
    }
}

/// Declares a [`Setting`], and the action that sets or removes the only entry of its map.
macro_rules! setting {
    (
        $(#[$meta:meta])*
        $name:ident { $field:ident: $type:ty } in $map:ident,
        constitution: $constitution_field:ident,
        key: $key:literal,
        comment: $comment:expr,
        difference: $what:literal, $describe:expr,
        summary_set: $set:expr,
        summary_removed: $removed:literal,
        $( check: $check:ident, )?
    ) => {
        record! {
            $(#[$meta])*
            pub struct $name {
                /// The new value.
                #[serde(default, skip_serializing_if = "Option::is_none")]
                pub $field: Option<$type>,
            }
        }

        impl $name {
            const SETTING: Setting = Setting {
                kind: ActionKind::$name,
                read: |tables, constitution| {
                    constitution.$constitution_field = $map.get(tables.0, &())?;
                    Ok(())
                },
                action: |constitution| {
                    let decided = constitution.$constitution_field?;
                    Some(Action::$name($name { $field: Some(decided) }))
                },
                key: $key,
                comment: || $comment,
                toml: |constitution| constitution.$constitution_field.as_ref().map(value),
                name: $what,
                describe: |constitution| {
                    let describe: fn(&$type) -> String = $describe;
                    constitution.$constitution_field.as_ref().map(describe)
                },
            };
        }

        impl ActionHandler for $name {
            fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
                if $map.get(context.tables.0, &())? == self.$field {
                    reasons.push(Reason::NothingChanges);
                }
                $( reasons.extend($check(self, context)?); )?
                Ok(())
            }

            fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
                $map.set(tx, &(), self.$field.as_ref());
                Ok(())
            }

            fn summary(&self, _kind: ActionKind) -> String {
                let set: fn(&$type) -> String = $set;
                self.$field.as_ref().map_or_else(|| $removed.into(), set)
            }
        }
    };
}

setting! {
    /// Sets the rules for blocks. Without a value, the default applies. Their ranges are checked after all actions of a
    /// proposal.
    SetBlocks { value: Rules } in RULES,
    constitution: rules,
    key: "blocks",
    comment: format!("blocks = {}", value(&Rules::default())),
    difference: "rules for blocks", short,
    summary_set: |rules| format!("set the rules for blocks: {}", short(rules)),
    summary_removed: "set the rules for blocks to the default",
}

setting! {
    /// Sets how long session keys are used and kept. Without a value, the default applies.
    SetEpochs { value: Epochs } in EPOCHS,
    constitution: epochs,
    key: "epochs",
    comment: format!("epochs = {}", value(&Epochs::default())),
    difference: "epochs", short,
    summary_set: |epochs| format!("set epochs: {}", short(epochs)),
    summary_removed: "set epochs to the default",
}

setting! {
    /// Sets how long a lease lasts: each node restarts and proves what it runs within this time. Without seconds, never.
    SetLease { seconds: u64 } in LEASE,
    constitution: lease_seconds,
    key: "lease_seconds",
    comment: "lease_seconds: none by default (each node restarts and proves what it runs within this time)".into(),
    difference: "nodes' lease", |seconds| format!("{seconds} s"),
    summary_set: |seconds| format!("set nodes' lease: {seconds} s"),
    summary_removed: "set nodes' lease: none (the default)",
    check: check_lease,
}

/// Refuses a lease that would suspend healthy nodes. The check of the whole constitution refuses 0.
fn check_lease(action: &SetLease, context: &ActionContext<'_>) -> Read<Option<Reason>> {
    let Some(value) = action.seconds else { return Ok(None) };
    if !context.tables.has(Feature::MinimumLease)? || !(1..LEASE_SECONDS_MIN).contains(&value) {
        return Ok(None);
    }
    Ok(Some(Reason::RuleOutOfRange { what: "lease_seconds", value, range: format!("at least {LEASE_SECONDS_MIN}") }))
}

setting! {
    /// Sets the default expiry of proposals. Without seconds, they stay open until they are decided.
    SetProposalExpiry { seconds: u64 } in EXPIRY,
    constitution: proposal_expiry_seconds,
    key: "proposal_expiry_seconds",
    comment: "proposal_expiry_seconds: none, members can vote at any time".into(),
    difference: "proposals' expiry", |seconds| format!("{seconds} s"),
    summary_set: |seconds| format!("set proposals' expiry: {seconds} s"),
    summary_removed: "set proposals' expiry: none (the default)",
}

setting! {
    /// Sets how much application state one actor may use. Without bytes, the default applies.
    SetStateQuota { bytes: u64 } in STATE_QUOTA,
    constitution: state_quota_bytes,
    key: "state_quota_bytes",
    comment: format!("state_quota_bytes = {STATE_QUOTA_BYTES} (what one actor may use of the applications' state)"),
    difference: "actors' quota of state", |bytes| format!("{bytes} bytes"),
    summary_set: |bytes| format!("set each actor's quota of state: {bytes} bytes"),
    summary_removed: "set each actor's quota of state to the default",
}

setting! {
    /// Sets how many share holders restore the network's keys. Without a number, more than half of them do.
    SetShareThreshold { holders: u32 } in SHARE_THRESHOLD,
    constitution: share_threshold,
    key: "share_threshold",
    comment: "share_threshold: none, more than half of the organisations with nodes restore the keys".into(),
    difference: "share threshold", u32::to_string,
    summary_set: |holders| format!("set the share threshold: any {holders} of the organisations with nodes can decrypt the ledger; all of them, if there are fewer"),
    summary_removed: "set the share threshold to the default: more than half of the organisations with nodes",
}

setting! {
    /// Sets what happens after a stop of all nodes. Without a value, the network serves at once.
    SetRestart { value: Restart } in RESTART,
    constitution: restart,
    key: "restart",
    comment: "restart = \"automatic\" (\"vote\": after a stop of all nodes, applications wait for a vote)".into(),
    difference: "restart", short,
    summary_set: |restart| format!("set the restart after a stop of all nodes: {}", short(restart)),
    summary_removed: "set the restart after a stop of all nodes to the default: automatic",
}

setting! {
    /// Sets how many blocks in a hundred each follower executes again before it acknowledges them. Without a number, none.
    SetSample { percent: u32 } in SAMPLE_PERCENT,
    constitution: sample_percent,
    key: "sample_percent",
    comment: "sample_percent = 0 (the blocks that each follower executes again before it acknowledges them)".into(),
    difference: "sample of blocks", |percent| format!("{percent} %"),
    summary_set: |percent| format!("let followers execute {percent} % of the blocks again"),
    summary_removed: "let followers execute no blocks again (the default)",
}

setting! {
    /// Sets what happens to convicted nodes. Without a value, the default applies.
    SetConsequences { value: Consequences } in CONSEQUENCES,
    constitution: consequences,
    key: "consequences",
    comment: format!("consequences = {} (or \"suspend\")", value(&Consequences::default())),
    difference: "consequences of misbehaviour", short,
    summary_set: |consequences| format!("set the consequences of misbehaviour: {}", short(consequences)),
    summary_removed: "set the consequences of misbehaviour to the default",
}

setting! {
    /// Sets how long a leader may be silent before the first follower may start an election. Heartbeats come three times as
    /// often. Without milliseconds, the default applies.
    SetElectionTimeout { milliseconds: u32 } in ELECTION_TIMEOUT,
    constitution: election_timeout_ms,
    key: "election_timeout_ms",
    comment: format!("election_timeout_ms = {ELECTION_TIMEOUT_MS} (at least two round trips between nodes)"),
    difference: "election timeout", |milliseconds| format!("{milliseconds} ms"),
    summary_set: |milliseconds| format!("set the election timeout: {milliseconds} ms"),
    summary_removed: "set the election timeout to the default",
}

setting! {
    /// Lets a follower execute the calls of its clients, and send the leader the results of those with at least this much gas.
    /// Without a number, only the leader executes.
    SetSpeculation { gas_min: u64 } in SPECULATION_GAS_MIN,
    constitution: speculation_gas_min,
    key: "speculation_gas_min",
    comment: "speculation_gas_min: none (with a number, followers execute calls of that much gas for the leader)".into(),
    difference: "speculation", |gas| format!("from {gas} gas"),
    summary_set: |gas| format!("let followers execute calls of at least {gas} gas for the leader. One broken follower can then forge results, which only a validator or a replay reveals"),
    summary_removed: "let only the leader execute calls (the default)",
}

setting! {
    /// Sets whether every voter executes each block, and more than two thirds must co-sign it. Without a value, they do not.
    SetCosigning { value: bool } in COSIGNING,
    constitution: cosigning,
    key: "cosigning",
    comment: "cosigning = false (true: more than two thirds of the voters execute and co-sign each block)".into(),
    difference: "co-signing", short,
    summary_set: |is_on| if *is_on { COSIGNING_ON } else { COSIGNING_OFF }.into(),
    summary_removed: "commit blocks without co-signatures (the default). One broken node can then lie until it is caught",
    check: check_custody,
}

/// What a broken leader has invented meanwhile would be signed for good once co-signatures are back.
fn check_custody(action: &SetCosigning, context: &ActionContext<'_>) -> Read<Option<Reason>> {
    let has_custody = context.tables.has_adapter(CUSTODY_ADAPTER)?;
    Ok((has_custody && action.value != Some(true)).then_some(Reason::CustodyNeedsCosigning))
}

const COSIGNING_ON: &str = "commit a block only when more than two thirds of the voters, and of their organisations, have executed and co-signed it";
const COSIGNING_OFF: &str = "commit blocks without co-signatures. One broken node can then lie until it is caught";

setting! {
    /// Sets whether actors must sign the requests with which they write. Without a value, they need not.
    SetSignedRequests { value: bool } in SIGNED_REQUESTS,
    constitution: signed_requests,
    key: "signed_requests",
    comment: "signed_requests = false (true: actors sign their writes, so that no node can invent them)".into(),
    difference: "signed requests", short,
    summary_set: |is_on| if *is_on { "accept only writes that their actors have signed" } else { "accept writes without signatures" }.into(),
    summary_removed: "accept writes without signatures (the default)",
}

setting! {
    /// Sets how long one node leads a network with co-signatures before the next one takes over. Without seconds, the default
    /// applies.
    SetTurn { seconds: u32 } in TURN,
    constitution: turn_seconds,
    key: "turn_seconds",
    comment: format!("turn_seconds = {TURN_SECONDS} (with co-signatures, how long one node leads)"),
    difference: "leaders' turn", |seconds| format!("{seconds} s"),
    summary_set: |seconds| format!("set each leader's turn: {seconds} s"),
    summary_removed: "set each leader's turn to the default",
}

setting! {
    /// Switches to [hybrid keys](crate::hybrid_keys). The network cannot switch back. That every party has an encryption key is
    /// checked after all actions of a proposal.
    SetHybridKeys { value: bool } in HYBRID_KEYS,
    constitution: hybrid_keys,
    key: "hybrid_keys",
    comment: "hybrid_keys: on from the start if every party has an encryption key (see synod node status)".into(),
    difference: "hybrid keys", short,
    summary_set: |is_on| if *is_on { HYBRID_KEYS_ON } else { HYBRID_KEYS_OFF }.into(),
    summary_removed: "keep encrypting the network's keys with elliptic curves alone",
    check: check_no_switch_back,
}

/// The first classical epoch would reveal all hybrid ones before it, because its keys open theirs.
fn check_no_switch_back(action: &SetHybridKeys, context: &ActionContext<'_>) -> Read<Option<Reason>> {
    Ok((context.tables.has_hybrid_keys()? && action.value != Some(true)).then_some(Reason::HybridKeysStay))
}

const HYBRID_KEYS_ON: &str =
    "switch to hybrid keys for good: later transactions stay secret even if elliptic curves are broken";
const HYBRID_KEYS_OFF: &str = "keep encrypting the network's keys with elliptic curves alone";

setting! {
    /// Sets whether nodes refuse actors whose TLS lacks the hybrid key exchange, and released clients behind proxies, which lack the
    /// hybrid KEM. Without a value, nodes only prefer these.
    SetHybridTls { value: bool } in HYBRID_TLS,
    constitution: hybrid_tls,
    key: "hybrid_tls",
    comment: "hybrid_tls = false (true: nodes refuse actors whose TLS lacks the key exchange X25519MLKEM768)".into(),
    difference: "hybrid TLS", short,
    summary_set: |is_on| if *is_on { "refuse actors whose TLS lacks X25519MLKEM768" } else { "serve actors whose TLS lacks X25519MLKEM768" }.into(),
    summary_removed: "serve actors whose TLS lacks X25519MLKEM768 (the default)",
}

setting! {
    /// Sets how much history forms one segment. It applies to history that is written from now on. Without bytes, the default applies.
    SetSegmentSize { bytes: u64 } in SEGMENT_SIZE,
    constitution: segment_bytes,
    key: "segment_bytes",
    comment: format!("segment_bytes = {SEGMENT_BYTES} (how much history forms one file that never changes again)"),
    difference: "size of segments", |bytes| format!("{bytes} bytes"),
    summary_set: |bytes| format!("set the size of segments: {bytes} bytes"),
    summary_removed: "set the size of segments to the default",
}

setting! {
    /// Sets the least time between two blocks of applications, unless the second one is full. Fewer blocks take less disk space. Without
    /// milliseconds, there is no such time.
    SetBlockInterval { milliseconds: u32 } in BLOCK_INTERVAL,
    constitution: block_interval_ms,
    key: "block_interval_ms",
    comment: "block_interval_ms = 0 (the least time between blocks that are not full; 100 saves disk space)".into(),
    difference: "least time between blocks", |milliseconds| format!("{milliseconds} ms"),
    summary_set: |milliseconds| format!("set the least time between blocks: {milliseconds} ms"),
    summary_removed: "remove the least time between blocks",
}

/// [`SetQuorums`] has checks of its own.
const QUORUMS: Setting = Setting {
    kind: ActionKind::SetQuorums,
    read: |tables, constitution| {
        constitution.quorums = tables.quorums()?.map(|quorums| quorums.only_of(&constitution.nodes));
        Ok(())
    },
    action: |constitution| Some(Action::SetQuorums(SetQuorums { value: Some(constitution.quorums.clone()?) })),
    key: "quorums",
    comment: || "quorums = \"majority\" (or a table with commit, two_owners or groups)".into(),
    toml: |constitution| constitution.quorums.as_ref().map(value),
    name: "quorums",
    describe: |constitution| constitution.quorums.as_ref().map(short),
};

/// [`SetBond`] has checks of its own, and cannot remove the rule.
const BOND: Setting = Setting {
    kind: ActionKind::SetBond,
    read: |tables, constitution| {
        constitution.bond = tables.bond_rule()?;
        Ok(())
    },
    action: |constitution| Some(Action::SetBond(SetBond { value: constitution.bond.clone()? })),
    key: "bond",
    comment: || "bond: none (or a table with instance, token, amount, notice_seconds and fund)".into(),
    toml: |constitution| constitution.bond.as_ref().map(value),
    name: "bond",
    describe: |constitution| constitution.bond.as_ref().map(short),
};

/// [`SetRetention`] has checks of its own, and needs a second policy.
const RETENTION: Setting = Setting {
    kind: ActionKind::SetRetention,
    read: |tables, constitution| {
        constitution.retention = tables.retention()?;
        Ok(())
    },
    action: |constitution| Some(Action::SetRetention(SetRetention { value: Some(constitution.retention?) })),
    key: "retention",
    comment: || "retention: none (or a table with period_seconds and wait_seconds: nodes delete older data)".into(),
    toml: |constitution| constitution.retention.as_ref().map(value),
    name: "retention",
    describe: |constitution| constitution.retention.as_ref().map(short),
};
