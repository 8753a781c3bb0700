//! Selects a value in an arbitrary body of a source: JSON, XML or gzip. The value must fit into a report.
//!
//! Run: `cargo +nightly fuzz run source_bodies`.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_companion::sources::Selection;
use synod_types::limits::SOURCE_RESPONSE_BYTES_MAX;

fuzz_target!(|input: (bool, String, &[u8])| {
    let (is_gzip, pointer, body) = input;
    let selection = Selection { body: body.to_vec().into(), is_gzip, bytes_max: 1 << 20, pointer };
    if let Ok(value) = selection.value() {
        assert!(value.len() <= SOURCE_RESPONSE_BYTES_MAX);
    }
});
