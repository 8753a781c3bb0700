//! One request and its response in HTTP/1.1 (RFC 9112).

use synod_node::method_name;
use synod_transport::{HttpResponse, ResponseDecoder, ResponseError, ResponseLimits};
use synod_types::Digest;
use synod_worker::Method;
use synod_worker::sources::{Failure, Question};
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use zeroize::Zeroizing;

/// The request for `question`, whose path was checked. A question chooses no header.
pub fn request(
    origin: &str,
    question: &Question,
    key: Digest,
    credential: Option<(&str, &[u8])>,
) -> Zeroizing<Vec<u8>> {
    let Question { method, path, body, .. } = question;
    let host = origin.trim_start_matches("https://");
    let mut head = format!(
        "{} {path} HTTP/1.1\r\nhost: {host}\r\nuser-agent: synod\r\naccept: application/json, */*;q=0.1\r\n\
         accept-encoding: identity\r\nconnection: close\r\nidempotency-key: \"{key}\"\r\n",
        method_name(*method),
        key = key.to_hex()
    );
    if matches!(method, Method::Post | Method::Put) {
        head += &format!("content-type: application/json\r\ncontent-length: {}\r\n", body.len());
    }
    let credential = credential.map(|(name, value)| [name.as_bytes(), b": ", value, b"\r\n"]).unwrap_or_default();
    Zeroizing::new([&[head.as_bytes()][..], &credential, &[b"\r\n", body]].concat().concat())
}

/// Reads status and body. A body without a length needs the end of TLS, so that the host cannot cut it short.
pub async fn response(stream: impl AsyncRead + Unpin, bytes_max: usize) -> Result<(u16, Vec<u8>), Failure> {
    let mut input = BufReader::new(stream);
    let limits = ResponseLimits { headers_max: RESPONSE_HEADERS_MAX, body_bytes_max: bytes_max };
    let mut decoder = ResponseDecoder::new(limits);
    while !decoder.is_complete() {
        // If the connection ends without TLS's `close_notify`, the read fails.
        let received = input.fill_buf().await.map_err(|_| Failure::Interrupted)?;
        if received.is_empty() {
            break;
        }
        let size = received.len();
        decoder = decoder.push(received).map_err(recorded_failure)?;
        input.consume(size);
    }
    let HttpResponse { status, body } = decoder.finish().map_err(recorded_failure)?;
    Ok((status, body))
}

/// The ledger's format has only these two causes.
const fn recorded_failure(error: ResponseError) -> Failure {
    match error {
        ResponseError::HeadTooLarge | ResponseError::BodyTooLarge => Failure::TooLarge,
        _ => Failure::Interrupted,
    }
}

/// The most headers of a source's response.
const RESPONSE_HEADERS_MAX: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;

    const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\r\n\r\n";

    #[tokio::test]
    async fn each_framing_is_read_within_the_limit() {
        let ok = |status, body: &str| Ok((status, body.as_bytes().to_vec()));
        let rows = [
            ("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nabc".into(), ok(200, "ab")),
            ("HTTP/1.1 103 Hints\r\n\r\nHTTP/1.0 201 Yes\n\nabcd".into(), ok(201, "abcd")),
            ("HTTP/1.1 500 No\r\n\r\na long page".into(), ok(500, "")),
            (format!("{CHUNKED}2\r\n12\r\n\r\n2\r\n34\r\n0\r\n"), Err(Failure::Interrupted)),
            ("HTTP/1.1 200 OK\r\ncontent-encoding: br\r\n\r\nab".into(), Err(Failure::Interrupted)),
            (format!("{CHUNKED}1;a=b\r\na\r\n3\r\nbcd\r\n0\r\ntrailer: 1\r\n\r\n"), ok(200, "abcd")),
            ("HTTP/1.1 302 Found\r\ncontent-length: 99\r\n\r\n".into(), ok(302, "")),
            ("HTTP/1.1 204 None\r\n\r\nabc".into(), ok(204, "")),
            ("HTTP/1.1 200 OK\r\n\r\nabcde".into(), Err(Failure::TooLarge)),
            ("HTTP/1.1 200 OK\r\ncontent-length: 18446744073709551615\r\n\r\n".into(), Err(Failure::TooLarge)),
            (format!("{CHUNKED}4\r\nabcd\r\n1\r\ne\r\n0\r\n\r\n"), Err(Failure::TooLarge)),
            ("HTTP/1.1 100 Continue\r\n\r\n".repeat(2_000), Err(Failure::TooLarge)),
            (format!("{CHUNKED}1\r\nab\r\n0\r\n\r\n"), Err(Failure::Interrupted)),
            ("HTTP/1.1 200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nab".into(), Err(Failure::Interrupted)),
            ("HTTP/1.1 200 OK\r\ntransfer-encoding: gzip\r\n\r\nab".into(), Err(Failure::Interrupted)),
            ("SSH-2.0\r\n\r\n".into(), Err(Failure::Interrupted)),
        ];
        for (text, expected) in rows {
            let text: String = text;
            assert_eq!(response(text.as_bytes(), 4).await, expected, "{text:.80}");
        }
    }

    #[tokio::test]
    async fn a_cut_response_is_no_response() {
        for text in [format!("{CHUNKED}2\r\n12\r\n0\r\n"), "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n12".into()] {
            assert_eq!(response(text.as_bytes(), 4).await, Ok((200, b"12".into())));
            for size in 0..text.len() {
                assert_eq!(response(&text.as_bytes()[..size], 4).await, Err(Failure::Interrupted), "{size}");
            }
        }
    }
}
