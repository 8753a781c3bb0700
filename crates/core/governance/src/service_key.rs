//! Replaces the service key after a conviction, and after an organisation has lost its last node.
//!
//! Every node has the service key, so its operator may know it. A new key derives from the session keys, and that operator also
//! knows those of the epoch in which it leaves. So the decision only marks the rotation as due. The leader requests it in a second
//! transaction, after the change of the node list has ended that epoch.

use crate::actions::request_rotation;
use crate::context::Work;
use crate::event::Event;
use crate::refused::Refused;
use crate::tables::{ROTATION_DUE, Tables};

impl Tables<'_> {
    /// Whether a convicted node or a former operator may know the service key.
    pub fn is_rotation_due(&self) -> bool {
        ROTATION_DUE.has(self.0, &())
    }
}

/// Replaces the service key, if that is due.
pub(crate) fn rotate_service_key(work: &mut Work<'_>) -> Result<(), Refused> {
    if !work.tables().is_rotation_due() {
        return Err(Refused::NotDue);
    }
    request_rotation(&mut work.tx)?;
    ROTATION_DUE.remove(&mut work.tx, &());
    work.events.push(Event::ServiceKeyReplaced);
    Ok(())
}
