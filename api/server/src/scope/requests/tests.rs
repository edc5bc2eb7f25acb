use ballast_model::{AnyDraft, Edit, LabelSelector};
use serde_json::json;

use super::*;

fn team() -> (Scope, Config) {
    let routing = json!({ "rules": [
        { "name": "secret-mark" }, { "name": "secret-route", "action": { "pool": "secret-pool" } },
    ] });
    let edits = [
        (Kind::Pool, "web", "web", json!({})),
        (Kind::Pool, "secret-pool", "db", json!({})),
        (Kind::Policy, "own", "web", json!({ "rules": [{ "name": "mine" }] })),
        (Kind::Policy, "central", "db", routing),
    ];
    let edits = edits.map(|(kind, name, team, spec)| {
        let draft = json!({ "name": name, "labels": { "team": team }, "spec": spec });
        Edit::put(AnyDraft::from_value(kind, draft).unwrap(), name)
    });
    let scope = "team=web".parse::<LabelSelector>().into_iter().collect();
    (scope, Config::default().edited(&edits, 1, 1).unwrap())
}

fn explained(last_rule: &str, matches: bool, pool: &str) -> ExplainReport {
    let member = json!({
        "pool": pool, "member": format!("{pool}-1"), "address": "10.0.0.1:80", "admin_state": "enabled",
        "health": "up", "reason": "", "since_ms": 0, "last_probe_us": null, "in_flight": 0,
        "requests_total": 0, "failures_total": 0,
    });
    let mut report = serde_json::from_value(json!({
        "index": 1, "host": "", "path": "/", "untold_count": 0, "verdict": format!("pool {pool}"),
        "steps": [
            { "policy": "own", "rule": "mine", "position": 0, "matched": true },
            { "policy": "central", "rule": "secret-mark", "position": 0, "matched": true,
              "does": ["sets request header secret"] },
            { "policy": "central", "rule": "secret-route", "position": 1, "matched": matches,
              "why": "header X-Key is not secret" },
        ],
        "rule": last_rule, "pool": pool, "member": format!("{pool}-1"), "why": format!("{pool} chose it"),
        "why_key": { "id": "explain.recent_failure", "parameters": { "error": pool } },
        "members": [member], "filters": ["error_pages: sends /srv/secret.html for status 503"],
    }))
    .unwrap();
    let (scope, config) = team();
    limit_explanation(&scope, &config, "site", &mut report);
    assert!(!serde_json::to_string(&report).unwrap().contains("secret"), "{report:?}");
    report
}

#[test]
fn explain_shows_no_hidden_rules_or_members() {
    let passed = explained("central/secret-mark", false, "web");
    assert_eq!((passed.verdict.as_str(), passed.members.len()), ("pool web", 1));
    let rules: Vec<_> = passed.steps.iter().map(|step| step.rule.as_str()).collect();
    assert_eq!(rules, ["mine", HIDDEN]);
    let routed = explained("central/secret-route", true, "secret-pool");
    assert_eq!(routed.verdict, "decided by a policy outside your scope");
    assert!(routed.members.is_empty());
    assert_eq!(routed.why_key.unwrap().id, "scope.hidden_pool");
}

#[test]
fn tail_and_packets_show_no_hidden_rules_or_members() {
    let (scope, config) = team();
    let limited = |record: &Value| -> Value {
        serde_json::from_str(&limit_record(&scope, &config, record.to_string())).unwrap()
    };
    let own = json!({ "status": 200, "rule": "own/mine", "pool": "web", "member": "m" });
    assert_eq!(limited(&own), own);
    let other = json!({ "status": 200, "rule": "central/secret-route", "pool": "secret-pool", "member": "m" });
    assert_eq!(limited(&other), json!({ "status": 200 }));
    let (pool, member) = (Some("secret-pool".to_owned()), Some("m".to_owned()));
    let mut verdict = PacketVerdict { pool, member, ..PacketVerdict::default() };
    limit_packet(&scope, &config, &mut verdict);
    assert_eq!(verdict.member.as_deref(), Some(HIDDEN));
}

#[test]
fn explain_and_the_log_show_nothing_of_a_hidden_script_or_rule_set() {
    let (scope, config) = team();
    let filters = json!({ "lua": { "scripts": ["guard"] }, "waf": { "rule_set": "crs" } });
    let server = json!({
        "protocol": "http", "addresses": ["127.0.0.1"], "ports": [80], "pool": "web", "http": { "filters": filters },
    });
    let edits = [
        (Kind::Script, "guard", "db", json!({ "source": "function on_request() end" })),
        (Kind::WafRuleSet, "crs", "db", json!({ "files": { "a.conf": "SecRuleEngine On" } })),
        (Kind::VirtualServer, "site", "web", server),
    ];
    let edits = edits.map(|(kind, name, team, spec)| {
        let draft = json!({ "name": name, "labels": { "team": team }, "spec": spec });
        Edit::put(AnyDraft::from_value(kind, draft).unwrap(), name)
    });
    let config = config.edited(&edits, 2, 2).unwrap();
    let mut report = serde_json::from_value(json!({
        "index": 2, "host": "", "path": "/", "untold_count": 0, "steps": [], "members": [], "status": 403, "why": "",
        "verdict": "blocked by rule 1: secret", "responding_filter": "waf",
        "filters": ["lua: guard on_request: sets request header X-Platform: secret", "waf: rule 1 matches: secret"],
    }))
    .unwrap();
    limit_explanation(&scope, &config, "site", &mut report);
    assert!(
        !json!(report).to_string().contains("secret") && report.status == Some(403),
        "{report:?}"
    );
    let record = json!({ "virtual_server": "site", "status": 403, "detail": "secret" }).to_string();
    assert!(!limit_record(&scope, &config, record).contains("secret"));
}

#[test]
fn the_detail_of_a_request_is_hidden_once_a_policy_has_changed() {
    let (scope, config) = team();
    let put = |kind, name, spec| {
        let draft = json!({ "name": name, "labels": { "team": "web" }, "spec": spec });
        [Edit::put(AnyDraft::from_value(kind, draft).unwrap(), name)]
    };
    let server = json!({ "protocol": "http", "addresses": ["10.0.0.1"], "ports": [80], "pool": "web", "policies": ["own"] });
    let config = config.edited(&put(Kind::VirtualServer, "site", server), 2, 2).unwrap();
    let record =
        json!({ "virtual_server": "site", "time": "1970-01-01T00:00:01Z", "detail": "output" });
    assert!(limit_record(&scope, &config, record.to_string()).contains("output"));
    let changed = put(Kind::Policy, "own", json!({ "rules": [{ "name": "other" }] }));
    let config = config.edited(&changed, 3, 2_000).unwrap();
    assert!(!limit_record(&scope, &config, record.to_string()).contains("output"));
}
