//! An import stores nothing, reads none of the node's files, and suits a scoped account.

use serde_json::json;

use super::harness::{As, Node};

const SITE: &str = "listen blog\n bind 192.0.2.9:8080\n server blog1 192.0.2.21:80\n";

#[tokio::test]
async fn a_team_imports_with_its_label_and_applies_the_result() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let token = json!({ "name": "web", "spec": { "role": "editor", "scope": ["team=web"] } });
    let token = node.post(&admin, "/api/v1/tokens", token).await.expect(201).json();
    let team = As::Bearer(token["secret"].as_str().unwrap().to_owned());
    let files = json!([{ "name": "haproxy.cfg", "content": SITE }]);
    let request = json!({ "files": files, "prefix": "web-", "labels": { "team": "web" } });
    let imported = node.post(&team, "/api/v1/import", request).await.expect(200).json();
    assert_eq!(imported["report"]["product"], "haproxy");
    node.get(&admin, "/api/v1/pools/web-blog").await.expect(404);

    node.post(&team, "/api/v1/apply", imported["configuration"].clone()).await.expect(200);
    node.get(&team, "/api/v1/pools/web-blog").await.expect(200);
}

#[tokio::test]
async fn the_files_and_variables_of_the_node_are_not_read() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    let content = format!("server {{ include {path}; return 200 \"${{PATH}}\"; }}");
    let request = json!({ "files": [{ "name": "nginx.conf", "content": content }] });
    let imported = node.post(&admin, "/api/v1/import", request).await.expect(200).json();
    assert_eq!(imported["report"]["missing_files"], json!([path]));
    assert_eq!(imported["report"]["missing_variables"], json!(["PATH"]));

    let request = json!({ "files": [{ "name": "notes.txt", "content": "hello" }] });
    let refused = node.post(&admin, "/api/v1/import", request).await.expect(422).json();
    assert_eq!(refused["errors"][0]["pointer"], "/files");
}
