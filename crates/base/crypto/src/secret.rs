//! Secret keys as byte arrays. Each has its own type, is zeroized when dropped, and is never printed.

use std::collections::BTreeMap;
use std::fmt;

use synod_types::{Digest, Epoch};
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use crate::digest::{HmacKey, derive};
use crate::kem::DecryptionKey;
use crate::labels;
use crate::pem;
use crate::seal::SealingKey;
use crate::sign::ServiceKey;
use crate::verify::VerifyingKey;

/// The size of a view's salt, in bytes.
pub const SALT_SIZE: usize = 32;

macro_rules! secret {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop)]
        pub struct $name([u8; Self::SIZE]);

        impl $name {
            /// The size in bytes.
            pub const SIZE: usize = 32;

            /// Creates a key from these bytes.
            pub const fn new(bytes: [u8; Self::SIZE]) -> Self {
                Self(bytes)
            }

            /// Generates a random key: a scalar of P-256, so that it can be split among share holders.
            pub fn generate() -> Self {
                Self(*ServiceKey::generate().expose_scalar())
            }

            /// Returns the secret bytes. The caller must protect them.
            pub const fn expose_secret(&self) -> &[u8; Self::SIZE] {
                &self.0
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!(stringify!($name), "(<redacted>)"))
            }
        }
    };
}

secret! {
    /// The session key of one epoch for application data.
    ApplicationKey
}
secret! {
    /// The session key of one epoch for administrative data: actors, origins and results of requests.
    AdminKey
}
secret! {
    /// The third key of an epoch with hybrid keys. Auditors never get it, so their keys open no other epoch, and no snapshot.
    /// Without hybrid keys, the service key has this role, but its public half reveals it once the curve is broken.
    NodesKey
}
secret! {
    /// Together with the keys of an epoch, opens those of all earlier ones. Share holders keep it, and nodes forget it.
    HistoryKey
}
secret! {
    /// Protects the session keys of one epoch in the first block of the next one. Each link key is derived from the one
    /// before, so a node that keeps only the current one cannot compute earlier ones.
    LinkKey
}

impl HistoryKey {
    /// The history key from the keys of a network's first epoch, or of its first epoch with hybrid keys. It is a scalar of P-256.
    pub fn of_first_epoch(keys: &NetworkKeys) -> Self {
        let seed = Zeroizing::new(derive(&keys.expose_all(), labels::HISTORY_KEY, &[]));
        Self(*ServiceKey::from_seed(&seed).expose_scalar())
    }

    /// The history key in the last of these epochs, which begin with the network's first one.
    ///
    /// # Panics
    /// If there is no epoch.
    pub fn of_epochs(service: &ServiceKey, epochs: &[SessionKeys]) -> Self {
        let first = epochs.iter().find(|keys| keys.is_hybrid()).unwrap_or(&epochs[0]);
        Self::of_first_epoch(&NetworkKeys { service: service.clone(), session: first.clone() })
    }

    /// The link key of `epoch`. Takes one derivation for each epoch up to it.
    pub fn link(&self, epoch: Epoch) -> LinkKey {
        (0..epoch.0).fold(LinkKey(self.0), |link, _| link.next())
    }

    /// Makes a [`NetworkKeys::splitting_seed`] depend on this key too. A seed reveals what was encrypted with it, so the
    /// current keys alone must not determine the seed for a secret that nodes forget.
    pub fn seed(&self, splitting_seed: &[u8; 32]) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(derive(&self.0, labels::HISTORY_SEED, &[splitting_seed]))
    }
}

impl LinkKey {
    /// The link key of the next epoch.
    #[must_use]
    pub fn next(&self) -> Self {
        Self(derive(&self.0, labels::LINK_KEY, &[]))
    }
}

impl ApplicationKey {
    /// The key for the epoch's commit evidence.
    pub fn evidence_key(&self) -> HmacKey {
        HmacKey::new(&derive(&self.0, labels::EVIDENCE, &[]))
    }

