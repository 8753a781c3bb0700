//! Followers check the governance blocks and the epochs of a leader.

use bytes::Bytes;
use synod_attest::VendorRoots;
use synod_crypto::x509::{Validity, actor_certificate};
use synod_crypto::{ActorKey, AdminKey, ApplicationKey, Certificate, LedgerKeys, NodeKey, ServiceKey, SessionKeys};
use synod_governance::bounded::{Blob, List, Name, Note};
use synod_governance::entries::CertificateDer;
use synod_governance::statement::prepare;
use synod_governance::{
    Action as Asked, ActionReason, AddActor, BallotBody, Choice, Env, Event, Pins, ProposalBody, Reason, Refused,
    Request, Role, RotateServiceIdentity, Tables,
};
use synod_kv::State;
use synod_ledger::{AdminRecord, EpochPublic, Moment, PublicChange, RequestRecord};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{
    ActorId, AdapterId, Decode, Encode, Epoch, LogIndex, NodeId, RequestId, Seqno, Time, Untrusted, View,
};
use synod_worker::{ActorFacts, ActorKind};

use crate::governance::audit::AuditRefused;
use crate::governance::genesis::Genesis;
use crate::governance::{Governance, answer, carry_out, nothing, record, refusal};
use crate::log::chain::Position;
use crate::log::sealing::{CheckRefused, Seals};
use crate::types::{ClientRequest, SessionValidity};
use crate::{Config, Start, StartError};

const NOW: Time = Time(1_800_000_000_000_000);

/// A network with one node and one member, an open view and a proposal of the member.
struct World {
    genesis: LogRecord,
    seals: Seals,
    parent: Position,
    member: ActorId,
    founder: (ActorKey, Certificate),
    proposal: Bytes,
}

impl World {
    fn new() -> Self {
        let certificate = actor_certificate(&ActorKey::from_seed(&[4; 32]), "Shipping Line", VALIDITY);
        Self::with(Asked::AddParticipant(AddActor {
            name: Name::new("Shipping Line").unwrap(),
            certificate: CertificateDer::of(&certificate),
            pins: Pins::default(),
        }))
    }

    fn with(action: Asked) -> Self {
        Self::of_network(5, action)
    }

    /// All networks have the same keys.
    fn of_network(salt: u8, action: Asked) -> Self {
        let (service_key, node_key) = (ServiceKey::from_seed(&[1; 32]), NodeKey::from_seed(&[2; 32]));
        let (application, admin) = (ApplicationKey::new([8; 32]), AdminKey::new([9; 32]));
        let session_keys = SessionKeys { epoch: Epoch(1), application, admin, nodes: None };
        let key = ActorKey::from_seed(&[3; 32]);
        let founder = actor_certificate(&key, "Port of Antwerp", VALIDITY);
        let member = founder.actor_id();
        let mut genesis = Genesis::new("network", Time(1)).unwrap();
        genesis.add_actor(Role::Member, "Port of Antwerp", &founder).unwrap();
        genesis.add_node(NodeId(1), "node 1", member, node_key.verifying_key(), "127.0.0.1:7001").unwrap();
        let record = genesis.seal(&[], &service_key, &session_keys, [salt; 32]).unwrap();
        let keys = LedgerKeys { service: service_key, session: vec![session_keys] };
        let (seals, _, mut first) = Seals::new(NodeId(1), &record, node_key, keys).unwrap();
        first.tables.apply(&genesis.constitution.genesis_writes(Time(1)).unwrap(), Seqno(1));
        first.mode = Tables::new(&first.tables).mode().unwrap();

        let body = ProposalBody {
            proposer: member,
            nonce: Blob::new(vec![6; 16]).unwrap(),
            actions: List::new(vec![action]).unwrap(),
            expires: None,
            note: Note::default(),
        };
        let unsigned = prepare(&body, first.tip.network, NOW, vec![founder.der().to_vec()]).unwrap();
        let signature = key.sign(&unsigned.to_be_signed());
        let proposal = Request::Propose(Blob::new(unsigned.assemble(&signature.0)).unwrap()).to_bytes().into();

        let elected = first.tip.after_engine_entry(first.tip.index.next(), View(2)).unwrap();
        let elected = Position::after(&first, elected, record.clone(), None);
        let parent = seals.seal_view_start(&elected, moment(), [7; 32]);
        Self { genesis: record, seals, parent, member, founder: (key, founder), proposal }
    }

