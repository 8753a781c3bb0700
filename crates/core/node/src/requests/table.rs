//! The request table: makes each request execute at most once.
//!
//! Every write has a request ID. A retry, perhaps through another node after a leader was lost, finds its ID here and
//! gets the response of the first attempt. The table depends only on the ledger, so it is the same on all nodes at the
//! same entry. IDs are forgotten after [`WINDOW`]. A later copy would execute again, so each request has an [`Expiry`].
//!
//! A request is executed only after the transaction that its expiry names, and only while the table has all requests behind that
//! transaction. So the table has every earlier execution of the request. This argument needs no clock, and no honest expiry.
//!
//! The age of an ID is measured in block times, but only by differences from a single clock: see [`ageing`].

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use synod_ledger::{RequestRecord, Tip};
use synod_types::limits::RETRY_TIME_MAX;
use synod_types::tolerances::{AGEING_STEP_MAX, REQUEST_ID_MEMORY};
use synod_types::{ActorId, Expiry, RequestId, Seqno, Time, TxId, encode_fields};

use crate::requests::digest::RequestDigest;
use crate::requests::inbox::REQUEST_TIMEOUT;
use crate::requests::index::RequestIndex;
use crate::types::ClientRequest;

/// The age at which request IDs expire. A client sends the last retry [`RETRY_TIME_MAX`] after the first attempt. It
/// may wait for [`REQUEST_TIMEOUT`] at a follower and again at the leader, so it is ordered at most 50 s after the
/// first attempt. The rest allows for clock errors.
pub const WINDOW: Duration = REQUEST_ID_MEMORY;

const _: () = assert!(
    WINDOW.as_secs() >= RETRY_TIME_MAX.as_secs() + 2 * REQUEST_TIMEOUT.as_secs() + 2 * AGEING_STEP_MAX.as_secs(),
    "an id is kept for longer than its request is retried"
);

/// By how much request IDs age from the entry with the tip `before` to the next one with the tip `after`.
///
/// IDs do not age at the beginning of a view: the two block times come from different clocks. Within a view they come
/// from one clock. So IDs never age faster than real time, unless that clock jumps forward, which [`AGEING_STEP_MAX`]
/// limits.
pub fn ageing(before: &Tip, after: &Tip) -> Duration {
    if after.open_view == before.open_view { ageing_in_view(before.time, after.time) } else { Duration::ZERO }
}

/// The same for two entries of one view with these times.
pub fn ageing_in_view(before: Time, after: Time) -> Duration {
    after.since(before).min(AGEING_STEP_MAX)
}

/// Identifies a request. Request IDs are separate for each actor.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct RequestKey {
    actor: u32,
    id: RequestId,
}

impl RequestKey {
    /// The number of the actor.
    pub const fn actor(&self) -> usize {
        self.actor as usize
    }

    /// The request ID.
    pub const fn id(&self) -> RequestId {
        self.id
    }
}

/// A request that was executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Known {
    /// Its last transaction.
    pub seqno: Seqno,
    /// Its content. Another request with the same ID has another digest.
    pub asked: RequestDigest,
}

/// The requests within the window, up to the tip of the log.
pub struct RequestTable {
    /// There are few actors, so a number for each keeps a key at 20 bytes.
    actors: HashMap<ActorId, u32>,
    index: RequestIndex,
    /// Oldest first.
    blocks: VecDeque<Block>,
    /// The last transaction of a forgotten request. `None` after a snapshot, which does not record it.
    forgotten: Option<Seqno>,
}

/// The requests of a block.
struct Block {
    age: Duration,
    /// The number of its first request. Numbers wrap around: far fewer than 2^32 requests fit into memory.
    first: u32,
    /// The last transaction of a request in this block or an earlier one.
    last: Seqno,
    requests: Arc<[(RequestKey, Known)]>,
}

impl Block {
    fn keys(&self) -> impl Iterator<Item = RequestKey> {
        self.requests.iter().map(|(key, _)| *key)
    }
}

/// The age of a block and its requests.
pub type Executed = (Duration, Arc<[(RequestKey, Known)]>);

