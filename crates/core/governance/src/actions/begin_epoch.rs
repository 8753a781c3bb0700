//! Begins an epoch.

use synod_kv::Tx;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::entries::ServiceEntry;
use crate::format::macros::record;
use crate::tables::{Read, SERVICE, Tables};

record! {
    /// Requests new session keys. The tables count the requests; the leader begins an epoch when the count changes.
    pub struct BeginEpoch {}
}

impl ActionHandler for BeginEpoch {
    fn check(&self, _scene: &ActionContext<'_>, _reasons: &mut Vec<Reason>) -> Read<()> {
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        let service = Tables(tx).service()?;
        // Only the change matters, and earlier releases let founders begin the count anywhere.
        SERVICE.put(tx, &(), &ServiceEntry { epochs: service.epochs.wrapping_add(1), ..service });
        Ok(())
    }

    fn summary(&self, _kind: ActionKind) -> String {
        "begin an epoch with new session keys".into()
    }
}
