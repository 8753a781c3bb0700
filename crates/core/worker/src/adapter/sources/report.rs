//! What a node has seen of a source, as the input of a call. The ledger stores the encoding.

use bytes::Bytes;
use synod_types::codec::field::Blob;
use synod_types::limits::SOURCE_CERTIFICATE_BYTES_MAX;
use synod_types::{Decode, Encode, NodeId, Time, encode_fields, redacted_debug};

use super::{Answer, Asked, BODY, Failure, Panel, json};

/// A node's signed statement, and who else must make one.
#[derive(Clone, PartialEq, Eq)]
pub struct Report {
    /// The statement.
    pub fetched: Fetched,
    /// The node's signature of it.
    pub signature: [u8; 64],
    /// The panel under the constitution of the report's block.
    pub panel: Panel,
}

/// What a node has got for a question.
#[derive(Clone, PartialEq, Eq)]
pub struct Fetched {
    /// The node.
    pub node: NodeId,
    /// The question, as the state has it.
    pub asked: Asked,
    /// When the attempt ended.
    pub time: Time,
    /// How.
    pub observation: Observation,
}

/// The end of an attempt.
pub type Observation = Result<Response, Failure>;

/// A complete response.
#[derive(Clone, PartialEq, Eq)]
pub struct Response {
    /// The server's certificate in DER.
    pub certificate: Bytes,
    /// The HTTP status.
    pub status: u16,
    /// The body. It is read only with a status below 300.
    pub body: Bytes,
}

/// How the input of a report begins. No other call may begin so.
const PREFIX: &[u8] = b"\xffsynod report of a source v1\0";

/// Whether `input` claims to be a [`Report`]. From protocol 5 on, such a call never reaches [`Adapter::execute`](crate::Adapter::execute).
pub fn is_report(input: &[u8]) -> bool {
    input.starts_with(PREFIX)
}

impl Report {
    /// The input of its call.
    pub fn to_call(&self) -> Bytes {
        [PREFIX, &self.to_bytes()].concat().into()
    }

    /// Reads the result of [`Self::to_call`].
    pub fn of_call(input: &[u8]) -> Option<Self> {
        Self::from_bytes(input.strip_prefix(PREFIX)?).ok()
    }
}

impl Fetched {
    /// The answer if only this node counts.
    pub fn answer(&self) -> Answer {
        let value = self.observation.as_ref().map_err(|failure| *failure).and_then(|response| match response.status {
            200..300 => json::select(&response.body, &self.asked.question.pointer).ok_or(Failure::ValueMissing),
            300..400 => Err(Failure::Redirected),
            _ => Err(Failure::ServerRefused),
        });
        Answer { time: self.time, status: self.observation.as_ref().map_or(0, |response| response.status), value }
    }
}

encode_fields! {
    Report as "report" { fetched, signature, panel }
    Fetched { node, asked, time, observation }
    Response { certificate: Blob(SOURCE_CERTIFICATE_BYTES_MAX), status, body: BODY }
}

redacted_debug! {
    Report { panel }
    Fetched { node, time }
    Response {}
}