    /// A value that identifies this key without revealing it.
    pub fn check_value(&self) -> Digest {
        Digest(derive(&self.0, labels::CHECK_APPLICATION, &[]))
    }

    /// Derives the service key that follows `previous` in `network`. `chain` is the chain digest of the log up to the
    /// rotation, and `salt` that of the block with the rotation.
    ///
    /// Every node derives the key itself. The derivation needs this session key, the previous service key and the
    /// ledger. An auditor with the session key lacks the service key; a thief of the service key lacks the session
    /// key. The chain digest covers the whole log before it, so every rotation yields a different key.
    pub fn next_service_key(
        &self,
        previous: &ServiceKey,
        network: Digest,
        chain: Digest,
        salt: &[u8; SALT_SIZE],
    ) -> ServiceKey {
        // HKDF extract over two uniform secrets of fixed size: without both, its output is indistinguishable from
        // random.
        let mut both = Zeroizing::new([0; 2 * Self::SIZE]);
        both[..Self::SIZE].copy_from_slice(&self.0);
        both[Self::SIZE..].copy_from_slice(&*previous.expose_scalar());
        let seed = derive(&*both, labels::NEXT_SERVICE, &[&network.0, &chain.0, salt]);
        ServiceKey::from_seed(&Zeroizing::new(seed))
    }
}

impl AdminKey {
    /// A value that identifies this key without revealing it.
    pub fn check_value(&self) -> Digest {
        Digest(derive(&self.0, labels::CHECK_ADMIN, &[]))
    }
}

impl NodesKey {
    /// The key for the credentials of sources that are encrypted while `service` is in force. Nodes keep it when they forget this key.
    pub fn credential_key(&self, service: &VerifyingKey) -> DecryptionKey {
        DecryptionKey::from_seed(&Zeroizing::new(derive(&self.0, labels::CREDENTIAL_KEY, &[&service.digest().0])))
    }
}

/// The session keys of one epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionKeys {
    /// The epoch.
    pub epoch: Epoch,
    /// For application data.
    pub application: ApplicationKey,
    /// For administrative data.
    pub admin: AdminKey,
    /// For all else that nodes keep from auditors; `None` without hybrid keys.
    pub nodes: Option<NodesKey>,
}

impl SessionKeys {
    /// The largest encoded size, in bytes.
    pub const SIZE_MAX: usize = HYBRID_MARK.len() + 4 + ApplicationKey::SIZE + AdminKey::SIZE + NodesKey::SIZE;

    /// Generates random keys for an `epoch` without hybrid keys.
    pub fn generate(epoch: Epoch) -> Self {
        Self { epoch, application: ApplicationKey::generate(), admin: AdminKey::generate(), nodes: None }
    }

    /// Generates random keys for an `epoch` with hybrid keys.
    pub fn generate_hybrid(epoch: Epoch) -> Self {
        Self { nodes: Some(NodesKey::generate()), ..Self::generate(epoch) }
    }

    /// Whether the epoch has hybrid keys.
    pub const fn is_hybrid(&self) -> bool {
        self.nodes.is_some()
    }

    /// A value that identifies these keys without revealing them.
    pub fn check_value(&self) -> Digest {
        let label = if self.is_hybrid() { labels::CHECK_HYBRID_SESSION } else { labels::CHECK_SESSION };
        let all = Zeroizing::new([&self.application.0[..], &self.admin.0, self.nodes_bytes()].concat());
        Digest(derive(&all, label, &[&self.epoch.0.to_le_bytes()]))
    }

    /// Encodes the keys: the epoch, the application key and the administrative key. With hybrid keys, four zero bytes come first,
    /// and the nodes' key last.
    pub fn expose_bytes(&self) -> Zeroizing<Vec<u8>> {
        let mark: &[u8] = if self.is_hybrid() { &HYBRID_MARK } else { &[] };
        let epoch = self.epoch.0.to_le_bytes();
        Zeroizing::new([mark, &epoch, &self.application.0, &self.admin.0, self.nodes_bytes()].concat())
    }

