//! The governance audit: executes the recorded governance requests again.
//!
//! [`synod_governance::execute`] depends only on the tables and the request. So an auditor who can decrypt the
//! administrative parts does not have to trust any enclave with the result of the members' decisions. [`Audit`]
//! executes each recorded request from the genesis block on. It rejects a ledger if a block contains another write set,
//! or announces other keys. [`synod_ledger::Verifier`] checks the signatures of the blocks: run it over the same files,
//! and pass on each verified block.

use std::collections::BTreeMap;

use synod_attest::VendorRoots;
use synod_crypto::{AuditorKeys, VerifyingKey};
use synod_governance::entries::Horizon;
use synod_governance::{
    Caller, Constitution, Env, Event, NodeEntry, ProposalId, Request, Scope, Status, Tables, UnchangedTables, execute,
};
use synod_kv::{EntryRefused, State, WriteSet};
use synod_ledger::PublicHorizon;
use synod_ledger::{
    AdminRecord, BlockKind, EpochPublic, GovernancePublic, OpenRefused, RequestRecord, SealedBlock, check_genesis,
    open_admin,
};
use synod_misbehaviour::Offence;
use synod_types::LogIndex;
use synod_types::{ActorId, AdapterId, Decode, DecodeError, Digest, Encode, NodeId, Time, TxId};

use crate::governance::rotates;
use crate::governance::tables::kind;
use crate::keys::recovery::{RecoveryRecord, needs_new_record};
use crate::precautions::{Precaution, Precautions};

/// Executes the governance requests of a ledger again, block by block.
#[derive(Default)]
pub struct Audit {
    keys: AuditorKeys,
    tables: State,
}

/// A governance transaction that the audit has confirmed.
#[derive(Clone, Debug)]
pub struct Audited {
    /// Its id.
    pub txid: TxId,
    /// Its ledger time.
    pub time: Time,
    /// The actor and its request; `None` for the genesis transaction.
    pub asked: Option<(ActorId, Request)>,
    /// Its events, in order.
    pub events: Vec<Event>,
    /// The proposal that it concerned.
    pub proposal: Option<ProposalId>,
    /// The status of that proposal afterwards.
    pub status: Option<Status>,
}

