//! The Merkle leaf of a transaction, as in CCF's receipt profile.
//!
//! ```text
//! write set digest   SHA-256(write set)
//! in a salted block  SHA-256(salt, 16 B || seqno, 8 B, big-endian || write set)
//! salt               the first half of SHA-256("synod write set salt v1" || the block's seed, 32 B)
//! ```
//! A transaction writes values that its sender may not read, such as the balance of a payee. The seed leaves the enclave only
//! encrypted, so the digest in the sender's receipt confirms no guess of them. The evidence could not serve as the salt, because
//! the receipt contains it.

use std::io::Write;

use data_encoding::HEXLOWER;
use synod_crypto::{HmacKey, sha256};
use synod_types::{Digest, Seqno, TxId};

use crate::claims::NO_CLAIMS;

/// The components of a leaf, except for the evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leaf {
    /// The digest of the write set.
    pub write_set: Digest,
    /// The claims, or [`NO_CLAIMS`].
    pub claims: Digest,
}

impl Leaf {
    /// The leaf of a transaction that wrote `application` (adapters' maps), `admin` (governance tables), or both.
    ///
    /// # Panics
    /// If there are no writes, because such a call is not a transaction.
    pub(crate) fn new(application: Option<&[u8]>, admin: Option<&[u8]>, claims: Option<Digest>) -> Self {
        let write_set = match (application, admin) {
            (Some(one), None) | (None, Some(one)) => sha256(&[one]),
            (Some(application), Some(admin)) => sha256(&[&sha256(&[application]).0, &sha256(&[admin]).0]),
            (None, None) => panic!("a transaction writes"),
        };
        Self { write_set, claims: claims.unwrap_or(NO_CLAIMS) }
    }

    /// The leaf's digest for transaction `id`.
    pub(crate) fn digest(&self, id: TxId, evidence_key: &HmacKey) -> Digest {
        Evidence::new(id, evidence_key).with_text(|text| self.digest_with(text))
    }

    /// The leaf's digest with this evidence.
    pub(crate) fn digest_with(&self, evidence: &[u8]) -> Digest {
        sha256(&[&self.write_set.0, &sha256(&[evidence]).0, &self.claims.0])
    }
}

/// The secret in the digests of a block's write sets.
///
/// Its 16 bytes are too many to try. With more, most digests would need another round of SHA-256.
#[derive(Clone, Copy)]
pub(crate) struct WriteSetSalt([u8; 16]);

impl WriteSetSalt {
    /// The salt of the block with this seed.
    pub(crate) fn new(seed: &[u8; 32]) -> Self {
        let derived = sha256(&[b"synod write set salt v1", seed]);
        Self(*derived.0.first_chunk().expect("a digest has 32 bytes"))
    }

    /// The digest of the write set of transaction `seqno`. Without the seqno, equal digests would reveal equal writes.
    pub(crate) fn digest(&self, seqno: Seqno, write_set: &[u8]) -> Digest {
        // Copying a transfer's write set is cheaper than an incremental digest.
        let salted = [&self.0[..], &seqno.0.to_be_bytes(), write_set].concat();
        sha256(&[&salted])
    }
}

/// The evidence that `id` is committed: `ce:<view.seqno>:<64 hexadecimal digits>`. Leaves the enclave only in receipts.
pub fn evidence(id: TxId, key: &HmacKey) -> String {
    Evidence::new(id, key).with_text(|text| String::from_utf8(text.to_vec()).expect("evidence is ASCII"))
}

/// The transaction in a piece of evidence; `None` if it is malformed.
pub(crate) fn evidence_txid(evidence: &str) -> Option<TxId> {
    let (id, mac) = evidence.strip_prefix(PREFIX)?.split_once(':')?;
    let id: TxId = id.parse().ok()?;
    let is_canonical = Digest::from_hex(mac).is_some_and(|digest| format!("{PREFIX}{id}:{digest}") == evidence);
    is_canonical.then_some(id)
}

const PREFIX: &str = "ce:";

/// Evidence on the stack: it is computed for every transaction, and usually discarded after hashing.
struct Evidence {
    text: [u8; EVIDENCE_BYTES_MAX],
    end: usize,
}

/// The prefix, two numbers of 20 digits, a point, a colon, and 64 digits.
const EVIDENCE_BYTES_MAX: usize = 3 + 20 + 1 + 20 + 1 + 64;

impl Evidence {
    fn new(id: TxId, key: &HmacKey) -> Self {
        let mut text = [0; EVIDENCE_BYTES_MAX];
        let mut rest = &mut text[..];
        write!(rest, "{PREFIX}{id}").expect("the array holds the longest evidence");
        let id_end = EVIDENCE_BYTES_MAX - rest.len();
        let mac = key.authenticate(&text[PREFIX.len()..id_end]);
        text[id_end] = b':';
        HEXLOWER.encode_mut(&mac.0, &mut text[id_end + 1..id_end + 65]);
        Self { text, end: id_end + 65 }
    }

    fn with_text<T>(&self, use_text: impl FnOnce(&[u8]) -> T) -> T {
        use_text(&self.text[..self.end])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_types::View;
    use synod_types::ids::NUMBER_MAX;

    #[test]
    fn evidence_names_its_transaction_and_reads_back() {
        let key = HmacKey::new(b"key");
        for id in [TxId::new(View(2), Seqno(14)), TxId::new(View(NUMBER_MAX), Seqno(NUMBER_MAX))] {
            let text = evidence(id, &key);
            assert_eq!(text, format!("ce:{id}:{}", key.authenticate(id.to_string().as_bytes())));
            assert_eq!(evidence_txid(&text), Some(id));
        }
        let mac = "ab".repeat(32);
        for bad in [
            String::new(),
            "ce:".into(),
            format!("ce:2.14:{}", &mac[1..]),
            format!("ce:2.14:{}", mac.to_uppercase()),
            format!("ce:02.14:{mac}"),
            format!("ce:2.14:{mac} "),
            format!("CE:2.14:{mac}"),
        ] {
            assert_eq!(evidence_txid(&bad), None, "{bad}");
        }
    }

    /// The digest was computed from the module's description, with Python's `hashlib`.
    #[test]
    fn a_salted_digest_matches_its_vector() {
        let digest = WriteSetSalt::new(&[9; 32]).digest(Seqno(14), b"writes");
        assert_eq!(digest.to_hex(), "ae3d7d0e64fa8d3ee5f62fd0964c160be9d5c288e187f6db0c5286541d336535");
    }

    #[test]
    fn a_leaf_is_the_digest_of_three_digests() {
        let id = TxId::new(View(2), Seqno(14));
        let key = HmacKey::new(b"key");
        let leaf = Leaf::new(Some(b"writes"), None, Some(Digest([7; 32])));
        let evidence = evidence(id, &key);
        let expected = sha256(&[&sha256(&[b"writes"]).0, &sha256(&[evidence.as_bytes()]).0, &[7; 32]]);
        assert_eq!(leaf.digest(id, &key), expected);
        assert_eq!(Leaf::new(None, Some(b"writes"), Some(Digest([7; 32]))), leaf);
        assert_eq!(Leaf::new(Some(b"writes"), None, None).claims, NO_CLAIMS);
        assert_ne!(Leaf::new(Some(b"a"), Some(b"b"), None), Leaf::new(Some(b"b"), Some(b"a"), None));
    }
}