    /// Decodes the format of [`SessionKeys::expose_bytes`].
    ///
    /// # Errors
    /// If `bytes` does not have this format.
    pub fn from_bytes(mut bytes: &[u8]) -> Result<Self, SecretRefused> {
        let keys = Self::take(&mut bytes)?;
        if bytes.is_empty() { Ok(keys) } else { Err(SecretRefused) }
    }

    /// Decodes the keys at the front of `bytes`, and advances it.
    ///
    /// # Errors
    /// As [`Self::from_bytes`].
    pub fn take(bytes: &mut &[u8]) -> Result<Self, SecretRefused> {
        let keys = Self::take_checked(bytes)?;
        // Only scalars of P-256 can be split among share holders.
        let secrets = [Some(&keys.application.0), Some(&keys.admin.0), keys.nodes.as_ref().map(|key| &key.0)];
        let are_scalars = secrets.into_iter().flatten().all(|key| ServiceKey::from_scalar(key).is_ok());
        if are_scalars { Ok(keys) } else { Err(SecretRefused) }
    }

    /// Like [`Self::take`], for keys that nodes have checked before. The check takes much longer than their decryption.
    fn take_checked(bytes: &mut &[u8]) -> Result<Self, SecretRefused> {
        let after_mark = bytes.strip_prefix(&HYBRID_MARK);
        *bytes = after_mark.unwrap_or(bytes);
        Ok(Self {
            epoch: Epoch(u32::from_le_bytes(take(bytes)?)),
            application: ApplicationKey(take(bytes)?),
            admin: AdminKey(take(bytes)?),
            nodes: after_mark.map(|_| take(bytes).map(NodesKey)).transpose()?,
        })
    }

    fn nodes_bytes(&self) -> &[u8] {
        self.nodes.as_ref().map_or(&[], |key| &key.0)
    }
}

/// Epochs are numbered from 1, so no other keys begin like this.
const HYBRID_MARK: [u8; 4] = [0; 4];

fn take<const N: usize>(bytes: &mut &[u8]) -> Result<[u8; N], SecretRefused> {
    let (first, rest) = bytes.split_first_chunk().ok_or(SecretRefused)?;
    *bytes = rest;
    Ok(*first)
}

/// What the first block of an epoch keeps of the past.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreviousKeys {
    /// The session keys of the previous epoch.
    pub session: SessionKeys,
    /// The history key of that epoch, if the next one has another: only when a network switches to hybrid keys.
    pub history: Option<HistoryKey>,
}

/// The keys that all nodes of a network have.
#[derive(Clone, Debug)]
pub struct NetworkKeys {
    /// The first key of the service. Nodes derive later ones from it.
    pub service: ServiceKey,
    /// The session keys.
    pub session: SessionKeys,
}

