//! Ends the pause after a stop of all nodes.

use synod_kv::Tx;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::format::macros::record;
use crate::tables::{PAUSED_AFTER, Read};

record! {
    /// Lets a paused network serve applications again: see [`crate::entries::Restart::Vote`].
    pub struct ResumeNetwork {
        /// The seqno of the last transaction before the pause. It ties the ballots to this pause: after another stop of all
        /// nodes, members must check the ledger again.
        pub after: u64,
    }
}

impl ActionHandler for ResumeNetwork {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        match context.tables.paused_after()? {
            None => reasons.push(Reason::NotPaused),
            Some(after) if after.0 != self.after => reasons.push(Reason::OtherPause { after: after.0 }),
            Some(_) => {}
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        PAUSED_AFTER.remove(tx, &());
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        format!("resume the network, whose ledger ended with transaction number {} when all nodes stopped", self.after)
    }
}
