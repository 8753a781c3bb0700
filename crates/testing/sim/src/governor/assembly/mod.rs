//! Actors who do not cooperate. They change the voting policies, reject, change their minds, and try to take each other's data.
//! Participants, former members and outsiders join in, with statements that are forged, replayed or meant for something else.
//!
//! They expect no particular response. [`crate::check::constitution`] judges what reaches the ledger.

mod motions;

use synod_governance::bounded::{Blob, List, Note};
use synod_governance::statement::{Body, prepare};
use synod_governance::{
    BallotBody, Choice, ProposalBody, ProposalId, Request, Role, RuleBody, RuleRemovalBody, Statement, Tables,
    WithdrawalBody,
};
use synod_node::Event;
use synod_types::{ActorId, Digest, NodeId, RequestId};

use self::motions::Agenda;
use crate::check::Checked;
use crate::clock::EPOCH;
use crate::consortium::{Consortium, Organisation};
use crate::governor::READABLE;
use crate::machine::Session;
use crate::prng::Prng;
use crate::swarm::Delay;
use crate::world::{Local, ScheduledEvent, World};

/// The holders of all keys that may ever act.
#[derive(Debug)]
pub(crate) struct Assembly {
    prng: Prng,
    network: Digest,
    keys: Vec<Organisation>,
    agenda: Agenda,
    /// All requests so far, each with its sender.
    sent: Vec<(ActorId, Request)>,
    /// The counter of the last ballot or rule.
    counter: u64,
}

/// The pause between two requests.
const PAUSE: Delay = Delay { min: 10_000, max: 80_000 };

/// How many keys there are beside those of the founders.
const LATER_KEYS: usize = 6;

/// With this many open proposals, actors rarely propose. Few are needed for decisions that overtake each other.
const OPEN_ENOUGH: usize = 3;

/// How many choices in a million are those that a node must refuse.
const CHEATS_PPM: u32 = 40_000;

impl Assembly {
    fn new(consortium: &Consortium, mut prng: Prng) -> Self {
        let founders = consortium.members.iter().chain(&consortium.others).cloned();
        let keys = founders.chain((0..LATER_KEYS).map(Organisation::later)).collect();
        let agenda = Agenda::draw(&mut prng);
        Self { prng, network: consortium.network, keys, agenda, sent: Vec::new(), counter: 0 }
    }

    pub fn keys(&self) -> &[Organisation] {
        &self.keys
    }

    /// The next request, and the actor in whose session it arrives.
    fn next_request(&mut self, tables: Tables<'_>, now: u64) -> (ActorId, Request) {
        if !self.sent.is_empty() && self.prng.chance(2 * CHEATS_PPM) {
            let (sender, request) = self.prng.pick(&self.sent).clone();
            let is_stolen = self.prng.chance(300_000);
            return (if is_stolen { self.actor(tables, Role::Member) } else { sender }, request);
        }
        let open = tables.open_proposals(0, usize::MAX).expect(READABLE);
        let proposes = open.is_empty() || self.prng.chance(if open.len() < OPEN_ENOUGH { 250_000 } else { 30_000 });
        let role = if self.prng.chance(if proposes { 150_000 } else { CHEATS_PPM }) {
            Role::Participant
        } else {
            Role::Member
        };
        let sender = self.actor(tables, role);
        let request = match self.prng.below(20) {
            _ if proposes => self.proposal(tables, &open, sender, now),
            0 => {
                let (proposal, digest) = self.subject(tables, &open);
                Request::Withdraw(self.sign(tables, sender, &WithdrawalBody { proposal, digest }))
            }
            1..6 if self.agenda.has_standing_rules => self.change_of_rules(tables, sender),
            _ => {
                let (proposal, digest) = self.subject(tables, &open);
                let choice = if self.prng.chance(self.agenda.rejections_ppm) { Choice::Reject } else { Choice::Accept };
                let ballot = BallotBody { proposal, digest, choice, counter: self.next_counter() };
                Request::Vote(self.sign(tables, sender, &ballot))
            }
        };
        self.sent.push((sender, request.clone()));
        (sender, request)
    }

    fn proposal(&mut self, tables: Tables<'_>, open: &[ProposalId], sender: ActorId, now: u64) -> Request {
        let mut actions = vec![self.agenda.action(tables, &self.keys, &mut self.prng)];
        if !open.is_empty() && self.prng.chance(300_000) {
            // Of two proposals with the same action, the one that is decided later must fail as a whole.
            let rival = tables.proposal(*self.prng.pick(open)).expect(READABLE).expect("it is open");
            actions.push(self.prng.pick(&rival.actions).clone());
        }
        let body = ProposalBody {
            proposer: if self.prng.chance(CHEATS_PPM) { self.actor(tables, Role::Member) } else { sender },
            nonce: Blob::new(self.prng.bytes::<16>().to_vec()).expect("sixteen bytes"),
            actions: List::new(actions).expect("few actions"),
            expires: self.prng.chance(300_000).then(|| now + self.prng.between(50_000, 600_000)),
            note: Note::default(),
        };
        Request::Propose(self.sign(tables, sender, &body))
    }

