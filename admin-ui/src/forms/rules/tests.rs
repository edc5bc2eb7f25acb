use super::*;

fn text(spans: Vec<Span>) -> String {
    spans.into_iter().map(|(Span::Text(text) | Span::Value(text))| text).collect()
}

fn named(names: &str) -> Vec<Value> {
    let rule = |name: &str| json!({ "name": name, "when": { "host": [name] } });
    names.split(' ').map(rule).collect()
}

#[test]
fn nested_conditions_keep_their_precedence() {
    let any = json!([{ "method": ["GET", "HEAD"] }, { "not": { "header": { "name": "X-A" } } }]);
    let rule = json!({ "when": { "all": [{ "path": { "prefix": "/api" } }, { "any": any }] } });
    assert_eq!(
        text(condition(&rule)),
        "Path starts with /api AND (Method is GET, HEAD OR NOT (Header X-A is present))"
    );
    assert_eq!(text(condition(&json!({}))), "All requests");
}

#[test]
fn checks_are_listed_before_the_action() {
    let rule = json!({
        "require_jwt": { "provider": "sso", "claims": { "role": { "equals": "admin" } } },
        "rate_limits": [{ "requests": 5, "interval_s": 60 }],
        "action": { "redirect": { "scheme": "https", "query": "drop" } },
    });
    assert_eq!(
        text(action(&rule)),
        "Require JWT from sso, claim role is admin · Rate limit 5/60 s per client IP · \
         Redirect (302) scheme → https, drop query"
    );
}

#[test]
fn filters_and_overrides_are_summarized() {
    let rule = json!({
        "variables": [{ "name": "tile", "value": "$1" }],
        "response_headers": { "expires_s": 60, "statuses": [404], "status_ranges": ["200-299"] },
        "access_log": false,
        "filters": { "static_files": { "root": "/srv" }, "disable": ["cache"] },
        "action": "close",
    });
    assert_eq!(
        text(action(&rule)),
        "Set variables tile · Expires in 60 s for status 404, 200-299 · Access log off · \
         Static files (/srv) · Disable filters cache · Close without a response"
    );
    assert_eq!(unreachable(&[rule, json!({ "name": "later" })]), BTreeMap::from([(1, 0)]));
}

#[test]
fn connection_conditions_are_summarized() {
    let all = json!([
        { "scheme": "https" }, { "port": [443, 8443] }, { "client_certificate": {} },
        { "header": { "name": "Key", "count": 1 } },
    ]);
    assert_eq!(
        text(condition(&json!({ "when": { "all": all } }))),
        "Scheme is https AND Port is 443, 8443 AND Client certificate is verified AND \
         Header Key is present exactly once"
    );
}

