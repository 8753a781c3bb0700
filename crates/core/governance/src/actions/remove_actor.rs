//! Removes a member or a participant. Remaining references (nodes, policies that require the actor) are checked after
//! all actions of a proposal, so that one proposal can remove both.

use synod_kv::Tx;
use synod_types::ActorId;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::format::macros::record;
use crate::tables::{ACTORS, Read, SHARE_KEYS, STANDING, Tables};

record! {
    /// Removes a member or a participant.
    pub struct RemoveActor {
        /// The actor's id.
        pub id: ActorId,
    }
}

impl ActionHandler for RemoveActor {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        let role = context.kind.role();
        if context.tables.actor(&self.id)?.is_none_or(|actor| actor.role != role) {
            reasons.push(Reason::NoSuchActor { role: role.name(), id: self.id });
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        forget(&self.id, tx)
    }

    fn summary(&self, kind: ActionKind) -> String {
        format!("remove {} {}", kind.role(), self.id)
    }

    fn actors(&self, _tables: Tables<'_>) -> Read<Vec<ActorId>> {
        Ok(vec![self.id])
    }

    fn is_about(&self, actor: &ActorId, _tables: Tables<'_>) -> Read<bool> {
        Ok(self.id == *actor)
    }
}

/// Removes an actor with its ballots, rules and share key. The statement counter and the revocation list stay. If the actor
/// returns under the same key, its old statements and revoked leaves stay invalid.
pub(super) fn forget(id: &ActorId, tx: &mut Tx<'_>) -> Read<()> {
    ACTORS.remove(tx, id);
    SHARE_KEYS.set(tx, id, None);
    remove_rules(id, tx)
}

/// Removes the standing rules of an actor.
pub(super) fn remove_rules(id: &ActorId, tx: &mut Tx<'_>) -> Read<()> {
    let rules: Vec<_> = Tables(tx).standing_rules_of(id)?.into_keys().collect();
    rules.iter().for_each(|rule| STANDING.remove(tx, &(*id, *rule)));
    Ok(())
}