    /// After the proposal. The next request is the deciding ballot.
    fn at_decision(self) -> Self {
        let parent = self.check(|_, _, _| ()).unwrap();
        let digest = Tables::new(&parent.tables).proposal(1).unwrap().unwrap().digest;
        let ballot = BallotBody { proposal: 1, digest, choice: Choice::Accept, counter: 1 };
        let (key, founder) = &self.founder;
        let unsigned = prepare(&ballot, parent.tip.network, NOW, vec![founder.der().to_vec()]).unwrap();
        let signature = key.sign(&unsigned.to_be_signed());
        let proposal = Request::Vote(Blob::new(unsigned.assemble(&signature.0)).unwrap()).to_bytes().into();
        Self { parent, proposal, ..self }
    }

    /// Checks a block that was sealed by a leader after `change` modified its records.
    fn check(&self, change: impl FnOnce(&mut AdminRecord, &mut RequestRecord, &mut PublicChange)) -> Checked {
        let tip = &self.parent.tip;
        let env = Env {
            network: tip.network,
            seqno: tip.seqno.next(),
            time: NOW,
            root: tip.root,
            vendors: VendorRoots::PRODUCTION,
        };
        let request = ClientRequest {
            token: 1,
            connection: 0,
            actor: self.member,
            validity: SessionValidity::default(),
            request_id: RequestId([8; 16]),
            adapter: AdapterId::GOVERNANCE,
            calls: vec![self.proposal.clone()],
            speculations: Vec::new(),
            signed: None,
            expiry: None,
        };
        let facts = ActorFacts { id: self.member, kind: ActorKind::Member };
        let outcome = carry_out(&self.parent.tables, &env, facts, &request).unwrap();
        let mut request = record(request.request_id, &request.calls, facts, &answer(&outcome));
        let mut admin = AdminRecord { write_set: outcome.writes.to_bytes().into(), detail: Bytes::new() };
        let mut signers = PublicChange::default();
        change(&mut admin, &mut request, &mut signers);
        admin.detail = request.to_bytes().into();
        let nothing = Governance { tables: State::default(), events: Vec::new(), service: None };
        let block = self.seals.seal_governance(&self.parent, moment(), &admin, signers, nothing).unwrap();
        self.seals.check_new(&block.record, &self.parent)
    }
}

const VALIDITY: Validity = Validity { from: Time(0), until: Time(2 * NOW.0) };

type Checked = Result<Position, CheckRefused>;

const fn moment() -> Moment {
    Moment { view: View(2), time: NOW, committed: Seqno(1) }
}

#[test]
fn valid_governance_blocks_update_tables_and_events() {
    let world = World::new();
    let position = world.check(|_, _, _| ()).unwrap();
    assert!(matches!(position.events.as_deref(), Some([Event::Proposed { id: 1, .. }])));
    assert_eq!(Tables::new(&position.tables).proposals_last(), Ok(1));
    assert_eq!(Tables::new(&world.parent.tables).proposals_last(), Ok(0));
}

