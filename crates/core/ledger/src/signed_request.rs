//! The HTTP request from which calls were planned, with the signature of its actor.
//!
//! TLS convinces only the node at its end. With the request in the block, every node can verify who has sent it, and plan it again.

use bytes::Bytes;
use synod_crypto::sha256;
use synod_types::codec::DecodeReason;
use synod_types::codec::field::{Blob, FieldCodec, ListOf, SharedBlob, Text};
use synod_types::limits::REQUEST_BODY_BYTES_MAX;
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder, RequestId, Time, encode_fields};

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
    /// The signature: `r || s` for ECDSA.
    pub signature: Bytes,
    /// The time that the node has given to the adapter's frontend. It is not signed.
    pub planned_at: Time,
}

/// The largest signature of a request, in bytes: ECDSA on P-384.
pub const REQUEST_SIGNATURE_BYTES_MAX: usize = 96;

impl SignedRequest {
    /// What the actor signs for the request `id` in `network`: seven lines, without a break after the last.
    pub fn to_be_signed(&self, network: Digest, id: RequestId) -> Vec<u8> {
        let SignedMessage { method, target, body, signed_at, .. } = &self.message;
        let (id, chain, body) = (id.to_hex(), self.chain_digest(), sha256(&[body]));
        let (network, chain, body) = (network.to_hex(), chain.to_hex(), body.to_hex());
        format!("synod signed request v1\n{network}\n{chain}\n{id}\n{}\n{method} {target}\n{body}", signed_at.0).into()
    }

    /// SHA-256 of the certificates, one after the other.
    pub fn chain_digest(&self) -> Digest {
        sha256(&Vec::from_iter(self.chain.iter().map(|der| &der[..])))
    }

    /// An upper bound on its encoded size.
    pub fn size(&self) -> usize {
        let chain: usize = self.chain.iter().map(|der| der.len() + 4).sum();
        chain + self.message.target.len() + self.message.body.len() + 2 * REQUEST_SIGNATURE_BYTES_MAX
    }
}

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
        signature: Blob(REQUEST_SIGNATURE_BYTES_MAX),
        planned_at,
    }
}

/// Appends the signed requests of a block, each with its place. A chain is the number of an earlier one; or the next number, and the chain.
pub(crate) fn encode_all(requests: &[(u32, SignedRequest)], out: &mut Encoder) {
    let mut chains = Vec::new();
    out.count(requests.len());
    for (place, SignedRequest { chain, message }) in requests {
        let known = chains.iter().position(|known| *known == chain);
        (*place, known.unwrap_or(chains.len()) as u32).encode(out);
        if known.is_none() {
            chains.push(chain);
            CHAIN.encode(chain, out);
        }
        message.encode(out);
    }
}

/// Reads the output of [`encode_all`] for a block with this many `requests`.
pub(crate) fn decode_all(input: &mut Decoder<'_>, requests: usize) -> Result<Vec<(u32, SignedRequest)>, DecodeError> {
    let refused = input.reading("signed requests").error(DecodeReason::ValueNotAllowed);
    let (mut chains, mut all) = (Vec::<Vec<Bytes>>::new(), Vec::<(u32, SignedRequest)>::new());
    for _ in 0..input.count(requests)? {
        let (place, number) = <(u32, u32)>::decode(input)?;
        if number as usize == chains.len() {
            chains.push(CHAIN.decode(input)?);
        }
        let is_next = (place as usize) < requests && all.last().is_none_or(|(last, _)| *last < place);
        let chain = chains.get(number as usize).filter(|_| is_next).ok_or_else(|| refused.clone())?.clone();
        all.push((place, SignedRequest { chain, message: SignedMessage::decode(input)? }));
    }
    if all.is_empty() { Err(refused) } else { Ok(all) }
}
