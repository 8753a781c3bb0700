//! The rotation of the service key after an operator has left.

use synod_governance::*;
use synod_types::NodeId;

use crate::world::*;

/// Alpha owns the nodes 1 to 3, and Beta owns node 4.
#[test]
fn the_key_rotates_once_an_organisation_has_no_node() {
    let alpha = Org::new("Alpha");
    let beta = Org::new("Beta");
    let remove = |slot| Action::RemoveNode(RemoveNode { node: NodeId(slot) });
    let transfer = Action::ReplaceNode(ReplaceNode {
        node: NodeId(4),
        name: None,
        owner: Some(alpha.id()),
        public_key: None,
        address: None,
        evidence: None,
    });
    let new_machine = Action::AddNode(new_node("new", beta.id()));
    for (protocol, actions, is_due) in [
        (8, vec![remove(4)], true),
        (8, vec![transfer], true),
        // The requested key derives from session keys that Beta knows.
        (8, [rotate(), vec![remove(4)]].concat(), true),
        (8, vec![remove(3)], false),
        (8, vec![new_machine, remove(4)], false),
        (7, vec![remove(4)], false),
    ] {
        let mut constitution = constitution(&[&alpha, &beta]);
        let owners = [alpha.id(), alpha.id(), alpha.id(), beta.id()];
        let entry = |(slot, owner)| (NodeId(slot), node(&format!("machine{slot}"), owner));
        constitution.nodes = (1..).zip(owners).map(entry).collect();
        constitution.protocol = Some(protocol);
        let mut world = World::of(&constitution);
        assert_eq!(world.decide(&[&alpha, &beta], actions.clone()), Status::Accepted, "{actions:?}");

        let rotations = world.tables().service().unwrap().rotations;
        assert_eq!(world.request(&alpha, &Request::RotateServiceKey).is_ok(), is_due, "{actions:?}");
        assert_eq!(world.tables().service().unwrap().rotations, rotations + u64::from(is_due));
        assert!(!world.tables().is_rotation_due());
    }
}
