//! Adds a member or a participant.

use synod_kv::Tx;
use synod_types::ActorId;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::entries::{ActorEntry, CertificateDer, Pins};
use crate::format::bounded::Name;
use crate::format::macros::record;
use crate::identity::check_registration;
use crate::limits::ACTORS_MAX;
use crate::proposals::standing::Subject;
use crate::tables::{ACTOR_KEYS, ACTORS, KEY_IDS, Read, Tables};

record! {
    /// Adds a member or a participant.
    pub struct AddActor {
        /// The display name.
        pub name: Name,
        /// The actor's certificate: an organisation's root CA, an intermediate CA, or the certificate of a single key.
        pub certificate: CertificateDer,
        /// Further conditions for leaf certificates under `certificate`.
        #[serde(default, skip_serializing_if = "Pins::is_empty")]
        pub pins: Pins,
    }
}

impl ActionHandler for AddActor {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        check_pins(&self.pins, reasons);
        if let Err(why) = check_registration(context.tables, &self.certificate, context.env.time)? {
            reasons.push(Reason::CertificateUnusable { name: self.name.clone(), why });
        }
        if context.roster.len() >= ACTORS_MAX {
            reasons.push(Reason::TooManyActors);
        }
        if let Some(key) = self.certificate.actor_id() {
            reasons.extend(check_new_key(context, &key)?);
        }
        if context.roster.named(&self.name).is_some() {
            reasons.push(Reason::NameTaken { name: self.name.clone() });
        }
        Ok(())
    }

    fn apply(&self, kind: ActionKind, env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        let key = self.certificate.actor_id().expect("checked: the certificate can be read");
        // A removed actor returns under its id, even if it has inherited that id.
        let id = Tables(tx).id_of_key(&key)?;
        let entry = ActorEntry {
            role: kind.role(),
            name: self.name.clone(),
            certificate: self.certificate.clone(),
            pins: self.pins.clone(),
            since: env.seqno.0,
        };
        ACTORS.put(tx, &id, &entry);
        Ok(())
    }

    fn summary(&self, kind: ActionKind) -> String {
        let id = self.certificate.actor_id().map_or_else(String::new, |id| id.to_hex());
        format!("add {} {:?} ({id})", kind.role(), self.name.as_str())
    }

    fn subject(&self, _tables: Tables<'_>) -> Read<Subject> {
        Ok(Subject { name: Some(self.name.clone()), ..Subject::default() })
    }

    fn actors(&self, tables: Tables<'_>) -> Read<Vec<ActorId>> {
        self.certificate.actor_id().iter().map(|key| tables.id_of_key(key)).collect()
    }
}

/// The reason against registering the key with this digest: it is retired, or an actor has it.
pub(super) fn check_new_key(context: &ActionContext<'_>, key: &ActorId) -> Read<Option<Reason>> {
    if context.tables.is_retired(key)? {
        return Ok(Some(Reason::KeyRetired { key: *key }));
    }
    let id = context.tables.id_of_key(key)?;
    Ok(context.roster.name_of(&id).map(|known| Reason::ActorExists { name: known.clone() }))
}

/// Gives the id to the key with this digest, which retires the id's earlier key. The caller also writes the actor's entry, so
/// that open sessions authenticate again.
pub(crate) fn assign_key(id: &ActorId, key: &ActorId, tx: &mut Tx<'_>) {
    ACTOR_KEYS.put(tx, id, key);
    KEY_IDS.put(tx, key, id);
}

/// Adds a reason for each pin that no certificate can match.
pub(super) fn check_pins(pins: &Pins, reasons: &mut Vec<Reason>) {
    let mut refuse = |pin: &str, form| reasons.push(Reason::PinMalformed { pin: pin.to_owned(), form });
    for san in pins.san.iter().map(Name::as_str) {
        if !["dns:", "email:", "uri:"].iter().any(|kind| san.len() > kind.len() && san.starts_with(kind)) {
            refuse(san, "dns:NAME, email:NAME or uri:NAME");
        }
    }
    for oid in pins.policy_oid.iter().map(Name::as_str) {
        if oid.split('.').count() < 2
            || oid.split('.').any(|arc| arc.parse::<u64>().map(|n| n.to_string()) != Ok(arc.into()))
        {
            refuse(oid, "dotted numbers, such as 1.3.6.1.4.1.99999.1");
        }
    }
    for digest in pins.sub_ca.iter().filter(|digest| digest.len() != 32) {
        refuse(&digest.to_hex(), "64 hexadecimal digits");
    }
}
