//! Operations on the whole configuration, beside a controller.

use axum::http::Method;
use ballast_api::base::controlled::LABEL;
use serde_json::json;

use super::backup::back_up;
use super::harness::{Node, pool};

#[tokio::test]
async fn restore_prune_and_export_leave_a_controllers_resources_alone() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let put = async |name: &str, member: &str| {
        let mut document = pool(&[member]);
        (document["name"], document["labels"]) = (name.into(), json!({LABEL: "k"}));
        let report = node.post(&admin, "/api/v1/apply", json!({"pools": [document]})).await;
        assert!(report.expect(200).text.contains("managed_by_controller"));
    };
    put("web", "10.0.0.1:80").await;
    let backup = back_up(&node, &admin).await;
    put("web", "10.0.0.2:80").await;
    put("newer", "10.0.0.3:80").await;
    let (prune, none) = ("/api/v1/apply?prune=true&allow_empty=true", json!({"pools": []}));
    for (path, body) in [("/api/v1/restore?prune=true", &backup), (prune, &none)] {
        assert_eq!(
            node.post(&admin, path, body.clone()).await.expect(200).json()["applied"],
            false
        );
    }
    for (query, is_listed) in [(String::new(), false), (format!("?label={LABEL}=k"), true)] {
        let export = node.get(&admin, &format!("/api/v1/export{query}")).await;
        assert_eq!(export.expect(200).text.contains("newer"), is_listed);
    }

    node.post(&admin, &format!("{prune}&label={LABEL}=k"), none).await.expect(200);
    assert_eq!(node.snapshot().state.config.pools.len(), 0);
    node.post(&admin, "/api/v1/restore", backup).await.expect(200);
    assert_eq!(node.snapshot().state.config.pools.len(), 1);
}

#[tokio::test]
async fn a_controllers_label_is_removed_only_on_purpose_and_a_stalled_controller_is_a_problem() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let mut document = pool(&["10.0.0.1:80"]);
    document["name"] = "web".into();
    let without_label = json!({"pools": [document]});
    document["labels"] = json!({LABEL: "k"});
    node.post(&admin, "/api/v1/apply", json!({"pools": [document]})).await.expect(200);
    for path in ["/api/v1/plan", "/api/v1/apply"] {
        let refused = node.post(&admin, path, without_label.clone()).await;
        assert!(refused.expect(409).text.contains("would lose the label"));
    }
    for (report, is_problem) in [(json!({"error": "refused"}), true), (json!({}), false)] {
        node.post(&admin, "/api/v1/controllers/k/report", report).await.expect(204);
        let status = node.get(&admin, "/api/v1/status").await;
        assert_eq!(status.expect(200).text.contains("controller_failing"), is_problem);
    }
    let patch = Some(json!({"labels": {LABEL: null}}));
    node.send(&admin, Method::PATCH, "/api/v1/pools/web", &[], patch).await.expect(200);
}