/// The requests of some blocks. Cheap to create, because the blocks are shared.
pub struct ExecutedRequests {
    /// The actors, by their numbers in the keys.
    pub actors: Vec<ActorId>,
    /// The blocks, oldest first.
    pub blocks: Vec<Executed>,
}

encode_fields! {
    RequestKey { actor, id }
    Known { seqno, asked }
}

impl RequestTable {
    /// An empty table. Clients must not know `seed`: they could choose IDs that make lookups slow.
    pub fn new(seed: &[u8; 32]) -> Self {
        Self {
            actors: HashMap::new(),
            index: RequestIndex::new(seed),
            blocks: VecDeque::new(),
            forgotten: Some(Seqno(0)),
        }
    }

    /// The key of a request.
    pub fn key(&mut self, actor: ActorId, id: RequestId) -> RequestKey {
        let next = u32::try_from(self.actors.len()).expect("actors are listed in the ledger, far below 2^32");
        RequestKey { actor: *self.actors.entry(actor).or_insert(next), id }
    }

    /// The request, if it was executed.
    pub fn find(&self, key: RequestKey) -> Option<Known> {
        let requests = self.index.candidates(key).map(|number| self.request(number));
        // Only a faulty leader repeats a key. The result must not depend on the order of the candidates even then.
        requests.filter(|(other, _)| *other == key).map(|(_, known)| known).max_by_key(|known| known.seqno)
    }

    /// Whether a request with this key was executed up to transaction `upto`, and every node must still know that at `age`.
    pub fn had(&self, key: RequestKey, upto: Seqno, age: Duration) -> bool {
        self.index.candidates(key).any(|number| {
            let (other, known) = self.request(number);
            other == key && known.seqno <= upto && age.saturating_sub(self.block(number).age) <= WINDOW
        })
    }

    /// The request with a number from the index.
    fn request(&self, number: u32) -> (RequestKey, Known) {
        let block = self.block(number);
        block.requests[number.wrapping_sub(block.first) as usize]
    }

    fn block(&self, number: u32) -> &Block {
        let place = |number: u32| number.wrapping_sub(self.blocks[0].first);
        &self.blocks[self.blocks.partition_point(|block| place(block.first) <= place(number)) - 1]
    }

    /// The last transaction of `request`, if exactly this request was executed. `key` is its key.
    pub fn done(&self, key: RequestKey, request: &ClientRequest) -> Option<Seqno> {
        let known = self.find(key)?;
        (known.asked == RequestDigest::of(request)).then_some(known.seqno)
    }

    /// Whether a request with this expiry may be executed after a log that ends with the transaction `last`, and has this `age`.
    pub fn is_current(&self, expiry: Expiry, last: Seqno, age: Duration) -> bool {
        // A request that ran before the transaction in its expiry could be forgotten while it is still current.
        if expiry.after > last {
            return false;
        }
        if expiry.after < self.forgotten_up_to(last, age) {
            return false;
        }
        let next = self.blocks.get(self.blocks.partition_point(|block| block.last <= expiry.after));
        next.is_none_or(|block| age.saturating_sub(block.age) <= expiry.lifetime().min(WINDOW))
    }

    /// A transaction behind which the table has all requests.
    fn forgotten_up_to(&self, last: Seqno, age: Duration) -> Seqno {
        if let Some(forgotten) = self.forgotten {
            return forgotten;
        }
        if age <= WINDOW {
            return Seqno(0);
        }
        let oldest = self.blocks.iter().find_map(|block| block.requests.first());
        oldest.map_or(last, |(_, known)| Seqno(known.seqno.0.saturating_sub(1)))
    }

    /// Adds the requests of the next block, which has the age `age`.
    pub fn push(&mut self, age: Duration, requests: impl IntoIterator<Item = (RequestKey, Known)>) {
        let first = self.blocks.back().map_or(FIRST_NUMBER, |last| last.first.wrapping_add(last.requests.len() as u32));
        let requests: Arc<[_]> = requests.into_iter().collect();
        let before = self.blocks.back().map_or(Seqno(0), |block| block.last);
        let last = requests.last().map_or(before, |(_, known)| known.seqno);
        let block = Block { age, first, last, requests };
        self.index.insert(first, block.keys());
        self.blocks.push_back(block);
    }

