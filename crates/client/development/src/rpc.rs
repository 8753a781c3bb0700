//! The parameters and errors of JSON-RPC methods.

use alloy_primitives::{U64, U256};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The error object of a response.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub(crate) struct RpcError {
    pub(crate) code: i64,
    pub(crate) message: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) data: Option<Value>,
}

/// The result of a method.
pub(crate) type Answer = Result<Value, RpcError>;

pub(crate) const REVERTED: i64 = 3;
pub(crate) const SERVER: i64 = -32_000;
pub(crate) const UNAUTHORIZED: i64 = -32_001;
pub(crate) const LIMIT: i64 = -32_005;
pub(crate) const INVALID_REQUEST: i64 = -32_600;
pub(crate) const METHOD_UNKNOWN: i64 = -32_601;
pub(crate) const INVALID_PARAMS: i64 = -32_602;
pub(crate) const PARSE: i64 = -32_700;

impl RpcError {
    pub(crate) fn new(code: i64, message: impl Into<String>) -> Self {
        Self { code, message: synod_types::text::shorten(&message.into()).into_owned(), data: None }
    }

    pub(crate) fn invalid_params(message: impl Into<String>) -> Self {
        Self::new(INVALID_PARAMS, message)
    }
}

/// The parameter at `place`. A missing one is null, so that `T` can be an `Option`.
pub(crate) fn param<T: DeserializeOwned>(params: &[Value], place: usize) -> Result<T, RpcError> {
    let value = params.get(place).unwrap_or(&Value::Null);
    T::deserialize(value).map_err(|error| match value {
        Value::Null => RpcError::invalid_params(format!("missing value for required argument {place}")),
        _ => RpcError::invalid_params(format!("invalid argument {place}: {error}")),
    })
}

/// The parameter at `place`, which tools send as a number, or as decimal or hexadecimal text.
pub(crate) fn number(params: &[Value], place: usize) -> Result<u64, RpcError> {
    Ok(param::<U64>(params, place)?.to())
}

/// Like [`number`], for a parameter that may be missing.
pub(crate) fn optional_number(params: &[Value], place: usize) -> Result<Option<u64>, RpcError> {
    Ok(param::<Option<U64>>(params, place)?.map(|number| number.to()))
}

/// A number in a result.
pub(crate) fn quantity(number: u64) -> Value {
    format!("{:#x}", U256::from(number)).into()
}

/// Reads a [`quantity`].
pub(crate) fn from_quantity(value: &Value) -> Option<u64> {
    u64::from_str_radix(value.as_str()?.strip_prefix("0x")?, 16).ok()
}
