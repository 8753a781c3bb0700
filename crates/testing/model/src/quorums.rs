//! Which runs of the honest nodes fit together.

use crate::network::Network;
use crate::reach::Outcome;
use crate::statements::{StatementSet, Statements, includes};

/// The sets of honest nodes that are a quorum together with the liars.
pub struct Quorums(Vec<Quorum>);

struct Quorum {
    /// Positions among the honest nodes.
    members: Vec<usize>,
    /// The statements for which it counts: those before the handover, or those after it.
    decides: StatementSet,
}

impl Quorums {
    pub fn new(network: &Network, statements: &Statements) -> Self {
        let mut quorums = Vec::new();
        for subset in 0..1_usize << network.honest.len() {
            let members = Vec::from_iter((0..network.honest.len()).filter(|member| subset & (1 << member) != 0));
            let signs = |node| network.liars.contains(&node) || members.iter().any(|it| network.honest[*it] == node);
            let decided = statements.iter().filter(|statement| network.voters_after(statement.base).suffice(signs));
            let decides = decided.fold(0, |set, statement| set | statement.bit);
            if decides != 0 {
                quorums.push(Quorum { members, decides });
            }
        }
        Self(quorums)
    }

    /// The statements that a quorum has signed in `outcomes`. Nodes beyond the end of that list count as having signed everything.
    pub fn proven(&self, outcomes: &[Outcome]) -> StatementSet {
        let proven_by = |quorum: &Quorum| {
            let members = quorum.members.iter().filter_map(|member| outcomes.get(*member));
            members.fold(quorum.decides, |set, outcome| set & outcome.signed)
        };
        self.0.iter().map(proven_by).fold(0, |all, proven| all | proven)
    }

    /// Each way to choose one of the `outcomes` for each node, such that a quorum has signed each of the `proofs`.
    pub fn combinations(&self, outcomes: &[Vec<Outcome>], proofs: StatementSet) -> Vec<Vec<Outcome>> {
        let mut combinations = vec![Vec::new()];
        for choices in outcomes {
            let mut longer = Vec::new();
            for mut combination in combinations {
                for choice in choices {
                    combination.push(*choice);
                    if includes(self.proven(&combination), proofs) {
                        longer.push(combination.clone());
                    }
                    combination.pop();
                }
            }
            combinations = longer;
        }
        combinations
    }
}
