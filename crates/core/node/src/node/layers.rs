//! Uncommitted blocks in the worker's state.

use std::collections::VecDeque;

use synod_types::{LogIndex, Seqno, TxId};

use crate::requests::inbox::Waiting;
use crate::requests::table::RequestKey;
use crate::types::{Answer, Refusal};

/// One uncommitted block on the worker's tip.
#[derive(Debug)]
pub struct Layer {
    /// The block's index in the log.
    pub index: LogIndex,
    /// The block's last transaction.
    pub upto: TxId,
    /// The requests that the block executed.
    pub requests: Vec<Done>,
    /// Read-only requests that saw this block.
    pub readers: Vec<Reader>,
}

/// The requests that wait for a block, in the order of their arrival. So each connection keeps its order when they run again.
pub fn in_order(done: Vec<Done>, readers: Vec<Reader>) -> Vec<Waiting> {
    let writers = done.into_iter().flat_map(|done| done.waiting);
    let mut all: Vec<_> = writers.chain(readers.into_iter().map(|(waiting, _)| waiting)).collect();
    all.sort_by_key(|waiting| waiting.arrival);
    all
}

/// A read-only request, and its response after the state that it saw is committed.
pub type Reader = (Waiting, Result<Answer, Refusal>);

/// A request that a block executed.
#[derive(Debug)]
pub struct Done {
    /// Identifies the request.
    pub key: RequestKey,
    /// Its last transaction, and one reply per call. A refusal if this node cannot decode the replies of another node.
    pub answer: Result<Answer, Refusal>,
    /// Clients that wait for the block to commit. Empty if another node ordered the request.
    pub waiting: Vec<Waiting>,
}

/// The uncommitted layers, oldest first.
#[derive(Debug, Default)]
pub struct Layers(VecDeque<Layer>);

impl Layers {
    /// The number of layers.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// The newest layer.
    pub fn last_mut(&mut self) -> Option<&mut Layer> {
        self.0.back_mut()
    }

    /// Adds a layer.
    ///
    /// # Panics
    /// If it is not above the newest layer.
    pub fn push(&mut self, layer: Layer) {
        assert!(self.0.back().is_none_or(|last| last.index < layer.index && last.upto.seqno < layer.upto.seqno));
        self.0.push_back(layer);
    }

    /// Removes the oldest layer if it is the block at `index`.
    pub fn commit(&mut self, index: LogIndex) -> Option<Layer> {
        let first = self.0.front()?;
        assert!(first.index >= index, "a layer commits with its block");
        if first.index == index { self.0.pop_front() } else { None }
    }

    /// Removes the newest layer if it is at `from` or above.
    pub fn pop_from(&mut self, from: LogIndex) -> Option<Layer> {
        self.0.pop_back_if(|layer| layer.index >= from)
    }

    /// The request `key` that ended with transaction `seqno`, if it is in a layer.
    pub fn find_mut(&mut self, key: RequestKey, seqno: Seqno) -> Option<&mut Done> {
        let layer = self.0.iter_mut().find(|layer| layer.upto.seqno >= seqno)?;
        layer.requests.iter_mut().find(|done| done.key == key)
    }

    /// Removes all expired requests.
    pub fn expired(&mut self, late: impl Fn(&Waiting) -> bool) -> Vec<Waiting> {
        let mut expired = Vec::new();
        for layer in &mut self.0 {
            for done in &mut layer.requests {
                expired.extend(done.waiting.extract_if(.., |waiting| late(waiting)));
            }
            expired.extend(layer.readers.extract_if(.., |(waiting, _)| late(waiting)).map(|(waiting, _)| waiting));
        }
        expired
    }
}
