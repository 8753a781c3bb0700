//! The state usage of each actor, and the quota that members set.
//!
//! A call's actor pays for the entries that the call adds or enlarges in the adapters' maps, and gets a refund when any
//! later call frees them: see [`Payer`]. The sum over all actors is therefore the total growth of the state, and no
//! actor can use up the quota of another one.
//!
//! The counters are in a map of the worker. The leader writes the changed ones once per block, with the last
//! transaction. Other nodes apply them like all writes, and read them after a restart.

use std::collections::BTreeMap;

use synod_kv::{Charges, ENTRY_BYTES, EncodedWriteSet, Lookup, Map, Payer, State, Tx, Value, Write, WriteSet};
use synod_types::{ActorId, Seqno};

use crate::Reply;

/// The state usage of each actor in bytes. May be negative in ledgers older than these counters.
pub const USED: Map<ActorId, i64> = Map::from_static("worker.used");

/// The maximum growth of the state per byte of an encoded write set: an entry has an overhead of 9 bytes there, and of
/// [`ENTRY_BYTES`] in the state.
const GROWTH_PER_BYTE: usize = 16;

const _: () = assert!(ENTRY_BYTES <= (GROWTH_PER_BYTE - 1) * 9, "the growth factor covers the overhead of an entry");

/// The state usage of all actors in a snapshot, in bytes. Excludes actors that never wrote.
pub fn state_used(view: &State) -> BTreeMap<ActorId, u64> {
    let shown = |(id, used): (ActorId, i64)| (id, u64::try_from(used).unwrap_or(0));
    USED.range(view, ..).flatten().map(shown).collect()
}

/// The state usage of one actor in bytes.
pub fn state_used_by(view: &State, actor: &ActorId) -> u64 {
    u64::try_from(read(view, actor)).unwrap_or(0)
}

fn read(view: &impl Lookup, actor: &ActorId) -> i64 {
    // A malformed counter from a faulty leader must not stop every later one.
    USED.get(view, actor).ok().flatten().unwrap_or(0)
}

/// Maps actors to payer numbers in the state. Each node has its own numbers. They are in its snapshots, but not in the
/// ledger or in digests.
#[derive(Default)]
pub struct Payers {
    numbers: BTreeMap<ActorId, Payer>,
    /// The actors by number, from 1 on.
    actors: Vec<ActorId>,
}

impl Payers {
    /// These actors, by number from 1 on.
    pub fn new(actors: Vec<ActorId>) -> Self {
        Self { numbers: actors.iter().copied().zip((1..).map(Payer)).collect(), actors }
    }

    /// The actors by number, from 1 on.
    pub fn actors(&self) -> &[ActorId] {
        &self.actors
    }

    /// The number of an actor; [`Payer::NONE`] for the default id.
    pub fn number(&mut self, actor: &ActorId) -> Payer {
        if *actor == ActorId::default() {
            return Payer::NONE;
        }
        *self.numbers.entry(*actor).or_insert_with(|| {
            self.actors.push(*actor);
            Payer(u32::try_from(self.actors.len()).expect("members have let in fewer actors"))
        })
    }

    fn actor(&self, payer: Payer) -> ActorId {
        self.actors[payer.0 as usize - 1]
    }
}

/// The usage of the actors in one block.
pub struct Usage<'w> {
    quota: u64,
    payers: &'w mut Payers,
    actors: BTreeMap<ActorId, Used>,
}

#[derive(Clone, Copy)]
struct Used {
    before: i64,
    now: i64,
}

impl<'w> Usage<'w> {
    pub const fn new(quota: u64, payers: &'w mut Payers) -> Self {
        Self { quota, payers, actors: BTreeMap::new() }
    }

