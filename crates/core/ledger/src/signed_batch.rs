//! One signature for several requests: the actor signs the root of a Merkle tree over their texts.
//!
//! ```text
//! leaf       SHA-256 of the text that the actor would sign for the request alone
//! signed     "synod signed batch v1", a line break, the root in hexadecimal digits
//! signature  the actor's signature, then the steps from the root down to the leaf
//! step       1 if the sibling stands on the left, else 0; the sibling's digest
//! ```
//! The text of a request is longer than two digests, so no inner node can pass for a leaf. Each request can be verified alone:
//! nodes may order, refuse or drop those of a batch independently.

use synod_crypto::sha256;
use synod_types::Digest;

use crate::merkle::{Step, above};

/// The largest signature of a request, in bytes: ECDSA on P-384.
pub const REQUEST_SIGNATURE_BYTES_MAX: usize = 96;

/// The most requests with one signature. With more, the longer paths would cost as much as the saved verifications.
pub const BATCH_REQUESTS_MAX: usize = 128;

/// The largest signature with its path, in bytes.
pub const BATCH_SIGNATURE_BYTES_MAX: usize = REQUEST_SIGNATURE_BYTES_MAX + STEPS * STEP_BYTES;

const STEPS: usize = BATCH_REQUESTS_MAX.ilog2() as usize;
const STEP_BYTES: usize = 1 + size_of::<Digest>();

/// Those of P-256 and Ed25519, and of P-384. Their difference is no multiple of a step, so the total size tells them apart.
const SIGNATURE_SIZES: [usize; 2] = [64, REQUEST_SIGNATURE_BYTES_MAX];

/// Requests that an actor signs together. A batch of one is an ordinary signed request.
pub struct RequestBatch {
    /// From the leaves up, without the root.
    levels: Vec<Vec<Digest>>,
    to_be_signed: Vec<u8>,
}

impl RequestBatch {
    /// The batch of the requests with these [texts](crate::SignedRequest::to_be_signed).
    ///
    /// # Panics
    /// Without a text, or with more than [`BATCH_REQUESTS_MAX`].
    pub fn new(texts: &[Vec<u8>]) -> Self {
        assert!((1..=BATCH_REQUESTS_MAX).contains(&texts.len()), "a batch of {} requests", texts.len());
        let mut levels = Vec::new();
        if let [only] = texts {
            return Self { levels, to_be_signed: only.clone() };
        }
        let mut level: Vec<_> = texts.iter().map(|text| sha256(&[text])).collect();
        while level.len() > 1 {
            let parents = above(&level);
            levels.push(std::mem::replace(&mut level, parents));
        }
        Self { levels, to_be_signed: text_of_root(level[0]) }
    }

    /// What the actor signs.
    pub fn to_be_signed(&self) -> &[u8] {
        &self.to_be_signed
    }

    /// The actor's `signature` with the path of the request at `place`.
    pub fn signature_for(&self, place: usize, signature: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(BATCH_SIGNATURE_BYTES_MAX);
        bytes.extend_from_slice(signature);
        for (height, level) in self.levels.iter().enumerate().rev() {
            let ancestor = place >> height;
            if let Some(sibling) = level.get(ancestor ^ 1) {
                bytes.push(u8::from(ancestor % 2 == 1));
                bytes.extend_from_slice(&sibling.0);
            }
        }
        bytes
    }
}

/// The signature of a request, alone or in a batch.
#[derive(Clone, Copy, Debug)]
pub struct RequestSignature<'a> {
    /// The part that the actor's key has made.
    pub signature: &'a [u8],
    steps: &'a [[u8; STEP_BYTES]],
}

impl<'a> RequestSignature<'a> {
    /// `None` if the bytes are malformed.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        SIGNATURE_SIZES.into_iter().find_map(|size| {
            let (signature, path) = bytes.split_at_checked(size)?;
            let (steps, rest) = path.as_chunks::<STEP_BYTES>();
            let is_path = rest.is_empty() && steps.len() <= STEPS && steps.iter().all(|[side, ..]| *side <= 1);
            is_path.then_some(Self { signature, steps })
        })
    }

    /// What the actor must have signed, if this belongs to the request with this `text`.
    pub fn signed_text(&self, text: Vec<u8>) -> Vec<u8> {
        if self.steps.is_empty() {
            return text;
        }
        let steps = self.steps.iter().map(|[side, digest @ ..]| Step { left: *side == 1, digest: Digest(*digest) });
        text_of_root(steps.rev().fold(sha256(&[&text]), |below, step| step.up(below)))
    }
}

fn text_of_root(root: Digest) -> Vec<u8> {
    ["synod signed batch v1\n", &data_encoding::HEXLOWER.encode(&root.0)].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(count: usize) -> Vec<Vec<u8>> {
        (0..count).map(|number| format!("request {number}").into()).collect()
    }

    /// The root is from Python's hashlib.
    #[test]
    fn a_batch_matches_its_vector() {
        let batch = RequestBatch::new(&texts(3));
        assert_eq!(
            batch.to_be_signed(),
            b"synod signed batch v1\n2b4b07b2d607e7f56aa9e54acc284e048967658a19cd340fa63a1f25ac9a0b46"
        );
        let path = [&[0][..], &sha256(&[b"request 2"]).0, &[1], &sha256(&[b"request 0"]).0].concat();
        assert_eq!(batch.signature_for(1, &[]), path);
    }

    #[test]
    fn each_path_proves_only_its_request() {
        for (count, size) in [1, 2, 3, 5, 64, 65, BATCH_REQUESTS_MAX].into_iter().zip(SIGNATURE_SIZES.repeat(4)) {
            let batch = RequestBatch::new(&texts(count));
            for (place, text) in texts(count).into_iter().enumerate() {
                let bytes = batch.signature_for(place, &vec![7; size]);
                let parsed = RequestSignature::parse(&bytes).unwrap();
                assert_eq!(parsed.signature, vec![7; size]);
                assert_eq!(parsed.signed_text(text), batch.to_be_signed());
                assert_ne!(parsed.signed_text(b"another".into()), batch.to_be_signed());
            }
        }
    }

    #[test]
    fn partial_steps_long_paths_and_unknown_sides_are_malformed() {
        for bytes in [vec![], vec![0; 71], vec![0; 64 + 34], vec![0; 64 + 8 * 33], vec![2; 64 + 33]] {
            assert!(RequestSignature::parse(&bytes).is_none(), "{}", bytes.len());
        }
    }
}
