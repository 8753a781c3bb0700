//! Runs a history on both the crate and the model, and compares them.

use std::collections::BTreeMap;

use proptest::prelude::*;
use synod_attest::VendorRoots;
use synod_governance::*;
use synod_kv::State;
use synod_types::{Seqno, Time};

use super::steps::{Step, Who, step};
use super::{KINDS, MPolicy, Model, NAMES, Rules};
use crate::world::{NETWORK, Org, START, World, constitution};

struct Life {
    orgs: Vec<Org>,
    world: World,
    model: Model,
    genesis: State,
    accepted: Vec<(Seqno, Time, Caller, Request)>,
    labels: usize,
}

impl Life {
    fn begin() -> Self {
        let orgs: Vec<_> = NAMES.iter().map(|name| Org::new(name)).collect();
        let world = World::of(&constitution(&[&orgs[0], &orgs[1], &orgs[2]]));
        let rules = Rules {
            actors: (0..3).map(|who| (who, (true, 0))).collect(),
            nodes: BTreeMap::from([(1, 0)]),
            slots: 1,
            policies: BTreeMap::new(),
        };
        let model = Model { rules, proposals: Vec::new(), now: 1, time: START.0 };
        let genesis = world.state.clone();
        Self { orgs, world, model, genesis, accepted: Vec::new(), labels: 0 }
    }

    fn who(&self, who: Who) -> usize {
        match who {
            Who::Anybody(who) => who,
            Who::Actor(place) => *self.model.rules.actors.keys().cycle().nth(place).unwrap(),
        }
    }

    fn take(&mut self, step: &Step) {
        self.model.now = self.world.seqno.0 + 1;
        let newest = self.model.proposals.len();
        match step {
            Step::Wait(seconds) => {
                self.model.time += seconds * 1_000_000;
                self.world.time = Time(self.model.time);
            }
            Step::Propose(who, actions, expires) => {
                let who = self.who(*who);
                let expires = expires.map(|seconds| self.model.time + seconds * 1_000_000);
                let real = actions.iter().map(|action| {
                    self.labels += 1;
                    action.real(&self.orgs, &format!("vn-{}", self.labels))
                });
                let real = real.collect();
                let org = self.orgs[who].clone();
                let body = ProposalBody { expires, ..self.world.body(&org, real) };
                let expected = self.model.propose(who, actions, expires);
                self.request(&org, Request::Propose(org.sign(NETWORK, &body)), expected);
            }
            Step::Vote(who, back, yes) if *back < newest => {
                let who = self.who(*who);
                let (place, org) = (newest - 1 - back, self.orgs[who].clone());
                let choice = if *yes { Choice::Accept } else { Choice::Reject };
                let ballot = self.world.ballot(&org, place as u64 + 1, choice);
                let expected = self.model.vote(who, place, *yes);
                self.request(&org, Request::Vote(org.sign(NETWORK, &ballot)), expected);
            }
            Step::Withdraw(who, back) if *back < newest => {
                let who = self.who(*who);
                let (place, org) = (newest - 1 - back, self.orgs[who].clone());
                let digest = self.world.ballot(&org, place as u64 + 1, Choice::Accept).digest;
                let body = WithdrawalBody { proposal: place as u64 + 1, digest };
                let expected = self.model.withdraw(who, place);
                self.request(&org, Request::Withdraw(org.sign(NETWORK, &body)), expected);
            }
            _ => {}
        }
        self.compare();
    }

    fn request(&mut self, org: &Org, request: Request, expected: Result<(), &'static str>) {
        let role = self.world.tables().actor(&org.id()).unwrap().map_or(Role::Participant, |actor| actor.role);
        let result = self.world.request(org, &request);
        assert_eq!(result.as_ref().map(|_| ()).map_err(Refused::code), expected, "{result:?}");
        if result.is_ok() {
            self.accepted.push((self.world.seqno, self.world.time, org.caller(role), request));
        }
    }

    fn compare(&self) {
        let tables = self.world.tables();
        let who = |id| NAMES.get(self.orgs.iter().position(|org| org.id() == id).unwrap()).unwrap();
        let actors: BTreeMap<_, _> =
            tables.actors().unwrap().iter().map(|(id, actor)| (*who(*id), actor.role == Role::Member)).collect();
        let expected: BTreeMap<_, _> =
            self.model.rules.actors.iter().map(|(who, (is_member, _))| (NAMES[*who], *is_member)).collect();
        assert_eq!(actors, expected);
        let nodes: BTreeMap<_, _> =
            tables.nodes().unwrap().iter().map(|(slot, node)| (slot.0, *who(node.owner))).collect();
        let expected: BTreeMap<_, _> =
            self.model.rules.nodes.iter().map(|(slot, owner)| (*slot, NAMES[*owner])).collect();
        assert_eq!(nodes, expected);
        let real = |policy: MPolicy| policy.real(&self.orgs);
        assert_eq!(tables.policy_default().unwrap(), real(self.model.rules.policy(None)));
        for (model, kind) in KINDS {
            let set = self.model.rules.policies.get(&Some(model)).cloned().map(real);
            assert_eq!(tables.policy_of(PolicyKey::Kind(kind)).unwrap(), set);
        }
        for place in 0..self.model.proposals.len() {
            assert_eq!(self.world.status(place as u64 + 1), self.model.status(place), "proposal {}", place + 1);
        }
    }

    /// Repeats the execution like an audit.
    fn execute_again(&self) {
        let mut state = self.genesis.clone();
        for (seqno, time, caller, request) in &self.accepted {
            let env = Env {
                network: NETWORK,
                seqno: *seqno,
                time: *time,
                root: synod_types::Digest::default(),
                vendors: VendorRoots::PRODUCTION,
            };
            let outcome = execute(&state, &env, caller, request).unwrap();
            state.apply(&outcome.writes, *seqno);
        }
        assert_eq!(state.digest(), self.world.state.digest());
        self.world.check_missed();
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn random_histories_match_the_model_and_replay(
        steps in prop::collection::vec(step(), 20..120),
    ) {
        let mut life = Life::begin();
        for step in &steps {
            life.take(step);
        }
        life.execute_again();
    }
}

/// Ensures that not everything is refused.
#[test]
fn random_lives_meet_every_ending() {
    use proptest::strategy::ValueTree as _;
    use proptest::test_runner::TestRunner;

    let mut runner = TestRunner::deterministic();
    let mut met: BTreeMap<String, usize> = BTreeMap::new();
    for _ in 0..30 {
        let steps = prop::collection::vec(step(), 100).new_tree(&mut runner).unwrap().current();
        let mut life = Life::begin();
        steps.iter().for_each(|step| life.take(step));
        for place in 0..life.model.proposals.len() {
            *met.entry(format!("{:?}", life.model.status(place))).or_default() += 1;
        }
    }
    for status in ["Open", "Accepted", "Rejected", "Withdrawn", "Expired", "Failed", "Abandoned"] {
        assert!(met.get(status).is_some_and(|count| *count >= 3), "{met:?}");
    }
}
