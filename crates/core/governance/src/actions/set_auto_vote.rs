//! Sets the limits of automatic votes on one kind of action.

use synod_kv::Tx;

use super::{ActionContext, ActionHandler, ActionKind, PolicyKey};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::document::short;
use crate::entries::AutoVote;
use crate::format::macros::record;
use crate::proposals::standing::Predicate;
use crate::tables::{AUTO_VOTES, Read};

record! {
    /// Sets the limits of automatic votes on one kind of action. Without a value, there are no automatic votes.
    pub struct SetAutoVote {
        /// The kind.
        pub kind: ActionKind,
        /// The limits.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub value: Option<AutoVote>,
    }
}

impl ActionHandler for SetAutoVote {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        if context.tables.auto_vote(self.kind)? == self.value {
            reasons.push(Reason::NothingChanges);
        }
        let Some(limit) = &self.value else { return Ok(()) };
        if limit.require.iter().any(Predicate::is_unsatisfiable) {
            reasons.push(Reason::AutoVoteMalformed { kind: self.kind });
        }
        if self.kind == ActionKind::SetRetention {
            reasons.push(Reason::AutoVoteOnRetention);
        }
        // A node gets the keys of the network, so no rule may accept that an actor replaces the node of another.
        let changes_node =
            matches!(self.kind, ActionKind::ReplaceNode | ActionKind::RemoveNode | ActionKind::SetOperatorKey);
        if changes_node && !limit.require.contains(&Predicate::OwnerIsProposer) {
            reasons.push(Reason::AutoVoteForOthersNodes { kind: self.kind });
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        AUTO_VOTES.set(tx, &self.kind, self.value.as_ref());
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        match &self.value {
            Some(limit) => format!("allow automatic votes on {} that require {}", self.kind, short(&limit.require)),
            None => format!("allow no automatic votes on {}", self.kind),
        }
    }

    fn also_decided_by(&self) -> Option<PolicyKey> {
        Some(PolicyKey::Kind(self.kind))
    }
}
