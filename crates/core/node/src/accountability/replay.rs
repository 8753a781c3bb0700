//! Executes a whole ledger again, offline.
//!
//! [`synod_ledger::Verifier`] checks the signatures of the blocks: run it over the same files, and pass on each verified block.
//! The caller can [move older entries to disk](Replay::set_disk_maps), as nodes do.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use synod_crypto::{AdminKey, ApplicationKey};
use synod_governance::{Tables, settings_decided};
use synod_kv::{DiskMaps, State, WriteSet};
use synod_ledger::{BlockKind, Content, SealedBlock, open_admin, open_application};
use synod_misbehaviour::Offence;
use synod_types::{ActorId, AdapterId, Decode, Encode, RequestId, Time, TxId};
use synod_worker::{AdapterKit, Apply, Reexecutor, Worker};

use crate::event::comparison::{Difference, Requirements, first_fault};
use crate::governance::audit::{AuditRefused, Replayed, genesis_tables, replayed};
use crate::governance::genesis::{GenesisRefused, adapters_named};
use crate::log::chain::Readable;
use crate::log::sealing::may_be_speculated;
use crate::requests::signatures::{RequestVerifier, signed_ids};
use crate::requests::table::WINDOW;

/// The state of a ledger after some of its blocks.
pub struct Replay {
    tables: State,
    /// The names of the network's adapters, by ID.
    adapters: Vec<String>,
    program: Vec<AdapterKit>,
    reexecutor: Reexecutor,
    verifier: RequestVerifier,
    /// When signed requests were executed.
    signed: HashMap<(ActorId, RequestId), Time>,
}

/// The session keys of an epoch.
#[derive(Clone, Copy)]
pub struct ReplayKeys<'k> {
    /// The key of the application parts.
    pub application: &'k ApplicationKey,
    /// The key of the administrative parts; not needed if they are public.
    pub admin: Option<&'k AdminKey>,
}

