//! A slow or congested link causes neither a leader election nor a failed write.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::Ipv6Addr;
use std::time::Duration;

use anyhow::{Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::PlanOptions;
use ballast_test_support::{Cluster, Lab, process, wait_for};
use ballast_tests_cluster::write_value;
use serde_json::json;

const LIMIT: Duration = Duration::from_secs(60);
/// Limits the leader's bandwidth. Sending 400 kB to both followers takes three times the election timeout.
const SHAPING: &str = "qdisc add dev eth0 root tbf rate 1500kbit burst 16kb latency 200ms";
const NETWORK_COUNT: u32 = 10_000;

/// A pseudorandom network, so that the list of networks cannot be compressed.
fn network(number: u32) -> String {
    let half = |half: u8| {
        let mut hasher = DefaultHasher::new();
        (number, half).hash(&mut hasher);
        u128::from(hasher.finish())
    };
    format!("{}/128", Ipv6Addr::from(half(0) << 64 | half(1)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_change_over_a_slow_link_causes_no_election() -> Result<()> {
    let lab = Lab::namespaces()?;
    let cluster = Cluster::three_nodes(&lab).await?;
    let leader = cluster.leader().await?;
    let client = cluster.client_of(leader);
    let mut shaping = cluster.nodes[leader].host().command("tc");
    shaping.args(SHAPING.split(' '));
    process::run(shaping, LIMIT).await?;
    let before = client.node_status().await?.raft;

    let networks: Vec<String> = (0..NETWORK_COUNT).map(network).collect();
    let large = json!({ "regions": [{ "name": "many", "spec": { "cidrs": networks } }] });
    let (plan, options) = (PlanOptions::default(), WriteOptions::new().wait_applied());
    let applying = async { anyhow::Ok(client.apply(&large, &plan, &options).await?) };
    let writing = async {
        wait_for("the large change to be in the leader's log", LIMIT, async || {
            let status = client.node_status().await;
            status.is_ok_and(|status| status.raft.last_log_index > before.last_log_index)
        })
        .await?;
        anyhow::Ok(write_value(client, "behind", 1).await?)
    };
    let (applied, ()) = tokio::try_join!(applying, writing)?;

    ensure!(applied.not_applied.is_empty(), "{:?}", applied.not_applied);
    let after = client.node_status().await?.raft;
    ensure!(after.term == before.term, "there was an election: {before:?}, then {after:?}");
    Ok(())
}

/// A congested link can stall one TCP connection for seconds, while the others still deliver.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_connections_to_a_follower_cause_no_election() -> Result<()> {
    let lab = Lab::namespaces()?;
    let cluster = Cluster::three_nodes(&lab).await?;
    let leader = cluster.leader().await?;
    let (client, host) = (cluster.client_of(leader), cluster.nodes[leader].host());
    let follower = cluster.nodes[if leader == 2 { 0 } else { 2 }].cluster_address();
    let run = async |program: &str, arguments: &str| -> Result<String> {
        let mut command = host.command(program);
        command.args(arguments.split(' '));
        Ok(String::from_utf8(process::run(command, LIMIT).await?.stdout)?)
    };
    let term = client.node_status().await?.raft.term;
    // The first two connections on which the leader sends data to the follower lose all their packets from then on.
    let to_follower = format!("ip daddr {} tcp dport {}", follower.ip(), follower.port());
    for command in [
        "add table ip stall".to_owned(),
        "add set ip stall ports { type inet_service; size 2; flags dynamic; }".to_owned(),
        "add chain ip stall out { type filter hook output priority 0; }".to_owned(),
        format!("add rule ip stall out {to_follower} meta length > 100 add @ports {{ tcp sport }}"),
        "add rule ip stall out tcp sport @ports drop".to_owned(),
    ] {
        run("nft", &command).await?;
    }
    for round in 0..3 {
        wait_for("the leader to give up two connections", LIMIT, async || {
            let (Ok(set), Ok(open)) = (
                run("nft", "list set ip stall ports").await,
                run("ss", "-Htn state established").await,
            ) else {
                return false;
            };
            let elements = set.split("elements").nth(1).unwrap_or_default();
            let ports: Vec<_> =
                elements.split(|c: char| !c.is_ascii_digit()).filter(|it| !it.is_empty()).collect();
            ports.len() == 2 && ports.iter().all(|port| !open.contains(&format!(":{port} ")))
        })
        .await?;
        write_value(client, "after", round).await?;
        let now = client.node_status().await?.raft;
        ensure!(now.term == term, "there was an election in round {round}: {now:?}");
        run("nft", "flush set ip stall ports").await?;
    }
    Ok(())
}
