//! A resource that was read can be sent back unchanged, because the fields that the server sets are ignored.

use serde_json::{Map, Value, json};

/// Fields of every resource that only the server sets.
const SET_BY_SERVER: [&str; 4] = ["uid", "revision", "created_at_ms", "updated_at_ms"];

/// Puts these fields into the schemas of what is sent, as those of what is read have them.
pub(super) fn take_what_is_read(schemas: &mut Map<String, Value>) {
    let specs = schemas.keys().filter_map(|name| name.strip_prefix("Draft_")).map(str::to_owned);
    for spec in specs.collect::<Vec<_>>() {
        let read = schemas[&format!("Resource_{spec}")]["properties"].clone();
        let sent = &mut schemas[&format!("Draft_{spec}")]["properties"];
        for field in SET_BY_SERVER {
            sent[field].clone_from(&read[field]);
            sent[field]["readOnly"] = true.into();
        }
        sent["status"] = json!({ "description": "Runtime status, returned with `?status=true`.", "readOnly": true });
        sent["warnings"] = json!({ "description": "Warnings returned in the response to a write.", "readOnly": true });
    }
}
