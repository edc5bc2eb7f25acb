use ballast_model::spec::site::SiteSpec;
use ballast_model::{FieldErrors, Spec};
use serde_json::{Value, json};

use super::*;
use crate::testing::{get, policy, regions};
use crate::{KeyHasher, Outcome, Scratch};

fn site_after(base: Option<&Value>, mut spec: Value) -> CompiledPolicy {
    spec["domains"] = json!(["a.test"]);
    spec["virtual_servers"] = json!(["web"]);
    spec["pool"] = json!("app");
    let spec: SiteSpec = serde_json::from_value(spec).unwrap();
    let mut errors = FieldErrors::default();
    spec.validate(&mut errors);
    assert_eq!(errors.into_vec(), []);
    let base = base.map(|rules| Arc::new(policy(&rules.to_string())));
    let closure = spec.maintenance.as_ref().map(Closure::of_maintenance);
    CompiledPolicy::compile_site("site:a", base, &spec.rules(), closure, &regions()).unwrap()
}

fn site(spec: Value) -> CompiledPolicy {
    site_after(None, spec)
}

/// The verdict, the matching rules, and the target that the member gets.
fn decide(site: &CompiledPolicy, target: &str) -> String {
    let (request, mut scratch, mut sent) = (get("a.test", target), Scratch::default(), Vec::new());
    let decision = site.evaluate(&request, &mut scratch);
    decision.rewritten_target(&mut sent);
    let rules = decision.rules().collect::<Vec<_>>().join(",");
    let verdict = site.explain(&request).verdict;
    format!("{verdict} [{rules}] {}", String::from_utf8_lossy(&sent)).trim_end().to_owned()
}

fn below(prefix: &str) -> Value {
    json!({ "path": { "prefix": prefix } })
}

#[test]
fn a_protection_that_names_routes_applies_to_the_requests_that_they_serve() {
    let strip = |from| json!({ "path": { "prefix": { "from": from, "to": "/" } } });
    let site = site(json!({
        "protections": [
            { "name": "login", "routes": ["admin", "all"], "except": below("/health"),
              "basic_auth": { "credential_set": "staff" } },
            { "name": "office", "routes": ["admin"], "allow_sources": ["198.51.100.0/24"] },
        ],
        "routes": [
            { "name": "old", "when": below("/old"), "rewrite": strip("/old"), "rematch": true },
            { "name": "public", "when": below("/public"), "rewrite": strip("/public"), "action": { "pool": "files" } },
            { "name": "admin", "when": below("/admin"), "action": { "pool": "admin" } },
            { "name": "all", "action": { "pool": "web" } },
        ],
    }));
    for (target, expected) in [
        ("/", "pool web [login,all]"),
        ("/health", "pool web [all]"),
        ("/public/admin", "pool files [public] /admin"),
        ("/old/public/a", "pool files [public] /a"),
        ("/old/a", "pool web [login,all] /a"),
    ] {
        assert_eq!(decide(&site, target), expected, "{target}");
    }
    for target in ["/admin", "/old/admin"] {
        assert!(decide(&site, target).starts_with("403 by office"), "{target}");
    }
}

#[test]
fn protection_applies_whichever_route_serves_the_path() {
    let site = site(json!({
        "protections": [
            { "name": "login", "when": below("/admin"), "except": below("/admin/health"),
              "basic_auth": { "credential_set": "staff" } },
            { "name": "hidden", "when": below("/internal"), "deny": true },
        ],
        "routes": [
            { "name": "old", "when": below("/old"), "rematch": true,
              "rewrite": { "path": { "prefix": { "from": "/old", "to": "/api" } } } },
            { "name": "api", "when": below("/api"), "action": { "pool": "api" },
              "rewrite": { "path": { "prefix": { "from": "/api", "to": "/" } } } },
            { "name": "all", "action": { "pool": "web" } },
        ],
    }));
    for (target, expected) in [
        ("/", "pool web [all]"),
        ("/admin/a", "pool web [login,all]"),
        ("/admin/health", "pool web [all]"),
        ("/admin/health;x/a", "pool web [login,all]"),
        ("/api/a?b", "pool api [api] /a?b"),
        ("/api/admin", "pool api [login,api] /admin"),
        ("/old/admin?b", "pool api [login,api] /admin?b"),
        ("/old/admin/health", "pool api [api] /admin/health"),
    ] {
        assert_eq!(decide(&site, target), expected, "{target}");
    }
    assert!(decide(&site, "/old/internal").starts_with("403 by hidden"));
    let told = site.explain(&get("a.test", "/old/admin"));
    let names: Vec<_> = told.steps.iter().map(|step| step.rule.as_str()).collect();
    assert_eq!(names, ["hidden", "login", "old", "old", "api"]);
    assert!(
        matches!(&told.steps[1].outcome, Outcome::Matched { does } if does[0].contains("member"))
    );
    let told = site.explain(&get("a.test", "/admin/health"));
    assert!(
        matches!(&told.steps[1].outcome, Outcome::Failed { condition, .. } if condition == "/except")
    );
}

