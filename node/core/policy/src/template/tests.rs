use serde_json::{Value, json};

use crate::decision::Scratch;
use crate::request::Request;
use crate::testing::{Secure, get, policy};

const HEADERS: &[(&[u8], &[u8])] =
    &[(b"X-A", b"1"), (b"x-a", b"2"), (b"Cookie", b"a=b; id=7"), (b"X-Host", b"other.test/")];

/// The first request header, the `Location` or the target that a rule makes of a request.
fn expanded(mut rule: Value, target: &str) -> Option<String> {
    rule["name"] = "r".into();
    let policy = policy(&json!([rule]).to_string());
    let request = Secure(Request { headers: HEADERS, ..get("Example.com:8443", target) });
    let (mut scratch, mut out) = (Scratch::default(), Vec::new());
    let decision = policy.evaluate(&request, &mut scratch);
    let is_written = match decision.request_edits().next() {
        Some(edit) => decision.edit_value(edit, &mut out),
        None => decision.location(&mut out).is_some() || decision.rewritten_target(&mut out),
    };
    is_written.then(|| String::from_utf8(out).unwrap())
}

fn header(name: &str, template: &str, target: &str) -> Option<String> {
    expanded(json!({ "request_headers": { "set": { name: template } } }), target)
}

#[test]
fn templates_read_the_request_and_the_connection() {
    for (template, expected) in [
        ("${header.X-A}", "1, 2"),
        ("${header.Host}", "Example.com:8443"),
        ("${cookie.id}", "7"),
        ("${query.q}", "a b/"),
        ("${port} ${sni} ${peer_address}", "8443 tls.example.com 10.0.0.1"),
        ("${forwarded_for}", "192.0.2.1"),
        ("${date}", "Fri, 02 Jan 1970 00:00:00 GMT"),
        ("${url}", "https://Example.com:8443/p?x&q=a+b%2F&q=c"),
        ("${client_certificate.common_name}", "alice"),
        ("${client_certificate.san}", "DNS:a.example,email:alice@example.com"),
    ] {
        let value = header("X", template, "/p?x&q=a+b%2F&q=c");
        assert_eq!(value.as_deref(), Some(expected), "{template}");
    }
}

#[test]
fn a_header_whose_source_is_missing_is_left_out() {
    assert_eq!(header("Forwarded", "${header.Forwarded}", "/"), None);
    assert_eq!(header("X", "${query}", "/").as_deref(), Some(""));
    assert_eq!(header("X", "", "/").as_deref(), Some(""));
}

#[test]
fn a_client_value_cannot_change_the_structure_of_a_header() {
    for (name, template, value, expected) in [
        ("X", "${query.v}", "a%0D%0AB:+c%00", "aB: c"),
        ("Set-Cookie", "a=${query.v}; Path=/", "1;Domain=x", "a=1%3BDomain=x; Path=/"),
        ("Cookie", "${header.Cookie}; b=${query.v}", "1;c=2", "a=b; id=7; b=1%3Bc=2"),
        ("Location", "/${query.v}", "/other.test", "/%2Fother.test"),
        ("Location", "${query.v}", "https://other.test", "https%3A%2F%2Fother.test"),
    ] {
        assert_eq!(header(name, template, &format!("/?v={value}")).unwrap(), expected);
    }
    let rule = json!({
        "when": { "path": { "regex": "^/go(.*)" } },
        "request_headers": { "set": { "Location": "/$1" } },
    });
    assert_eq!(expanded(rule, "/go/other.test").unwrap(), "/other.test");
}

#[test]
fn a_client_value_cannot_change_the_structure_of_a_url() {
    let variables = json!([{ "name": "v", "value": "${query.v}" }]);
    for source in ["${query.v}", "${var.v}"] {
        let (path, query) = (format!("/files/{source}/x"), format!("v={source}"));
        let rewrite = json!({ "path": { "set": path }, "query": { "set": query } });
        let rule = json!({ "variables": variables, "rewrite": rewrite });
        for (value, expected) in [
            ("a/b%3F%26c", "/files/a%2Fb%3F%26c/x?v=a%2Fb%3F%26c"),
            ("..", "/files//x?v=.."),
            ("a/../../b", "/files//x?v=a%2F..%2F..%2Fb"),
            ("%252e%252e", "/files/%252e%252e/x?v=%252e%252e"),
        ] {
            assert_eq!(expanded(rule.clone(), &format!("/?v={value}")).unwrap(), expected);
        }
    }
    let redirect = |host: &str| {
        let variables = json!([{ "name": "v", "value": "${header.X-Host}" }]);
        let action = json!({ "redirect": { "host": host } });
        expanded(json!({ "variables": variables, "action": action }), "/other.test").unwrap()
    };
    assert_eq!(redirect("${cookie.id}.example.com"), "https://7.example.com/other.test");
    assert_eq!(redirect("x${header.X-Host}.example.com"), "https://x.example.com/other.test");
    assert_eq!(redirect("${var.v}"), "https://example.com/other.test");
}

#[test]
fn the_groups_of_the_path_condition_are_available() {
    let when =
        json!({ "all": [{ "method": ["GET"] }, { "path": { "regex": "^/u/([^/]+)/(.*)" } }] });
    let rewrite = json!({ "path": { "set": "/$2" }, "query": { "set": "u=$1" } });
    let target = expanded(json!({ "when": when, "rewrite": rewrite }), "/u/a&b=c/x//y");
    assert_eq!(target.unwrap(), "/x//y?u=a%26b%3Dc");
}
