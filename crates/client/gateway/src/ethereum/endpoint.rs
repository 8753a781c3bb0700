//! The endpoint of a request: an Ethereum instance, and the credential of its reader.
//!
//! Filters belong to an endpoint, so one user cannot poll or remove the filters of another login.

use hyper::header::HeaderMap;
use synod_evm::{LOGIN_TOKEN_DIGITS, LOGIN_TOKENS_MAX};

use crate::access;

/// The path below `/app/evm/` for a request to `[/INSTANCE][/t/TOKEN]` or `/INSTANCE/audit`. The default instance
/// is `main`. TOKEN is that of one login, or those of several, joined. It may also be in the header `Authorization` (RFC 6750).
pub(crate) fn endpoint(path: &str, headers: &HeaderMap) -> Option<String> {
    let segments: Vec<&str> = path.strip_prefix('/')?.split_terminator('/').collect();
    if !segments.iter().copied().all(is_plain) {
        return None;
    }
    let (instance, token) = match segments[..] {
        [] => ("main", bearer(headers)),
        [instance] => (instance, bearer(headers)),
        [instance, "audit"] => return Some(format!("{instance}/audit")),
        ["t", token] => ("main", Some(token)),
        [instance, "t", token] => (instance, Some(token)),
        _ => return None,
    };
    // To ignore too many tokens would answer as if there were none.
    if token.is_some_and(|token| !is_plain(token)) {
        return None;
    }
    Some(token.map_or_else(|| instance.to_owned(), |token| format!("{instance}/t/{token}")))
}

/// The login token in the headers. Tokens of another form belong to a proxy in front of the gateway.
fn bearer(headers: &HeaderMap) -> Option<&str> {
    let token = access::bearer(headers).filter(|token| !token.is_empty())?;
    let is_one = token.len() == LOGIN_TOKEN_DIGITS && is_plain(token);
    let are_several = token.len() % LOGIN_TOKEN_DIGITS == 0 && token.bytes().all(|byte| byte.is_ascii_hexdigit());
    (is_one || are_several).then_some(token)
}

/// Names of instances are shorter than tokens.
fn is_plain(segment: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    (1..=LOGIN_TOKENS_MAX * LOGIN_TOKEN_DIGITS).contains(&segment.len()) && segment.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use hyper::header::AUTHORIZATION;

    use super::*;

    #[test]
    fn paths_name_an_instance_and_a_credential() {
        let check = |path, expected| assert_eq!(endpoint(path, &HeaderMap::new()).as_deref(), expected, "{path:?}");
        check("/", Some("main"));
        check("/block-17", Some("block-17"));
        check("/t/ab12", Some("main/t/ab12"));
        check("/second/t/ab12/", Some("second/t/ab12"));
        check("/main/audit", Some("main/audit"));
        for path in ["", "//", "/a/b", "/a%20b", "/../node/status", "/a?b", "/t/..", "/main/alloc", "/a/t/b/c"] {
            check(path, None);
        }
    }

    #[test]
    fn only_login_tokens_are_taken_from_headers() {
        let with = |value: &str| endpoint("/", &HeaderMap::from_iter([(AUTHORIZATION, value.parse().unwrap())]));
        let token = "ab".repeat(40);
        assert_eq!(with(&format!("bearer {token}")), Some(format!("main/t/{token}")));
        assert_eq!(with(&format!("Bearer {token}{token}")), Some(format!("main/t/{token}{token}")));
        assert_eq!(with(&format!("Bearer {}", token.repeat(33))), None);
        for other in [
            format!("Basic {token}"),
            format!("Bearer {}", "z".repeat(160)),
            format!("Bearer {}", "a/".repeat(40)),
            "Bearer a.b.c".into(),
        ] {
            assert_eq!(with(&other).as_deref(), Some("main"));
        }
    }
}
