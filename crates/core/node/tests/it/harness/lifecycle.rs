//! How machines are added, started, stopped and recovered.

use synod_crypto::NodeKey;
use synod_governance::Statement;
use synod_governance::bounded::List;
use synod_governance::limits::APPROVALS_MAX;
use synod_node::{Action, Availability, Config, Event, RecoverError, Start, StartError};
use synod_types::{NodeId, Untrusted};
use synod_worker::Worker;

use super::{Cluster, Machine, snapshots};

impl Cluster {
    /// Creates a machine for the slot `node` with only the genesis block, to be started later. Returns its public key.
    pub fn add_machine(&mut self, node: NodeId) -> synod_crypto::VerifyingKey {
        let key = NodeKey::from_seed(&[node.0 as u8; 32]);
        let public = key.verifying_key().clone();
        self.earlier_keys.push(key.clone());
        self.keys.insert(node, key);
        let genesis = self.machines.values().next().unwrap().log[0].clone();
        let worker = Worker::new(&self.kits);
        let machine =
            Machine { node: None, worker, log: vec![genesis], vote: None, snapshot: None, starts: 0, ahead: 0 };
        self.machines.insert(node, machine);
        public
    }

    /// Replaces the credential of a machine for its next start.
    pub fn replace_credential(&mut self, node: NodeId, seed: u8) -> synod_crypto::VerifyingKey {
        let key = NodeKey::from_seed(&[seed; 32]);
        let public = key.verifying_key().clone();
        self.earlier_keys.push(key.clone());
        self.keys.insert(node, key);
        public
    }

    pub fn restart(&mut self, node: NodeId) {
        self.stop(node);
        self.start(node);
    }

    /// Restarts all running nodes together.
    pub fn restart_all_running(&mut self) {
        let nodes: Vec<_> = self.nodes().collect();
        nodes.iter().for_each(|node| self.stop(*node));
        nodes.into_iter().for_each(|node| self.start(node));
    }

    pub fn restart_all(&mut self) {
        let nodes: Vec<_> = self.nodes().collect();
        nodes.iter().for_each(|node| self.stop(*node));
        self.start_all();
    }

    pub fn shut_down(&mut self, node: NodeId) {
        self.events.push_back((node, Event::Shutdown));
        self.run_until(|cluster| cluster.machines[&node].node.is_none().then_some(()));
    }

    pub fn stop(&mut self, node: NodeId) {
        self.machines.get_mut(&node).unwrap().node = None;
        self.events.retain(|(to, _)| *to != node);
    }

    pub(super) fn start_all(&mut self) {
        let nodes: Vec<_> = self.machines.keys().copied().collect();
        nodes.into_iter().for_each(|node| self.start(node));
    }

    pub fn start(&mut self, id: NodeId) {
        self.try_start(id).unwrap();
    }

    /// Continues a copy of the log of `from` with only the new machine `id`.
    pub fn recover(
        &mut self,
        id: NodeId,
        from: NodeId,
        approvals: List<Statement, APPROVALS_MAX>,
    ) -> Result<(), RecoverError> {
        self.machines.get_mut(&id).unwrap().log = self.log(from).to_vec();
        let recovered = self.read_disk(id).unwrap().recover(self.now, approvals)?;
        let machine = self.machines.get_mut(&id).unwrap();
        machine.log.retain(|record| record.index < recovered.records[0].index);
        machine.log.extend(recovered.records);
        machine.vote = Some(recovered.vote);
        Ok(())
    }

    fn read_disk(&mut self, id: NodeId) -> Result<Start, StartError> {
        let keys = self.ledger_keys(id);
        let machine = self.machines.get_mut(&id).unwrap();
        machine.starts += 1;
        machine.worker = Worker::new(&self.kits);
        let config = Config {
            id,
            node_key: self.keys[&id].clone(),
            keys,
            seed: [id.0 as u8 ^ machine.starts << 4; 32],
            times: None,
        };
        let mut records = machine.log.iter().cloned().map(Untrusted::new);
        let mut start = Start::new(config, records.next().unwrap())?;
        start.take_snapshots(self.snapshot_interval);
        if let Some(parts) = &machine.snapshot {
            start.restore(snapshots::read(parts), snapshots::without_history).unwrap();
        }
        for record in records {
            start.push(record)?;
        }
        Ok(start)
    }

    pub fn try_start(&mut self, id: NodeId) -> Result<(), StartError> {
        let mut start = self.read_disk(id)?;
        let machine = self.machines.get_mut(&id).unwrap();
        let (mut told, mut rotated) = (Vec::new(), Vec::new());
        while let Some(action) = start.poll_action() {
            match action {
                Action::Worker(message) => drop(machine.worker.handle(message)),
                Action::GovernanceCommitted(governed) => told.push(governed),
                Action::ServiceRotated(service) => rotated.push(service.verifying_key().clone()),
                Action::Restored(earlier) => {
                    rotated.extend(earlier.services.iter().map(|service| service.verifying_key().clone()));
                    assert_eq!(earlier.events, "events");
                    told.push(earlier.governed);
                }
                Action::StateCompared { is_equal, .. } => assert_eq!(is_equal, self.faulty != Some(id), "node {id}"),
                _ => {}
            }
        }
        self.governed.insert(id, told);
        self.rotated.insert(id, rotated);
        self.peer_keys.insert(id, self.keys[&id].verifying_key().digest());
        // Until the node announces something else.
        self.availability.insert(id, Availability::Joining);
        machine.node = Some(start.finish(machine.clock(self.now), machine.vote.clone().map(Untrusted::new))?);
        self.work_off_actions(id);
        for peer in self.nodes().filter(|peer| *peer != id).collect::<Vec<_>>() {
            if !self.blocked.contains(&(id, peer)) {
                self.connect(id, peer);
                self.connect(peer, id);
            }
        }
        Ok(())
    }
}
