//! Random choices from a seed.

use std::cell::RefCell;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use synod_crypto::sha256;

/// A stream of random choices.
pub struct Dice(RefCell<ChaCha8Rng>);

impl Dice {
    /// The stream of `seed` for one purpose. Streams of different purposes are independent.
    pub fn new(seed: u64, purpose: &str) -> Self {
        let key = sha256(&[&seed.to_le_bytes(), purpose.as_bytes()]);
        Self(RefCell::new(ChaCha8Rng::from_seed(key.0)))
    }

    /// A number below `bound`, which must not be zero.
    pub fn below(&self, bound: usize) -> usize {
        (self.0.borrow_mut().next_u64() % bound as u64) as usize
    }

    /// One of `items`, which must not be empty.
    pub fn pick<T: Copy>(&self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    /// Up to `count` of the `items`, in random order.
    pub fn sample<T>(&self, mut items: Vec<T>, count: usize) -> Vec<T> {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last + 1));
        }
        items.truncate(count);
        items
    }
}
