//! What a holder writes to the ledger.

use synod_crypto::{NodeKey, Signature, VerifyingKey, labels};
use synod_types::codec::field::{Blob, ListOf, Optional};
use synod_types::limits::NODES_MAX;
use synod_types::{Digest, Encode, encode_fields, encode_variants};

/// A holder's signed part of a ceremony, a round or a repair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The ID of that record.
    pub id: Digest,
    /// The sender's place among the holders.
    pub holder: u16,
    /// What the body is.
    pub step: Step,
    /// Points and scalars in the encodings of RFC 9591, without separators.
    pub body: Vec<u8>,
    signature: [u8; 64],
}

/// The kinds of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// A proof of knowledge, and the commitment to a polynomial.
    Commitment = 0,
    /// The polynomial's value for each holder, encrypted to that holder.
    KeyShares = 1,
    /// The commitments to a pair of nonces for each item.
    Nonces = 2,
    /// A signature share for each item.
    SignatureShares = 3,
    /// A helper's part of a lost share, split among the helpers, and encrypted to each.
    Deltas = 4,
    /// The sum of the deltas for one helper, encrypted to the new key.
    Sigma = 5,
    /// The new key has checked its share. The body is empty.
    Confirmation = 6,
    /// The place of a holder whose proof or key share is invalid.
    Complaint = 7,
}

/// Why a message changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// It is late or repeated, which is normal.
    #[error("the message is not awaited")]
    NotAwaited,
    /// Another key has signed it.
    #[error("the message is not from the holder that it names")]
    NotGenuine,
    /// Its body has the wrong size, or an invalid point or scalar.
    #[error("the message is malformed")]
    Malformed,
}

impl Message {
    /// Signs a message with the key of its holder's node.
    pub fn new(id: Digest, holder: u16, step: Step, body: Vec<u8>, key: &NodeKey) -> Self {
        let unsigned = Self { id, holder, step, body, signature: [0; 64] };
        Self { signature: key.sign_labelled(labels::SIGN_FROST, &unsigned.to_be_signed()).0, ..unsigned }
    }

    /// Checks the signature, and returns the sender's place.
    pub(crate) fn verify(&self, holders: &[[u8; 65]]) -> Result<usize, Refused> {
        let place = usize::from(self.holder);
        let key = holders.get(place).and_then(|point| VerifyingKey::from_point(point).ok());
        let signature = Signature(self.signature);
        let verified =
            key.and_then(|key| key.verify_labelled(labels::SIGN_FROST, &self.to_be_signed(), &signature).ok());
        verified.map(|()| place).ok_or(Refused::NotGenuine)
    }

    fn to_be_signed(&self) -> Vec<u8> {
        [&((self.id, self.holder), self.step).to_bytes()[..], &self.body].concat()
    }
}

/// The bodies of one step so far, by holder.
pub(crate) type Bodies = Vec<Option<Vec<u8>>>;

pub(crate) const BODIES: ListOf<Optional<Blob>> = ListOf(NODES_MAX, Optional(Blob(BODY_BYTES_MAX)));

/// The largest body of a message, in bytes: the key shares of the most nodes take half of it.
const BODY_BYTES_MAX: usize = 16 << 10;

encode_fields! { Message as "message of a holder" { id, holder, step, body: Blob(BODY_BYTES_MAX), signature } }
encode_variants! { Step { Commitment, KeyShares, Nonces, SignatureShares, Deltas, Sigma, Confirmation, Complaint } }
