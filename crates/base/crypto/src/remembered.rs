//! Lets the simulator skip the verification of signatures that its own thread has made. Only builds with the feature
//! `remembered-signatures` contain it.
//!
//! All simulated nodes share one thread, and each verifies what the others sign. That takes more than half of a run. The results
//! stay the same: any other signature, such as a forged or damaged one, is verified as usual.

use std::cell::RefCell;
use std::collections::BTreeSet;

use synod_types::Digest;

use crate::digest::sha256;

thread_local! {
    static MADE: RefCell<BTreeSet<Digest>> = const { RefCell::new(BTreeSet::new()) };
}

/// Notes that the private half of the point `key` has made this signature of `message`.
pub fn note(key: &[u8; 65], message: &[u8], signature: &[u8; 64]) {
    MADE.with_borrow_mut(|made| {
        if made.len() == SIGNATURES_MAX {
            made.clear();
        }
        made.insert(digest(key, message, signature));
    });
}

/// Whether [`note`] has got these arguments.
pub fn contains(key: &[u8; 65], message: &[u8], signature: &[u8; 64]) -> bool {
    MADE.with_borrow(|made| made.contains(&digest(key, message, signature)))
}

/// Only the last part varies in size, so no two inputs give the same bytes.
fn digest(key: &[u8; 65], message: &[u8], signature: &[u8; 64]) -> Digest {
    sha256(&[key, signature, message])
}

/// The most signatures that a simulator remembers: those of some ten runs.
const SIGNATURES_MAX: usize = 1 << 17;
