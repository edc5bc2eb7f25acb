//! Accounts that are scoped by label.

use std::net::SocketAddr;

use axum::body::Body;
use axum::http::{Method, Request};
use ballast_api::context::route::{Access, Limited};
use ballast_api::http::dispatch::Source;
use ballast_api::http::routes::routes;
use ballast_model::ha::{GroupStatus, HaStatus};
use ballastd_registry::without_node;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::harness::{As, Node, PASSWORD, pool};

mod combinations;
mod history;
mod listeners;
mod mesh;
mod streams;

/// A pool with these labels.
fn labelled(labels: &Value) -> Value {
    let mut pool = pool(&["10.0.0.1:80"]);
    pool["labels"] = labels.clone();
    pool
}

fn server(pool: &str, port: u16) -> Value {
    let spec =
        json!({ "protocol": "http", "addresses": ["127.0.0.1"], "ports": [port], "pool": pool });
    json!({ "labels": { "team": "web" }, "spec": spec })
}

/// Starts a cluster with two teams' pools and a shared pool. Returns it, its administrator and an editor of team `web`.
async fn teams() -> (Node, As, As) {
    let node = Node::start().await;
    let admin = node.admin().await;
    for (name, labels) in [
        ("web", json!({ "team": "web" })),
        ("db", json!({ "team": "db" })),
        ("common", json!({ "shared": "true" })),
    ] {
        node.put(&admin, &format!("/api/v1/pools/{name}"), labelled(&labels)).await.expect(201);
    }
    let spec = json!({ "role": "editor", "scope": ["team=web"] });
    let made = node.post(&admin, "/api/v1/tokens", json!({ "name": "web", "spec": spec })).await;
    let web = As::Bearer(made.expect(201).json()["secret"].as_str().unwrap().to_owned());
    (node, admin, web)
}

/// An editor of the team `db`.
async fn team_db(node: &Node, admin: &As) -> As {
    let spec = json!({ "role": "editor", "scope": ["team=db"] });
    let made = node.post(admin, "/api/v1/tokens", json!({ "name": "db", "spec": spec })).await;
    As::Bearer(made.expect(201).json()["secret"].as_str().unwrap().to_owned())
}

#[tokio::test]
async fn team_cannot_use_the_service_of_a_site_from_labels() {
    let (node, admin, web) = teams().await;
    let spec = json!({ "type": "docker", "url": "unix:///run/none.sock" });
    let source = json!({ "labels": { "shared": "true" }, "spec": spec });
    node.put(&admin, "/api/v1/discovery-sources/docker", source).await.expect(201);
    let pool = |labels: Value, service: &str| json!({ "labels": labels, "spec": { "services": [{ "source": "docker", "service": service }] } });
    let managed = pool(json!({ "ballast.lb/controller": "discovery" }), "wiki");
    node.put(&admin, "/api/v1/pools/wiki", managed).await.expect(201);
    for (service, status) in [("wiki", 422), ("shop", 201)] {
        node.put(&web, "/api/v1/pools/new", pool(json!({ "team": "web" }), service))
            .await
            .expect(status);
    }
}

#[tokio::test]
async fn team_sees_only_its_own_and_shared_resources() {
    let (node, admin, web) = teams().await;
    let listed = node.get(&web, "/api/v1/pools").await.expect(200).json();
    let names: Vec<_> = listed["items"].as_array().unwrap().iter().map(|it| &it["name"]).collect();
    assert_eq!(names, ["common", "web"]);
    assert_eq!(listed["total"], 2);
    node.get(&web, "/api/v1/pools/db").await.expect_problem(404, "not_found");
    let exported = node.get(&web, "/api/v1/export").await.expect(200).json();
    assert_eq!(exported["pools"].as_array().unwrap().len(), 1);
    assert_eq!(exported["pools"][0]["name"], "web");
    let group = json!({
        "labels": { "team": "db" },
        "spec": { "virtual_router_id": 10, "addresses": [{ "address": "198.51.100.10" }] },
    });
    node.put(&admin, "/api/v1/traffic-groups/blue", group).await.expect(201);
    let part = GroupStatus { group: "blue".to_owned(), ..GroupStatus::default() };
    *node.view.ha.lock().unwrap() = Some(HaStatus { groups: vec![part], ..HaStatus::default() });
    for path in ["/api/v1/status", "/api/v1/status/local", "/api/v1/ha"] {
        assert!(node.get(&admin, path).await.expect(200).text.contains("blue"), "{path}");
        let told = node.get(&web, path).await;
        assert!(!told.expect(200).text.contains("blue"), "{path}: {}", told.text);
    }
    assert_eq!(node.get(&admin, "/metrics").await.text, "ballast_up 1\n");
    assert_eq!(node.get(&web, "/metrics").await.text, "");
    node.get(&web, "/api/v1/tail").await.expect_problem(400, "invalid_parameter");
}

