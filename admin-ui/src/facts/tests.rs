use serde_json::json;

use super::*;
use crate::forms::tests::forms;

#[test]
fn field_values_are_summarized() {
    let forms = forms();
    let told = |kind, name: &str, value: Value| {
        let fields = fields(&forms, kind);
        let field = fields.into_iter().find(|field| field.name == name).unwrap();
        text(&forms, field, Some(&value))
    };
    assert_eq!(told(Kind::Pool, "members", json!([{}, {}])), "2");
    assert_eq!(told(Kind::Pool, "monitors", json!(["a", "b", "c", "d"])), "a, b, c and 1 more");
    assert_eq!(told(Kind::Pool, "monitors", json!([])), "");
    assert_eq!(told(Kind::Pool, "fail_open", json!(true)), "yes");
    assert_eq!(told(Kind::Monitor, "interval_ms", json!(500)), "500 ms");
    assert_eq!(told(Kind::VirtualServer, "protocol", json!("new_one")), "new_one");
}

#[test]
fn summaries_omit_passwords_and_private_keys() {
    let forms = forms();
    for kind in Kind::ALL {
        let fields = fields(&forms, *kind);
        let is_told = |name: &str| fields.iter().any(|field| field.name == name);
        assert!(!is_told("password") && !is_told("private_key_pem"), "{kind:?}");
    }
}

#[test]
fn a_monitor_shows_the_settings_of_its_type() {
    let forms = forms();
    let values = |spec: Value| probe(&forms, &spec).into_iter().map(|it| it.1).collect::<Vec<_>>();
    let sql = json!({ "user": "check", "query": "SELECT 1" });
    assert_eq!(values(json!({ "type": "mysql", "mysql": sql })), ["check", "SELECT 1"]);
    let steps = json!([{ "send": "PING\r\n", "expect": "+PONG" }, { "send_line": "QUIT" }]);
    assert_eq!(
        values(json!({ "type": "tcp", "tcp": { "steps": steps } })),
        ["1. Send text: PING\\r\\n · Expect text: +PONG\n2. Send line: QUIT"]
    );
    assert!(values(json!({ "type": "icmp" })).is_empty());
}
