//! Requests that the gateway refuses itself, in the form of JSON-RPC.

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{self, HeaderValue};
use synod_types::limits::REQUEST_BODY_BYTES_MAX;

use super::forward::{LIMIT_EXCEEDED, SERVER_ERROR, UNAUTHORIZED, error_answer};
use crate::answer::{Answer, json};
use crate::users::Refused;

pub(crate) fn too_large() -> Answer {
    let message = format!("the request is larger than {REQUEST_BODY_BYTES_MAX} bytes");
    json(StatusCode::PAYLOAD_TOO_LARGE, error_answer(b"", LIMIT_EXCEEDED, &message))
}

/// RFC 6750, section 3.1.
pub(crate) fn refusal(refused: Refused) -> Answer {
    let (status, challenge) = match refused {
        Refused::TooManyRequests(_) => return json(StatusCode::TOO_MANY_REQUESTS, refused_answer(b"", &refused)),
        Refused::Overloaded | Refused::NotLogged => {
            return json(StatusCode::SERVICE_UNAVAILABLE, refused_answer(b"", &refused));
        }
        Refused::Token(_) => (StatusCode::UNAUTHORIZED, r#"Bearer error="invalid_token""#),
        Refused::Forbidden(_) | Refused::NoRule { .. } => {
            (StatusCode::FORBIDDEN, r#"Bearer error="insufficient_scope""#)
        }
    };
    let mut answer = json(status, refused_answer(b"", &refused));
    answer.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
    answer
}

/// The JSON-RPC error for a refused `body`.
pub(crate) fn refused_answer(body: &[u8], refused: &Refused) -> Bytes {
    let code = match refused {
        Refused::TooManyRequests(_) | Refused::Overloaded => LIMIT_EXCEEDED,
        Refused::NotLogged => SERVER_ERROR,
        Refused::Token(_) | Refused::Forbidden(_) | Refused::NoRule { .. } => UNAUTHORIZED,
    };
    error_answer(body, code, &refused.to_string())
}
