//! Ends the pause after a stop of all nodes.

use synod_kv::Tx;
use synod_types::Digest;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::entries::Pause;
use crate::format::macros::record;
use crate::tables::{PAUSE, Read};

record! {
    /// Lets a paused network serve applications again: see [`crate::entries::Restart::Vote`].
    pub struct ResumeNetwork {
        /// The seqno of the last transaction before the pause.
        pub after: u64,
        /// The root over all transactions up to it. It ties the ballots to the ledger that members have checked.
        pub root: Digest,
    }
}

impl ActionHandler for ResumeNetwork {
    fn check(&self, context: &ActionContext<'_>, reasons: &mut Vec<Reason>) -> Read<()> {
        match context.tables.pause()? {
            None => reasons.push(Reason::NotPaused),
            Some(Pause { after, root }) if (after, root) != (self.after, self.root) => {
                reasons.push(Reason::OtherPause { after });
            }
            Some(_) => {}
        }
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        PAUSE.remove(tx, &());
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        format!("resume the network, whose ledger ended with transaction number {} when all nodes stopped", self.after)
    }
}