/// Why the audit rejects a ledger.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuditRefused {
    /// Only a replay needs adapters.
    #[error("members have added the adapter {0:?}, which this program lacks")]
    AdapterUnknown(String),
    /// The administrative part cannot be decrypted.
    #[error("the administrative part cannot be decrypted")]
    Open(#[from] OpenRefused),
    /// This version cannot decode the administrative part.
    #[error("the administrative part cannot be decoded by this version")]
    Malformed(#[from] DecodeError),
    /// This version cannot decode the governance tables.
    #[error("the governance tables cannot be decoded by this version")]
    Tables(#[from] EntryRefused),
    /// The block must contain a governance request of its kind, but does not.
    #[error("the block contains no governance request")]
    Missing,
    /// The genesis block writes more than its constitution, or something else.
    #[error("the genesis block does not match its constitution")]
    Genesis,
    /// The actor did not exist, or had another role.
    #[error("actor {actor} did not have the recorded role at that time")]
    Actor {
        /// The actor.
        actor: ActorId,
    },
    /// The recorded request is invalid.
    #[error("the recorded request is invalid: {0}")]
    Refused(String),
    /// The request leads to another write set.
    #[error("the write set of the block differs from the result of its request")]
    WritesDiffer,
    /// The block records another reply than the request leads to.
    #[error("the reply in the block differs from the result of its request")]
    ReplyDiffers,
    /// The announced node list differs from the tables.
    #[error("the announced node list differs from the decided one")]
    NodesDiffer,
    /// The recovery record is missing, or for other nodes or rules.
    #[error("the recovery record differs from the decided nodes and rules")]
    RecoveryDiffers,
    /// The block announces a new service key without a decision, or ignores a decision.
    #[error("the announced service key contradicts the decision of the members")]
    ServiceDiffers,
    /// The block allows a deletion that the nodes have not agreed to, or omits one.
    #[error("the announced horizon differs from the agreed one")]
    HorizonDiffers,
}

impl Audit {
    /// Creates an audit. `keys` decrypt the administrative parts; none are needed if they are public.
    pub fn new(keys: AuditorKeys) -> Self {
        Self { keys, tables: State::default() }
    }

    /// Replaces the keys, for example with those of more epochs.
    pub fn set_keys(&mut self, keys: AuditorKeys) {
        self.keys = keys;
    }

    /// The tables after the last block.
    pub const fn tables(&self) -> &State {
        &self.tables
    }

    /// The constitution after the last block; `None` before the genesis block.
    ///
    /// # Errors
    /// If this version cannot decode the tables.
    pub fn constitution(&self) -> Result<Option<Constitution>, EntryRefused> {
        Constitution::from_state(&self.tables)
    }

    /// Audits the next verified block. Returns `None` for blocks without governance.
    ///
    /// # Errors
    /// If the result differs from the block. The audit cannot continue after an error.
    pub fn block(&mut self, block: &SealedBlock) -> Result<Option<Audited>, AuditRefused> {
        match block.header.kind {
            BlockKind::Genesis => self.genesis(block).map(Some),
            BlockKind::Governance | BlockKind::Recovery => self.governance(block).map(Some),
            BlockKind::EpochStart => {
                let recovery = EpochPublic::from_bytes(&block.public)?.recovery;
                if begins_epoch(&RecoveryRecord::from_bytes(&recovery)?, &self.tables)? {
                    Ok(None)
                } else {
                    Err(AuditRefused::RecoveryDiffers)
                }
            }
            BlockKind::ViewStart | BlockKind::Application | BlockKind::Certificate => Ok(None),
        }
    }

    /// Executes a governance block that extends the audited ones, without applying it.
    ///
    /// # Errors
    /// If the block cannot be decrypted.
    pub fn check(&self, block: &SealedBlock) -> Result<Replayed, AuditRefused> {
        Ok(replayed(&self.tables, block, &self.open(block)?))
    }

    fn genesis(&mut self, block: &SealedBlock) -> Result<Audited, AuditRefused> {
        self.tables = genesis_tables(block, &self.open(block)?)?;
        let header = &block.header;
        let txid = TxId::new(header.view, header.first_seqno);
        Ok(Audited { txid, time: header.time, asked: None, events: Vec::new(), proposal: None, status: None })
    }

    fn governance(&mut self, block: &SealedBlock) -> Result<Audited, AuditRefused> {
        let (audited, tables) = reexecute(&self.tables, block, &self.open(block)?)?;
        self.tables = tables;
        Ok(audited)
    }

    fn open(&self, block: &SealedBlock) -> Result<AdminRecord, AuditRefused> {
        open_admin(block, self.keys.of(block.header.epoch))?.ok_or(AuditRefused::Missing)
    }
}

/// Whether an epoch under these tables may begin with `record`.
fn begins_epoch(record: &RecoveryRecord, tables: &State) -> Result<bool, EntryRefused> {
    Ok(record.is_for(tables)? && record.keys.is_hybrid() == Tables::new(tables).has_hybrid_keys()?)
}

/// The tables after the genesis block, whose administrative part is `admin`.
///
/// # Errors
/// If the block does not match its constitution.
pub fn genesis_tables(block: &SealedBlock, admin: &AdminRecord) -> Result<State, AuditRefused> {
    let header = &block.header;
    let writes = WriteSet::from_bytes(&admin.write_set)?;
    let mut tables = State::default();
    tables.apply(&writes, header.first_seqno);
    let constitution = Constitution::from_state(&tables)?.ok_or(AuditRefused::Genesis)?;
    let again = constitution.repeated_genesis_writes(header.time).map_err(|_| AuditRefused::Genesis)?;
    if again.to_bytes() != admin.write_set {
        return Err(AuditRefused::Genesis);
    }
    let public = check_genesis(block).map_err(|_| AuditRefused::Genesis)?.0;
    if !begins_epoch(&RecoveryRecord::from_bytes(&public.recovery)?, &tables)? {
        return Err(AuditRefused::RecoveryDiffers);
    }
    if public.keys.nodes != node_keys(&tables)? {
        return Err(AuditRefused::NodesDiffer);
    }
    Ok(tables)
}

/// Executes a governance block on the `tables` before it.
pub fn replayed(tables: &State, block: &SealedBlock, admin: &AdminRecord) -> Replayed {
    let txid = TxId::new(block.header.view, block.header.first_seqno);
    match reexecute(tables, block, admin) {
        Ok(_) => Replayed::Same,
        Err(why) => Replayed::Invalid {
            offence: offence_of(tables, block, admin),
            txid,
            reason: why.to_string(),
            follower: None,
        },
    }
}

/// The offence of the leader that has signed a governance block which [`reexecute`] refuses on `tables`.
pub fn offence_of(tables: &State, block: &SealedBlock, admin: &AdminRecord) -> Offence {
    let admits_forbidden_node = || {
        let (before, mut after) = (Tables::new(tables), tables.clone());
        after.apply(&WriteSet::from_bytes(&admin.write_set).ok()?, block.header.first_seqno);
        let mut listed = Tables::new(&after).nodes().ok()?.into_values();
        Some(listed.any(|node| before.forbids(&node) == Ok(true)))
    };
    if admits_forbidden_node() == Some(true) { Offence::WrongAdmission } else { Offence::WrongGovernance }
}

/// Executes the request of a governance block again, on the tables before it. `admin` is the decrypted administrative
/// part. Returns the transaction and the tables after it.
///
/// # Errors
/// If the result differs from the block.
pub fn reexecute(tables: &State, block: &SealedBlock, admin: &AdminRecord) -> Result<(Audited, State), AuditRefused> {
    let header = &block.header;
    let record = RequestRecord::from_shared(&admin.detail)?;
    let (AdapterId::GOVERNANCE, [call]) = (record.adapter, &record.calls[..]) else {
        return Err(AuditRefused::Missing);
    };
    let request = Request::from_bytes(&call.input)?;
    if matches!(request, Request::Recover(_)) != (header.kind == BlockKind::Recovery) {
        return Err(AuditRefused::Missing);
    }
    let actor = record.actor.id;
    let role = Tables::new(tables).actor(&actor)?.ok_or(AuditRefused::Actor { actor })?.role;
    if record.actor.kind != kind(role) as u8 {
        return Err(AuditRefused::Actor { actor });
    }
    let env = Env {
        network: header.network,
        seqno: header.first_seqno,
        time: header.time,
        root: header.parent_root,
        vendors: VendorRoots::PRODUCTION,
    };
    // The session authenticated the actor. In addition, every statement is signed.
    let caller = Caller { actor, role, key: Digest(actor.0), valid_until: Time(u64::MAX), scope: Scope::Full };
    let outcome = execute(tables, &env, &caller, &request).map_err(|why| AuditRefused::Refused(why.to_string()))?;
    if outcome.writes.to_bytes() != admin.write_set {
        return Err(AuditRefused::WritesDiffer);
    }
    let precautions = Precautions::decided(Tables::new(tables).mode()?);
    let is_answered = precautions.include(Precaution::CompareReplies) && header.kind == BlockKind::Governance;
    if is_answered && (call.reply != super::answer(&outcome).to_bytes() || call.claims.is_some()) {
        return Err(AuditRefused::ReplyDiffers);
    }
    let mut after = tables.clone();
    after.apply(&outcome.writes, header.first_seqno);
    let public = GovernancePublic::from_bytes(&block.public)?;
    if public.nodes != changed_nodes(tables, &after)? {
        return Err(AuditRefused::NodesDiffer);
    }
    if public.horizon != public_horizon(tables, &after)? {
        return Err(AuditRefused::HorizonDiffers);
    }
    // Verifiers cannot derive the new key, but they check that the previous key signed this block.
    if public.service.is_some() != rotates(tables, &after) {
        return Err(AuditRefused::ServiceDiffers);
    }
    let is_complete = match public.recovery {
        Some(recovery) => needs_new_record(tables, &after)? && RecoveryRecord::from_bytes(&recovery)?.is_for(&after)?,
        None => !needs_new_record(tables, &after)?,
    };
    if !is_complete {
        return Err(AuditRefused::RecoveryDiffers);
    }
    let audited = Audited {
        txid: TxId::new(header.view, header.first_seqno),
        time: header.time,
        asked: Some((actor, request)),
        events: outcome.events,
        proposal: outcome.proposal,
        status: outcome.status,
    };
    Ok((audited, after))
}

/// The node list that a block announces; `None` if it is the same in both tables.
pub fn changed_nodes(before: &State, after: &State) -> Result<Option<BTreeMap<NodeId, VerifyingKey>>, EntryRefused> {
    if UnchangedTables::between(before, after).nodes() {
        return Ok(None);
    }
    let (before, after) = (node_keys(before)?, node_keys(after)?);
    Ok((before != after).then_some(after))
}

/// The horizon in the tables `after`, if those `before` have another one.
pub fn moved_horizon(before: &State, after: &State) -> Result<Option<Horizon>, EntryRefused> {
    let earlier = Tables::new(before).horizon()?;
    Ok(Tables::new(after).horizon()?.filter(|moved| Some(*moved) != earlier).map(|moved| moved.horizon))
}

/// What a block announces of that horizon.
pub fn public_horizon(before: &State, after: &State) -> Result<Option<PublicHorizon>, EntryRefused> {
    let public = |horizon: Horizon| PublicHorizon { index: LogIndex(horizon.index), outline: horizon.outline };
    Ok(moved_horizon(before, after)?.map(public))
}

/// The keys of the node list, as announced in blocks.
fn node_keys(tables: &State) -> Result<BTreeMap<NodeId, VerifyingKey>, EntryRefused> {
    let nodes = Tables::new(tables).nodes()?;
    // Governance accepts only node keys of this type.
    let key = |(id, node): (NodeId, NodeEntry)| Some((id, VerifyingKey::from_spki_der(&node.public_key).ok()?));
    Ok(nodes.into_iter().filter_map(key).collect())
}

impl std::fmt::Debug for Audit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Audit(..)")
    }
}

/// The result of executing a block again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Replayed {
    /// All its transactions give the recorded results.
    Same,
    /// An adapter cannot repeat one of its calls, or it was migrated from another ledger.
    NotRepeatable,
    /// Its signer or a follower has lied, or ran another version.
    Invalid {
        /// The kind of lie.
        offence: Offence,
        /// The first wrong transaction.
        txid: TxId,
        /// What is wrong with it.
        reason: String,
        /// The follower that has computed it, if the signer has only used that result.
        follower: Option<synod_types::NodeId>,
    },
}
