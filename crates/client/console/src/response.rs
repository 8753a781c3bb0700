//! The HTTP details of the console: forms, responses, errors and their security headers.

use std::convert::Infallible;
use std::fmt::Display;
use std::str::FromStr;

use askama::Template;
use bytes::Bytes;
use http::StatusCode;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use percent_encoding::percent_decode;
use synod_client::ClientError;
use synod_client::governance::GovernanceError;

use crate::Page;

/// The body of a response: a page, or an endless stream of events.
pub type Body = UnsyncBoxBody<Bytes, Infallible>;

/// A response of the console.
pub type Response = http::Response<Body>;

pub(crate) type Reply = Result<Response, Problem>;

/// What has failed, and what the user can do.
#[derive(Debug)]
pub(crate) struct Problem {
    status: StatusCode,
    pub message: String,
    hint: String,
    way_back: Option<WayBack>,
}

/// How the user continues from the page of a problem.
#[derive(Debug)]
pub(crate) enum WayBack {
    Proposal(u64),
    /// The search box of the page at `path`, with the text that has failed.
    Search {
        path: String,
        query: String,
    },
}

#[derive(Template)]
#[template(path = "problem.html")]
struct ProblemPage<'p> {
    page: Page<'p>,
    problem: &'p Problem,
}

impl Problem {
    pub fn new(status: StatusCode, message: impl Display, hint: impl Into<String>) -> Self {
        Self { status, message: message.to_string(), hint: hint.into(), way_back: None }
    }

    /// A request has taken more work than nodes allow.
    pub fn limit(message: String) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, message, "search for a transaction or a contract instead")
    }

    pub fn is_limit(&self) -> bool {
        self.status == StatusCode::UNPROCESSABLE_ENTITY
    }

    pub fn with_way_back(self, way_back: WayBack) -> Self {
        Self { way_back: Some(way_back), ..self }
    }

    pub fn no_such_page() -> Self {
        Self::new(StatusCode::NOT_FOUND, "there is no such page", "check the address")
    }

    /// A node has sent something that this version does not understand.
    pub fn invalid_response(why: impl Display) -> Self {
        GovernanceError::InvalidResponse { why: why.to_string() }.into()
    }

    pub fn page(&self, page: Page<'_>) -> Response {
        let mut response = html(&ProblemPage { page, problem: self });
        *response.status_mut() = self.status;
        response
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Self {
        let status = match error {
            ClientError::Refused { status, .. } => {
                StatusCode::from_u16(status).ok().filter(StatusCode::is_client_error)
            }
            _ => None,
        };
        Self::new(status.unwrap_or(StatusCode::BAD_GATEWAY), &error, error.hint())
    }
}

impl From<GovernanceError> for Problem {
    fn from(error: GovernanceError) -> Self {
        let status = match &error {
            GovernanceError::Refused(refusal) => {
                StatusCode::from_u16(refusal.status).ok().filter(StatusCode::is_client_error)
            }
            _ => None,
        };
        Self::new(status.unwrap_or(StatusCode::BAD_GATEWAY), &error, error.hint())
    }
}

/// The fields of a query or a form, in `application/x-www-form-urlencoded`.
pub(crate) struct Form(Vec<(String, String)>);

impl Form {
    pub fn parse(encoded: &[u8]) -> Self {
        let decode = |text: &str| percent_decode(text.replace('+', " ").as_bytes()).decode_utf8_lossy().into_owned();
        let encoded = String::from_utf8_lossy(encoded);
        let fields = encoded.split('&').filter_map(|field| field.split_once('='));
        Self(fields.map(|(name, value)| (decode(name), decode(value))).collect())
    }

    /// The field, or an empty text.
    pub fn text(&self, name: &str) -> &str {
        self.0.iter().find(|(found, _)| found == name).map_or("", |(_, value)| value)
    }

    pub fn optional<T: FromStr>(&self, name: &str) -> Result<Option<T>, Problem> {
        Some(self.text(name)).filter(|text| !text.is_empty()).map(parse).transpose()
    }
}

/// Parses a part of a page's address.
pub(crate) fn parse<T: FromStr>(text: &str) -> Result<T, Problem> {
    text.parse().map_err(|_| Problem::no_such_page())
}

/// Whether a page of the console has sent the request, or a program that is not a browser. Other sites must not vote with the
/// user's browser. Browsers send `Sec-Fetch-Site` only over HTTPS and to the local machine; elsewhere, `Origin` decides.
pub fn is_same_origin(headers: &HeaderMap) -> bool {
    if let Some(site) = headers.get("sec-fetch-site") {
        return site == "same-origin";
    }
    headers.get(header::ORIGIN).is_none_or(|origin| {
        let host = origin.to_str().ok().and_then(|origin| Some(origin.split_once("://")?.1));
        host.zip(headers.get(header::HOST)).is_some_and(|(host, own)| own == host)
    })
}

pub(crate) fn render(template: &impl Template) -> String {
    template.render().expect("a string takes any text, and the values have no errors")
}

pub(crate) fn html(template: &impl Template) -> Response {
    file("text/html; charset=utf-8", render(template))
}

pub(crate) fn file(kind: &'static str, content: impl Into<Bytes>) -> Response {
    with_type(kind, Full::new(content.into()).boxed_unsync())
}

pub(crate) fn with_type(kind: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

/// A file that the browser saves. `name` has only letters, digits and dots.
pub(crate) fn download(name: &str, content: impl Into<Bytes>) -> Response {
    let mut response = file("application/octet-stream", content);
    let disposition = HeaderValue::try_from(format!("attachment; filename=\"{name}\"")).expect("the name is ASCII");
    response.headers_mut().insert(header::CONTENT_DISPOSITION, disposition);
    response
}

/// `path` consists of parsed values only.
pub(crate) fn redirect(path: &str) -> Response {
    let mut response = file("text/plain", "");
    *response.status_mut() = StatusCode::SEE_OTHER;
    response.headers_mut().insert(header::LOCATION, HeaderValue::try_from(path).expect("the path is ASCII"));
    response
}

pub(crate) fn secured(mut response: Response) -> Response {
    let headers = SECURITY.map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
    response.headers_mut().extend(headers);
    response
}

const SECURITY: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; \
         base-uri 'none'; frame-ancestors 'none'",
    ),
    // The address contains a secret. With `no-referrer`, forms would send no origin either.
    ("referrer-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
    // Pages contain confidential data.
    ("cache-control", "no-store"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forms_of_other_sites_are_refused() {
        let rows: [(&[(&str, &str)], bool); 7] = [
            (&[], true),
            (&[("sec-fetch-site", "same-origin"), ("origin", "https://proxy.example")], true),
            (&[("sec-fetch-site", "same-site"), ("origin", "http://localhost:3000")], false),
            (&[("sec-fetch-site", "cross-site")], false),
            (&[("origin", "http://gateway:8545")], true),
            (&[("origin", "http://gateway:3000")], false),
            (&[("origin", "null")], false),
        ];
        for (headers, expected) in rows {
            let all = headers.iter().chain(&[("host", "gateway:8545")]);
            let map = all.map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
            assert_eq!(is_same_origin(&map.collect()), expected, "{headers:?}");
        }
    }

    #[test]
    fn fields_are_decoded() {
        let form = Form::parse(b"q=a+b%2Bc%ff&n=7&empty=&broken");
        assert_eq!((form.text("q"), form.text("broken")), ("a b+c\u{fffd}", ""));
        assert_eq!(["n", "empty"].map(|name| form.optional::<u8>(name).unwrap()), [Some(7), None]);
        assert!(form.optional::<u8>("q").is_err());
    }
}
