//! `Debug` output of decrypted parts: sizes only, no content, seeds or names.

use synod_types::{ByteCount, redacted_debug};

use crate::content::{ActorRecord, AdminRecord, CallRecord, Content, RequestRecord, Speculated};
use crate::signed_request::{SignedMessage, SignedRequest};

redacted_debug! {
    Speculated { request, node }
    SignedMessage { body: ByteCount::of }
    SignedRequest { message }
    ActorRecord { kind }
    AdminRecord { write_set: ByteCount::of, detail: ByteCount::of }
    CallRecord { input: ByteCount::of, write_set: ByteCount::of_each, reply: ByteCount::of }
    Content { requests, setup: ByteCount::of_each, checkpoint }
    RequestRecord { adapter, actor, calls }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use synod_types::{ActorId, AdapterId, Digest, RequestId};

    use super::*;
    use crate::Opened;

    /// 32 bytes that the test searches for as text, as numbers and in hexadecimal.
    const MARKER: &str = "the-planted-marker-of-this-test!";

    #[test]
    fn debug_output_of_plaintext_parts_hides_content() {
        let content = || Bytes::from_static(MARKER.as_bytes());
        let marker = *MARKER.as_bytes().first_chunk::<32>().unwrap();
        let call =
            CallRecord { input: content(), write_set: Some(content()), claims: Some(Digest(marker)), reply: content() };
        let request = RequestRecord {
            adapter: AdapterId(0),
            actor: ActorRecord { id: ActorId(marker), kind: 1 },
            request_id: RequestId(*marker.first_chunk().unwrap()),
            calls: vec![call],
        };
        let opened = Opened {
            content: Some(Content {
                signed: Vec::new(),
                seed: marker,
                requests: vec![request],
                setup: Some(content()),
                checkpoint: None,
                speculated: Vec::new(),
                is_packed: false,
                is_salted: false,
            }),
            admin: Some(AdminRecord { write_set: content(), detail: content() }),
            leaves: Vec::new(),
        };
        let text = format!("{opened:?}");
        assert!(text.contains("<32 bytes>"));
        for found in [&MARKER[..8], "116, 104, 101", "746865"] {
            assert!(!text.contains(found), "{text}");
        }
    }
}
