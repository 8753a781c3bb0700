//! Splits forwarded requests and responses into messages.
//!
//! A message above [`limits::PEER_MESSAGE_BYTES_MAX`] would close its channel, so no client request may cause one.
//! Small items share a message, a large item has its own.

use synod_types::limits;

use crate::types::{ClientRequest, Response};

/// The most requests or responses in one message.
pub const FORWARDED_MAX: usize = 4_096;

/// The target size of a message with several items: large enough to make the overhead negligible, small enough not to
/// delay heartbeats.
const FORWARDED_BYTES_TYPICAL: usize = 1 << 20;

/// The most bytes that one request or response may take between nodes: it fits into a message of its own.
const ITEM_BYTES_MAX: usize = limits::PEER_MESSAGE_BYTES_MAX - MESSAGE_OVERHEAD_BYTES;

/// The overhead of a message: its kind and the number of items.
const MESSAGE_OVERHEAD_BYTES: usize = 16;

/// An upper bound on a request or response without its calls or replies.
const ITEM_OVERHEAD_BYTES: usize = 128;

/// An upper bound on a call or reply without its bytes.
const PART_OVERHEAD_BYTES: usize = 64;

/// An item of a message.
pub trait Item {
    /// An upper bound on the encoded size.
    fn bytes_at_most(&self) -> usize;

    /// Whether the item fits into a message.
    fn fits_a_message(&self) -> bool {
        self.bytes_at_most() <= ITEM_BYTES_MAX
    }
}

impl Item for ClientRequest {
    fn bytes_at_most(&self) -> usize {
        let signed = self.signed.as_ref().map(|signed| signed.size());
        sum(self.calls.iter().chain(&self.speculations).map(bytes::Bytes::len).chain(signed))
    }
}

impl<T: Item> Item for &T {
    fn bytes_at_most(&self) -> usize {
        T::bytes_at_most(self)
    }
}

impl Item for Response {
    fn bytes_at_most(&self) -> usize {
        sum(self.result.iter().flat_map(|answer| &answer.replies).map(|reply| reply.body.len()))
    }
}

fn sum(parts: impl Iterator<Item = usize>) -> usize {
    parts.fold(ITEM_OVERHEAD_BYTES, |bytes, part| bytes + part + PART_OVERHEAD_BYTES)
}

/// Splits `items` into messages, in order.
pub fn batches<T: Item>(items: Vec<T>) -> impl Iterator<Item = Vec<T>> {
    let mut items = items.into_iter().peekable();
    std::iter::from_fn(move || {
        let first = items.next()?;
        let mut bytes = first.bytes_at_most();
        let mut batch = vec![first];
        let mut fits = |next: &T| {
            bytes = bytes.saturating_add(next.bytes_at_most());
            bytes <= FORWARDED_BYTES_TYPICAL
        };
        while batch.len() < FORWARDED_MAX
            && let Some(next) = items.next_if(&mut fits)
        {
            batch.push(next);
        }
        Some(batch)
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use synod_types::{ActorId, AdapterId, Encode, RequestId, Seqno, Time, TxId};
    use synod_worker::Reply;

    use super::*;
    use crate::peer::PeerMessage;
    use crate::types::{Answer, SessionValidity};

    fn request(token: u64, calls: &[usize]) -> ClientRequest {
        let calls = calls.iter().map(|size| Bytes::from(vec![7; *size])).collect();
        let (actor, request_id) = (ActorId([1; 32]), RequestId([2; 16]));
        let validity = SessionValidity { seqno: Seqno(u64::MAX), valid_until: Time(u64::MAX) };
        ClientRequest {
            token,
            connection: 0,
            actor,
            validity,
            request_id,
            adapter: AdapterId(3),
            calls,
            speculations: Vec::new(),
            signed: None,
            expiry: None,
        }
    }

    fn response(token: u64, replies: &[usize]) -> Response {
        let reply = |size: &usize| Reply::text(200, "x".repeat(*size)).with_writes();
        Response { token, result: Ok(Answer { txid: TxId::default(), replies: replies.iter().map(reply).collect() }) }
    }

    fn sizes<T: Item>(items: Vec<T>) -> Vec<usize> {
        batches(items).map(|batch| batch.len()).collect()
    }

    #[test]
    fn small_items_share_a_message() {
        let large = 3 * FORWARDED_BYTES_TYPICAL;
        assert_eq!(sizes(vec![request(1, &[9]), request(2, &[large]), request(3, &[9]), request(4, &[9])]), [1, 1, 2]);
        assert_eq!(sizes((0..40).map(|token| response(token, &[64 << 10])).collect()), [15, 15, 10]);
        assert_eq!(sizes((0..5_000).map(|token| request(token, &[1])).collect()), [FORWARDED_MAX, 904]);
        assert_eq!(sizes(Vec::<Response>::new()), [0; 0]);
    }

    #[test]
    fn encoded_sizes_stay_within_their_bounds() {
        for parts in [&[][..], &[0], &[5, 0, 1_000], &[0; limits::REQUEST_CALLS_MAX]] {
            let (request, response) = (request(u64::MAX, parts), response(u64::MAX, parts));
            assert!(request.to_bytes().len() <= request.bytes_at_most(), "{} calls", parts.len());
            assert!(response.to_bytes().len() <= response.bytes_at_most(), "{} replies", parts.len());
        }
        let largest = response(1, &[limits::BLOCK_BYTES_MAX]);
        assert!(largest.fits_a_message());
        assert!(PeerMessage::ForwardReply(vec![largest]).to_bytes().len() <= limits::PEER_MESSAGE_BYTES_MAX);
        assert!(!response(1, &[limits::PEER_MESSAGE_BYTES_MAX]).fits_a_message());
        assert!(!request(1, &[limits::PEER_MESSAGE_BYTES_MAX]).fits_a_message());
    }
}
