//! Rotates the cluster's keys while three real nodes serve traffic. Each node hands over to a new process three times.

use std::time::Duration;

use anyhow::{Result, ensure};
use ballast_client::Trust;
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{Cluster, Lab, Load, LoadOptions, Node, Origin, TestCa};
use ballast_tests_cluster::wait_writable;
use serde_json::json;

const LIMIT: Duration = Duration::from_secs(120);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_rotation_reaches_all_nodes_and_loses_no_request() -> Result<()> {
    let lab = Lab::loopback()?;
    let origin = Origin::start(&lab.host("origin", 21)?).await?;
    let mut cluster = Cluster::three_nodes(&lab).await?;
    let host = cluster.nodes[0].host().clone();
    let (port, authority, ca) = (host.free_port()?, TestCa::new()?, lab.dir().join("ca.pem"));
    authority.write_pem(&ca)?;
    // The private key is re-encrypted during the rotation, and each new process must be able to decrypt it.
    let certificate = authority.issue(&[&host.ip().to_string()])?;
    let member = json!({ "address": origin.http().ip(), "port": origin.http().port() });
    let declaration = json!({
        "certificates": [{ "name": "site", "spec": {
            "chain_pem": certificate.chain_pem, "private_key_pem": certificate.key_pem } }],
        "pools": [{ "name": "web", "spec": { "members": [member] } }],
        "virtual_servers": [{ "name": "site", "spec": {
            "addresses": ["0.0.0.0"], "ports": [port], "protocol": "https", "pool": "web",
            "certificates": ["site"] } }],
    });
    cluster.apply(&declaration).await?;
    let options = LoadOptions {
        connections: 2,
        rate: Some(20.0),
        requests_per_connection: Some(1),
        ca: Some(ca),
        ..LoadOptions::new(format!("https://{}/", host.socket(port)))
    };
    let load = Load::start(&lab.host("client", 31)?, &options).await?;

    let before = cluster.client().change_cluster_keys().await?;
    // The rotation replaces the CA and invalidates all sessions.
    let watcher = cluster.nodes[0].client(Trust::Insecure)?;
    let password = cluster.password().to_owned();
    let after = wait_for_some("the new keys", LIMIT, async || {
        cluster.nodes.iter_mut().for_each(Node::adopt_heirs);
        let Ok(info) = watcher.cluster().await else {
            let _later = watcher.log_in("admin", &password).await;
            return None;
        };
        info.steps.is_empty().then_some(info)
    });
    let after = after.await;
    cluster.nodes.iter_mut().for_each(Node::adopt_heirs);
    let fingerprint = after?.ca_fingerprint_sha256;
    ensure!(fingerprint != before.ca_fingerprint_sha256, "the authority is the same");

    for node in &cluster.nodes {
        let client = node.client(Trust::CaFingerprint(fingerprint.clone()))?;
        client.log_in("admin", &password).await?;
        wait_writable(&[client]).await?;
    }
    let sent = load.stop().await?;
    ensure!(sent.ok > 0 && sent.failed_count() == 0, "{sent}");
    Ok(())
}
