//! Signed statements: proposals, withdrawals, ballots and standing rules.
//!
//! Each is a [`synod_crypto::statement`]. The header contains the network; the payload is a version byte and one of the
//! bodies below. To sign with an HSM: [`prepare`], sign [`Unsigned::to_be_signed`], [`Unsigned::assemble`].
//!
//! A ballot contains the proposal's digest, which covers the network and all actions. It is therefore valid for this
//! proposal in this network only.

use synod_crypto::sha256;
use synod_crypto::statement::{SignedStatement, StatementMalformed};
use synod_types::{ActorId, Decode, DecodeError, Digest, Encode, Seqno, Time};

pub use synod_crypto::statement::Unsigned;

use crate::actions::Action;
use crate::format::VERSION;
use crate::format::bounded::{Blob, List, Note};
use crate::format::macros::record;
use crate::limits::{ACTIONS_MAX, CHAIN_CERTIFICATES_MAX, PROPOSAL_BYTES_MAX};
use crate::proposals::standing::StandingRule;
use crate::proposals::tally::Choice;
use crate::request::Request;
use crate::tables::{ProposalId, Read, Tables};

/// The body of a statement.
pub trait Body: Encode + Decode {
    /// The media type in the header. It prevents the use of one kind of statement as another.
    const CONTENT_TYPE: &'static str;

    /// Whether the statement only concerns renewed certificates, which actors with an expired certificate may sign.
    ///
    /// # Errors
    /// If the tables cannot be read.
    fn is_about_renewal(&self, _tables: Tables<'_>) -> Read<bool> {
        Ok(false)
    }
}

record! {
    /// A proposal.
    pub struct ProposalBody {
        /// The proposer.
        pub proposer: ActorId,
        /// A [`pinned_nonce`], or sixteen random bytes. It allows proposing the same actions again, but submitting each proposal only once.
        pub nonce: Blob<16>,
        /// The actions, applied in order, all or none.
        pub actions: List<Action, ACTIONS_MAX>,
        /// The expiry in ledger time, in microseconds since the Unix epoch; `None` for the constitution's default.
        pub expires: Option<u64>,
        /// The proposer's explanation.
        pub note: Note,
    }
}

record! {
    /// A withdrawal of a proposal.
    pub struct WithdrawalBody {
        /// The proposal's id.
        pub proposal: ProposalId,
        /// The proposal's digest.
        pub digest: Digest,
    }
}

record! {
    /// A ballot.
    pub struct BallotBody {
        /// The proposal's id.
        pub proposal: ProposalId,
        /// The proposal's digest.
        pub digest: Digest,
        /// The member's choice.
        pub choice: Choice,
        /// Must be higher than on the member's last ballot on this proposal, to prevent replays. From 1.
        pub counter: u64,
    }
}

record! {
    /// Registers a standing rule.
    pub struct RuleBody {
        /// The rule.
        pub rule: StandingRule,
        /// Must be higher than in the member's last statement on standing rules. From 1.
        pub counter: u64,
    }
}

record! {
    /// Removes a standing rule.
    pub struct RuleRemovalBody {
        /// The rule's digest.
        pub rule: Digest,
        /// Must be higher than in the member's last statement on standing rules. From 1.
        pub counter: u64,
    }
}

impl Body for ProposalBody {
    const CONTENT_TYPE: &'static str = "application/vnd.synod.proposal";

    fn is_about_renewal(&self, tables: Tables<'_>) -> Read<bool> {
        are_renewals(&self.actions, tables)
    }
}

impl Body for WithdrawalBody {
    const CONTENT_TYPE: &'static str = "application/vnd.synod.withdrawal";

    fn is_about_renewal(&self, tables: Tables<'_>) -> Read<bool> {
        is_renewal(self.proposal, tables)
    }
}

impl Body for BallotBody {
    const CONTENT_TYPE: &'static str = "application/vnd.synod.ballot";

    fn is_about_renewal(&self, tables: Tables<'_>) -> Read<bool> {
        is_renewal(self.proposal, tables)
    }
}

impl Body for RuleBody {
    const CONTENT_TYPE: &'static str = "application/vnd.synod.standing-rule";
}

impl Body for RuleRemovalBody {
    const CONTENT_TYPE: &'static str = "application/vnd.synod.standing-rule-removal";
}

/// Whether a proposal only renews certificates. False for closed and missing proposals, which are refused later anyway.
fn is_renewal(id: ProposalId, tables: Tables<'_>) -> Read<bool> {
    let Some(proposal) = tables.proposal(id)? else { return Ok(true) };
    are_renewals(&proposal.actions, tables)
}

