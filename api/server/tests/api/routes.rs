//! The list of routes: who may, what is described, what is not there.

use std::collections::BTreeSet;

use axum::http::Method;
use ballast_api::context::app::BODIES_MAX_BYTES;
use ballast_api::context::route::{Access, Route};
use ballast_api::http::dispatch::WRITE_BYTES;
use ballast_api::http::openapi;
use ballast_api::http::routes::routes;
use ballast_model::Role;
use ballastd_registry::without_node;
use serde_json::json;

use super::harness::{As, Node, pool};

const ROLES: [Role; 4] = [Role::Viewer, Role::Operator, Role::Editor, Role::Admin];

/// What each role is meant to be allowed, said a second time: a change of one alone fails here.
fn needed(method: &Method, path: &str) -> Option<Role> {
    let path = path.strip_prefix("/api/v1/").unwrap_or(path);
    let first = path.split('/').next().unwrap_or("");
    let is_read = method == Method::GET;
    match (path, first) {
        ("/healthz" | "/readyz" | "openapi.json" | "setup" | "sessions", _) => None,
        ("sessions/ticket", _) | (_, "sign-in") => None,
        ("sessions/current" | "plan" | "explain" | "explain/packet", _) | (_, "account") => {
            Some(Role::Viewer)
        }
        (
            "tail"
            | "requests"
            | "connections"
            | "scripts/{name}/shared"
            | "virtual-servers/{name}/packets",
            _,
        ) => Some(Role::Operator),
        ("virtual-servers/{name}/bans", _) | (_, "security") => Some(Role::Operator),
        ("global-names/{name}/explain" | "pools/{name}/simulate" | "pools/{name}/recommend", _) => {
            Some(Role::Viewer)
        }
        ("support-bundle", _) => Some(Role::Admin),
        (path, "backup-schedules") if path.contains("/backups") => Some(Role::Admin),
        ("mesh-services/{name}/explain", _) => Some(Role::Viewer),
        (path, "mesh-services") if path.ends_with("/drain") || path.ends_with("/enable") => {
            Some(Role::Operator)
        }
        _ if is_read => Some(Role::Viewer),
        (_, "servers") => Some(Role::Operator),
        ("apply" | "import" | "rollback", _) | (_, "unconfirmed" | "controllers") => {
            Some(Role::Editor)
        }
        (path, "pools") if path.contains("/{member}/") => Some(Role::Operator),
        (
            "pools/{name}/forget-clients"
            | "pools/{name}/freeze"
            | "pools/{name}/unfreeze"
            | "traffic-groups/{name}/failover"
            | "nodes/{name}/standby"
            | "virtual-servers/{name}/cache/purge"
            | "sites/{name}/cache/purge"
            | "sites/{name}/maintenance"
            | "sites/{name}/resume"
            | "sites/{name}/rollout/abort"
            | "sites/{name}/rollout/pause"
            | "sites/{name}/rollout/resume"
            | "global-sites/{name}/drain"
            | "global-sites/{name}/enable"
            | "regions/{name}/block"
            | "regions/{name}/unblock"
            | "notifiers/{name}/silence"
            | "notifiers/{name}/unsilence"
            | "certificates/{name}/renew",
            _,
        ) => Some(Role::Operator),
        (path, "nodes") if path.contains("/availability/") => Some(Role::Operator),
        (_, noun) if ballast_model::Kind::DECLARED.iter().any(|kind| kind.plural() == noun) => {
            Some(Role::Editor)
        }
        _ => Some(Role::Admin),
    }
}

#[tokio::test]
async fn each_role_may_do_what_it_should_on_every_route_and_nothing_more() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let mut callers = Vec::new();
    for role in ROLES {
        callers.push((role, node.token(&admin, role.as_str()).await));
    }
    // What ignores parameters that it does not know can't be probed with one; it is for everybody.
    for route in routes(&without_node()).into_iter().filter(|route| !route.ignores_others) {
        let needed = needed(&route.method, &route.path);
        let path = route
            .path
            .replace("{name}", "x")
            .replace("{member}", "y")
            .replace("{file}", "z")
            .replace("{index}", "1");
        // A parameter that no route knows: whoever may call gets no further than its refusal.
        let probe = format!("{path}?no_such_parameter=1");
        let called = async |who: &As| {
            let sent = node.send(who, route.method.clone(), &probe, &[], None).await;
            sent.json()["code"].as_str().unwrap_or_default().to_owned()
        };
        let what = format!("{} {}", route.method, route.path);
        let expected = if needed.is_none() { "invalid_parameter" } else { "unauthenticated" };
        assert_eq!(called(&As::Nobody).await, expected, "{what} as nobody");
        for (role, who) in &callers {
            let may = needed.is_none_or(|needed| *role >= needed);
            let expected = if may { "invalid_parameter" } else { "forbidden" };
            assert_eq!(called(who).await, expected, "{what} as {}", role.as_str());
        }
    }
}

/// A new route says what becomes of callers who are limited to labels: `for_limited` where the operation looks at
/// whose each resource is, `unless_limited` where that can't be. Administrators are never limited.
#[test]
fn every_route_decides_on_callers_who_are_limited_to_labels() {
    let is_undecided = |route: &Route| match route.access {
        Access::Public | Access::AtLeast(Role::Admin) => false,
        Access::AtLeast(_) => route.limited.is_none(),
    };
    let undecided: Vec<_> = routes(&without_node()).into_iter().filter(is_undecided).collect();
    assert!(undecided.is_empty(), "{undecided:?}");
}

