//! The operations on nodes, by the manual's guide "Add and remove nodes".

use std::collections::BTreeSet;

use synod_crypto::NodeKey;
use synod_governance::bounded::{Blob, Name};
use synod_governance::entries::Address;
use synod_governance::protocol::PROTOCOL_6;
use synod_governance::{Action, AddNode, NodeEntry, NodeRole, RemoveNode, ReplaceNode};
use synod_node::Role;
use synod_types::{ActorId, NodeId};

use super::operation::Operation;
use super::operator::{LEASE_SECONDS, Operator, Outcome, is_leased};
use super::records::{Place, copies, is_cosigned, nodes_of};
use super::refusals::locks_vault;
use crate::check::Checked;
use crate::check::secrecy::MARKER;
use crate::disk::Ending;
use crate::governor::READABLE;
use crate::machine::Fate;
use crate::swarm::Delay;
use crate::world::World;

impl Operator<'_> {
    pub async fn add_voter(&self, operation: Operation) -> Checked<Outcome> {
        if self.listed().len() >= NODES_MAX {
            return Ok(Outcome::Skipped);
        }
        self.add_node(self.next_owner(operation)?, NodeRole::Voter).await
    }

    pub async fn add_validator(&self, operation: Operation) -> Checked<Outcome> {
        let listed = self.listed();
        if listed.len() >= NODES_MAX || listed.len() > voters(&self.task.world()).len() {
            return Ok(Outcome::Skipped);
        }
        self.add_node(self.next_owner(operation)?, NodeRole::Validator).await
    }

    pub async fn remove_node(&self, operation: Operation) -> Checked<Outcome> {
        self.remove(&[self.pick_node(operation)]).await
    }

    pub async fn remove_two_nodes(&self, operation: Operation) -> Checked<Outcome> {
        let next = Operation { pick: operation.pick + 1, ..operation };
        match [operation, next].map(|operation| self.pick_node(operation)) {
            [first, second] if first == second => Ok(Outcome::Skipped),
            nodes => self.remove(&nodes).await,
        }
    }

    pub async fn replace_machine(&self, operation: Operation) -> Checked<Outcome> {
        // With three organisations, the vault keeps members from removing the old machines.
        if self.vault.is_some() && self.listed().len() > NODES_MAX {
            return Ok(Outcome::Skipped);
        }
        let old = self.pick_node(operation);
        let NodeEntry { owner, role, .. } = entry(&self.task.world(), old);
        if self.add_node(owner, role).await? == Outcome::Skipped {
            return Ok(Outcome::Skipped);
        }
        self.remove(&[old]).await
    }

    /// Members accept the loss of what only that disk had.
    pub async fn lose_disk(&self, operation: Operation) -> Checked<Outcome> {
        let lost = self.pick_node(operation);
        if !self.may_stop(lost).await? || locks_vault(&self.task.world(), &BTreeSet::from([lost])) {
            return Ok(Outcome::Skipped);
        }
        self.pause_applications().await;
        let NodeEntry { owner, role, .. } = entry(&self.task.world(), lost);
        self.task.world().retire_machine(lost);
        self.give_up_payloads(&[lost]);
        self.add_node(owner, role).await?;
        self.decide_or_fail(self.accepting_lost_payloads(vec![Action::RemoveNode(RemoveNode { node: lost })])).await?;
        self.await_configuration().await
    }

    pub async fn damage_disk(&self, operation: Operation) -> Checked<Outcome> {
        let node = self.pick_node(operation);
        {
            let mut world = self.task.world();
            let mut files = world.machines[&node].payloads.keys().copied();
            if let Some(id) = files.find(|id| copies(&world, *id).len() > 1) {
                world.machine(node).payloads.remove(&id);
            }
            world.swarm.snapshots_damaged_ppm = 1_000_000;
            world.switch_off(node, Ending::Power);
            world.start(node);
        }
        self.await_node(node).await?;
        self.task.world().swarm.snapshots_damaged_ppm = 0;
        Ok(Outcome::Done)
    }

    pub async fn renew_node_key(&self, operation: Operation) -> Checked<Outcome> {
        self.renew(self.pick_node(operation)).await
    }

    pub async fn maintain(&self, operation: Operation) -> Checked<Outcome> {
        let node = self.pick_node(operation);
        if !self.may_stop(node).await? {
            return Ok(Outcome::Skipped);
        }
        let until = {
            let mut world = self.task.world();
            world.switch_off(node, Ending::Process);
            world.now.plus(if is_leased(&world) { 2 * LEASE_SECONDS * 1_000_000 } else { 3_000_000 })
        };
        self.task.until_true("a suspension", |world| world.now >= until || entry(world, node).is_suspended()).await;
        self.check_shares()?;
        if entry(&self.task.world(), node).is_suspended() {
            self.task.world().probes.suspensions += 1;
            return self.renew(node).await;
        }
        self.task.world().start(node);
        self.await_node(node).await
    }

    pub async fn restart_all(&self) -> Checked<Outcome> {
        self.task.world().crash_all_for(1_000_000);
        for node in self.listed() {
            self.await_node(node).await?;
        }
        Ok(Outcome::Done)
    }

    /// Starts a new machine, and has members admit it.
    pub async fn add_node(&self, owner: ActorId, role: NodeRole) -> Checked<Outcome> {
        let node = self.task.world().tables().next_slot().expect(READABLE);
        let key = self.task.world().new_node_key();
        let action = Action::AddNode(add_node_action(node, owner, &key, role));
        self.task.world().add_machine(node, key);
        if self.decide(vec![action]).await? == Outcome::Skipped {
            self.task.world().retire_machine(node);
            return Ok(Outcome::Skipped);
        }
        // A real node gets the network's keys only now.
        self.task.world().start(node);
        self.await_node(node).await?;
        self.await_configuration().await
    }

    /// The nodes keep running until the others have followed the decision.
    async fn remove(&self, nodes: &[NodeId]) -> Checked<Outcome> {
        let actions = nodes.iter().map(|&node| Action::RemoveNode(RemoveNode { node })).collect();
        if self.decide(actions).await? == Outcome::Skipped {
            return Ok(Outcome::Skipped);
        }
        // Under an earlier protocol, nodes must do what the last release does, and nothing guards the last copy.
        if self.task.world().tables().protocol().expect(READABLE) < PROTOCOL_6 {
            self.pause_applications().await;
            self.give_up_payloads(nodes);
        }
        self.await_configuration().await?;
        nodes.iter().for_each(|node| self.task.world().retire_machine(*node));
        Ok(Outcome::Done)
    }

    async fn renew(&self, node: NodeId) -> Checked<Outcome> {
        let key = self.task.world().new_node_key();
        let public_key = Some(Blob::new(key.verifying_key().to_spki_der()).expect("a key"));
        self.task.world().machine(node).next_key = Some(key);
        let replace = ReplaceNode { node, name: None, owner: None, public_key, address: None, evidence: None };
        if self.decide(vec![Action::ReplaceNode(replace)]).await? == Outcome::Skipped {
            self.task.world().machine(node).next_key = None;
            return Ok(Outcome::Skipped);
        }
        // A running node stops by itself when it learns of the decision, and its supervisor starts it again.
        self.task.sleep(Delay { min: 1_000_000, max: 1_000_000 }).await;
        {
            let mut world = self.task.world();
            if world.machines[&node].next_key.is_some() {
                world.switch_off(node, Ending::Process);
                world.machine(node).fate = Fate::Honest;
                world.start(node);
            }
        }
        self.await_node(node).await
    }

    /// Waits until a node has committed all that is committed now.
    pub async fn await_node(&self, node: NodeId) -> Checked<Outcome> {
        let committed = self.task.world().truth.last().seqno;
        let follows = |world: &World| {
            let serves = |role| !matches!(role, Role::Joining | Role::Resuming | Role::Removed);
            world.status(node).is_some_and(|status| serves(status.role) && status.leader.is_some())
                && world.shown_seqno(node) >= committed
        };
        self.expect("a listed node joins, and returns after a restart", follows).await?;
        Ok(Outcome::Done)
    }

    /// Waits until the voters in consensus are those of the node list. A change counts as committed with the next transaction.
    pub async fn await_configuration(&self) -> Checked<Outcome> {
        let is_followed = |world: &World| {
            let configuration = world.truth.configuration();
            configuration.voters == voters(world)
                && BTreeSet::from_iter(configuration.members()) == world.truth.listed()
        };
        for _ in 0..CONFIGURATION_WRITES_MAX {
            self.task.sleep(Delay { min: 300_000, max: 300_000 }).await;
            self.shared.write(self.task).await?;
            if is_followed(&self.task.world()) {
                break;
            }
        }
        self.expect("consensus follows the node list", is_followed).await?;
        Ok(Outcome::Done)
    }

    /// Whether the others commit without `node`. Waits until they all run.
    async fn may_stop(&self, node: NodeId) -> Checked<bool> {
        for listed in self.listed() {
            self.await_node(listed).await?;
        }
        let world = self.task.world();
        let all = voters(&world);
        let others: BTreeSet<_> = all.iter().copied().filter(|voter| *voter != node).collect();
        Ok(are_enough(&world, is_cosigned(&world), &others, &all))
    }

    /// Notes that payloads are lost if no listed node but these has them.
    pub fn give_up_payloads(&self, nodes: &[NodeId]) {
        let world = self.task.world();
        for record in self.shared.records.borrow_mut().iter_mut() {
            if let Place::Payload { id, is_stored } = &mut record.place {
                *is_stored &= copies(&world, *id).iter().any(|node| !nodes.contains(node));
            }
        }
    }

    /// One of the organisations with the fewest nodes.
    pub fn next_owner(&self, operation: Operation) -> Checked<ActorId> {
        let mut owners = Vec::new();
        for party in self.shared.parties().current.values() {
            let id = party.user(self.task)?.actor.id;
            owners.push((nodes_of(&self.task.world(), id).len(), id));
        }
        let fewest = owners.iter().map(|(nodes, _)| *nodes).min();
        owners.retain(|(nodes, _)| Some(*nodes) == fewest);
        Ok(operation.select(&owners).expect("there are members").1)
    }

    fn pick_node(&self, operation: Operation) -> NodeId {
        operation.select(&self.listed()).expect("a network has a node")
    }
}

