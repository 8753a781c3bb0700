//! Shortens the errors of governance and of all adapters, which may quote megabytes of a request.
//!
//! Only the response changes. Co-signers have compared the whole reply.

use synod_types::text::{MESSAGE_BYTES_MAX, shorten};
use synod_worker::{ContentType, Reply};

/// `reply`, without the middle of each long text if it is an error.
pub fn shortened(reply: Reply) -> Reply {
    if reply.status < 400 || reply.body.len() <= MESSAGE_BYTES_MAX {
        return reply;
    }
    let body = match (reply.content_type, str::from_utf8(&reply.body)) {
        (ContentType::Json, Ok(json)) => with_short_strings(json),
        (ContentType::Text, Ok(text)) => shorten(text).into_owned(),
        _ => return reply,
    };
    Reply { body: body.into(), ..reply }
}

/// Parses only the strings, because the tree of a worker's JSON could take a hundred times its size.
fn with_short_strings(json: &str) -> String {
    let mut short = String::new();
    let mut rest = json;
    while let Some(start) = rest.find('"') {
        let mut strings = serde_json::Deserializer::from_str(&rest[start..]).into_iter::<String>();
        let Some(Ok(string)) = strings.next() else { break };
        short.push_str(&rest[..start]);
        short.push_str(&serde_json::to_string(&shorten(&string)).expect("a string serialises"));
        rest = &rest[start + strings.byte_offset()..];
    }
    short + rest
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn errors_keep_their_form_and_both_ends_of_each_text() {
        let long = format!("unknown field \"{}\", expected `name`", "ü\n".repeat(50_000));
        let error = |message: &str| json!({"error": {"code": "A", "reasons": [{"action": 0, "message": message}]}});
        let reply = shortened(Reply::json(422, error(&long).to_string()));
        let short = shorten(&long);
        assert_eq!(serde_json::from_slice::<Value>(&reply.body).unwrap(), error(&short));
        assert!(short.len() < 2_000 && short.starts_with("unknown field") && short.ends_with("expected `name`"));
        assert_eq!(shortened(Reply::text(400, &*long)).body, short.as_bytes());
        assert_eq!(shortened(Reply::text(200, &*long)).body, long.as_bytes());
    }
}