/// `ballastctl -m` goes with every command: some of them ignored it.
#[test]
fn every_change_can_say_why_it_is_made() {
    // Whoever has not signed in changes nothing else than that, and a backup changes nothing.
    let is_free = |route: &Route| route.access == Access::Public || route.id == "back_up";
    let says_nothing = |route: &Route| route.is_write() && !route.parameters.contains(&"note");
    let silent: Vec<_> = routes(&without_node())
        .into_iter()
        .filter(|route| says_nothing(route) && !is_free(route))
        .collect();
    assert!(silent.is_empty(), "{silent:?}");
}

#[test]
fn every_route_is_described_and_every_description_is_a_route() {
    let document = openapi::document(&without_node());
    let mut described = BTreeSet::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            let role = operation.get("x-ballast-role").and_then(|role| role.as_str());
            described.insert((path.clone(), method.to_uppercase(), role.map(str::to_owned)));
        }
    }
    let there = routes(&without_node()).into_iter().map(|route| {
        let role = match route.access {
            Access::Public => None,
            Access::AtLeast(role) => Some(role.as_str().to_owned()),
        };
        (route.path, route.method.to_string(), role)
    });
    assert_eq!(described, there.collect());
}

#[test]
fn committed_openapi_document_is_current() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/openapi.json");
    let committed = std::fs::read_to_string(path).unwrap();
    let is_current = committed == openapi::document_text(&without_node());
    assert!(is_current, "run `cargo run -p ballast-api --bin openapi > api/server/openapi.json`");
}

#[test]
fn openapi_references_lead_somewhere_and_operations_have_names_of_their_own() {
    let document = openapi::document(&without_node());
    let text = document.to_string();
    for reference in text.split("\"#/components/schemas/").skip(1) {
        let name = reference.split('"').next().unwrap();
        assert!(document["components"]["schemas"].get(name).is_some(), "{name}");
    }
    let mut ids = BTreeSet::new();
    for methods in document["paths"].as_object().unwrap().values() {
        for operation in methods.as_object().unwrap().values() {
            assert!(ids.insert(operation["operationId"].to_string()), "{operation}");
        }
    }
}

/// Bodies of declarations alone were counted: whoever might only look could use up the memory.
#[tokio::test]
async fn what_viewers_send_is_bounded_and_keeps_nobody_else_out() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let viewer = node.token(&admin, "viewer").await;
    let explain = || node.post(&viewer, "/api/v1/explain", json!({}));
    let held: Vec<_> =
        std::iter::from_fn(|| node.api.app.questions.hold(1024 * 1024).ok()).collect();
    explain().await.expect_problem(503, "busy");
    node.put(&admin, "/api/v1/pools/p", pool(&["10.0.0.1:80"])).await.expect(201);
    node.admin().await;
    drop(held);
    explain().await.expect_problem(422, "invalid");
}

/// Writes go on without their clients, who could leave ever more of them behind.
#[tokio::test]
async fn writes_under_way_are_bounded_and_keep_nobody_from_signing_out() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.put(&admin, "/api/v1/pools/p", pool(&[])).await.expect(201);
    let changes = &node.api.app.changes;
    let held = changes.hold(BODIES_MAX_BYTES - WRITE_BYTES + 1).unwrap();
    node.delete(&admin, "/api/v1/pools/p").await.expect_problem(503, "busy");
    drop(held);
    let _held = changes.hold(BODIES_MAX_BYTES - WRITE_BYTES).unwrap();
    node.delete(&admin, "/api/v1/pools/p").await.expect(204);
    let _rest = changes.hold(WRITE_BYTES).unwrap();
    node.delete(&admin, "/api/v1/sessions/current").await.expect(204);
}

#[tokio::test]
async fn what_is_not_there_is_a_problem_too() {
    let node = Node::start().await;
    node.get(&As::Nobody, "/api/v1/gizmos").await.expect_problem(404, "not_found");
    node.get(&As::Nobody, "/api").await.expect_problem(404, "not_found");
    let wrong = node.send(&As::Nobody, Method::PATCH, "/api/v1/pools", &[], None).await;
    wrong.expect_problem(405, "method_not_allowed");
    let allow = wrong.header("allow");
    assert!(allow.contains("GET") && allow.contains("POST"), "{allow:?}");
    node.send(&As::Nobody, Method::POST, "/", &[], None)
        .await
        .expect_problem(405, "method_not_allowed");
    let id = [("x-request-id", "from-the-caller")];
    let reply = node.send(&As::Nobody, Method::GET, "/api/v1/pools", &id, None).await;
    assert_eq!(reply.expect_problem(401, "unauthenticated")["request_id"], "from-the-caller");
    let odd = [("x-request-id", "no spaces")];
    let reply = node.send(&As::Nobody, Method::GET, "/api/v1/pools", &odd, None).await;
    assert_eq!(reply.header("x-request-id").len(), 32);
}

#[tokio::test]
async fn console_is_served_with_careful_headers() {
    let node = Node::start().await;
    for path in ["/", "/pools/web"] {
        let page = node.get(&As::Nobody, path).await;
        page.expect(200);
        assert!(page.header("content-security-policy").contains("frame-ancestors 'none'"));
        assert_eq!(page.header("x-content-type-options"), "nosniff");
        assert!(page.header("content-type").starts_with("text/html"));
    }
}
