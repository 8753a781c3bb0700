//! Authenticated encryption ("sealing") with AES-256-GCM-SIV (RFC 8452). Blocks are sealed under keys derived for one
//! view and leader.
//!
//! The nonce is not random: it is a position in the ledger. Honest leaders never reuse a nonce with the same key,
//! because the key derivation includes view, leader and a fresh salt per view. A cloned enclave may reuse one.
//! GCM-SIV then reveals only whether both plaintexts are identical.

use std::fmt;

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, Nonce, UnboundKey};
use synod_types::{Digest, NodeId, View};
use zeroize::Zeroizing;

use crate::digest::derive;
use crate::kem::DecryptionKey;
use crate::labels;
use crate::secret::{AdminKey, ApplicationKey, LinkKey, NetworkKeys, NodesKey, SALT_SIZE};
use crate::sign::{NodeKey, PlatformKey, Purpose, ServiceKey, SigningKey};

/// The difference in size between sealed data and plaintext, in bytes.
pub const SEAL_OVERHEAD: usize = 16;

/// A key for sealing and opening.
pub struct SealingKey(LessSafeKey);

impl SealingKey {
    /// The key for the application parts of blocks that `leader` seals in `view` with `salt`.
    pub fn application(key: &ApplicationKey, view: View, leader: NodeId, salt: &[u8; SALT_SIZE]) -> Self {
        Self::of_view(key.expose_secret(), labels::SEAL_APPLICATION, view, leader, salt)
    }

    /// The key for the administrative parts of blocks that `leader` seals in `view` with `salt`.
    pub fn admin(key: &AdminKey, view: View, leader: NodeId, salt: &[u8; SALT_SIZE]) -> Self {
        Self::of_view(key.expose_secret(), labels::SEAL_ADMIN, view, leader, salt)
    }

    /// The key for the vote record of `node`, from the first key of the service. It stays the same in all epochs, and no
    /// auditor gets it.
    pub fn vote(key: &ServiceKey, node: NodeId) -> Self {
        Self::new(&Zeroizing::new(derive(&*key.expose_scalar(), labels::SEAL_VOTE, &[&node.0.to_le_bytes()])))
    }

    /// The key for the session keys of the epoch before that of `keys`. `link` belongs to the earlier epoch.
    pub(crate) fn previous_keys(keys: &NetworkKeys, link: &LinkKey, network: Digest) -> Self {
        let secret = Zeroizing::new([&keys.expose_all()[..], link.expose_secret()].concat());
        Self::new(&Zeroizing::new(derive(&secret, labels::SEAL_PREVIOUS_KEYS, &[&network.0])))
    }

    /// The key for a snapshot of `node` in the epoch of `keys`. `header` is the digest of its header, which contains a random
    /// salt. Operators of other nodes may know the network's keys of earlier epochs, but not the node's key: they cannot forge a
    /// snapshot. Auditors cannot read one.
    pub fn snapshot(keys: &NetworkKeys, node: &NodeKey, network: Digest, header: Digest) -> Self {
        let secret = Zeroizing::new([&keys.expose_all()[..], &*node.expose_scalar()].concat());
        Self::new(&Zeroizing::new(derive(&secret, labels::SEAL_SNAPSHOT, &[&network.0, &header.0])))
    }

    /// Like [`Self::snapshot`], for a snapshot that outlives the key of its node. All who have these keys could forge one.
    pub fn shared_snapshot(keys: &NetworkKeys, network: Digest, header: Digest) -> Self {
        Self::new(&Zeroizing::new(derive(&keys.expose_all(), labels::SEAL_SHARED_SNAPSHOT, &[&network.0, &header.0])))
    }

    /// The key for the header of a snapshot of `node`, which it reads before it has the network's keys. `salt` must be random.
    pub fn snapshot_header(node: &NodeKey, network: Digest, salt: &[u8; SALT_SIZE]) -> Self {
        Self::new(&Zeroizing::new(derive(&*node.expose_scalar(), labels::SEAL_SNAPSHOT_HEADER, &[&network.0, salt])))
    }

    /// The key for a file with older entries of the state. `secret` must be random. It is in the node's snapshots.
    pub fn history(secret: &[u8; 32]) -> Self {
        Self::new(secret)
    }

    /// The key for the files with one payload. `secret` must be random. It is in the state.
    pub fn payload(secret: &[u8; 32]) -> Self {
        Self::new(secret)
    }