#[test]
fn a_rematch_keeps_only_its_own_rewrite_and_variables() {
    let site = site(json!({ "routes": [
        { "name": "php", "when": { "path": { "exact": "/index.php" } }, "action": { "pool": "php" },
          "rewrite": { "query": { "set": "${query}&page=${var.page}&lost=${var.lost}" } } },
        { "name": "mark", "variables": [{ "name": "lost", "value": "x" }] },
        { "name": "front", "rematch": true, "variables": [{ "name": "page", "value": "${path}" }],
          "rewrite": { "path": { "set": "/index.php" } } },
    ] }));
    assert_eq!(decide(&site, "/a?b=1"), "pool php [php] /index.php?b=1&page=/a&lost=");
}

#[test]
fn a_loop_of_rewrites_ends_with_500() {
    for to in ["/a", "${path}${path}${path}${path}${path}${path}${path}${path}"] {
        let route = json!({ "name": "again", "rematch": true, "rewrite": { "path": { "set": format!("/{to}") } } });
        assert!(
            decide(&site(json!({ "routes": [route] })), "/b").starts_with("500 by again"),
            "{to}"
        );
    }
}

#[test]
fn the_virtual_servers_rules_run_first_and_do_not_remove_protection() {
    let base = json!([
        { "name": "blocked", "when": below("/blocked"), "action": { "respond": { "status": 451 } } },
        { "name": "shared", "when": below("/shared"), "action": { "pool": "shared" } },
        { "name": "done", "action": "stop" },
    ]);
    let site = site_after(
        Some(&base),
        json!({
            "protections": [{ "name": "login", "basic_auth": { "credential_set": "staff" } }],
            "routes": [{ "name": "all", "action": { "pool": "web" } }],
        }),
    );
    assert_eq!(decide(&site, "/blocked"), "respond with 451 [blocked]");
    assert_eq!(decide(&site, "/shared"), "pool shared [shared,login]");
    assert_eq!(decide(&site, "/"), "pool web [done,login,all]");
}

#[test]
fn a_site_cannot_change_the_key_of_the_virtual_servers_limit() {
    let base = json!([{ "name": "limit", "variables": [{ "name": "who", "value": "${host}" }],
        "rate_limits": [{ "requests": 1, "interval_s": 1, "key": ["path", { "variable": "who" }] }] }]);
    let route = json!({ "name": "move", "when": below("/a"), "rematch": true,
        "variables": [{ "name": "who", "value": "other" }], "rewrite": { "path": { "set": "/b" } } });
    let hasher = KeyHasher::new(&[7; 16]);
    let key = |routes: Value| {
        let site = site_after(Some(&base), json!({ "routes": routes }));
        let (request, mut scratch) = (get("a.test", "/a"), Scratch::default());
        let decision = site.evaluate(&request, &mut scratch);
        decision.limit_key(&decision.gates().next().unwrap().limits[0], &hasher, &mut Vec::new())
    };
    assert_eq!(key(json!([route])), key(json!([])));
}

#[test]
fn maintenance_admits_only_the_listed_clients() {
    let with = |sources| site(json!({ "maintenance": { "allow_sources": sources } }));
    assert_eq!(decide(&with(json!([])), "/"), "503 by site:a: the site is in maintenance []");
    assert_eq!(decide(&with(json!(["192.0.2.0/24"])), "/"), "default pool []");
}

#[test]
fn the_virtual_servers_protection_applies_after_a_sites_rewrite() {
    let strip = |from: &str, to: &str| json!({ "path": { "prefix": { "from": from, "to": to } } });
    let base = json!([
        { "name": "hidden", "when": below("/internal"), "action": { "respond": { "status": 403 } } },
        { "name": "login", "when": below("/admin"), "filters": { "basic_auth": { "credential_set": "staff" } } },
        { "name": "mark", "when": below("/a"), "response_headers": { "set": { "X-Mark": "1" } } },
        { "name": "own", "when": below("/public"), "rewrite": strip("/public", "/internal") },
    ]);
    let routes = json!([
        { "name": "old", "when": below("/old"), "rematch": true, "rewrite": strip("/old", "/") },
        { "name": "api", "when": below("/api"), "rewrite": strip("/api", "/"), "action": { "pool": "api" } },
        { "name": "rest", "action": { "pool": "web" } },
    ]);
    let site = site_after(Some(&base), json!({ "routes": routes }));
    for (target, expected) in [
        ("/api/a", "pool api [api] /a"),
        ("/api/admin", "pool api [login,api] /admin"),
        ("/old/admin", "pool web [login,rest] /admin"),
        ("/public/a", "pool web [own,rest] /internal/a"),
    ] {
        assert_eq!(decide(&site, target), expected, "{target}");
    }
    for target in ["/api/internal/a", "/old/internal"] {
        assert!(
            site.evaluate(&get("a.test", target), &mut Scratch::default()).verdict().is_denial(),
            "{target}"
        );
    }
}

