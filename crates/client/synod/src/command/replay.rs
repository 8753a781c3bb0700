//! `synod ledger replay`: executes every transaction again.

use std::fmt::Display;
use std::process::ExitCode;

use serde::Serialize;
use synod_crypto::random_bytes;
use synod_ledger::SealedBlock;
use synod_lsm::{Snapshots, Store};
use synod_node::{AuditRefused, Replay, ReplayError, ReplayKeys, Replayed};
use synod_types::TxId;
use synod_worker::AdapterKit;
use tempfile::TempDir;

use super::authenticity::Authenticity;
use super::decrypt::Granted;
use super::deleted;
use super::ledger::walk;
use crate::cli::ReplayArgs;
use crate::failure::{Failure, Hint, SAME_VERSION};
use crate::output;

/// The result. Programs rely on the field names.
#[derive(Default, Serialize)]
struct Summary {
    ok: bool,
    transactions: u64,
    /// Those in blocks that gave the recorded results.
    confirmed: u64,
    not_repeatable: u64,
    invalid: Vec<Invalid>,
}

/// The first wrong transaction of a block.
#[derive(Serialize)]
struct Invalid {
    txid: String,
    /// The signer, or the follower that has computed the result.
    node: u64,
    offence: &'static str,
    reason: String,
}

/// Executes a ledger again. Exit status 1 if a block has other results.
///
/// # Errors
/// If the files are damaged, old blocks were deleted, or keys are missing.
pub fn replay(args: &ReplayArgs, kits: &[AdapterKit], json: bool) -> Result<ExitCode, Failure> {
    deleted::refuse(&args.dir, "a replay executes every block from the first one on")?;
    let mut authenticity = Authenticity::new(args.service.as_deref())?;
    let keys = Granted::of_user(&args.dir, &args.keys)?;
    let (mut state, mut summary) = (Replayer::new(&keys, kits), Summary::default());
    let ledger = walk(&args.dir, |entry| {
        let Some(block) = entry.block.filter(|block| block.header.count > 0) else { return Ok(()) };
        authenticity.note(block);
        summary.add(block, state.check(block)?);
        state.apply(block)
    })?;
    authenticity.check_service(&ledger)?;
    summary.ok = summary.invalid.is_empty();
    output::json_or_text(json, &summary, || summary.text())?;
    if summary.ok {
        return Ok(ExitCode::SUCCESS);
    }
    eprintln!(
        "hint: if this is the version that the network ran at that time, keep the files and inform the members; \
         synod audit decrypt shows the recorded writes"
    );
    Ok(ExitCode::FAILURE)
}

impl Summary {
    fn add(&mut self, block: &SealedBlock, replayed: Replayed) {
        let count = u64::from(block.header.count);
        self.transactions += count;
        match replayed {
            Replayed::Same => self.confirmed += count,
            Replayed::NotRepeatable => self.not_repeatable += count,
            Replayed::Invalid { offence, txid, reason, follower } => {
                let node = follower.unwrap_or(block.header.signer).0;
                self.invalid.push(Invalid { txid: txid.to_string(), node, offence: offence.name(), reason });
            }
        }
    }

    fn text(&self) -> String {
        let Self { transactions, confirmed, not_repeatable, invalid, .. } = self;
        let line =
            |Invalid { txid, node, reason, .. }: &Invalid| format!("transaction {txid} by node {node}: {reason}\n");
        let (lines, count) = (invalid.iter().map(line).collect::<String>(), invalid.len());
        format!(
            "{lines}transactions    {transactions}\nconfirmed       {confirmed}\nnot repeatable  {not_repeatable}\n\
             invalid blocks  {count}\n"
        )
    }
}

/// A [`Replay`] with the user's keys, which begins with the first block that it applies.
pub struct Replayer<'k> {
    keys: &'k Granted,
    kits: &'k [AdapterKit],
    replay: Option<Replay>,
    history: Option<TemporaryHistory>,
}

impl<'k> Replayer<'k> {
    /// Before the genesis block.
    pub const fn new(keys: &'k Granted, kits: &'k [AdapterKit]) -> Self {
        Self { keys, kits, replay: None, history: None }
    }

