//! `set_role`: whether nodes without a vote execute blocks again.

use synod_kv::Tx;
use synod_types::NodeId;
use synod_types::limits::NODES_MAX;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::format::bounded::List;
use crate::format::macros::{record, tagged};
use crate::tables::{Mark, REPLICAS, Read};

record! {
    /// Sets the role of nodes that were added as validators. Whether a node votes never changes.
    pub struct SetRole {
        /// Their slots.
        pub nodes: List<NodeId, NODES_MAX>,
        /// Their new role.
        pub role: LearnerRole,
    }
}

tagged! {
    /// What a node without a vote does. Both kinds hold the ledger and serve clients.
    #[derive(Copy)]
    pub enum LearnerRole {
        /// It executes every block again.
        0 => Validator,
        /// It only applies the results.
        1 => Replica,
    }
}

impl ActionHandler for SetRole {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        for (place, &node) in self.nodes.iter().enumerate() {
            match context.tables.node(node)? {
                _ if self.nodes.iter().take(place).any(|earlier| *earlier == node) => {
                    reasons.push(Reason::NodeRepeats { node })
                }
                None => reasons.push(Reason::NoSuchNode { node }),
                Some(entry) if entry.role.is_voter() => reasons.push(Reason::NodeVotes { node }),
                Some(_) => {}
            }
        }
        let has_role = |node| REPLICAS.has(context.tables.0, node) == (self.role == LearnerRole::Replica);
        if reasons.is_empty() && self.nodes.iter().all(has_role) {
            reasons.push(Reason::NothingChanges);
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        let mark = (self.role == LearnerRole::Replica).then_some(&Mark {});
        self.nodes.iter().for_each(|node| REPLICAS.set(tx, node, mark));
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        let role = match self.role {
            LearnerRole::Validator => "validators, which execute every block again",
            LearnerRole::Replica => "replicas, which execute no block again",
        };
        let nodes: Vec<_> = self.nodes.iter().map(NodeId::to_string).collect();
        format!("make these nodes {role}: {}", nodes.join(", "))
    }
}
