//! Members propose and vote. A refusal must have a true reason.

use serde_json::Value;
use synod_governance::bounded::{Blob, List, Note};
use synod_governance::protocol::PROTOCOL_6;
use synod_governance::statement::proposal_digest;
use synod_governance::{AcceptLoss, Action, BallotBody, Choice, Loss, ProposalBody, Request, Status, Tables};
use synod_worker::Reply;

use super::operator::{Operator, Outcome};
use super::parties::Party;
use super::refusals::is_true_reason;
use crate::check::{Checked, violated};
use crate::governor::{READABLE, sign};
use crate::swarm::Delay;
use crate::world::World;

impl Operator<'_> {
    /// Has members accept these actions, unless the network refuses them for a true reason.
    pub async fn decide(&self, actions: Vec<Action>) -> Checked<Outcome> {
        let Err(refusal) = self.vote(&actions).await? else { return Ok(Outcome::Done) };
        self.task.remark(|| format!("refused: {refusal}"));
        if !is_true_reason(&self.task.world(), &actions, &refusal) {
            let seen = format!("{refusal} for {actions:?}; {}", self.task.world().summary());
            return violated("members are refused only with a true reason", seen);
        }
        self.task.world().probes.decisions_refused += 1;
        Ok(Outcome::Skipped)
    }

    /// Like [`Self::decide`], for actions that no state of the network excuses refusing.
    pub async fn decide_or_fail(&self, actions: Vec<Action>) -> Checked {
        match self.vote(&actions).await? {
            Ok(()) => Ok(()),
            Err(refusal) => violated("valid decisions are accepted", format!("{refusal} for {actions:?}")),
        }
    }

    /// The inner error is the refusal of the proposal, or of a ballot.
    async fn vote(&self, actions: &[Action]) -> Checked<Result<(), Value>> {
        let parties = self.shared.parties();
        let mut members: Vec<_> = parties.members().iter().map(|number| &parties.current[number]).collect();
        self.task.prng().shuffle(&mut members);
        // A member may get no response to the ballot that removes it, so it votes first.
        members.sort_by_cached_key(|member| !loses_its_id(member, actions, self.task.world().tables()));
        let consortium = self.task.world().consortium.clone();
        let body = ProposalBody {
            proposer: members[0].user(self.task)?.actor.id,
            nonce: Blob::new(self.task.prng().bytes::<16>().to_vec()).expect("sixteen bytes"),
            actions: List::new(actions.to_vec()).expect("few actions"),
            expires: None,
            note: Note::default(),
        };
        let digest = proposal_digest(&consortium.network, &body);
        let proposed = self.send(members[0], &Request::Propose(sign(&consortium, &members[0].identity, &body))).await?;
        let proposal = self.task.world().tables().proposal_by_digest(&digest).expect(READABLE);
        let Some(proposal) = proposal else { return Ok(Err(error_of(&proposed))) };
        for member in members {
            let ballot = BallotBody { proposal, digest, choice: Choice::Accept, counter: 1 };
            let voted = self.send(member, &Request::Vote(sign(&consortium, &member.identity, &ballot))).await?;
            let mut world = self.task.world();
            match world.tables().decision(proposal).expect(READABLE) {
                Some(decision) if decision.status == Status::Accepted => {
                    world.probes.decisions += 1;
                    return Ok(Ok(()));
                }
                Some(decision) => return violated("an operation is refused before it fails", format!("{decision:?}")),
                // A retry after a long wait finds its own ballot.
                None if voted.writes || voted.status == 409 => {}
                None => return Ok(Err(error_of(&voted))),
            }
        }
        violated("the ballots of all members decide", format!("proposal {proposal} is open"))
    }

    /// Sends a request again for as long as the network asks members to wait, within limits.
    async fn send(&self, member: &Party, request: &Request) -> Checked<Reply> {
        let user = member.user(self.task)?;
        let until = self.task.world().now.plus(PATIENCE);
        loop {
            let reply = user.govern(request).await?;
            if awaits_restarted_node(&self.task.world(), &reply) {
                self.task.world().probes.protocol_votes_repeated += 1;
            } else if reply.status != 503 {
                return Ok(reply);
            }
            // Each upload to a leaving node begins a new count. Its result is the answer, unless it never comes.
            let is_counting = error_of(&reply)["code"] == "PayloadsNotCounted";
            if self.task.world().now >= until.plus(if is_counting { PATIENCE } else { 0 }) {
                return Ok(reply);
            }
            self.task.sleep(RETRY_PAUSE).await;
        }
    }

    /// These actions, and members' consent to lose the payloads that only the removed nodes have.
    pub fn accepting_lost_payloads(&self, mut actions: Vec<Action>) -> Vec<Action> {
        if self.task.world().tables().protocol().expect(READABLE) >= PROTOCOL_6 {
            actions.push(Action::AcceptLoss(AcceptLoss { loss: Loss::Payloads }));
        }
        actions
    }
}

fn loses_its_id(member: &Party, actions: &[Action], tables: Tables<'_>) -> bool {
    let has_id = |id| member.actor_under(tables).is_some_and(|actor| actor.id == id);
    actions.iter().any(|action| match action {
        Action::RemoveMember(remove) => has_id(remove.id),
        Action::ReplaceMember(replace) => tables.protocol().expect(READABLE) < PROTOCOL_6 && has_id(replace.id),
        _ => false,
    })
}

/// A new protocol needs every node, and a lease may be restarting one, even just after members have switched leases off.
fn awaits_restarted_node(world: &World, reply: &Reply) -> bool {
    let last_restart = world.machines.values().filter_map(|machine| machine.lease_restart_at).max();
    let is_restarting = last_restart.is_some_and(|at| world.now < at.plus(RESTART_TIME_MAX));
    is_restarting && reply.status >= 400 && error_of(reply)["code"] == "ProtocolUnknown"
}

fn error_of(reply: &Reply) -> Value {
    let mut body: Value = serde_json::from_slice(&reply.body).expect("governance responds with JSON");
    body["error"].take()
}

/// How long a node may take to restart and reconnect, in microseconds.
const RESTART_TIME_MAX: u64 = 10_000_000;

/// How long members repeat a request that the network asks them to repeat, in microseconds.
const PATIENCE: u64 = 20_000_000;

/// The pause before they do.
const RETRY_PAUSE: Delay = Delay { min: 500_000, max: 2_000_000 };
