//! A committee with a dealt secret.

use std::collections::BTreeMap;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use synod_threshold::legacy::{Dealing, SealedShare, Share};
use synod_threshold::{Context, KeyAgreement, PrivateKey, PublicKey, Purpose, Secret};
use synod_types::{ActorId, Digest, Epoch};

pub const CONTEXT: Context = Context { scope: Digest([1; 32]), epoch: Epoch(3), purpose: Purpose::Application };

pub struct Committee {
    pub secret: Secret,
    pub dealing: Dealing,
    pub rng: ChaCha20Rng,
}

impl Committee {
    /// Deals a secret that depends on `seed`, to the holders 1 to `count`.
    pub fn new(seed: u8, threshold: usize, count: u8) -> Self {
        let mut rng = ChaCha20Rng::from_seed([seed; 32]);
        let secret = Secret::generate(&mut rng);
        let dealing = Dealing::new(&CONTEXT, &secret, threshold, &holders(count), &mut rng).unwrap();
        Self { secret, dealing, rng }
    }

    /// The share of holder `number`, in the clear.
    pub fn share(&self, number: u8) -> Share {
        self.dealing.open_own_share(&CONTEXT, actor(number), &key(number)).unwrap()
    }

    /// The share of holder `number`, encrypted to [`recipient`].
    pub fn sent_share(&mut self, number: u8) -> SealedShare {
        let share = self.share(number);
        self.dealing.seal(&CONTEXT, &share, recipient().public_key(), &mut self.rng)
    }
}

pub fn holders(count: u8) -> BTreeMap<ActorId, Vec<PublicKey>> {
    (1..=count).map(|number| (actor(number), vec![key(number).public_key().clone()])).collect()
}

pub fn actor(number: u8) -> ActorId {
    ActorId([number; 32])
}

pub fn key(number: u8) -> PrivateKey {
    PrivateKey::from_seed(&[number; 32])
}

pub fn recipient() -> PrivateKey {
    key(100)
}
