//! All that voters could sign within the bounds of a case.

use std::fmt;

use synod_agreement::{Claim, Proposal};
use synod_ledger::{Round, SignedText};
use synod_types::View;

use crate::case::Failure;
use crate::history::History;
use crate::network::Network;

/// A set of statements. Each has one bit, by its position among the [`Statements`].
pub type StatementSet = u64;

/// The statements of a case, by ascending view.
pub struct Statements(Vec<Statement>);

pub struct Statement {
    pub kind: Kind,
    pub view: View,
    pub base: History,
    pub entry: History,
    pub text: SignedText,
    /// Statements with the same text share their bit, because a signature of one is also a signature of the other.
    pub bit: StatementSet,
}

#[derive(Clone, Copy)]
pub enum Kind {
    Vote(Claim),
    Prepare(Proposal),
    Cosign(Proposal),
}

impl Statements {
    pub fn new(network: &Network) -> Self {
        let mut statements = Self(Vec::new());
        for view in (1..=network.case.views).map(View) {
            for base in network.case.entries() {
                for entry in network.case.entries().filter(|entry| entry.contains(base)) {
                    statements.add_all(network, view, base, entry);
                }
            }
        }
        statements
    }

    pub fn iter(&self) -> impl Iterator<Item = &Statement> {
        self.0.iter()
    }

    /// The statements that have these `texts`.
    pub fn set_of(&self, texts: &[SignedText]) -> StatementSet {
        let bit_of = |text| self.bit_of(text).expect("a voter signs only statements about the offered logs");
        texts.iter().map(bit_of).fold(0, |set, bit| set | bit)
    }

    fn bit_of(&self, text: &SignedText) -> Option<StatementSet> {
        self.iter().find(|statement| statement.text == *text).map(|statement| statement.bit)
    }

    fn add_all(&mut self, network: &Network, view: View, base: History, entry: History) {
        let round = Round { view, base: base.index() };
        let claim = Claim { by: network.voters_after(base).digest(), round, entry: entry.entry() };
        let mut texts = vec![(Kind::Vote(claim), claim.text())];
        if entry != base {
            let proposal = Proposal { statement: network.statement(entry), round };
            texts.push((Kind::Prepare(proposal), proposal.prepare_text()));
            texts.push((Kind::Cosign(proposal), proposal.cosign_text()));
        }
        for (kind, text) in texts {
            assert!(self.0.len() < StatementSet::BITS as usize, "the case has too many statements");
            let bit = self.bit_of(&text).unwrap_or(1 << self.0.len());
            self.0.push(Statement { kind, view, base, entry, text, bit });
        }
    }
}

impl Statement {
    /// What is wrong if both this statement and `other` have a proof.
    pub fn contradiction(&self, other: &Self) -> Option<Failure> {
        match (self.kind, other.kind) {
            (Kind::Cosign(_), Kind::Cosign(_)) if self.entry.conflicts_with(other.entry) => Some(Failure::Fork),
            (Kind::Prepare(first), Kind::Prepare(second)) if first.round == second.round && first != second => {
                Some(Failure::TwoPrepared)
            }
            _ => None,
        }
    }
}

impl fmt::Display for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { view, base, entry, .. } = self;
        let signatures = match self.kind {
            Kind::Vote(_) => "votes",
            Kind::Prepare(_) => "prepare signatures",
            Kind::Cosign(_) => "co-signatures",
        };
        write!(f, "{signatures} for {entry:?} on {base:?} in view {}", view.0)
    }
}

/// Whether `set` has all statements of `subset`.
pub const fn includes(set: StatementSet, subset: StatementSet) -> bool {
    subset & !set == 0
}