    /// Adds the requests of a block that another node ordered, each with its last transaction.
    pub fn note_requests<'r>(&mut self, age: Duration, requests: impl Iterator<Item = (&'r RequestRecord, TxId)>) {
        let noted: Vec<_> = requests
            .map(|(request, last)| {
                let key = self.key(request.actor.id, request.request_id);
                (key, Known { seqno: last.seqno, asked: RequestDigest::of_record(request) })
            })
            .collect();
        self.push(age, noted);
    }

    /// An empty table with the same seed and these actors, to add the blocks of a snapshot to.
    pub fn emptied(&self, actors: &[ActorId]) -> Self {
        Self {
            actors: actors.iter().copied().zip(0..).collect(),
            index: self.index.emptied(),
            blocks: VecDeque::new(),
            forgotten: None,
        }
    }

    /// The number of actors in [`Self::emptied`], and of those that followed.
    pub fn actors(&self) -> usize {
        self.actors.len()
    }

    /// The requests of all blocks except the last `uncommitted` ones.
    pub fn committed(&self, uncommitted: usize) -> ExecutedRequests {
        let mut actors: Vec<_> = self.actors.iter().map(|(actor, number)| (*number, *actor)).collect();
        actors.sort_unstable();
        let blocks = self.blocks.iter().take(self.blocks.len() - uncommitted);
        let blocks = blocks.map(|block| (block.age, Arc::clone(&block.requests))).collect();
        ExecutedRequests { actors: actors.into_iter().map(|(_, actor)| actor).collect(), blocks }
    }

    /// Removes the newest block, which was truncated.
    ///
    /// # Panics
    /// If the table is empty.
    pub fn pop(&mut self) {
        let block = self.blocks.pop_back().expect("a truncated block was pushed before");
        self.index.remove(block.first, block.keys());
    }

    /// Removes the requests that have expired at `age`, the age of a committed block. Committed blocks cannot be
    /// truncated.
    pub fn forget(&mut self, age: Duration) {
        while let Some(block) = self.blocks.pop_front_if(|block| age.saturating_sub(block.age) > WINDOW) {
            self.index.remove(block.first, block.keys());
            if !block.requests.is_empty() {
                self.forgotten = Some(block.last);
            }
        }
    }
}

/// Close to the end, so that numbers wrap around in every test, and not first after a day of load.
const FIRST_NUMBER: u32 = u32::MAX - 2;

#[cfg(test)]
mod tests {
    use super::*;

    const fn known(seqno: u64) -> Known {
        Known { seqno: Seqno(seqno), asked: RequestDigest(7) }
    }

    fn key(table: &mut RequestTable, actor: u8, id: u8) -> RequestKey {
        table.key(ActorId([actor; 32]), RequestId([id; 16]))
    }

    #[test]
    fn requests_are_known_until_their_window_ends() {
        let mut table = RequestTable::new(&[0; 32]);
        let first = key(&mut table, 1, 1);
        table.push(Duration::ZERO, [(first, known(2))]);
        table.forget(WINDOW);
        assert_eq!(table.find(first), Some(known(2)));
        table.forget(WINDOW + Duration::from_micros(1));
        assert_eq!(table.find(first), None);
    }

    /// Runs a request in every block, with every expiry. The restored table has lost what it had forgotten.
    #[test]
    fn no_forgotten_request_is_current() {
        let mut table = RequestTable::new(&[0; 32]);
        for block in 1..40 {
            let (age, last) = (Duration::from_secs(4 * block), Seqno(3 * block));
            let newest = key(&mut table, 1, block as u8);
            table.push(age, [(newest, known(last.0))]);
            table.forget(age);
            let committed = table.committed(0);
            let mut restored = table.emptied(&committed.actors);
            committed.blocks.iter().for_each(|(age, requests)| restored.push(*age, requests.iter().copied()));
            for table in [&mut table, &mut restored] {
                assert!(table.is_current(Expiry::of_possible_retry(last), last, age));
                for earlier in 1..=block {
                    let key = key(table, 1, earlier as u8);
                    let is_current =
                        |after| table.is_current(Expiry { after: Seqno(after), seconds: 255, view: None }, last, age);
                    assert!(table.find(key).is_some() || !(0..3 * earlier).any(is_current), "{earlier} at {block}");
                }
            }
        }
    }

