//! Sets voting policies.

use synod_kv::Tx;

use super::{ActionContext, ActionHandler, ActionKind, PolicyKey};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::format::macros::record;
use crate::policy::Policy;
use crate::tables::{POLICIES, Read};

record! {
    /// Sets the policy for one kind of action; without `kind`, the default policy. Without a value, the kind returns to
    /// the default policy, and the default policy to majority.
    ///
    /// The policy that is replaced must accept the change too.
    pub struct SetPolicy {
        /// The kind.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub kind: Option<ActionKind>,
        /// The policy.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub value: Option<Policy>,
    }
}

impl SetPolicy {
    pub(crate) fn key(&self) -> PolicyKey {
        self.kind.map_or(PolicyKey::Default, PolicyKey::Kind)
    }
}

impl ActionHandler for SetPolicy {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        if context.tables.policy_of(self.key())? == self.value {
            reasons.push(Reason::NothingChanges);
        }
        if let Some(Err(why)) = self.value.as_ref().map(Policy::check) {
            reasons.push(Reason::PolicyMalformed { of: self.key().name(), why });
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        POLICIES.set(tx, &self.key(), self.value.as_ref());
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        let of = self.kind.map_or_else(|| "everything else".to_owned(), |kind| kind.to_string());
        match (&self.value, self.kind.and_then(ActionKind::parent)) {
            (Some(policy), _) => format!("decide {of} by {policy}"),
            (None, Some(parent)) => format!("decide {of} like {parent}"),
            (None, None) => format!("decide {of} by the default"),
        }
    }

    fn also_decided_by(&self) -> Option<PolicyKey> {
        Some(self.key())
    }
}