#[tokio::test]
async fn team_changes_only_its_own_resources_and_cannot_move_them_out_of_scope() {
    let (node, admin, web) = teams().await;
    let put = async |name: &str, body: Value| {
        node.put(&web, &format!("/api/v1/pools/{name}"), body).await
    };
    let own = json!({ "team": "web" });
    put("new", labelled(&own)).await.expect(201);
    for other in [json!({}), json!({ "team": "db" }), json!({ "shared": "true" })] {
        let refused = put("web", labelled(&other)).await.expect_problem(422, "invalid");
        assert_eq!(refused["errors"][0]["code"], "outside_scope", "{refused}");
    }
    for taken in ["db", "common"] {
        put(taken, labelled(&own)).await.expect_problem(403, "outside_scope");
    }
    node.delete(&web, "/api/v1/pools/db").await.expect_problem(404, "not_found");
    node.delete(&web, "/api/v1/pools/common").await.expect_problem(403, "outside_scope");
    let drain = |pool: &str| format!("/api/v1/pools/{pool}/members/10.0.0.1:80/drain");
    node.send(&web, Method::POST, &drain("web"), &[], None).await.expect(200);
    node.send(&web, Method::POST, &drain("db"), &[], None).await.expect_problem(404, "not_found");
    let after = node.get(&admin, "/api/v1/pools/db").await.expect(200).json();
    assert_eq!(after["spec"]["members"][0]["admin_state"], "enabled");
    node.delete(&web, "/api/v1/pools/new").await.expect(204);
}

#[tokio::test]
async fn team_can_reference_only_its_own_and_shared_resources() {
    let (node, admin, web) = teams().await;
    let put = async |who: &As, pool: &str, port: u16| {
        node.put(who, "/api/v1/virtual-servers/shop", server(pool, port)).await
    };
    let hidden = put(&web, "db", 8_001).await.expect_problem(422, "invalid");
    let absent = put(&web, "xy", 8_001).await.expect_problem(422, "invalid");
    let message = |problem: &Value| problem["errors"][0]["message"].as_str().unwrap().to_owned();
    assert_eq!(
        message(&hidden).replace("db", "xy"),
        message(&absent),
        "it tells of what is hidden"
    );
    put(&web, "common", 8_001).await.expect(201);
    // A reference that an administrator added may remain.
    put(&admin, "db", 8_001).await.expect(200);
    put(&web, "db", 8_002).await.expect(200);
}

#[tokio::test]
async fn prune_and_plan_leave_others_alone() {
    let (node, admin, web) = teams().await;
    let declaration = json!({ "pools": [] });
    let path = "?prune=true&allow_empty=true";
    for verb in ["plan", "apply"] {
        let told = node.post(&web, &format!("/api/v1/{verb}{path}"), declaration.clone()).await;
        let told = told.expect(200).json();
        let plan = told.get("plan").unwrap_or(&told);
        let items = plan["items"].as_array().unwrap();
        assert_eq!(items.len(), 1, "{told}");
        assert_eq!(items[0]["resource"]["name"], "web");
    }
    assert_eq!(node.get(&admin, "/api/v1/pools").await.json()["total"], 2);
    let mut taken = labelled(&json!({ "team": "web" }));
    taken["name"] = "db".into();
    let declaration = json!({ "pools": [taken] });
    for verb in ["plan", "apply"] {
        let refused = node.post(&web, &format!("/api/v1/{verb}"), declaration.clone()).await;
        refused.expect_problem(403, "outside_scope");
    }
}

