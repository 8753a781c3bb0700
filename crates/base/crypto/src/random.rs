//! The source of randomness.

use aws_lc_rs::rand;

/// `N` random bytes from AWS-LC's generator.
///
/// The deterministic core never calls this: it receives seeds and salts as input.
///
/// # Panics
/// If the system cannot provide randomness. No operation would be safe then.
pub fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    rand::fill(&mut bytes).expect("the system gives randomness");
    bytes
}