/// Whether the `running` ones of all `voters` can commit. This counts by the manual, and calls none of the nodes' own rules.
pub fn are_enough(world: &World, is_cosigned: bool, running: &BTreeSet<NodeId>, voters: &BTreeSet<NodeId>) -> bool {
    if !is_cosigned {
        return 2 * running.len() > voters.len();
    }
    let owners = BTreeSet::from_iter(voters.iter().map(|node| entry(world, *node).owner));
    let count =
        |nodes: &BTreeSet<NodeId>, owner| nodes.iter().filter(|node| entry(world, **node).owner == owner).count();
    let signing = owners.iter().filter(|owner| 2 * count(running, **owner) > count(voters, **owner)).count();
    3 * running.len() > 2 * voters.len() && 3 * signing > 2 * owners.len()
}

/// The listed voters.
pub fn voters(world: &World) -> BTreeSet<NodeId> {
    let nodes = world.tables().nodes().expect(READABLE);
    nodes.into_iter().filter(|(_, entry)| entry.role.is_voter()).map(|(node, _)| node).collect()
}

fn entry(world: &World, node: NodeId) -> NodeEntry {
    world.tables().node(node).expect(READABLE).expect("the node is listed")
}

/// The action that admits a node with this key. Only its name and its address depend on `slot`.
pub fn add_node_action(slot: NodeId, owner: ActorId, key: &NodeKey, role: NodeRole) -> AddNode {
    AddNode {
        name: Name::new(format!("{MARKER} node {slot}")).expect("a name"),
        owner,
        public_key: Blob::new(key.verifying_key().to_spki_der()).expect("a key"),
        address: Address::new(format!("127.0.0.1:{}", 7_000 + slot.0)).expect("an address"),
        evidence: None,
        role,
    }
}

/// The most nodes that a lifetime keeps for long. Each one checks every block.
const NODES_MAX: usize = 5;

/// How many writes the operator makes until a change of the configuration is committed.
const CONFIGURATION_WRITES_MAX: usize = 20;
