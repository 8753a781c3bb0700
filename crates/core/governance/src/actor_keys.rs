//! Which key belongs to which actor.
//!
//! An actor's id is the digest of its first key. From protocol 6 on, a new key inherits that id.
//! Authentication maps the key to the id, and everything else knows only the id. So adapters, settings, quotas and shares need
//! no change when an organisation replaces its key.
//!
//! Two tables map keys to ids and back. A missing entry means that both are equal, as they are for all actors of earlier
//! protocols. A key is *retired* if its id has a later key: after the replacements A → B → C, all three keys lead to the id A,
//! and that id leads only to C. Entries outlive their actor. So a removed actor can return with its last key, but a retired key,
//! which may have been stolen, never returns.
//!
//! Revocation lists and the counter of standing rules are stored by key, because that key has signed them. A thief can raise
//! their numbers to the maximum, which must not bind the successor.

use synod_types::ActorId;

use crate::actions::AddActor;
use crate::constitution::Constitution;
use crate::tables::{ACTOR_KEYS, ACTORS, KEY_IDS, Read, Tables};

impl Tables<'_> {
    /// The digest of the latest key of the actor `id`.
    pub fn key_of(&self, id: &ActorId) -> Read<ActorId> {
        Ok(ACTOR_KEYS.get(self.0, id)?.unwrap_or(*id))
    }

    /// The current actor whose latest key has this digest.
    pub fn actor_with_key(&self, key: &ActorId) -> Read<Option<ActorId>> {
        let id = self.id_of_key(key)?;
        if !ACTORS.has(self.0, &id) || self.is_retired(key)? {
            return Ok(None);
        }
        Ok(Some(id))
    }

    /// The id that the key with this digest has, had, or would get as a new actor.
    pub(crate) fn id_of_key(&self, key: &ActorId) -> Read<ActorId> {
        Ok(KEY_IDS.get(self.0, key)?.unwrap_or(*key))
    }

    /// Whether a later key has inherited the id of this key.
    pub(crate) fn is_retired(&self, key: &ActorId) -> Read<bool> {
        let id = self.id_of_key(key)?;
        Ok(self.key_of(&id)? != *key)
    }

    /// As [`Constitution::resolve_actor`].
    pub(crate) fn resolve_actor(&self, id_or_key: &ActorId) -> Read<ActorId> {
        if ACTORS.has(self.0, id_or_key) {
            return Ok(*id_or_key);
        }
        Ok(self.actor_with_key(id_or_key)?.unwrap_or(*id_or_key))
    }
}

impl Constitution {
    /// The id of one of [`Self::actors`]. `None` if its certificate is malformed.
    pub fn id_of(&self, actor: &AddActor) -> Option<ActorId> {
        let key = actor.certificate.actor_id()?;
        Some(self.inherited_ids.get(&key).copied().unwrap_or(key))
    }

    /// The actor whose certificate has the key with this digest.
    pub fn actor_with_key(&self, key: &ActorId) -> Option<ActorId> {
        let (_, actor) = self.actors.iter().find(|(_, actor)| actor.certificate.actor_id() == Some(*key))?;
        self.id_of(actor)
    }

    /// Replaces the digest of an actor's key by the actor's id. Other values stay, and an id has precedence over a key.
    ///
    /// Commands that work offline know only an organisation's certificate, and so name it by its key.
    pub fn resolve_actor(&self, id_or_key: &ActorId) -> ActorId {
        match self.inherited_ids.get(id_or_key) {
            Some(id) if self.name_of(id_or_key).is_none() => *id,
            _ => *id_or_key,
        }
    }
}
