//! The secret that is split.

use std::fmt;

use p256::Scalar;
use p256::elliptic_curve::PrimeField;
use rand_chacha::rand_core::CryptoRng;
use synod_crypto::NetworkKeys;
use zeroize::Zeroizing;

/// A secret that can be split: a uniformly random scalar of P-256.
///
/// The public record of its shares would confirm a guess.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub(crate) Zeroizing<Scalar>);

impl Secret {
    /// Generates a random secret.
    pub fn generate(rng: &mut impl CryptoRng) -> Self {
        Self(Zeroizing::new(random_scalar(rng)))
    }

    /// The secret with these bytes, big-endian. `None` if they are zero, or not below the group's order.
    pub fn from_bytes(bytes: &[u8; 32]) -> Option<Self> {
        scalar(bytes).map(|scalar| Self(Zeroizing::new(scalar)))
    }

    /// Returns the secret bytes, big-endian. The caller must protect them.
    pub fn expose_secret(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.0.to_bytes().into())
    }
}

/// The three keys that are split in each epoch. The third is the nodes' key, or without hybrid keys the service key.
pub fn secrets_of(NetworkKeys { service, session }: &NetworkKeys) -> [Secret; 3] {
    let service = service.expose_scalar();
    let third = session.nodes.as_ref().map_or(&*service, |key| key.expose_secret());
    let keys = [session.application.expose_secret(), session.admin.expose_secret(), third];
    keys.map(|key| Secret::from_bytes(key).expect("keys are generated as scalars of P-256"))
}

/// A random scalar. One candidate in 2^32 is not below the group's order.
pub fn random_scalar(rng: &mut impl CryptoRng) -> Scalar {
    let mut bytes = Zeroizing::new([0; 32]);
    loop {
        rng.fill_bytes(&mut *bytes);
        if let Some(scalar) = scalar(&bytes) {
            return scalar;
        }
    }
}

fn scalar(bytes: &[u8; 32]) -> Option<Scalar> {
    let scalar: Option<Scalar> = Scalar::from_repr((*bytes).into()).into();
    scalar.filter(|scalar| *scalar != Scalar::ZERO)
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(<redacted>)")
    }
}
