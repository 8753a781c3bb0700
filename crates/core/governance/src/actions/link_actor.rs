//! Gives an actor the id of its predecessor, after a replacement in which the new key did not inherit it.

use synod_kv::Tx;
use synod_types::ActorId;

use super::add_actor::assign_key;
use super::replace_actor::change_id;
use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::entries::ActorEntry;
use crate::format::macros::record;
use crate::tables::{ACTORS, Read, Tables};

record! {
    /// Gives an actor the id of a former actor, and with it all data and rights of that id.
    ///
    /// An actor has one id, so it gives up the data and rights of its present one: [`super::RestoreActor`] keeps both. Its
    /// nodes, share key, required votes and limits of automatic votes move with it. The tables do not record earlier
    /// replacements, so members must check the predecessor.
    pub struct LinkActor {
        /// The actor's present id.
        pub id: ActorId,
        /// The id of the former actor.
        pub predecessor: ActorId,
    }
}

impl ActionHandler for LinkActor {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        if context.tables.actor(&self.id)?.is_none() {
            reasons.push(Reason::NoSuchActor { role: "actor", id: self.id });
        }
        if let Some(actor) = context.tables.actor(&self.predecessor)? {
            reasons.push(Reason::PredecessorIsActor { name: actor.name });
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        let entry = Tables(tx).actor(&self.id)?.expect("checked: there is this actor");
        let key = Tables(tx).key_of(&self.id)?;
        change_id(&self.id, &self.predecessor, tx)?;
        assign_key(&self.predecessor, &key, tx);
        // Ballots of the predecessor must not count again.
        ACTORS.put(tx, &self.predecessor, &ActorEntry { since: env.seqno.0, ..entry });
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        format!("give actor {} the ID, data and rights of {}, in place of its own", self.id, self.predecessor)
    }

    fn actors(&self, _tables: Tables<'_>) -> Read<Vec<ActorId>> {
        Ok(vec![self.id, self.predecessor])
    }

    fn is_about(&self, actor: &ActorId, _tables: Tables<'_>) -> Read<bool> {
        Ok(self.id == *actor)
    }
}
