//! The members: they change the node list, the actors and the service key, one decision after the other. They propose
//! and vote like clients, and retry each request with the same ID until it has succeeded.

pub(crate) mod actions;
pub(crate) mod assembly;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use synod_governance::bounded::{Blob, List, Note};
use synod_governance::entries::Pause;
use synod_governance::statement::{Body, prepare, proposal_digest};
use synod_governance::{
    Action, BallotBody, Choice, ProposalBody, RemoveNode, Request, ResumeNetwork, Tables, WithdrawalBody,
};
use synod_kv::State;
use synod_node::{Answer, ClientRequest, Refusal};
use synod_types::{ActorId, AdapterId, Digest, Encode, NodeId, RequestId, TxId};

use crate::check::history::{VALIDITY, is_unavailable};
use crate::check::{Checked, violated};
use crate::clock::EPOCH;
use crate::consortium::{Consortium, Organisation};
use crate::machine::Session;
use crate::prng::Prng;
use crate::swarm::{Decision, Delay};
use crate::world::{Local, ScheduledEvent, World};

/// The members and their decisions.
#[derive(Debug)]
pub struct Governor {
    /// Decisions to make.
    queue: VecDeque<Motion>,
    /// The decision in progress.
    deciding: Option<Deciding>,
    /// All requests by ID.
    pub asked: BTreeMap<RequestId, Asked>,
    /// The actors that were removed or added, or soon will be. Uncommitted decisions already affect them.
    turned: BTreeSet<ActorId>,
    /// Whether a liar may send the same statements under other IDs.
    pub may_be_copied: bool,
    /// The requests that belong to attempts.
    attempted: BTreeSet<RequestId>,
    turn: u64,
    prng: Prng,
}

/// What the members are asked to decide.
#[derive(Debug)]
enum Motion {
    /// Its actions depend on the state when its turn comes.
    Drawn(Decision),
    /// The same, but members take no care, and give up after a refusal.
    Attempted(Decision),
    /// An application or a test needs these actions.
    Fixed(Vec<Action>),
}

/// A proposal in progress.
#[derive(Debug)]
struct Deciding {
    digest: Digest,
    /// The proposal and the ballots, in the order of their requests.
    requests: Vec<RequestId>,
    /// The pause that it ends.
    resumes: Option<Pause>,
    resolve: Resolve,
}

/// What the members do about a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Resolve {
    /// They expect none, apart from a request to wait.
    Firm,
    /// They will withdraw the proposal.
    Tentative,
    /// They do that now, with this request once they have signed it.
    Withdrawing(Option<RequestId>),
}

/// A governance request.
#[derive(Clone, Debug)]
pub struct Asked {
    /// The actor.
    pub actor: ActorId,
    /// The request.
    pub call: Bytes,
    /// The response, if the request led to a transaction.
    pub answer: Option<Answer>,
}

/// How long the members wait for a response before they retry at another node.
const PATIENCE: Delay = Delay { min: 200_000, max: 2_000_000 };

/// How long the members wait before they propose a node without a bond again, in microseconds.
const BOND_PAUSE: u64 = 500_000;

impl Governor {
    /// Members without decisions to make.
    pub const fn new(prng: Prng) -> Self {
        Self {
            queue: VecDeque::new(),
            deciding: None,
            asked: BTreeMap::new(),
            turned: BTreeSet::new(),
            may_be_copied: false,
            attempted: BTreeSet::new(),
            turn: 0,
            prng,
        }
    }

    /// Whether all decisions are made.
    pub fn is_done(&self) -> bool {
        self.deciding.is_none() && self.queue.is_empty()
    }

    /// Whether a request belongs to the decision in progress.
    fn is_deciding_with(&self, request_id: RequestId) -> bool {
        self.deciding.as_ref().is_some_and(|deciding| deciding.requests.contains(&request_id))
    }

    /// Whether an actor of the genesis block was never removed.
    pub fn has_left_alone(&self, actor: &ActorId) -> bool {
        !self.turned.contains(actor)
    }

    /// Notes that an actor may lose its rights.
    pub(crate) fn note_change_of(&mut self, actor: ActorId) {
        self.turned.insert(actor);
    }

