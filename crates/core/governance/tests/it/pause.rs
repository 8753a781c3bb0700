//! The pause after a stop of all nodes.

use synod_governance::entries::{Pause, Restart};
use synod_governance::*;
use synod_types::Digest;

use crate::world::*;

fn refusal(world: &mut World, proposer: &Org, Pause { after, root }: Pause) -> Reason {
    match world.propose(proposer, vec![Action::ResumeNetwork(ResumeNetwork { after, root })]) {
        Err(Refused::Actions { mut reasons }) => reasons.remove(0).reason,
        other => panic!("{other:?}"),
    }
}

#[test]
fn members_end_exactly_the_current_pause() {
    let [a, b, c] = ["Alpha", "Beta", "Gamma"].map(Org::new);
    let mut world = World::of(&constitution(&[&a, &b, &c]));
    assert_eq!(world.request(&a, &Request::Pause).unwrap_err(), Refused::RestartIsAutomatic);
    world.decide(&[&a, &b], vec![Action::SetRestart(SetRestart { value: Some(Restart::Vote) })]);
    assert_eq!(refusal(&mut world, &a, Pause { after: 1, root: Digest::default() }), Reason::NotPaused);

    let first = world.seqno;
    assert_eq!(world.request(&a, &Request::Pause).unwrap().events, [Event::Paused { after: first }]);
    world.request(&a, &Request::Pause).unwrap();
    let pause @ Pause { after, root } = world.tables().pause().unwrap().unwrap();
    for other in [Pause { after: first.0, root }, Pause { after, root: Digest([7; 32]) }] {
        assert_eq!(refusal(&mut world, &a, other), Reason::OtherPause { after });
    }

    world.decide(&[&a, &b], vec![Action::SetRestart(SetRestart { value: None })]);
    assert_eq!(world.tables().pause(), Ok(Some(pause)), "the setting is for later stops");
    world.decide(&[&a, &b], vec![Action::ResumeNetwork(ResumeNetwork { after, root })]);
    assert_eq!(world.tables().pause(), Ok(None));
}
