//! References to the schemas of the OpenAPI document.

use ballast_model::Kind;
use serde_json::{Value, json};

/// The schema of a type.
pub fn schema(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

/// The schema of `wrapper<spec of kind>`.
pub fn schema_of(wrapper: &str, kind: Kind) -> Value {
    schema(&format!("{wrapper}_{}", kind.spec_name()))
}
