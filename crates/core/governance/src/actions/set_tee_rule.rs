//! Sets whether a platform is trusted, and from which version.

use synod_kv::Tx;

use super::{Action, ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::document::short;
use crate::entries::{Platform, Tee, TeeRule};
use crate::format::macros::record;
use crate::protocol::Feature;
use crate::tables::{Read, TEES};

record! {
    /// Sets the rule for a plain platform. Without a value, the platform is not trusted.
    pub struct SetTeeRule {
        /// The platform.
        pub platform: Platform,
        /// The rule.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub value: Option<TeeRule>,
    }
}

record! {
    /// [`SetTeeRule`] for any TEE. Both have the same kind, encoding and text form.
    pub struct SetAnyTeeRule {
        /// The TEE.
        pub platform: Tee,
        /// The rule.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub value: Option<TeeRule>,
    }
}

impl SetAnyTeeRule {
    /// The action as it is decoded: [`Action::SetTeeRule`] for a plain platform.
    pub fn into_action(self) -> Action {
        match self.platform.needs_rule() {
            true => Action::SetAnyTeeRule(self),
            false => Action::SetTeeRule(SetTeeRule { platform: self.platform.platform(), value: self.value }),
        }
    }
}

impl SetTeeRule {
    fn widened(&self) -> SetAnyTeeRule {
        SetAnyTeeRule { platform: self.platform.into(), value: self.value.clone() }
    }
}

impl ActionHandler for SetTeeRule {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        self.widened().check(context, reasons)
    }

    fn apply(&self, kind: ActionKind, env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        self.widened().apply(kind, env, tx)
    }

    fn summary(&self, kind: ActionKind) -> String {
        self.widened().summary(kind)
    }
}

impl ActionHandler for SetAnyTeeRule {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        if self.platform.needs_rule() && !context.tables.has(Feature::CloudPlatforms)? {
            reasons.push(Reason::KindNeedsProtocol { kind: context.kind, needed: Feature::CloudPlatforms.protocol() });
        } else if context.tables.tee_rule(self.platform)? == self.value {
            reasons.push(Reason::NothingChanges);
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        TEES.set(tx, &(self.platform as u8), self.value.as_ref());
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        match &self.value {
            Some(rule) if rule.allowed => {
                let tcb: Vec<_> = rule
                    .tcb_min
                    .iter()
                    .map(|part| format!("{:?} {}", part.component.as_str(), part.version_min))
                    .collect();
                format!("trust platform {} from [{}] on", short(&self.platform), tcb.join(", "))
            }
            _ => format!("do not trust platform {}", short(&self.platform)),
        }
    }
}
