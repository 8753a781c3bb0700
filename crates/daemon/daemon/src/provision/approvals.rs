//! The approvals with which a new node continues the ledger of a lost network: see `synod recover`.
//!
//! A node in a VM has its key only there. So it starts with the copy of the ledger and waits, until its operator adds the file
//! [`APPROVALS`] to its settings, or sends them to its client port.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_enclave::{Continuation, ContinueError, LockedNode, StoredLedger};
use synod_governance::Statement;
use synod_governance::bounded::List;
use synod_governance::limits::APPROVALS_MAX;
use synod_host::Host;
use synod_node::{RecoverError, Recovered};
use synod_threshold::SealedKeyShares;
use synod_types::boundary::{Append, SealedFiles};
use synod_types::limits::NODES_MAX;
use synod_types::{ActorId, Decode, DecodeError, Decoder, Encode, Encoder};

use super::stored_ledger;
use crate::failure::{Failure, Hint};
use crate::log;
use crate::node_dir::APPROVALS;

/// After how long the same approvals are tried again, in case the disk had failed. An attempt may read the whole ledger.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// What organisations give a new node.
#[derive(Debug, Default)]
pub struct Approvals {
    /// The signed plan of each member.
    pub statements: Vec<Statement>,
    /// The shares of each holder, encrypted to the node.
    pub shares: Vec<(ActorId, SealedKeyShares)>,
}

impl Approvals {
    /// Lets `node` continue `ledger`, the copy with which it was created. `history` has the files that its snapshots list.
    ///
    /// # Errors
    /// If a share is wrong, the shares or the statements are too few, or the ledger is invalid.
    pub(crate) fn continue_ledger(
        &self,
        node: &LockedNode,
        ledger: &StoredLedger,
        history: &Arc<dyn SealedFiles>,
    ) -> Result<Continuation, Failure> {
        for (holder, shares) in &self.shares {
            node.add_shares(*holder, shares).hint("let this organisation approve the plan again")?;
        }
        let statements = List::new(self.statements.clone()).hint("use the approvals of fewer members")?;
        node.continue_ledger(ledger, history, statements).map_err(|error| {
            let hint = match &error {
                ContinueError::Locked(_) => MORE_SHARES,
                ContinueError::Refused(RecoverError::Refused(refused)) => refused.hint(),
                _ => "synod ledger verify checks the copy",
            };
            Failure::new(error, hint)
        })
    }
}

impl Encode for Approvals {
    fn encode(&self, out: &mut Encoder) {
        out.list(&self.statements);
        out.count(self.shares.len());
        for (holder, shares) in &self.shares {
            holder.encode(out);
            shares.encode(out);
        }
    }
}

impl Decode for Approvals {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let statements = input.reading("statements").list(APPROVALS_MAX)?;
        let count = input.reading("shares").count(NODES_MAX)?;
        let shares = (0..count).map(|_| Ok((ActorId::decode(input)?, SealedKeyShares::decode(input)?)));
        Ok(Self { statements, shares: shares.collect::<Result<_, DecodeError>>()? })
    }
}

/// A running node that waits for the file [`APPROVALS`].
#[derive(Default)]
pub struct AwaitedApprovals {
    /// The content that was tried last, and when.
    tried: Option<(Vec<u8>, Instant)>,
}

impl AwaitedApprovals {
    /// Continues the host's ledger, if the file in `dir` is sufficient. Returns whether it was.
    ///
    /// # Errors
    /// If the ledger is not writable.
    pub fn try_continue(&mut self, dir: &Path, node: &LockedNode, host: &mut Host) -> Result<bool, Failure> {
        let content = fs::read(dir.join(APPROVALS)).unwrap_or_default();
        if self.tried.as_ref().is_some_and(|(tried, at)| *tried == content && at.elapsed() < RETRY_DELAY) {
            return Ok(false);
        }
        self.tried = Some((content.clone(), Instant::now()));
        if content.is_empty() {
            tracing::info!(target: log::APPROVALS, hint = "see synod recover --help", "waiting for the approvals of a recovery");
            return Ok(false);
        }
        let approvals = Approvals::from_bytes(&content).hint("run synod recover finish again");
        match approvals.and_then(|approvals| approvals.continue_ledger(node, &stored_ledger(host), &host.history())) {
            Ok(continuation) => append(continuation, host).map(|()| true),
            Err(failure) => {
                tracing::warn!(target: log::APPROVALS, %failure, "the approvals do not continue this ledger; waiting for others");
                Ok(false)
            }
        }
    }
}

/// Writes the entries of a recovery to the host's ledger.
///
/// # Errors
/// If the ledger is not writable.
pub fn append(continuation: Continuation, host: &mut Host) -> Result<(), Failure> {
    let Continuation { recovered: Recovered { records, vote }, unusable, .. } = continuation;
    for (snapshot, reason) in unusable {
        tracing::warn!(target: log::APPROVALS, %snapshot, reason, "the recovery cannot use a snapshot");
    }
    // The copy may end with entries that no signature covers.
    let truncate_from = records.first().map(|record| record.index);
    let append = Append { truncate_from, records, vote: Some(vote), ..Append::default() };
    host.write(&append).hint("check the space on the disk of the node")?;
    tracing::info!(target: log::APPROVALS, "continued the ledger with the approvals of the members");
    Ok(())
}

/// The hint if shares are missing.
pub const MORE_SHARES: &str =
    "let more organisations add their shares: synod recover approve with --share-key or --node";
