//! The keys that make `ballastctl` read a value from the environment or from a file.
//!
//! Invariant: data from a cluster never becomes such a reference. The API refuses these keys. For data that an earlier
//! version stored, JSON output escapes them, and `ballastctl` only follows a key that is spelled literally.

use serde_json::Value;

/// The key of a text with environment variables. In YAML, it is the tag `!env`.
pub const ENV: &str = "$env";
/// The same for a field that takes a number or a boolean. In YAML, it is the tag `!env-value`.
pub const ENV_VALUE: &str = "$env-value";
/// The key of a file whose text is the value. In YAML, it is the tag `!file`.
pub const FILE: &str = "$file";
/// All of these keys.
pub const KEYS: [&str; 3] = [ENV, ENV_VALUE, FILE];

/// Whether a JSON text from `serde_json` may have one of the [`KEYS`].
pub fn may_occur(json: &str) -> bool {
    json.contains("\"$env") || json.contains("\"$file")
}

/// Escapes the dollar sign of the [`KEYS`] in a JSON text from `serde_json`. The text means the same to every parser.
pub fn escape(json: String) -> String {
    if !may_occur(&json) {
        return json;
    }
    KEYS.iter().fold(json, |json, key| {
        json.replace(&format!("\"{key}\":"), &format!("\"\\u0024{}\":", &key[1..]))
    })
}

/// The JSON pointer of each of the [`KEYS`] in `value`.
pub fn pointers(value: &Value) -> Vec<String> {
    let below = |segment: String, inner| {
        pointers(inner).into_iter().map(move |it| format!("/{segment}{it}"))
    };
    match value {
        Value::Array(list) => {
            list.iter().enumerate().flat_map(|(i, it)| below(i.to_string(), it)).collect()
        }
        Value::Object(fields) => {
            let own =
                KEYS.iter().filter(|key| fields.contains_key(**key)).map(|key| format!("/{key}"));
            let nested = fields
                .iter()
                .flat_map(|(key, it)| below(key.replace('~', "~0").replace('/', "~1"), it));
            own.chain(nested).collect()
        }
        _ => Vec::new(),
    }
}