    /// Drops all decisions that have not begun.
    pub fn retire(&mut self) {
        self.queue.clear();
    }

    /// The governance request with this ID, for the session `token`.
    pub fn request(&self, request_id: RequestId, token: u64) -> ClientRequest {
        let asked = &self.asked[&request_id];
        let calls = vec![asked.call.clone()];
        ClientRequest {
            token,
            connection: 0,
            actor: asked.actor,
            validity: VALIDITY,
            request_id,
            adapter: AdapterId::GOVERNANCE,
            calls,
            speculations: Vec::new(),
            signed: None,
            expiry: None,
        }
    }

    /// Gives a request its ID, and notes it for the audit.
    pub(crate) fn note(&mut self, actor: ActorId, request: &Request) -> RequestId {
        let request_id = RequestId(self.prng.bytes());
        self.asked.insert(request_id, Asked { actor, call: request.to_bytes().into(), answer: None });
        request_id
    }
}

impl World {
    /// Queues a decision.
    pub fn decide(&mut self, decision: Decision) {
        self.queue_motion(Motion::Drawn(decision));
    }

    /// Queues a decision on this action.
    pub fn decide_on(&mut self, action: Action) {
        self.decide_on_all(vec![action]);
    }

    /// Queues one decision on all these actions.
    pub fn decide_on_all(&mut self, actions: Vec<Action>) {
        self.queue_motion(Motion::Fixed(actions));
    }

    /// Queues a decision that accepts no loss and waits for no node, and that the network may refuse.
    pub fn attempt(&mut self, decision: Decision) {
        self.queue_motion(Motion::Attempted(decision));
    }

    /// Queues one decision that both removes `node` and adds another voter.
    pub fn decide_to_replace(&mut self, node: NodeId) {
        let addition = self.add_node(0).expect("the swarm has a new node");
        self.queue_motion(Motion::Fixed(vec![Action::RemoveNode(RemoveNode { node }), addition]));
    }

    fn queue_motion(&mut self, motion: Motion) {
        self.governor.queue.push_back(motion);
        if self.governor.deciding.is_none() {
            self.plan_governor_turn(0);
        }
    }

    fn plan_governor_turn(&mut self, after: u64) {
        self.governor.turn += 1;
        let turn = self.governor.turn;
        self.queue.push(self.now.plus(after), ScheduledEvent::GovernorTurn { turn });
    }

    /// Performs the next step of the decision, based on the committed tables.
    pub(crate) fn governor_turn(&mut self, turn: u64) {
        if self.governor.turn != turn {
            return;
        }
        let pause = self.network_pause();
        // The nodes have stopped again.
        self.governor.deciding.take_if(|deciding| deciding.resumes.is_some_and(|resumes| pause != Some(resumes)));
        if let (None, Some(Pause { after, root })) = (&self.governor.deciding, pause) {
            self.probes.network_pauses += 1;
            self.propose(vec![Action::ResumeNetwork(ResumeNetwork { after, root })], pause, Resolve::Firm);
        }
        if self.governor.deciding.is_none() {
            let Some(motion) = self.governor.queue.pop_front() else { return };
            let (actions, resolve) = self.prepare(motion);
            if actions.is_empty() {
                return self.plan_governor_turn(0);
            }
            self.propose(actions, None, resolve);
        }
        match self.next_statement() {
            Some(request_id) => {
                if self.governor.deciding.as_ref().is_some_and(|deciding| deciding.resolve != Resolve::Firm) {
                    self.governor.attempted.insert(request_id);
                }
                let after = PATIENCE.draw(&mut self.governor.prng);
                let node = *self.governor.prng.pick(&self.slots);
                self.trace.note(self.now, node, "is asked to govern", &[]);
                self.plan(200, node, Local::Govern { request_id });
                self.plan_governor_turn(after);
            }
            None => {
                self.probes.decisions += 1;
                self.governor.deciding = None;
                if self.healed_at.is_some() {
                    self.start_the_listed();
                }
                self.plan_governor_turn(0);
            }
        }
    }

