//! A source: an HTTPS service that transactions may ask.

use core::net::{Ipv4Addr, Ipv6Addr};

use synod_types::ActorId;

use crate::entries::CertificateDer;
use crate::format::bounded::{Blob, List, Name};
use crate::format::macros::{record, tagged};
use crate::limits::{CREDENTIAL_BYTES_MAX, SOURCE_ROOTS_MAX, SOURCE_RULES_MAX};

record! {
    /// An HTTPS service that transactions may ask.
    pub struct SourceEntry {
        /// What questions call it.
        pub name: Name,
        /// `https://host`, with an optional port.
        pub origin: Name,
        /// The allowed paths, with any query. One that ends in a slash allows all below it.
        pub paths: List<Name, SOURCE_RULES_MAX>,
        /// The allowed methods.
        #[serde(default = "only_get")]
        pub methods: List<HttpMethod, 4>,
        /// Who may ask: an adapter, such as `evm`, or a part of one, such as `evm/main/0x…`.
        pub askers: List<Name, SOURCE_RULES_MAX>,
        /// The actors whose transactions may ask. Without the list, all may.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub actors: Option<List<ActorId, SOURCE_RULES_MAX>>,
        /// The largest body of a response.
        #[serde(default = "default::<16_384>")]
        pub response_bytes_max: u32,
        /// How long connection and response may take together.
        #[serde(default = "default::<10_000>")]
        pub timeout_ms: u32,
        /// How many requests each node sends at most, evenly spaced.
        #[serde(default = "default::<600>")]
        pub requests_per_minute: u32,
        /// What must agree where several nodes fetch.
        #[serde(default)]
        pub agreement: Agreement,
        /// What nodes add to each request.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub credential: Option<Credential>,
        /// The authorities that may issue the server's certificate.
        pub roots: List<CertificateDer, SOURCE_ROOTS_MAX>,
    }
}

record! {
    /// A secret header.
    pub struct Credential {
        /// Its name.
        pub header: Name,
        /// Its value, encrypted to a key of the service for this header and the source's origin.
        pub encrypted: Blob<CREDENTIAL_BYTES_MAX>,
    }
}

tagged! {
    /// A method of HTTP.
    #[derive(Copy)]
    pub enum HttpMethod {
        /// `GET`
        #[serde(rename = "GET", alias = "get")]
        0 => Get,
        /// `POST`
        #[serde(rename = "POST", alias = "post")]
        1 => Post,
        /// `PUT`
        #[serde(rename = "PUT", alias = "put")]
        2 => Put,
        /// `DELETE`
        #[serde(rename = "DELETE", alias = "delete")]
        3 => Delete,
    }
}

tagged! {
    /// What the reports of several nodes must have in common.
    #[derive(Copy, Default)]
    pub enum Agreement {
        /// The selected value.
        #[default]
        0 => Equal,
        /// That it is a number. The answer is the median.
        1 => Median,
    }
}

const fn default<const VALUE: u32>() -> u32 {
    VALUE
}

fn only_get() -> List<HttpMethod, 4> {
    List::new(vec![HttpMethod::Get]).expect("one is fewer than four")
}

impl SourceEntry {
    /// Whether `asker` may send this request for `actor`. `target` is the path with its query.
    pub fn allows(&self, actor: &ActorId, asker: &str, method: HttpMethod, target: &str) -> bool {
        let path = target.split('?').next().unwrap_or_default();
        let covers_path = |allowed: &str| path == allowed || allowed.ends_with('/') && path.starts_with(allowed);
        let covers_asker = |allowed: &str| {
            let mut parts = asker.split('/');
            allowed.split('/').all(|part| parts.next().is_some_and(|own| own.eq_ignore_ascii_case(part)))
        };
        is_plain(target)
            && self.paths.iter().map(Name::as_str).any(covers_path)
            && self.methods.contains(&method)
            && self.askers.iter().map(Name::as_str).any(covers_asker)
            && self.actors.as_ref().is_none_or(|actors| actors.contains(actor))
    }
}

impl Credential {
    /// Whether a credential may have this header: a token in lower case, which does not frame or route the request.
    pub fn may_use(header: &str) -> bool {
        let own = ["host", "connection", "transfer-encoding", "accept-encoding", "upgrade", "idempotency-key"];
        let is_token = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte);
        !header.is_empty() && header.bytes().all(is_token) && !own.contains(&header) && !header.starts_with("content-")
    }
}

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

    #[test]
    fn no_target_leads_out_of_its_path() {
        let text =
            "name = 'n'\norigin = 'https://a'\npaths = ['/v1/', '/ping']\naskers = ['evm/main/0xAb']\nroots = []";
        let source: SourceEntry = toml::from_str(text).unwrap();
        let allows = |asker, method, target| source.allows(&ActorId([1; 32]), asker, method, target);
        for target in ["/v1/", "/v1/a.json?b=../%2e;", "/ping", "/ping?a", "/v1/a%20b%C3%A9", "/v1/.well-known"] {
            assert!(allows("evm/main/0xab", HttpMethod::Get, target), "{target}");
        }
        let refused = [
            "",
            "/v1",
            "/v12",
            "/ping/",
            "/pings",
            "v1/",
            "/v1/..",
            "/v1/../a",
            "/v1/./a",
            "/v1/.",
            "/v1/..;/a",
            "/v1/%2e%2E/a",
            "/v1/a%2f",
            "/v1/%252e",
            "/v1/%c0%ae",
            "/v1/%",
            "/v1/%+1",
            "/v1/%0a",
            "/v1/\\a",
            "/v1//a",
            "/v1/a b",
            "/v1/é",
            "/v1/a?\r\nhost: b",
            "/v1/#",
            "https://b/v1/",
            "//b/v1/",
            "@b/v1/",
        ];
        for target in refused {
            assert!(!allows("evm/main/0xab", HttpMethod::Get, target), "{target}");
        }
        assert!(!allows("evm/main/0xab", HttpMethod::Post, "/ping"));
        for asker in ["evm/main/0xabc", "evm/main", "log/main/0xab"] {
            assert!(!allows(asker, HttpMethod::Get, "/ping"), "{asker}");
        }
    }
}
