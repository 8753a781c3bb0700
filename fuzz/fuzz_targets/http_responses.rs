//! Feeds arbitrary bytes to the decoder for the responses of sources and metadata services. The body must stay within its limit, and the
//! result must not depend on how the input is split.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_fuzz::seeds;

#[path = "../../crates/enclave/transport/src/http_response.rs"]
mod http_response;

use http_response::{HttpResponse, ResponseDecoder, ResponseError, ResponseLimits};

fn decode(bytes: &[u8], piece_size: usize, limits: ResponseLimits) -> Result<HttpResponse, ResponseError> {
    bytes.chunks(piece_size).try_fold(ResponseDecoder::new(limits).accepting_gzip(), ResponseDecoder::push)?.finish()
}

fuzz_target!(init: seeds::write(valid_inputs), |input: &[u8]| {
    let [piece_size, body_bytes_max, bytes @ ..] = input else { return };
    let limits = ResponseLimits { headers_max: 8, body_bytes_max: usize::from(*body_bytes_max) };
    let whole = decode(bytes, usize::MAX, limits);
    assert_eq!(decode(bytes, 1 + usize::from(*piece_size), limits), whole);
    if let Ok(response) = whole {
        assert!(response.body.len() <= limits.body_bytes_max);
        assert!(!response.is_gzip() || response.header("content-encoding").is_some());
    }
});

/// The first two bytes of each are the size of the pieces and the limit of the body.
fn valid_inputs() -> [&'static str; 3] {
    [
        "\x07\x40HTTP/1.1 200 OK\r\ncontent-length: 2\r\ncontent-encoding: gzip\r\n\r\n{}",
        "\x02\x40HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2;x=y\r\n{}\r\n0\r\ntrailer: 1\r\n\r\n",
        "\x00\x08HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 200 OK\r\nconnection: close\r\n\r\nuntil the end",
    ]
}
