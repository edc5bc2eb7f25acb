//! Who may purge a cache, and what the audit trail keeps of it.

use serde_json::{Value, json};

use super::harness::{As, Node, pool};

fn server(labels: &Value, port: u16, filters: &Value) -> Value {
    let spec = json!({
        "protocol": "http", "addresses": ["127.0.0.1"], "ports": [port], "pool": "web",
        "http": { "filters": filters },
    });
    json!({ "labels": labels, "spec": spec })
}

#[tokio::test]
async fn a_team_purges_only_its_own_virtual_servers_and_is_audited() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let (own, shared) = (json!({ "team": "web" }), json!({ "shared": "true" }));
    let mut web = pool(&["10.0.0.1:80"]);
    web["labels"] = shared.clone();
    node.put(&admin, "/api/v1/pools/web", web).await.expect(201);
    let path = |name: &str, rest: &str| format!("/api/v1/virtual-servers/{name}{rest}");
    for (name, labels, port) in [("own", &own, 81), ("common", &shared, 82), ("db", &json!({}), 83)]
    {
        let server = server(labels, port, &json!({ "cache": {} }));
        node.put(&admin, &path(name, ""), server).await.expect(201);
    }
    let token = json!({ "name": "web", "spec": { "role": "editor", "scope": ["team=web"] } });
    let token = node.post(&admin, "/api/v1/tokens", token).await.expect(201).json();
    let team = As::Bearer(token["secret"].as_str().unwrap().to_owned());

    let stats = node.get(&team, &path("common", "/cache")).await.expect(200).json();
    assert_eq!(stats["is_configured"], true);
    node.get(&team, &path("db", "/cache")).await.expect(404);
    let request = json!({ "urls": ["/a?token=secret"], "tags": ["t"] });
    for (name, status) in [("own", 200), ("common", 404), ("db", 404)] {
        node.post(&team, &path(name, "/cache/purge"), request.clone()).await.expect(status);
        let purge = json!({ "cache_purge": { "sources": ["127.0.0.1"], "virtual_server": name } });
        let reply = node.put(&team, &path("own", ""), server(&own, 81, &purge)).await;
        assert_eq!(reply.status.is_success(), status == 200, "{name}: {}", reply.text);
    }
    // Its filters no longer include the cache.
    let reply = node.post(&team, &path("own", "/cache/purge"), request).await;
    assert_eq!(reply.expect(409).json()["code"], "cache_not_configured");
    node.post(&team, &path("own", "/cache/purge"), json!({})).await.expect(422);

    let deadline = tokio::time::Instant::now() + std::time::Duration::from_secs(30);
    let trail = loop {
        let trail = node.get(&admin, "/api/v1/audit").await.text;
        if trail.contains("purge_cache") || tokio::time::Instant::now() > deadline {
            break trail;
        }
        tokio::task::yield_now().await;
    };
    assert!(trail.contains("own url /a and 1 more") && !trail.contains("token=secret"), "{trail}");
    // A virtual server that names itself can still be deleted.
    node.delete(&team, &path("own", "")).await.expect(204);
}
