//! Brings the id of a former actor back, for an organisation that has data under two ids.

use synod_kv::Tx;
use synod_types::ActorId;

use super::add_actor::assign_key;
use super::{ActionContext, ActionHandler, ActionKind, AddActor};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::entries::{CertificateDer, Pins};
use crate::format::bounded::Name;
use crate::format::macros::record;
use crate::tables::{Read, Tables};

record! {
    /// Adds a participant with the id of a former actor, and so with all data and rights of that id.
    pub struct RestoreActor {
        /// The id of the former actor.
        pub predecessor: ActorId,
        /// The display name.
        pub name: Name,
        /// The participant's certificate, as in [`AddActor`].
        pub certificate: CertificateDer,
        /// Further conditions for leaf certificates under `certificate`.
        #[serde(default, skip_serializing_if = "Pins::is_empty")]
        pub pins: Pins,
    }
}

impl RestoreActor {
    fn participant(&self) -> AddActor {
        AddActor { name: self.name.clone(), certificate: self.certificate.clone(), pins: self.pins.clone() }
    }
}

impl ActionHandler for RestoreActor {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        if let Some(actor) = context.tables.actor(&self.predecessor)? {
            reasons.push(Reason::PredecessorIsActor { name: actor.name });
        }
        self.participant().check(context, reasons)
    }

    fn apply(&self, _kind: ActionKind, env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        let key = self.certificate.actor_id().expect("checked: the certificate can be read");
        assign_key(&self.predecessor, &key, tx);
        self.participant().apply(ActionKind::AddParticipant, env, tx)
    }

    fn summary(&self, _kind: ActionKind) -> String {
        let key = self.certificate.actor_id().map_or_else(String::new, |key| key.to_hex());
        format!(
            "give the ID, data and rights of {} to a new participant {:?} ({key})",
            self.predecessor,
            self.name.as_str()
        )
    }

    fn actors(&self, _tables: Tables<'_>) -> Read<Vec<ActorId>> {
        Ok(vec![self.predecessor])
    }

    fn is_about(&self, _actor: &ActorId, _tables: Tables<'_>) -> Read<bool> {
        Ok(false)
    }
}
