//! Rollback on a real cluster: deleted resources serve traffic again, and all nodes have the same audit trail.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::Kind;
use ballast_model::history::RollbackRequest;
use ballast_test_support::process::run;
use ballast_test_support::{Cluster, Lab, TestCa, wait_for};
use ballast_tests_cluster::{sign_in, wait_writable};
use serde_json::json;

const LIMIT: Duration = Duration::from_secs(20);
const NAME: &str = "www.example.com";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rollback_restores_a_deleted_certificate_and_audit_trails_match() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut cluster = Cluster::three_nodes(&lab).await?;
    let clients = sign_in(&cluster).await?;
    let authority = TestCa::new()?;
    let ca_file = cluster.operator().dir()?.join("ca.pem");
    authority.write_pem(&ca_file)?;
    let certificate = authority.issue(&[NAME])?;
    let port = cluster.nodes[0].host().free_port()?;
    let report = cluster
        .apply(&json!({
            "pools": [{ "name": "web", "spec": { "members": [] } }],
            "certificates": [{ "name": "www", "spec": {
                "chain_pem": certificate.chain_pem, "private_key_pem": certificate.key_pem } }],
            "virtual_servers": [{ "name": "shop", "spec": {
                "protocol": "https", "addresses": ["0.0.0.0"], "ports": [port], "pool": "web",
                "certificates": ["www"] } }],
        }))
        .await?;
    let client = &clients[0];
    for (kind, name) in [(Kind::VirtualServer, "shop"), (Kind::Certificate, "www")] {
        client.delete(kind, name, &WriteOptions::new()).await?;
    }
    let wanted = RollbackRequest { to: report.index, ..RollbackRequest::default() };
    let options = WriteOptions::new().wait_applied();
    let back = client.roll_back(&wanted, None, &options).await?;
    ensure!(back.value.applied && back.not_applied.is_empty(), "{back:?}");
    for node in &cluster.nodes[..2] {
        let mut curl = cluster.operator().command("curl");
        let address = format!("{NAME}:{port}:{}", node.host().ip());
        curl.args(["--silent", "--show-error", "--max-time", "5", "--resolve", &address])
            .arg("--cacert")
            .arg(&ca_file)
            .arg(format!("https://{NAME}:{port}/"));
        run(curl, LIMIT).await.context("the certificate does not serve")?;
    }

    let leader = cluster.leader().await?;
    cluster.nodes[leader].sigkill()?;
    cluster.start_all().await?;
    wait_writable(&clients).await?;
    let mut last = String::new();
    let waited = wait_for("every node to have the same trail", LIMIT, async || {
        match clients[leader].verify_audit().await {
            Ok(report) => {
                last = format!("{report:?}");
                report.is_intact && report.nodes.iter().all(|node| node.heads.is_some())
            }
            Err(error) => {
                last = error.to_string();
                false
            }
        }
    })
    .await;
    waited.context(last)
}
