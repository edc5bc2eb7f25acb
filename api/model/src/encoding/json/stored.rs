//! Decodes JSON that Ballast wrote itself: log entries, snapshots, backups and responses.
//!
//! serde compiles a type's decoder once for each deserializer that reads it, and the decoders of the specs are several
//! megabytes of code. So specs are read by only two deserializers: that of `serde_json::from_str`, which these functions
//! use, and [`Given`](super::Given) for user input. `cargo xtask check` counts the copies in `ballastd`.

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::{Error, Value};

/// Like `serde_json::from_slice`, for types that contain specs.
///
/// # Errors
/// If `json` is not UTF-8, or not a `T`.
pub fn from_slice<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T, Error> {
    serde_json::from_str(std::str::from_utf8(json).map_err(Error::custom)?)
}

/// Like `serde_json::from_value`, for types that contain specs.
///
/// # Errors
/// If `value` is not a `T`.
pub fn from_value<T: DeserializeOwned>(value: &Value) -> Result<T, Error> {
    serde_json::from_str(&value.to_string()).map_err(without_position)
}

/// For `deserialize_with` on a field that contains specs, inside a type that serde buffers: a tagged enum, or a struct
/// with a flattened field.
///
/// # Errors
/// If the input is not a `T`.
pub(crate) fn buffered<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<T, D::Error> {
    from_value(&Value::deserialize(deserializer)?).map_err(D::Error::custom)
}

/// Removes the line and column, which refer to a text that the caller has never seen.
fn without_position(error: Error) -> Error {
    match error.to_string().rsplit_once(" at line ") {
        Some((message, _)) => Error::custom(message),
        None => error,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::spec::pool::PoolSpec;

    #[test]
    fn errors_are_those_of_serde_json() {
        let value = json!({ "members": [{ "address": "10.0.0.1", "port": "80 at line 3" }] });
        assert_eq!(
            from_value::<PoolSpec>(&value).unwrap_err().to_string(),
            r#"invalid type: string "80 at line 3", expected u16"#
        );
        assert!(from_slice::<Value>(b"\"\xff\"").is_err());
    }
}
