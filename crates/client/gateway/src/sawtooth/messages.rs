//! The messages of Sawtooth 1.2's `.proto` files, with the fields that the gateway uses. Messages of the same shape share a type, and
//! enums are numbers.

use bytes::Bytes;
use synod_sawtooth::Event;

/// `Message.MessageType`. A response has the number after that of its request.
pub mod kind {
    pub const REGISTER: u32 = 1;
    pub const UNREGISTER: u32 = 3;
    pub const PROCESS: u32 = 5;
    pub const PROCESSED: u32 = 6;
    pub const STATE_GET: u32 = 7;
    pub const STATE_SET: u32 = 9;
    pub const STATE_DELETE: u32 = 11;
    pub const RECEIPT_ADD_DATA: u32 = 13;
    pub const EVENT_ADD: u32 = 15;
    pub const SUBSCRIBE: u32 = 500;
    pub const UNSUBSCRIBE: u32 = 502;
    pub const EVENTS: u32 = 504;
    pub const EVENTS_GET: u32 = 505;
    pub const PING: u32 = 700;
}

/// The `Status` of success in every response.
pub const OK: u32 = 1;

/// The first `Status` of failure in every response, such as `AUTHORIZATION_ERROR` or `INVALID_TRANSACTION`.
pub const REFUSED: u32 = 2;

/// One frame of ZeroMQ.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct Message {
    #[prost(uint32, tag = "1")]
    pub kind: u32,
    #[prost(string, tag = "2")]
    pub correlation_id: String,
    #[prost(bytes = "bytes", tag = "3")]
    pub content: Bytes,
}

/// The body of `POST /batches`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct BatchList {
    #[prost(message, repeated, tag = "1")]
    pub batches: Vec<Batch>,
}

/// `Batch`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct Batch {
    #[prost(bytes = "bytes", tag = "1")]
    pub header: Bytes,
    #[prost(string, tag = "2")]
    pub header_signature: String,
    #[prost(message, repeated, tag = "3")]
    pub transactions: Vec<Transaction>,
}

/// `Transaction`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct Transaction {
    #[prost(bytes = "bytes", tag = "1")]
    pub header: Bytes,
    #[prost(string, tag = "2")]
    pub header_signature: String,
    #[prost(bytes = "bytes", tag = "3")]
    pub payload: Bytes,
}

/// Counts the batches of a [`BatchList`] without memory.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct BatchCount {
    #[prost(message, repeated, tag = "1")]
    pub batches: Vec<()>,
}

/// Counts the transactions of each batch.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct ListOutline {
    #[prost(message, repeated, tag = "1")]
    pub batches: Vec<BatchOutline>,
}

/// A part of [`ListOutline`].
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct BatchOutline {
    #[prost(message, repeated, tag = "3")]
    pub transactions: Vec<()>,
}

/// `TpRegisterRequest`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct Register {
    #[prost(string, tag = "1")]
    pub family: String,
    #[prost(string, tag = "2")]
    pub version: String,
    #[prost(uint32, tag = "6")]
    pub protocol_version: u32,
    #[prost(uint32, tag = "7")]
    pub request_header_style: u32,
}

/// `TpRegisterResponse`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct Registered {
    #[prost(uint32, tag = "1")]
    pub status: u32,
    #[prost(uint32, tag = "2")]
    pub protocol_version: u32,
}

/// `TpProcessRequest`. An embedded message is encoded like bytes.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct Process {
    #[prost(bytes = "bytes", tag = "1")]
    pub header: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub payload: Bytes,
    #[prost(string, tag = "3")]
    pub signature: String,
    #[prost(string, tag = "4")]
    pub context_id: String,
    #[prost(bytes = "bytes", tag = "5")]
    pub header_bytes: Bytes,
}

/// `TpProcessResponse`, `TpUnregisterResponse` and the responses about subscriptions.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct Status {
    #[prost(uint32, tag = "1")]
    pub status: u32,
    #[prost(string, tag = "2")]
    pub message: String,
    #[prost(bytes = "bytes", tag = "3")]
    pub extended_data: Bytes,
}

/// `TpStateGetRequest` and `TpStateDeleteRequest`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct Addresses {
    #[prost(string, tag = "1")]
    pub context_id: String,
    #[prost(string, repeated, tag = "2")]
    pub addresses: Vec<String>,
}

/// `TpStateSetRequest`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct StateSet {
    #[prost(string, tag = "1")]
    pub context_id: String,
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<Entry>,
}

/// `TpStateEntry`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct Entry {
    #[prost(string, tag = "1")]
    pub address: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub data: Bytes,
}

/// `TpStateGetResponse`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct Entries {
    #[prost(message, repeated, tag = "1")]
    pub entries: Vec<Entry>,
    #[prost(uint32, tag = "2")]
    pub status: u32,
}

/// The responses to all writes of a processor. Those for events and receipts have no addresses.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct Written {
    #[prost(string, repeated, tag = "1")]
    pub addresses: Vec<String>,
    #[prost(uint32, tag = "2")]
    pub status: u32,
}

/// `TpReceiptAddDataRequest`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct ReceiptAddData {
    #[prost(string, tag = "1")]
    pub context_id: String,
    #[prost(bytes = "bytes", tag = "3")]
    pub data: Bytes,
}

/// `TpEventAddRequest`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct EventAdd {
    #[prost(string, tag = "1")]
    pub context_id: String,
    #[prost(message, optional, tag = "2")]
    pub event: Option<Event>,
}

/// `ClientEventsSubscribeRequest` and `ClientEventsGetRequest`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct Subscribe {
    #[prost(message, repeated, tag = "1")]
    pub subscriptions: Vec<EventSubscription>,
    #[prost(string, repeated, tag = "2")]
    pub block_ids: Vec<String>,
}

/// `EventSubscription`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct EventSubscription {
    #[prost(string, tag = "1")]
    pub event_type: String,
    #[prost(message, repeated, tag = "2")]
    pub filters: Vec<EventFilter>,
}

/// `EventFilter`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct EventFilter {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(string, tag = "2")]
    pub match_string: String,
    #[prost(uint32, tag = "3")]
    pub filter_type: u32,
}

/// `EventList`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct EventList {
    #[prost(message, repeated, tag = "1")]
    pub events: Vec<Event>,
}

/// `ClientEventsGetResponse`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct FoundEvents {
    #[prost(uint32, tag = "1")]
    pub status: u32,
    #[prost(message, repeated, tag = "2")]
    pub events: Vec<Event>,
}

/// `StateChangeList`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct StateChangeList {
    #[prost(message, repeated, tag = "1")]
    pub state_changes: Vec<StateChange>,
}

/// `StateChange`. Its kind is 1 for `SET`, and 2 for `DELETE`.
#[derive(Clone, prost::Message)]
#[prost(skip_debug)]
pub struct StateChange {
    #[prost(string, tag = "1")]
    pub address: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
    #[prost(uint32, tag = "3")]
    pub kind: u32,
}
