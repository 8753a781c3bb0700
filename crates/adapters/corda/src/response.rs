//! `UniquenessCheckResponseAvro`, inside the `FlowEvent` that a flow worker expects.

use synod_types::Time;
use synod_worker::{ContentType, Reply};

use crate::avro::Writer;
use crate::request::{Request, TimeWindow};

/// The fingerprints of the schemas in Corda 5.2.
const RESPONSE: &str = "c0f3b2c5e30d6994050c7393a50fe1853c0d515f834d0673ca57459871816a31";
const FLOW_EVENT: &str = "e9041fedf5cd0c0f96f77846611872358a96f6f9491745ca82349e1357e2c6be";

/// The result of a check. Times are milliseconds since the Unix epoch.
pub enum CheckResult {
    Success { at: i64 },
    InputStateConflict(Vec<String>),
    InputStateUnknown(Vec<String>),
    ReferenceStateConflict(Vec<String>),
    ReferenceStateUnknown(Vec<String>),
    TimeWindowOutOfBounds { at: i64, window: TimeWindow },
    MalformedRequest(String),
    TimeWindowBeforeLowerBound { at: i64, lower: i64 },
    NotPreviouslySeenTransaction,
}

impl CheckResult {
    /// The names of the results that are stored, by their branch of the union.
    pub const DECIDED: [&str; 6] = [
        "Success",
        "InputStateConflict",
        "InputStateUnknown",
        "ReferenceStateConflict",
        "ReferenceStateUnknown",
        "TimeWindowOutOfBounds",
    ];

    /// The union `result` of the response.
    pub fn encode(&self) -> Vec<u8> {
        let branch = |number| Writer::default().long(number);
        let avro = match self {
            Self::Success { at } => branch(0).long(*at),
            Self::InputStateConflict(states) => branch(1).strings(states),
            Self::InputStateUnknown(states) => branch(2).strings(states),
            Self::ReferenceStateConflict(states) => branch(3).strings(states),
            Self::ReferenceStateUnknown(states) => branch(4).strings(states),
            Self::TimeWindowOutOfBounds { at, window } => branch(5).long(*at).optional(window.lower).long(window.upper),
            Self::MalformedRequest(reason) => branch(6).bytes(reason),
            Self::TimeWindowBeforeLowerBound { at, lower } => branch(8).long(*at).long(*lower),
            Self::NotPreviouslySeenTransaction => branch(9),
        };
        avro.finish()
    }
}

impl Request<'_> {
    /// The reply with an [encoded](CheckResult::encode) result.
    pub fn reply(&self, result: &[u8], now: Time) -> Reply {
        const EXTERNAL_EVENT_RESPONSE: i64 = 3;
        const NULL: i64 = 0;
        const BYTES: i64 = 1;
        let response = Writer::default().bytes(self.transaction).raw(result).envelope(RESPONSE);
        let event = Writer::default().bytes(self.flow_id).long(EXTERNAL_EVENT_RESPONSE);
        let event = event.bytes(self.request_id).long(BYTES).bytes(response).long(NULL).long(milliseconds(now));
        Reply::new(200, ContentType::Binary, event.envelope(FLOW_EVENT).into())
    }
}

/// Avro's `timestamp-millis`.
pub const fn milliseconds(time: Time) -> i64 {
    (time.0 / 1_000).cast_signed()
}