impl NetworkKeys {
    /// A seed for splitting these keys among `holders`, in the block after `chain`. All nodes compute the same. Without all of
    /// the keys, it is indistinguishable from random. Two splits with equal seeds would reveal more shares.
    pub fn splitting_seed(&self, network: Digest, chain: Digest, holders: Digest) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(derive(&self.expose_all(), labels::SPLIT_KEYS, &[&network.0, &chain.0, &holders.0]))
    }

    /// The salt in the digest of a snapshot. Hosts see signatures of that digest, with which they must not test guesses of the state.
    pub fn snapshot_salt(&self, network: Digest) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(derive(&self.expose_all(), labels::SNAPSHOT_SALT, &[&network.0]))
    }

    /// Encrypts the keys of the previous epoch. Decryption needs all of these keys, and the link key of the previous epoch.
    pub fn seal_previous(&self, network: Digest, link: &LinkKey, previous: &PreviousKeys) -> Vec<u8> {
        let history: &[u8] = previous.history.as_ref().map_or(&[], |key| &key.0);
        let plaintext = [&previous.session.expose_bytes()[..], history].concat();
        SealingKey::previous_keys(self, link, network).seal(0, 0, &network.0, plaintext)
    }

    /// Decrypts keys from [`NetworkKeys::seal_previous`].
    ///
    /// # Errors
    /// If they were encrypted with other keys.
    pub fn open_previous(&self, network: Digest, link: &LinkKey, sealed: &[u8]) -> Result<PreviousKeys, SecretRefused> {
        let plaintext = SealingKey::previous_keys(self, link, network).open(0, 0, &network.0, sealed);
        let plaintext = Zeroizing::new(plaintext.map_err(|_| SecretRefused)?);
        let mut rest = &plaintext[..];
        let session = SessionKeys::take_checked(&mut rest)?;
        let is_switch = self.session.is_hybrid() && !session.is_hybrid();
        let history = if is_switch { Some(HistoryKey(take(&mut rest)?)) } else { None };
        if rest.is_empty() { Ok(PreviousKeys { session, history }) } else { Err(SecretRefused) }
    }

    /// The bytes of the three keys that only nodes have together. The caller must protect them.
    pub(crate) fn expose_all(&self) -> Zeroizing<Vec<u8>> {
        let SessionKeys { application, admin, nodes, .. } = &self.session;
        let third = nodes.as_ref().map_or_else(|| self.service.expose_scalar(), |key| Zeroizing::new(key.0));
        Zeroizing::new([&application.0[..], &admin.0, &*third].concat())
    }
}

/// The keys that open a ledger.
#[derive(Clone, Debug)]
pub struct LedgerKeys {
    /// The first key of the service.
    pub service: ServiceKey,
    /// The session keys of all epochs, the first one first.
    pub session: Vec<SessionKeys>,
}

/// The administrative keys of some epochs, for an auditor. They open only the administrative parts of the ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditorKeys(BTreeMap<Epoch, AdminKey>);

impl AuditorKeys {
    /// Those of the epochs with these session keys.
    pub fn new(session: &[SessionKeys]) -> Self {
        Self(session.iter().map(|keys| (keys.epoch, keys.admin.clone())).collect())
    }

    /// Adds the key of an epoch.
    pub fn add(&mut self, epoch: Epoch, key: AdminKey) {
        self.0.insert(epoch, key);
    }

    /// The key of this epoch, if the auditor has it.
    pub fn of(&self, epoch: Epoch) -> Option<&AdminKey> {
        self.0.get(&epoch)
    }

    /// The epochs of these keys.
    pub fn epochs(&self) -> impl Iterator<Item = Epoch> {
        self.0.keys().copied()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Encodes the keys as PEM, for a file that only the auditor may read.
    pub fn to_pem(&self) -> Zeroizing<String> {
        let bytes = self.0.iter().flat_map(|(epoch, key)| epoch.0.to_le_bytes().into_iter().chain(key.0));
        Zeroizing::new(pem::encode(AUDITOR_KEYS_TAG, &Zeroizing::new(bytes.collect::<Vec<_>>())))
    }

    /// Parses the format of [`AuditorKeys::to_pem`].
    ///
    /// # Errors
    /// If `text` does not have this format, or contains no keys.
    pub fn from_pem(text: &str) -> Result<Self, SecretRefused> {
        let bytes = Zeroizing::new(pem::decode(AUDITOR_KEYS_TAG, text).ok_or(SecretRefused)?);
        let (keys, rest) = bytes.as_chunks::<{ 4 + AdminKey::SIZE }>();
        let key = |bytes: &[u8; 4 + AdminKey::SIZE]| {
            let (epoch, key) = bytes.split_first_chunk::<4>().expect("they are longer");
            (Epoch(u32::from_le_bytes(*epoch)), AdminKey(key.try_into().expect("the rest is a key")))
        };
        let is_complete = rest.is_empty() && !keys.is_empty();
        if is_complete { Ok(Self(keys.iter().map(key).collect())) } else { Err(SecretRefused) }
    }
}

const AUDITOR_KEYS_TAG: &str = "SYNOD AUDITOR KEYS V1";

/// The text does not contain keys of this type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not keys of this kind in PEM of version 1")]
pub struct SecretRefused;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_never_printed() {
        let keys = SessionKeys {
            epoch: Epoch(1),
            application: ApplicationKey::new([0xab; 32]),
            admin: AdminKey::new([0xcd; 32]),
            nodes: Some(NodesKey::new([0xab; 32])),
        };
        let printed = format!("{keys:?}");
        assert!(printed.contains("<redacted>"));
        for trace in ["171", "205", "ab, ", "abab", "cdcd"] {
            assert!(!printed.contains(trace), "{trace} in {printed}");
        }
    }

