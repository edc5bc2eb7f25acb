use serde_json::{Value, json};

use super::*;

/// The causes of all bypasses in these rules, on a virtual server whose pool is `web`.
fn causes(rules: &[&Value]) -> Vec<Cause> {
    let read = |rule: &&Value| {
        let mut rule = (*rule).clone();
        rule["name"] = "rule".into();
        serde_json::from_value::<PolicyRule>(rule).unwrap()
    };
    let rules: Vec<_> = rules.iter().map(read).collect();
    let rules: Vec<_> = rules.iter().collect();
    Analysis::default().bypasses(&rules, Some("web")).iter().map(|it| it.cause).collect()
}

fn prefix(path: &str) -> Value {
    json!({ "path": { "prefix": path } })
}

fn jwt(when: &Value) -> Value {
    json!({ "when": when, "require_jwt": { "provider": "login", "scopes": ["admin"] } })
}

fn route(when: &Value) -> Value {
    json!({ "when": when, "action": { "pool": "web" } })
}

fn rewrite(from: &str, to: &str) -> Value {
    json!({ "when": prefix(from), "rewrite": { "path": { "prefix": { "from": from, "to": to } } } })
}

fn with(mut rule: Value, field: &str, value: Value) -> Value {
    rule[field] = value;
    rule
}

#[test]
fn a_broader_routing_rule_above_a_guard_is_reported() {
    let admin = prefix("/api/admin");
    let deny = json!({
        "when": { "all": [admin, { "not": { "region": ["office"] } }] },
        "action": { "respond": { "status": 403 } },
    });
    let either = jwt(&json!({ "any": [prefix("/x"), admin] }));
    for when in [
        json!({ "host": ["a.test"] }),
        json!({ "method": ["GET"] }),
        json!({ "cookie": { "name": "canary" } }),
        json!({ "source": ["0.0.0.0/0"] }),
        json!({ "all": [{ "host": ["a.test"] }, prefix("/api")] }),
        json!({ "any": [prefix("/static"), { "header": { "name": "x-beta" } }] }),
    ] {
        for guard in [&jwt(&admin), &deny, &either] {
            assert_eq!(causes(&[&route(&when), guard]), [Cause::Routing], "{when} {guard}");
            assert_eq!(causes(&[guard, &route(&when)]), [], "{when} {guard}");
        }
    }
}

#[test]
fn deliberate_exceptions_and_other_sites_are_not_reported() {
    let (admin, host) = (prefix("/api/admin"), json!({ "host": ["a.test"] }));
    let guard = jwt(&admin);
    let on_other_host = jwt(&json!({ "all": [{ "host": ["b.test"] }, admin] }));
    let pool = |name: &str| json!({ "pool": name });
    for (earlier, guard) in [
        (route(&prefix("/api/admin/health")), &guard),
        (route(&prefix("/static")), &guard),
        (route(&json!({ "all": [admin, { "method": ["GET"] }] })), &guard),
        (route(&json!({ "source": ["10.0.0.0/8"] })), &guard),
        (route(&json!({ "method": ["OPTIONS"] })), &guard),
        (route(&json!({ "all": [host, { "not": prefix("/api") }] })), &guard),
        (with(jwt(&host), "action", pool("web")), &guard),
        (json!({ "when": host, "action": { "redirect": { "host": "b.test" } } }), &guard),
        (route(&host), &on_other_host),
        (route(&host), &with(guard.clone(), "action", pool("admin"))),
        (route(&host), &json!({ "action": { "respond": { "status": 404 } } })),
    ] {
        assert_eq!(causes(&[&earlier, guard]), [], "{earlier} {guard}");
    }
}

#[test]
fn a_rewrite_into_a_guarded_path_is_reported_wherever_it_stands() {
    let path = |path: Value| json!({ "when": prefix("/v1"), "rewrite": { "path": path } });
    let weaker = json!({ "provider": "login" });
    for guard in [jwt(&prefix("/api/admin")), jwt(&json!({ "path": { "regex": "^/api/admin" } }))] {
        for rule in [
            rewrite("/v1", "/api"),
            rewrite("/v1", "/api/admin/users"),
            rewrite("/", "/api/"),
            with(rewrite("/app", "/"), "action", json!({ "pool": "web" })),
            with(rewrite("/v1", "/api"), "require_jwt", weaker.clone()),
            path(json!({ "set": "/api/admin/status" })),
            path(json!({ "regex": { "pattern": "^/v1/(.*)$", "to": "/api/$1" } })),
            json!({ "rewrite": { "path": { "set": "/api${path}" } } }),
        ] {
            assert_eq!(causes(&[&rule, &guard]), [Cause::Rewrite], "{rule} {guard}");
            assert_eq!(causes(&[&guard, &rule]), [Cause::Rewrite], "{rule} {guard}");
        }
    }
    let to_host = json!({ "when": { "host": ["a.test"] }, "rewrite": { "host": "admin.test" } });
    assert_eq!(causes(&[&to_host, &jwt(&json!({ "host": ["admin.test"] }))]), [Cause::Rewrite]);
}

#[test]
fn a_rewrite_that_is_guarded_or_leads_elsewhere_is_not_reported() {
    let (guard, v1) = (jwt(&prefix("/api/admin")), rewrite("/v1", "/api"));
    let both = jwt(&json!({ "any": [prefix("/api/admin"), prefix("/v1/admin")] }));
    let other_application = with(rewrite("/app", "/"), "action", json!({ "pool": "app" }));
    let own = with(jwt(&prefix("/api")), "rewrite", rewrite("/api", "/")["rewrite"].take());
    for rules in [
        &[&v1, &both][..],
        &[&v1, &jwt(&prefix("/v1")), &guard],
        &[&rewrite("/v1", "/api/public"), &guard],
        &[&with(v1.clone(), "when", prefix("/v1/public")), &guard],
        &[&other_application, &guard],
        &[&own],
    ] {
        assert_eq!(causes(rules), [], "{rules:?}");
    }
}
