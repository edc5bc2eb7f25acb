//! Requests from the clients of released versions.

use axum::http::Method;
use ballast_api::http::openapi;
use ballastd_registry::without_node;
use serde_json::{Value, json};

use super::harness::{As, Node, Reply};

async fn send(
    node: &Node,
    who: &As,
    version: &str,
    method: Method,
    path: &str,
    body: Option<Value>,
) -> Reply {
    let agent = format!("ballast-client/{version}");
    node.send(who, method, &format!("/api/v1/{path}"), &[("user-agent", &agent)], body).await
}

fn declaration() -> Value {
    json!({
        "acme_accounts": [{ "name": "ca", "spec": {
            "directory_url": "https://ca.example/directory", "terms_of_service_agreed": true } }],
        "certificates": [{ "name": "shop", "spec": { "acme": { "account": "ca", "names": ["shop.example"] } } }],
        "pools": [{ "name": "web", "spec": { "members": [{ "address": "10.0.0.1", "port": 80 }] } }],
        "virtual_servers": [{ "name": "range", "spec": {
            "protocol": "tcp", "addresses": ["127.0.0.1"], "port_ranges": ["8000-8010"], "pool": "web" } }],
    })
}

#[tokio::test]
async fn errors_with_message_keys_fit_the_schemas_of_released_clients() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let body = json!({ "name": "other", "spec": {} });
    let current =
        node.put(&admin, "/api/v1/pools/web", body.clone()).await.expect_problem(422, "invalid");
    assert_eq!(current["errors"][0]["message_key"]["id"], "api.name_mismatch");
    assert!(
        openapi::document(&without_node())["components"]["schemas"]["MessageKey"]["properties"]["id"]
            .is_object()
    );

    for (version, text) in [
        ("0.1.0", include_str!("../../released/0.1.0.json")),
        ("0.2.0", include_str!("../../released/0.2.0.json")),
    ] {
        let reply =
            send(&node, &admin, version, Method::PUT, "pools/web", Some(body.clone())).await;
        let problem = reply.expect_problem(422, "invalid");
        assert_eq!(problem["detail"], current["detail"]);
        let released: Value = serde_json::from_str(text).unwrap();
        for (name, value) in [("Problem", &problem), ("FieldError", &problem["errors"][0])] {
            let schema = &released["schemas"][name];
            assert_ne!(schema["additionalProperties"], false, "{version} {name}");
            for field in schema["required"].as_array().unwrap() {
                assert!(value.get(field.as_str().unwrap()).is_some(), "{version} {name} {field}");
            }
        }
    }
}

#[tokio::test]
async fn a_released_client_reads_a_view_and_loses_no_setting_by_writing_it_back() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.post(&admin, "/api/v1/apply", declaration()).await.expect(200);
    let old =
        async |method, path: &str, body| send(&node, &admin, "0.1.0", method, path, body).await;

    let mut server = old(Method::GET, "virtual-servers/range", None).await.expect(200).json();
    assert_eq!((server["spec"].get("port_ranges"), &server["spec"]["ports"]), (None, &json!([])));
    let certificates = old(Method::GET, "certificates", None).await.expect(200).json();
    let spec = &certificates["items"][0]["spec"];
    assert_eq!((spec.get("acme"), &spec["chain_pem"]), (None, &json!("")));
    let export = old(Method::GET, "export", None).await.expect(200).json();
    assert_eq!(export.get("acme_accounts"), None);

    let index = node.snapshot().index;
    server["spec"]["ports"] = json!([80]);
    let declared = json!({ "virtual_servers": [server] });
    for refused in [
        old(Method::PUT, "virtual-servers/range", Some(server)).await,
        old(Method::POST, "apply", Some(declared.clone())).await,
        old(Method::POST, "apply?dry_run=true", Some(declared.clone())).await,
    ] {
        let problem = refused.expect_problem(409, "client_too_old");
        assert!(problem["detail"].as_str().unwrap().contains("/spec/port_ranges"), "{problem}");
    }
    assert_eq!(node.snapshot().index, index);

    // Writes that lose nothing go through.
    let patch = json!({ "description": "edited" });
    old(Method::PATCH, "virtual-servers/range", Some(patch)).await.expect(200);
    old(Method::POST, "apply", Some(declaration())).await.expect(200);
    old(Method::POST, "apply", Some(json!({ "pools": export["pools"] }))).await.expect(200);

    // Today's client gets everything, and may remove a setting.
    let now = "0.2.0 (format 6)";
    let export = send(&node, &admin, now, Method::GET, "export", None).await.json();
    assert_eq!(export["virtual_servers"][0]["spec"]["port_ranges"], json!(["8000-8010"]));
    send(&node, &admin, now, Method::POST, "apply", Some(declared)).await.expect(200);
}