#[test]
fn summaries_tell_similar_values_apart() {
    let header = |equals: &str| json!({ "when": { "header": { "name": "X", "equals": equals } } });
    assert_eq!(text(condition(&header(""))), r#"Header X is """#);
    assert_eq!(text(condition(&header(" v "))), r#"Header X is " v ""#);
    let claims = json!({ "a": { "equals": "42" }, "b": { "equals": 42 } });
    let rule = json!({
        "require_jwt": { "provider": "sso", "claims": claims },
        "request_headers": { "set": { "A": "1" }, "remove": ["B"] },
    });
    assert_eq!(
        text(action(&rule)),
        "Require JWT from sso, claim a is \"42\", claim b is 42 · Remove request headers B · \
         Modify request headers A · Continue"
    );
}

#[test]
fn only_complete_final_rules_shadow_later_ones() {
    let rule = |path: &str, action: Value| json!({ "when": { "path": { "prefix": path } }, "action": action });
    let rules = [
        Preset::Forward.rule(&[]),
        rule("/", json!("continue")),
        rule("/api", json!({ "pool": "a" })),
        rule("/api/v2", json!({ "pool": "b" })),
        rule("/apix", json!({ "pool": "b" })),
    ];
    assert_eq!(unreachable(&rules), BTreeMap::from([(3, 2)]));
}

#[test]
fn a_split_starts_with_the_pool_that_the_rule_forwarded_to() {
    let split = conditions::wrapped(&json!({ "pool": "web" }), "split").unwrap();
    assert_eq!(split["split"]["pools"][0], json!({ "pool": "web", "percent": 90 }));
    assert_eq!(conditions::wrapped(&json!({ "respond": {} }), "split"), None);
}

#[test]
fn new_rules_and_copies_get_unused_names() {
    let mut rules = vec![Preset::Jwt.rule(&[])];
    rules.push(Preset::Jwt.rule(&rules));
    duplicate(&mut rules, 0);
    duplicate(&mut rules, 0);
    reorder(&mut rules, 3, 0);
    let names: Vec<_> = rules.iter().map(name).collect();
    assert_eq!(names, ["jwt-2", "jwt", "jwt-copy-2", "jwt-copy"]);
}

#[test]
fn only_the_rules_that_changed_are_marked() {
    let (before, mut after) = (named("a b c d e"), named("e a n c d"));
    after[3]["name"] = json!("renamed");
    let lines = changes::Changes::new(&before, &after).lines(&after);
    assert_eq!(lines, ["Added: n", "Changed: renamed", "Moved: e", "Deleted: b"]);
}

#[test]
fn positions_follow_a_move() {
    for (from, to) in [(0, 3), (3, 1), (2, 2)] {
        let (before, mut after) = (named("a b c d"), named("a b c d"));
        reorder(&mut after, from, to);
        assert!((0..4).all(|at| after[after_move(at, from, to)] == before[at]));
    }
}

#[test]
fn edits_are_undone_one_by_one_and_keystrokes_together() {
    let mut history = history::History::default();
    let versions = ["a b c", "c a b", "c b", "c bx", "c bxy", "n c bxy"].map(named);
    let fields = [None, None, Some("/1/name"), Some("/1/name"), None];
    for (pair, field) in versions.windows(2).zip(fields) {
        history.record(&pair[0], &pair[1], field);
    }
    let mut rules = versions[5].clone();
    for expected in [4, 2, 1, 0] {
        assert!(history.undo(&mut rules).is_some());
        assert_eq!(rules, versions[expected]);
    }
    assert!(history.is_empty());
}

#[test]
fn another_type_of_condition_keeps_what_was_typed() {
    use conditions::{converted, wrapped};
    let path = json!({ "path": { "prefix": "/a" } });
    assert_eq!(converted(&path["path"], "exact"), Some(json!({ "exact": "/a" })));
    assert_eq!(converted(&json!({ "prefix": { "from": "/a" } }), "regex"), None);
    assert_eq!(converted(&json!({ "all": [path] }), "any"), Some(json!({ "any": [path] })));
    for word in ["not", "all", "any"] {
        let outer = wrapped(&path, word).unwrap();
        assert_eq!(converted(&outer, "path").as_ref(), Some(&path));
        assert_eq!(converted(&outer, "host"), None);
    }
    assert_eq!(wrapped(&path, "host"), None);
}

#[test]
fn a_guard_below_a_broader_route_is_bypassed() {
    let when = json!({ "path": { "prefix": "/admin" } });
    let guard = json!({ "name": "guard", "when": when, "require_jwt": { "provider": "sso" } });
    let host = json!({ "name": "host", "when": { "host": ["a.test"] }, "action": { "pool": "a" } });
    let mut rules = vec![guard, host, Preset::Jwt.rule(&[])];
    assert_eq!(bypassed(&rules), BTreeMap::new());
    rules.swap(0, 1);
    assert_eq!(bypassed(&rules), BTreeMap::from([("guard".to_owned(), "host".to_owned())]));
}

#[test]
fn missing_hit_counts_never_read_as_zero() {
    let status = |complete: bool, unused: Value| {
        let rules = json!([{ "name": "a", "hits": 1_234 }, { "name": "b", "hits": unused }]);
        let error = (!complete).then_some("timeout");
        let nodes = json!([{ "node": "one", "error": null }, { "node": "two", "error": error }]);
        hits::Hits::read(&json!({ "rules": rules, "complete": complete, "nodes": nodes }))
    };
    let cells = |hits: &hits::Hits| ["a", "b", "unsaved"].map(|rule| hits.text(rule));
    assert_eq!(cells(&status(true, json!(0))), ["1,234", "0", "–"]);
    assert_eq!(status(true, json!(12_340_000_000_u64)).text("b"), "12.34G");
    assert!(status(true, json!(0)).notes().is_empty());
    let partial = status(false, Value::Null);
    assert_eq!(cells(&partial), ["1,234+", "?", "–"]);
    assert!(partial.notes()[0].ends_with(": two."));
    assert_eq!(cells(&hits::Hits::read(&Value::Null)), ["?"; 3]);
}

#[test]
fn only_earlier_policies_shadow_a_rule() {
    let rule = |name: &str, prefix: &str| {
        let when = json!({ "path": { "prefix": prefix } });
        json!({ "name": name, "when": when, "action": { "pool": "web" } })
    };
    let edge = json!({ "name": "edge", "spec": { "rules": [rule("api", "/api")] } });
    let edge = shadows::EarlierPolicy::new(&edge);
    let lists = [["edge", "own"], ["own", "edge"], ["hidden", "own"], ["edge", "other"]];
    let lists = lists.map(|list| list.map(str::to_owned));
    let servers = [("a", 0), ("b", 1), ("c", 2), ("d", 3), ("e", 0), ("f", 0), ("g", 0)];
    let chains = shadows::chains("own", servers.map(|(name, at)| (name, &lists[at][..])));
    let own = [rule("shop", "/shop"), rule("cart", "/shop/cart"), rule("v1", "/api/v1")];
    let found = shadows::shadowed(&own, &chains, |name| (name == "edge").then_some(&edge));
    assert_eq!(found.keys().collect::<Vec<_>>(), [&2]);
    assert_eq!(found[&2].labels(), ["Unreachable on a, e, f and 1 more: shadowed by edge/api"]);
}

#[test]
fn pool_conditions_are_summarized() {
    let any = json!([{ "pool_down": { "pool": "a" } }, { "pool_down": { "pool": "b", "min_members": 2 } }]);
    assert_eq!(
        text(condition(&json!({ "when": { "any": any } }))),
        "Pool a is down OR Pool b has fewer than 2 available members"
    );
}
