//! The forms of origins and paths that every server reads alike.

use core::net::{Ipv4Addr, Ipv6Addr};

/// The host and the port of an origin in its only allowed form: `https://`, a name or an address in lower case, and an optional port. An IPv6
/// address keeps its brackets.
pub fn host_and_port(origin: &str) -> Option<(&str, u16)> {
    let authority = origin.strip_prefix("https://")?;
    let (host, port) = match authority.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')) {
        Some((host, digits)) => (host, digits.parse().ok().filter(|port: &u16| port.to_string() == digits)?),
        None => (authority, 443),
    };
    let is_label = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        (1..64).contains(&label.len()) && label.bytes().all(is_allowed) && label.trim_matches('-') == label
    };
    let is_valid = match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        // Resolvers read other forms of numbers as addresses too.
        None if host.rsplit('.').next()?.starts_with(|first: char| first.is_ascii_digit()) => {
            host.parse::<Ipv4Addr>().is_ok()
        }
        None => host.split('.').all(is_label),
    };
    (is_valid && port > 0).then_some((host, port))
}

/// Whether every server reads the path of `target` as it is written. Servers differ in how they resolve dots, slashes, semicolons and their
/// escapes, so none of these may lead out of an allowed path.
pub(crate) fn is_plain(target: &str) -> bool {
    let path = target.split('?').next().unwrap_or_default();
    // Bytes beyond ASCII are fine as UTF-8, which has no second form of a dot.
    let is_escape = |after: &str| {
        let byte = after.get(..2).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        let byte = byte.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        byte.is_some_and(|byte| byte >= b' ' && !b"./\\%;?#\x7f\xc0\xc1".contains(&byte))
    };
    target.bytes().all(|byte| byte.is_ascii_graphic() && !b"#\\".contains(&byte))
        && path.starts_with('/')
        && !["//", "/..", "/./", ";"].iter().any(|part| path.contains(part))
        && !path.ends_with("/.")
        && path.split('%').skip(1).all(is_escape)
}

/// The origin and the target of a URL, if both have their allowed form.
pub fn split_url(url: &str) -> Option<(&str, &str)> {
    let (origin, target) = url.match_indices('/').nth(2).map_or((url, "/"), |(place, _)| url.split_at(place));
    (host_and_port(origin).is_some() && is_plain(target)).then_some((origin, target))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_have_one_form() {
        assert_eq!(host_and_port("https://api.example.org"), Some(("api.example.org", 443)));
        assert_eq!(host_and_port("https://192.0.2.1:8443"), Some(("192.0.2.1", 8443)));
        assert_eq!(host_and_port("https://[2001:db8::1]"), Some(("[2001:db8::1]", 443)));
        assert_eq!(host_and_port("https://[2001:db8::1]:1"), Some(("[2001:db8::1]", 1)));
        let refused =
            ["", "a/", "a/b", "u@a", "a:0", "a:+1", "a:65536", "a:", "A", "a..b", "-a", "a b", "0x7f.1", "::1"];
        for authority in refused {
            assert_eq!(host_and_port(&format!("https://{authority}")), None, "{authority}");
        }
        assert_eq!(host_and_port("http://a"), None);
    }
}
