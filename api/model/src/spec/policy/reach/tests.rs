use serde_json::{Value, json};

use super::*;

fn covers(earlier: &Value, later: &Value) -> bool {
    let read = |when: &Value| serde_json::from_value::<Option<Condition>>(when.clone()).unwrap();
    let (earlier, later) = (read(earlier), read(later));
    let rules = |is_final| {
        [Outline::new(earlier.as_ref(), is_final, false), Outline::new(later.as_ref(), false, true)]
    };
    assert!(Analysis::default().unreachable(&rules(false)).is_empty(), "it continues");
    Analysis::default().unreachable(&rules(true)).get(&1) == Some(&0)
}

fn path(how: &str, text: &str) -> Value {
    json!({ "path": { how: text } })
}

#[test]
fn a_broader_rule_covers_a_narrower_one_and_not_the_reverse() {
    let (api, admin) = (path("prefix", "/api"), path("prefix", "/api/admin"));
    let host = |name: &str| json!({ "host": [name] });
    for (wide, narrow) in [
        (Value::Null, api.clone()),
        (path("prefix", "/"), host("a.example")),
        (json!({ "source": ["0.0.0.0/0", "::/0"] }), admin.clone()),
        (api.clone(), admin.clone()),
        (path("prefix", "/api/"), path("exact", "/api")),
        (path("prefix_ignore_case", "/API"), admin.clone()),
        (path("regex", "^/ap"), api.clone()),
        (path("regex", "^/api/.*"), admin.clone()),
        (api.clone(), path("regex", "^/api/(a|b)/")),
        (host("*.Example.com"), host("a.b.example.com")),
        (host("*.example.com"), host("*.b.example.com")),
        (json!({ "method": ["GET", "POST"] }), json!({ "method": ["post"] })),
        (json!({ "source": ["10.0.0.0/8"] }), json!({ "source": ["10.1.0.0/16"] })),
        (json!({ "content_type": ["text/*"] }), json!({ "content_type": ["text/html"] })),
        (
            json!({ "header": { "name": "x-a" } }),
            json!({ "header": { "name": "X-A", "equals": "1" } }),
        ),
        (api.clone(), json!({ "all": [host("a.example"), admin] })),
        (json!({ "all": [host("*.example"), api] }), json!({ "all": [admin, host("a.example")] })),
        (json!({ "any": [path("prefix", "/x"), api] }), admin.clone()),
        (api.clone(), json!({ "any": [path("exact", "/api/a"), admin] })),
        (json!({ "any": [host("a"), host("b"), host("c")] }), json!({ "host": ["a", "b"] })),
        (json!({ "not": path("prefix", "/static") }), admin.clone()),
        (json!({ "not": admin }), json!({ "not": api })),
    ] {
        assert!(covers(&wide, &narrow), "{wide} covers {narrow}");
        assert!(covers(&narrow, &narrow), "{narrow} covers itself");
        assert!(!covers(&narrow, &wide), "{narrow} does not cover {wide}");
    }
    assert!(covers(&path("prefix", "/"), &Value::Null));
}

#[test]
fn a_rule_that_can_run_is_not_reported() {
    let api = path("prefix", "/api");
    for (earlier, later) in [
        (api.clone(), path("prefix", "/apix")),
        (api.clone(), path("prefix_ignore_case", "/api/admin")),
        (api.clone(), path("regex", "^/api")),
        (api.clone(), path("regex", "^/api/?x")),
        (api.clone(), path("regex", "^/api/a|/other")),
        (api.clone(), path("regex", "/api/admin")),
        (path("regex", "^/api/[a-c]"), path("prefix", "/api/x")),
        (json!({ "host": ["*.example.com"] }), json!({ "host": ["example.com"] })),
        (json!({ "all": [api, { "method": ["GET"] }] }), path("prefix", "/api/admin")),
        (json!({ "not": path("prefix", "/api/a") }), api.clone()),
        (json!({ "source": ["0.0.0.0/0"] }), json!({ "source": ["2001:db8::/32"] })),
    ] {
        assert!(!covers(&earlier, &later), "{earlier} does not cover {later}");
    }
}

#[test]
fn the_largest_policy_is_examined_within_the_budget() {
    let when = |path: String| Condition::Path(super::super::PathMatch::Prefix(path));
    let mut conditions: Vec<_> = (0..19_999).map(|i| when(format!("/app/{i}"))).collect();
    conditions.push(when("/app/777/admin".to_owned()));
    let rules: Vec<_> = conditions.iter().map(|it| Outline::new(Some(it), true, false)).collect();
    let mut analysis = Analysis::default();
    assert_eq!(analysis.unreachable(&rules), BTreeMap::from([(19_999, 777)]));
    assert!(!analysis.is_exhausted());
}
