use serde_json::{Value, json};

use crate::base::kind::Kind;
use crate::config::reading::read_draft;

fn error(kind: Kind, spec: &Value) -> (String, String) {
    let error = read_draft(kind, json!({ "name": "a", "spec": spec }), "").unwrap_err();
    (error.message_key.unwrap().id, error.message)
}

#[test]
fn errors_of_parsers_keep_their_keys_through_serde() {
    for (kind, spec, id) in [
        (Kind::Region, json!({ "cidrs": ["x"] }), "field.invalid_cidr"),
        (Kind::Region, json!({ "cidrs": ["10.0.0.1/8"] }), "field.invalid_text"),
        (Kind::VirtualServer, json!({ "port_ranges": ["x"] }), "field.invalid_port_range"),
        (Kind::Monitor, json!({ "http": { "expect_status": [7] } }), "monitor.invalid_status"),
        (Kind::User, json!({ "scope": ["x"] }), "field.invalid_selector"),
        (Kind::Pool, json!({ "members": [{ "address": "x" }] }), "pool.invalid_member_address"),
    ] {
        assert_eq!(error(kind, &spec).0, id, "{spec}");
    }
}

#[test]
fn the_key_of_an_earlier_error_is_not_reused() {
    assert!(serde_json::from_value::<crate::spec::policy::Cidr>(json!("x")).is_err());
    assert_eq!(error(Kind::Pool, &json!({ "members": 7 })).0, "json.invalid_type");
}

#[test]
fn type_errors_speak_of_json() {
    let port = |port: Value| json!({ "members": [{ "address": "::1", "port": port }] });
    for (spec, expected) in [
        (json!({ "members": 7 }), "must be a list (got 7)"),
        (json!({ "members": {} }), "must be a list (got {…})"),
        (json!({ "members": [{ "address": "::1" }] }), "is missing the required field `port`"),
        (
            json!({ "protocol": "h3" }),
            "must be one of `http1`, `http2`, `fastcgi`, `uwsgi` (got `h3`)",
        ),
        (port(json!("80")), "must be a non-negative integer (got \"80\")"),
        (port(json!(99_999)), "must be between 1 and 65535 (got 99999)"),
        (json!({ "members": [{ "weight": -1 }] }), "must not be negative (got -1)"),
    ] {
        assert_eq!(error(Kind::Pool, &spec).1, expected, "{spec}");
    }
}

#[test]
fn errors_quote_no_secret_and_suggest_no_field_of_the_server() {
    for (kind, spec) in [
        (Kind::User, json!({ "password": 1_234_567 })),
        (Kind::Policy, json!({ "secrets": "1234567" })),
        (Kind::Policy, json!({ "secrets": { "a": 1_234_567 } })),
        (Kind::Certificate, json!({ "private_key_pem": 1_234_567 })),
    ] {
        let error = read_draft(kind, json!({ "name": "a", "spec": spec }), "").unwrap_err();
        assert!(!json!(error).to_string().contains("1234567"), "{error:?}");
    }
    let (_, message) = error(Kind::Certificate, &json!({ "key": "" }));
    assert!(message.contains("`private_key_pem`") && !message.contains("sealed"), "{message}");
}