    /// The key for session keys that a node sends on the connection with this `tls-exporter` value. It shows that the sender has the first
    /// key of the service.
    pub fn copy(key: &ServiceKey, exporter: &[u8; 32]) -> Self {
        Self::new(&Zeroizing::new(derive(&*key.expose_scalar(), labels::SEAL_COPY, &[exporter])))
    }

    /// The key for encapsulated requests and their responses. `secret` must be random, and used for one exchange.
    pub fn exchange(secret: &[u8; 32]) -> Self {
        Self::new(&Zeroizing::new(derive(secret, labels::SEAL_EXCHANGE, &[])))
    }

    /// The key for data that only `build` may open, on the platform with `key`. `salt` must be random.
    pub fn platform(key: &PlatformKey, build: &[u8; 48], salt: &[u8; SALT_SIZE]) -> Self {
        Self::new(&Zeroizing::new(derive(&*key.expose_scalar(), labels::SEAL_PLATFORM, &[build, salt])))
    }

    /// The key for the decryption keys of nodes on a software platform. The platform's signing key would not do, because its
    /// certificate is public.
    pub fn node_seed(platform: &DecryptionKey) -> Self {
        Self::new(&Zeroizing::new(derive(platform.expose_seed(), labels::SEAL_NODE_SEED, &[])))
    }

    /// The key for the seed in the file of `key`. It adds nothing once the curve is broken, so the file must stay secret.
    pub(crate) fn seed<P: Purpose>(key: &SigningKey<P>) -> Self {
        Self::new(&Zeroizing::new(derive(&*key.expose_scalar(), labels::SEAL_SEED, &[])))
    }

    /// The key for the first key of the service in the recovery records of one epoch.
    pub fn service(key: &NodesKey) -> Self {
        Self::new(&Zeroizing::new(derive(key.expose_secret(), labels::SEAL_SERVICE, &[])))
    }

    fn of_view(secret: &[u8], label: &'static str, view: View, leader: NodeId, salt: &[u8; SALT_SIZE]) -> Self {
        let context: [&[u8]; 3] = [&view.0.to_le_bytes(), &leader.0.to_le_bytes(), salt];
        Self::new(&Zeroizing::new(derive(secret, label, &context)))
    }

    fn new(key: &[u8; 32]) -> Self {
        Self(LessSafeKey::new(UnboundKey::new(&AES_256_GCM_SIV, key).expect("the key has 32 bytes")))
    }

    /// Seals `buffer` in place from byte `from` on, and appends the tag. The tag also authenticates `associated`.
    ///
    /// `place` and `part` form the nonce. For blocks: the first seqno, and 0.
    ///
    /// # Panics
    /// If `from` is beyond the buffer.
    pub fn seal_from(&self, place: u64, part: u32, associated: &[u8], buffer: &mut Vec<u8>, from: usize) {
        let tag = self
            .0
            .seal_in_place_separate_tag(nonce(place, part), Aad::from(associated), &mut buffer[from..])
            .expect("plaintexts are far below the 64 GiB that GCM-SIV allows");
        buffer.extend_from_slice(tag.as_ref());
    }

    /// Seals `plaintext`; see [`SealingKey::seal_from`].
    pub fn seal(&self, place: u64, part: u32, associated: &[u8], mut plaintext: Vec<u8>) -> Vec<u8> {
        self.seal_from(place, part, associated, &mut plaintext, 0);
        plaintext
    }

    /// Opens data that was sealed with the same key, place, part and associated data.
    ///
    /// # Errors
    /// If any of these differ, or the data was changed.
    pub fn open(&self, place: u64, part: u32, associated: &[u8], sealed: &[u8]) -> Result<Vec<u8>, OpenError> {
        let mut buffer = sealed.to_vec();
        let size =
            self.0.open_in_place(nonce(place, part), Aad::from(associated), &mut buffer).map_err(|_| OpenError)?.len();
        buffer.truncate(size);
        Ok(buffer)
    }
}

fn nonce(place: u64, part: u32) -> Nonce {
    let mut bytes = [0; 12];
    bytes[..8].copy_from_slice(&place.to_le_bytes());
    bytes[8..].copy_from_slice(&part.to_le_bytes());
    Nonce::assume_unique_for_key(bytes)
}

impl fmt::Debug for SealingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SealingKey(<redacted>)")
    }
}

