//! The HTTP request from which calls were planned, with the signature of its actor.
//!
//! TLS convinces only the node at its end. With the request in the block, every node can verify who has sent it, and plan it again.

use bytes::Bytes;
use data_encoding::HEXLOWER;
use synod_crypto::sha256;
use synod_types::codec::DecodeReason;
use synod_types::codec::field::{Blob, FieldCodec, ListOf, SharedBlob, Text};
use synod_types::limits::REQUEST_BODY_BYTES_MAX;
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder, RequestId, Time, encode_fields};

use crate::signed_batch::{BATCH_SIGNATURE_BYTES_MAX, REQUEST_SIGNATURE_BYTES_MAX};

/// A request as its actor has sent it.
#[derive(Clone, PartialEq, Eq)]
pub struct SignedRequest {
    /// The certificates of the signer in DER, leaf first.
    pub chain: Vec<Bytes>,
    /// All the rest.
    pub message: SignedMessage,
}

/// A [`SignedRequest`] without its certificates, which a block stores only once.
#[derive(Clone, PartialEq, Eq)]
pub struct SignedMessage {
    /// The method, such as `POST`.
    pub method: String,
    /// The path with its query.
    pub target: String,
    /// The body.
    pub body: Bytes,
    /// The time of the signature, by the client's clock.
    pub signed_at: Time,
    /// The signature: `r || s` for ECDSA. In a [batch](crate::RequestBatch), the request's path follows.
    pub signature: Bytes,
    /// The time that the node has given to the adapter's frontend. It is not signed.
    pub planned_at: Time,
}

impl SignedMessage {
    /// See [`SignedRequest::to_be_signed`]. `chain` is [`SignedRequest::chain_digest`].
    pub fn to_be_signed(&self, network: Digest, chain: Digest, id: RequestId) -> Vec<u8> {
        let mut text = String::with_capacity(STATEMENT_OVERHEAD + self.target.len());
        text.push_str("synod signed request v1\n");
        for line in [&network.0[..], &chain.0, &id.0] {
            HEXLOWER.encode_append(line, &mut text);
            text.push('\n');
        }
        text.extend([&self.signed_at.0.to_string(), "\n", &self.method, " ", &self.target, "\n"]);
        HEXLOWER.encode_append(&sha256(&[&self.body]).0, &mut text);
        text.into()
    }
}

/// More than the signed text without its target; only avoids reallocation.
const STATEMENT_OVERHEAD: usize = 288;

impl SignedRequest {
    /// What the actor signs for the request `id` in `network`: seven lines, without a break after the last.
    pub fn to_be_signed(&self, network: Digest, id: RequestId) -> Vec<u8> {
        self.message.to_be_signed(network, self.chain_digest(), id)
    }

    /// Whether the signature has a path, which nodes below protocol 6 cannot decode.
    pub const fn is_in_batch(&self) -> bool {
        self.message.signature.len() > REQUEST_SIGNATURE_BYTES_MAX
    }

    /// SHA-256 of the certificates, one after the other.
    pub fn chain_digest(&self) -> Digest {
        sha256(&Vec::from_iter(self.chain.iter().map(|der| &der[..])))
    }

    /// An upper bound on its encoded size.
    pub fn size(&self) -> usize {
        let chain: usize = self.chain.iter().map(|der| der.len() + 4).sum();
        let SignedMessage { target, body, signature, .. } = &self.message;
        chain + target.len() + body.len() + signature.len().max(REQUEST_SIGNATURE_BYTES_MAX) + REQUEST_OVERHEAD
    }
}

/// An upper bound of the place, the method, the times and the lengths.
const REQUEST_OVERHEAD: usize = 96;

/// A client sends its chain in a TLS handshake, and its target in an HTTP head. Governance has lower limits for chains.
const PART_BYTES: usize = 64 << 10;

const CHAIN: ListOf<SharedBlob> = ListOf(u8::MAX as usize, SharedBlob(PART_BYTES));

encode_fields! {
    SignedRequest as "signed request" { chain: CHAIN, message }
    SignedMessage {
        method: Text(8),
        target: Text(PART_BYTES),
        body: SharedBlob(REQUEST_BODY_BYTES_MAX),
        signed_at,
        signature: Blob(BATCH_SIGNATURE_BYTES_MAX),
        planned_at,
    }
}

/// Appends the signed requests of a block, each with its place. A chain is the number of an earlier one; or the next number, and the chain.
///
/// If the block `has_batches`, a signature lacks the first bytes that it shares with the previous one. Their number follows the message.
pub(crate) fn encode_all(requests: &[(u32, SignedRequest)], has_batches: bool, out: &mut Encoder) {
    let mut previous: &[u8] = &[];
    let mut chains = Vec::new();
    out.count(requests.len());
    for (place, SignedRequest { chain, message }) in requests {
        let known = chains.iter().position(|known| *known == chain);
        (*place, known.unwrap_or(chains.len()) as u32).encode(out);
        if known.is_none() {
            chains.push(chain);
            CHAIN.encode(chain, out);
        }
        if has_batches {
            let shared = shared_prefix(previous, &message.signature);
            SignedMessage { signature: message.signature.slice(shared..), ..message.clone() }.encode(out);
            (shared as u16).encode(out);
            previous = &message.signature;
        } else {
            message.encode(out);
        }
    }
}

fn shared_prefix(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

/// The signature with `shared` bytes of the `previous` one. `None` if [`encode_all`] would not write it so.
fn with_prefix(previous: &[u8], shared: u16, rest: &[u8]) -> Option<Bytes> {
    let (prefix, unused) = previous.split_at_checked(shared.into())?;
    let is_canonical = shared_prefix(unused, rest) == 0 && prefix.len() + rest.len() <= BATCH_SIGNATURE_BYTES_MAX;
    is_canonical.then(|| [prefix, rest].concat().into())
}

/// Reads the output of [`encode_all`] for a block with this many `requests`.
pub(crate) fn decode_all(
    input: &mut Decoder<'_>,
    requests: usize,
    has_batches: bool,
) -> Result<Vec<(u32, SignedRequest)>, DecodeError> {
    let refused = input.reading("signed requests").error(DecodeReason::ValueNotAllowed);
    let (mut chains, mut all) = (Vec::<Vec<Bytes>>::new(), Vec::<(u32, SignedRequest)>::new());
    for _ in 0..input.count(requests)? {
        let (place, number) = <(u32, u32)>::decode(input)?;
        if number as usize == chains.len() {
            chains.push(CHAIN.decode(input)?);
        }
        let is_next = (place as usize) < requests && all.last().is_none_or(|(last, _)| *last < place);
        let chain = chains.get(number as usize).filter(|_| is_next).ok_or_else(|| refused.clone())?.clone();
        let mut message = SignedMessage::decode(input)?;
        if has_batches {
            let previous = all.last().map_or(&[][..], |(_, request)| &request.message.signature);
            let whole = with_prefix(previous, u16::decode(input)?, &message.signature);
            message.signature = whole.ok_or_else(|| refused.clone())?;
        }
        all.push((place, SignedRequest { chain, message }));
    }
    if all.is_empty() { Err(refused) } else { Ok(all) }
}
