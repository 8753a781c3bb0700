//! Moves the horizon of a test network, and deletes its history.

use synod_kv::{Entry, HORIZON, MapName, State, Stored, Tx};
use synod_types::Seqno;
use synod_worker::{Apply, ToWorker, Worker, WorkerSnapshot};

use super::Network;

/// go-ethereum's code for deleted history.
pub const PRUNED: i64 = 4444;

/// Which maps lose their entries from before the horizon. Nodes delete whole files, so any combination can occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    Nothing,
    Everything,
    /// The indexes outlive what they point to.
    Records,
    /// The records outlive their indexes.
    Indexes,
}

/// Answers must be the same after each of these, except that a hash is unknown without its index.
pub const LOSSES: [Loss; 4] = [Loss::Nothing, Loss::Everything, Loss::Records, Loss::Indexes];

impl Loss {
    /// Whether old hashes still lead to their positions.
    pub fn keeps_indexes(self) -> bool {
        matches!(self, Self::Nothing | Self::Records)
    }

    fn affects(self, map: &str) -> bool {
        let is_index = ["._numbers", "._positions", "._logs", "._markers"].iter().any(|suffix| map.ends_with(suffix));
        if is_index { !self.keeps_indexes() } else { matches!(self, Self::Everything | Self::Records) }
    }
}

impl Network {
    /// Moves the horizon behind all transactions so far, and returns it.
    pub fn move_horizon(&mut self, loss: Loss) -> Seqno {
        let horizon = self.worker.tip().next();
        self.set_horizon(horizon, loss);
        horizon
    }

    /// Sets the horizon in a transaction of its own. The maps that `loss` affects lose all their entries.
    pub fn set_horizon(&mut self, horizon: Seqno, loss: Loss) {
        let seqno = self.worker.tip().next();
        let empty = State::default();
        let mut tx = Tx::new(&empty);
        HORIZON.put(&mut tx, &(), &horizon.0);
        self.worker.handle(ToWorker::Apply(Apply::one(seqno, &tx.into_write_set())));
        self.worker.handle(ToWorker::Commit { upto: seqno });

        let snapshot = self.worker.snapshot_at(seqno).unwrap();
        let must_stay = self.worker.history_readers();
        let mut state = State::default();
        for Entry { map, key, version, payer, value } in snapshot.state.entries() {
            let name = MapName::new(map).unwrap();
            let is_lost = name.is_append_only() && loss.affects(map) && !must_stay(map, &[][..]..=&[u8::MAX][..]);
            if !is_lost {
                state.insert(&name, key.into(), Stored { version, payer, value: value.into() });
            }
        }
        self.worker = Worker::new(&[synod_evm::kit()]);
        self.worker.handle(ToWorker::Restore(WorkerSnapshot { state, ..snapshot }));
    }
}
