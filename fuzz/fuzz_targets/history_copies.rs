//! Feeds arbitrary bytes to the decoder of the history that a joining node copies. Tables trust their offsets, so each accepted leaf is searched.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_fuzz::seeds;
use synod_kv::{Table, TableBuilder};
use synod_lsm::CopyPart;
use synod_types::{Decode, Encode, Seqno};

fuzz_target!(init: seeds::write(valid_inputs), |bytes: &[u8]| {
    let Ok(part) = CopyPart::from_bytes(bytes) else { return };
    assert_eq!(part.to_bytes(), bytes, "a part has one encoding");
    if let CopyPart::Leaf(leaf) = part {
        for place in 0..leaf.count() {
            assert_eq!(leaf.find(&leaf.key(place)), place);
            let _ = leaf.value(place);
        }
    }
});

fn valid_inputs() -> [Vec<u8>; 2] {
    let mut builder = TableBuilder::default();
    for (key, value) in [("log._a", "first"), ("log._b", ""), ("log._bc", "third")] {
        builder.add(key.as_bytes(), value.as_bytes());
    }
    let (_, table) = builder.finish();
    [CopyPart::Leaf(Table::new(table)).to_bytes(), CopyPart::FileEnd { level: 1, upto: Seqno(7) }.to_bytes()]
}
