//! Proposals, ballots and decisions.

use synod_types::{ActorId, Digest};

use crate::actions::{Action, ActionKind};
use crate::format::bounded::{Blob, List, Name, Note};
use crate::format::macros::{record, tagged};
use crate::limits::{ACTIONS_MAX, REASONS_MAX};
use crate::policy::{Policy, Verdict};
use crate::proposals::tally::Choice;

record! {
    /// A proposal as submitted. When it closes, an outline replaces its actions and its note is shortened: the tables
    /// stay in memory forever, and the ledger keeps the full proposal.
    pub struct Proposal {
        /// The proposer.
        pub proposer: ActorId,
        /// The proposer's name at submission.
        pub proposer_name: Name,
        /// The digest that ballots refer to.
        pub digest: Digest,
        /// The actions, applied in order, all or none. Empty after the proposal closes.
        pub actions: List<Action, ACTIONS_MAX>,
        /// The outline of the actions, after the proposal closes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub outline: Option<Outline>,
        /// The proposer's explanation, shortened after the proposal closes.
        pub note: Note,
        /// The random bytes in the signed proposal, covered by the digest.
        pub nonce: Blob<16>,
        /// The expiry in the signed proposal, covered by the digest.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub expires_signed: Option<u64>,
        /// The seqno of the transaction that submitted it.
        pub seqno: u64,
        /// The ledger time of its submission, in microseconds since the Unix epoch.
        pub time: u64,
        /// The effective expiry: the signed one, or the constitution's default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub expires: Option<u64>,
        /// SHA-256 of the signed statement, which the ledger keeps with the request.
        pub statement: Blob<32>,
    }
}

record! {
    /// The summary of a closed proposal's actions.
    pub struct Outline {
        /// The kind of each action, in order.
        pub kinds: List<ActionKind, ACTIONS_MAX>,
        /// One line for each action, in order: what it did to a node, and its summary, shortened to its share of
        /// `OUTLINE_BYTES_MAX`.
        pub lines: List<Note, ACTIONS_MAX>,
    }
}

impl Proposal {
    /// The kind of each action, in order.
    pub fn kinds(&self) -> Vec<ActionKind> {
        match &self.outline {
            Some(outline) => outline.kinds.to_vec(),
            None => self.actions.iter().map(Action::kind).collect(),
        }
    }

    /// One line of bounded length for each action, in order.
    pub fn lines(&self) -> Vec<String> {
        match &self.outline {
            Some(outline) => outline.lines.iter().map(|line| line.as_str().to_owned()).collect(),
            None => self.actions.iter().map(|action| cut(action.summary(), LINE_BYTES_MAX)).collect(),
        }
    }

    /// The reduced form of the proposal after it closes. The line for an action begins with its text in `effects`, which is
    /// never shortened: a proposer could hide it behind a long name, or write a similar text in the name.
    pub(crate) fn closed(&self, effects: &[String]) -> Self {
        let each = OUTLINE_BYTES_MAX / self.actions.len().max(1);
        let effects = effects.iter().map(String::as_str).chain(std::iter::repeat(""));
        let lines = self.lines().into_iter().zip(effects);
        let lines = lines.map(|(line, effect)| Note::lossy(&format!("{effect}{}", cut(line, each)))).collect();
        let outline = Outline {
            kinds: List::new(self.kinds()).expect("one for each action"),
            lines: List::new(lines).expect("one for each action"),
        };
        let note = Note::lossy(&cut(self.note.as_str().to_owned(), OUTLINE_NOTE_BYTES_MAX));
        Self { actions: List::default(), outline: Some(outline), note, ..self.clone() }
    }
}

/// Shortens a text to `bytes_max` bytes and marks the cut with an ellipsis.
fn cut(text: String, bytes_max: usize) -> String {
    const DOTS: &str = "…";
    if text.len() <= bytes_max {
        return text;
    }
    let end = text.floor_char_boundary(bytes_max.saturating_sub(DOTS.len()));
    format!("{}{DOTS}", &text[..end])
}

/// The maximum length of a line about an action: names, an id and an address fit, a policy with sixty members does not.
const LINE_BYTES_MAX: usize = 1_000;

/// The maximum total size of the summaries of a closed proposal's actions, in bytes: two dozen nodes fit.
pub const OUTLINE_BYTES_MAX: usize = 4 << 10;

/// The maximum size of a closed proposal's note, in bytes: some sentences.
pub const OUTLINE_NOTE_BYTES_MAX: usize = 512;

tagged! {
    /// The status of a proposal.
    #[derive(Copy)]
    pub enum Status {
        /// Members can vote.
        0 => Open,
        /// Its actions took effect.
        1 => Accepted,
        /// Members voted against it.
        2 => Rejected,
        /// The proposer withdrew it.
        3 => Withdrawn,
        /// It expired.
        4 => Expired,
        /// Other decisions have made it impossible, or have changed the settings that it started from. Nothing took effect.
        5 => Failed,
        /// The proposer was removed, or has another key now.
        6 => Abandoned,
    }
}

impl Status {
    /// The name of the status in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Open => "Open",
            Self::Accepted => "Accepted",
            Self::Rejected => "Rejected",
            Self::Withdrawn => "Withdrawn",
            Self::Expired => "Expired",
            Self::Failed => "Failed",
            Self::Abandoned => "Abandoned",
        }
    }
}

record! {
    /// The decision on a proposal.
    pub struct Decision {
        /// The final status, never [`Status::Open`].
        pub status: Status,
        /// The seqno of the transaction that closed it.
        pub seqno: u64,
        /// The ledger time of that transaction.
        pub time: u64,
        /// The ballots that counted.
        pub count: Count,
        /// Each policy that applied, with its verdict. Empty if the decision needed no ballots.
        pub policies: List<PolicyCount, ACTIONS_MAX>,
        /// The codes of the reasons for a failure.
        #[serde(default)]
        pub reasons: List<Note, REASONS_MAX>,
    }
}

record! {
    /// The counted ballots of current members.
    #[derive(Copy, Default)]
    pub struct Count {
        /// The number of members.
        pub members: u32,
        /// The number of acceptances.
        pub accepting: u32,
        /// The number of rejections.
        pub rejecting: u32,
    }
}

record! {
    /// A policy with its verdict.
    pub struct PolicyCount {
        /// The kind of actions that the policy covers, or `default`.
        pub of: Name,
        /// The policy.
        pub policy: Policy,
        /// Its verdict.
        pub verdict: Verdict,
    }
}

record! {
    /// A member's ballot. A newer one replaces it until the proposal closes.
    pub struct BallotRecord {
        /// The member's choice.
        pub choice: Choice,
        /// The signed counter; the next ballot needs a higher one. 0 for automatic votes.
        pub counter: u64,
        /// The seqno of the transaction with the ballot.
        pub seqno: u64,
        /// The origin of the ballot.
        pub source: Source,
    }
}

tagged! {
    /// The origin of a ballot.
    pub enum Source {
        /// Signed by the member: SHA-256 of the statement, which the ledger keeps with the request.
        0 => Signed(Blob<32>),
        /// Cast by the member's standing rule: the digest of the rule.
        1 => Standing(Blob<32>),
    }
}
