//! The counters of a run, which show that its faults had an effect.

/// Event counters.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub events: u64,
    pub elections: u64,
    pub committed: u64,
    pub truncations: u64,
    pub crashes: u64,
    pub ledger_reads: u64,
    pub reads_answered: u64,
    pub transfers: u64,
    pub changes: u64,
}

impl Tally {
    pub fn add(&mut self, other: &Self) {
        self.events += other.events;
        self.elections += other.elections;
        self.committed += other.committed;
        self.truncations += other.truncations;
        self.crashes += other.crashes;
        self.ledger_reads += other.ledger_reads;
        self.reads_answered += other.reads_answered;
        self.transfers += other.transfers;
        self.changes += other.changes;
    }
}
