//! The checks of a ledger file that do not depend on their order, so that several threads can share a ledger.

use std::sync::Arc;

use crate::block::SealedBlock;
use crate::check::check_alone;
use crate::signers::Signers;
use crate::verify::{Failure, FailureReason};

/// The digests and signatures of the application blocks in one file: nearly all the work of a verification. See
/// [`Verifier::file_deferring`](crate::Verifier::file_deferring).
#[derive(Debug)]
#[must_use = "the file is not verified until these checks have passed"]
pub struct DeferredChecks {
    file: String,
    /// Each block with its offset in the file, and the keys that may sign it.
    blocks: Vec<(usize, SealedBlock, Arc<Signers>)>,
}

impl DeferredChecks {
    pub(crate) fn new(file: &str) -> Self {
        Self { file: file.to_owned(), blocks: Vec::new() }
    }

    pub(crate) fn push(&mut self, offset: usize, block: SealedBlock, signers: Arc<Signers>) {
        self.blocks.push((offset, block, signers));
    }

    /// Runs the checks.
    ///
    /// # Errors
    /// The first block that differs from its header, or has an invalid signature.
    pub fn run(self) -> Result<(), Failure> {
        for (offset, block, signers) in self.blocks {
            if let Err(refused) = check_alone(&block, &*signers) {
                return Err(Failure {
                    file: self.file,
                    offset: offset as u64,
                    reason: FailureReason::Refused(refused),
                });
            }
        }
        Ok(())
    }
}
