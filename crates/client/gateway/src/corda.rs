//! Corda 5's uniqueness service. The adapter speaks Avro itself, so this front only passes bodies on.
//!
//! A flow worker repeats a request after status 503, and fails its flow after other errors.

use hyper::{Method, StatusCode};
use serde_json::json;
use synod_client::ClientError;

use crate::answer::{Answer, build, json, text, with_txid};
use crate::request::{Request, is_transient};
use crate::turns::Turns;
use crate::users::Refused;

pub(crate) async fn answer(request: Request<'_>, turns: &Turns) -> Result<Answer, Refused> {
    let (path, method, content_type) = match (&request.head.method, request.path) {
        (&Method::POST, "/api/5.2/uniqueness-checker" | "/api/5.3/uniqueness-checker") => {
            ("/app/corda/uniqueness-checker", "corda_check", "application/octet-stream")
        }
        (&Method::POST, "/decision") => ("/app/corda/decision", "corda_decision", "application/json"),
        _ => return Ok(text(StatusCode::NOT_FOUND, PATHS)),
    };
    request.admit(method).await?;
    // Another gateway may have got the decision a moment ago.
    let forwarded = synod_client::Request {
        linearizable: request.path == "/decision",
        ..synod_client::Request::post(path, request.body.clone())
    };
    Ok(match turns.send(request.subject(), forwarded).await {
        Ok(response) if response.is_success() => {
            with_txid(build(StatusCode::OK, content_type, response.body), response.txid)
        }
        Ok(response) if is_transient(&response) => json(StatusCode::SERVICE_UNAVAILABLE, response.body),
        Ok(response) => json(StatusCode::from_u16(response.status).unwrap_or(StatusCode::BAD_GATEWAY), response.body),
        Err(error) => {
            let (status, code) = match error {
                ClientError::Refused { .. } => (StatusCode::FORBIDDEN, "NotAuthorized"),
                _ => (StatusCode::SERVICE_UNAVAILABLE, "NoNodeAnswered"),
            };
            json(
                status,
                json!({"error": {"code": code, "message": error.to_string(), "hint": error.hint()}}).to_string().into(),
            )
        }
    })
}

const PATHS: &str = "this port serves POST /api/5.2/uniqueness-checker, the same for 5.3, and POST /decision\n";
