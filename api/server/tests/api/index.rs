//! Endpoints that the console relies on: the resource index and the OpenAPI document.

use std::io::Read as _;

use axum::http::Method;
use ballast_api::http::openapi;
use ballastd_registry::without_node;
use flate2::read::GzDecoder;
use http_body_util::BodyExt as _;
use serde_json::{Value, json};

use super::harness::{As, Node, certificate, pool};

fn names(index: &Value) -> Vec<String> {
    let items = index["items"].as_array().unwrap().iter();
    items
        .map(|it| format!("{}/{}", it["kind"].as_str().unwrap(), it["name"].as_str().unwrap()))
        .collect()
}

#[tokio::test]
async fn index_lists_resources_with_references_and_respects_scope() {
    let node = Node::start().await;
    let admin = node.admin().await;
    for (name, team) in [("web", "web"), ("db", "db")] {
        let mut pool = pool(&["10.0.0.1:80"]);
        pool["labels"] = json!({ "team": team });
        node.put(&admin, &format!("/api/v1/pools/{name}"), pool).await.expect(201);
    }
    let spec =
        json!({ "protocol": "http", "addresses": ["127.0.0.1"], "ports": [8001], "pool": "db" });
    let server = json!({ "labels": { "team": "web" }, "spec": spec });
    node.put(&admin, "/api/v1/virtual-servers/shop", server).await.expect(201);

    let index = node.get(&admin, "/api/v1/resources").await.expect(200).json();
    assert_eq!(
        names(&index),
        ["node/a", "pool/db", "pool/web", "user/admin", "virtual-server/shop"]
    );
    assert_eq!(index["items"][4]["uses"], json!([{ "kind": "pool", "name": "db" }]));
    assert_eq!(index["index"], node.snapshot().index);

    let spec = json!({ "role": "viewer", "scope": ["team=web"] });
    let made = node.post(&admin, "/api/v1/tokens", json!({ "name": "web", "spec": spec })).await;
    let web = As::Bearer(made.expect(201).json()["secret"].as_str().unwrap().to_owned());
    let seen = node.get(&web, "/api/v1/resources").await.expect(200).json();
    assert_eq!(names(&seen), ["pool/web", "virtual-server/shop"]);
    assert_eq!(seen["items"][1].get("uses"), None, "a pool of others is named by nobody: {seen}");
}

#[tokio::test]
async fn the_index_lists_the_host_names_of_visible_resources() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let put = async |path: &str, team: &str, spec: Value| {
        let body = json!({ "labels": { "team": team }, "spec": spec });
        node.put(&admin, &format!("/api/v1/{path}"), body).await.expect(201);
    };
    let rule = |name: &str, when: Value| json!({ "name": name, "when": when, "action": { "pool": "web" } });
    put("pools/web", "web", json!({})).await;
    let (chain, key) = certificate("shop.test");
    put("certificates/shop", "web", json!({ "chain_pem": chain, "private_key_pem": key })).await;
    let nested =
        json!({ "all": [{ "host": ["b.test", "*.a.test"] }, { "not": { "host": ["x.a.test"] } }] });
    let rules = [rule("one", nested), rule("two", json!({ "host": ["b.test"] }))];
    put("policies/sites", "web", json!({ "rules": rules })).await;
    let many = (0..30).map(|i| {
        let hosts: Vec<_> = (0..50).map(|j| format!("h{i}-{j}.hidden.test")).collect();
        rule(&format!("r{i}"), json!({ "host": hosts }))
    });
    put("policies/many", "db", json!({ "rules": many.collect::<Vec<_>>() })).await;
    let routes = json!({ "routes": [{ "server_names": ["sni.test"], "pool": "web" }] });
    let spec = json!({ "protocol": "tls_passthrough", "addresses": ["127.0.0.1"], "ports": [8443],
        "pool": "web", "tls_passthrough": routes });
    put("virtual-servers/edge", "web", spec).await;

    let host_names = |index: &Value, name: &str| {
        let mut items = index["items"].as_array().unwrap().iter();
        items.find(|it| it["name"] == name).unwrap()["host_names"].clone()
    };
    let index = node.get(&admin, "/api/v1/resources").await.expect(200).json();
    assert_eq!(host_names(&index, "many").as_array().unwrap().len(), 1_000);

    let spec = json!({ "role": "viewer", "scope": ["team=web"] });
    let made = node.post(&admin, "/api/v1/tokens", json!({ "name": "web", "spec": spec })).await;
    let web = As::Bearer(made.expect(201).json()["secret"].as_str().unwrap().to_owned());
    let seen = node.get(&web, "/api/v1/resources").await.expect(200).json();
    assert_eq!(host_names(&seen, "shop"), json!(["shop.test"]));
    assert_eq!(host_names(&seen, "sites"), json!(["*.a.test", "b.test"]));
    assert_eq!(host_names(&seen, "edge"), json!(["sni.test"]));
    assert_eq!(host_names(&seen, "web"), Value::Null);
    assert!(!seen.to_string().contains("hidden.test"), "{seen}");
}

#[tokio::test]
async fn openapi_document_is_gzipped_if_the_client_accepts_it() {
    let node = Node::start().await;
    let path = "/api/v1/openapi.json";
    let accept = [("accept-encoding", "br, gzip")];
    let response = node.response(&As::Nobody, Method::GET, path, &accept, String::new()).await;
    assert_eq!(response.headers()["content-encoding"], "gzip");
    let compressed = response.into_body().collect().await.unwrap().to_bytes();
    let mut text = String::new();
    GzDecoder::new(&compressed[..]).read_to_string(&mut text).unwrap();
    assert_eq!(text, openapi::document_text(&without_node()));
    let plain = node.get(&As::Nobody, path).await;
    assert_eq!((plain.header("content-encoding"), &plain.text), ("", &text));
}

#[test]
fn optional_fields_document_their_defaults() {
    let document = openapi::document(&without_node());
    let schemas = &document["components"]["schemas"];
    let of_spec = |kind: &str, field: &str| {
        schemas[format!("Draft_{kind}Spec")]["properties"]["spec"]["properties"][field].clone()
    };
    for (kind, field, default) in [
        ("Certificate", "ocsp_fetch", json!(false)),
        ("IdentityProvider", "disabled", json!(false)),
        ("JwtProvider", "requires_expiry", json!(true)),
        ("Monitor", "interval_ms", json!(5_000)),
        ("Node", "availability", json!("available")),
        ("Pool", "algorithm", json!("round_robin")),
        ("TrafficGroup", "enabled", json!(true)),
        ("User", "disabled", json!(false)),
        ("VirtualServer", "persistence", json!({ "type": "none" })),
    ] {
        assert_eq!(of_spec(kind, field)["default"], default, "{kind} {field}");
    }
    assert_eq!(schemas["MemberSpec"]["properties"]["weight"]["default"], 1);
    assert_eq!(schemas["PoolTls"]["properties"]["verify"]["default"], true);
    let translates = of_spec("VirtualServer", "translate_port");
    assert_eq!(translates["default"], true, "it is not written while it is true");
    assert_eq!(of_spec("VirtualServer", "pool").get("default"), None, "it must be given");
}

/// Regression test: any resource name can contain dots, and such pages were treated as missing static files.
#[tokio::test]
async fn console_is_served_for_resource_names_with_dots() {
    let node = Node::start().await;
    for path in ["/virtual-servers/shop.example.com", "/monitors/a.b", "/pools/web.1"] {
        let page = node.get(&As::Nobody, path).await;
        assert!(page.expect(200).header("content-type").starts_with("text/html"), "{path}");
    }
}
