//! Notices that an organisation has lost its last node, after which the service key must rotate.

use std::collections::BTreeSet;

use synod_types::ActorId;

use crate::context::Work;
use crate::protocol::Feature;
use crate::tables::{Mark, ROTATION_DUE, Read, Tables};

/// Marks a rotation as due if a decision has taken the last node from an organisation.
///
/// An organisation that keeps a node would get the new key too, so the replacement of a machine needs no rotation.
pub(super) fn note_departed_operator(work: &mut Work<'_>) -> Read<()> {
    if !work.tables().has(Feature::RotationAfterOperator)? {
        return Ok(());
    }
    let before = operators(Tables(work.state))?;
    let after = operators(work.tables())?;
    if !before.is_subset(&after) {
        ROTATION_DUE.put(&mut work.tx, &(), &Mark {});
    }
    Ok(())
}

/// The organisations that own a node.
fn operators(tables: Tables<'_>) -> Read<BTreeSet<ActorId>> {
    Ok(tables.nodes()?.values().map(|node| node.owner).collect())
}
