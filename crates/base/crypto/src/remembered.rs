//! Lets the simulator skip the verification of signatures that its own thread has made. Only builds with the feature
//! `remembered-signatures` contain it.
//!
//! All simulated nodes share one thread, and each verifies what the others sign. That takes more than half of a run. The results
//! stay the same: any other signature, such as a forged or damaged one, is verified as usual.

use std::cell::RefCell;
use std::collections::BTreeSet;

use synod_types::Digest;

use crate::digest::sha256;
use crate::verify::{Signature, VerifyingKey};

thread_local! {
    static MADE: RefCell<BTreeSet<Digest>> = const { RefCell::new(BTreeSet::new()) };
}

/// Notes that the private half of `key` has made this signature of `message`.
pub fn note(key: &VerifyingKey, message: &[u8], signature: &Signature) {
    MADE.with_borrow_mut(|made| {
        if made.len() == SIGNATURES_MAX {
            made.clear();
        }
        made.insert(digest(key, message, signature));
    });
}

/// Whether [`note`] has got these arguments.
pub fn contains(key: &VerifyingKey, message: &[u8], signature: &Signature) -> bool {
    MADE.with_borrow(|made| made.contains(&digest(key, message, signature)))
}

/// Only the last part varies in size, so no two inputs give the same bytes.
fn digest(key: &VerifyingKey, message: &[u8], signature: &Signature) -> Digest {
    sha256(&[key.point(), &signature.0, message])
}

/// The most signatures that a simulator remembers: those of some ten runs.
const SIGNATURES_MAX: usize = 1 << 17;
