//! Reads. Each answer comes from one state, and begins with its [`Head`].

use std::ops::Bound::Included;

use bytes::Bytes;
use synod_kv::{Lookup, Order, State, Value};
use synod_types::codec::field::{FieldCodec, ListOf, Optional, Plain};
use synod_types::{ActorId, Decode, DecodeError, Decoder, Encode, Encoder, Seqno, encode_fields};

use crate::chain::{self, STATE};
use crate::codec::{BYTES, ITEMS_MAX, LIST, TEXT};
use crate::refusal::Refusal;
use crate::{Address, Block, Head, Id, Kind, Prefix, Read, settings};

/// The most blocks, entries or IDs in an answer of the Sawtooth adapter: Sawtooth's largest page, and the start of the next.
pub const FOUND_MAX: usize = 1_001;

/// The size at which a list in an answer of the Sawtooth adapter ends early, in bytes. It still has two items, so that paging proceeds.
const ANSWER_BYTES_FULL: usize = 4 << 20;

/// The body of a `POST` to `/app/sawtooth/<PATH>`.
pub trait Query: Encode + Decode {
    /// The last segment of the path.
    const PATH: &str;

    /// What follows the head in the answer.
    type Found;

    /// The codec of [`Self::Found`].
    fn codec() -> impl FieldCodec<Self::Found>;
}

/// Decodes the answer to a query.
///
/// # Errors
/// If it is malformed.
pub fn decode<Q: Query>(answer: &Bytes) -> Result<(Head, Q::Found), DecodeError> {
    struct Answer<Q: Query>(Head, Q::Found);
    impl<Q: Query> Decode for Answer<Q> {
        fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
            Ok(Self(Head::decode(input.reading("answer"))?, Q::codec().decode(input)?))
        }
    }
    Answer::<Q>::from_shared(answer).map(|Answer(head, found)| (head, found))
}

/// The families that the actor may execute.
pub struct Families {}

/// The value at an address.
pub struct ValueAt {
    /// The address.
    pub address: Address,
    /// The number of the block after which to read; `None` for the latest.
    pub block: Option<u64>,
}

/// The entries whose addresses have a prefix.
pub struct Entries {
    /// The prefix.
    pub prefix: Prefix,
    /// The address to begin at; `None` for the first in the order.
    pub start: Option<Address>,
    /// Whether the addresses descend.
    pub is_reversed: bool,
    /// How many to list, up to [`FOUND_MAX`].
    pub limit: u64,
    /// The number of the block after which to read; `None` for the latest. An earlier one takes a pass over all addresses with the prefix.
    pub block: Option<u64>,
}

/// A value with its address.
pub struct Entry {
    /// The address.
    pub address: Address,
    /// The value.
    pub data: Bytes,
}

/// The blocks from one number to another, both inclusive, in either direction. Numbers after the head are left out.
///
/// A descending list that reaches a deleted block ends before it, and is not [the last page](Page::is_last).
pub struct Blocks {
    /// The number to begin at.
    pub first: u64,
    /// The number to end at.
    pub last: u64,
    /// How many to list, up to [`FOUND_MAX`].
    pub limit: u64,
}

/// The first items of a list.
pub struct Page<T> {
    /// As many as were asked for, unless they are large or the list ends.
    pub items: Vec<T>,
    /// Whether the list ends with them.
    pub is_last: bool,
}

/// For each ID, the number of the block that has or contains it.
pub struct Find {
    /// What the IDs name.
    pub kind: Kind,
    /// At most [`FOUND_MAX`].
    pub ids: Vec<Id>,
}

/// Whether these values are all current.
pub struct AreCurrent {
    /// The values.
    pub reads: Vec<Read>,
}

encode_fields! {
    Families {}
    ValueAt { address, block }
    Entries { prefix, start, is_reversed, limit, block }
    Entry { address, data: BYTES }
    Blocks { first, last, limit }
    Find { kind, ids: LIST }
    AreCurrent { reads: LIST }
}

macro_rules! queries {
    ($($path:literal: $query:ident -> $found:ty as $codec:expr),*) => {
        $(impl Query for $query {
            const PATH: &str = $path;
            type Found = $found;

            fn codec() -> impl FieldCodec<$found> {
                $codec
            }
        })*

        /// The answer to the query in `body`.
        pub(crate) fn answer(state: &State, actor: ActorId, path: &str, body: &[u8]) -> Result<Vec<u8>, Refusal> {
            settings::check_reader(state, actor)?;
            let (head, mut out) = (chain::head(state)?, Encoder::default());
            head.encode(&mut out);
            match path {
                $($path => {
                    let query = $query::from_bytes(body).map_err(|_| Refusal::RequestNotValid)?;
                    $query::codec().encode(&query.run(&Snapshot { state, head, actor })?, &mut out);
                })*
                _ => return Err(Refusal::RequestNotValid),
            }
            Ok(out.finish())
        }
    };
}

