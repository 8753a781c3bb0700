//! Events for subscribers (Sawtooth 1.2, "Events and Transaction Receipts"). They are derived from committed blocks.
//!
//! Only a loss of transactions forks the chain. The subscription then ends, and the subscriber resumes after its last known blocks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use regex_lite::{Regex, RegexBuilder};
use synod_sawtooth::query::{Blocks, FOUND_MAX};
use synod_sawtooth::{Attribute, Block, Event, Head, Id, Kind};
use tokio::time::Instant;

use super::ledger::{Ledger, LedgerError};
use super::messages::{
    EventFilter, EventList, EventSubscription, FoundEvents, OK, StateChange, StateChangeList, Status, Subscribe,
};

/// The predecessor of block 0.
pub(super) const NULL_BLOCK_ID: &str = "0000000000000000";

/// Why a subscription ends after a loss of transactions.
const BLOCK_LOST: &str = "the network has lost the last block that a subscriber has got; it must subscribe again";

/// How often a subscriber that is up to date asks the nodes for new blocks.
const POLL_EVERY: Duration = Duration::from_millis(100);

/// The most event types and filters of a Sawtooth subscriber together. Each event is compared with all of them.
const FILTERS_MAX: usize = 256;

/// The largest regular expression of a Sawtooth subscriber, in bytes of its compiled form. Matching takes linear time.
const REGEX_BYTES_MAX: usize = 16 << 10;

/// The most events in one response to a Sawtooth subscriber, in bytes: those of several full blocks.
const EVENTS_BYTES_MAX: usize = 32 << 20;

/// What a subscriber wants, and where it is.
pub(super) struct Subscription {
    selection: Arc<Selection>,
    /// The last block that the subscriber has; `None` if it begins with block 0.
    last_block: Option<Reported>,
    poll_at: Instant,
}

/// A block that a subscriber has.
#[derive(Clone, Copy)]
struct Reported {
    number: u64,
    id: Id,
}

impl Reported {
    const fn of(head: &Head) -> Self {
        Self { number: head.number, id: head.id }
    }

    /// Whether the chain that ends with `last` has this block. `parent_of_next` is the ID that its next block names, if there is one.
    fn is_in_chain(self, last: Self, parent_of_next: Option<Id>) -> bool {
        match parent_of_next {
            Some(parent) => parent == self.id,
            None => last.id == self.id,
        }
    }
}

/// An event is selected if it has one of the types, and passes all filters of that entry.
struct Selection(Vec<(String, Vec<Filter>)>);

struct Filter {
    key: String,
    pattern: Pattern,
    /// Whether all attributes with the key must match, instead of one.
    needs_all: bool,
}

enum Pattern {
    Equal(String),
    Search(Regex),
}

impl Subscription {
    /// The response to a request, and the subscription if it is accepted.
    pub async fn new(ledger: &Ledger, request: Subscribe) -> Result<(Status, Option<Self>), LedgerError> {
        const INVALID_FILTER: u32 = 2;
        const UNKNOWN_BLOCK: u32 = 3;
        let status = |status, message| Status { status, message, ..Status::default() };
        let selection = match Selection::new(request.subscriptions) {
            Ok(selection) => Arc::new(selection),
            Err(reason) => return Ok((status(INVALID_FILTER, reason), None)),
        };
        let last_block = last_known(ledger, &request.block_ids).await?;
        if last_block.is_none() && !request.block_ids.iter().any(|id| id == NULL_BLOCK_ID) {
            return Ok((status(UNKNOWN_BLOCK, "none of the last known blocks is in the ledger".into()), None));
        }
        Ok((status(OK, String::new()), Some(Self { selection, last_block, poll_at: Instant::now() })))
    }

    pub const fn poll_at(&self) -> Instant {
        self.poll_at
    }

