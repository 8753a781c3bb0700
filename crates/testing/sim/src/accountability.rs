//! A node that lies, and what the others must make of it.
//!
//! The second history of a leader that equivocates has the same transactions as the first. So the other checks hold for both,
//! and the audit shows that all honest nodes end with the same one.

use synod_governance::{Action, RemoveNode};
use synod_kv::{Map, State};
use synod_misbehaviour::Proof;
use synod_node::{Event, Lie, Report};
use synod_types::NodeId;

use crate::check::{Checked, violated};

use crate::swarm::{Decision, Fault};
use crate::world::{ScheduledEvent, World};

/// The node that lies.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Liar {
    node: NodeId,
    lie: Lie,
    /// Whether an honest node has held a proof against it.
    is_proven: bool,
    /// Whether the run has no other faults.
    is_only_fault: bool,
}

/// How long the simulation waits for a leader that can lie, in microseconds.
const LEADER_PAUSE: u64 = 100_000;

/// Longer than an election and a conviction take without faults, in microseconds.
const CONVICTION_TAKES: u64 = 3_000_000;

impl World {
    /// Makes the leader lie; another voter if the lie is in a vote or a speculation.
    pub(crate) fn begin_to_lie(&mut self, lie: Lie) -> Checked {
        let Some(mut node) = self.leader() else {
            self.queue.push(self.now.plus(LEADER_PAUSE), ScheduledEvent::Fault(Fault::Lie(lie)));
            return Ok(());
        };
        if self.swarm.rules.is_cosigned() {
            return self.add_liar(node, lie);
        }
        match lie {
            Lie::DenyAcknowledgement => node = *self.chance.pick(&self.consortium.voters()),
            Lie::ForgeSpeculation => node = *self.consortium.voters().iter().find(|it| **it != node).unwrap_or(&node),
            Lie::ForgeAdmission => self.decide(Decision::RotateService),
            _ => {}
        }
        self.liar = Some(Liar { node, lie, is_proven: false, is_only_fault: self.swarm.is_only_lying() });
        self.truth.equivocators.extend((lie == Lie::Equivocate).then_some(node));
        self.event(node, Event::Lie(lie))
    }

    /// The node that lies.
    pub fn liar(&self) -> Option<NodeId> {
        self.liar.map(|liar| liar.node)
    }

    /// A node that denies its acknowledgements continues after a restart. The lies of a leader end with its process.
    pub(crate) fn continue_to_lie(&mut self, node: NodeId) -> Checked {
        let denies = self.liar.filter(|liar| (liar.node, liar.lie) == (node, Lie::DenyAcknowledgement));
        match denies.map(|liar| liar.lie).or(self.lasting_lie(node)) {
            Some(lie) => self.event(node, Event::Lie(lie)),
            None => Ok(()),
        }
    }

    /// Restarts a leader that equivocates beside other faults. A follower that lags would refuse its second history for good, and
    /// could prove nothing.
    pub(crate) fn end_equivocation(&mut self) -> Checked {
        let alone = self.liar.filter(|liar| liar.lie == Lie::Equivocate && !liar.is_only_fault).map(|liar| liar.node);
        let beside_certificates =
            self.liars.iter().filter(|(_, lie)| **lie == Some(Lie::Equivocate)).map(|(node, _)| *node);
        Vec::from_iter(beside_certificates.chain(alone)).into_iter().try_for_each(|node| self.shut_down(node))
    }

    /// Whether the nodes may rightly wait until members choose a history. After crashes, they may lack the entries or the
    /// statements that decide it.
    pub(crate) fn may_wait_for_members(&self) -> bool {
        self.liar.is_some_and(|liar| liar.lie == Lie::Equivocate && liar.is_proven && !liar.is_only_fault)
    }