    #[test]
    fn a_lifetime_begins_with_the_next_block() {
        let mut table = RequestTable::new(&[0; 32]);
        for (seconds, seqno) in [(0, 2), (100, 5)] {
            let key = key(&mut table, 1, seqno as u8);
            table.push(Duration::from_secs(seconds), [(key, known(seqno))]);
            table.forget(Duration::from_secs(seconds));
        }
        for (expiry, age, expected) in [
            ("2+25", 125, true),
            ("2+25", 126, false),
            ("2+255", 160, true),
            ("2+255", 161, false),
            ("1+60", 100, false),
            ("5+0", 1_000, true),
            ("6+60", 100, false),
        ] {
            let is_current = table.is_current(expiry.parse().unwrap(), Seqno(5), Duration::from_secs(age));
            assert_eq!(is_current, expected, "{expiry} at {age}");
        }
    }

    #[test]
    fn truncating_a_block_forgets_only_its_requests() {
        let mut table = RequestTable::new(&[0; 32]);
        let (kept, lost) = (key(&mut table, 1, 1), key(&mut table, 1, 2));
        table.push(Duration::ZERO, [(kept, known(2))]);
        table.push(Duration::from_secs(1), [(lost, known(3))]);
        table.pop();
        assert_eq!((table.find(kept), table.find(lost)), (Some(known(2)), None));
    }

    #[test]
    fn snapshots_contain_the_committed_requests() {
        let mut table = RequestTable::new(&[0; 32]);
        let keys = [(1, 1), (2, 1), (1, 2)].map(|(actor, id)| key(&mut table, actor, id));
        table.push(Duration::ZERO, [(keys[0], known(2)), (keys[1], known(3))]);
        table.push(Duration::from_secs(1), [(keys[2], known(4))]);
        let committed = table.committed(1);
        let mut restored = table.emptied(&committed.actors);
        for (age, requests) in committed.blocks {
            restored.push(age, requests.iter().copied());
        }
        let found = [(1, 1), (2, 1), (1, 2)].map(|(actor, id)| {
            let key = key(&mut restored, actor, id);
            restored.find(key)
        });
        assert_eq!(found, [Some(known(2)), Some(known(3)), None]);
        restored.forget(WINDOW + Duration::from_micros(1));
        assert_eq!(keys.map(|key| restored.find(key)), [None; 3]);
    }

    /// So many keys that some hashes of the index collide. Blocks without requests lie in between.
    #[test]
    fn a_burst_is_found_until_each_block_expires() {
        let key = |number: u64| RequestKey { actor: 0, id: RequestId(u128::from(number).to_le_bytes()) };
        let mut table = RequestTable::new(&[0; 32]);
        for second in 0..30 {
            let numbers = 10_000 * second..10_000 * (second + 1);
            table.push(Duration::from_secs(second), []);
            table.push(Duration::from_secs(second), numbers.map(|number| (key(number), known(number))));
        }
        for expired in [0, 1, 29, 30] {
            table.forget(WINDOW + Duration::from_secs(expired));
            for number in 0..310_000 {
                let is_known = (10_000 * expired..300_000).contains(&number);
                assert_eq!(table.find(key(number)), is_known.then(|| known(number)));
            }
        }
    }

    #[test]
    fn the_latest_use_of_a_repeated_key_counts() {
        let mut table = RequestTable::new(&[0; 32]);
        let repeated = key(&mut table, 1, 1);
        (2..=3).for_each(|seqno| table.push(Duration::ZERO, [(repeated, known(seqno))]));
        assert_eq!(table.find(repeated), Some(known(3)));
        table.pop();
        assert_eq!(table.find(repeated), Some(known(2)));
    }

    #[test]
    fn two_actors_may_use_the_same_id() {
        let mut table = RequestTable::new(&[0; 32]);
        let (one, other) = (key(&mut table, 1, 1), key(&mut table, 2, 1));
        table.push(Duration::ZERO, [(one, known(2))]);
        assert_eq!(table.find(other), None);
        assert_eq!(key(&mut table, 1, 1), one);
    }
}
