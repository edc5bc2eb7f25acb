//! Server actions: one change across pools, limited to the caller's own.

use serde_json::{Value, json};

use super::harness::{As, Node, pool};

const SERVER: &str = "/api/v1/servers/10.0.0.1";

/// The pool and the state of each member.
fn states(server: &Value) -> Vec<String> {
    let members = server["members"].as_array().unwrap().iter();
    let text = |it: &Value| it.as_str().unwrap().to_owned();
    members.map(|it| format!("{} {}", text(&it["pool"]), text(&it["admin_state"]))).collect()
}

#[tokio::test]
async fn a_team_changes_only_its_own_pools_and_sees_no_hidden_ones() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let labels = [json!({ "shared": "true" }), json!({ "team": "db" }), json!({ "team": "web" })];
    for (name, labels) in ["common", "db", "web"].into_iter().zip(labels) {
        let mut document = pool(&["10.0.0.1:80", "10.0.0.2:80"]);
        document["labels"] = labels;
        node.put(&admin, &format!("/api/v1/pools/{name}"), document).await.expect(201);
    }
    let token = json!({ "name": "web", "spec": { "role": "editor", "scope": ["team=web"] } });
    let token = node.post(&admin, "/api/v1/tokens", token).await.expect(201).json();
    let team = As::Bearer(token["secret"].as_str().unwrap().to_owned());

    let disable = format!("{SERVER}/disable");
    let report = node.post(&team, &disable, json!({})).await.expect(200).json();
    assert_eq!(report["changed"], json!({ "web/10.0.0.1:80": "enabled" }));
    assert_eq!(report["server"]["state"], "partly_in_service");
    assert_eq!(states(&report["server"]), ["common enabled", "web disabled"]);
    for member in ["db/10.0.0.1:80", "common/10.0.0.1:80"] {
        node.post(&team, &disable, json!({ "members": [member] })).await.expect(422);
    }
    let all = node.get(&admin, SERVER).await.expect(200).json();
    assert_eq!(states(&all), ["common enabled", "db enabled", "web disabled"]);

    let monitor = |spec: Value| json!({ "name": "check", "spec": spec });
    for (name, status) in [("web", 200), ("common", 404), ("db", 404)] {
        let path = format!("/api/v1/pools/{name}/test-monitor");
        node.post(&team, &path, monitor(json!({ "type": "tcp" }))).await.expect(status);
    }
    let with_password = monitor(json!({ "type": "redis", "password": "secret" }));
    node.post(&team, "/api/v1/pools/web/test-monitor", with_password).await.expect(422);
}

#[tokio::test]
async fn a_drain_that_would_empty_one_pool_changes_no_pool() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.put(&admin, "/api/v1/pools/api", pool(&["10.0.0.1:80", "10.0.0.2:80"])).await.expect(201);
    node.put(&admin, "/api/v1/pools/web", pool(&["10.0.0.1:80", "10.0.0.1:81"])).await.expect(201);
    let spec =
        json!({ "protocol": "http", "addresses": ["127.0.0.1"], "ports": [81], "pool": "web" });
    node.put(&admin, "/api/v1/virtual-servers/www", json!({ "spec": spec })).await.expect(201);

    for action in ["disable", "drain", "force-offline"] {
        let refused =
            node.post(&admin, &format!("{SERVER}/{action}"), json!({})).await.expect(409).json();
        assert!(refused["detail"].as_str().unwrap().contains("clients: web."), "{refused}");
    }
    assert_eq!(node.get(&admin, SERVER).await.json()["state"], "in_service");

    let force = format!("{SERVER}/drain?force=true");
    for changed_count in [3, 0] {
        let report =
            node.post(&admin, &force, json!({ "deadline_s": 60 })).await.expect(200).json();
        assert_eq!(report["changed"].as_object().unwrap().len(), changed_count);
    }
    let revision = async |name: &str| {
        node.get(&admin, &format!("/api/v1/pools/{name}")).await.json()["revision"].clone()
    };
    assert_eq!(revision("api").await, revision("web").await);
    for missing in ["10.0.0.9", "10.0.0.1:80"] {
        node.post(&admin, &format!("/api/v1/servers/{missing}/drain"), json!({})).await.expect(404);
    }
}
