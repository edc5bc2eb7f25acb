//! Bodies as people's programs write them.

use axum::http::Method;
use serde_json::{Value, json};

use super::harness::{Node, Reply, pool};

const JSON: [(&str, &str); 1] = [("content-type", "application/json")];

/// Of two lists of pools the first was dropped, and what was in it pruned.
#[tokio::test]
async fn a_key_that_stands_twice_is_refused_everywhere() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let index = node.snapshot().index;
    let send = async |method: Method, path: &str, body: &str| -> Reply {
        node.send_text(&admin, method, path, &JSON, body.to_owned()).await
    };
    let twice = r#"{"pools": [], "pools": []}"#;
    let in_spec = r#"{"spec": {"algorithm": "random", "algorithm": "p2c"}}"#;
    for (method, path, body) in [
        (Method::POST, "/api/v1/apply?prune=true", twice),
        (Method::POST, "/api/v1/plan", twice),
        (Method::PUT, "/api/v1/pools/p", in_spec),
        (Method::PATCH, "/api/v1/pools/p", in_spec),
    ] {
        let problem = send(method, path, body).await.expect_problem(400, "malformed_json");
        assert!(problem["detail"].as_str().unwrap().contains("duplicate key"), "{problem}");
    }
    assert_eq!(node.snapshot().index, index);
}

/// What is not set is `null` in what Terraform and many templates write.
#[tokio::test]
async fn null_is_not_given_and_in_a_merge_patch_removes() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let member = json!({ "address": "10.0.0.1", "port": 80, "weight": null, "admin_state": null });
    let body = json!({
        "name": null, "description": null, "labels": null,
        "spec": { "monitors": null, "members": [member], "tls": null, "connect_timeout_ms": null },
    });
    node.put(&admin, "/api/v1/pools/p", body.clone()).await.expect(201);
    let drained = "/api/v1/pools/p/members/10.0.0.1:80/drain";
    node.post(&admin, drained, json!({ "deadline_s": null })).await.expect(200);
    let again = node.put(&admin, "/api/v1/pools/p", body.clone()).await.expect(200).json();
    assert_eq!(again["spec"]["members"][0]["admin_state"], "draining", "nothing is said of it");
    assert_eq!(again["spec"]["members"][0]["weight"], 1);

    let mut named = body;
    named["name"] = json!("p");
    let declared = json!({ "pools": [named], "policies": null, "monitors": [
        { "name": "m", "spec": { "type": "http", "interval_ms": null, "http": { "path": null } } },
    ] });
    let plan = node.post(&admin, "/api/v1/apply", declared).await.expect(200).json();
    let actions: Vec<&Value> =
        plan["plan"]["items"].as_array().unwrap().iter().map(|item| &item["action"]).collect();
    assert_eq!(actions, ["create", "unchanged"]);
    let wrong = json!({ "spec": { "algoritm": null } });
    let problem = node.put(&admin, "/api/v1/pools/p", wrong).await.expect_problem(422, "invalid");
    assert_eq!(problem["errors"][0]["code"], "unknown_field");

    let patch = async |patch: Value| {
        let reply = node.send(&admin, Method::PATCH, "/api/v1/pools/p", &[], Some(patch)).await;
        reply.expect(200).json()
    };
    patch(json!({ "spec": { "priority_min_members": 1, "slow_start_s": 5 } })).await;
    let patched = patch(json!({ "spec": { "priority_min_members": null } })).await;
    assert_eq!(patched["spec"].get("priority_min_members"), None);
    assert_eq!(patched["spec"]["slow_start_s"], 5);
}

#[tokio::test]
async fn a_body_may_have_a_byte_order_mark() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let body = format!("\u{feff}{}", pool(&["10.0.0.1:80"]));
    node.send_text(&admin, Method::PUT, "/api/v1/pools/p", &JSON, body).await.expect(201);
}
