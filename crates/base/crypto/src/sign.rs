//! Private signing keys, with one type per purpose.
//!
//! The owner of a signing key may also have a [`DecryptionKey`]. The two are independent, but are created, stored and replaced
//! together. So a signing key carries it, and a key file has it as a second PEM block.

use std::fmt;
use std::marker::PhantomData;

use aws_lc_rs::agreement::{ECDH_P256, PrivateKey, UnparsedPublicKey, agree};
use aws_lc_rs::encoding::{AsBigEndian, EcPrivateKeyBin};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use synod_types::Digest;
use zeroize::Zeroizing;

use crate::digest::{HmacKey, derive, sha256};
use crate::kem::{DecryptionKey, EncryptionKey};
use crate::labels;
use crate::remembered;
use crate::verify::{Signature, VerifyingKey, labelled};

/// The purpose of a signing key.
pub trait Purpose: Clone + 'static {
    /// The name of the purpose, for `Debug` output and key derivation.
    const NAME: &'static str;
}

/// Signs receipts and issues node certificates. Clients pin it.
#[derive(Clone, Copy, Debug)]
pub enum Service {}

/// Signs block headers and TLS handshakes of one node.
#[derive(Clone, Copy, Debug)]
pub enum Node {}

/// Signs the requests and TLS handshakes of one actor.
#[derive(Clone, Copy, Debug)]
pub enum Actor {}

/// Stands in for the secret of a processor on the software platform.
#[derive(Clone, Copy, Debug)]
pub enum Platform {}

impl Purpose for Platform {
    const NAME: &'static str = "platform";
}

impl Purpose for Service {
    const NAME: &'static str = "service";
}

impl Purpose for Node {
    const NAME: &'static str = "node";
}

impl Purpose for Actor {
    const NAME: &'static str = "actor";
}

/// The key of the service's identity.
pub type ServiceKey = SigningKey<Service>;
/// The key of one node.
pub type NodeKey = SigningKey<Node>;
/// The key of a software platform.
pub type PlatformKey = SigningKey<Platform>;
/// The key of one actor.
pub type ActorKey = SigningKey<Actor>;

/// A private key on P-256. AWS-LC stores it, and clears its memory when it is dropped.
#[derive(Clone)]
pub struct SigningKey<P> {
    pair: EcdsaKeyPair,
    public: VerifyingKey,
    decryption: Option<DecryptionKey>,
    purpose: PhantomData<fn() -> P>,
}

