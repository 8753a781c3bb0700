//! Adds a node.

use synod_attest::{Evidence, Roots};
use synod_crypto::{EncryptionKey, VerifyingKey};
use synod_kv::Tx;
use synod_types::{ActorId, Decode, NodeId, limits::NODES_MAX};

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::admission::Admission;
use crate::context::Env;
use crate::entries::{Address, NodeEntry, NodeRole};
use crate::format::bounded::{Blob, Name};
use crate::format::macros::record;
use crate::limits::{EVIDENCE_BYTES_MAX, PUBLIC_KEY_BYTES_MAX};
use crate::proposals::standing::Subject;
use crate::protocol::{Feature, LATEST};
use crate::tables::encryption_keys;
use crate::tables::{NODES, NODES_LAST, OPERATOR_KEYS, PublicKeyDer, Read, Tables};

record! {
    /// Adds a node in the next free slot. Slots are never reused.
    pub struct AddNode {
        /// The display name, unique among nodes.
        pub name: Name,
        /// The owner's id, or the digest of its key.
        pub owner: ActorId,
        /// The node's public key: SubjectPublicKeyInfo, DER.
        pub public_key: Blob<PUBLIC_KEY_BYTES_MAX>,
        /// The node's address.
        pub address: Address,
        /// Its role.
        #[serde(default, skip_serializing_if = "NodeRole::is_voter")]
        pub role: NodeRole,
        /// Evidence of what the node runs, signed with its key: see [`Admission::sign`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub evidence: Option<Blob<EVIDENCE_BYTES_MAX>>,
    }
}

impl AddNode {
    /// The key that will sign the node's [key renewals](crate::KeyRenewal), if the node has named one in its evidence.
    pub fn operator_key(&self) -> Option<PublicKeyDer> {
        self.operator_key_under(LATEST)
    }

    fn operator_key_under(&self, protocol: u32) -> Option<PublicKeyDer> {
        let signed = Admission::after_encryption_key(self.evidence.as_ref()?, protocol);
        self.admission().operator_key(signed, &self.public_key)
    }

    /// The node's [encryption key](crate::hybrid_keys), if it has signed one in its evidence.
    pub fn encryption_key(&self) -> Option<EncryptionKey> {
        Admission::encryption_key(self.evidence.as_ref()?, &self.public_key)
    }

    /// See [`crate::Action::for_protocol`].
    #[must_use]
    pub fn for_protocol(self, protocol: u32) -> Self {
        Self { evidence: self.evidence.map(|signed| Admission::for_protocol(&signed, protocol)), ..self }
    }

    /// The entry that the node requests.
    pub(crate) const fn admission(&self) -> Admission {
        Admission { slot: None, owner: Some(self.owner) }
    }

    /// The node's entry, or the reason against its evidence.
    fn entry(&self, tables: Tables<'_>, env: &Env) -> Read<Result<NodeEntry, Reason>> {
        with_claims(self.with_resolved_owner(tables)?, self.evidence.as_ref(), &self.admission(), tables, env)
    }

    /// The node's entry without claims, with the id of its owner. The evidence covers the owner, so no client can resolve it.
    fn with_resolved_owner(&self, tables: Tables<'_>) -> Read<NodeEntry> {
        Ok(NodeEntry { owner: tables.resolve_actor(&self.owner)?, ..self.without_evidence() })
    }

    /// The node's entry without claims.
    pub(crate) fn without_evidence(&self) -> NodeEntry {
        let Self { name, owner, public_key, address, role, .. } = self.clone();
        NodeEntry { name, owner, public_key, address, role, claims: None }
    }
}

/// `node` with the claims that its evidence proves. As long as members have set no rules for nodes, evidence that proves
/// nothing is ignored, unless its platform needs a rule.
pub(super) fn with_claims(
    node: NodeEntry,
    evidence: Option<&Blob<EVIDENCE_BYTES_MAX>>,
    admission: &Admission,
    tables: Tables<'_>,
    env: &Env,
) -> Read<Result<NodeEntry, Reason>> {
    let Some(evidence) = evidence else { return Ok(Ok(node)) };
    let protocol = tables.protocol()?;
    let operators = tables.operators_for(node.owner, Admission::unverified_under(evidence, protocol))?;
    let roots = Roots { vendors: env.vendors, ..Roots::production(operators) };
    let verified = crate::attestation::verify(admission, evidence, &node.public_key, env.time, &roots, protocol);
    Ok(match Admission::check_form(evidence, protocol).and(verified) {
        Ok((_, claims)) => Ok(NodeEntry { claims: Some(claims), ..node }),
        // No rule needs it.
        Err(_)
            if tables.node_policy()?.is_none()
                && (!Feature::CloudPlatforms.is_in(protocol) || !states_cloud(evidence, protocol)) =>
        {
            Ok(node)
        }
        Err(why) => Err(Reason::EvidenceRefused { name: node.name, why }),
    })
}