fn are_renewals(actions: &[Action], tables: Tables<'_>) -> Read<bool> {
    for action in actions {
        if action.renewed_actor(tables)?.is_none() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The reason why bytes are not a statement of the expected kind.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StatementRefused {
    /// The bytes are not a signed statement.
    #[error(transparent)]
    Malformed(#[from] StatementMalformed),
    /// The statement is of another kind.
    #[error("the statement has the type {found:?}, expected {expected}")]
    OtherKind {
        /// The actual media type.
        found: String,
        /// The expected media type.
        expected: &'static str,
    },
    /// The content is malformed.
    #[error("the content of the statement is malformed: {0}")]
    Content(#[from] DecodeError),
    /// The content has an unknown version.
    #[error("the content of the statement has an unknown version")]
    Version,
    /// The content is too large.
    #[error("the content of the statement takes {size} bytes; at most {PROPOSAL_BYTES_MAX} are allowed")]
    TooLarge {
        /// The size in bytes.
        size: usize,
    },
    /// The signature is invalid.
    #[error("the signature of the statement is invalid")]
    Signature,
    /// The content has an invalid value.
    #[error("{what}")]
    Value {
        /// The reason.
        what: &'static str,
    },
}

/// Creates the unsigned statement. `chain` is the signer's certificate chain, from the leaf to the actor's certificate.
///
/// # Errors
/// If the leaf is not a certificate, or its key is of an unsupported kind.
pub fn prepare<B: Body>(
    body: &B,
    network: Digest,
    created_at: Time,
    chain: Vec<Vec<u8>>,
) -> Result<Unsigned, StatementRefused> {
    let leaf = chain.first().and_then(|der| synod_crypto::Certificate::from_der(der.clone()).ok());
    let algorithm = leaf.and_then(|leaf| synod_crypto::Algorithm::of_spki(leaf.spki_der()));
    let algorithm = algorithm.ok_or(StatementRefused::Value { what: "the signer's key signs no statements" })?;
    let content_type = B::CONTENT_TYPE.to_owned();
    Ok(Unsigned { algorithm, content_type, chain, created_at, network, payload: payload(body) })
}

/// The digest of a proposal. It covers the network and the whole body.
pub fn proposal_digest(network: &Digest, body: &ProposalBody) -> Digest {
    sha256(&[PROPOSAL_LABEL, &network.0, &payload(body)])
}

/// The nonce of a proposal whose author has read the constitution as of the transaction `read_at`. The proposal fails if a later
/// transaction changes a setting that it replaces, also while it waits for its signature. With `None`, only transactions after its
/// submission count.
///
/// The nonce is four marking bytes, the seqno in six bytes, big-endian, and the `random` bytes. So the signature covers the seqno,
/// and programs that know nothing of it still compute the proposal's digest.
pub fn pinned_nonce(read_at: Option<Seqno>, random: [u8; 6]) -> Blob<16> {
    let seqno = read_at.map_or(PINNED_SEQNO_MAX, |seqno| seqno.0.min(PINNED_SEQNO_MAX));
    Blob::new([&PIN_MARK[..], &seqno.to_be_bytes()[2..], &random[..]].concat()).expect("sixteen bytes")
}

/// The seqno in a [`pinned_nonce`]; `None` for other nonces.
pub fn pinned_seqno(nonce: &[u8]) -> Option<Seqno> {
    let digits = nonce.strip_prefix(&PIN_MARK[..])?.get(..6)?;
    Some(Seqno(digits.iter().fold(0, |seqno, digit| (seqno << 8) | u64::from(*digit))))
}

/// One of four billion random nonces begins like this. Its proposal is then refused at worst.
const PIN_MARK: [u8; 4] = *b"base";

/// The largest seqno that fits into a nonce: nine years of a million transactions a second.
const PINNED_SEQNO_MAX: u64 = (1 << 48) - 1;

/// The digest of a standing rule.
pub fn rule_digest(rule: &StandingRule) -> Digest {
    sha256(&[RULE_LABEL, &rule.to_bytes()])
}

/// Parses a statement of this kind. Does not verify the signer.
pub(crate) fn open<B: Body>(bytes: &[u8]) -> Result<(B, SignedStatement), StatementRefused> {
    let statement = SignedStatement::read(bytes, CHAIN_CERTIFICATES_MAX)?;
    let Unsigned { content_type, payload, .. } = &statement.unsigned;
    if content_type != B::CONTENT_TYPE {
        return Err(StatementRefused::OtherKind { found: content_type.clone(), expected: B::CONTENT_TYPE });
    }
    if payload.len() > PROPOSAL_BYTES_MAX {
        return Err(StatementRefused::TooLarge { size: payload.len() });
    }
    match payload.split_first() {
        Some((&VERSION, body)) => Ok((B::from_bytes(body)?, statement)),
        _ => Err(StatementRefused::Version),
    }
}

/// Whether an encoded request may be a proposal. The first byte decides.
pub fn may_propose(request: &[u8]) -> bool {
    request.first() == Some(&PROPOSE_TAG)
}

/// The tag of [`Request::Propose`].
const PROPOSE_TAG: u8 = 0;

/// The proposal in an encoded request, if there is one. Does not verify the signer.
pub fn proposed(request: &[u8]) -> Option<ProposalBody> {
    match Request::from_bytes(request).ok()? {
        Request::Propose(statement) => Some(open(&statement).ok()?.0),
        _ => None,
    }
}

fn payload(body: &impl Encode) -> Vec<u8> {
    [&[VERSION], &body.to_bytes()[..]].concat()
}

const PROPOSAL_LABEL: &[u8] = b"synod proposal v1\0";
const RULE_LABEL: &[u8] = b"synod standing rule v1\0";
