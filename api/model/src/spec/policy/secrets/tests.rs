use serde_json::{Value, json};

use super::*;
use crate::base::resource::Spec;

fn policy(value: &str, secrets: &Value) -> PolicySpec {
    let rule = json!({ "name": "r", "request_headers": { "set": { "X-Key": value } } });
    serde_json::from_value(json!({ "rules": [rule], "secrets": secrets })).unwrap()
}

fn errors_of(policy: &PolicySpec) -> Vec<String> {
    let mut errors = FieldErrors::default();
    policy.validate(&mut errors);
    errors.into_vec().into_iter().map(|it| format!("{} {}", it.pointer, it.code)).collect()
}

#[test]
fn a_secret_is_literal_text_whatever_it_contains() {
    let spec = policy("$$ ${secret.a} ${host} ${jwt.sub} $${secret.a}", &json!({}));
    let rules = spec.rules_with(&Secrets::from_iter([("a", "x${path}$1")]));
    let value = &rules[0].request_headers.set["X-Key"];
    assert_eq!(value.as_str(), "$$ x$${path}$$1 ${host} ${jwt.sub} $${secret.a}");
}

#[test]
fn given_values_replace_stored_ones_and_unused_ones_are_dropped() {
    let mut spec = policy("${secret.a}${secret.b}${secret.c}", &json!({ "a": "new" }));
    let stored = Secrets::from_iter([("a", "old"), ("b", "kept"), ("z", "unused")]);
    let mut errors = FieldErrors::default();
    let needed = spec.take_secrets(&stored, &mut errors);
    assert_eq!(needed, Secrets::from_iter([("a", "new"), ("b", "kept")]));
    assert!(spec.secrets.is_empty());
    let pointers: Vec<_> = errors.into_vec().into_iter().map(|it| it.pointer).collect();
    assert_eq!(pointers, ["/secrets/c"]);
    assert_eq!(format!("{needed:?}"), r#"{"a", "b"}"#);
}

#[test]
fn secrets_must_be_valid_header_values_and_go_to_members_only() {
    let spec = policy("${secret.a}", &json!({ "a": "x\r\nEvil: 1", "b": "y" }));
    assert_eq!(errors_of(&spec), ["/secrets/a invalid_header_value", "/secrets/b unused_secret"]);
    let rule = json!({
        "name": "r",
        "response_headers": { "add": { "X-Key": "${secret.a}" } },
        "action": { "redirect": { "host": "${secret.a}" } },
    });
    assert_eq!(
        errors_of(&serde_json::from_value(json!({ "rules": [rule] })).unwrap()),
        [
            "/rules/0/action/redirect/host invalid_template",
            "/rules/0/response_headers/add/X-Key not_allowed"
        ]
    );
}
