//! TLS for a check, independent of the pool's, against a Redis server that requires client certificates.

use ballast_health::Programs;
use ballast_model::Kind;
use serde_json::{Value, json};

use crate::harness::{Checked, Node, check, free_address, pool, put, sealed};
use crate::redis::Redis;

#[tokio::test]
async fn monitor_has_its_own_port_ca_and_client_certificate() {
    let tls = "port 0\ntls-port {port}\ntls-cert-file {dir}cert.pem\ntls-key-file {dir}key.pem\ntls-ca-cert-file {dir}ca.pem";
    let server = Redis::start(tls).await;
    let folder = &server.folder;
    let certificate = json!({ "chain_pem": folder.read("cert.pem"), "private_key_sealed": sealed(&folder.read("key.pem")) });
    let checked = async |mut monitor: Value, change: Value| {
        monitor["port"] = server.address.port().into();
        monitor["encryption"] = folder.encryption("tls");
        monitor["encryption"].as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        let more = vec![put(Kind::Certificate, "client", &certificate)];
        let node = Node::start(pool(&[free_address()]), monitor, more, Programs::default());
        Checked(node.first_round().await.remove(0))
    };
    let redis = || json!({ "type": "redis" });
    let mutual = || json!({ "client_certificate": "client" });
    checked(redis(), mutual()).await.passes("Redis responded");
    let script =
        json!({ "type": "tcp", "tcp": { "steps": [{ "send_line": "PING", "expect": "+PONG" }] } });
    checked(script, mutual()).await.passes("1 step passed");
    checked(json!({ "type": "tls" }), mutual()).await.passes("the certificate is valid until");
    checked(redis(), json!({ "server_name": "other.test" }))
        .await
        .fails("tls_failed", "other.test");
    let unverified = json!({ "verify": false, "ca_pem": null, "server_name": "other.test", "client_certificate": "client" });
    checked(redis(), unverified).await.passes("Redis responded");
    // The server sends an alert and closes; either may arrive first.
    let Checked(anonymous) = checked(redis(), json!({})).await;
    assert!(anonymous.diagnostic.is_some(), "{}", anonymous.reason);
}

#[tokio::test]
async fn monitor_can_opt_out_of_the_pools_tls() {
    let server = Redis::start("").await;
    let mut secured = pool(&[server.address]);
    secured["tls"] = json!({ "verify": false });
    let monitor = json!({ "type": "redis", "encryption": { "mode": "none" } });
    let node = Node::start(secured, monitor, Vec::new(), Programs::default());
    Checked(node.first_round().await.remove(0)).passes("Redis responded");
    let encrypted =
        json!({ "type": "redis", "encryption": { "verify": false }, "timeout_ms": 300 });
    assert!(check(server.address, encrypted).await.0.diagnostic.is_some());
}

#[tokio::test]
async fn server_name_defaults_to_the_host_name_of_each_member() {
    let tls = "port 0\ntls-port {port}\ntls-cert-file {dir}cert.pem\ntls-key-file {dir}key.pem\ntls-auth-clients no";
    let server = Redis::start(tls).await;
    let checked = async |mut encryption: Value| {
        encryption["ca_pem"] = server.folder.read("ca.pem").into();
        let host = |host: &str| json!({ "host": host, "port": server.address.port() });
        let pool = json!({ "dns_members": [host("db.test"), host("other.test")] });
        let monitor = json!({ "type": "redis", "encryption": encryption });
        let mut found =
            Node::start(pool, monitor, Vec::new(), Programs::default()).first_round().await;
        (Checked(found.remove(0)), Checked(found.remove(0)))
    };
    let (named, other) = checked(json!({})).await;
    named.passes("Redis responded");
    other.fails("tls_failed", "not valid for name \"other.test\" (it has: db.test)");
    checked(json!({ "server_name": "db.test" })).await.1.passes("Redis responded");
    checked(json!({ "verify_name": false })).await.1.passes("Redis responded");
}