#[test]
fn a_slash_that_a_rewrite_escapes_does_not_hide_a_protected_path() {
    let base = json!([{ "name": "hidden", "when": below("/internal"), "action": { "respond": { "status": 403 } } }]);
    let rewrite = json!({ "path": { "set": "/${query.file}" } });
    let site = site_after(
        Some(&base),
        json!({
            "protections": [{ "name": "private", "when": below("/private"), "deny": true }],
            "routes": [
                { "name": "again", "when": below("/again"), "rewrite": rewrite, "rematch": true },
                { "name": "get", "when": below("/get"), "rewrite": rewrite },
            ],
        }),
    );
    for route in ["get", "again"] {
        for (file, is_denied) in
            [("public/a", false), ("private/a", true), ("private%5Ca", true), ("internal/a", true)]
        {
            let target = format!("/{route}?file={file}");
            let (request, mut scratch) = (get("a.test", &target), Scratch::default());
            assert_eq!(
                site.evaluate(&request, &mut scratch).verdict().is_denial(),
                is_denied,
                "{route} {file}"
            );
        }
    }
}

#[test]
fn a_shared_denial_by_variable_follows_a_rewrite() {
    let base = json!([
        { "name": "note", "variables": [{ "name": "p", "value": "${path}" }] },
        { "name": "deny", "when": { "variable": { "name": "p", "prefix": "/var" } },
          "action": { "respond": { "status": 403 } } },
    ]);
    let rewrite = json!({ "path": { "prefix": { "from": "/a", "to": "/" } } });
    let site = site_after(
        Some(&base),
        json!({ "routes": [{ "name": "a", "when": below("/a"), "rewrite": rewrite }] }),
    );
    for (target, is_denied) in [("/var", true), ("/a/var", true), ("/a/other", false)] {
        let (request, mut scratch) = (get("a.test", target), Scratch::default());
        assert_eq!(
            site.evaluate(&request, &mut scratch).verdict().is_denial(),
            is_denied,
            "{target}"
        );
    }
}

#[test]
fn the_path_of_a_script_must_not_skip_a_protection() {
    let base = json!([{ "name": "ops", "when": below("/ops"), "filters": { "basic_auth": { "credential_set": "ops" } } }]);
    let protections = json!([{ "name": "login", "when": below("/admin"), "basic_auth": { "credential_set": "staff" } }]);
    let site = site_after(Some(&base), json!({ "protections": protections }));
    assert!(site.protects_paths());
    for (requested, set, expected) in [
        ("/", "/other?a", None),
        ("/", "/admin/a", Some("login")),
        ("/", "/a/../admin", Some("login")),
        ("/", "/ops%2Fa", Some("ops")),
        ("/admin", "/admin/a", None),
        ("/ops", "/ops/a", None),
        ("/ops", "/admin", Some("login")),
    ] {
        assert_eq!(
            site.skipped_protection(&get("a.test", requested), set.as_bytes()),
            expected,
            "{requested} {set}"
        );
    }
}

#[test]
fn a_protection_covers_the_script_that_a_path_runs() {
    let regex = |pattern: &str| json!({ "path": { "regex": pattern } });
    let site = site(json!({ "protections": [
        { "name": "uploads", "when": regex(r"^/uploads/.*\.php$"), "deny": true },
        { "name": "admin", "when": below("/admin"), "except": regex(r"\.css$"), "deny": true },
        { "name": "app", "when": below("/index.php"), "except": below("/index.php/public"), "deny": true },
    ] }));
    for (target, is_denied) in [
        ("/uploads/a.php/x", true),
        ("/uploads/a.py/b.php/x", true),
        ("/uploads/a.phpx/x", false),
        ("/admin/index.php/x.css", true),
        ("/admin/x.css", false),
        ("/app.php/admin/users", true),
        ("/app.php/other", false),
        ("/public/app.php/admin/users", true),
        ("/index.php/private", true),
        ("/index.php/public/a", false),
    ] {
        assert_eq!(decide(&site, target).starts_with("403"), is_denied, "{target}");
    }
}

