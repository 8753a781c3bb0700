//! The content of the sealed parts.
//!
//! ```text
//! application part   format u8, seed 32 B, requests, setup (bytes or none); in format 2 also a checkpoint
//! request            adapter u8, actor 32 B, actor's kind u8, request id 16 B, calls
//! call               input, write set (or none), claims (32 B or none), reply
//! administrative     format u8, write set, detail
//! ```

use bytes::Bytes;
use synod_types::codec::DecodeReason;
use synod_types::codec::field::{FieldCodec, List, Optional, SharedBlob};
use synod_types::{
    ActorId, AdapterId, Decode, DecodeError, Decoder, Digest, Encode, Encoder, LogIndex, RequestId, encode_fields,
    limits,
};

use crate::claims::governance_claims;
use crate::header::BlockKind;
use crate::leaf::Leaf;

/// The application part: enough to apply the block, to answer retries, and to execute it again.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Content {
    /// The random seed of the block's calls.
    pub seed: [u8; 32],
    /// The requests in execution order.
    pub requests: Vec<RequestRecord>,
    /// The adapters' writes at genesis; only in the genesis block.
    pub setup: Option<Bytes>,
    /// What the leader announces about an earlier state.
    pub checkpoint: Option<Checkpoint>,
}

/// The state of a node after an entry of the log. All nodes compute the same digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The entry.
    pub index: LogIndex,
    /// What the digest covers. Only digests with the same format can be compared.
    pub format: u8,
    /// The digest of the state.
    pub digest: Digest,
    /// The size of a snapshot of the state, in bytes.
    pub size: u64,
}

/// One request.
#[derive(Clone, PartialEq, Eq)]
pub struct RequestRecord {
    /// The adapter that executed it.
    pub adapter: AdapterId,
    /// The actor.
    pub actor: ActorRecord,
    /// The request id that the actor chose.
    pub request_id: RequestId,
    /// The calls in order. Each call with a write set is one transaction.
    pub calls: Vec<CallRecord>,
}

/// An actor's entry in governance when its request was ordered.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct ActorRecord {
    /// The actor's id.
    pub id: ActorId,
    /// The actor's role, as numbered in the governance tables.
    pub kind: u8,
}

/// A call and its result.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct CallRecord {
    /// The input.
    pub input: Bytes,
    /// The canonical write set; `None` if the call wrote nothing and is no transaction.
    pub write_set: Option<Bytes>,
    /// The claims in the receipt: [`crate::adapter_claims`], if the adapter gave a digest.
    pub claims: Option<Digest>,
    /// The answer.
    pub reply: Bytes,
}

/// The administrative part.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct AdminRecord {
    /// The canonical write set on the governance tables.
    pub write_set: Bytes,
    /// The request, in governance's own format.
    pub detail: Bytes,
}

const CONTENT_FORMAT: u8 = 1;

/// The format of blocks with a checkpoint.
const CHECKPOINT_FORMAT: u8 = 2;

impl Content {
    /// The calls that wrote, in order: the transactions of an application block.
    pub fn writing_calls(&self) -> impl Iterator<Item = &CallRecord> {
        self.requests.iter().flat_map(|request| &request.calls).filter(|call| call.write_set.is_some())
    }
}

impl Decode for Content {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let at = input.reading("application part").clone();
        let has_checkpoint = match u8::decode(input)? {
            CONTENT_FORMAT => false,
            CHECKPOINT_FORMAT => true,
            _ => return Err(at.error(DecodeReason::ValueNotAllowed)),
        };
        let seed = input.array()?;
        let requests = input.reading("requests of a block").list(limits::BLOCK_TRANSACTIONS_MAX)?;
        let setup = Optional(BYTES).decode(input)?;
        let checkpoint = has_checkpoint.then(|| Checkpoint::decode(input.reading("checkpoint"))).transpose()?;
        Ok(Self { seed, requests, setup, checkpoint })
    }
}

impl Encode for Content {
    fn encode(&self, out: &mut Encoder) {
        let format = if self.checkpoint.is_some() { CHECKPOINT_FORMAT } else { CONTENT_FORMAT };
        format.encode(out);
        out.raw(&self.seed);
        out.list(&self.requests);
        self.setup.encode(out);
        if let Some(checkpoint) = &self.checkpoint {
            checkpoint.encode(out);
        }
    }
}

encode_fields! {
    ActorRecord { id, kind }
    Checkpoint { index, format, digest, size }
}

encode_fields! {
    RequestRecord { adapter, actor, request_id, calls as "calls of a request": List(limits::REQUEST_CALLS_MAX) }
    CallRecord {
        input as "input of a call": BYTES,
        write_set as "write set of a call": Optional(BYTES),
        claims as "claims of a call",
        reply as "reply of a call": BYTES,
    }
    #[format(CONTENT_FORMAT)]
    AdminRecord as "administrative part" { write_set: BYTES, detail: BYTES }
}

