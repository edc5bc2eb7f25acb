use serde_json::{Value, json};

use crate::decision::{Scratch, Verdict};
use crate::explain::Outcome;
use crate::hash::KeyHasher;
use crate::request::{Request, RequestView};
use crate::testing::{Secure, get, policy, regions, spec};

const RULES: &str = r#"[
  {"name": "tile", "when": {"path": {"regex": "^/t/([^/]+)"}},
   "variables": [{"name": "x", "value": "$1", "divide_by": 8},
                 {"name": "site", "value": "${host}", "extract": "^([a-z]+)[.]"}],
   "request_headers": {"set": {"First": "${var.site}-${var.x}"}}},
  {"name": "again", "when": {"variable": {"name": "x", "equals": "2"}},
   "variables": [{"name": "x", "value": "${var.x}${var.x}"}]},
  {"name": "last", "when": {"all": [{"host": ["a.example"]}, {"variable": {"name": "x"}}]},
   "request_headers": {"set": {"Last": "${var.x}"}}, "action": {"pool": "tiles"}}
]"#;

#[test]
fn each_rule_sees_the_variables_of_the_rules_before_it() {
    let (policy, mut scratch) = (policy(RULES), Scratch::default());
    for (path, expected) in [
        ("/t/17", &["a-2", "22"][..]),
        ("/other", &[]),
        ("/t/7", &["a-0", "0"]),
        ("/t/abc", &["a-"]),
    ] {
        let request = get("a.example", path);
        let decision = policy.evaluate(&request, &mut scratch);
        let values = decision.request_edits().map(|edit| {
            let mut value = Vec::new();
            decision.edit_value(edit, &mut value);
            String::from_utf8(value).unwrap()
        });
        assert_eq!(values.collect::<Vec<_>>(), expected, "{path}");
        let steps = policy.explain(&request).steps;
        let matched = steps.iter().filter(|it| matches!(it.outcome, Outcome::Matched { .. }));
        assert!(matched.map(|step| step.rule.as_str()).eq(decision.rules()), "{steps:?}");
    }
    let steps = policy.explain(&get("a.example", "/t/17")).steps;
    let Outcome::Matched { does } = &steps[1].outcome else { panic!("{steps:?}") };
    assert_eq!(does[0], r#"sets variable x to "22""#);
}

#[test]
fn oversized_variables_reject_the_request() {
    let double = json!({ "name": "a", "value": "${var.a}${var.a}${path}" });
    let policy = policy(&json!([{ "name": "r", "variables": vec![double; 16] }]).to_string());
    let (request, mut scratch) = (get("a", "/12345678"), Scratch::default());
    let verdict = policy.evaluate(&request, &mut scratch).verdict();
    assert!(matches!(verdict, Verdict::Respond(it) if it.status == 431), "{verdict:?}");
    assert_eq!(policy.explain(&request).verdict, "respond with 431");
}

fn holds(when: &Value, request: &impl RequestView) -> bool {
    let policy = policy(&json!([{ "name": "r", "when": when, "action": "close" }]).to_string());
    let holds =
        matches!(policy.evaluate(request, &mut Scratch::default()).verdict(), Verdict::Close);
    let step = policy.explain(request).steps.remove(0);
    assert_eq!(matches!(step.outcome, Outcome::Matched { .. }), holds);
    holds
}

#[test]
fn conditions_match_the_connection_and_never_headers_that_imitate_it() {
    let headers: &[(&[u8], &[u8])] =
        &[(b"X-Client-Subject", b"CN=alice"), (b"X-Client-Fingerprint", b"00ff")];
    let plain = Request { headers, ..get("tls.example.com:8443", "/") };
    let certificate =
        |field, value| json!({ "client_certificate": { "field": field, "equals": value } });
    for (when, expected) in [
        (json!({ "scheme": "https" }), true),
        (json!({ "port": [443, 8443] }), true),
        (json!({ "sni": ["*.Example.com"] }), true),
        (json!({ "sni": ["example.com"] }), false),
        (json!({ "client_certificate": {} }), true),
        (certificate("common_name", "alice"), true),
        (certificate("common_name", "root"), false),
        (certificate("san", "email:alice@example.com"), true),
        (json!({ "client_certificate": { "field": "issuer" } }), false),
    ] {
        assert_eq!(holds(&when, &Secure(plain)), expected, "{when}");
        assert!(!holds(&when, &plain), "{when}");
    }
}

#[test]
fn conditions_count_occurrences_and_match_the_whole_uri() {
    let headers: &[(&[u8], &[u8])] = &[(b"K", b"1"), (b"k", b"2")];
    let request = Request { headers, ..get("a", "/%61//b?q=1&q=%32") };
    for (when, expected) in [
        (json!({ "header": { "name": "K", "count": 1 } }), false),
        (json!({ "header": { "name": "K", "count": 2 } }), true),
        (json!({ "query": { "name": "q", "equals": "2", "count": 1 } }), true),
        (json!({ "uri": { "regex": "^/a/b[?]q=1" } }), true),
        (json!({ "uri": { "regex": "q=2" } }), false),
    ] {
        assert_eq!(holds(&when, &request), expected, "{when}");
    }
}

#[test]
fn the_limits_of_a_zone_share_their_counters() {
    let rule = |name: &str, zone: Value| {
        let limit = json!({ "requests": 1, "zone": zone, "key": [{ "variable": "v" }] });
        json!({ "name": name, "variables": [{ "name": "v", "value": "${path}" }], "rate_limits": [limit] })
    };
    let rules = json!([rule("a", "z".into()), rule("b", "z".into()), rule("z", Value::Null)]);
    let policy = policy(&rules.to_string());
    let keys = |path| {
        let (request, mut scratch) = (get("a", path), Scratch::default());
        let decision = policy.evaluate(&request, &mut scratch);
        let limits = decision.gates().flat_map(|gate| gate.limits);
        let key = |limit| decision.limit_key(limit, &KeyHasher::new(&[3; 16]), &mut Vec::new());
        limits.map(key).collect::<Vec<_>>()
    };
    let (one, other) = (keys("/1"), keys("/2"));
    assert!(one[0] == one[1] && one[0] != one[2] && one[0] != other[0]);
}

#[test]
fn policies_share_a_zone_only_if_both_limits_ask_for_it() {
    let key = |rule: &str, across_policies: bool| {
        let limit = json!({ "requests": 1, "zone": "z", "across_policies": across_policies, "key": ["address"] });
        let spec = spec(&json!([{ "name": rule, "rate_limits": [limit] }]).to_string());
        let policy = crate::CompiledPolicy::compile(&spec, &regions()).unwrap();
        let (request, mut scratch) = (get("a", "/"), Scratch::default());
        let decision = policy.evaluate(&request, &mut scratch);
        let limit = decision.gates().flat_map(|gate| gate.limits).next().unwrap();
        decision.limit_key(limit, &KeyHasher::new(&[3; 16]), &mut Vec::new())
    };
    assert!(key("p/a", true) == key("q/b", true));
    assert!(key("p/a", false) != key("q/b", false) && key("p/a", true) != key("p/a", false));
}
