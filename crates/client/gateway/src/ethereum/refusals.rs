//! Requests that the gateway refuses itself, in the form of JSON-RPC.

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{self, HeaderValue};

use super::forward::{LIMIT_EXCEEDED, SERVER_ERROR, UNAUTHORIZED, error_answer};
use crate::answer::{Answer, json};
use crate::upload::Unread;
use crate::users::Refused;

pub(crate) fn unread_body(unread: Unread) -> Answer {
    let code = match unread {
        Unread::TooLarge(_) | Unread::NoRoom => LIMIT_EXCEEDED,
        Unread::Incomplete | Unread::TooSlow => SERVER_ERROR,
    };
    json(unread.status(), error_answer(b"", code, &unread.to_string()))
}

/// RFC 6750, section 3.1.
pub(crate) fn refusal(refused: Refused) -> Answer {
    let (status, challenge) = match refused {
        Refused::TooManyRequests(_) => return json(StatusCode::TOO_MANY_REQUESTS, refused_answer(b"", &refused)),
        Refused::Overloaded | Refused::ResponseDropped | Refused::NotLogged => {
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
        Refused::NotLogged | Refused::ResponseDropped => SERVER_ERROR,
        Refused::Token(_) | Refused::Forbidden(_) | Refused::NoRule { .. } => UNAUTHORIZED,
    };
    error_answer(body, code, &refused.to_string())
}
