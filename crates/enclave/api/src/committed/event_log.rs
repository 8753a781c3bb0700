//! The latest governance events, encoded for event streams.
//!
//! Each event is stored as the text of a server-sent event (HTML standard, section 9.2). It is encoded once for all
//! clients, with the names in force at the time. The log is bounded. Older events about proposals can be
//! reconstructed from the tables: see [`synod_governance::view::missed`].

use std::collections::VecDeque;

use bytes::Bytes;
use synod_governance::view::{AsOf, EventPlace, event};
use synod_governance::{Event, Read, Tables};
use synod_transport::Lock;
use synod_types::{Decode, DecodeError, Decoder, Encode, Encoder, Seqno};

/// One encoded event.
#[derive(Clone, PartialEq, Eq)]
pub struct Frame {
    /// Its position in the order of all events.
    pub place: EventPlace,
    /// Id, event name and JSON document.
    pub text: Bytes,
}

/// Prints only the position: events are private.
impl std::fmt::Debug for Frame {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Frame({}/{})", self.place.seqno, self.place.place)
    }
}

/// A bounded log of events. Shared between threads.
#[derive(Debug)]
pub struct Log {
    contents: Lock<Contents>,
    bytes_max: usize,
}

/// The events in a log. Cheap to clone, because the texts are shared.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    frames: VecDeque<Frame>,
    bytes: usize,
    /// The log is complete from this transaction on.
    complete_from: Seqno,
}

/// The events after a position.
#[derive(Debug, PartialEq, Eq)]
pub enum After {
    /// The next events in order; more may follow.
    Frames(Vec<Frame>),
    /// No newer events.
    Nothing,
    /// The position is older than the log, which starts at this transaction.
    Older(Seqno),
}

impl Log {
    /// Creates an empty log for at most `bytes_max` bytes.
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { contents: Lock::default(), bytes_max }
    }

    /// The events so far, for a snapshot.
    pub fn contents(&self) -> Contents {
        self.contents.lock().clone()
    }

    /// Continues with the events in a snapshot.
    pub(crate) fn restore(&self, contents: Contents) {
        *self.contents.lock() = contents;
    }

    /// Appends the events of the next transaction.
    pub(crate) fn push(&self, frames: Vec<Frame>) {
        let mut contents = self.contents.lock();
        contents.bytes += frames.iter().map(Frame::size).sum::<usize>();
        contents.frames.extend(frames);
        while contents.bytes > self.bytes_max
            && let Some(seqno) = contents.frames.front().map(|frame| frame.place.seqno)
        {
            contents.drop_transaction(seqno);
        }
    }

    /// Returns the events after `place`: about [`PAGE_BYTES`], at least one if there is any.
    pub(crate) fn after(&self, place: EventPlace) -> After {
        let contents = self.contents.lock();
        let is_whole = place.seqno >= contents.complete_from || place == EventPlace::end_of(place.seqno);
        if place.seqno.next() < contents.complete_from || !is_whole {
            return After::Older(contents.complete_from);
        }
        let first = contents.frames.partition_point(|frame| frame.place <= place);
        let Ok(frames) = page(contents.frames.range(first..).cloned().map(Ok::<_, std::convert::Infallible>));
        if frames.is_empty() { After::Nothing } else { After::Frames(frames) }
    }
}

impl Contents {
    /// No events, in a log that begins after the transaction `seqno`.
    pub fn after(seqno: Seqno) -> Self {
        Self { complete_from: seqno.next(), ..Self::default() }
    }

    fn drop_transaction(&mut self, seqno: Seqno) {
        while let Some(frame) = self.frames.pop_front_if(|frame| frame.place.seqno == seqno) {
            self.bytes -= frame.size();
        }
        self.complete_from = seqno.next();
    }
}

impl Encode for Contents {
    fn encode(&self, out: &mut Encoder) {
        self.complete_from.encode(out);
        out.count(self.frames.len());
        for Frame { place, text } in &self.frames {
            place.seqno.encode(out);
            place.place.encode(out);
            out.bytes(text);
        }
    }
}

impl Decode for Contents {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let complete_from = Seqno::decode(input.reading("governance events"))?;
        let count = input.count(usize::MAX)?;
        let frames = (0..count).map(|_| {
            let place = EventPlace { seqno: Seqno::decode(input)?, place: u32::decode(input)? };
            Ok(Frame { place, text: Bytes::copy_from_slice(input.bytes(usize::MAX)?) })
        });
        let frames: VecDeque<_> = frames.collect::<Result<_, _>>()?;
        Ok(Self { bytes: frames.iter().map(Frame::size).sum(), frames, complete_from })
    }
}

