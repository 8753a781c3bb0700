//! Choices that a seed determines.

use alloy_primitives::{B256, U256, keccak256};

/// A chain of hashes. Unlike a library's generator, it gives the same numbers after every update of dependencies.
pub struct Random(B256);

impl Random {
    pub fn new(seed: &str) -> Self {
        Self(keccak256(seed))
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 = keccak256(self.0);
        (U256::from_be_bytes(self.0.0) % U256::from(bound)).to()
    }

    pub fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize].clone()
    }
}
