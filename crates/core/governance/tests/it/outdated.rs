//! A proposal fails once a setting that it replaces has changed, and a decision shows what it has changed.

use synod_governance::bounded::{Blob, List, TextBlob};
use synod_governance::entries::{AuditorEntry, CertificateDer, Part, Tee};
use synod_governance::limits::ADAPTER_SETTINGS_BYTES_MAX;
use synod_governance::protocol::{PROTOCOL_7, PROTOCOL_8};
use synod_governance::statement::pinned_nonce;
use synod_governance::view::{AsOf, ProposalView};
use synod_governance::*;
use synod_types::{Digest, TxId, View};

use crate::world::{BUILD, NETWORK, Org, World, code, constitution, name, set_rules};

/// Two members, who must both accept.
struct Network {
    world: World,
    orgs: [Org; 2],
}

impl Network {
    fn new(protocol: u32) -> Self {
        let orgs = ["Alpha", "Beta"].map(Org::new);
        let mut genesis = constitution(&[&orgs[0], &orgs[1]]);
        set_rules(&mut genesis);
        genesis.protocol = Some(protocol);
        Self { world: World::of(&genesis), orgs }
    }

    fn propose(&mut self, actions: Vec<Action>) -> ProposalId {
        self.world.propose(&self.orgs[0], actions).unwrap()
    }

    fn accept(&mut self, id: ProposalId) -> Status {
        match self.world.accept(&self.orgs[0], id) {
            Status::Open => self.world.accept(&self.orgs[1], id),
            closed => closed,
        }
    }

    fn decide(&mut self, action: Action) -> ProposalId {
        let id = self.propose(vec![action]);
        assert_eq!(self.accept(id), Status::Accepted);
        id
    }

    fn view(&self, id: ProposalId) -> ProposalView {
        let txid = TxId::new(View(2), self.world.seqno);
        let as_of = AsOf { network: NETWORK, txid, time: self.world.time, txid_of: &|_| None };
        view::proposal(self.world.tables(), &as_of, id, None).unwrap().unwrap()
    }
}

fn settings(adapter: &str, text: &str) -> Action {
    Action::SetAdapter(SetAdapter { name: name(adapter), settings: TextBlob::new(text.to_owned()).unwrap() })
}

fn quota(bytes: Option<u64>) -> Action {
    Action::SetStateQuota(SetStateQuota { bytes })
}

fn grant(part: Part) -> Action {
    let certificate = CertificateDer::of(&Org::new("Eve").certificate);
    let name = name("Eve");
    Action::GrantAuditor(AuditorEntry { name, certificate, part, first_epoch: 1, last_epoch: None, expires: None })
}

fn revocation() -> Action {
    Action::RevokeAuditor(RevokeAuditor { key: Digest(Org::new("Eve").id().0) })
}

#[test]
fn a_proposal_cannot_undo_a_later_decision() {
    let policy = |value| Action::SetPolicy(SetPolicy { kind: Some(ActionKind::BeginEpoch), value: Some(value) });
    let chips = |byte| {
        let ids = List::new(vec![Digest([byte; 32])]).unwrap();
        Action::SetChips(SetChips { platform: Tee::SevSnp, ids })
    };
    let pins = |unit: &str| {
        let pins = Some(serde_json::from_value(serde_json::json!({"organizational_unit": [unit]})).unwrap());
        Action::ReplaceMember(ReplaceActor { id: Org::new("Beta").id(), name: None, certificate: None, pins })
    };
    let measurement = code(BUILD.map(|byte| byte + 1));
    let approval = Action::ApproveCode(ApproveCode {
        measurement: measurement.clone(),
        framework: name("2"),
        adapter: name("log"),
        adapter_version: name("2"),
        source_commit: Blob::default(),
    });
    // What is in force, the open proposal, and the decision that overtakes it.
    let rows = [
        (None, settings("log", "a"), settings("log", "b")),
        (None, settings("shop", "a"), settings("shop", "b")),
        (None, policy(Policy::OneOfN), policy(Policy::Unanimous)),
        (None, chips(1), chips(2)),
        (None, pins("Sales"), pins("Treasury")),
        (None, approval, Action::DenyCode(DenyCode { measurement, name: None })),
        (Some(quota(Some(1 << 20))), quota(Some(2 << 20)), quota(None)),
        (Some(grant(Part::Application)), grant(Part::Both), revocation()),
    ];
    for (in_force, stale, overtaking) in rows {
        for (protocol, expected) in [(PROTOCOL_7, Status::Accepted), (PROTOCOL_8, Status::Failed)] {
            let mut network = Network::new(protocol);
            if let Some(action) = in_force.clone() {
                network.decide(action);
            }
            let id = network.propose(vec![stale.clone()]);
            assert!(!network.view(id).is_outdated);
            network.decide(overtaking.clone());
            assert_eq!(network.view(id).is_outdated, expected == Status::Failed);
            // The pins of the row shut the second member out, but its proposal has failed at the first ballot.
            if expected == Status::Accepted && stale.kind() == ActionKind::ReplaceMember {
                continue;
            }
            let before = Constitution::from_state(&network.world.state).unwrap();
            assert_eq!(network.accept(id), expected, "{}", stale.summary());
            if expected == Status::Failed {
                assert_eq!(network.view(id).decision.unwrap().reasons, ["SettingsChanged: action 1"]);
                assert_eq!(Constitution::from_state(&network.world.state).unwrap(), before);
            }
        }
    }
}

