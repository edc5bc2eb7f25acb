//! A group leaves an owner that has run out of file descriptors or source ports.

use anyhow::{Context, Result};
use ballast_test_support::process;
use ballast_tests_failover::{LIMIT, World};

use crate::serving::{expect_problem, float};
use crate::serving_listeners::nft;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_leaves_an_owner_that_cannot_accept_connections() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, probe) = float(&world, |_| ()).await?;
    let node = &world.cluster.nodes[0];
    let pid = node.pid().context("the node is running")?.to_string();
    let set_limit = async |count: u32| {
        let mut command = node.host().command("prlimit");
        command.args(["--pid", &pid, &format!("--nofile={count}:")]);
        process::run(command, LIMIT).await.context("prlimit (Debian package util-linux)")
    };
    set_limit(10).await?;
    world.wait_for_holder(vip, 1).await?;
    probe.wait_for_answers(100, LIMIT).await?;
    set_limit(1_024).await?;
    world.wait_for_holder(vip, 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_leaves_an_owner_that_has_no_port_for_its_members() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, probe) = float(&world, |_| ()).await?;
    let (host, member) = (world.cluster.nodes[0].host(), world.origins[0].http());
    // No new connection gets a port, and the connections that are open break.
    host.set_sysctls(&["ipv4.ip_local_reserved_ports=1024-65535"]).await?;
    let chain = "add table inet t; add chain inet t c { type filter hook output priority 0; }";
    let to_member = format!("ip daddr {} tcp dport {}", member.ip(), member.port());
    nft(host, &format!("{chain}; add rule inet t c {to_member} reject with tcp reset")).await?;
    world.wait_for_holder(vip, 1).await?;
    probe.wait_for_answers(100, LIMIT).await?;
    expect_problem(&world, "node_degraded", "(pools affected: 1)").await
}