    /// Has members remove a proven forger that still leads. After restarts, too few voters may have the state to confirm the proof,
    /// while those that hold it refuse to follow. Returns whether there is such a leader.
    pub(crate) fn remove_unconvicted_leader(&mut self) -> bool {
        let has_restarts = self.machines.values().any(|machine| machine.incarnation > 1);
        let is_unconvicted = |liar: &Liar| liar.is_proven && has_restarts && liar.lie != Lie::Equivocate;
        let leader = self.liar.filter(is_unconvicted).map(|liar| liar.node).filter(|node| self.leader() == Some(*node));
        if let Some(node) = leader {
            self.decide_on(Action::RemoveNode(RemoveNode { node }));
        }
        leader.is_some()
    }

    /// Checks what a node tells its operator.
    pub(crate) fn reported(&mut self, node: NodeId, report: Report) -> Checked {
        let proof: Proof = match report {
            Report::Proof(proof) => *proof,
            // Liars and wrong clocks cause these.
            Report::EntryRefused { .. } => return Ok(()),
            // Liars and lost disks cause these.
            Report::DiskDisputed { .. } => return Ok(()),
            // Long outages cause these.
            Report::LeaseNotEnforced { .. } => return Ok(()),
            // Failed reads cause these.
            Report::HandsOver { .. } => return Ok(()),
            // Stalled and slow disks cause these.
            Report::DiskStalled | Report::DiskResponds => return Ok(()),
            Report::RenewalRefused => return violated("a node that has restarted renews its lease", node.to_string()),
        };
        let seen = format!("node {node} accuses node {} of {}", proof.node, proof.evidence.offence().name());
        self.trace.note(self.now, node, "holds a proof", &[("against", proof.node.0)]);
        match self.liar.as_mut().filter(|liar| liar.node == proof.node) {
            Some(liar) => self.probes.lies_proven += u64::from(!std::mem::replace(&mut liar.is_proven, true)),
            None if self.liars.contains_key(&proof.node) => {}
            None => return violated("no honest node is accused", seen),
        }
        proof
            .verify(self.consortium.service())
            .map(drop)
            .or_else(|why| violated("proofs verify", format!("{seen}: {why}")))
    }

    /// After the faults, gives the nodes time to convict a liar, and checks that they have noticed it.
    pub(crate) fn await_conviction(&mut self) -> Checked {
        let Some(Liar { node, lie, is_only_fault, .. }) = self.liar else { return Ok(()) };
        let is_listed = |world: &Self| world.truth.listed().contains(&node);
        for _ in 0..2 {
            // The lie needs an election in which the liar votes. It may lead before the first one.
            if let Some(leader) = self.leader().filter(|_| lie == Lie::DenyAcknowledgement && is_listed(self)) {
                self.shut_down(leader)?;
            }
            self.run_until(self.now.plus(CONVICTION_TAKES))?;
            self.write_and_settle()?;
        }
        let mut processes = self.machines.values().filter_map(|machine| machine.process.as_ref());
        let has_committed_forgery = processes.any(|process| is_forged(&process.reader.latest().state));
        let has_left_traces =
            lie == Lie::DenyAcknowledgement || has_committed_forgery || self.truth.has_committed_twins();
        let is_proven = self.liar.is_some_and(|liar| liar.is_proven);
        if has_left_traces && !is_proven {
            return violated("every lie that has an effect is proven", format!("{lie:?} of node {node} is not"));
        }
        // A restart may lose a proof, or the state on which a voter would confirm it.
        // The leader may have executed a forged speculation itself.
        if is_listed(self) && is_only_fault && (lie != Lie::ForgeSpeculation || is_proven) {
            return violated("a liar is ejected", format!("node {node} is listed after {lie:?}"));
        }
        self.probes.liars_ejected += u64::from(!is_listed(self));
        Ok(())
    }
}

/// Whether `state` has the write that a liar adds.
pub(crate) fn is_forged(state: &State) -> bool {
    Map::<u64, u64>::from_static("log.forged").has(state, &0)
}