    /// Checks whether an actor may make these writes, whose encoding has at most `size` bytes. Writes that do not increase
    /// the actor's usage are always allowed.
    ///
    /// # Errors
    /// The reply, if the actor would exceed its quota.
    pub fn check(&mut self, tip: &State, actor: &ActorId, writes: &WriteSet, size: usize) -> Result<(), Reply> {
        let used = self.of(tip, actor).now;
        let quota = i64::try_from(self.quota).unwrap_or(i64::MAX);
        let growth_max = i64::try_from(size.saturating_mul(GROWTH_PER_BYTE)).unwrap_or(i64::MAX);
        if used.saturating_add(growth_max) <= quota {
            return Ok(());
        }
        // Old values are read only close to the quota.
        let payer = self.payers.number(actor);
        let growth = tip.charges(payer, &writes.into()).remove(&payer).unwrap_or(0);
        if growth <= 0 || used.saturating_add(growth) <= quota { Ok(()) } else { Err(refusal(used, growth, quota)) }
    }

    /// Applies the writes of an actor's call.
    pub fn apply(&mut self, tip: &mut State, actor: &ActorId, writes: &EncodedWriteSet, seqno: Seqno) {
        let charges = tip.apply_for(self.payers.number(actor), writes, seqno);
        self.charge_all(tip, charges);
    }

    /// Like [`Self::apply`], for writes that the ledger does not store.
    pub fn apply_unencoded(&mut self, tip: &mut State, actor: &ActorId, writes: &WriteSet, version: Seqno) {
        let writer = self.payers.number(actor);
        let mut charges = Charges::new();
        for (map, entries) in writes.by_map() {
            let entries = entries.iter().map(|(key, value)| Write {
                key: key.as_slice(),
                value: value.as_ref().map(Value::as_slice),
                version,
                writer,
            });
            tip.apply_to_map(map.as_str(), entries, &mut charges);
        }
        self.charge_all(tip, charges);
    }

    /// Applies the writes of a closing adapter, such as an index, with the transaction `seqno` of the actor `last`.
    /// They are charged to all actors in proportion to the bytes that each wrote.
    pub fn close(
        &mut self,
        tip: &mut State,
        (last, seqno): (&ActorId, Seqno),
        writes: &WriteSet,
        written: &BTreeMap<ActorId, usize>,
    ) {
        let payer = self.payers.number(last);
        let mut charges = tip.apply_for(payer, &writes.into(), seqno);
        let mut growth = i128::from(charges.remove(&payer).unwrap_or(0));
        self.charge_all(tip, charges);
        let mut total = written.values().map(|bytes| *bytes as i128).sum::<i128>();
        for (actor, bytes) in written {
            let part = growth * *bytes as i128 / total.max(1);
            (growth, total) = (growth - part, total - *bytes as i128);
            self.charge(tip, actor, i64::try_from(part).expect("a part of a number that fits"));
        }
    }

    fn charge_all(&mut self, tip: &State, charges: Charges) {
        for (payer, bytes) in charges {
            self.charge(tip, &self.payers.actor(payer), bytes);
        }
    }

    fn charge(&mut self, tip: &State, actor: &ActorId, bytes: i64) {
        let used = self.of(tip, actor);
        used.now = used.now.saturating_add(bytes);
    }

    /// The changed counters.
    pub fn writes(&self, tip: &State) -> WriteSet {
        let mut tx = Tx::new(tip);
        for (actor, used) in self.actors.iter().filter(|(_, used)| used.now != used.before) {
            USED.put(&mut tx, actor, &used.now);
        }
        tx.into_write_set()
    }

    fn of(&mut self, tip: &State, actor: &ActorId) -> &mut Used {
        self.actors.entry(*actor).or_insert_with(|| {
            let before = read(tip, actor);
            Used { before, now: before }
        })
    }
}

fn refusal(used: i64, growth: i64, quota: i64) -> Reply {
    let message = format!("this actor uses {used} of {quota} bytes of state, and the call would add {growth} bytes");
    let hint = "free some state, or ask the members to raise the quota (action set_state_quota)";
    Reply::json(507, format!(r#"{{"error":{{"code":"StateQuotaExceeded","message":"{message}","hint":"{hint}"}}}}"#))
}
