use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;

use super::*;

fn refused(text: &str) -> String {
    read(text.as_bytes()).unwrap_err().to_string()
}

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

#[test]
fn a_document_is_the_same_in_every_encoding_that_programs_save_it_in() {
    let text = "{\"name\": \"Grüße 😀\"}\r\n";
    let marked = format!("\u{feff}{text}");
    for bytes in [
        text.as_bytes().to_vec(),
        marked.as_bytes().to_vec(),
        utf16(&marked, u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
        utf16(text, u16::to_le_bytes),
        utf16(text, u16::to_be_bytes),
    ] {
        assert_eq!(read(&bytes).unwrap(), json!({ "name": "Grüße 😀" }), "{bytes:?}");
    }
}

#[test]
fn texts_in_other_encodings_are_refused_with_what_to_do() {
    let latin1 = b"{\n \"name\": \"Gr\xfc\xdfe\"}";
    let said = read(latin1).unwrap_err().to_string();
    assert_eq!(said, "line 2 column 13: byte 0xfc is not valid UTF-8; save the file as UTF-8");
    let mut cut = utf16("\u{feff}{}", u16::to_le_bytes);
    cut.pop();
    assert!(read(&cut).unwrap_err().why.contains("save the file as UTF-8"));
    assert!(read(b"\xff\xfe\0\0{\0\0\0}\0\0\0").unwrap_err().why.contains("UTF-32"));
}

#[test]
fn a_key_that_stands_twice_is_refused_at_any_depth_with_the_place_of_the_second() {
    for (text, said) in [
        ("{\"pools\": [],\n \"pools\": []}", "line 2 column 2: duplicate key \"pools\""),
        (
            "{\"pools\": [{}, {\"spec\": {\"a\": 1, \"ü\": 2, \"a\": 1}}]}",
            "line 1 column 42: duplicate key \"a\" in /pools/1/spec",
        ),
        ("{\"a\\\"\": 1, \"a\\u0022\": 1}", "line 1 column 12: duplicate key \"a\\\"\""),
        ("[{\"\": 1, \"\": {\"\": 1}}]", "line 1 column 10: duplicate key \"\" in /0"),
    ] {
        assert_eq!(refused(text), said);
    }
    assert!(parse("{\"a\": {\"a\": 1}, \"b\": [{\"a\": 1}, {\"a\": 1}]}").is_ok());
    let long = "k".repeat(10_000);
    assert!(refused(&format!("{{\"{long}\": 1, \"{long}\": 1}}")).len() < 200);
}

#[test]
fn what_is_no_json_is_called_by_its_name() {
    for (text, why) in [
        ("", "the input is empty"),
        (" \n", "the input is empty"),
        ("{ // the shop\n}", "JSON does not allow comments"),
        ("{\"a\": 1, /* b */ \"b\": 2}", "JSON does not allow comments"),
        ("{\"a\": 1 # b\n}", "JSON does not allow comments"),
        ("# the shop\npools:\n- name: web\n", "JSON does not allow comments"),
        ("pools:\n- name: web\n", "begins with \"pools:\"; YAML"),
        ("---\npools: []\n", "YAML"),
        ("{pools: []}", "keys must be in double quotes"),
        ("{'pools': []}", "strings must be in straight double quotes"),
        ("{“pools”: []}", "strings must be in straight double quotes"),
        ("{\"weight\": NaN}", "\"NaN\" is not a valid value"),
        ("{\"enabled\": True}", "\"True\" is not a valid value"),
        ("{\"pools\": [", "is truncated"),
        ("{\"pools\": [],}", "trailing comma"),
        ("{} {}", "trailing characters"),
    ] {
        let said = refused(text);
        assert!(said.contains(why), "{text}: {said}");
    }
}

#[test]
fn depth_and_size_of_numbers_have_a_bound() {
    assert!(refused(&"[".repeat(1_000_000)).contains("nested too deep"));
    assert!(refused(&"{\"a\":".repeat(1_000_000)).contains("nested too deep"));
    assert!(refused("{\"a\": 1e999}").contains("the number is too large"));
    assert!(refused(&format!("[{}]", "9".repeat(100_000))).contains("the number is too large"));
    assert_eq!(parse("[18446744073709551615, -1, 0.5]").unwrap(), json!([u64::MAX, -1, 0.5]));
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Outer {
    name: String,
    count: u16,
    inner: Vec<Inner>,
    labels: BTreeMap<String, String>,
    form: Option<Form>,
    tagged: Option<Tagged>,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
struct Inner {
    address: String,
    #[serde(default = "one")]
    weight: u32,
}

fn one() -> u32 {
    1
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Form {
    Keep,
    Pool(String),
    Redirect {
        to: String,
        #[serde(default)]
        status: u16,
    },
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case", tag = "type", deny_unknown_fields)]
enum Tagged {
    Cookie {
        #[serde(default)]
        ttl_s: u64,
    },
    Source,
}

#[test]
fn null_is_not_given_wherever_a_field_may_be_left_out() {
    let read = |value: Value| Outer::deserialize(Given(value)).map_err(|error| error.to_string());
    let all = json!({
        "name": null, "count": null, "inner": [{ "address": "a", "weight": null }], "labels": null,
        "form": { "pool": null, "redirect": { "to": "b", "status": null } },
        "tagged": { "type": "cookie", "ttl_s": null, "idle_s": null },
    });
    let expected = Outer {
        inner: vec![Inner { address: "a".to_owned(), weight: 1 }],
        form: Some(Form::Redirect { to: "b".to_owned(), status: 0 }),
        tagged: Some(Tagged::Cookie { ttl_s: 0 }),
        ..Outer::default()
    };
    assert_eq!(read(all), Ok(expected));
    let forms = |form: Value| read(json!({ "form": form })).map(|read| read.form);
    assert_eq!(forms(json!("keep")), Ok(Some(Form::Keep)));
    assert_eq!(forms(json!({ "keep": null })), Ok(Some(Form::Keep)));
    assert_eq!(forms(json!({ "pool": "a", "keep": null })), Ok(Some(Form::Pool("a".to_owned()))));
    for (wrong, why) in [
        (json!({ "nmae": null }), "unknown field `nmae`"),
        (json!({ "inner": [{ "address": null }] }), "missing field `address`"),
        (json!({ "inner": [null] }), "invalid type: null"),
        (json!({ "labels": { "team": null } }), "invalid type: null"),
        (json!({ "form": { "pool": null } }), "invalid type: null"),
        (json!({ "form": { "pool": "a", "redirect": { "to": "b" } } }), "map with a single key"),
        (json!({ "form": { "pool": "a", "split": null } }), "map with a single key"),
        (json!({ "count": "1" }), "invalid type: string"),
        (json!({ "count": 1.5 }), "invalid type: floating point"),
        (json!({ "count": 65_536.0 }), "invalid value: integer `65536`"),
        (json!({ "count": -1.0 }), "invalid value: integer `-1`"),
    ] {
        let said = read(wrong.clone()).unwrap_err();
        assert!(said.contains(why), "{wrong}: {said}");
    }
    assert_eq!(read(json!({ "count": 8080.0 })).unwrap().count, 8080);
}

/// It would take hours if each backslash were counted from the first.
#[test]
fn a_long_key_that_stands_twice_takes_no_longer_than_any() {
    let key = "\\\\".repeat(8_000_000);
    let error = parse(&format!("{{\"{key}\":1,\"{key}\":1}}")).unwrap_err();
    assert!(error.why.contains("duplicate key"), "{error}");
}

proptest::proptest! {
    /// As serde_json reads it, but for what could mean two things.
    #[test]
    fn whatever_comes_is_read_or_refused(text in "[{}\\[\\]\":,\\\\u1eü \n/#'-]{0,24}", bytes: Vec<u8>) {
        let _is_no_panic = read(&bytes);
        match (parse(&text), serde_json::from_str::<Value>(&text)) {
            (Ok(read), Ok(expected)) => assert_eq!(read, expected),
            (Err(error), Ok(_)) => assert!(error.why.contains("duplicate key"), "{text:?}: {error}"),
            (Ok(_), Err(error)) => panic!("{text:?}: {error}"),
            (Err(_), Err(_)) => {}
        }
    }
}

#[test]
fn common_syntax_errors_have_keys() {
    for text in [
        "{\"a\": 1,}",
        "{} {}",
        "{\"a\": 1，\"b\": 2}",
        "[1 2]",
        "{\"a\"：1}",
        "{\"a\": }",
        "[nope]",
        "[\"\\d\"]",
        "[01]",
        "[\"a\n]",
    ] {
        assert!(parse_keyed(text).unwrap_err().why.key.is_some(), "{text}");
    }
}