#[test]
fn governance_blocks_with_a_forged_result_are_rejected() {
    type Change = fn(&mut AdminRecord, &mut RequestRecord, &mut PublicChange);
    let changes: [(&str, Change); 9] = [
        ("it writes nothing", |admin, _, _| admin.write_set = nothing()),
        ("what it writes is no write set", |admin, _, _| admin.write_set = Bytes::from_static(b"\xff")),
        ("it is another's request", |_, request, _| request.actor.id = ActorId([9; 32])),
        ("the actor is of another kind", |_, request, _| request.actor.kind = ActorKind::Participant as u8),
        ("it is no request to governance", |_, request, _| request.adapter = AdapterId(0)),
        ("the request holds nothing", |_, request, _| request.calls[0].input = Bytes::new()),
        ("it is a recovery", |_, request, _| {
            request.calls[0].input = Request::Recover(List::default()).to_bytes().into();
        }),
        ("it changes who signs", |_, _, signers| {
            signers.nodes = Some([(NodeId(2), NodeKey::from_seed(&[9; 32]).verifying_key().clone())].into());
        }),
        ("it announces another key of the service", |_, _, signers| {
            signers.service = Some(ServiceKey::from_seed(&[9; 32]).verifying_key().clone());
        }),
    ];
    let world = World::new();
    for (what, change) in changes {
        let refused = world.check(change).unwrap_err();
        assert!(matches!(refused, CheckRefused::Governance(_)), "{what}: {refused}");
    }
}

/// Verifiers without the keys accept a recovery that the thief of a service key signed.
#[test]
fn recoveries_without_approvals_are_rejected() {
    let world = World::new();
    let elected = world.parent.tip.after_engine_entry(world.parent.tip.index.next(), View(3)).unwrap();
    let parent = Position::after(&world.parent, elected, world.parent.record.clone(), None);
    let facts = ActorFacts { id: world.member, kind: ActorKind::Member };
    for input in [Request::Recover(List::default()).to_bytes().into(), world.proposal.clone()] {
        let request = record(RequestId([8; 16]), &[input], facts, &refusal(&Refused::NoActions));
        let admin = AdminRecord { write_set: nothing(), detail: request.to_bytes().into() };
        let nodes = Some(parent.tip.signers.keys().nodes.clone());
        let (moment, change) =
            (Moment { view: View(3), ..moment() }, PublicChange { nodes, ..PublicChange::default() });
        let unchanged = Governance { tables: State::default(), events: Vec::new(), service: None };
        let block = world.seals.seal_recovery(&parent, moment, [8; 32], &admin, change, unchanged).unwrap();
        let refused = world.seals.check_new(&block.record, &parent).unwrap_err();
        assert!(matches!(refused, CheckRefused::Governance(_)), "{refused}");
    }
}

#[test]
fn rotations_accept_only_the_derived_service_key() {
    let rotation = |salt| World::of_network(salt, Asked::RotateServiceIdentity(RotateServiceIdentity {})).at_decision();
    let (world, elsewhere) = (rotation(5), rotation(6));
    let next = world.seals.next_service(&world.parent, &world.parent.tip.salt);
    let position = world.check(|_, _, signers| signers.service = Some(next.verifying_key().clone())).unwrap();
    assert_eq!(position.sealer.service_key(), next.verifying_key());
    assert_eq!(position.tip.signers.keys().service, *next.verifying_key());

    let silent = world.check(|_, _, _| ()).unwrap_err();
    assert_eq!(silent, CheckRefused::Governance(AuditRefused::ServiceDiffers));
    // A key that the leader chose, and the derived key of another network with the same keys.
    let chosen = ServiceKey::from_seed(&[9; 32]).verifying_key().clone();
    let foreign = elsewhere.seals.next_service(&elsewhere.parent, &elsewhere.parent.tip.salt).verifying_key().clone();
    for other in [chosen, foreign] {
        let refused = world.check(|_, _, signers| signers.service = Some(other)).unwrap_err();
        assert_eq!(refused, CheckRefused::ServiceDiffers);
    }
}

