//! Parses the requests of a JSON-RPC body in the same way as the nodes.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// One request of a body.
pub(crate) enum Item<'a> {
    /// A valid request.
    Call {
        /// The id; `None` for notifications, which have no response.
        id: Option<&'a RawValue>,
        /// The method.
        method: Cow<'a, str>,
        /// The parameters.
        params: Option<&'a RawValue>,
    },
    /// An invalid request, or one with an invalid id. It gets an error response.
    Refused,
}

impl<'a> Item<'a> {
    /// Parses one request.
    pub(crate) fn read(json: &'a RawValue) -> Self {
        match serde_json::from_str(json.get()) {
            Ok(Call { id, method: Some(method), params }) if id.is_none_or(is_scalar) => {
                Self::Call { id, method, params }
            }
            _ => Self::Refused,
        }
    }

    /// Whether the method is one of these.
    pub(crate) fn is_one_of(&self, methods: &[&str]) -> bool {
        matches!(self, Self::Call { method, .. } if methods.contains(&method.as_ref()))
    }

    /// Whether the request has a response.
    pub(crate) const fn is_answered(&self) -> bool {
        !matches!(self, Self::Call { id: None, .. })
    }
}

/// The requests of a body, single or batch; `None` if it is not JSON.
pub(crate) fn split(body: &[u8]) -> Option<Body<'_>> {
    match serde_json::from_slice(body) {
        Ok(items) => Some(Body { items, is_batch: true }),
        Err(_) => Some(Body { items: vec![serde_json::from_slice(body).ok()?], is_batch: false }),
    }
}

/// A parsed body.
pub(crate) struct Body<'a> {
    /// The requests.
    pub items: Vec<&'a RawValue>,
    /// Whether the body is a batch.
    pub is_batch: bool,
}

/// Whether a string in `body` begins with one of these names: a fast check before parsing. Names with escapes are not found, and
/// those requests go to the nodes.
pub(crate) fn mentions(body: &[u8], names: &[&str]) -> bool {
    body.split(|byte| *byte == b'"').any(|text| names.iter().any(|name| text.starts_with(name.as_bytes())))
}

pub(crate) const SEND: &str = "eth_sendRawTransaction";

/// Returns the receipt (EIP-7966).
pub(crate) const SEND_SYNC: &str = "eth_sendRawTransactionSync";

/// All methods that send transactions, also private ones.
pub(crate) const SENDING: [&str; 4] = [SEND, SEND_SYNC, "eea_sendRawTransaction", crate::tessera::SEND];

/// The JSON form of a request.
#[derive(Deserialize)]
struct Call<'a> {
    #[serde(default, borrow, deserialize_with = "present")]
    id: Option<&'a RawValue>,
    #[serde(borrow)]
    method: Option<Cow<'a, str>>,
    #[serde(default, borrow, deserialize_with = "present")]
    params: Option<&'a RawValue>,
}

/// Distinguishes null from a missing value.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}

fn is_scalar(json: &RawValue) -> bool {
    !json.get().starts_with(['{', '['])
}
