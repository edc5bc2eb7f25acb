use serde_json::{Value, json};

use super::*;
use crate::decision::Scratch;
use crate::testing::{Secure, get, policy};

/// The header lines after `edits`, which are one rule each. `status` is `None` for a request.
fn edited(edits: &[Value], status: Option<u16>, headers: &[(&str, &str)]) -> String {
    let (field, side) = match status {
        Some(_) => ("response_headers", Side::Response),
        None => ("request_headers", Side::Request),
    };
    let rules =
        edits.iter().enumerate().map(|(i, it)| json!({ "name": format!("r{i}"), field: it }));
    let policy = policy(&Value::from_iter(rules).to_string());
    let (request, mut deferred) = (Secure(get("example.com", "/?v=a;b")), Vec::new());
    policy.evaluate(&request, &mut Scratch::default()).defer_edits(side, &mut deferred);
    let mut headers = Headers::from_iter(headers.iter().copied());
    policy.apply_edits(&deferred, status, &mut headers, &mut Vec::new());
    String::from_utf8_lossy(headers.lines()).replace("\r\n", "|")
}

#[test]
fn a_replacement_changes_the_first_match_of_each_line() {
    let replace = |pattern, to| json!({ "replace": [{ "name": "Set-Cookie", "pattern": pattern, "to": to }] });
    let cookies = [("Set-Cookie", "a=1; x=1"), ("Set-Cookie", "keep"), ("Set-Cookie", "b=2")];
    assert_eq!(
        edited(&[replace("([a-z])=([0-9])", "${host}-$1=$2${query.v}")], Some(200), &cookies),
        "Set-Cookie: example.com-a=1a%3Bb; x=1|Set-Cookie: keep|Set-Cookie: example.com-b=2a%3Bb|"
    );
    assert_eq!(edited(&[replace("^.=.*", "")], Some(200), &cookies), "Set-Cookie: keep|");
    assert_eq!(edited(&[replace("a", "b")], Some(200), &[]), "");
}

#[test]
fn edits_apply_in_rule_order() {
    let edits = [
        json!({ "set": { "X-A": "one", "X-B": "${header.Missing}" } }),
        json!({ "replace": [{ "name": "x-a", "pattern": "$", "to": ", two" }], "add": { "X-A": "three" } }),
    ];
    let headers = [("X_A", "0"), ("X-B", "0")];
    assert_eq!(edited(&edits, None, &headers), "x-a: one, two|X-A: three|");
}

#[test]
fn edits_can_be_limited_to_statuses() {
    let edits = [
        json!({ "statuses": [401], "status_ranges": ["200-299"], "remove": ["A"], "set": { "B": "${port}" } }),
        json!({ "add": { "C": "always" } }),
    ];
    for (status, expected) in
        [(204, "B: 8443|C: always|"), (401, "B: 8443|C: always|"), (300, "A: 1|C: always|")]
    {
        assert_eq!(edited(&edits, Some(status), &[("A", "1")]), expected);
    }
}

#[test]
fn a_lifetime_is_not_put_on_errors() {
    let (hour, private) = ([json!({ "expires_s": 3600 })], [("Cache-Control", "private")]);
    assert_eq!(
        edited(&hour, Some(200), &private),
        "Cache-Control: max-age=3600|Expires: Fri, 02 Jan 1970 01:00:00 GMT|"
    );
    assert_eq!(edited(&hour, Some(503), &private), "Cache-Control: private|");
    let never = edited(&[json!({ "expires_s": 0, "statuses": [404] })], Some(404), &[]);
    assert_eq!(never, "Cache-Control: no-cache|Expires: Fri, 02 Jan 1970 00:00:00 GMT|");
}

#[test]
fn edits_can_be_limited_to_content_types() {
    let edits = [
        json!({ "content_types": ["text/*"], "except_content_types": ["text/css"], "set": { "A": "text" } }),
        json!({ "except_content_types": ["text/html"], "statuses": [200, 304], "add": { "B": "${port}" } }),
        json!({ "add": { "C": "always" } }),
    ];
    for (status, content_type, expected) in [
        (200, Some("Text/HTML; charset=utf-8"), "A: text|"),
        (200, Some("text/plain"), "A: text|B: 8443|"),
        (404, Some("text/plain"), "A: text|"),
        (200, Some("text/css"), "B: 8443|"),
        (200, None, "B: 8443|"),
        (304, Some("image/png"), "B: 8443|"),
        (304, None, ""),
    ] {
        let headers = Vec::from_iter(content_type.map(|it| ("Content-Type", it)));
        let kept = content_type.map(|it| format!("Content-Type: {it}|")).unwrap_or_default();
        assert_eq!(edited(&edits, Some(status), &headers), format!("{kept}{expected}C: always|"));
    }
}

#[test]
fn a_rule_checks_the_content_type_before_it_changes_it() {
    let set = json!({ "Content-Type": "text/html", "X-A": "1" });
    let edits = [json!({ "content_types": ["text/plain"], "set": set })];
    let result = edited(&edits, Some(200), &[("Content-Type", "text/plain")]);
    assert_eq!(result, "Content-Type: text/html|X-A: 1|");
}
