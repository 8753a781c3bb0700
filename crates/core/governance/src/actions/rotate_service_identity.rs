//! Replaces the key of the service.

use synod_kv::Tx;

use super::{ActionContext, ActionHandler, ActionKind};
use crate::actions::reason::Reason;
use crate::context::Env;
use crate::entries::ServiceEntry;
use crate::format::macros::record;
use crate::tables::{Read, SERVICE, Tables};

record! {
    /// Requests a new service key. The tables count the requests; nodes derive a new key when a transaction changes the
    /// count.
    pub struct RotateServiceIdentity {}
}

impl ActionHandler for RotateServiceIdentity {
    fn check(&self, _scene: &ActionContext<'_>, _reasons: &mut Vec<Reason>) -> Read<()> {
        Ok(())
    }

    fn apply(&self, _kind: ActionKind, _env: &Env, tx: &mut Tx<'_>) -> Read<()> {
        request_rotation(tx)
    }

    fn summary(&self, _kind: ActionKind) -> String {
        "rotate the service's identity".into()
    }
}

/// Counts one more request for a new service key.
pub(crate) fn request_rotation(tx: &mut Tx<'_>) -> Read<()> {
    let service = Tables(tx).service()?;
    // Only the change matters, and earlier releases let founders begin the count anywhere.
    SERVICE.put(tx, &(), &ServiceEntry { rotations: service.rotations.wrapping_add(1), ..service });
    Ok(())
}