    fn prepare(&mut self, motion: Motion) -> (Vec<Action>, Resolve) {
        let mut actions = match motion {
            Motion::Attempted(decision) => {
                self.trace.remark(self.now, NodeId(0), || format!("an attempt: {decision:?}"));
                return (self.actions_of(decision), Resolve::Tentative);
            }
            Motion::Drawn(decision) => {
                self.trace.remark(self.now, NodeId(0), || format!("{decision:?}"));
                let actions = self.actions_of(decision);
                self.postpone_removals(actions)
            }
            Motion::Fixed(actions) => actions,
        };
        self.accept_losses(&mut actions);
        self.relax_quorums(&mut actions);
        (actions, Resolve::Firm)
    }

    /// Starts the listed machines that were to start at the end.
    pub(crate) fn start_the_listed(&mut self) {
        for node in self.truth.listed() {
            let machine = &self.machines[&node];
            if machine.process.is_none() && machine.participates() {
                self.plan_start(1_000, node);
            }
        }
    }

    /// Closes the members' connection.
    pub(crate) fn break_from_members(&mut self) {
        let after = self.governor.prng.between(5_000, 100_000);
        self.plan_governor_turn(after);
    }

    /// The pause in the committed tables.
    fn network_pause(&self) -> Option<Pause> {
        Tables::new(self.truth.tables()).pause().expect(READABLE)
    }

    fn propose(&mut self, actions: Vec<Action>, resumes: Option<Pause>, resolve: Resolve) {
        let consortium = self.consortium.clone();
        let proposer = &consortium.members[0];
        let body = ProposalBody {
            proposer: proposer.id(),
            nonce: Blob::new(self.governor.prng.bytes::<16>().to_vec()).expect("sixteen bytes"),
            actions: List::new(actions).expect("few actions"),
            expires: None,
            note: Note::default(),
        };
        let request = Request::Propose(sign(&consortium, proposer, &body));
        let requests = vec![self.governor.note(proposer.id(), &request)];
        self.governor.deciding =
            Some(Deciding { digest: proposal_digest(&consortium.network, &body), requests, resumes, resolve });
    }

    /// The next statement of the decision; `None` if the proposal is closed.
    fn next_statement(&mut self) -> Option<RequestId> {
        let deciding = self.governor.deciding.as_ref()?;
        let tables = Tables::new(self.truth.tables());
        let Some(id) = tables.proposal_by_digest(&deciding.digest).expect(READABLE) else {
            return Some(deciding.requests[0]);
        };
        if tables.decision(id).expect(READABLE).is_some() {
            return None;
        }
        let consortium = self.consortium.clone();
        if let Resolve::Withdrawing(request_id) = deciding.resolve {
            let proposer = &consortium.members[0];
            let withdrawal = WithdrawalBody { proposal: id, digest: deciding.digest };
            let request_id = request_id.unwrap_or_else(|| {
                self.governor.note(proposer.id(), &Request::Withdraw(sign(&consortium, proposer, &withdrawal)))
            });
            self.governor.deciding.as_mut()?.resolve = Resolve::Withdrawing(Some(request_id));
            return Some(request_id);
        }
        let lacks = |member: &&Organisation| tables.ballot(id, &member.id()).expect(READABLE).is_none();
        let place = consortium.members.iter().position(|member| lacks(&member))?;
        if let Some(request_id) = deciding.requests.get(1 + place) {
            return Some(*request_id);
        }
        let member = &consortium.members[place];
        let ballot = BallotBody { proposal: id, digest: deciding.digest, choice: Choice::Accept, counter: 1 };
        let request = Request::Vote(sign(&consortium, member, &ballot));
        let request_id = self.governor.note(member.id(), &request);
        self.governor.deciding.as_mut()?.requests.push(request_id);
        Some(request_id)
    }

    /// A governance request arrives at a node.
    pub(crate) fn govern_arrives(&mut self, node: NodeId, request_id: RequestId) -> Checked {
        let token = self.session(node, Session::Govern { request_id });
        let request = self.governor.request(request_id, token);
        self.event(node, synod_node::Event::Requests(vec![request]))
    }

