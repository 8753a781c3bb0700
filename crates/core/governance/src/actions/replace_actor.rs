//! Replaces an actor's certificate, name or pins. Renewing a leaf certificate needs no action; renewing the CA does.

use synod_kv::Tx;
use synod_types::ActorId;

use super::add_actor::check_pins;
use super::remove_actor::forget;
use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::entries::{ActorEntry, AutoVote, CertificateDer, Pins};
use crate::format::bounded::{List, Name};
use crate::format::macros::record;
use crate::identity::check_registration;
use crate::proposals::standing::Subject;
use crate::tables::{ACTORS, AUTO_VOTES, NODES, POLICIES, Read, SHARE_KEYS, Tables};

record! {
    /// Replaces fields of an actor. Omitted fields stay.
    ///
    /// A certificate with another key changes the actor's id. The actor's nodes, share key, required votes and limits
    /// of automatic votes move to the new id. Its open proposals, ballots and standing rules do not, because the old key signed
    /// them. Standing rules of other members keep the old id.
    pub struct ReplaceActor {
        /// The actor's current id.
        pub id: ActorId,
        /// Its new name.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub name: Option<Name>,
        /// Its new certificate.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub certificate: Option<CertificateDer>,
        /// The new pins. They replace all old ones.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub pins: Option<Pins>,
    }
}

impl ReplaceActor {
    /// The actor's id, if this action only renews the certificate of the same key.
    pub(super) fn renews(&self) -> Option<ActorId> {
        let id = self.certificate.as_ref()?.actor_id()?;
        (id == self.id && self.name.is_none() && self.pins.is_none()).then_some(id)
    }

    fn entry(&self, old: &ActorEntry) -> ActorEntry {
        ActorEntry {
            name: self.name.clone().unwrap_or_else(|| old.name.clone()),
            certificate: self.certificate.clone().unwrap_or_else(|| old.certificate.clone()),
            pins: self.pins.clone().unwrap_or_else(|| old.pins.clone()),
            ..old.clone()
        }
    }
}

impl ActionHandler for ReplaceActor {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        let role = context.kind.role();
        let Some(old) = context.tables.actor(&self.id)?.filter(|actor| actor.role == role) else {
            reasons.push(Reason::NoSuchActor { role: role.name(), id: self.id });
            return Ok(());
        };
        let new = self.entry(&old);
        if new == old {
            reasons.push(Reason::NothingChanges);
        }
        check_pins(&new.pins, reasons);
        if let Some(certificate) = &self.certificate {
            if let Err(why) = check_registration(context.tables, certificate, context.env.time)? {
                reasons.push(Reason::CertificateUnusable { name: new.name.clone(), why });
            }
            let known = certificate.actor_id().filter(|id| *id != self.id);
            let known = known.and_then(|id| context.roster.name_of(&id));
            reasons.extend(known.map(|known| Reason::ActorExists { name: known.clone() }));
        }
        if context.roster.named(&new.name).is_some_and(|id| *id != self.id) {
            reasons.push(Reason::NameTaken { name: new.name });
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        let old = Tables(tx).actor(&self.id)?.expect("checked: there is this actor");
        let mut new = self.entry(&old);
        let id = new.certificate.actor_id().expect("checked: the certificate can be read");
        if id != self.id {
            let share_key = Tables(tx).share_key(&self.id)?;
            forget(&self.id, tx)?;
            SHARE_KEYS.set(tx, &id, share_key.as_ref());
            new.since = env.seqno.0;
            self.follow(&id, tx)?;
        }
        ACTORS.put(tx, &id, &new);
        Ok(())
    }

    fn summary(&self, kind: ActionKind) -> String {
        let mut text = format!("replace {} {}", kind.role(), self.id);
        if let Some(name) = &self.name {
            text.push_str(&format!(": name {:?}", name.as_str()));
        }
        if let Some(id) = self.certificate.as_ref().and_then(CertificateDer::actor_id) {
            text.push_str(&format!(": certificate of key {id}"));
        }
        if self.pins.is_some() {
            text.push_str(": pins");
        }
        text
    }

    fn subject(&self, _tables: Tables<'_>) -> Read<Subject> {
        Ok(Subject { name: self.name.clone(), ..Subject::default() })
    }

    fn actors(&self) -> Vec<ActorId> {
        let new = self.certificate.as_ref().and_then(CertificateDer::actor_id);
        std::iter::once(self.id).chain(new.filter(|id| *id != self.id)).collect()
    }

    fn is_about(&self, actor: &ActorId, _tables: Tables<'_>) -> Read<bool> {
        Ok(self.id == *actor)
    }
}

impl ReplaceActor {
    /// Moves nodes, required votes and limits of automatic votes to the new id. Standing rules are signed, so they keep
    /// the old id, which then matches no actor.
    fn follow(&self, id: &ActorId, tx: &mut Tx<'_>) -> Read<()> {
        for (slot, mut node) in Tables(tx).nodes()? {
            if node.owner == self.id {
                node.owner = *id;
                NODES.put(tx, &slot, &node);
            }
        }
        let policies: Vec<_> = POLICIES.range(&*tx, ..).collect::<Result<_, _>>()?;
        for (key, policy) in policies {
            let renamed = policy.with_member_replaced(&self.id, id);
            if renamed != policy {
                POLICIES.put(tx, &key, &renamed);
            }
        }
        for (kind, limit) in Tables(tx).auto_votes()? {
            let require = limit.require.iter().map(|predicate| predicate.with_actor_replaced(&self.id, id)).collect();
            let renamed = AutoVote { require: List::new(require).expect("as many as there were") };
            if renamed != limit {
                AUTO_VOTES.put(tx, &kind, &renamed);
            }
        }
        Ok(())
    }
}
