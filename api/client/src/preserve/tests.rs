use ballast_model::{Draft, PolicySpec};
use serde_json::json;

use super::*;

/// What is sent after `change` was made to what this version reads of `stored`.
fn sent<S: Spec>(stored: &Value, change: impl FnOnce(&mut S)) -> Result<Value, ClientError> {
    let mut draft: Draft<S> = tolerant::from_value(stored).unwrap();
    let known = value(&draft);
    change(&mut draft.spec);
    merge(stored, &known, &value(&draft))
}

#[test]
fn unknown_settings_follow_their_list_elements() {
    let member = |port: u16| json!({ "address": "10.0.0.1", "port": port, "zone": port });
    let stored = json!({ "name": "web", "owner": "shop", "spec": {
        "algorithm": "psychic", "warm": { "up": true }, "members": [member(1), member(2), member(3)],
    } });
    let changed = sent(&stored, |pool: &mut PoolSpec| {
        pool.members.remove(0);
        pool.members.reverse();
        pool.members[0].weight = 7;
    });
    let changed = changed.unwrap();
    assert_eq!(changed["owner"], "shop");
    assert_eq!(changed["spec"]["algorithm"], "psychic");
    assert_eq!(changed["spec"]["warm"], json!({ "up": true }));
    let members = changed["spec"]["members"].as_array().unwrap();
    assert_eq!(members.iter().map(|it| &it["zone"]).collect::<Vec<_>>(), [3, 2]);
    assert_eq!(members[0]["weight"], 7);

    let moved = sent(&stored, |pool: &mut PoolSpec| pool.members[0].port = 9);
    assert!(moved.unwrap_err().to_string().contains("lose settings"));
}

#[test]
fn unknown_conditions_and_skipped_elements_survive() {
    let stored = json!({ "name": "p", "spec": { "rules": [
        { "name": "a", "when": { "asn": [1] }, "request_headers": { "sign": ["x"] } },
        { "name": "b", "when": { "any": [{ "host": ["x"] }, { "asn": [2] }] } },
    ] } });
    let changed = sent(&stored, |policy: &mut PolicySpec| {
        policy.rules[0].request_headers.remove.push("Cookie".to_owned());
        policy.rules[1].when =
            serde_json::from_value(json!({ "any": [{ "host": ["x"] }, { "host": ["y"] }] }))
                .unwrap();
    });
    assert_eq!(
        changed.unwrap()["spec"]["rules"],
        json!([
            { "name": "a", "when": { "asn": [1] }, "request_headers": { "remove": ["Cookie"], "sign": ["x"] } },
            { "name": "b", "when": { "any": [{ "host": ["x"] }, { "asn": [2] }, { "host": ["y"] }] } },
        ])
    );
}