    /// The selected events of the next blocks, by the number of the block.
    pub async fn poll(&mut self, ledger: &Ledger) -> Result<Vec<(u64, EventList)>, LedgerError> {
        let first = self.last_block.map_or(0, |block| block.number + 1);
        let answer = ledger.ask(&Blocks { first, last: u64::MAX, limit: FOUND_MAX as u64 }).await;
        let (blocks, is_last) = match answer {
            Ok((head, page)) => {
                let parent_of_next = page.items.first().and_then(|block| block.previous);
                if self.last_block.is_some_and(|block| !block.is_in_chain(Reported::of(&head), parent_of_next)) {
                    return Err(LedgerError::Refused(409, BLOCK_LOST.into()));
                }
                (page.items, page.is_last)
            }
            Err(LedgerError::Unavailable(_)) => (Vec::new(), true),
            Err(refused) => return Err(refused),
        };
        self.poll_at = Instant::now() + if is_last { POLL_EVERY } else { Duration::ZERO };
        self.last_block = blocks.last().map(|block| Reported::of(&block.head)).or(self.last_block);
        Ok(self.selection.lists(blocks).await)
    }
}

/// The latest of the `known` blocks that is in the ledger. A subscriber that names none begins after the head.
async fn last_known(ledger: &Ledger, known: &[String]) -> Result<Option<Reported>, LedgerError> {
    if known.is_empty() {
        return Ok(Some(Reported::of(&ledger.head().await?)));
    }
    let ids: Vec<_> = known.iter().filter_map(|id| Id::parse(id)).take(FOUND_MAX).collect();
    let numbers = ledger.find(Kind::Block, &ids).await?;
    let found = ids.into_iter().zip(numbers).filter_map(|(id, number)| Some(Reported { number: number?, id }));
    Ok(found.max_by_key(|block| block.number))
}

/// The events of the listed blocks.
pub(super) async fn get(ledger: &Ledger, request: Subscribe) -> FoundEvents {
    const INTERNAL_ERROR: u32 = 2;
    const INVALID_FILTER: u32 = 3;
    const UNKNOWN_BLOCK: u32 = 4;
    let found = async {
        let selection = Arc::new(Selection::new(request.subscriptions).map_err(|_| INVALID_FILTER)?);
        let (mut events, mut bytes) = (Vec::new(), 0);
        for id in &request.block_ids {
            let block = ledger.block_of(Kind::Block, Id::parse(id).ok_or(UNKNOWN_BLOCK)?).await;
            let block = block.map_err(|_| INTERNAL_ERROR)?.ok_or(UNKNOWN_BLOCK)?;
            let selected = selection.lists(vec![block]).await.pop().map(|(_, list)| list.events).unwrap_or_default();
            bytes += selected.iter().map(|event| size_of::<Event>() + event.encoded_len()).sum::<usize>();
            if bytes > EVENTS_BYTES_MAX {
                return Err(INTERNAL_ERROR);
            }
            events.extend(selected);
        }
        Ok(FoundEvents { status: OK, events })
    };
    found.await.unwrap_or_else(|status| FoundEvents { status, events: Vec::new() })
}

impl Selection {
    fn new(subscriptions: Vec<EventSubscription>) -> Result<Self, String> {
        if subscriptions.iter().map(|subscription| 1 + subscription.filters.len()).sum::<usize>() > FILTERS_MAX {
            return Err(format!("a subscriber has at most {FILTERS_MAX} event types and filters"));
        }
        let entry = |EventSubscription { event_type, filters }| {
            Ok((event_type, filters.into_iter().map(Filter::new).collect::<Result<_, String>>()?))
        };
        subscriptions.into_iter().map(entry).collect::<Result<_, _>>().map(Self)
    }

    /// The selected events of the blocks that have some. On another thread, because filters may take seconds.
    async fn lists(self: &Arc<Self>, blocks: Vec<Block>) -> Vec<(u64, EventList)> {
        if blocks.is_empty() {
            return Vec::new();
        }
        let selection = Arc::clone(self);
        let lists =
            blocks.into_iter().map(move |block| (block.head.number, EventList { events: selection.events(block) }));
        let lists = tokio::task::spawn_blocking(|| lists.filter(|(_, list)| !list.events.is_empty()).collect());
        lists.await.expect("filters do not panic")
    }

    /// In Sawtooth's order: the block, the events of the transactions, the changes of the state.
    fn events(&self, block: Block) -> Vec<Event> {
        let (commit, delta) = (block_commit(&block), state_delta(&block));
        let own = block.receipts.into_iter().flat_map(|receipt| receipt.events);
        [commit].into_iter().chain(own).chain([delta]).filter(|event| self.includes(event)).collect()
    }

    fn includes(&self, event: &Event) -> bool {
        let passes = |filter: &Filter| filter.passes(&event.attributes);
        self.0.iter().any(|(event_type, filters)| *event_type == event.event_type && filters.iter().all(passes))
    }
}

