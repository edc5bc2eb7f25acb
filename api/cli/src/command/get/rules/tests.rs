use serde_json::json;

use super::*;

fn lines(status: &Value) -> Vec<String> {
    let rules = json!([{ "name": "tag" }, { "name": "api", "action": { "pool": "web" } }]);
    let text = render(&json!({ "spec": { "rules": rules }, "status": status }), false);
    let words = text.trim().lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    words.map(|words| words.join(" ")).collect()
}

#[test]
fn incomplete_counts_are_marked_and_explained() {
    let status = json!({
        "rules": [{ "name": "tag", "hits": null }, { "name": "api", "hits": 7 }],
        "complete": false,
        "nodes": [{ "node": "a", "error": null }, { "node": "b", "error": "timeout" }],
        "uncounted_virtual_servers": ["huge"],
    });
    let expected = [
        "# RULE ACTION HITS",
        "1 tag continue ?",
        "2 api pool web 7+",
        "",
        "Hit counts are incomplete:",
        "b: timeout",
        "virtual server huge: exceeds the limit of counted rules",
    ];
    assert_eq!(lines(&status), expected);
}

#[test]
fn an_older_server_does_not_look_like_zero_hits() {
    let lines = lines(&Value::Null);
    assert_eq!(lines[2], "2 api pool web ?");
    assert!(lines[4].contains("older version"));
}
