//! Turns serde's errors into keyed messages that speak of JSON, not of Rust types.

use std::cell::Cell;

use crate::base::message::Message;
use crate::message;

/// What a visitor passes to serde as its expectation if it accepts an object or a boolean.
pub(crate) const OBJECT_OR_BOOLEAN: &str = "an object, true or false";

/// serde_json's expectation for an externally tagged enum.
const SINGLE_KEY: &str = "map with a single key";

/// Fields that only the server sets, which are not suggested in place of an unknown one.
const SERVER_FIELDS: [&str; 10] = [
    "fingerprint_sha256",
    "given_states",
    "obtained",
    "password_hash",
    "password_sealed",
    "private_key_sealed",
    "recovery_hashes",
    "secret_hash",
    "secret_sealed",
    "secrets_sealed",
];

thread_local! {
    /// The last message given to [`invalid`]. A serde error holds only text, so the key travels beside it.
    static LAST: Cell<Option<Message>> = const { Cell::new(None) };
}

/// The error of a `Deserialize` implementation, with a key that [`explain`] recovers.
pub(crate) fn invalid<E: serde::de::Error>(message: Message) -> E {
    let error = E::custom(&message);
    LAST.set(Some(message));
    error
}

/// The code and message for the error that serde just reported at `pointer`.
pub(super) fn explain(error: &str, pointer: &str) -> (&'static str, Message) {
    if let Some(message) = LAST.take().filter(|message| message.text == error) {
        return ("invalid_type", message);
    }
    if let Some(field) = error.strip_prefix("missing field ") {
        return (
            "required",
            message!("json.missing_field", "is missing the required field {field}", field),
        );
    }
    let Some((found, expected)) = error.rsplit_once(", expected ") else {
        return without_expectation(error);
    };
    let choices = || expected.trim_start_matches("one of ").replace("` or `", "`, `");
    let writable = || {
        let is_writable = |field: &&str| !SERVER_FIELDS.contains(&field.trim_matches('`'));
        choices().split(", ").filter(is_writable).collect::<Vec<_>>().join(", ")
    };
    if let Some(field) = found.strip_prefix("unknown field ") {
        let message = message!(
            "json.unknown_field_among",
            "unknown field {field}; expected one of {expected}",
            field,
            expected = writable()
        );
        return ("unknown_field", message);
    }
    if let Some(value) = found.strip_prefix("unknown variant ") {
        let message = message!(
            "json.unknown_value",
            "must be one of {expected} (got {value})",
            value,
            expected = choices()
        );
        return ("unknown_value", message);
    }
    if is_secret(pointer) {
        let expected = json_type(expected);
        return ("invalid_type", message!("json.invalid_secret", "must be {expected}", expected));
    }
    if let ("u8" | "u16" | "u32", Some(number)) =
        (expected, found.strip_prefix("invalid value: integer `"))
    {
        return ("out_of_range", out_of_range(number.trim_end_matches('`'), pointer));
    }
    let found = found.strip_prefix("invalid type: ").or(found.strip_prefix("invalid value: "));
    let Some(found) = found else { return without_expectation(error) };
    let message = message!(
        "json.invalid_type",
        "must be {expected} (got {found})",
        expected = json_type(expected),
        found = json_value(found)
    );
    let hint = if expected == SINGLE_KEY && pointer.contains("/when") {
        message!("json.combine_conditions", "combine several conditions with {{\"all\": [...]}}")
    } else if pointer.contains("/spec/ports/") && found.starts_with("string") {
        message!("json.use_port_ranges", "list ranges in port_ranges, such as \"8000-8010\"")
    } else {
        return ("invalid_type", message);
    };
    ("invalid_type", Message::clauses([message, hint]))
}

/// Whether the value at `pointer` is write-only, so that errors must not quote it.
fn is_secret(pointer: &str) -> bool {
    let words = [
        "acl_token",
        "hmac_key",
        "htpasswd",
        "passphrase",
        "password",
        "private_key",
        "routing_key",
        "secret",
        "webhook/url",
    ];
    // A region's source that is written as a plain URL can contain a key.
    let is_source = pointer
        .trim_end_matches(|c: char| c == '/' || c.is_ascii_digit())
        .ends_with("/spec/sources");
    words.iter().any(|word| pointer.contains(word)) || pointer.ends_with("/webhook") || is_source
}

/// The error for a number that does not fit its Rust type. The field's own range is usually narrower and not known here.
fn out_of_range(value: &str, pointer: &str) -> Message {
    if pointer.ends_with("port") || pointer.contains("/ports/") {
        let (min, max) = (1, u16::MAX);
        message!(
            "field.out_of_range",
            "must be between {min} and {max} (got {value})",
            min,
            max,
            value
        )
    } else if value.starts_with('-') {
        message!("json.negative", "must not be negative (got {value})", value)
    } else {
        message!("json.too_large", "is too large (got {value})", value)
    }
}

fn without_expectation(error: &str) -> (&'static str, Message) {
    let code = match error {
        _ if error.starts_with("unknown field") => {
            return ("unknown_field", message!("json.unknown_field", "is not a known field"));
        }
        _ if error.starts_with("unknown variant") => "unknown_value",
        _ => "invalid_type",
    };
    let message = match error {
        "invalid IP address syntax" => {
            message!("json.invalid_ip_address", "must be an IP address, such as 192.0.2.10")
        }
        "invalid socket address syntax" => message!(
            "json.invalid_socket_address",
            "must be an IP address and port, such as 192.0.2.10:53"
        ),
        cause => message!("json.invalid_value", "is not valid: {cause}", cause),
    };
    (code, message)
}

/// The JSON type for what serde expected.
fn json_type(expected: &str) -> Message {
    match expected {
        "u8" | "u16" | "u32" | "u64" | "usize" => {
            message!("json.unsigned_integer", "a non-negative integer")
        }
        "i8" | "i16" | "i32" | "i64" => message!("json.integer", "an integer"),
        "f32" | "f64" => message!("json.number", "a number"),
        "a string" => message!("json.string", "a string"),
        "a boolean" => message!("json.boolean", "true or false"),
        "a sequence" => message!("json.list", "a list"),
        SINGLE_KEY => message!("json.single_key_object", "an object with one key"),
        OBJECT_OR_BOOLEAN => message!("json.object_or_boolean", "an object, true or false"),
        "struct Draft" => message!("json.resource_object", "an object with name and spec"),
        _ if expected == "a map"
            || expected.starts_with("struct ")
            || expected.starts_with("internally tagged enum ") =>
        {
            message!("json.object", "an object")
        }
        _ => Message::verbatim(expected),
    }
}

/// The value that serde found, as JSON writes it.
fn json_value(found: &str) -> &str {
    match found {
        "map" => "{…}",
        "sequence" => "[…]",
        _ => match found.strip_prefix("string ") {
            Some(quoted) => quoted,
            None => found.split('`').nth(1).unwrap_or(found),
        },
    }
}

#[cfg(test)]
mod tests;