impl Filter {
    /// `FilterType` is 1 to 4: `SIMPLE_ANY`, `SIMPLE_ALL`, `REGEX_ANY` and `REGEX_ALL`.
    fn new(EventFilter { key, match_string, filter_type }: EventFilter) -> Result<Self, String> {
        let pattern = match filter_type {
            1 | 2 => Pattern::Equal(match_string),
            3 | 4 => {
                let regex = RegexBuilder::new(&match_string).size_limit(REGEX_BYTES_MAX).build();
                Pattern::Search(regex.map_err(|error| format!("the regular expression is not valid: {error}"))?)
            }
            _ => return Err("a filter has no filter_type".into()),
        };
        Ok(Self { key, pattern, needs_all: filter_type % 2 == 0 })
    }

    fn passes(&self, attributes: &[Attribute]) -> bool {
        let mut values =
            attributes.iter().filter(|attribute| attribute.key == self.key).map(|attribute| &attribute.value);
        let matches = |value: &String| match &self.pattern {
            Pattern::Equal(text) => text == value,
            Pattern::Search(regex) => regex.is_match(value),
        };
        if self.needs_all { values.all(matches) } else { values.any(matches) }
    }
}

fn block_commit(Block { head, previous, .. }: &Block) -> Event {
    let attributes = [
        ("block_id", head.id.to_string()),
        ("block_num", head.number.to_string()),
        ("state_root_hash", head.state_hash.to_hex()),
        ("previous_block_id", previous.map_or(NULL_BLOCK_ID.into(), |id| id.to_string())),
    ];
    let attributes = attributes.map(|(key, value)| Attribute { key: key.into(), value }).into();
    Event { event_type: "sawtooth/block-commit".into(), attributes, ..Event::default() }
}

/// The last change of each address.
fn state_delta(block: &Block) -> Event {
    let changes = block.receipts.iter().flat_map(|receipt| &receipt.changes);
    let last: BTreeMap<_, _> = changes.map(|change| (change.address.to_string(), change.value.clone())).collect();
    let attributes = last.keys().map(|address| Attribute { key: "address".into(), value: address.clone() }).collect();
    let change = |(address, value): (_, Option<_>)| StateChange {
        address,
        kind: if value.is_some() { 1 } else { 2 },
        value: value.unwrap_or_default(),
    };
    let data = StateChangeList { state_changes: last.into_iter().map(change).collect() }.encode_to_vec().into();
    Event { event_type: "sawtooth/state-delta".into(), attributes, data }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_without_the_last_block_is_noticed() {
        let block = |number, byte: &str| Reported { number, id: Id::parse(&byte.repeat(64)).unwrap() };
        let reported = block(5, "aa");
        assert!(reported.is_in_chain(reported, None));
        assert!(reported.is_in_chain(block(9, "cc"), Some(reported.id)));
        assert!(!reported.is_in_chain(block(3, "bb"), None), "the chain is shorter");
        assert!(!reported.is_in_chain(block(5, "bb"), None), "another block has the number");
        assert!(!reported.is_in_chain(block(9, "cc"), Some(block(5, "bb").id)), "the chain has grown since");
    }

    #[test]
    fn filters_need_one_or_all_attributes_with_their_key() {
        let attributes = [("k", "ab"), ("k", "cb"), ("other", "x")]
            .map(|(key, value)| Attribute { key: key.into(), value: value.into() });
        let passes = |key: &str, filter_type, text: &str| {
            Filter::new(EventFilter { key: key.into(), match_string: text.into(), filter_type })
                .ok()
                .map(|filter| filter.passes(&attributes))
        };
        for (key, filter_type, text, expected) in [
            ("k", 1, "ab", Some(true)),
            ("k", 1, "x", Some(false)),
            ("k", 2, "ab", Some(false)),
            ("absent", 2, "ab", Some(true)),
            ("k", 3, "^c", Some(true)),
            ("k", 4, "^c", Some(false)),
            ("k", 4, "b", Some(true)),
            ("k", 0, "ab", None),
            ("k", 3, "(", None),
            ("k", 3, "(a{100}){100}", None),
        ] {
            assert_eq!(passes(key, filter_type, text), expected, "{key} {filter_type} {text}");
        }
    }
}