/// Why opening failed: changed data, or another key, place or associated data. These cases cannot be distinguished.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot open sealed data: it was changed, or sealed with another key or position")]
pub struct OpenError;

#[cfg(test)]
mod tests {
    use synod_types::Epoch;

    use super::*;
    use crate::SessionKeys;

    fn key() -> SealingKey {
        SealingKey::application(&ApplicationKey::new([1; 32]), View(2), NodeId(3), &[4; 32])
    }

    #[test]
    fn gcm_siv_agrees_with_rfc_8452_appendix_c_2() {
        let mut secret = [0; 32];
        secret[0] = 1;
        let mut nonce = [0; 12];
        nonce[0] = 3;
        assert_eq!(nonce, [3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
        let sealed = SealingKey::new(&secret).seal(3, 0, b"", vec![1, 0, 0, 0, 0, 0, 0, 0]);
        let hex: String = sealed.iter().map(|b| format!("{b:02x}")).collect();
        assert_eq!(hex, "c2ef328e5c71c83b843122130f7364b761e0b97427e3df28");
    }

    /// Computed with Python's hmac and cryptography packages. A change would make existing ledgers unreadable.
    #[test]
    fn derived_keys_are_unchanged() {
        let tag = |key: SealingKey| -> String {
            key.seal(5, 0, b"header", Vec::new()).iter().map(|byte| format!("{byte:02x}")).collect()
        };
        assert_eq!(tag(key()), "00f56494f36e5e16456cc227b60ef6ad");
        assert_eq!(
            tag(SealingKey::admin(&AdminKey::new([1; 32]), View(2), NodeId(3), &[4; 32])),
            "2ccc329fd004d79d6cd19357eb037377"
        );
        let service = ServiceKey::from_scalar(&[1; 32]).unwrap();
        assert_eq!(tag(SealingKey::vote(&service, NodeId(3))), "0ac23c1b257668af6a60f66e77c14f2e");
        let session = SessionKeys {
            epoch: Epoch(1),
            application: ApplicationKey::new([1; 32]),
            admin: AdminKey::new([1; 32]),
            nodes: None,
        };
        let (keys, node) = (NetworkKeys { service, session }, NodeKey::from_scalar(&[2; 32]).unwrap());
        assert_eq!(
            tag(SealingKey::snapshot(&keys, &node, Digest([5; 32]), Digest([6; 32]))),
            "360e2e1697f4b411a06ab5bfdab016da"
        );
        assert_eq!(
            tag(SealingKey::snapshot_header(&node, Digest([5; 32]), &[4; 32])),
            "2bd778e141208076c69cb9e924075744"
        );
    }

    #[test]
    fn sealed_data_is_bound_to_key_nonce_and_associated_data() {
        let sealed = key().seal(5, 0, b"header", b"secret".to_vec());
        assert_eq!(sealed.len(), 6 + SEAL_OVERHEAD);
        assert_eq!(key().open(5, 0, b"header", &sealed).as_deref(), Ok(&b"secret"[..]));

        let refused = |key: &SealingKey, place, part, associated: &[u8]| {
            assert_eq!(key.open(place, part, associated, &sealed), Err(OpenError));
        };
        refused(&key(), 6, 0, b"header");
        refused(&key(), 5, 1, b"header");
        refused(&key(), 5, 0, b"heade");
        let secret = ApplicationKey::new([1; 32]);
        refused(&SealingKey::application(&secret, View(1), NodeId(3), &[4; 32]), 5, 0, b"header");
        refused(&SealingKey::application(&secret, View(2), NodeId(4), &[4; 32]), 5, 0, b"header");
        refused(&SealingKey::application(&secret, View(2), NodeId(3), &[5; 32]), 5, 0, b"header");
        refused(&SealingKey::admin(&AdminKey::new([1; 32]), View(2), NodeId(3), &[4; 32]), 5, 0, b"header");
    }

    #[test]
    fn changed_and_truncated_data_is_refused() {
        let sealed = key().seal(5, 0, b"", b"secret".to_vec());
        for at in 0..sealed.len() {
            let mut flipped = sealed.clone();
            flipped[at] ^= 1;
            assert_eq!(key().open(5, 0, b"", &flipped), Err(OpenError));
            assert_eq!(key().open(5, 0, b"", &sealed[..at]), Err(OpenError));
        }
    }
}