#[tokio::test]
async fn names_of_other_teams_resources_hide_no_warning() {
    let (node, admin, web) = teams().await;
    for word in ["pool", "member", "left"] {
        let path = format!("/api/v1/pools/{word}");
        node.put(&admin, &path, labelled(&json!({ "team": "db" }))).await.expect(201);
    }
    let emptied = json!({ "name": "web", "labels": { "team": "web" }, "spec": { "members": [] } });
    for verb in ["plan", "apply"] {
        let told = node.post(&web, &format!("/api/v1/{verb}"), json!({ "pools": [emptied] })).await;
        let told = told.expect(200).json();
        let plan = told.get("plan").unwrap_or(&told);
        assert_eq!(plan["warnings"], json!(["pool web: no enabled member would be left"]));
        assert_eq!(plan["diagnostics"][0]["code"], "no_enabled_member");
        assert_eq!(plan["diagnostics"][0]["parameters"]["resources"][0]["name"], "web");
    }
}

#[tokio::test]
async fn unreachable_rule_causes_a_warning_in_plans_and_writes() {
    let (node, admin, web) = teams().await;
    let when = |prefix: &str| json!({ "path": { "prefix": prefix } });
    let route = json!({ "name": "v1", "when": when("/v1"), "action": { "pool": "web" } });
    let guard = json!({ "name": "staff", "when": when("/v1/staff"), "action": { "respond": { "status": 403 } } });
    let policy = |team: &str, rules: Value| json!({ "labels": { "team": team }, "spec": { "rules": rules } });
    let path = "/api/v1/policies/own";
    let saved = node.put(&web, path, policy("web", json!([route, guard]))).await.expect(201).json();
    let warning = saved["warnings"][0].as_str().unwrap();
    assert!(warning.contains("rule staff is never reached, because rule v1"), "{warning}");
    node.put(&web, path, saved.clone()).await.expect(200);
    let saved = node.put(&web, path, policy("web", json!([guard, route]))).await.expect(200).json();
    assert_eq!(saved.get("warnings"), None);

    node.put(&admin, "/api/v1/policies/first", policy("db", json!([route]))).await.expect(201);
    let mut shop = server("web", 8_001);
    shop["name"] = "shop".into();
    shop["spec"]["policies"] = json!(["first", "own"]);
    let plan = node.post(&admin, "/api/v1/plan", json!({ "virtual_servers": [shop] })).await;
    let parameters = &plan.expect(200).json()["diagnostics"][0]["parameters"];
    assert_eq!(
        (&parameters["rule"], &parameters["covered_by"]),
        (&json!("own/staff"), &json!("first/v1"))
    );
    node.put(&admin, "/api/v1/virtual-servers/shop", shop).await.expect(201);
    let saved = node.put(&web, path, policy("web", json!([guard]))).await.expect(200).json();
    let warning = saved["warnings"][0].as_str().unwrap();
    assert!(warning.contains("rule_unreachable") && !warning.contains("first"), "{warning}");
}

#[tokio::test]
async fn cluster_wide_routes_refuse_scoped_accounts() {
    let (node, admin, _web) = teams().await;
    // The probe uses an unknown parameter, so even an authorized request is rejected before it has any effect.
    let spec = json!({ "role": "editor", "scope": ["team=none"] });
    let made = node.post(&admin, "/api/v1/tokens", json!({ "name": "none", "spec": spec })).await;
    let none = As::Bearer(made.expect(201).json()["secret"].as_str().unwrap().to_owned());
    for route in routes(&without_node()) {
        let Access::AtLeast(needed) = route.access else { continue };
        let path = route.path.replace("{name}", "x").replace("{member}", "y");
        let probe = format!("{path}?no_such_parameter=1");
        let reply = node.send(&none, route.method.clone(), &probe, &[], None).await;
        let expected = match route.limited {
            _ if needed > ballast_model::Role::Editor => "forbidden",
            Some(Limited::Decided) => "invalid_parameter",
            Some(Limited::Refused) | None => "outside_scope",
        };
        assert_eq!(reply.json()["code"], expected, "{route:?}");
    }
    let limited = json!({ "spec": { "role": "admin", "scope": ["team=web"] } });
    node.put(&admin, "/api/v1/tokens/x", limited).await.expect_problem(422, "invalid");
}

