use super::*;
use crate::document::merged;

fn text(spans: Vec<Span>) -> String {
    spans.into_iter().map(|(Span::Text(text) | Span::Value(text))| text).collect()
}

fn policy(names: &str) -> Value {
    let rules: Vec<_> = names.split(' ').map(|name| json!({ "name": name })).collect();
    json!({ "spec": { "rules": rules } })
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
fn a_merge_keeps_moves_and_insertions_of_both_sides() {
    for (mine, theirs, expected, is_conflict) in [
        ("c a b", "a x b c", "c a x b", false),
        ("n a b c", "a c b", "n a c b", false),
        ("a n c", "a b c x", "a n c x", false),
        ("c a b", "b a c", "c a b", true),
    ] {
        let [base, mine, theirs] = ["a b c", mine, theirs].map(policy);
        let (mut result, _) = merged(&base, &mine, &theirs);
        assert_eq!(merge_order(&base, &mine, &theirs, &mut result), is_conflict);
        assert_eq!(result, policy(expected));
    }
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
