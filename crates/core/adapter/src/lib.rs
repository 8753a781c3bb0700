//! Write and test an *adapter*: a ledger protocol for Synod.
//!
//! An adapter implements two traits, and an [`AdapterKit`] gives them a name. Only these methods are required:
//!
//! | method | runs | task |
//! |---|---|---|
//! | [`Frontend::plan`] | on the client's node | turns a request into a reply, a read, or calls |
//! | [`Frontend::read`] | on the client's node | answers a read from the committed [`State`] |
//! | [`Adapter::execute`] | on the leader, in order | executes a call, and writes to [`Map`]s |
//! | [`Adapter::genesis`], [`Adapter::configure`] | at the founding, and after a vote | apply the settings that members have chosen |
//!
//! Also implement [`Adapter::is_repeatable`], so that other nodes can check the leader. Test the adapter with a
//! [`TestNetwork`](testing::TestNetwork), and then pass its kit to `synod::main`. The manual's page "Write an adapter" has the rules.
//!
//! # Example
//!
//! Each actor keeps one note, which no other actor can read.
//!
//! ```
//! use std::sync::Arc;
//!
//! use synod_adapter::testing::{TestNetwork, participant};
//! use synod_adapter::{
//!     ActorFacts, ActorId, Adapter, AdapterKit, Bytes, CallContext, ContentType, Frontend, Map, Method, Plan, Reply,
//!     Request, SetupError, State, Then, Tx, Value,
//! };
//!
//! // The name of a map begins with that of its adapter.
//! static NOTES: Map<ActorId, Value> = Map::from_static("notes.by_actor");
//!
//! struct Notes;
//!
//! impl Frontend for Notes {
//!     fn plan(&self, _actor: &ActorFacts, request: &Request<'_>) -> Plan {
//!         match request.method {
//!             Method::Get => Plan::Read(Bytes::new()),
//!             Method::Put => Plan::Execute { calls: vec![Bytes::copy_from_slice(request.body)], then: Then::Reply },
//!             _ => Plan::Answer(Reply::text(405, "use GET or PUT")),
//!         }
//!     }
//!
//!     fn read(&self, state: &State, actor: &ActorFacts, _query: &[u8]) -> Reply {
//!         match NOTES.get(state, &actor.id) {
//!             Ok(Some(note)) => Reply::new(200, ContentType::Binary, note.to_bytes()),
//!             Ok(None) => Reply::text(404, "you have no note"),
//!             Err(_) => Reply::text(500, "your note is unreadable"),
//!         }
//!     }
//! }
//!
//! impl Adapter for Notes {
//!     fn genesis(&mut self, _tx: &mut Tx<'_>, _settings: &[u8]) -> Result<(), SetupError> {
//!         Ok(())
//!     }
//!
//!     fn configure(&mut self, _tx: &mut Tx<'_>, _old: &[u8], _new: &[u8]) -> Result<(), SetupError> {
//!         Ok(())
//!     }
//!
//!     fn execute(&mut self, tx: &mut Tx<'_>, context: &CallContext<'_>, input: &[u8]) -> Reply {
//!         if input.len() > 1_000 {
//!             return Reply::text(413, "a note has at most 1,000 bytes");
//!         }
//!         NOTES.put(tx, &context.actor.id, &Value::new(input));
//!         Reply::text(200, "").with_writes().private()
//!     }
//!
//!     fn is_repeatable(&self, _input: &[u8]) -> bool {
//!         true
//!     }
//! }
//!
//! let kit = AdapterKit { name: "notes", adapter: || Box::new(Notes), frontend: Arc::new(Notes) };
//! let mut network = TestNetwork::new(kit, "")?;
//! let alice = participant("alice");
//!
//! let mut without_note = network.fork();
//! network.request(alice, Method::Put, "", "buy at 40");
//! assert_eq!(network.get(alice, "").body, "buy at 40");
//!
//! // To Bob, the hidden note looks like an absent one.
//! let bob = participant("bob");
//! assert_eq!(network.get(bob, ""), without_note.get(bob, ""));
//! # Ok::<(), SetupError>(())
//! ```

pub mod testing;

pub use bytes::Bytes;
pub use synod_crypto::sha256;
pub use synod_kv::{AppendOnly, Entries, EntryRefused, HistoryError, Lookup, Map, MapName, State, Tx, Value};
pub use synod_types::{ActorId, Digest, Seqno, Time, View};
pub use synod_worker::{
    ActorFacts, ActorKind, ActorNames, Adapter, AdapterKit, BlockEnv, CallContext, ContentType, Due, Frontend, Group,
    Method, Plan, Readers, Reply, Request, SetupError, Then, may_read,
};

/// The binary encoding of calls, and of the keys and values in a [`Map`].
pub mod codec {
    pub use synod_kv::{FixedKey, KeyBuffer, KeyCodec};
    pub use synod_types::codec::DecodeReason;
    pub use synod_types::codec::field::{Blob, List, Optional, Text};
    pub use synod_types::{Decode, DecodeError, Decoder, Encode, Encoder, encode_fields, encode_variants};
}

/// The limits of requests and calls.
pub mod limits {
    pub use synod_types::limits::{REQUEST_BODY_BYTES_MAX, REQUEST_CALLS_MAX};
    pub use synod_worker::CALL_BYTES_MAX;
}

/// Questions to servers outside the network. Their results arrive in [`Adapter::answer`].
pub mod sources {
    pub use synod_worker::sources::{Answer, Failure, Question, QuestionRefused, ask, ask_and_record, is_report};
}
