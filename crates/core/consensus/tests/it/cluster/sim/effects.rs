//! Performs the effects of a node, and checks each against the disks.

use bytes::Bytes;
use synod_consensus::{Append, Effect, LogRecord, Role, Summary};
use synod_types::{NodeId, View};

use super::{Event, Sim, micros};

impl Sim {
    pub(super) fn handle_ready(&mut self, node: NodeId) {
        let mut truncated = None;
        while let Some(effect) = self.node_mut(node).running.as_mut().and_then(|r| r.consensus.poll_effect()) {
            match &effect {
                Effect::Send { to, bytes } => self.note(node.0 << 32 | to.0, bytes),
                other => self.note(node.0, format!("{other:?}").as_bytes()),
            }
            match effect {
                Effect::Send { to, bytes } => self.send(node, to, bytes),
                Effect::Truncated { from } => {
                    self.tally.truncations += 1;
                    truncated = Some(from);
                    self.chain(node).truncate(from);
                }
                Effect::Append(append) => {
                    assert_eq!(append.truncate_from, truncated.take(), "a truncation is reported before its append");
                    self.append(node, append);
                }
                Effect::RoleChanged { role: Role::Leader, view, leader } => {
                    assert_eq!(leader, Some(node));
                    self.promises.leads(view, node);
                }
                Effect::RoleChanged { .. } => {}
                Effect::Committed { records } => records.iter().for_each(|record| self.commit(node, record)),
                Effect::ReadReady { context, index } => {
                    self.tally.reads_answered += 1;
                    let committed = self.node_mut(node).running.as_mut().and_then(|r| r.reads.remove(&context));
                    assert!(index.0 >= committed.expect("a read is answered once"), "a stale read");
                }
                Effect::NeedRecords { from, to } => {
                    let (life, wait) = (self.node(node).life, self.draw(20_000));
                    self.after(wait, Event::LedgerRead { node, life, from, to });
                }
            }
        }
    }

    fn append(&mut self, node: NodeId, append: Append) {
        for record in &append.records {
            self.chain(node).push(record.clone());
        }
        let (number, life) = (append.number, self.node(node).life);
        let sync = self.now.after(micros(100 + self.draw(self.faults.sync_max)));
        let this = self.node_mut(node);
        this.disk.write(append);
        this.last_sync = this.last_sync.max(sync);
        let wait = this.last_sync.since(self.now).as_micros() as u64;
        self.after(wait, Event::Synced { node, life, number });
    }

    fn commit(&mut self, node: NodeId, record: &LogRecord) {
        assert!(self.node(node).disk.holds(record), "committed before the own sync");
        self.promises.commits(record);
        let is_safe = self.promises.deciding(record.index).iter().any(|configuration| {
            let voters = || configuration.voters.iter().map(|id| self.node(*id));
            2 * voters().filter(|node| node.disk.holds(record)).count() > voters().count()
        });
        assert!(is_safe, "entry {} is committed and not on a majority's disks", record.index);
        self.chain(node).commits(record);
    }

    fn send(&mut self, from: NodeId, to: NodeId, bytes: Bytes) {
        self.check_synced(from, to, &bytes);
        if self.cut.contains(&(from, to)) || self.draw(1_000) < u64::from(self.faults.lost) {
            return;
        }
        let copies = if self.draw(1_000) < u64::from(self.faults.doubled) { 2 } else { 1 };
        for _ in 0..copies {
            let wait = 50 + self.draw(self.faults.delay_max);
            self.after(wait, Event::Deliver { from, to, bytes: bytes.clone() });
        }
    }

    /// Checks that acknowledgements and votes match the disk.
    fn check_synced(&mut self, from: NodeId, to: NodeId, bytes: &[u8]) {
        let synced = self.node(from).disk.records.len() as u64;
        match Summary::of(bytes) {
            Summary::Accepted { index } => assert!(index.0 <= synced, "{from} acknowledges what it has not synced"),
            Summary::Vote { view } => self.check_vote(from, view, to),
            // A candidate votes for itself first.
            Summary::VoteRequest { view: Some(view) } => self.check_vote(from, view, from),
            _ => {}
        }
    }

    fn check_vote(&mut self, node: NodeId, view: View, candidate: NodeId) {
        let vote = self.node(node).disk.vote.expect("a vote is on disk before it is given");
        assert_eq!((vote.view, vote.voted_for), (view, Some(candidate)));
        self.promises.votes(node, view, candidate);
    }
}
