//! Feeds arbitrary bytes to the client's event stream parser: the result must not depend on how the input is split.

#![no_main]

use bytes::{Buf, BytesMut};
use libfuzzer_sys::fuzz_target;
use synod_fuzz::seeds;

#[expect(dead_code, reason = "only the head is read")]
#[path = "../../crates/client/client/src/response.rs"]
mod response;
#[path = "../../crates/client/client/src/governance/sse.rs"]
mod sse;

use response::read_head;
use sse::{Parser, ServerEvent};

/// The status, the events, and the reason why the stream was refused.
type Parsed = (Option<u16>, Vec<ServerEvent>, Result<(), &'static str>);

fn read<'b>(pieces: impl Iterator<Item = &'b [u8]>) -> Parsed {
    let (mut input, mut head, mut parser, mut result) = (BytesMut::new(), None, Parser::default(), Ok(()));
    for piece in pieces {
        input.extend_from_slice(piece);
        if head.is_none() {
            match read_head(&input) {
                Ok(found) => head = found.inspect(|head| input.advance(head.size)),
                Err(why) => result = Err(why),
            }
        }
        if head.is_some() && result.is_ok() {
            result = parser.push(&input.split());
        }
        if result.is_err() {
            break;
        }
    }
    (head.map(|head| head.status), parser.events.into(), result)
}

fuzz_target!(init: seeds::write(valid_inputs), |bytes: &[u8]| {
    let Some((&size, bytes)) = bytes.split_first() else { return };
    let whole = read(std::iter::once(bytes));
    let cut = read(bytes.chunks(1 + usize::from(size)));
    assert_eq!(whole, cut);
});

/// The first byte of each is the size of the pieces.
fn valid_inputs() -> [&'static str; 2] {
    [
        "\x07HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n\r\n: alive\n\nid: 2.14\nevent: ballot\ndata: {}\n\n",
        "\x02HTTP/1.1 403 Forbidden\r\ncontent-length: 2\r\n\r\n{}",
    ]
}
