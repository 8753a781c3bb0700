//! Selects a value in an arbitrary body of a source: JSON, XML or gzip. The value must fit into a report.
//!
//! The pieces of an input are the pointer and the body.

#![no_main]

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use libfuzzer_sys::fuzz_target;
use synod_companion::sources::{Selection, gunzip};
use synod_fuzz::seeds;
use synod_types::limits::SOURCE_RESPONSE_BYTES_MAX;

fuzz_target!(init: seeds::write(valid_inputs), |input: &[u8]| {
    let [pointer, body] = seeds::split(input)[..] else { return };
    for body in [Ok(body.to_vec().into()), gunzip(body, 1 << 20)].into_iter().flatten() {
        let pointer = String::from_utf8_lossy(pointer).into_owned();
        let selection = Selection { body, pointer };
        if let Ok(value) = selection.value() {
            assert!(value.len() <= SOURCE_RESPONSE_BYTES_MAX);
        }
    }
});

fn valid_inputs() -> [Vec<u8>; 3] {
    let json = br#"{"rates": [{"a/b": 1.5e3}, {"name": "caf\u00e9"}]}"#;
    let xml = br#"<?xml version="1.0"?><r xmlns:n="u"><n:c id="USD">1 &amp; <![CDATA[2]]></n:c><!-- c --><c/></r>"#;
    let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
    let packed = gzip.write_all(json).and_then(|()| gzip.finish()).expect("a vector takes all bytes");
    [
        seeds::join([&b"/rates/-1/name"[..], json]),
        seeds::join([&b"//c[@id='USD']"[..], xml]),
        seeds::join([&b"/rates/0/a~1b"[..], &packed]),
    ]
}