#[test]
fn other_settings_and_withdrawals_are_not_held_up() {
    let mut network = Network::new(PROTOCOL_8);
    network.decide(grant(Part::Application));
    let id = network.propose(vec![settings("log", "a"), revocation()]);
    network.decide(settings("shop", "b"));
    network.decide(grant(Part::Both));
    assert_eq!(network.accept(id), Status::Accepted);
}

#[test]
fn the_proposal_that_brings_the_rule_follows_it() {
    let reasons = vec![ActionReason { action: Some(1), reason: Reason::SettingsChanged }];
    for (overtaking, expected) in
        [(settings("log", "a"), Ok(())), (quota(Some(2 << 20)), Err(Refused::Actions { reasons }))]
    {
        let mut network = Network::new(PROTOCOL_7);
        let id = network.propose(vec![Action::SetProtocol(SetProtocol { number: PROTOCOL_8 }), quota(Some(1 << 20))]);
        network.decide(overtaking);
        assert_eq!(network.view(id).is_outdated, expected.is_err());
        let (before, last) = (network.world.state.clone(), network.world.seqno);
        assert_eq!(network.accept(id), Status::Accepted, "the results of protocol 7 stay as they are");
        assert_eq!(check_raise_is_current(&before, network.world.tables(), last), expected);
    }
}

#[test]
fn a_removal_from_before_the_rule_is_not_undone() {
    let mut network = Network::new(PROTOCOL_7);
    network.decide(grant(Part::Application));
    let id = network.propose(vec![grant(Part::Both)]);
    network.decide(revocation());
    network.decide(Action::SetProtocol(SetProtocol { number: PROTOCOL_8 }));
    assert_eq!(network.accept(id), Status::Failed);
    network.decide(grant(Part::Both));
}

#[test]
fn a_proposal_that_was_signed_before_a_change_is_refused() {
    let mut network = Network::new(PROTOCOL_8);
    let proposer = network.orgs[0].clone();
    let [stale, unrelated] = [settings("log", "a"), quota(Some(1 << 20))].map(|action| {
        let nonce = pinned_nonce(Some(network.world.seqno), [7; 6]);
        let body = ProposalBody { nonce, ..network.world.body(&proposer, vec![action]) };
        Request::Propose(proposer.sign(NETWORK, &body))
    });
    network.decide(settings("log", "b"));
    let reasons = vec![ActionReason { action: Some(0), reason: Reason::SettingsChanged }];
    assert_eq!(network.world.request(&proposer, &stale), Err(Refused::Actions { reasons }));
    assert_eq!(network.world.request(&proposer, &unrelated).unwrap().status, Some(Status::Open));
}

#[test]
fn recent_decisions_show_both_documents() {
    let mut network = Network::new(PROTOCOL_8);
    let shown = |network: &Network, id| -> Vec<_> {
        let changes = network.view(id).settings.into_iter();
        changes.map(|change| (change.before.to_vec(), change.after.to_vec())).collect()
    };
    let first = network.decide(settings("log", "a"));
    let second = network.decide(settings("log", "b"));
    assert_eq!(shown(&network, first), [(b"".to_vec(), b"a".to_vec())]);
    assert_eq!(shown(&network, second), [(b"a".to_vec(), b"b".to_vec())]);

    let large = ["c", "d", "e", "f", "g"].map(|letter| settings("log", &letter.repeat(ADAPTER_SETTINGS_BYTES_MAX)));
    let ids = large.map(|action| network.decide(action));
    assert!(shown(&network, second).is_empty());
    assert_eq!(shown(&network, ids[4]).len(), 1);
}
