//! Accepts a loss that the other actions of a proposal cause.

use synod_kv::Tx;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::format::macros::{record, tagged};
use crate::tables::Read;

record! {
    /// Lets the leader order the decision although it causes this loss. It changes no table, and holds only for its own proposal.
    pub struct AcceptLoss {
        /// What may be lost.
        pub loss: Loss,
    }
}

tagged! {
    /// What a change of the nodes can cost.
    #[derive(Copy)]
    pub enum Loss {
        /// The last copies of payloads.
        0 => Payloads,
        /// The last copy of the ledger's older records.
        1 => Records,
        /// The shares that a restart of all nodes needs, until new nodes have joined.
        2 => Shares,
        /// The shares with which nodes sign for funds in the vault.
        3 => Vault,
    }
}

impl ActionHandler for AcceptLoss {
    fn check(&self, _context: &ActionContext<'_>, _reasons: &mut Vec<Reason>) -> Read<()> {
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, _tx: &mut Tx<'_>) -> Read<()> {
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        let consequence = match self.loss {
            Loss::Payloads => "payloads may be lost with their last copy",
            Loss::Records => "no node may have the older records of the ledger",
            Loss::Shares => "the network may be unable to start again if all nodes stop",
            Loss::Vault => "only the council may be able to move the bitcoin in the vault",
        };
        format!("accept a loss: {consequence}")
    }
}