/// Why a ledger cannot be executed again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    /// A block cannot be decrypted or decoded, or the genesis block does not match its constitution.
    #[error(transparent)]
    Block(#[from] AuditRefused),
    /// This program lacks an adapter, or the adapter refuses its settings.
    #[error(transparent)]
    Adapters(#[from] GenesisRefused),
}

impl Replay {
    /// Begins with the genesis block. Also returns whether its settings give the recorded state of the adapters.
    ///
    /// # Errors
    /// If the keys are wrong, or `kits` lacks an adapter.
    pub fn new(
        kits: &[AdapterKit],
        genesis: &SealedBlock,
        keys: ReplayKeys<'_>,
    ) -> Result<(Self, Replayed), ReplayError> {
        let admin = open_admin(genesis, keys.admin).map_err(AuditRefused::from)?.ok_or(AuditRefused::Missing)?;
        let tables = genesis_tables(genesis, &admin)?;
        let entries = Tables::new(&tables).adapters().map_err(AuditRefused::from)?;
        let program = kits.to_vec();
        let kits = adapters_named(kits, entries.iter().map(|entry| entry.name.as_str()))?;
        let settings: Vec<_> =
            (0..).map(AdapterId).zip(&entries).map(|(id, entry)| (id, &entry.settings[..])).collect();
        let expected = Worker::genesis(&kits, &settings).map_err(GenesisRefused::from)?;
        let setup = content(genesis, keys)?.setup.ok_or(AuditRefused::Genesis)?;
        let mut reexecutor = Reexecutor::with_program(&kits, &program);
        reexecutor
            .apply(&Apply::one(genesis.header.first_seqno, &WriteSet::from_bytes(&setup).map_err(AuditRefused::from)?));
        let txid = TxId::new(genesis.header.view, genesis.header.first_seqno);
        let difference =
            (expected.to_bytes() != setup).then_some(Difference { txid, part: "write set", computed: None });
        let replayed = if reexecutor.is_migrated(txid) { Replayed::NotRepeatable } else { Replayed::of(difference) };
        Ok((
            Self {
                tables,
                adapters: kits.iter().map(|kit| kit.name.to_owned()).collect(),
                program,
                reexecutor,
                verifier: RequestVerifier::default(),
                signed: HashMap::new(),
            },
            replayed,
        ))
    }

    /// See [`Reexecutor::set_disk_maps`].
    pub fn set_disk_maps(&mut self, disk: Arc<dyn DiskMaps>, memtable_bytes: usize) {
        self.reexecutor.set_disk_maps(disk, memtable_bytes);
    }

    /// The state of the adapters.
    pub const fn state(&self) -> &State {
        self.reexecutor.state()
    }

    /// Executes a block that extends the state, which does not change.
    ///
    /// # Errors
    /// If the block cannot be decrypted or decoded, or this program lacks an adapter that members have added.
    ///
    /// # Panics
    /// If the block does not begin with the next transaction.
    pub fn check(&mut self, block: &SealedBlock, keys: ReplayKeys<'_>) -> Result<Replayed, AuditRefused> {
        let header = &block.header;
        if header.kind == BlockKind::Application {
            // Without an added adapter, the state is incomplete, and a difference would prove nothing.
            if let Some(name) = self.adapters.iter().find(|name| self.program.iter().all(|kit| kit.name != *name)) {
                return Err(AuditRefused::AdapterUnknown(name.clone()));
            }
            let mut content = content(block, keys)?;
            // Only an invalid governance block leaves such tables, and its own check has reported that. An error would lose the report.
            let Ok(mode) = Tables::new(&self.tables).mode() else { return Ok(Replayed::NotRepeatable) };
            if !may_be_speculated(&content, Tables::new(&self.tables), mode) {
                content.speculated.clear();
            }
            if signed_ids(&content).collect::<HashSet<_>>().len() < content.signed.len()
                || signed_ids(&content)
                    .any(|id| self.signed.get(&id).is_some_and(|time| header.time.since(*time) <= WINDOW))
            {
                let txid = TxId::new(header.view, header.first_seqno);
                return Ok(Replayed::of(Some(Difference { txid, part: "call", computed: None })));
            }
            // Blocks do not show when a listed voter began to co-sign.
            let required = Requirements { tables: self.tables.clone(), mode, cosigners: None };
            let difference =
                first_fault(&mut self.reexecutor, &self.verifier, &self.adapters, header, &content, &required);
            return Ok(difference.map_or(Replayed::NotRepeatable, Replayed::of));
        }
        Ok(open_admin(block, keys.admin)?.map_or(Replayed::Same, |admin| replayed(&self.tables, block, &admin)))
    }

    /// Applies the next block as it is recorded, like the nodes, even if it is invalid.
    ///
    /// # Errors
    /// If the block cannot be decrypted or decoded.
    ///
    /// # Panics
    /// If the block does not begin with the next transaction.
    pub fn apply(&mut self, block: &SealedBlock, keys: ReplayKeys<'_>) -> Result<(), AuditRefused> {
        let seqno = block.header.first_seqno;
        if block.header.kind == BlockKind::Application {
            let Readable { apply, content } = Readable::new(seqno, content(block, keys)?)?;
            if apply.write_sets.len() != block.header.count as usize {
                return Err(AuditRefused::Missing);
            }
            self.reexecutor.apply(&apply);
            if self.signed.len() + content.signed.len() > self.signed.capacity() {
                self.signed.retain(|_, time| block.header.time.since(*time) <= WINDOW);
                self.signed.reserve(self.signed.len());
            }
            self.signed.extend(signed_ids(&content).map(|id| (id, block.header.time)));
        } else if let Some(admin) = open_admin(block, keys.admin)? {
            self.tables.apply(&WriteSet::from_bytes(&admin.write_set)?, seqno);
            if settings_decided(&self.tables).count() > self.adapters.len() {
                self.adapters = Tables::new(&self.tables).adapter_names()?;
            }
            self.reexecutor.apply(&Apply::one(seqno, &WriteSet::default()));
        }
        Ok(())
    }
}

impl Replayed {
    fn of(difference: Option<Difference>) -> Self {
        difference.map_or(Self::Same, |Difference { txid, part, computed }| Self::Invalid {
            follower: computed.map(|(node, _)| node),
            offence: Offence::WrongExecution,
            txid,
            reason: match part {
                "call" => "its call is forged or repeated".into(),
                part => format!("another execution does not give its {part}"),
            },
        })
    }
}

fn content(block: &SealedBlock, keys: ReplayKeys<'_>) -> Result<Content, AuditRefused> {
    open_application(block, keys.application)?.ok_or(AuditRefused::Missing)
}
