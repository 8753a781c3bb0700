//! Registers an actor's key for shares of the network's keys.

use synod_crypto::VerifyingKey;
use synod_kv::Tx;
use synod_types::ActorId;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::entries::ActorEntry;
use crate::format::bounded::Blob;
use crate::format::macros::record;
use crate::hybrid_keys::ShareKeyParts;
use crate::limits::PUBLIC_KEY_BYTES_MAX;
use crate::protocol::Feature;
use crate::tables::{Read, SHARE_KEYS, Tables};

record! {
    /// Registers the key with which an actor can open its share of the network's keys without a node. Without a key, only
    /// the actor's nodes can.
    pub struct SetShareKey {
        /// The actor's id.
        pub id: ActorId,
        /// The public key on P-256: SubjectPublicKeyInfo, DER. From protocol 7 on, an encryption key may [follow it](ShareKeyParts).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub public_key: Option<Blob<PUBLIC_KEY_BYTES_MAX>>,
    }
}

impl ActionHandler for SetShareKey {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        match context.tables.actor(&self.id)? {
            None => reasons.push(Reason::NoSuchActor { role: "actor", id: self.id }),
            Some(_) if context.tables.share_key(&self.id)? == self.public_key => reasons.push(Reason::NothingChanges),
            Some(ActorEntry { name, .. }) => {
                let Some(value) = &self.public_key else { return Ok(()) };
                let key = match context.tables.has(Feature::HybridKeys)? {
                    true => ShareKeyParts::of(value),
                    false => ShareKeyParts { classical: value, hybrid: None },
                };
                let has_invalid_part = key.hybrid.is_some() && key.encryption_key().is_none();
                if VerifyingKey::from_spki_der(key.classical).is_err() || has_invalid_part {
                    reasons.push(Reason::ShareKeyRefused { name: name.clone() });
                }
                // An actor may add an encryption key to its own key.
                let own = context.tables.share_key(&self.id)?;
                let is_own = own.is_some_and(|own| ShareKeyParts::of(&own).classical == key.classical);
                if !is_own && context.tables.is_share_key(key.classical)? {
                    reasons.push(Reason::ShareKeyTaken { name });
                }
                let nodes = context.tables.nodes()?;
                if let Some((node, _)) = nodes.iter().find(|(_, node)| node.public_key[..] == *key.classical) {
                    reasons.push(Reason::NodeTaken { node: *node, what: "key" });
                }
            }
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        SHARE_KEYS.set(tx, &self.id, self.public_key.as_ref());
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        match &self.public_key {
            Some(key) => format!("set the share key of {} to {}", self.id, synod_crypto::sha256(&[key])),
            None => format!("remove the share key of {}", self.id),
        }
    }

    fn is_about(&self, actor: &ActorId, _tables: Tables<'_>) -> Read<bool> {
        Ok(self.id == *actor)
    }
}
