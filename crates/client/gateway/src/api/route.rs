//! An operation: its path, its handler, and the schemas that follow from the handler's types.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::Method;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{ApiError, ApiPart, Context};
use crate::json_size;

pub(super) struct Route {
    pub method: Method,
    /// With `{name}` for each parameter.
    pub path: &'static str,
    /// The name of the handler.
    pub name: &'static str,
    pub summary: &'static str,
    /// `None` if it is always on.
    pub part: Option<ApiPart>,
    pub schemas: Schemas,
    pub handler: Handler,
}

/// Takes the parameters as a query string, and the body. Returns JSON.
type Handler = for<'a> fn(Context<'a>, String, Bytes) -> BoxFuture<'a, Result<Vec<u8>, ApiError>>;

pub(super) struct Schemas {
    pub parameters: fn(&mut SchemaGenerator) -> Schema,
    pub body: fn(&mut SchemaGenerator) -> Option<Schema>,
    pub response: fn(&mut SchemaGenerator) -> Schema,
}

/// A request without parameters.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NoParameters {}

/// The body of a request: [`Json`], or `()` for none.
pub(super) trait Body: Sized {
    fn parse(body: &[u8]) -> Result<Self, ApiError>;
    fn schema(generator: &mut SchemaGenerator) -> Option<Schema>;
}

pub(super) struct Json<T>(pub T);

impl Body for () {
    fn parse(_: &[u8]) -> Result<Self, ApiError> {
        Ok(())
    }

    fn schema(_: &mut SchemaGenerator) -> Option<Schema> {
        None
    }
}

impl<T: DeserializeOwned + JsonSchema> Body for Json<T> {
    fn parse(body: &[u8]) -> Result<Self, ApiError> {
        let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
        // Serde would also take an array for a struct.
        if !body.trim_ascii_start().starts_with(b"{") {
            return Err(ApiError::invalid("the body is not a JSON object in UTF-8"));
        }
        json_size::check(body).map_err(ApiError::invalid)?;
        serde_json::from_slice(body)
            .map(Self)
            .map_err(|error| ApiError::invalid(format!("the body is invalid: {error}")))
    }

    fn schema(generator: &mut SchemaGenerator) -> Option<Schema> {
        Some(generator.subschema_for::<T>())
    }
}

/// Lists routes: `METHOD "path" => handler, "summary";`. Each handler takes a [`Context`], its parameters and its [`Body`].
macro_rules! routes {
    ($part:expr; $( $method:ident $path:literal => $handler:ident, $summary:literal; )*) => {
        vec![$( $crate::api::route::Route {
            method: $crate::api::$method,
            path: $path,
            name: stringify!($handler),
            summary: $summary,
            part: $part,
            schemas: $crate::api::route::schemas($handler),
            handler: |context, query, body| Box::pin($crate::api::route::call($handler, context, query, body)),
        } ),*]
    };
}
pub(super) use routes;

pub(super) fn schemas<P: JsonSchema, B: Body, R: JsonSchema, F: Future<Output = Result<R, ApiError>>>(
    _: impl FnOnce(Context<'static>, P, B) -> F,
) -> Schemas {
    Schemas { parameters: P::json_schema, body: B::schema, response: SchemaGenerator::subschema_for::<R> }
}

pub(super) async fn call<'a, P: DeserializeOwned, B: Body, R: Serialize, F: Future<Output = Result<R, ApiError>>>(
    handler: impl FnOnce(Context<'a>, P, B) -> F,
    context: Context<'a>,
    query: String,
    body: Bytes,
) -> Result<Vec<u8>, ApiError> {
    let parameters = serde_urlencoded::from_str(&query);
    let parameters = parameters.map_err(|error| ApiError::invalid(format!("a parameter is invalid: {error}")))?;
    let body = B::parse(&body)?;
    serde_json::to_vec(&handler(context, parameters, body).await?).map_err(ApiError::invalid_response)
}

impl Route {
    /// The parameters in `path` as a query string, if it is this route's.
    pub fn parameters(&self, path: &str) -> Option<String> {
        let (mut segments, mut query) = (path.split('/'), Vec::new());
        for expected in self.path.split('/') {
            let segment = segments.next()?;
            match expected.strip_prefix('{').and_then(|name| name.strip_suffix('}')) {
                // Both have a meaning only in a query.
                Some(name) => query.push(format!("{name}={}", segment.replace('&', "%26").replace('+', "%2B"))),
                None if segment == expected => {}
                None => return None,
            }
        }
        segments.next().is_none().then(|| query.join("&"))
    }

    /// The method that the rules for users must list.
    pub fn rule_name(&self) -> String {
        let name = format!("api_{}", self.name);
        crate::rights::replacement(&name).map_or(name, str::to_owned)
    }
}
