use serde_json::{Value, json};

use super::*;

const APR1: &str = "$apr1$saltsalt$AAAAAAAAAAAAAAAAAAAAAA";

fn tidied(spec: Value) -> CredentialSetSpec {
    let mut spec: CredentialSetSpec = serde_json::from_value(spec).unwrap();
    spec.tidy();
    spec
}

fn errors_of(spec: &CredentialSetSpec) -> Vec<String> {
    let mut errors = FieldErrors::default();
    spec.validate(&mut errors);
    errors.into_vec().iter().map(|it| format!("{} {}", it.pointer, it.message)).collect()
}

#[test]
fn an_htpasswd_file_adds_users_and_sets_the_hashes_of_listed_ones() {
    let file = format!("# staff\r\nbob:{APR1}:Bob\r\n\r\nann:{APR1}\r\n");
    let spec = tidied(json!({"users": [{"name": "ann"}], "htpasswd": file}));
    let users = ["ann", "bob"].map(|name| json!({"name": name, "password_hash": APR1}));
    assert_eq!(json!(spec), json!({"users": users, "api_keys": []}));
}

#[test]
fn locked_accounts_and_repeated_names_are_skipped() {
    let file = format!("ann:{APR1}\nann:$apr1$other\nbob:!\neve:*{APR1}\n");
    let written = json!({"users": [{"name": "bob"}], "htpasswd": file});
    let spec: CredentialSetSpec = serde_json::from_value(written.clone()).unwrap();
    assert_eq!(spec.skipped_lines(), [2, 3, 4]);
    assert_eq!(json!(tidied(written).users), json!([{"name": "ann", "password_hash": APR1}]));
}

#[test]
fn invalid_lines_are_reported_by_number_and_never_quoted() {
    let costly = format!("$2y$31${}", "A".repeat(53));
    let file = format!("ann:{APR1}\nbob:hunter2\nhunter2\neve:{costly}");
    let spec = tidied(json!({"htpasswd": file}));
    let errors = errors_of(&spec);
    assert_eq!(errors.len(), 3, "{errors:?}");
    for (line, error) in (2..).zip(&errors) {
        assert!(error.starts_with(&format!("/htpasswd line {line} ")), "{error}");
    }
    assert!(errors[2].contains("cost between 4 and 14"));
    assert!(!format!("{errors:?} {spec:?}").contains("hunter2"));
}

#[test]
fn what_was_read_can_be_written_back_but_a_new_name_needs_a_secret() {
    let stored = tidied(json!({
        "users": [{"name": "ann", "password_hash": APR1}],
        "api_keys": [{"name": "ci", "secret_sha256": "AB".repeat(32)}],
    }));
    let mut read = stored.clone();
    read.redact();
    assert_eq!(json!(read), json!({"users": [{"name": "ann"}], "api_keys": [{"name": "ci"}]}));
    read.inherit(&stored);
    assert_eq!(read, stored);

    let mut renamed = tidied(json!({"users": [{"name": "bob"}], "api_keys": [{"name": "ann"}]}));
    renamed.inherit(&stored);
    assert_eq!(errors_of(&renamed).len(), 2);
}
