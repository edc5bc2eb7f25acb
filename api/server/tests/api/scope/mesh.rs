//! No team gets another team's identity, pools or workloads.

use super::*;

const SERVICES: &str = "/api/v1/mesh-services";

fn owned(team: &str, spec: &Value) -> Value {
    json!({ "labels": { "team": team }, "spec": spec })
}

/// Each team has a service with an empty pool. That of `db` allows `reports`, which does not exist yet.
async fn mesh() -> (Node, As, As) {
    let (node, admin, web) = teams().await;
    let mesh = owned("web", &json!({ "trust_domain": "shop.test" }));
    node.put(&web, "/api/v1/meshes/main", mesh.clone()).await.expect_problem(403, "outside_scope");
    let created = node.put(&admin, "/api/v1/meshes/main", mesh).await;
    assert!(!created.expect(201).text.contains("sealed"), "{}", created.text);
    for (team, from) in [("web", "ingress"), ("db", "reports")] {
        node.put(&admin, &format!("/api/v1/pools/{team}"), owned(team, &json!({})))
            .await
            .expect(200);
        let service = owned(team, &json!({ "pools": [team], "allow": [{ "from": [from] }] }));
        node.put(&admin, &format!("{SERVICES}/{team}"), service).await.expect(201);
    }
    (node, admin, web)
}

#[tokio::test]
async fn a_team_gets_tokens_and_status_only_for_its_own_services() {
    let (node, admin, web) = mesh().await;
    let tokens = |service: &str| format!("{SERVICES}/{service}/tokens");
    let own = node.post(&web, &tokens("web"), json!({})).await.expect(201).json();
    assert!(own["token"].as_str().unwrap().starts_with("blsm_"));
    assert!(!node.get(&admin, &tokens("web")).await.expect(200).text.contains("blsm_"));
    node.post(&web, &tokens("db"), json!({})).await.expect_problem(404, "not_found");
    node.get(&web, &tokens("db")).await.expect_problem(404, "not_found");
    let theirs = node.post(&admin, &tokens("db"), json!({})).await.expect(201).json();
    for service in ["web", "db"] {
        let path = format!("{}/{}", tokens(service), theirs["id"].as_str().unwrap());
        node.delete(&web, &path).await.expect_problem(404, "not_found");
    }
    assert_eq!(node.get(&admin, &tokens("db")).await.json()["total"], 1);
    let status = node.get(&web, "/api/v1/mesh").await.expect(200).json();
    assert_eq!(status["services"].as_array().unwrap().len(), 1, "{status}");
}

#[tokio::test]
async fn a_team_cannot_take_a_trusted_name_or_a_pool_that_it_does_not_own() {
    let (node, _, web) = mesh().await;
    for (name, spec) in [
        ("reports", json!({})),
        ("ingress", json!({})),
        ("new", json!({ "pools": ["db"] })),
        ("new", json!({ "pools": ["common"] })),
    ] {
        node.put(&web, &format!("{SERVICES}/{name}"), owned("web", &spec))
            .await
            .expect_problem(422, "invalid");
    }
    node.put(&web, &format!("{SERVICES}/new"), owned("web", &json!({}))).await.expect(201);
}

#[tokio::test]
async fn a_team_cannot_take_a_trusted_site_name_or_a_port_of_another_team() {
    let (node, admin, web) = mesh().await;
    let service = json!({ "pools": ["db"], "allow": [{ "from": ["site/admin"] }] });
    node.put(&admin, &format!("{SERVICES}/db"), owned("db", &service)).await.expect(200);
    let shared = json!({ "labels": { "shared": "true" }, "spec": {} });
    node.put(&admin, &format!("{SERVICES}/cache"), shared).await.expect(201);
    let server = json!({ "protocol": "http", "addresses": ["127.0.0.1"], "ports": [8_001], "pool": "common" });
    node.put(&admin, "/api/v1/virtual-servers/http", owned("web", &server)).await.expect(201);
    let site = json!({ "domains": ["shop.test"], "virtual_servers": ["http"], "pool": "web" });
    for (path, spec, text) in [
        ("sites/admin", &site, "already allowed by a mesh service"),
        ("mesh-services/new", &json!({ "port_of": "cache" }), "a service of your own"),
    ] {
        let refused = node.put(&web, &format!("/api/v1/{path}"), owned("web", spec)).await;
        assert!(refused.expect(422).text.contains(text), "{}", refused.text);
    }
    node.put(&web, "/api/v1/sites/shop", owned("web", &site)).await.expect(201);

    let service = json!({ "pools": ["db"], "allow": [{ "from": ["site/shop"] }] });
    node.put(&admin, &format!("{SERVICES}/db"), owned("db", &service)).await.expect(200);
    node.delete(&web, "/api/v1/sites/shop").await.expect(204);
    node.put(&web, "/api/v1/sites/shop", owned("web", &site)).await.expect(201);
    node.put(&admin, "/api/v1/sites/shop", owned("db", &site)).await.expect(200);
    node.delete(&admin, "/api/v1/sites/shop").await.expect(204);
    node.put(&web, "/api/v1/sites/shop", owned("web", &site)).await.expect(422);
}

#[tokio::test]
async fn settings_that_would_bypass_the_mesh_or_replace_its_ca_are_refused() {
    let (node, admin, _) = mesh().await;
    let tcp = json!({ "spec": { "protocol": "tcp", "addresses": ["127.0.0.1"], "ports": [8_001], "pool": "web" } });
    for (path, body, pointer) in [
        ("pools/web", pool(&["10.0.0.1:80"]), "/spec/members"),
        ("virtual-servers/shop", tcp, "/spec/pool"),
        ("meshes/main", json!({ "spec": { "trust_domain": "other.test" } }), "/spec/trust_domain"),
        ("mesh-services/thief", json!({ "spec": { "pools": ["web"] } }), "/spec/pools/0"),
    ] {
        let refused =
            node.put(&admin, &format!("/api/v1/{path}"), body).await.expect_problem(422, "invalid");
        assert_eq!(refused["errors"][0]["pointer"], pointer, "{refused}");
    }
    node.delete(&admin, "/api/v1/meshes/main").await.expect(409);
    let fingerprint =
        async || node.get(&admin, "/api/v1/mesh").await.json()["ca_fingerprint"].clone();
    let before = fingerprint().await;
    node.put(
        &admin,
        "/api/v1/meshes/main",
        json!({ "spec": { "trust_domain": "shop.test", "port": 15_011 } }),
    )
    .await
    .expect(200);
    assert_eq!(fingerprint().await, before);
}
