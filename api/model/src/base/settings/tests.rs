use serde_json::json;

use super::*;

/// A struct with every kind of declaration.
#[settings(default)]
#[derive(Debug, PartialEq)]
struct Outer {
    /// Timeout. It applies to 1.5 attempts.
    #[field(default = 3_000, range = 10..=86_400_000)]
    timeout_ms: u64,
    /// Codes.
    #[field(omit_default, count = 0..=2, range = 200..=599)]
    statuses: Vec<u16>,
    /// A name.
    #[field(length = 2..=1_024)]
    name: Option<String>,
    /// Whether it is on.
    #[field(default = true, since = IDENTITIES)]
    enabled: bool,
    /// Keys.
    #[field(omit_default)]
    keys: Vec<Key>,
}

/// An internally tagged enum.
#[settings]
#[derive(Debug, PartialEq)]
#[serde(tag = "type")]
enum Key {
    /// A cookie.
    AppCookie {
        /// Size.
        #[field(default = 64, range = 1..=2_048)]
        max_bytes: u32,
    },
    /// A header.
    Header {
        /// Size.
        #[field(default = 8, range = 1..=16)]
        max_bytes: u32,
    },
}

#[test]
fn omitted_fields_get_their_defaults_and_newer_ones_are_not_serialized() {
    let read = |value| serde_json::from_value::<Outer>(value);
    assert_eq!(read(json!({})).unwrap(), Outer::default());
    assert_eq!(json!(Outer::default()), json!({ "timeout_ms": 3_000 }));
    let given = read(json!({ "enabled": false, "keys": [{ "type": "app_cookie" }] })).unwrap();
    let keys = json!([{ "type": "app_cookie", "max_bytes": 64 }]);
    assert_eq!(json!(given), json!({ "timeout_ms": 3_000, "enabled": false, "keys": keys }));
    assert!(read(json!({ "other": 1 })).is_err());
    assert!(read(json!({ "keys": [{ "type": "header", "other": 1 }] })).is_err());
}

#[test]
fn limits_are_inclusive_and_are_checked_in_nested_values() {
    let pointers = |value| {
        let mut errors = FieldErrors::default();
        serde_json::from_value::<Outer>(value).unwrap().check_limits(&mut errors);
        errors.into_vec().into_iter().map(|error| error.pointer).collect::<Vec<_>>()
    };
    let keys =
        |max_bytes| json!([{ "type": "app_cookie" }, { "type": "header", "max_bytes": max_bytes }]);
    let valid = json!({ "timeout_ms": 10, "statuses": [200, 599], "name": "ab", "keys": keys(16) });
    assert_eq!(pointers(valid), [""; 0]);
    let invalid =
        json!({ "timeout_ms": 9, "statuses": [200, 600, 200], "name": "a", "keys": keys(17) });
    let expected = ["/timeout_ms", "/statuses", "/statuses/1", "/name", "/keys/1/max_bytes"];
    assert_eq!(pointers(invalid), expected);
}

#[cfg(feature = "openapi")]
#[test]
fn schemas_state_defaults_and_limits() {
    use utoipa::PartialSchema;

    let mut types = Vec::new();
    schema::collect_types(Outer::shape(), &mut types);
    let (mut outer, mut key) = (json!(Outer::schema()), json!(Key::schema()));
    types[0].complete(&mut outer);
    types[1].complete(&mut key);
    let keywords = |schema: &Value, names: &[&str]| {
        json!(names.iter().map(|it| &schema[it]).collect::<Vec<_>>())
    };
    let number = ["default", "minimum", "maximum", "description"];

    let fields = &outer["properties"];
    let text = "Timeout (10 ms to 1 day). It applies to 1.5 attempts.";
    assert_eq!(keywords(&fields["timeout_ms"], &number), json!([3_000, 10, 86_400_000, text]));
    let text = "Codes (up to 2, each 200 to 599).";
    assert_eq!(keywords(&fields["statuses"], &["maxItems", "description"]), json!([2, text]));
    assert_eq!(fields["statuses"]["items"]["maximum"], 599);
    let text = "A name (2 to 1,024 bytes).";
    assert_eq!(
        keywords(&fields["name"], &["default", "maxLength", "description"]),
        json!([null, 1_024, text])
    );
    let size = |i: usize| keywords(&key["oneOf"][i]["properties"]["max_bytes"], &number);
    assert_eq!(size(0), json!([64, 1, 2_048, "Size (1 byte to 2 KiB)."]));
    assert_eq!(size(1), json!([8, 1, 16, "Size (1 byte to 16 bytes)."]));
}
