//! Feeds arbitrary bytes to the decoder of the history that a joining node copies. Tables trust their offsets, so each accepted leaf is searched.
//!
//! Run: `cargo +nightly fuzz run history_copies`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_lsm::CopyPart;
use synod_types::{Decode, Encode};

fuzz_target!(|bytes: &[u8]| {
    let Ok(part) = CopyPart::from_bytes(bytes) else { return };
    assert_eq!(part.to_bytes(), bytes, "a part has one encoding");
    if let CopyPart::Leaf(leaf) = part {
        for place in 0..leaf.count() {
            assert_eq!(leaf.find(&leaf.key(place)), place);
            let _ = leaf.value(place);
        }
    }
});
