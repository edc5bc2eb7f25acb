//! HTTP monitors of FastCGI and uwsgi pools, and of members on Unix sockets.

use ballast_health::Programs;
use ballast_test_kit::application_servers::Server;
use serde_json::{Value, json};

use crate::harness::{Checked, Node, free_address, pool};

async fn check(pool: &Value, monitor: Value) -> Checked {
    let node = Node::start(pool.clone(), monitor, Vec::new(), Programs::default());
    Checked(node.first_round().await.remove(0))
}

fn http(path: &str, body: &str) -> Value {
    json!({ "type": "http", "http": { "path": path, "expect_body": body } })
}

#[tokio::test]
async fn php_fpm_is_checked_by_its_ping_path_or_by_a_script() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("fpm.sock").display().to_string();
    let fastcgi = json!({ "root": "/", "ping_path": "/ping" });
    let mut pool =
        json!({ "protocol": "fastcgi", "fastcgi": fastcgi, "members": [{ "path": socket }] });
    check(&pool, json!({ "type": "tcp" })).await.fails("socket_missing", &socket);

    let files = [("index.php", "<?php echo 'at ', $_SERVER['REQUEST_URI'];")];
    let root = directory.path().display().to_string();
    let _server = Server::php_fpm(&socket, &root, &files).await;
    pool["fastcgi"]["root"] = root.into();
    check(&pool, json!({ "type": "tcp" })).await.passes("connected");
    check(&pool, http("/ping", "pong")).await.passes("the body matches");
    check(&pool, http("/ping", "other")).await.fails("http_body_unexpected", "other");
    check(&pool, http("/missing.php", "a")).await.fails("http_status_unexpected", "404");
    check(&pool, http("/up", "a")).await.fails("monitor_unusable", "ping_path");
    pool["fastcgi"]["front_controller"] = "/index.php".into();
    check(&pool, http("/up", "at /up")).await.passes("the body matches");

    let as_http = json!({ "members": pool["members"] });
    let status = check(&as_http, http("/ping", "pong")).await.0;
    assert!(status.reason.contains(&format!("unix:{socket}")), "{}", status.reason);
    assert!(!format!("{status:?}").contains("[100::"), "{status:?}");
}

#[tokio::test]
async fn uwsgi_is_checked_in_its_own_protocol() {
    let address = free_address();
    let _server = Server::uwsgi(&address.to_string()).await;
    let mut pool = pool(&[address]);
    pool["protocol"] = "uwsgi".into();
    check(&pool, http("/health", r#""PATH_INFO":"/health""#)).await.passes("the body matches");
}
