//! Replaces fields of a node.

use synod_kv::Tx;
use synod_types::{ActorId, NodeId};

use super::add_node::{check_node, violation, with_claims};
use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::admission::Admission;
use crate::context::Env;
use crate::entries::{Address, NodeEntry};
use crate::format::bounded::{Blob, Name};
use crate::format::macros::record;
use crate::limits::{EVIDENCE_BYTES_MAX, PUBLIC_KEY_BYTES_MAX};
use crate::proposals::standing::Subject;
use crate::protocol::LATEST;
use crate::tables::encryption_keys;
use crate::tables::{KEY_RENEWALS, NODES, OPERATOR_KEYS, Read, Tables};

record! {
    /// Replaces fields of a node. Omitted fields stay.
    pub struct ReplaceNode {
        /// Its slot.
        pub node: NodeId,
        /// Its new name.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub name: Option<Name>,
        /// Its new owner's id, or the digest of that owner's key.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub owner: Option<ActorId>,
        /// Its new key.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub public_key: Option<Blob<PUBLIC_KEY_BYTES_MAX>>,
        /// Its new address.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub address: Option<Address>,
        /// Evidence of what the node runs, as in [`super::AddNode`]. A new key needs new evidence.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub evidence: Option<Blob<EVIDENCE_BYTES_MAX>>,
    }
}

impl ReplaceNode {
    /// The change that the node requests.
    pub(crate) fn admission(&self) -> Admission {
        Admission { slot: Some(self.node), owner: self.owner }
    }

    /// The operator key that the node's new key names in its evidence.
    pub fn operator_key(&self) -> Option<Blob<PUBLIC_KEY_BYTES_MAX>> {
        self.named_operator_key(self.public_key.as_ref()?, LATEST)
    }

    /// Whether the node with the entry `old` keeps this operator key. A new key must name it again in its evidence. Otherwise a machine
    /// that members have replaced could take the slot back.
    pub fn keeps_operator_key(&self, old: &NodeEntry, operator: &[u8]) -> bool {
        self.keeps_operator_key_under(old, operator, LATEST)
    }

    fn named_operator_key(&self, node_key: &[u8], protocol: u32) -> Option<Blob<PUBLIC_KEY_BYTES_MAX>> {
        self.admission().operator_key(Admission::after_encryption_key(self.evidence.as_ref()?, protocol), node_key)
    }

    fn keeps_operator_key_under(&self, old: &NodeEntry, operator: &[u8], protocol: u32) -> bool {
        let new = self.without_evidence(old);
        let named = || self.named_operator_key(&new.public_key, protocol);
        new.owner == old.owner && (new.public_key == old.public_key || named().is_some_and(|key| key[..] == *operator))
    }

    /// The node's new entry, or the reason against its evidence.
    fn entry(&self, old: &NodeEntry, tables: Tables<'_>, env: &Env) -> Read<Result<NodeEntry, Reason>> {
        with_claims(self.with_resolved_owner(old, tables)?, self.evidence.as_ref(), &self.admission(), tables, env)
    }

    /// [`Self::without_evidence`], with the id of the owner.
    fn with_resolved_owner(&self, old: &NodeEntry, tables: Tables<'_>) -> Read<NodeEntry> {
        let owner = self.new_owner(tables)?.unwrap_or(old.owner);
        Ok(NodeEntry { owner, ..self.without_evidence(old) })
    }

    fn new_owner(&self, tables: Tables<'_>) -> Read<Option<ActorId>> {
        self.owner.map(|owner| tables.resolve_actor(&owner)).transpose()
    }

    /// The new entry, with the claims that remain valid for its key.
    fn without_evidence(&self, old: &NodeEntry) -> NodeEntry {
        let is_new_key = self.public_key.as_ref().is_some_and(|key| *key != old.public_key);
        NodeEntry {
            name: self.name.clone().unwrap_or_else(|| old.name.clone()),
            owner: self.owner.unwrap_or(old.owner),
            public_key: self.public_key.clone().unwrap_or_else(|| old.public_key.clone()),
            address: self.address.clone().unwrap_or_else(|| old.address.clone()),
            role: old.role,
            claims: old.claims.clone().filter(|_| !is_new_key),
        }
    }
}

impl ActionHandler for ReplaceNode {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        let Some(old) = context.tables.node(self.node)? else {
            reasons.push(Reason::NoSuchNode { node: self.node });
            return Ok(());
        };
        check_node(&self.with_resolved_owner(&old, context.tables)?, Some(self.node), context.tables, reasons)?;
        // Verifying evidence takes time: do it last.
        if reasons.is_empty() {
            match self.entry(&old, context.tables, context.env)? {
                Ok(new) if new == old => reasons.push(Reason::NothingChanges),
                Ok(new) => reasons.extend(violation(context.tables.node_policy()?.as_ref(), &new)),
                Err(reason) => reasons.push(reason),
            }
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        let old = Tables(tx).node(self.node)?.expect("checked: there is this node");
        let new = self.entry(&old, Tables(tx), env)?.expect("checked: the evidence is valid");
        NODES.put(tx, &self.node, &new);
        let protocol = Tables(tx).protocol()?;
        if Tables(tx).operator_key(self.node)?.is_some_and(|key| !self.keeps_operator_key_under(&old, &key, protocol)) {
            OPERATOR_KEYS.remove(tx, &self.node);
        }
        if new.public_key != old.public_key && KEY_RENEWALS.has(tx, &self.node) {
            KEY_RENEWALS.remove(tx, &self.node);
        }
        let key = self.evidence.as_ref().and_then(|signed| Admission::encryption_key(signed, &new.public_key));
        encryption_keys::register(tx, self.node, &new, key)
    }

    fn summary(&self, _kind: ActionKind) -> String {
        let mut text = format!("replace node {}", self.node);
        let mut add = |what: &str, value: Option<String>| {
            if let Some(value) = value {
                text.push_str(&format!(": {what} {value}"));
            }
        };
        add("name", self.name.as_ref().map(|name| format!("{:?}", name.as_str())));
        add("owner", self.owner.map(|owner| owner.to_hex()));
        add("key", self.public_key.as_ref().map(|key| synod_crypto::sha256(&[key]).to_hex()));
        add("address", self.address.as_ref().map(ToString::to_string));
        add("evidence", self.evidence.as_ref().map(|evidence| format!("of {} bytes", evidence.len())));
        text
    }

    fn subject(&self, tables: Tables<'_>) -> Read<Subject> {
        let Some(old) = tables.node(self.node)? else { return Ok(Subject::default()) };
        let new = self.with_resolved_owner(&old, tables)?;
        let taken_from = (new.owner != old.owner).then_some(old.owner);
        Ok(Subject {
            owner: Some(new.owner),
            taken_from,
            adds_node: taken_from.is_some(),
            has_evidence: self.evidence.is_some(),
            name: Some(new.name),
            host: Some(new.address.host().to_owned()),
        })
    }

    fn is_about(&self, actor: &ActorId, tables: Tables<'_>) -> Read<bool> {
        let is_owner = tables.node(self.node)?.is_some_and(|node| node.owner == *actor);
        Ok(is_owner && self.new_owner(tables)?.is_none_or(|owner| owner == *actor))
    }
}
