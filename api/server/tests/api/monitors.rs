//! Passwords of monitors.

use axum::http::Method;
use serde_json::json;

use super::harness::Node;

const PATH: &str = "/api/v1/monitors/cache";

fn stored(node: &Node) -> Option<String> {
    let snapshot = node.snapshot();
    let sealed = snapshot.state.config.monitors.get("cache")?.spec.password_sealed.clone()?;
    Some(String::from_utf8(node.store.keys().open(&sealed).unwrap()).unwrap())
}

#[tokio::test]
async fn a_monitor_password_is_stored_encrypted_and_never_returned() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let declaration = |password: &str| json!({ "monitors": [{ "name": "cache", "spec": { "type": "redis", "password": password } }] });
    let (mut responses, mut indexes) = (Vec::new(), Vec::new());
    for password in ["hunter-one", "hunter-two"] {
        for path in ["/api/v1/plan", "/api/v1/apply"] {
            responses.push(
                node.post(&admin, path, declaration(password)).await.expect(200).text.clone(),
            );
        }
        assert_eq!(stored(&node).as_deref(), Some(password));
        indexes.push(node.snapshot().index);
    }
    assert!(responses[0].contains("monitor_password_in_clear"), "{}", responses[0]);
    let invalid = node.post(&admin, "/api/v1/plan", declaration("hunter\0")).await;
    responses.push(invalid.expect(422).text.clone());
    let history = format!("/api/v1/history/{}", indexes[1]);
    let diff = format!("/api/v1/diff?from={}", indexes[0]);
    for path in [PATH, "/api/v1/monitors", "/api/v1/export", &history, &diff] {
        responses.push(node.get(&admin, path).await.expect(200).text.clone());
    }
    responses.push(
        node.post(
            &admin,
            "/api/v1/plan",
            json!({ "monitors": [{ "name": "cache", "spec": { "type": "redis" } }] }),
        )
        .await
        .expect(200)
        .text
        .clone(),
    );
    for response in responses {
        assert!(!response.contains("hunter") && !response.contains("\"ciphertext\""), "{response}");
    }
    assert!(!serde_json::to_string(&node.snapshot().state.config).unwrap().contains("hunter"));

    // The same password, an export and a read are no change.
    let exported = node.get(&admin, "/api/v1/export").await.json();
    node.post(&admin, "/api/v1/apply", exported).await.expect(200);
    node.post(&admin, "/api/v1/apply", declaration("hunter-two")).await.expect(200);
    node.put(&admin, PATH, node.get(&admin, PATH).await.json()).await.expect(200);
    assert_eq!(node.snapshot().index, indexes[1]);

    let patch = async |spec| {
        node.send(&admin, Method::PATCH, PATH, &[], Some(json!({ "spec": spec }))).await
    };
    patch(json!({ "fall": 5 })).await.expect(200);
    assert_eq!(stored(&node).as_deref(), Some("hunter-two"));
    let problem = patch(json!({ "port": 9 })).await.expect_problem(422, "invalid");
    assert_eq!(problem["errors"][0]["pointer"], "/spec/password");
    patch(json!({ "use_password": false })).await.expect(200);
    assert_eq!(stored(&node), None);
    node.post(&admin, "/api/v1/rollback", json!({ "to": indexes[0] })).await.expect(200);
    assert_eq!(stored(&node).as_deref(), Some("hunter-one"));
}
