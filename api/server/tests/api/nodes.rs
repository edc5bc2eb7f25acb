//! Node replacement and role changes.

use serde_json::json;

use super::harness::Node;

#[tokio::test]
async fn only_live_traffic_node_cannot_be_replaced_or_demoted() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let replaced = node.post(&admin, "/api/v1/nodes/a/replacement-tokens", json!({})).await;
    replaced.expect_problem(409, "node_alive");
    let unknown = node.post(&admin, "/api/v1/nodes/b/replacement-tokens", json!({})).await;
    unknown.expect_problem(404, "not_found");
    let demoted = node.post(&admin, "/api/v1/nodes/a/role/witness", json!({})).await;
    demoted.expect_problem(422, "invalid");
    let as_before = node.post(&admin, "/api/v1/nodes/a/role/traffic", json!({})).await;
    as_before.expect(200);
    assert_eq!(as_before.json()["spec"]["role"], "traffic");
}