queries! {
    "families": Families -> Vec<String> as ListOf(ITEMS_MAX, TEXT),
    "value": ValueAt -> Option<Bytes> as Optional(BYTES),
    "entries": Entries -> Page<Entry> as Plain,
    "blocks": Blocks -> Page<Block> as Plain,
    "find": Find -> Vec<Option<u64>> as LIST,
    "current": AreCurrent -> bool as Plain
}

struct Snapshot<'a> {
    state: &'a State,
    head: Head,
    actor: ActorId,
}

impl Snapshot<'_> {
    /// The first transaction after an earlier block; `None` for the latest block.
    fn after(&self, block: Option<u64>) -> Result<Option<Seqno>, Refusal> {
        let earlier = block.filter(|number| *number != self.head.number);
        earlier.map(|number| Ok(chain::block(self.state, number)?.0.head.txid.seqno.next())).transpose()
    }
}

impl Families {
    fn run(self, at: &Snapshot<'_>) -> Result<Vec<String>, Refusal> {
        Ok(settings::EXECUTORS.of(at.state, at.actor).collect())
    }
}

impl ValueAt {
    fn run(self, at: &Snapshot<'_>) -> Result<Option<Bytes>, Refusal> {
        Ok(match at.after(self.block)? {
            None => at.state.get(&STATE, &self.address.0).map(chain::data),
            Some(seqno) => at.state.get_before(&STATE, &self.address.0, seqno)?.as_ref().map(chain::data),
        })
    }
}

impl Entries {
    fn run(self, at: &Snapshot<'_>) -> Result<Page<Entry>, Refusal> {
        let [mut low, mut high] = self.prefix.bounds();
        match self.start {
            Some(start) if self.is_reversed => high = high.min(start),
            Some(start) => low = low.max(start),
            None => {}
        }
        let entry = |(address, stored): (&[u8], &Value)| {
            let address = Address(address.try_into().map_err(|_| Refusal::HistoryUnavailable)?);
            Ok((Entry { address, data: chain::data(stored) }, stored.size()))
        };
        let Some(seqno) = at.after(self.block)? else {
            let order = if self.is_reversed { Order::Descending } else { Order::Ascending };
            return Page::of(
                at.state.scan(&STATE, (Included(&low.0), Included(&high.0)), order).map(entry),
                self.limit,
            );
        };
        let earlier = at.state.range_before(&STATE, &low.0, &high.0, seqno)?;
        let range = earlier.iter().map(|(key, stored)| entry((key.as_slice(), stored)));
        if self.is_reversed { Page::of(range.rev(), self.limit) } else { Page::of(range, self.limit) }
    }
}

impl Blocks {
    fn run(self, at: &Snapshot<'_>) -> Result<Page<Block>, Refusal> {
        let numbers = self.first.min(self.last)..=self.first.max(self.last).min(at.head.number);
        let blocks = numbers.map(|number| chain::block(at.state, number));
        if self.first > self.last { Page::of(blocks.rev(), self.limit) } else { Page::of(blocks, self.limit) }
    }
}

impl Find {
    fn run(self, at: &Snapshot<'_>) -> Result<Vec<Option<u64>>, Refusal> {
        if self.ids.len() > FOUND_MAX {
            return Err(Refusal::RequestNotValid);
        }
        self.ids.into_iter().map(|id| chain::find(at.state, self.kind, id)).collect()
    }
}

impl AreCurrent {
    fn run(self, at: &Snapshot<'_>) -> Result<bool, Refusal> {
        Ok(Read::are_current(at.state, &self.reads))
    }
}

impl<T> Page<T> {
    /// Takes items, each with its size in bytes.
    fn of(mut all: impl Iterator<Item = Result<(T, usize), Refusal>>, limit: u64) -> Result<Self, Refusal> {
        let (mut items, mut bytes, limit) = (Vec::new(), 0, limit.min(FOUND_MAX as u64) as usize);
        while items.len() < limit && (bytes < ANSWER_BYTES_FULL || items.len() < 2) {
            let (item, size) = match all.next() {
                None => return Ok(Self { items, is_last: true }),
                // The request for the next page gets the refusal, unless it can read further.
                Some(Err(Refusal::ReadTooLarge | Refusal::Deleted)) if items.len() >= 2 => {
                    return Ok(Self { items, is_last: false });
                }
                Some(next) => next?,
            };
            items.push(item);
            bytes += size;
        }
        Ok(Self { items, is_last: all.next().is_none() })
    }
}

impl<T: Encode> Encode for Page<T> {
    fn encode(&self, out: &mut Encoder) {
        out.list(&self.items);
        self.is_last.encode(out);
    }
}

impl<T: Decode> Decode for Page<T> {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        Ok(Self { items: input.list(ITEMS_MAX)?, is_last: bool::decode(input)? })
    }
}