/// Whether this signed evidence states a platform that members must allow by name.
pub(crate) fn states_cloud(signed: &[u8], protocol: u32) -> bool {
    Evidence::from_bytes(Admission::unverified_under(signed, protocol))
        .is_ok_and(|evidence| evidence.tee().needs_rule())
}

impl ActionHandler for AddNode {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        let count = context.tables.nodes()?.len() + 1;
        if count > NODES_MAX {
            reasons.push(Reason::NodeCount { count });
        }
        check_node(&self.with_resolved_owner(context.tables)?, None, context.tables, reasons)?;
        // Verifying evidence takes time: do it last.
        if reasons.is_empty() {
            match self.entry(context.tables, context.env)? {
                Ok(entry) => reasons.extend(violation(context.tables.node_policy()?.as_ref(), &entry)),
                Err(reason) => reasons.push(reason),
            }
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        let entry = self.entry(Tables(tx), env)?.expect("checked: the evidence is valid");
        let slot = Tables(tx).next_slot()?;
        NODES_LAST.put(tx, &(), &slot.0);
        NODES.put(tx, &slot, &entry);
        if Tables(tx).has(Feature::OperatorKeys)?
            && let Some(key) = self.operator_key_under(Tables(tx).protocol()?)
        {
            OPERATOR_KEYS.put(tx, &slot, &key);
        }
        encryption_keys::register(tx, slot, &entry, self.encryption_key())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        let what = if self.role.is_voter() { "node" } else { "validator" };
        format!("add {what} {:?} of {} at {}", self.name.as_str(), self.owner, self.address)
    }

    fn subject(&self, tables: Tables<'_>) -> Read<Subject> {
        let owner = Some(tables.resolve_actor(&self.owner)?);
        let host = Some(self.address.host().to_owned());
        let name = Some(self.name.clone());
        let has_evidence = self.evidence.is_some();
        Ok(Subject { owner, taken_from: None, adds_node: true, has_evidence, name, host })
    }

    fn is_about(&self, actor: &ActorId, tables: Tables<'_>) -> Read<bool> {
        Ok(tables.resolve_actor(&self.owner)? == *actor)
    }
}

/// Adds every reason against the name, owner, key and address of `node` in the node list. `slot` is the node's current slot, if it has one.
pub(crate) fn check_node(
    node: &NodeEntry,
    slot: Option<NodeId>,
    tables: Tables<'_>,
    reasons: &mut Vec<Reason>,
) -> Read<()> {
    if VerifyingKey::from_spki_der(&node.public_key).is_err() {
        reasons.push(Reason::NodeKeyRefused { name: node.name.clone() });
    }
    // Its actor could not open its own share any more.
    if tables.is_share_key(&node.public_key)? {
        reasons.push(Reason::ShareKeyTaken { name: node.name.clone() });
    }
    if tables.actor(&node.owner)?.is_none() {
        reasons.push(Reason::NoSuchActor { role: "actor", id: node.owner });
    }
    for (id, other) in tables.nodes()?.into_iter().filter(|(id, _)| Some(*id) != slot) {
        if other.name == node.name {
            reasons.push(Reason::NameTaken { name: node.name.clone() });
        }
        if other.public_key == node.public_key && !node.is_suspended() {
            reasons.push(Reason::NodeTaken { node: id, what: "key" });
        }
        if other.address == node.address {
            reasons.push(Reason::NodeTaken { node: id, what: "address" });
        }
    }
    Ok(())
}

/// The reason why `node` must not run under these rules.
pub(crate) fn violation(policy: Option<&synod_attest::Policy>, node: &NodeEntry) -> Option<Reason> {
    let name = node.name.clone();
    let Some(claims) = &node.claims else { return policy.map(|_| Reason::NoEvidence { name }) };
    let why = claims.appraise(policy).iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
    (!why.is_empty()).then_some(Reason::NodeViolatesRules { name, why })
}