    #[test]
    fn session_keys_survive_an_encoding_round_trip() {
        let keys = SessionKeys::generate(Epoch(7));
        let bytes = keys.expose_bytes();
        assert_eq!(SessionKeys::from_bytes(&bytes), Ok(keys));
        let not_a_scalar = [&bytes[..4], &[0xff; 32], &bytes[36..]].concat();
        for bad in [&bytes[1..], &[&bytes[..], &[0]].concat(), &[], &not_a_scalar] {
            assert_eq!(SessionKeys::from_bytes(bad), Err(SecretRefused));
        }
    }

    #[test]
    fn previous_keys_need_the_next_keys_and_their_own_link_key() {
        let network = Digest([3; 32]);
        let keys =
            |epoch| NetworkKeys { service: ServiceKey::generate(), session: SessionKeys::generate(Epoch(epoch)) };
        let previous = PreviousKeys { session: keys(1).session, history: None };
        let next = keys(2);
        let link = HistoryKey::generate().link(Epoch(1));
        let sealed = next.seal_previous(network, &link, &previous);
        assert_eq!(next.open_previous(network, &link.next(), &sealed), Err(SecretRefused), "what a node keeps");
        assert_eq!(next.open_previous(network, &link, &sealed), Ok(previous));
        let auditor = NetworkKeys { service: ServiceKey::generate(), session: next.session.clone() };
        let thief = NetworkKeys { service: next.service.clone(), session: SessionKeys::generate(Epoch(2)) };
        for other in [&auditor, &thief] {
            assert_eq!(other.open_previous(network, &link, &sealed), Err(SecretRefused));
        }
        assert_eq!(next.open_previous(Digest([4; 32]), &link, &sealed), Err(SecretRefused));
    }

    #[test]
    fn session_keys_of_both_kinds_can_follow_each_other() {
        let all = [SessionKeys::generate(Epoch(1)), SessionKeys::generate_hybrid(Epoch(2))];
        let bytes = [all[0].expose_bytes().to_vec(), all[1].expose_bytes().to_vec()].concat();
        let mut rest = &bytes[..];
        assert_eq!([(); 2].map(|()| SessionKeys::take(&mut rest).unwrap()), all);
        assert!(rest.is_empty());

        let hybrid = all[1].expose_bytes();
        assert_eq!(hybrid.len(), SessionKeys::SIZE_MAX);
        assert!((0..hybrid.len()).all(|end| SessionKeys::from_bytes(&hybrid[..end]).is_err()));
        let not_a_scalar = [&hybrid[..hybrid.len() - 32], &[0xff; 32]].concat();
        assert_eq!(SessionKeys::from_bytes(&not_a_scalar), Err(SecretRefused));
    }

    /// A peer that could vary this key would get its copy accepted in place of the true one.
    #[test]
    fn the_check_value_covers_the_nodes_key() {
        let keys = SessionKeys::generate_hybrid(Epoch(1));
        for nodes in [None, Some(NodesKey::generate())] {
            assert_ne!(SessionKeys { nodes, ..keys.clone() }.check_value(), keys.check_value());
        }
    }

