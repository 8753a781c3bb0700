//! The ledger: blocks, their sealing and verification, and receipts.
//!
//! A leader's [`Sealer`] builds each block on a [`Tip`]. A follower [`check`]s it against its own tip before it
//! acknowledges, and [`open`]s it to apply the content. A [`Receipt`] proves one transaction to everyone who knows the
//! service's public key. A [`Verifier`] checks ledger files without any private key.
//!
//! ```text
//! log     entry 1 (genesis block) - entry 2 - ...            engine entries carry nothing
//! chain   SHA-256(chain before || entry digest)              covers every entry, engine entries included
//! leaf    SHA-256(write set digest || SHA-256(evidence) || claims)
//! root    SHA-256(root before || tree(leaves of the block))  what the service signs
//! ```
//! Evidence is `ce:<view.seqno>:<HMAC under a session key>`. It leaves the enclave only in receipts after the commit,
//! so no receipt can exist earlier, and small write sets cannot be guessed from their leaves. Leaf, tree and receipt
//! have the form of CCF's profile of RFC 9942, so CCF's own verifier accepts them. The chained root is an extension: it appears as
//! the last step of a receipt's path.
//!
//! From protocol 7 on, the digest of an application's write set depends on the block's secret seed. So not even the holder of the
//! receipt can guess the write set.
//!
//! Digests exclude signatures, because signatures are randomized, and nodes with equal content must agree.

mod block;
mod certificate;
mod certified_receipt;
mod chain;
mod check;
mod claims;
mod content;
mod deferred;
mod deletion;
mod epoch;
mod excerpt;
mod genesis;
mod governance;
mod header;
mod history;
mod leaf;
mod leaves;
mod merkle;
mod open;
mod pool;
mod receipt;
mod redact;
mod seal;
mod signed_batch;
mod signed_request;
mod signer_history;
mod signers;
mod tip;
mod verify;

pub use block::SealedBlock;
pub use certificate::{Certificate, Cosigned, Cosigners, Handover, Round, SignedText};
pub use certified_receipt::{CertificateRefused, CertifiedReceipt, RootProof, TREES_MAX};
pub use chain::{CHAIN_START, block_entry_digest, chain_next, configuration_entry_digest, engine_entry_digest};
pub use check::{BlockRefused, check, check_alone, check_parts, check_signatures, check_without_signatures};
pub use claims::{NO_CLAIMS, adapter_claims, governance_claims};
pub use content::{ActorRecord, AdminRecord, CallRecord, Checkpoint, Content, RequestRecord, Speculated};
pub use deferred::DeferredChecks;
pub use epoch::EpochPublic;
pub use excerpt::{Excerpt, ExcerptRefused, KnownKeys};
pub use genesis::{GenesisPublic, NodeKeys, check_genesis};
pub use governance::{GovernancePublic, PublicHorizon};
pub use header::{BLOCK_FORMAT, BlockHeader, BlockKind};
pub use history::{HistoryRefused, SERVICE_KEYS_TOLD_MAX, ServiceHistory, ServiceTerm};
pub use leaf::{Leaf, evidence};
pub use open::{OpenRefused, Opened, open, open_admin, open_application, open_in};
pub use pool::{JobPool, PendingJobs};
pub use receipt::{Receipt, ReceiptRefused, VerifiedReceipt};
pub use seal::{
    BlockTooLarge, Draft, GenesisParts, Moment, PublicChange, Sealed, Sealer, ServiceIdentity, application_size,
    seal_genesis,
};
pub use signed_batch::{
    BATCH_REQUESTS_MAX, BATCH_SIGNATURE_BYTES_MAX, REQUEST_SIGNATURE_BYTES_MAX, RequestBatch, RequestSignature,
};
pub use signed_request::{SignedMessage, SignedRequest};
pub use signer_history::{SignerHistory, VoterTerm};
pub use signers::{KeyHistory, MaySign, Signers};
pub use tip::Tip;
pub use verify::{Failure, FailureReason, Report, TornTail, VerifiedEntry, Verifier};