    /// A node responds to the members.
    pub(crate) fn governed(&mut self, node: NodeId, id: RequestId, result: &Result<Answer, Refusal>) -> Checked {
        let seen = |what: String| format!("node {node} answers the members' request {id}: {what}");
        let is_refused_as =
            |answer: &Answer, code| answer.replies.iter().all(|it| String::from_utf8_lossy(&it.body).contains(code));
        match result {
            Ok(answer) if answer.replies.iter().any(|reply| reply.writes) => {
                if self.truth.view_of(answer.txid.seqno) != Some(answer.txid.view) {
                    let what = seen(format!("with {}, which is not committed", answer.txid));
                    return violated("a response follows the commit of its transaction", what);
                }
                if self.truth.tables_at() < answer.txid.seqno {
                    return violated("governance events precede the response", seen(String::new()));
                }
                let asked = self.governor.asked.get_mut(&id).expect("it was asked");
                if asked.answer.as_ref().is_some_and(|before| before != answer) {
                    return violated("a request has one response", seen(answer.txid.to_string()));
                }
                asked.answer = Some(answer.clone());
            }
            Ok(_) if self.governor.attempted.contains(&id) => self.give_up_attempt(id),
            // A lying leader has made the refusal up. The next one executes the request.
            Ok(_) | Err(_) if self.has_recent_tampering() => {}
            // The request is valid, and no leader refuses it with outdated tables. So it was executed before, or must
            // wait until more nodes are reachable.
            Ok(answer) if answer.replies.iter().all(|reply| matches!(reply.status, 409 | 503)) => {}
            // Another pause has replaced the one that the proposal names. Or a node is down, and cannot report its protocol.
            Ok(answer) if is_refused_as(answer, "OtherPause") || is_refused_as(answer, "ProtocolUnknown") => {}
            // Members have given this proposal up, and have since ended the later pause.
            Ok(answer) if is_refused_as(answer, "NotPaused") && !self.governor.is_deciding_with(id) => {}
            // The application has not locked the bond of the new node yet.
            Ok(answer) if is_refused_as(answer, "NoBond") => {
                self.plan_governor_turn(BOND_PAUSE);
                return Ok(());
            }
            // The node was ejected meanwhile, so the decision is dropped.
            Ok(answer) if !self.liars.is_empty() && is_refused_as(answer, "NoSuchNode") => {
                self.governor.deciding = None
            }
            Ok(answer) => {
                let text = answer.replies.iter().map(|reply| String::from_utf8_lossy(&reply.body).into_owned());
                return violated("valid decisions are accepted", seen(text.collect()));
            }
            Err(refusal) if is_unavailable(*refusal) => {}
            Err(refusal) => return violated("a refusal has a reason", seen(refusal.to_string())),
        }
        let after = Delay::QUICK.draw(&mut self.governor.prng);
        self.plan_governor_turn(after);
        Ok(())
    }

    /// Drops an attempt whose proposal was refused, and withdraws one whose ballot was.
    fn give_up_attempt(&mut self, refused: RequestId) {
        let Some(deciding) = self.governor.deciding.as_mut().filter(|deciding| deciding.resolve == Resolve::Tentative)
        else {
            return;
        };
        match deciding.requests.iter().position(|request| *request == refused) {
            Some(0) => self.governor.deciding = None,
            Some(_) => deciding.resolve = Resolve::Withdrawing(None),
            None => return,
        }
        self.probes.attempts_refused += 1;
    }

    /// A node reports the governance tables after a transaction.
    pub(crate) fn tables_reported(&mut self, node: NodeId, txid: TxId, state: &State) -> Checked {
        self.truth.governed(node, txid.seqno, state)?;
        if self.governor.deciding.is_none() && self.network_pause().is_some() {
            self.plan_governor_turn(0);
        }
        Ok(())
    }
}

/// The statement of `signer` with this body.
pub(crate) fn sign<const MAX: usize>(consortium: &Consortium, signer: &Organisation, body: &impl Body) -> Blob<MAX> {
    let chain = vec![signer.certificate.der().to_vec()];
    let unsigned = prepare(body, consortium.network, EPOCH, chain).expect("the key is on P-256");
    let signature = signer.key.sign(&unsigned.to_be_signed());
    Blob::new(unsigned.assemble(&signature.0)).expect("a short statement")
}

/// Why the tables can be decoded.
pub const READABLE: &str = "a node has shown these tables";
