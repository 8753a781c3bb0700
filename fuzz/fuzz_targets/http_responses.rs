//! Feeds arbitrary bytes to the decoder for the responses of sources and metadata services. The body must stay within its limit, and the
//! result must not depend on how the input is split.
//!
//! Run: `cargo +nightly fuzz run http_responses`.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../crates/enclave/transport/src/http_response.rs"]
mod http_response;

use http_response::{HttpResponse, ResponseDecoder, ResponseError, ResponseLimits};

fn decode(bytes: &[u8], piece_size: usize, limits: ResponseLimits) -> Result<HttpResponse, ResponseError> {
    bytes.chunks(piece_size).try_fold(ResponseDecoder::new(limits).accepting_gzip(), ResponseDecoder::push)?.finish()
}

fuzz_target!(|input: &[u8]| {
    let [piece_size, body_bytes_max, bytes @ ..] = input else { return };
    let limits = ResponseLimits { headers_max: 8, body_bytes_max: usize::from(*body_bytes_max) };
    let whole = decode(bytes, usize::MAX, limits);
    assert_eq!(decode(bytes, 1 + usize::from(*piece_size), limits), whole);
    if let Ok(response) = whole {
        assert!(response.body.len() <= limits.body_bytes_max);
        assert!(!response.is_gzip() || response.header("content-encoding").is_some());
    }
});
