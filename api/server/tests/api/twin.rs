//! Who may ask the digital twin, and what invalid questions get.

use serde_json::json;

use super::harness::{As, Node, pool};

#[tokio::test]
async fn a_team_cannot_ask_about_other_pools_and_invalid_questions_name_their_field() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.put(&admin, "/api/v1/pools/db", pool(&["10.0.0.1:80"])).await.expect(201);
    let token = json!({ "name": "web", "spec": { "role": "editor", "scope": ["team=web"] } });
    let token = node.post(&admin, "/api/v1/tokens", token).await.expect(201).json();
    let team = As::Bearer(token["secret"].as_str().unwrap().to_owned());
    for action in ["simulate", "recommend", "tune"] {
        node.post(&team, &format!("/api/v1/pools/db/{action}"), json!({})).await.expect(404);
    }
    node.get(&team, "/api/v1/pools/db/predictions").await.expect(404);
    node.get(&admin, "/api/v1/pools/db/predictions").await.expect(200);

    for (question, pointer) in [
        (json!({ "traffic_factor": 1e9 }), "/traffic_factor"),
        (json!({ "add_count": 100_000 }), "/add_count"),
        (json!({ "settings": { "retry": { "max_attempts": 0 } } }), "/settings/retry/max_attempts"),
        (json!({ "settings": { "weights": { "a": 999 } } }), "/settings/weights/a"),
    ] {
        let reply = node.post(&admin, "/api/v1/pools/db/simulate", question).await;
        assert_eq!(reply.expect(422).json()["errors"][0]["pointer"], pointer);
    }
}
