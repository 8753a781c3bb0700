//! Lets the simulator seal each share once. Only builds with the feature `remembered-shares` contain it.
//!
//! Each node seals all shares again to check a block, also whenever it starts. That takes a sixth of a lifetime. Sealing is a pure
//! function, so the results stay the same.

use std::cell::RefCell;
use std::collections::BTreeMap;

use synod_crypto::sha256;
use synod_types::{Digest, Encoder};

thread_local! {
    static SEALED: RefCell<BTreeMap<Digest, Vec<u8>>> = const { RefCell::new(BTreeMap::new()) };
}

/// The result of `seal`, which must depend only on these `arguments`.
pub fn sealed(arguments: &[&[u8]], seal: impl FnOnce() -> Vec<u8>) -> Vec<u8> {
    let mut encoded = Encoder::default();
    arguments.iter().for_each(|argument| encoded.bytes(argument));
    SEALED.with_borrow_mut(|sealed| {
        if sealed.len() == REMEMBERED_SHARES_MAX {
            sealed.clear();
        }
        sealed.entry(sha256(&[&encoded.finish()])).or_insert_with(seal).clone()
    })
}

/// The most sealed shares that a simulator remembers: those of some ten lifetimes.
const REMEMBERED_SHARES_MAX: usize = 1 << 15;
