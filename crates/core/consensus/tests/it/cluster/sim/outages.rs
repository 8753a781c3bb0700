//! Crashes, restarts and partitions.

use std::collections::BTreeMap;

use rand_chacha::rand_core::Rng;
use synod_consensus::{Config, Restored};
use synod_types::NodeId;

use super::super::checks::{Chain, known_committed};
use super::{Event, Running, Sim};

impl Sim {
    pub(super) fn start(&mut self, node: NodeId) {
        let voters = (1..=self.voters).map(NodeId);
        let mut config = Config::new(node, voters, self.rng.next_u64());
        config.retained_bytes_max = self.faults.retained_bytes_max;
        let (now, engine) = (self.now, self.engine);
        let promises: Vec<_> =
            self.running().filter_map(|peer| Some((peer.consensus.id(), *peer.promises.get(&node)?))).collect();
        let this = self.node_mut(node);
        let mut restored = Restored::new(&this.disk.records[0]).unwrap();
        for record in &this.disk.records[1..] {
            restored.push(record).unwrap();
            if let Some(seqno) = known_committed(record) {
                restored.committed_up_to(seqno);
            }
        }
        this.disk.vote.into_iter().for_each(|vote| restored.set_vote(vote));
        for (witness, promise) in promises {
            let broken = promise.broken_by(witness, restored.vote(), |index| restored.view(index));
            assert_eq!(broken, None, "a sound disk breaks {promise:?} to {witness}");
        }
        this.life += 1;
        this.last_sync = now;
        let chain = Chain::new(this.disk.records.clone(), restored.committed());
        let consensus = engine(&config, restored, now).unwrap();
        this.running = Some(Running { consensus, chain, promises: BTreeMap::new(), reads: BTreeMap::new() });
        self.handle_ready(node);
    }

    pub(super) fn crash(&mut self) {
        let all = self.draw(8) == 0;
        let chosen = self.any_node();
        let mut rng = self.rng.clone();
        for i in 0..self.nodes.len() {
            let node = &mut self.nodes[i];
            if node.running.is_some() && (all || node.id == chosen) {
                node.running = None;
                node.disk.crash(&mut rng);
                self.tally.crashes += 1;
                let wait = 1_000 + rng.next_u64() % 1_500_000;
                self.after(wait, Event::Start { node: NodeId(i as u64 + 1) });
            }
        }
        self.rng = rng;
    }

    /// Draws a new partition: none, one direction between two nodes, or two groups.
    pub(super) fn cut(&mut self) {
        self.cut.clear();
        let (kind, a, b, sides) = (self.draw(3), self.any_node(), self.any_node(), self.rng.next_u32());
        let side = |node: NodeId| sides >> node.0 & 1;
        let nodes: Vec<_> = self.nodes.iter().map(|node| node.id).collect();
        match kind {
            0 => {}
            1 => self.cut.push((a, b)),
            _ => {
                let links = nodes.iter().flat_map(|from| nodes.iter().map(move |to| (*from, *to)));
                self.cut.extend(links.filter(|(from, to)| side(*from) != side(*to)));
            }
        }
    }
}