    /// As [`Replay::check`].
    ///
    /// # Errors
    /// If the block cannot be decrypted or decoded.
    pub fn check(&mut self, block: &SealedBlock) -> Result<Replayed, Failure> {
        let keys = self.keys_for(block)?;
        let replayed = match &mut self.replay {
            Some(replay) => replay.check(block, keys).map_err(ReplayError::from),
            None => Replay::new(self.kits, block, keys).map(|(_, replayed)| replayed),
        };
        self.history.iter().try_for_each(TemporaryHistory::check)?;
        replayed.map_err(|error| unusable(block, &error))
    }

    /// As [`Replay::apply`].
    ///
    /// # Errors
    /// If the block cannot be decrypted or decoded.
    pub fn apply(&mut self, block: &SealedBlock) -> Result<(), Failure> {
        let keys = self.keys_for(block)?;
        let applied = match &mut self.replay {
            Some(replay) => replay.apply(block, keys).map_err(ReplayError::from),
            None => Replay::new(self.kits, block, keys).map(|(replay, _)| self.replay = Some(replay)),
        };
        applied.map_err(|error| unusable(block, &error))?;
        let history = match &mut self.history {
            Some(history) => history,
            none => none.insert(TemporaryHistory::new()?),
        };
        self.replay.iter_mut().try_for_each(|replay| history.take_from(replay))
    }

    fn keys_for(&self, block: &SealedBlock) -> Result<ReplayKeys<'k>, Failure> {
        let epoch = block.header.epoch;
        let keys = self.keys.of(epoch).and_then(|keys| Some((keys.application.as_ref()?, keys.admin.as_ref())));
        let missing = || Failure::new(format!("the key for the application data of epoch {epoch} is missing"), KEYS);
        keys.map(|(application, admin)| ReplayKeys { application, admin }).ok_or_else(missing)
    }
}

/// The older entries of a replay, in a temporary directory. The keys of its files are only in memory.
struct TemporaryHistory {
    store: Store,
    directory: TempDir,
}

/// The size at which entries leave memory, in bytes.
const MEMTABLE_BYTES: usize = 4 << 20;

const TEMPORARY_SPACE: &str = "set TMPDIR to a directory with as much free space as the ledger takes";

impl TemporaryHistory {
    fn new() -> Result<Self, Failure> {
        let directory = tempfile::Builder::new().prefix("synod-replay-").tempdir().hint(TEMPORARY_SPACE)?;
        let snapshots = Snapshots { kept: 0, older: 0, set_aside: 0, may_lack_files: false };
        let store = Store::open(synod_host::temporary_history(directory.path()), &[], snapshots, random_bytes());
        Ok(Self { store: store.hint(TEMPORARY_SPACE)?, directory })
    }

    /// Moves the full memtables of `replay` to disk.
    fn take_from(&mut self, replay: &mut Replay) -> Result<(), Failure> {
        if !replay.state().full_memtables().is_empty() {
            self.store.flush(&|| replay.state().clone()).map_err(|error| self.failure(error))?;
        }
        replay.set_disk_maps(self.store.latest().get(), MEMTABLE_BYTES);
        Ok(())
    }

    /// A failed read must not pass for a call that cannot be repeated.
    fn check(&self) -> Result<(), Failure> {
        if self.store.latest().get().is_damaged() { Err(self.failure("a file is unreadable")) } else { Ok(()) }
    }

    fn failure(&self, cause: impl Display) -> Failure {
        Failure::new(
            format!("cannot keep the history in {}: {cause}", self.directory.path().display()),
            TEMPORARY_SPACE,
        )
    }
}

/// Explains why `block` cannot be executed.
pub fn unusable(block: &SealedBlock, error: &ReplayError) -> Failure {
    let txid = TxId::new(block.header.view, block.header.first_seqno);
    let hint = if matches!(error, ReplayError::Block(AuditRefused::Open(_))) { KEYS } else { SAME_VERSION };
    Failure::new(format!("transaction {txid}: {error}"), hint)
}

const KEYS: &str = "let members grant an auditor all epochs (grant_auditor, part = \"both\"), copy the ledger after that, and set the \
                    auditor's key with --key; or use a node's directory on its machine, with the build that the node runs";
