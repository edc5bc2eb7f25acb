//! Reads user input into the model's types, strictly, and reports each type error with its JSON pointer.

use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_path_to_error::{Path, Segment};

use super::{Given, mismatch};
use crate::base::validate::FieldError;

/// Reads a `T`.
///
/// # Errors
/// Returns the first type error in `value`.
pub fn read_as<T: DeserializeOwned>(value: Value) -> Result<T, FieldError> {
    serde_path_to_error::deserialize(Given(value))
        .map_err(|error| type_error("", error.path(), &error.inner().to_string()))
}

/// Converts a serde error message and path into a field error with a JSON pointer.
pub(crate) fn type_error(prefix: &str, path: &Path, serde_message: &str) -> FieldError {
    let mut pointer = prefix.to_owned();
    for segment in path {
        let segment = match segment {
            Segment::Seq { index } => index.to_string(),
            Segment::Map { key } => key.replace('~', "~0").replace('/', "~1"),
            Segment::Enum { variant } => variant.clone(),
            Segment::Unknown => continue,
        };
        pointer.push('/');
        pointer.push_str(&segment);
    }
    let (code, message) = mismatch::explain(serde_message, &pointer);
    FieldError::new(pointer, code, message)
}
