//! The change feed: all that an actor may read, in the order of the ledger.
//!
//! The feed stores nothing on disk. Each adapter [derives its changes](crate::Frontend::changes) from the committed state, with the checks
//! of its other reads. So the feed covers data of any age, and shows nothing that has been overwritten or withdrawn.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde_json::json;
use synod_types::codec::field::{FieldCodec as _, ListOf, Text};
use synod_types::{Decode, DecodeError, Decoder, Encode, Encoder, Seqno, Time, encode_fields};

use super::{ActorFacts, Reply};

/// Who follows the feed, and which parts of it.
#[derive(Clone)]
pub struct Subscriber {
    /// The reader.
    pub actor: ActorFacts,
    /// The time of the request, as in [`Request::now`](crate::Request::now).
    pub now: Time,
    /// Paths that begin with the name of an adapter, such as `evm/main`. Empty for all changes.
    pub only: Vec<String>,
}

impl Subscriber {
    /// Whether it wants all changes below `path`.
    pub fn wants_all(&self, path: &str) -> bool {
        let covers = |only: &String| only == path || below(path, only).is_some();
        self.only.is_empty() || self.only.iter().any(covers)
    }

    /// The parts below `path` that it has named.
    pub fn parts<'a>(&'a self, path: &'a str) -> impl Iterator<Item = &'a str> {
        self.only.iter().filter_map(move |only| below(only, path))
    }

    /// For changes without parts. To ignore a part would give the subscriber other changes than it expects.
    ///
    /// # Errors
    /// If it has named a part below `path`.
    pub fn refuse_parts(&self, path: &str) -> Result<(), Reply> {
        self.parts(path).next().map_or(Ok(()), |_| Err(filter_refused(&format!("{path} has no parts"))))
    }
}

fn below<'a>(path: &'a str, parent: &str) -> Option<&'a str> {
    path.strip_prefix(parent)?.strip_prefix('/')
}

/// The reply if [`Subscriber::only`] names something that does not exist.
pub fn filter_refused(reason: &str) -> Reply {
    let message = format!("`only` is not valid: {reason}");
    let hint = "list log, payloads, governance, evm, evm/INSTANCE or evm/INSTANCE/ADDRESS, with commas";
    Reply::json(400, json!({"error": {"code": "QueryNotValid", "message": message, "hint": hint}}).to_string())
}

/// All changes in a range of the ledger. A page that grows too large ends earlier, but never within a transaction.
///
/// ```
/// use synod_types::Seqno;
/// use synod_worker::feed::Page;
///
/// let mut page = Page::new(Seqno(1)..=Seqno(100), 2);
/// for seqno in [30, 10, 20] {
///     page.add(Seqno(seqno), "shop", "{}");
/// }
/// assert_eq!(page.range(), Seqno(1)..=Seqno(29));
/// assert_eq!(page.changes().next(), Some(r#"{"position":10,"kind":"shop","data":{}}"#));
/// ```
pub struct Page {
    first: Seqno,
    last: Seqno,
    count_max: u32,
    changes: BTreeMap<Seqno, Vec<String>>,
    count: usize,
    bytes: usize,
}

impl Page {
    /// An empty page. It takes more than `count_max` changes only if they belong to one transaction.
    pub const fn new(range: RangeInclusive<Seqno>, count_max: u32) -> Self {
        Self { first: *range.start(), last: *range.end(), count_max, changes: BTreeMap::new(), count: 0, bytes: 0 }
    }

    /// The transactions that the page covers. The end can only move back.
    pub const fn range(&self) -> RangeInclusive<Seqno> {
        self.first..=self.last
    }

    /// Whether a change at `position` belongs on this page.
    pub fn covers(&self, position: Seqno) -> bool {
        self.range().contains(&position)
    }

    /// Adds a change, if the page covers it. `kind` is the name of the adapter, and `data` a JSON object.
    pub fn add(&mut self, position: Seqno, kind: &str, data: &str) {
        self.insert(position, format!(r#"{{"position":{position},"kind":"{kind}","data":{data}}}"#));
    }

    /// Leaves all after `position` to the next page, because the adapter has done enough work. The first transaction always stays,
    /// so that the subscriber advances.
    pub fn end_at(&mut self, position: Seqno) {
        self.last = self.last.min(position.max(self.first));
        while let Some(dropped) = self.changes.last_entry().filter(|entry| *entry.key() > self.last) {
            let dropped = dropped.remove();
            self.count -= dropped.len();
            self.bytes -= dropped.iter().map(String::len).sum::<usize>();
        }
    }

    /// The changes in order, each as JSON.
    pub fn changes(&self) -> impl Iterator<Item = &str> {
        self.changes.values().flatten().map(String::as_str)
    }

    fn insert(&mut self, position: Seqno, change: String) {
        if !self.covers(position) {
            return;
        }
        self.count += 1;
        self.bytes += change.len();
        self.changes.entry(position).or_default().push(change);
        while (self.count > self.count_max as usize || self.bytes > FEED_PAGE_BYTES_FULL) && self.changes.len() > 1 {
            let (newest, _) = self.changes.last_key_value().expect("there are two");
            self.end_at(Seqno(newest.0 - 1));
        }
    }
}

impl Encode for Page {
    fn encode(&self, out: &mut Encoder) {
        self.first.encode(out);
        self.last.encode(out);
        self.count_max.encode(out);
        out.count(self.changes.len());
        for (position, changes) in &self.changes {
            position.encode(out);
            TEXTS.encode(changes, out);
        }
    }
}

impl Decode for Page {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let range = Seqno::decode(input.reading("page of changes"))?..=Seqno::decode(input)?;
        let mut page = Self::new(range, u32::decode(input)?);
        for _ in 0..input.count(FEED_PAGE_CHANGES_MAX as usize)? {
            let position = Seqno::decode(input)?;
            let changes: Vec<String> = TEXTS.decode(input)?;
            changes.into_iter().for_each(|change| page.insert(position, change));
        }
        Ok(page)
    }
}

encode_fields! { Subscriber { actor, now, only: TEXTS } }

/// No transaction has a million changes.
const TEXTS: ListOf<Text> = ListOf(1 << 20, Text(usize::MAX));

/// The most changes on a page of the feed, unless one transaction has more: some milliseconds of work.
pub const FEED_PAGE_CHANGES_MAX: u32 = 1_000;

/// The size of a page of the feed, in bytes, unless one transaction takes more: a dozen of the largest messages.
const FEED_PAGE_BYTES_FULL: usize = 1 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_any_size_give_each_change_once() {
        let positions = [9, 2, 2, 2, 7, 1, 9, 4];
        let follow = |count_max, size| {
            let mut first = Seqno(1);
            let mut all = Vec::new();
            while first <= Seqno(10) {
                let mut page = Page::new(first..=Seqno(10), count_max);
                for (number, position) in positions.into_iter().enumerate() {
                    page.add(Seqno(position), "shop", &format!("{number}{}", " ".repeat(size)));
                }
                let page = Page::from_bytes(&page.to_bytes()).unwrap();
                assert!(page.changes.len() == 1 || page.count <= count_max as usize && page.bytes <= 1 << 20);
                let number = |change| serde_json::from_str::<serde_json::Value>(change).unwrap()["data"].take();
                all.extend(page.changes().map(number));
                first = page.range().end().next();
            }
            all
        };
        for (count_max, size) in [(1, 0), (2, 0), (3, 0), (100, 0), (100, 400_000)] {
            assert_eq!(follow(count_max, size), [5, 1, 2, 3, 7, 4, 0, 6]);
        }
    }
}