impl Frame {
    /// Encodes an event of the transaction that changed the tables `before` to `after`. `as_of` names the
    /// transaction.
    ///
    /// # Errors
    /// If the tables are malformed.
    pub fn of(
        happened: &Event,
        place: EventPlace,
        (before, after): (Tables<'_>, Tables<'_>),
        as_of: &AsOf<'_>,
    ) -> Read<Self> {
        let view = event(happened, before, after, as_of)?;
        let data = serde_json::to_string(&view).expect("an event is made of texts and numbers, in maps with text keys");
        // JSON escapes line ends, so the document is one line.
        let text = format!("id: {}/{}\nevent: {}\ndata: {data}\n\n", as_of.txid, place.place, view.name);
        Ok(Self { place, text: text.into() })
    }

    /// The event as one JSON object.
    pub(crate) fn json(&self) -> String {
        let text = str::from_utf8(&self.text).expect("a frame is text");
        let field = |name| text.lines().find_map(|line| line.strip_prefix(name)).expect("each frame has this line");
        format!(r#"{{"id":"{}","event":"{}","data":{}}}"#, field("id: "), field("event: "), field("data: "))
    }

    fn size(&self) -> usize {
        self.text.len() + FRAME_BYTES
    }
}

/// Collects about [`PAGE_BYTES`] of frames, at least one if there is any.
///
/// # Errors
/// If the iterator returns an error.
pub fn page<E>(frames: impl Iterator<Item = Result<Frame, E>>) -> Result<Vec<Frame>, E> {
    let mut taken = Vec::new();
    let mut bytes = 0;
    for frame in frames {
        let frame = frame?;
        bytes += frame.text.len();
        taken.push(frame);
        if bytes >= PAGE_BYTES {
            break;
        }
    }
    Ok(taken)
}

/// The size of the event log: tens of thousands of votes, or two thousand proposals with a page of reasons.
pub const LOG_BYTES_MAX: usize = 16 << 20;

/// Bytes sent to a watching client before the log is read again.
const PAGE_BYTES: usize = 64 << 10;

/// Memory of a frame without its text.
const FRAME_BYTES: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(seqno: u64, place: u32, size: usize) -> Frame {
        Frame { place: EventPlace { seqno: Seqno(seqno), place }, text: vec![b'x'; size].into() }
    }

    fn places(after: After) -> Vec<(u64, u32)> {
        match after {
            After::Frames(frames) => frames.iter().map(|frame| (frame.place.seqno.0, frame.place.place)).collect(),
            After::Nothing => Vec::new(),
            After::Older(from) => panic!("older than {from}"),
        }
    }

    #[test]
    fn events_are_returned_in_order_and_in_pages() {
        let log = Log::new(LOG_BYTES_MAX);
        assert_eq!(log.after(EventPlace::default()), After::Nothing);
        log.push(vec![frame(2, 1, 10), frame(2, 2, 10)]);
        log.push(vec![frame(5, 1, PAGE_BYTES), frame(5, 2, 10)]);
        assert_eq!(places(log.after(EventPlace::default())), [(2, 1), (2, 2), (5, 1)]);
        assert_eq!(places(log.after(EventPlace { seqno: Seqno(2), place: 1 })), [(2, 2), (5, 1)]);
        assert_eq!(places(log.after(EventPlace::end_of(Seqno(2)))), [(5, 1)]);
        assert_eq!(places(log.after(EventPlace { seqno: Seqno(5), place: 1 })), [(5, 2)]);
        assert_eq!(log.after(EventPlace { seqno: Seqno(5), place: 2 }), After::Nothing);
        assert_eq!(log.after(EventPlace::end_of(Seqno(9))), After::Nothing);
    }

    #[test]
    fn old_transactions_are_dropped_whole_and_reported_as_older() {
        let log = Log::new(4 * (100 + FRAME_BYTES));
        log.push(vec![frame(2, 1, 100), frame(2, 2, 100), frame(2, 3, 100)]);
        log.push(vec![frame(5, 1, 100), frame(5, 2, 100)]);
        for place in [EventPlace::default(), EventPlace { seqno: Seqno(2), place: 3 }, EventPlace::end_of(Seqno(1))] {
            assert_eq!(log.after(place), After::Older(Seqno(3)), "{place:?}");
        }
        assert_eq!(places(log.after(EventPlace::end_of(Seqno(2)))), [(5, 1), (5, 2)]);
        log.push(vec![frame(6, 1, 1_000)]);
        assert_eq!(
            log.after(EventPlace::end_of(Seqno(2))),
            After::Older(Seqno(7)),
            "an event larger than the log is dropped"
        );
        assert_eq!(log.after(EventPlace::end_of(Seqno(6))), After::Nothing);
        assert_eq!(log.contents.lock().bytes, 0);
    }
}