#[tokio::test]
async fn token_is_limited_to_its_networks_and_cannot_create_a_broader_token() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let spec = json!({ "role": "admin", "allowed_networks": ["192.0.2.0/24"] });
    let made = node.post(&admin, "/api/v1/tokens", json!({ "name": "ci", "spec": spec })).await;
    let secret = made.expect(201).json()["secret"].as_str().unwrap().to_owned();
    let send = async |from: &str, body: Option<Value>| {
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let request = Request::builder()
            .method(method)
            .uri("/api/v1/tokens")
            .header("authorization", format!("Bearer {secret}"))
            .header("content-type", "application/json")
            .extension(Source(SocketAddr::new(from.parse().unwrap(), 1)));
        let body = Body::from(body.map(|body| body.to_string()).unwrap_or_default());
        let response = node.router.clone().oneshot(request.body(body).unwrap()).await.unwrap();
        response.status().as_u16()
    };
    assert_eq!(send("192.0.2.7", None).await, 200);
    assert_eq!(send("198.51.100.7", None).await, 401);
    let shown = node.get(&admin, "/api/v1/tokens/ci?status=true").await.expect(200).json();
    assert_eq!(shown["status"]["nodes"][0]["last_use"]["source"], "192.0.2.7");
    node.get(&As::Bearer(secret.clone()), "/api/v1/tokens").await.expect(401);
    let child = |networks: &[&str]| {
        let spec = json!({ "role": "viewer", "allowed_networks": networks });
        Some(json!({ "name": "child", "spec": spec }))
    };
    assert_eq!(send("192.0.2.7", child(&[])).await, 422);
    assert_eq!(send("192.0.2.7", child(&["192.0.0.0/16"])).await, 422);
    assert_eq!(send("192.0.2.7", child(&["192.0.2.128/25"])).await, 201);
}

/// Regression test: such a token could create a user who could sign in from anywhere, with no expiry.
#[tokio::test]
async fn expiring_token_cannot_create_or_widen_a_permanent_account() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let user = |role: &str| json!({ "spec": { "role": role, "password": PASSWORD } });
    let (ann, corp) = ("/api/v1/users/ann", "/api/v1/identity-providers/corp");
    node.put(&admin, ann, user("editor")).await.expect(201);
    let oidc = json!({
        "issuer": "https://login.test", "client_id": "ballast", "public_url": "https://lb.test",
    });
    let provider = json!({ "spec": { "oidc": oidc, "default_role": "viewer" } });
    let spec = json!({ "role": "admin", "expires_at_ms": 4_000_000_000_000_u64 });
    let made = node.post(&admin, "/api/v1/tokens", json!({ "name": "ci", "spec": spec })).await;
    let ci = As::Bearer(made.expect(201).json()["secret"].as_str().unwrap().to_owned());

    node.put(&ci, "/api/v1/users/eve", user("viewer")).await.expect_problem(422, "invalid");
    node.put(&ci, corp, provider.clone()).await.expect_problem(422, "invalid");
    node.put(&admin, corp, provider).await.expect(201);
    let patch = async |path: &str, spec: Value| {
        node.send(&ci, Method::PATCH, path, &[], Some(json!({ "spec": spec }))).await
    };
    for (path, wider) in [
        (ann, json!({ "role": "admin" })),
        (ann, json!({ "password": "a new one, longer" })),
        (corp, json!({ "default_role": "admin" })),
        (corp, json!({ "group_roles": [{ "group": "all", "role": "admin" }] })),
    ] {
        let refused = patch(path, wider).await.expect_problem(422, "invalid");
        assert_eq!(refused["errors"][0]["code"], "not_allowed", "{refused}");
    }
    // Narrowing access is allowed, but restoring it afterwards counts as widening.
    for (path, narrower) in [
        (ann, json!({ "role": "viewer" })),
        (ann, json!({ "disabled": true })),
        (corp, json!({ "disabled": true })),
    ] {
        patch(path, narrower).await.expect(200);
    }
    for path in [ann, corp] {
        patch(path, json!({ "disabled": false })).await.expect_problem(422, "invalid");
    }
}

#[tokio::test]
async fn a_plan_does_not_confirm_the_password_of_a_shared_credential_set() {
    let (node, admin, web) = teams().await;
    let declared = |user: Value| {
        let set =
            json!({ "name": "all", "labels": { "shared": "true" }, "spec": { "users": [user] } });
        json!({ "credential_sets": [set] })
    };
    let guess = |password: &str| declared(json!({ "name": "a", "password": password }));
    node.post(&admin, "/api/v1/apply", guess("right")).await.expect(200);
    for path in ["/api/v1/plan", "/api/v1/apply"] {
        for password in ["right", "wrong"] {
            node.post(&web, path, guess(password)).await.expect(403);
        }
        node.post(&web, path, declared(json!({ "name": "a" }))).await.expect(200);
    }
}