#[test]
fn a_rule_for_all_sites_covers_the_script_that_a_path_runs() {
    let forbid = json!({ "respond": { "status": 403 } });
    let base = json!([
        { "name": "metrics", "when": below("/metrics"), "allow_sources": ["203.0.113.0/24"] },
        { "name": "uploads", "when": { "path": { "regex": r"^/uploads/.*\.php$" } }, "action": forbid },
        { "name": "health", "when": below("/health"), "action": { "respond": { "status": 200 } } },
        { "name": "login", "when": below("/ops"), "filters": { "basic_auth": { "credential_set": "staff" } } },
        { "name": "open", "when": below("/open.php"), "action": "stop" },
        { "name": "app", "when": below("/index.php/ops"), "action": "stop" },
        { "name": "old", "when": below("/old"), "action": "stop" },
        { "name": "rest", "action": forbid },
    ]);
    let old = json!({ "name": "moved", "when": below("/old"),
        "rewrite": { "path": { "prefix": { "from": "/old", "to": "/open.php" } } } });
    let site = site_after(Some(&base), json!({ "routes": [old] }));
    for (target, expected) in [
        ("/open.php/metrics", "403 by metrics"),
        ("/old/public/a.php/metrics", "403 by metrics"),
        ("/old/metrics", "403 by metrics"),
        ("/open.php/uploads/a.php", "respond with 403 [open,uploads]"),
        ("/index.php/ops/a", "[app,login]"),
        ("/open.php/health", "[open]"),
        ("/open.php/other", "[open]"),
    ] {
        let decided = decide(&site, target);
        assert!(decided.contains(expected), "{target}: {decided}");
    }
}

#[test]
fn an_exception_by_disable_holds_only_if_it_holds_for_every_path() {
    let exception = |name: &str, when: Value| json!({ "name": name, "when": when, "filters": { "disable": ["basic_auth"] } });
    let base = json!([
        { "name": "login", "when": { "not": below("/free") }, "filters": { "basic_auth": { "credential_set": "staff" } } },
        exception("assets", json!({ "path": { "regex": r"\.css$" } })),
        exception("v1", below("/v1")),
        exception("public", below("/index.php/public")),
        exception("health", below("/health")),
        exception("app", below("/app")),
    ]);
    let route = |from: &str, to: &str| json!({ "name": "moved", "when": below(from), "rewrite": { "path": { "prefix": { "from": from, "to": to } } } });
    let mut other = route("/free/h", "/health");
    other["name"] = json!("other");
    let site = site_after(Some(&base), json!({ "routes": [route("/v1", "/"), other] }));
    for (target, expected) in [
        ("/a.css", "[login,assets]"),
        ("/login.php/a.css", "[login]"),
        ("/v1/admin", "[login,moved]"),
        ("/v1/a.css", "[login,assets,v1,moved]"),
        ("/index.php/public/a", "[login,public]"),
        ("/app/index.php/a", "[login,app]"),
        ("/free/h", "[other]"),
    ] {
        let decided = decide(&site, target);
        assert!(decided.contains(expected), "{target}: {decided}");
    }
}

#[test]
fn the_paths_of_a_script_share_its_rate_limit() {
    let limit = json!({ "key": ["path"], "requests": 1, "interval_s": 1 });
    let when = json!({ "path": { "exact": "/login.php" } });
    let site =
        site(json!({ "protections": [{ "name": "login", "when": when, "rate_limits": [limit] }] }));
    let key = |target: &str| {
        let (request, mut scratch) = (get("a.test", target), Scratch::default());
        let decision = site.evaluate(&request, &mut scratch);
        let limit = &decision.gates().next().unwrap().limits[0];
        decision.limit_key(limit, &KeyHasher::new(&[0; 16]), &mut Vec::new())
    };
    assert_eq!(key("/login.php"), key("/login.php/1"));
}

#[test]
fn a_pool_that_the_virtual_server_chooses_skips_no_protection_of_a_route() {
    let route = |name: &str| json!({ "name": name, "when": below(&format!("/{name}")), "action": { "pool": "app" } });
    let spec = json!({
        "protections": [
            { "name": "login", "except_routes": ["open"], "basic_auth": { "credential_set": "staff" } },
            { "name": "office", "routes": ["admin"], "allow_sources": ["198.51.100.0/24"] },
        ],
        "routes": [
            { "name": "old", "when": below("/old"), "rewrite": { "path": { "set": "/admin" } }, "rematch": true },
            route("open"), route("admin"),
        ],
    });
    let base = json!([{ "name": "canary", "action": { "pool": "next" } }]);
    let (alone, after) = (site(spec.clone()), site_after(Some(&base), spec));
    assert!(
        decide(&after, "/open").ends_with("[canary]")
            && decide(&after, "/").ends_with("[canary,login]")
    );
    for target in ["/admin", "/old"] {
        let verdict =
            |site: &CompiledPolicy| site.explain(&get("a.test", target)).verdict.to_string();
        assert!(
            verdict(&after) == verdict(&alone) && verdict(&after).contains("office"),
            "{}",
            verdict(&after)
        );
    }
}
