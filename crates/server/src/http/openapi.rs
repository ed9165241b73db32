//! The OpenAPI 3.1 document, built from the table of operations and the JSON types.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::Schema;
use utoipa::{PartialSchema as _, ToSchema as _};

use super::call::INDEX;
use super::operations::{self, ALWAYS, Content, Operation, Parameter};
use super::problem::{MEDIA_TYPE, Told};

const ABOUT: &str = "The HTTP API of Alluvium, a lakehouse replicated through a Raft log. A \
                     dataset is a table. Every response has a log index in the Alluvium-Index \
                     header. Errors are RFC 9457 problem details.";

/// Returns the document.
pub(super) fn document() -> Value {
    let mut paths: BTreeMap<String, Map<String, Value>> = BTreeMap::new();
    for operation in operations::all() {
        // A pattern that takes slashes, too, is written as any other there.
        let path = paths.entry(operation.path.replace("{*", "{")).or_default();
        path.insert(operation.method.name().to_owned(), described(operation));
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Alluvium",
            "version": env!("CARGO_PKG_VERSION"),
            "description": ABOUT,
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "paths": paths,
        "components": {
            "schemas": schemas(),
            "securitySchemes": {
                "token": { "type": "http", "scheme": "bearer", "description": "USER.SECRET" },
                "password": { "type": "http", "scheme": "basic" },
            },
        },
        // A server that only this machine reaches may ask nobody.
        "security": [{}, { "token": [] }, { "password": [] }],
    })
}

/// Returns every document that an operation takes or gives, and those within them, by name.
fn schemas() -> BTreeMap<String, Value> {
    let described = |(name, schema)| {
        let mut schema = serde_json::to_value(schema).expect("a schema has a JSON form");
        complete(&mut schema);
        (name, schema)
    };
    named().into_iter().map(described).collect()
}

fn named() -> Vec<(String, RefOr<Schema>)> {
    let mut all = vec![(Told::name().into_owned(), Told::schema())];
    for operation in operations::all() {
        let given = operation.gives.iter().flat_map(|(_, contents)| contents.iter());
        for shape in operation.takes.iter().chain(given).filter_map(|content| content.shape) {
            (shape.schemas)(&mut all);
        }
    }
    all
}

/// Says what the macro leaves out: where integers end, and that a variant has one name and no fields but its own.
fn complete(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            let end = match fields.get("format").and_then(Value::as_str) {
                Some("int32") => Some(u64::from(u32::MAX)),
                Some("int64") => Some(u64::MAX),
                _ => None,
            };
            let is_unsigned = fields.get("minimum").and_then(Value::as_u64) == Some(0);
            if let Some(end) = end.filter(|_| is_unsigned) {
                // The format would end them at half of that.
                fields.remove("format");
                fields.insert("maximum".to_owned(), end.into());
            }
            if let Some(Value::Array(variants)) = fields.get_mut("oneOf") {
                variants.iter_mut().for_each(close);
            }
            fields.values_mut().for_each(complete);
        }
        Value::Array(values) => values.iter_mut().for_each(complete),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn close(variant: &mut Value) {
    let Some(Value::Object(fields)) = variant.get_mut("properties") else { return };
    for field in fields.values_mut().filter(|field| field.get("properties").is_some()) {
        field["additionalProperties"] = false.into();
    }
    variant["additionalProperties"] = false.into();
}

fn described(operation: &Operation) -> Value {
    let mut described = json!({
        "operationId": operation.name,
        "summary": operation.summary,
        "parameters": parameters(operation),
        "responses": responses(operation),
    });
    if !operation.takes.is_empty() {
        described["requestBody"] = json!({
            "required": !operation.is_body_optional,
            "content": contents(operation.takes),
        });
    }
    described
}

