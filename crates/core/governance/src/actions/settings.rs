//! Settings of the network that are one optional value.

use synod_kv::Tx;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::document::short;
use crate::entries::{Consequences, Epochs, Restart, Rules};
use crate::format::macros::record;
use crate::tables::{
    CONSEQUENCES, COSIGNING, ELECTION_TIMEOUT, EPOCHS, EXPIRY, LEASE, RESTART, RULES, Read, SAMPLE_PERCENT,
    SHARE_THRESHOLD, SIGNED_REQUESTS, SPECULATION_GAS_MIN, STATE_QUOTA,
};

/// Declares an action that sets or removes the only entry of a map, with its summary in both cases.
macro_rules! setting {
    (
        $(#[$meta:meta])*
        $name:ident { $field:ident: $type:ty } in $map:ident, $set:expr, $removed:literal $(, $check:ident)?
    ) => {
        record! {
            $(#[$meta])*
            pub struct $name {
                /// The new value.
                #[serde(default, skip_serializing_if = "Option::is_none")]
                pub $field: Option<$type>,
            }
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
    |rules| format!("set the rules for blocks: {}", short(rules)),
    "set the rules for blocks to the default"
}

setting! {
    /// Sets how long session keys are used and kept. Without a value, the default applies.
    SetEpochs { value: Epochs } in EPOCHS,
    |epochs| format!("set epochs: {}", short(epochs)),
    "set epochs to the default"
}

setting! {
    /// Sets how long a lease lasts: each node restarts and proves what it runs within this time. Without seconds, never.
    SetLease { seconds: u64 } in LEASE,
    |seconds| format!("set nodes' lease: {seconds} s"),
    "set nodes' lease: none (the default)"
}

setting! {
    /// Sets the default expiry of proposals. Without seconds, they stay open until they are decided.
    SetProposalExpiry { seconds: u64 } in EXPIRY,
    |seconds| format!("set proposals' expiry: {seconds} s"),
    "set proposals' expiry: none (the default)"
}

setting! {
    /// Sets how much application state one actor may use. Without bytes, the default applies.
    SetStateQuota { bytes: u64 } in STATE_QUOTA,
    |bytes| format!("set each actor's quota of state: {bytes} bytes"),
    "set each actor's quota of state to the default"
}

setting! {
    /// Sets how many share holders restore the network's keys. Without a number, more than half of them do.
    SetShareThreshold { holders: u32 } in SHARE_THRESHOLD,
    |holders| format!("set the share threshold: any {holders} of the organisations with nodes can decrypt the ledger; all of them, if there are fewer"),
    "set the share threshold to the default: more than half of the organisations with nodes"
}

setting! {
    /// Sets what happens after a stop of all nodes. Without a value, the network serves at once.
    SetRestart { value: Restart } in RESTART,
    |restart| format!("set the restart after a stop of all nodes: {}", short(restart)),
    "set the restart after a stop of all nodes to the default: automatic"
}

setting! {
    /// Sets how many blocks in a hundred each follower executes again before it acknowledges them. Without a number, none.
    SetSample { percent: u32 } in SAMPLE_PERCENT,
    |percent| format!("let followers execute {percent} % of the blocks again"),
    "let followers execute no blocks again (the default)"
}

setting! {
    /// Sets what happens to convicted nodes. Without a value, the default applies.
    SetConsequences { value: Consequences } in CONSEQUENCES,
    |consequences| format!("set the consequences of misbehaviour: {}", short(consequences)),
    "set the consequences of misbehaviour to the default"
}

setting! {
    /// Sets how long a leader may be silent before the first follower may start an election. Heartbeats come three times as
    /// often. Without milliseconds, the default applies.
    SetElectionTimeout { milliseconds: u32 } in ELECTION_TIMEOUT,
    |milliseconds| format!("set the election timeout: {milliseconds} ms"),
    "set the election timeout to the default"
}

setting! {
    /// Lets a follower execute the calls of its clients, and send the leader the results of those with at least this much gas.
    /// Without a number, only the leader executes.
    SetSpeculation { gas_min: u64 } in SPECULATION_GAS_MIN,
    |gas| format!("let followers execute calls of at least {gas} gas for the leader. One broken follower can then forge results, which only a validator or a replay reveals"),
    "let only the leader execute calls (the default)"
}

setting! {
    /// Sets whether every voter executes each block, and more than two thirds must co-sign it. Without a value, they do not.
    SetCosigning { value: bool } in COSIGNING,
    |is_on| if *is_on { COSIGNING_ON } else { COSIGNING_OFF }.into(),
    "commit blocks without co-signatures (the default). One broken node can then lie until it is caught",
    check_custody
}

/// What a broken leader has invented meanwhile would be signed for good once co-signatures are back.
fn check_custody(action: &SetCosigning, context: &ActionContext<'_>) -> Read<Option<Reason>> {
    let has_custody = context.tables.adapters()?.iter().any(|adapter| adapter.name.as_str() == "bitcoin");
    Ok((has_custody && action.value != Some(true)).then_some(Reason::CustodyNeedsCosigning))
}

const COSIGNING_ON: &str = "commit a block only when more than two thirds of the voters, and of their organisations, have executed and co-signed it";
const COSIGNING_OFF: &str = "commit blocks without co-signatures. One broken node can then lie until it is caught";

setting! {
    /// Sets whether actors must sign the requests with which they write. Without a value, they need not.
    SetSignedRequests { value: bool } in SIGNED_REQUESTS,
    |is_on| if *is_on { "accept only writes that their actors have signed" } else { "accept writes without signatures" }.into(),
    "accept writes without signatures (the default)"
}