    /// An auditor with discrete logarithms has all keys of an epoch but the nodes' key.
    #[test]
    fn hybrid_keys_need_the_nodes_key_to_open_the_past() {
        let (network, link) = (Digest([3; 32]), HistoryKey::generate().link(Epoch(1)));
        let keys = NetworkKeys { service: ServiceKey::generate(), session: SessionKeys::generate_hybrid(Epoch(2)) };
        let previous = PreviousKeys { session: SessionKeys::generate(Epoch(1)), history: Some(HistoryKey::generate()) };
        let sealed = keys.seal_previous(network, &link, &previous);
        assert_eq!(keys.open_previous(network, &link, &sealed), Ok(previous));

        let auditor = NetworkKeys { session: SessionKeys { nodes: None, ..keys.session.clone() }, ..keys.clone() };
        assert_eq!(auditor.open_previous(network, &link, &sealed), Err(SecretRefused));
        assert_ne!(HistoryKey::of_first_epoch(&auditor), HistoryKey::of_first_epoch(&keys));
    }

    #[test]
    fn auditor_keys_survive_a_pem_round_trip() {
        let session = [1, 7].map(|epoch| SessionKeys::generate(Epoch(epoch)));
        let keys = AuditorKeys::new(&session);
        assert_eq!((keys.of(Epoch(7)), keys.of(Epoch(2))), (Some(&session[1].admin), None));
        let text = keys.to_pem();
        assert_eq!(AuditorKeys::from_pem(&text), Ok(keys));
        let cut = pem::encode(AUDITOR_KEYS_TAG, &[1; 71]);
        for bad in ["", "abc", &cut, &pem::encode(AUDITOR_KEYS_TAG, &[]), &text.replace("V1", "V2")] {
            assert_eq!(AuditorKeys::from_pem(bad), Err(SecretRefused), "{bad}");
        }
    }

    /// Computed with Python's hmac package. A change would break networks whose service key was rotated.
    #[test]
    fn the_next_service_key_depends_on_all_its_inputs() {
        let next = |[key, previous, network, chain, salt]: [u8; 5]| {
            let previous = ServiceKey::from_seed(&[previous; 32]);
            let (network, chain) = (Digest([network; 32]), Digest([chain; 32]));
            ApplicationKey::new([key; 32]).next_service_key(&previous, network, chain, &[salt; 32])
        };
        let known = ServiceKey::from_seed(&NEXT_SEED);
        assert_eq!(next([1, 4, 2, 3, 5]).verifying_key(), known.verifying_key());
        for other in
            [[9, 4, 2, 3, 5], [1, 9, 2, 3, 5], [1, 4, 9, 3, 5], [1, 4, 2, 9, 5], [1, 4, 2, 3, 9], [1, 4, 3, 2, 5]]
        {
            assert_ne!(next(other).verifying_key(), known.verifying_key());
        }
        let read = ServiceKey::from_pem(&ServiceKey::from_seed(&[4; 32]).expose_pem()).unwrap();
        let next = ApplicationKey::new([1; 32]).next_service_key(&read, Digest([2; 32]), Digest([3; 32]), &[5; 32]);
        assert_eq!(next.verifying_key(), known.verifying_key(), "a key in a file is the same key");
    }

    const NEXT_SEED: [u8; 32] = [
        0x56, 0xe8, 0x03, 0xd0, 0xdd, 0x0d, 0xc6, 0xea, 0x39, 0xa6, 0x6e, 0x22, 0x8c, 0x93, 0xc9, 0xe8, 0xf4, 0x68,
        0x76, 0x99, 0x2b, 0xd0, 0x26, 0x8c, 0x24, 0x78, 0x2e, 0x75, 0xe7, 0x25, 0xec, 0x48,
    ];

    #[test]
    fn check_values_differ_by_key_and_purpose() {
        let (application, admin) = (ApplicationKey::new([1; 32]), AdminKey::new([1; 32]));
        assert_ne!(application.check_value(), admin.check_value());
        assert_ne!(application.check_value(), ApplicationKey::new([2; 32]).check_value());
        assert_ne!(application.check_value().0, application.0);
    }
}