fn parameters(operation: &Operation) -> Vec<Value> {
    let one = |place: &str, parameter: &Parameter| {
        let schema = match parameter.kind {
            // Indexes, counts and times: none is negative.
            "integer" => json!({ "type": "integer", "minimum": 0, "maximum": u64::MAX }),
            "count" => json!({ "type": "integer", "minimum": 1, "maximum": u64::MAX }),
            "entries" => json!({ "type": "integer", "minimum": 1, "maximum": u32::MAX }),
            // Nineteen digits are always an index.
            "session" => json!({ "type": "string", "pattern": "^[0-9]{1,19}/[0-9]{1,19}$" }),
            "etag" => {
                json!({ "type": "string", "pattern": "^(\"[0-9]{1,19}\"|[0-9]{1,19})$" })
            }
            "key" => {
                json!({ "type": "string", "minLength": 1, "maxLength": 1_024 })
            }
            "star" => json!({ "type": "string", "pattern": "^\\*$" }),
            "required" => json!({ "type": "string" }),
            kind => json!({ "type": kind }),
        };
        json!({
            "name": parameter.name,
            "in": place,
            "description": parameter.about,
            "required": place == "path" || parameter.kind == "required",
            "schema": schema,
        })
    };
    let is_bucket = operation.path.starts_with("/storage/");
    let about = if is_bucket { "The bucket name." } else { "The table name." };
    let name = Parameter { name: "name", kind: "string", about };
    let key = Parameter { name: "key", kind: "key", about: "The object key; may contain slashes." };
    let id = Parameter { name: "id", kind: "string", about: "The profile name." };
    let erasure = Parameter { name: "erasure", kind: "integer", about: "The ID of the erasure." };
    let in_path =
        [("{name}", &name), ("{id}", &id), ("{erasure}", &erasure), ("{*key}", &key)].into_iter();
    let in_path = in_path.filter(|(part, _)| operation.path.contains(part));
    let in_path = in_path.map(|(_, parameter)| one("path", parameter));
    let in_query = operation.parameters.iter().map(|parameter| one("query", parameter));
    let in_headers = operation.headers.iter().chain(&ALWAYS).map(|header| one("header", header));
    in_path.chain(in_query).chain(in_headers).collect()
}

fn responses(operation: &Operation) -> Value {
    let about = "The log index that was read or written.";
    let index = json!({ "description": about, "schema": { "type": "integer" } });
    let one = |(code, given): &(u16, &[Content])| {
        let description = if *code < 400 { "Success." } else { "Not ready." };
        let response = json!({
            "description": description,
            "headers": { INDEX: index },
            "content": contents(given),
        });
        (code.to_string(), response)
    };
    let mut responses: Map<String, Value> = operation.gives.iter().map(one).collect();
    let schema = json!({ "$ref": format!("#/components/schemas/{}", Told::name()) });
    let refused = json!({
        "description": "An error.",
        "headers": { INDEX: index },
        "content": { MEDIA_TYPE: { "schema": schema } },
    });
    responses.insert("default".to_owned(), refused);
    Value::Object(responses)
}

fn contents(contents: &[Content]) -> Value {
    let one = |content: &Content| {
        let described = match content.shape {
            Some(shape) => {
                json!({ "schema": { "$ref": format!("#/components/schemas/{}", (shape.name)()) } })
            }
            None => json!({}),
        };
        (content.media_type.to_owned(), described)
    };
    Value::Object(contents.iter().map(one).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn references(value: &Value, found: &mut Vec<String>) {
        match value {
            Value::Object(fields) => {
                found.extend(fields.get("$ref").and_then(Value::as_str).map(str::to_owned));
                fields.values().for_each(|value| references(value, found));
            }
            Value::Array(values) => values.iter().for_each(|value| references(value, found)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    #[test]
    fn no_two_documents_have_one_name() {
        let mut found = BTreeMap::new();
        for (name, schema) in named() {
            let schema = serde_json::to_value(schema).expect("a schema has a JSON form");
            let other = found.insert(name.clone(), schema.clone());
            assert!(other.is_none_or(|other| other == schema), "{name}");
        }
    }

    #[test]
    fn every_document_that_is_referred_to_is_there_and_every_operation_has_a_name_of_its_own() {
        let document = document();
        let mut found = Vec::new();
        references(&document, &mut found);
        assert!(!found.is_empty());
        for reference in found {
            let pointer = reference.strip_prefix('#').expect("within the document");
            assert!(document.pointer(pointer).is_some(), "{reference}");
        }
        let mut names: Vec<_> = operations::all().map(|operation| operation.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), operations::all().count());
    }
}
