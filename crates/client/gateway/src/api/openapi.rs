//! The OpenAPI 3.1 document, from the [routes](super::ROUTES).

use schemars::generate::SchemaSettings;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::ROUTES;
use super::error::ErrorResponse;
use super::route::Route;

/// The OpenAPI document of the JSON API, for a gateway at `url`.
pub fn openapi(url: &str) -> Value {
    let settings =
        SchemaSettings::draft2020_12().with(|settings| settings.definitions_path = "/components/schemas".into());
    // A field that may be null is optional in a request, but always present in a response.
    let (mut requests, mut responses) = (settings.clone().into_generator(), settings.for_serialize().into_generator());
    let mut paths = json!({});
    for route in ROUTES.iter() {
        paths[route.path][route.method.as_str().to_lowercase()] = operation(route, &mut requests, &mut responses);
    }
    let error = json!({"description": "The request has failed.", "content": content(responses.subschema_for::<ErrorResponse>())});
    let schemas: Map<_, _> =
        requests.take_definitions(true).into_iter().chain(responses.take_definitions(true)).collect();
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Synod",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The JSON API of a gateway. All requests act as the gateway's identity. Times are microseconds since 1970.",
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        },
        "servers": [{"url": url}],
        "security": [{}, {"login": []}],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": {"Error": error},
            "securitySchemes": {"login": {
                "type": "http",
                "scheme": "bearer",
                "description": "The access token of a user, if the gateway has logins.",
            }},
        },
    });
    use_int64(&mut document);
    document
}

/// OpenAPI defines only the formats `int32` and `int64`. Generators for Java and Go take any other for 32 bits with a sign.
fn use_int64(value: &mut Value) {
    if value["format"] == "uint64" {
        value["format"] = "int64".into();
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(use_int64),
        Value::Object(fields) => fields.values_mut().for_each(use_int64),
        _ => {}
    }
}

fn operation(route: &Route, requests: &mut SchemaGenerator, responses: &mut SchemaGenerator) -> Value {
    let error = json!({"$ref": "#/components/responses/Error"});
    let success = json!({"description": "Success.", "content": content((route.schemas.response)(responses))});
    let mut operation = json!({
        "operationId": route.name,
        "summary": route.summary,
        "tags": [route.part.map_or("always", super::ApiPart::name)],
        "parameters": parameters(route, &(route.schemas.parameters)(requests).to_value()),
        "responses": {"200": success, "4XX": error, "5XX": error},
    });
    if let Some(body) = (route.schemas.body)(requests) {
        operation["requestBody"] = json!({"required": true, "content": content(body)});
    }
    operation
}

/// One parameter for each property of `schema`.
fn parameters(route: &Route, schema: &Value) -> Vec<Value> {
    let parameter = |(name, property): (&String, &Value)| {
        let is_in_path = route.path.contains(&format!("{{{name}}}"));
        let mut parameter = json!({
            "name": name,
            "in": if is_in_path { "path" } else { "query" },
            "required": is_in_path,
            "schema": without_null(property),
        });
        if let Some(description) = parameter["schema"].as_object_mut().and_then(|schema| schema.remove("description")) {
            parameter["description"] = description;
        }
        parameter
    };
    schema["properties"].as_object().into_iter().flatten().map(parameter).collect()
}

/// A parameter is left out, and never null.
fn without_null(schema: &Value) -> Value {
    let mut schema = schema.clone();
    if let Some(Value::Array(mut options)) = schema.as_object_mut().and_then(|schema| schema.remove("anyOf")) {
        options.retain(|option| option["type"] != "null");
        match &options[..] {
            [Value::Object(only)] => only.iter().for_each(|(keyword, value)| schema[keyword] = value.clone()),
            _ => schema["anyOf"] = options.into(),
        }
    }
    if let Some(kind) = schema["type"].get(0).cloned() {
        schema["type"] = kind;
    }
    schema
}

fn content(schema: Schema) -> Value {
    json!({"application/json": {"schema": schema.to_value()}})
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// `SYNOD_FIX=1` writes the file.
    #[test]
    fn the_manual_has_the_current_document() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/src/reference/openapi.json");
        let document = format!("{:#}\n", openapi("http://127.0.0.1:8545"));
        if std::env::var_os("SYNOD_FIX").is_some() {
            std::fs::write(&path, &document).unwrap();
        }
        assert!(
            std::fs::read_to_string(path).unwrap() == document,
            "run SYNOD_FIX=1 cargo test -p synod-gateway openapi"
        );
    }
}
