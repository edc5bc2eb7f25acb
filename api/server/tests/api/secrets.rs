//! Secrets in the header values of policies.

use axum::http::Method;
use ballast_model::spec::policy::Secrets;
use serde_json::{Value, json};

use super::harness::Node;

const PATH: &str = "/api/v1/policies/origin";

fn policy(value: &str, secret: Option<&str>) -> Value {
    let rule = json!({ "name": "r", "request_headers": { "set": { "X-Origin": value } } });
    let secrets = secret.map(|secret| json!({ "origin": secret }));
    json!({ "name": "origin", "spec": { "rules": [rule], "secrets": secrets } })
}

fn stored(node: &Node) -> Option<String> {
    let snapshot = node.snapshot();
    let sealed = snapshot.state.config.policies.get("origin")?.spec.secrets_sealed.clone()?;
    let secrets = Secrets::from_bytes(&node.store.keys().open(&sealed).unwrap()).unwrap();
    secrets.get("origin").map(str::to_owned)
}

#[tokio::test]
async fn a_secret_header_value_is_stored_encrypted_and_never_returned() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let declaration = |secret| json!({ "policies": [policy("Bearer ${secret.origin}", secret)] });
    let missing = node.post(&admin, "/api/v1/apply", declaration(None)).await;
    let problem = missing.expect_problem(422, "invalid");
    assert_eq!(problem["errors"][0]["pointer"], "/policies/0/spec/secrets/origin");

    let mut responses = Vec::new();
    let mut indexes = Vec::new();
    for secret in ["hunter-one", "hunter-two"] {
        for path in ["/api/v1/plan", "/api/v1/apply"] {
            let reply = node.post(&admin, path, declaration(Some(secret))).await;
            responses.push(reply.expect(200).text.clone());
        }
        assert_eq!(stored(&node).as_deref(), Some(secret));
        indexes.push(node.snapshot().index);
    }
    let invalid = node.post(&admin, "/api/v1/plan", declaration(Some("hunter\n"))).await;
    responses.push(invalid.expect(422).text.clone());
    let removal = json!({ "policies": [policy("public", None)] });
    responses.push(node.post(&admin, "/api/v1/plan", removal).await.expect(200).text.clone());
    let history = format!("/api/v1/history/{}", indexes[1]);
    let diff = format!("/api/v1/diff?from={}", indexes[0]);
    for path in [PATH, "/api/v1/policies", "/api/v1/export", &history, &diff] {
        responses.push(node.get(&admin, path).await.expect(200).text.clone());
    }
    for response in responses {
        assert!(!response.contains("hunter") && !response.contains("\"ciphertext\""), "{response}");
    }
    let state = serde_json::to_string(&node.snapshot().state.config).unwrap();
    assert!(!state.contains("hunter"), "{state}");

    // The same value, an export and a read are no change.
    let exported = node.get(&admin, "/api/v1/export").await.json();
    node.post(&admin, "/api/v1/apply", exported).await.expect(200);
    node.post(&admin, "/api/v1/apply", declaration(Some("hunter-two"))).await.expect(200);
    node.put(&admin, PATH, node.get(&admin, PATH).await.json()).await.expect(200);
    assert_eq!(node.snapshot().index, indexes[1]);

    let patch = json!({ "spec": { "secrets": { "origin": "hunter-three" } } });
    node.send(&admin, Method::PATCH, PATH, &[], Some(patch)).await.expect(200);
    assert_eq!(stored(&node).as_deref(), Some("hunter-three"));
    node.put(&admin, PATH, policy("public", None)).await.expect(200);
    assert_eq!(stored(&node), None);
    node.post(&admin, "/api/v1/rollback", json!({ "to": indexes[0] })).await.expect(200);
    assert_eq!(stored(&node).as_deref(), Some("hunter-one"));
}