/// The leaves of a block's transactions. Governance transactions claim the block's public part, `public`.
pub fn leaves(kind: BlockKind, content: Option<&Content>, admin: Option<&AdminRecord>, public: &[u8]) -> Vec<Leaf> {
    let admin = admin.map(|record| &record.write_set[..]);
    match kind {
        BlockKind::ViewStart | BlockKind::EpochStart => Vec::new(),
        BlockKind::Application => content
            .into_iter()
            .flat_map(Content::writing_calls)
            .map(|call| Leaf::new(call.write_set.as_deref(), None, call.claims))
            .collect(),
        BlockKind::Genesis => {
            let setup = content.and_then(|content| content.setup.as_deref());
            let writes = setup.is_some() || admin.is_some();
            writes.then(|| Leaf::new(setup, admin, None)).into_iter().collect()
        }
        BlockKind::Governance | BlockKind::Recovery => {
            let claims = governance_claims(public);
            admin.map(|writes| Leaf::new(None, Some(writes), Some(claims))).into_iter().collect()
        }
    }
}

/// The codec of byte strings, which share the memory of the decrypted part.
const BYTES: SharedBlob = SharedBlob(limits::BLOCK_BYTES_MAX);

#[cfg(test)]
mod tests {
    use super::*;

    fn content() -> Content {
        let call = CallRecord {
            input: Bytes::from_static(b"in"),
            write_set: Some(Bytes::from_static(b"ws")),
            claims: Some(Digest([0xcc; 32])),
            reply: Bytes::from_static(b"re"),
        };
        let request = RequestRecord {
            adapter: AdapterId(2),
            actor: ActorRecord { id: ActorId([0xaa; 32]), kind: 1 },
            request_id: RequestId([0xbb; 16]),
            calls: vec![call, CallRecord::default()],
        };
        Content { seed: [0x5e; 32], requests: vec![request], ..Content::default() }
    }

    const CHECKPOINT: Checkpoint = Checkpoint { index: LogIndex(7), format: 8, digest: Digest([0xdd; 32]), size: 9 };

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn part_encodings_are_stable() {
        let expected = [
            "01",
            &"5e".repeat(32),
            "01000000",
            "02",
            &"aa".repeat(32),
            "01",
            &"bb".repeat(16),
            "02000000",
            "02000000696e",
            "01020000007773",
            &format!("01{}", "cc".repeat(32)),
            "020000007265",
            "00000000",
            "00",
            "00",
            "00000000",
            "00",
        ];
        assert_eq!(hex(&content().to_bytes()), expected.concat());
        let with_checkpoint =
            [&["02"], &expected[1..], &["0700000000000000", "08", &"dd".repeat(32), "0900000000000000"]];
        assert_eq!(
            hex(&Content { checkpoint: Some(CHECKPOINT), ..content() }.to_bytes()),
            with_checkpoint.concat().concat()
        );
        let admin = AdminRecord { write_set: Bytes::from_static(b"ws"), detail: Bytes::from_static(b"d") };
        assert_eq!(hex(&admin.to_bytes()), "01020000007773".to_owned() + "0100000064");
    }

    #[test]
    fn parts_read_back_and_every_truncation_is_refused() {
        let setup = Content { setup: Some(Bytes::from_static(b"setup")), ..Content::default() };
        for content in [content(), setup, Content { checkpoint: Some(CHECKPOINT), ..content() }] {
            let bytes = Bytes::from(content.to_bytes());
            assert_eq!(Content::from_shared(&bytes), Ok(content));
            for end in 0..bytes.len() {
                assert!(Content::from_shared(&bytes.slice(..end)).is_err(), "cut at {end}");
            }
        }
        let admin = AdminRecord { write_set: Bytes::from_static(b"ws"), detail: Bytes::from_static(b"d") };
        let bytes = Bytes::from(admin.to_bytes());
        assert_eq!(AdminRecord::from_shared(&bytes), Ok(admin));
        for end in 0..bytes.len() {
            assert!(AdminRecord::from_shared(&bytes.slice(..end)).is_err(), "cut at {end}");
        }
    }

    #[test]
    fn unknown_formats_and_trailing_bytes_are_refused() {
        let whole = content().to_bytes();
        let mut other = whole.clone();
        other[0] = 3;
        assert_eq!(
            Content::from_shared(&Bytes::from(other)).map_err(|refused| refused.to_string()),
            Err("value not allowed at byte 0 while reading application part".into())
        );
        assert!(Content::from_shared(&Bytes::from([&whole[..], &[0]].concat())).is_err());
    }

    #[test]
    fn only_calls_that_wrote_have_leaves() {
        let count = |kind, content, admin| leaves(kind, content, admin, b"public").len();
        let (content, admin) = (content(), AdminRecord::default());
        assert_eq!(count(BlockKind::Application, Some(&content), None), 1);
        assert_eq!(count(BlockKind::Genesis, Some(&content), Some(&admin)), 1);
        assert_eq!(count(BlockKind::Genesis, None, None), 0);
        assert_eq!(count(BlockKind::Governance, None, Some(&admin)), 1);
        assert_eq!(count(BlockKind::ViewStart, Some(&content), Some(&admin)), 0);
    }
}
