//! One request and its response in HTTP/1.1 (RFC 9112).

use std::io;

use httparse::Status;
use synod_node::method_name;
use synod_types::Digest;
use synod_worker::Method;
use synod_worker::sources::{Failure, Question};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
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
    // All heads share one limit.
    let mut heads = (&mut input).take(RESPONSE_HEAD_BYTES_MAX);
    let (status, framing) = loop {
        match parse_head(&read_head(&mut heads).await?).ok_or(Failure::Interrupted)? {
            (100..200, _) => {}
            last => break last,
        }
    };
    let mut body = Vec::new();
    match framing {
        // No answer has the body of an error, which may be a whole page.
        _ if status == 204 || status >= 300 => {}
        Framing::Length(size) => append(&mut input, size, &mut body, bytes_max).await?,
        Framing::Chunks => loop {
            let line = read_line(&mut input).await?;
            // The library takes a line without digits for the last chunk.
            let size = match httparse::parse_chunk_size(&line) {
                Ok(Status::Complete((_, size))) if line[0].is_ascii_hexdigit() => size,
                _ => return Err(Failure::Interrupted),
            };
            if size == 0 {
                break;
            }
            append(&mut input, size, &mut body, bytes_max).await?;
            if read_line(&mut input).await? != b"\r\n" {
                return Err(Failure::Interrupted);
            }
        },
        Framing::End => _ = input.take(bytes_max as u64 + 1).read_to_end(&mut body).await.map_err(interrupted)?,
    }
    if body.len() > bytes_max { Err(Failure::TooLarge) } else { Ok((status, body)) }
}

/// Where a body ends (section 6.3).
enum Framing {
    Length(u64),
    Chunks,
    End,
}

async fn read_head(input: &mut tokio::io::Take<impl AsyncBufRead + Unpin>) -> Result<Vec<u8>, Failure> {
    let mut head = Vec::new();
    while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") {
        if input.read_until(b'\n', &mut head).await.map_err(interrupted)? == 0 {
            return Err(if input.limit() == 0 { Failure::TooLarge } else { Failure::Interrupted });
        }
    }
    Ok(head)
}

fn parse_head(head: &[u8]) -> Option<(u16, Framing)> {
    let mut headers = [httparse::EMPTY_HEADER; RESPONSE_HEADERS_MAX];
    let mut response = httparse::Response::new(&mut headers);
    response.parse(head).ok().filter(Status::is_complete)?;
    let values = |name: &str| -> Vec<_> {
        response
            .headers
            .iter()
            .filter(|it| it.name.eq_ignore_ascii_case(name))
            .map(|it| it.value.trim_ascii())
            .collect()
    };
    let framing = match (&values("transfer-encoding")[..], &values("content-length")[..]) {
        ([], []) => Framing::End,
        ([coding], _) if coding.eq_ignore_ascii_case(b"chunked") => Framing::Chunks,
        ([], [size, rest @ ..]) if size.iter().all(u8::is_ascii_digit) && rest.iter().all(|other| other == size) => {
            Framing::Length(std::str::from_utf8(size).ok()?.parse().ok()?)
        }
        _ => return None,
    };
    let is_plain = values("content-encoding").iter().all(|coding| coding.eq_ignore_ascii_case(b"identity"));
    response.code.filter(|status| is_plain || *status >= 300).map(|status| (status, framing))
}

async fn read_line(input: &mut (impl AsyncBufRead + Unpin)) -> Result<Vec<u8>, Failure> {
    let mut line = Vec::new();
    input.take(CHUNK_LINE_BYTES_MAX).read_until(b'\n', &mut line).await.map_err(interrupted)?;
    Ok(line)
}

async fn append(
    input: &mut (impl AsyncRead + Unpin),
    size: u64,
    body: &mut Vec<u8>,
    bytes_max: usize,
) -> Result<(), Failure> {
    let start = body.len();
    let size = usize::try_from(size).ok().filter(|size| *size <= bytes_max - start).ok_or(Failure::TooLarge)?;
    body.resize(start + size, 0);
    input.read_exact(&mut body[start..]).await.map(drop).map_err(interrupted)
}

fn interrupted(_: io::Error) -> Failure {
    Failure::Interrupted
}

/// The most bytes in the heads of a source's response. Security policies and cookies take a few thousand.
const RESPONSE_HEAD_BYTES_MAX: u64 = 32 << 10;

/// The most headers of a source's response.
const RESPONSE_HEADERS_MAX: usize = 128;

/// The longest line with the size of a chunk and its extensions, in bytes.
const CHUNK_LINE_BYTES_MAX: u64 = 256;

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