    fn change_of_rules(&mut self, tables: Tables<'_>, sender: ActorId) -> Request {
        let counter = self.next_counter();
        let registered = Vec::from_iter(tables.standing_rules_of(&sender).expect(READABLE).into_keys());
        if !registered.is_empty() {
            let rule = *self.prng.pick(&registered);
            return Request::RemoveStandingRule(self.sign(tables, sender, &RuleRemovalBody { rule, counter }));
        }
        let rule = self.agenda.standing_rule(tables, &mut self.prng);
        Request::SetStandingRule(self.sign(tables, sender, &RuleBody { rule, counter }))
    }

    /// Mostly one of the `open` proposals, with its own digest.
    fn subject(&mut self, tables: Tables<'_>, open: &[ProposalId]) -> (ProposalId, Digest) {
        let last = tables.proposals_last().expect(READABLE);
        let id = if self.prng.chance(CHEATS_PPM) { self.prng.between(1, last) } else { *self.prng.pick(open) };
        let named = if self.prng.chance(CHEATS_PPM) { self.prng.between(1, last) } else { id };
        // A stop of all nodes skips IDs.
        (id, tables.proposal(named).expect(READABLE).map(|proposal| proposal.digest).unwrap_or_default())
    }

    fn next_counter(&mut self) -> u64 {
        self.counter += 1;
        if self.prng.chance(CHEATS_PPM) { self.prng.below(self.counter) } else { self.counter }
    }

    /// Mostly an actor with this role.
    fn actor(&mut self, tables: Tables<'_>, role: Role) -> ActorId {
        let actors = motions::actors(tables, role);
        if actors.is_empty() || self.prng.chance(CHEATS_PPM) {
            return self.prng.pick(&self.keys).id();
        }
        *self.prng.pick(&actors)
    }

    /// Mostly a statement of the current key of `sender`, for this network.
    fn sign(&mut self, tables: Tables<'_>, sender: ActorId, body: &impl Body) -> Statement {
        let current = tables.actor(&sender).expect(READABLE).and_then(|actor| actor.certificate.actor_id());
        // The first key of an actor has its ID, and may be a former one.
        let wanted = if self.prng.chance(2 * CHEATS_PPM) { sender } else { current.unwrap_or(sender) };
        let holder = self.keys.iter().find(|holder| holder.id() == wanted).expect("all keys belong to the assembly");
        let mut owner = holder;
        let mut signer = holder;
        let mut network = self.network;
        if self.prng.chance(CHEATS_PPM) {
            let other = self.prng.pick(&self.keys);
            match self.prng.below(3) {
                0 => (owner, signer) = (other, other),
                1 => signer = other,
                _ => network = Digest::default(),
            }
        }
        let unsigned =
            prepare(body, network, EPOCH, vec![owner.certificate.der().to_vec()]).expect("the key is on P-256");
        let signature = signer.key.sign(&unsigned.to_be_signed());
        Blob::new(unsigned.assemble(&signature.0)).expect("a short statement")
    }
}

impl World {
    /// Lets the founders agree on more members and on other policies. From then on, they do not cooperate.
    pub(crate) fn open_assembly(&mut self, prng: Prng) {
        let mut assembly = Assembly::new(&self.consortium, prng);
        let actions = assembly.agenda.opening(self.tables(), &assembly.keys, &mut assembly.prng);
        self.decide_on_all(actions);
        // Any client may lose its rights.
        self.consortium.actors.iter().for_each(|actor| self.governor.note_change_of(actor.id));
        self.assembly = Some(assembly);
        self.queue.push(self.now, ScheduledEvent::AssemblyTurn);
    }

    /// Sends the next request to any node, until the faults end.
    pub(crate) fn assembly_turn(&mut self) {
        let Some(assembly) = self.assembly.as_mut().filter(|_| self.healed_at.is_none()) else { return };
        self.queue.push(self.now.plus(PAUSE.draw(&mut assembly.prng)), ScheduledEvent::AssemblyTurn);
        if !self.governor.is_done() {
            return;
        }
        let (sender, request) = assembly.next_request(Tables::new(self.truth.tables()), self.latest_block.0);
        let node = *assembly.prng.pick(&self.slots);
        let request_id = self.governor.note(sender, &request);
        self.trace.note(self.now, node, "is asked by the assembly", &[]);
        self.plan(Delay::QUICK.max, node, Local::Assembly { request_id });
    }

    pub(crate) fn assembly_request_arrives(&mut self, node: NodeId, request_id: RequestId) -> Checked {
        let token = self.session(node, Session::Assembly);
        let request = self.governor.request(request_id, token);
        self.event(node, Event::Requests(vec![request]))
    }
}
