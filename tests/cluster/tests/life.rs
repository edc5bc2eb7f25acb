//! The node lifecycle with real processes and operator commands: changing roles, leaving and joining.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::{Draft, Kind, NodeRole, TrafficGroupSpec};
use ballast_test_support::wait::wait_for;
use ballast_test_support::{Cluster, Lab, Node, NodeOptions, process, programs};
use ballast_tests_cluster::write_value;

const LIMIT: Duration = Duration::from_secs(60);

/// Runs `ballastd leave` on a node's host and returns its output.
async fn leave(node: &Node) -> Result<String> {
    let mut command = node.host().command(programs::find("ballastd")?);
    command.args(["leave", "--yes", "--config"]).arg(node.config());
    Ok(String::from_utf8(process::run(command, LIMIT).await?.stdout)?)
}

/// Waits until the process exits on its own, and returns whether it exited successfully.
async fn wait_for_exit(node: &mut Node) -> Result<bool> {
    wait_for("the process to end", LIMIT, async || !node.is_running()).await?;
    Ok(node.first_ended().context("it was not started")?.success())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_changes_its_role_and_leaves_without_disrupting_the_cluster() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut cluster = Cluster::three_nodes(&lab).await?;
    let client = cluster.client_of(0).clone();
    write_value(&client, "before", 1).await?;

    for role in [NodeRole::Witness, NodeRole::Traffic] {
        client.set_node_role("node-2", role).await?;
        // In production the service manager restarts the node. Here the test has to.
        ensure!(!wait_for_exit(&mut cluster.nodes[1]).await?, "it would not be started again");
        cluster.nodes[1].start()?;
        cluster.nodes[1].wait_ready(LIMIT).await?;
        let has_role = |status: &ballast_model::status::ClusterStatus| {
            let mut reports = status.nodes.iter().filter(|report| report.name == "node-2");
            reports.any(|report| report.status.as_ref().is_some_and(|it| it.role == role))
        };
        cluster.wait_for_status("node-2 in its new role", LIMIT, has_role).await?;
    }

    let mut group = TrafficGroupSpec::new(51, ["10.99.0.100".parse()?]);
    group.nodes = vec!["node-2".to_owned()];
    client.put(&Draft::new("blue", group), &WriteOptions::new()).await?;
    let why = format!("{:#}", leave(&cluster.nodes[1]).await.err().context("it leaves its group")?);
    ensure!(why.contains("traffic group blue"), "{why}");
    client.delete(Kind::TrafficGroup, "blue", &WriteOptions::new()).await?;

    let said = leave(&cluster.nodes[1]).await?;
    ensure!(said.contains("node-2 has left cluster"), "{said}");
    ensure!(wait_for_exit(&mut cluster.nodes[1]).await?, "{}", cluster.nodes[1].log_tail(20));
    write_value(&client, "after", 1).await?;
    let info = client.cluster().await?;
    let names: Vec<_> = info.nodes.iter().map(|node| node.name.as_str()).collect();
    ensure!(names == ["node-1", "witness"], "{names:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn join_exits_with_4_only_if_the_cluster_refuses() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::three_nodes(&lab).await?;
    let token = cluster.client_of(0).create_join_token(NodeRole::Traffic).await?.token;
    // Use a separate lab, so that it does not share the real node-2's directory.
    let other = Lab::loopback()?;
    let node = Node::prepare(&other.host("node-2", 14)?, NodeOptions::new(NodeRole::Traffic))?;

    // Released Ansible roles match both phrases.
    let taken = node.join(&token, cluster.nodes[0].cluster_address()).await;
    let taken = taken.err().context("a second node-2 joined")?.to_string();
    for expected in ["exit status: 4", "refuses:", "node node-2 exists already"] {
        ensure!(taken.contains(expected), "{taken}");
    }

    // This node is not running, so it cannot be used as a peer.
    let failed = node.join(&token, node.cluster_address()).await;
    let failed = failed.err().context("it joined through itself")?.to_string();
    ensure!(failed.contains("exit status: 1") && !failed.contains("refuses:"), "{failed}");
    Ok(())
}
