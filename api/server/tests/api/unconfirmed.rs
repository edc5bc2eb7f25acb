//! Confirmed commits: changes that are rolled back unless they are confirmed in time.

use axum::http::Method;
use serde_json::json;

use super::harness::{As, Node, Reply, pool};

async fn post(node: &Node, who: &As, path: &str) -> Reply {
    node.send(who, Method::POST, path, &[], None).await
}

fn port(node: &Node) -> Option<u16> {
    let snapshot = node.snapshot();
    snapshot.state.config.pools.get("web").map(|pool| pool.spec.members[0].port)
}

#[tokio::test]
async fn unconfirmed_change_is_reported_and_an_editor_can_confirm_or_roll_it_back() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let viewer = node.token(&admin, "viewer").await;
    let path = "/api/v1/pools/web";
    node.put(&admin, path, pool(&["10.0.0.1:80"])).await.expect(201);

    let provisional = format!("{path}?confirm_within_ms=3600000");
    let written = node.put(&admin, &provisional, pool(&["10.0.0.1:81"])).await;
    let change = written.expect(200).header("x-ballast-unconfirmed").to_owned();
    let listed = node.get(&viewer, "/api/v1/unconfirmed").await.expect(200).json();
    assert_eq!(listed[0]["change"].to_string(), change);
    assert_eq!(listed[0]["resources"], json!([{ "kind": "pool", "name": "web" }]));
    let left_ms = listed[0]["left_ms"].as_u64().unwrap();
    assert!((1_800_000..=3_600_000).contains(&left_ms), "{left_ms}");
    let status = node.get(&viewer, "/api/v1/status").await.expect(200).json();
    let told = status["diagnostics"].as_array().unwrap().iter();
    let told: Vec<_> = told.filter(|it| it["code"] == "change_unconfirmed").collect();
    assert_eq!(told[0]["parameters"]["change"], listed[0]["change"], "{status}");

    let second = json!({ "pools": [{ "name": "web", "spec": pool(&["10.0.0.1:82"])["spec"] }] });
    let second = node.post(&admin, "/api/v1/apply?confirm_within_ms=60000", second).await;
    second.expect_problem(409, "change_waits");
    let onto = json!({ "pools": [{ "name": "web", "spec": pool(&["10.0.0.1:82"])["spec"] }] });
    // Somebody else's edit would be kept.
    let plan = node.post(&viewer, "/api/v1/plan", onto.clone()).await.expect(200).json();
    assert_eq!(plan["warnings"], json!([]));
    let plan = node.post(&admin, "/api/v1/plan", onto).await.expect(200).json();
    let expected = format!(
        "change {change} is awaiting confirmation; rolling it back also reverts your changes to pool web"
    );
    assert_eq!(plan["warnings"], json!([expected]));

    let undo = format!("/api/v1/unconfirmed/{change}/undo");
    post(&node, &viewer, &undo).await.expect_problem(403, "forbidden");
    post(&node, &admin, &format!("{undo}?dry_run=true")).await.expect(200);
    assert_eq!(port(&node), Some(81));
    let undone = post(&node, &admin, &undo).await.expect(200).json();
    assert_eq!((port(&node), &undone["actor"]), (Some(80), &json!("admin")));
    let late = post(&node, &admin, &format!("/api/v1/unconfirmed/{change}/confirm")).await;
    late.expect_problem(409, "change_undone");

    let written = node.put(&admin, &provisional, pool(&["10.0.0.1:83"])).await;
    let change = written.expect(200).header("x-ballast-unconfirmed").to_owned();
    post(&node, &admin, &format!("/api/v1/unconfirmed/{change}/confirm")).await.expect(204);
    post(&node, &admin, &format!("/api/v1/unconfirmed/{change}/undo"))
        .await
        .expect_problem(404, "not_waiting");
    assert_eq!(port(&node), Some(83));
    assert_eq!(node.get(&viewer, "/api/v1/unconfirmed").await.json(), json!([]));
}

#[tokio::test]
async fn confirmation_timeout_is_bounded_and_not_allowed_for_users() {
    let node = Node::start().await;
    let admin = node.admin().await;
    for within in ["0", "86400001", "soon"] {
        let path = format!("/api/v1/pools/web?confirm_within_ms={within}");
        let refused = node.put(&admin, &path, pool(&["10.0.0.1:80"])).await;
        refused.expect_problem(400, "invalid_parameter");
    }
    let user = node.delete(&admin, "/api/v1/users/admin?confirm_within_ms=60000").await;
    user.expect_problem(400, "invalid_parameter");
    assert_eq!(port(&node), None);
    post(&node, &admin, "/api/v1/unconfirmed/x/undo").await.expect_problem(404, "not_found");
}
