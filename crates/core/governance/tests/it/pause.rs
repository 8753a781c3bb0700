//! The pause after a stop of all nodes.

use synod_governance::entries::Restart;
use synod_governance::*;

use crate::world::*;

fn refusal(world: &mut World, proposer: &Org, after: u64) -> Reason {
    match world.propose(proposer, vec![Action::ResumeNetwork(ResumeNetwork { after })]) {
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
    assert_eq!(refusal(&mut world, &a, 1), Reason::NotPaused);

    let first = world.seqno;
    assert_eq!(world.request(&a, &Request::Pause).unwrap().events, [Event::Paused { after: first }]);
    let after = world.seqno;
    world.request(&a, &Request::Pause).unwrap();
    assert_eq!(refusal(&mut world, &a, first.0), Reason::OtherPause { after: after.0 });

    world.decide(&[&a, &b], vec![Action::SetRestart(SetRestart { value: None })]);
    assert_eq!(world.tables().paused_after(), Ok(Some(after)), "the setting is for later stops");
    world.decide(&[&a, &b], vec![Action::ResumeNetwork(ResumeNetwork { after: after.0 })]);
    assert_eq!(world.tables().paused_after(), Ok(None));
}
