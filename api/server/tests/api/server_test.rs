//! Test requests to virtual servers.

use serde_json::{Value, json};

use super::harness::{As, Node, pool};

fn server(spec: &Value) -> Value {
    let mut all = json!({ "addresses": ["0.0.0.0"], "ports": [8080], "pool": "web" });
    let fields = all.as_object_mut().unwrap();
    fields.extend(spec.as_object().unwrap().clone());
    json!({ "labels": { "team": "web" }, "spec": all })
}

#[tokio::test]
async fn request_is_sent_to_the_virtual_server_and_its_response_returned() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.put(&admin, "/api/v1/pools/web", pool(&["10.0.0.1:80"])).await.expect(201);
    let shop = server(&json!({ "protocol": "http" }));
    node.put(&admin, "/api/v1/virtual-servers/shop", shop).await.expect(201);
    let test = async |who: &As, name: &str, wanted: Value| {
        node.post(who, &format!("/api/v1/virtual-servers/{name}/test"), wanted).await
    };

    let wanted = json!({ "host": "shop.example.com", "path": "/cart" });
    let report = test(&admin, "shop", wanted).await.expect(200).json();
    assert_eq!(report["address"], "127.0.0.1:8080");
    assert_eq!(report["body"], "GET /cart by shop.example.com");
    assert_eq!((&report["status"], &report["node"]), (&json!(200), &json!("a")));

    let wanted = json!({ "method": "DELETE" });
    let problem = test(&admin, "shop", wanted).await.expect_problem(422, "invalid");
    assert_eq!(problem["errors"][0]["pointer"], "/method");
    test(&admin, "none", json!({})).await.expect_problem(404, "not_found");
    let operator = node.token(&admin, "operator").await;
    test(&operator, "shop", json!({})).await.expect_problem(403, "forbidden");

    for spec in [json!({ "protocol": "tcp" }), json!({ "protocol": "http", "enabled": false })] {
        node.put(&admin, "/api/v1/virtual-servers/shop", server(&spec)).await.expect(200);
        test(&admin, "shop", json!({})).await.expect_problem(409, "not_able");
    }
}