impl<P: Purpose> SigningKey<P> {
    /// Generates a random key.
    pub fn generate() -> Self {
        Self::of_pair(EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).expect("the system gives randomness"))
    }

    /// Derives the key from `seed` and the purpose. It is only as secret as the seed. For keys that several nodes
    /// derive independently (see [`crate::ApplicationKey::next_service_key`]), simulations and tests.
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        // Skip candidates that are zero or not below the group order: one in 2^32.
        (0u8..=u8::MAX)
            .find_map(|counter| {
                let context: [&[u8]; 2] = [&[counter], P::NAME.as_bytes()];
                let scalar = Zeroizing::new(derive(seed, labels::SIGNING_SEED, &context));
                Self::from_scalar(&scalar).ok()
            })
            .expect("256 candidates do not all miss the group's order")
    }

    /// The key with this private scalar, big-endian.
    ///
    /// # Errors
    /// If it is zero, or not below the group's order.
    pub fn from_scalar(scalar: &[u8; 32]) -> Result<Self, KeyRefused> {
        // RFC 5915's ECPrivateKey, without the public key, which AWS-LC computes.
        let mut der = Zeroizing::new(vec![0x30, 0x31, 0x02, 0x01, 0x01, 0x04, 0x20]);
        der.extend_from_slice(scalar);
        der.extend_from_slice(&[0xa0, 0x0a, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07]);
        remembered::pure("parse a scalar", &[P::NAME.as_bytes(), scalar], || Self::from_der(&der))
    }

    fn of_pair(pair: EcdsaKeyPair) -> Self {
        let public = VerifyingKey::from_point(pair.public_key().as_ref()).expect("a key pair's point is on the curve");
        Self { pair, public, decryption: None, purpose: PhantomData }
    }

    /// Generates a random key with a random decryption key.
    pub fn generate_hybrid() -> Self {
        Self::generate().with_decryption_key(Some(DecryptionKey::generate()))
    }

    /// This key with another decryption key, or without one.
    #[must_use]
    pub fn with_decryption_key(self, decryption: Option<DecryptionKey>) -> Self {
        Self { decryption, ..self }
    }

    /// The decryption key of this key's owner, if it has one.
    pub const fn decryption_key(&self) -> Option<&DecryptionKey> {
        self.decryption.as_ref()
    }

    /// The public half of [`Self::decryption_key`].
    pub fn encryption_key(&self) -> Option<&EncryptionKey> {
        self.decryption.as_ref().map(DecryptionKey::encryption_key)
    }

    /// Parses a DER private key in PKCS #8 format.
    ///
    /// # Errors
    /// If `der` is not a P-256 key in this format.
    pub fn from_pkcs8_der(der: &[u8]) -> Result<Self, KeyRefused> {
        EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, der)
            .map(Self::of_pair)
            .map_err(|_| KeyRefused { purpose: P::NAME })
    }

    /// Parses a DER private key in the format of PKCS #8 or SEC 1.
    ///
    /// # Errors
    /// If `der` is not a P-256 key in one of these formats.
    pub fn from_der(der: &[u8]) -> Result<Self, KeyRefused> {
        EcdsaKeyPair::from_private_key_der(&ECDSA_P256_SHA256_FIXED_SIGNING, der)
            .map(Self::of_pair)
            .map_err(|_| KeyRefused { purpose: P::NAME })
    }

    /// Encodes the private key as PKCS #8 DER. The caller must protect it.
    pub fn expose_pkcs8_der(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(self.pair.to_pkcs8v1().expect("a key of ours can be written").as_ref().to_vec())
    }

    /// The private scalar, big-endian. The caller must protect it.
    pub fn expose_scalar(&self) -> Zeroizing<[u8; 32]> {
        let scalar = AsBigEndian::<EcPrivateKeyBin<'_>>::as_be_bytes(&self.pair.private_key());
        let scalar = scalar.expect("a key of ours can be written");
        Zeroizing::new(scalar.as_ref().try_into().expect("a scalar of P-256 has 32 bytes"))
    }

    /// The public key.
    pub const fn verifying_key(&self) -> &VerifyingKey {
        &self.public
    }

    /// Signs `message` without a label. For formats with their own domain separation: COSE, X.509, TLS.
    pub fn sign(&self, message: &[u8]) -> Signature {
        // AWS-LC generates the nonce itself and ignores this generator.
        let signature = self.pair.sign(&SystemRandom::new(), message).expect("signing with a checked key succeeds");
        let signature = Signature(signature.as_ref().try_into().expect("a fixed-size signature has 64 bytes"));
        #[cfg(feature = "remembered-signatures")]
        self.public.remember(message, &signature);
        signature
    }

    /// Signs `message` with one of the [`crate::labels`] as a prefix.
    pub fn sign_labelled(&self, label: &'static str, message: &[u8]) -> Signature {
        self.sign(&labelled(label, message))
    }
}

impl NodeKey {
    /// The key that this node shares with `peer` in `network`, and with no third node.
    pub fn relay_key(&self, peer: &VerifyingKey, network: Digest) -> HmacKey {
        let own =
            PrivateKey::from_private_key(&ECDH_P256, &*self.expose_scalar()).expect("the scalar is that of a key");
        let key = |shared: &[u8]| {
            // Hashing makes the coordinate uniform.
            let uniform = Zeroizing::new(sha256(&[shared]).0);
            Ok(HmacKey::new(&*Zeroizing::new(derive(&*uniform, labels::RELAY_KEY, &[&network.0]))))
        };
        agree(&own, UnparsedPublicKey::new(&ECDH_P256, peer.point()), (), key).expect("a verifying key is on the curve")
    }
}

impl<P: Purpose> fmt::Debug for SigningKey<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SigningKey({}, {:?}, <redacted>)", P::NAME, self.public)
    }
}

/// The input is not a private key on P-256.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{purpose} key is not a P-256 private key in PKCS #8")]
pub struct KeyRefused {
    /// The intended purpose of the key.
    pub purpose: &'static str,
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_types::{Decode, Encode};