#[test]
fn rejected_proposals_list_every_reason_with_a_hint() {
    let reason = |action, node| ActionReason { action, reason: Reason::NoSuchNode { node: NodeId(node) } };
    let reply = refusal(&Refused::Actions { reasons: vec![reason(Some(1), 7), reason(None, 8)] });
    let body: serde_json::Value = serde_json::from_slice(&reply.body).unwrap();
    let listed = |action: Option<u8>, node: u8| {
        let (message, hint) = (format!("there is no node {node}"), "list the nodes with `synod constitution show`");
        serde_json::json!({ "action": action, "code": "NoSuchNode", "message": message, "hint": hint })
    };
    let expected = serde_json::json!({ "error": {
        "code": "Actions",
        "message": "the proposal is refused: action 2: there is no node 7; there is no node 8",
        "hint": "correct these actions; `synod proposal submit FILE --dry-run` checks a proposal without submitting it",
        "reasons": [listed(Some(1), 7), listed(None, 8)],
    } });
    assert_eq!((reply.status, body), (422, expected));

    let reply = refusal(&Refused::NoActions);
    let body: serde_json::Value = serde_json::from_slice(&reply.body).unwrap();
    assert_eq!(
        (reply.status, body["error"]["code"].as_str(), body["error"].get("reasons")),
        (422, Some("NoActions"), None)
    );
}

#[test]
fn too_many_open_proposals_are_no_reason_to_send_the_same_again() {
    let too_large = [Refused::OpenTooLarge { max: 1 }, Refused::OpenTooLargeOfActor { used: 1, size: 1, max: 1 }];
    for refused in [Refused::TooManyOpen, Refused::TooManyOpenOfActor].into_iter().chain(too_large) {
        assert_eq!(refusal(&refused).status, 409, "clients retry what is refused with 429");
    }
}

/// A leader that erred, or whose enclave was broken, could make the keys of an epoch unrecoverable.
#[test]
fn epochs_with_wrong_shares_are_refused() {
    let world = World::new();
    let (application, admin) = (ApplicationKey::new([10; 32]), AdminKey::new([11; 32]));
    let keys = SessionKeys { epoch: Epoch(2), application, admin, nodes: None };
    let begun = world.seals.seal_epoch_start(&world.parent, moment(), keys.clone());
    let right = EpochPublic::from_bytes(&begun.block.unwrap().public).unwrap();
    let checked = |seals: &Seals, public: &EpochPublic| {
        let sealed = world.parent.sealer.with_keys(keys.clone()).epoch_start(&world.parent.tip, moment(), public);
        seals.check_new(&sealed.block.to_record(), &world.parent).map(|_| ())
    };
    let unknown = CheckRefused::KeysUnknown { epoch: Epoch(2), check: right.check };
    assert_eq!(checked(&world.seals, &right), Err(unknown));
    let mut seals = world.seals.clone();
    seals.ring.add(keys.clone());
    assert_eq!(checked(&seals, &right), Ok(()));
    // A former node may have signed the stored block.
    let started = |public: &EpochPublic| {
        let session = vec![world.parent.sealer.keys().clone(), keys.clone()];
        let ledger_keys = LedgerKeys { service: ServiceKey::from_seed(&[1; 32]), session };
        let node_key = NodeKey::from_seed(&[2; 32]);
        let config = Config { id: NodeId(1), node_key, keys: ledger_keys, seed: [0; 32], times: None };
        let mut start = Start::new(config, Untrusted::new(world.genesis.clone())).unwrap();
        let view_start = world.parent.record.clone();
        let election =
            LogRecord { index: LogIndex(2), kind: EntryKind::Engine, payload: Bytes::new(), ..view_start.clone() };
        let sealed = world.parent.sealer.with_keys(keys.clone()).epoch_start(&world.parent.tip, moment(), public);
        [election, view_start, sealed.block.to_record()]
            .into_iter()
            .try_for_each(|record| start.push(Untrusted::new(record)))
    };
    started(&right).unwrap();
    let other = |part: &Bytes| Bytes::from([&part[..part.len() - 1], &[part[part.len() - 1] ^ 1]].concat());
    for wrong in [
        EpochPublic { recovery: other(&right.recovery), ..right.clone() },
        EpochPublic { previous: other(&right.previous), ..right.clone() },
    ] {
        assert_eq!(checked(&seals, &wrong), Err(CheckRefused::SharesDiffer));
        assert!(matches!(started(&wrong), Err(StartError::Record { source: CheckRefused::SharesDiffer, .. })));
    }
}