    #[test]
    fn signatures_are_bound_to_key_message_and_label() {
        let (key, other) = (NodeKey::generate(), NodeKey::generate());
        let signature = key.sign_labelled(labels::SIGN_HEADER, b"message");
        let public = key.verifying_key();
        assert!(public.verify_labelled(labels::SIGN_HEADER, b"message", &signature).is_ok());
        assert!(public.verify_labelled(labels::SIGN_HEADER, b"massage", &signature).is_err());
        assert!(public.verify_labelled("another label v1", b"message", &signature).is_err());
        assert!(public.verify(b"message", &signature).is_err());
        assert!(other.verifying_key().verify_labelled(labels::SIGN_HEADER, b"message", &signature).is_err());
        for at in 0..64 {
            let mut flipped = signature;
            flipped.0[at] ^= 1;
            assert!(public.verify_labelled(labels::SIGN_HEADER, b"message", &flipped).is_err());
        }
    }

    #[test]
    fn a_relay_key_belongs_to_two_nodes_and_one_network() {
        let [a, b, c] = [1, 2, 3].map(|seed| NodeKey::from_seed(&[seed; 32]));
        let key = |own: &NodeKey, peer: &NodeKey, network| own.relay_key(peer.verifying_key(), Digest([network; 32]));
        let tag = key(&a, &b, 1).tag(b"message");
        assert!(key(&b, &a, 1).is_tag(b"message", &tag));
        assert!(!key(&b, &a, 1).is_tag(b"massage", &tag));
        assert!(!key(&b, &a, 2).is_tag(b"message", &tag));
        assert!(!key(&c, &a, 1).is_tag(b"message", &tag));
    }

    #[test]
    fn private_keys_survive_a_pem_round_trip() {
        let key = ServiceKey::generate();
        let text = key.expose_pem();
        assert_eq!(ServiceKey::from_pem(&text).unwrap().verifying_key(), key.verifying_key());
        for bad in ["", "x", &text.replace("PRIVATE", "EC PRIVATE"), &key.verifying_key().to_spki_pem()] {
            assert!(ServiceKey::from_pem(bad).is_err());
        }
        let der = key.expose_pkcs8_der();
        for end in 0..der.len() {
            assert!(ServiceKey::from_pkcs8_der(&der[..end]).is_err());
        }
    }

    #[test]
    fn a_key_file_keeps_its_own_decryption_key() {
        let [key, other] = [NodeKey::generate_hybrid(), NodeKey::generate_hybrid()];
        assert_eq!(NodeKey::from_pem(&key.expose_pem()).unwrap().encryption_key(), Some(key.encryption_key().unwrap()));

        let signing = key.clone().with_decryption_key(None).expose_pem();
        assert_eq!(NodeKey::from_pem(&signing).unwrap().encryption_key(), None);
        let own = key.expose_decryption_block();
        for block in [&other.expose_decryption_block(), &own[..own.len() / 2]] {
            assert!(NodeKey::from_pem(&format!("{}{block}", *signing)).is_err());
        }
    }

    #[test]
    fn seeds_derive_one_key_per_purpose() {
        let key = NodeKey::from_seed(&[7; 32]);
        assert_eq!(key.verifying_key(), NodeKey::from_seed(&[7; 32]).verifying_key());
        assert_ne!(key.verifying_key(), NodeKey::from_seed(&[8; 32]).verifying_key());
        assert_ne!(key.verifying_key(), ServiceKey::from_seed(&[7; 32]).verifying_key());
        let signature = key.sign(b"m");
        assert!(key.verifying_key().verify(b"m", &signature).is_ok());
    }

    #[test]
    fn public_keys_must_be_on_the_curve() {
        let key = ActorKey::generate();
        let public = key.verifying_key();
        assert_eq!(VerifyingKey::from_spki_der(&public.to_spki_der()).as_ref(), Ok(public));
        assert_eq!(VerifyingKey::from_bytes(&public.to_bytes()).as_ref(), Ok(public));
        let mut off = *public.point();
        off[64] ^= 1;
        assert!(VerifyingKey::from_point(&off).is_err());
        assert!(VerifyingKey::from_point(&[0; 65]).is_err());
        for end in 0..65 {
            assert!(VerifyingKey::from_bytes(&public.point()[..end]).is_err());
        }
        let der = public.to_spki_der();
        for at in 0..26 {
            let mut changed = der.clone();
            changed[at] ^= 1;
            assert!(VerifyingKey::from_spki_der(&changed).is_err());
        }
    }

    #[test]
    fn private_keys_are_never_printed() {
        let key = ServiceKey::generate();
        assert_eq!(format!("{key:?}"), format!("SigningKey(service, {:?}, <redacted>)", key.verifying_key()));
    }
}
