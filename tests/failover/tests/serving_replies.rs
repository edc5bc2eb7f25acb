//! Clients whose handshakes never complete are reported, and move the group if another node has another route to them.

use std::net::Ipv4Addr;

use anyhow::{Context, Result};
use ballast_test_support::probe::ProbeOptions;
use ballast_test_support::{Host, Probe};
use ballast_tests_failover::{LIMIT, PORT, World};

use crate::serving::{expect_problem, float};
use crate::serving_listeners::nft;

const REMOTE_NETWORK: &str = "198.51.100.0/24";
const REMOTE_CLIENT: &str = "198.51.100.9";

async fn set_gateway(world: &World, index: usize, gateway: &Host) -> Result<()> {
    let route = format!("route replace default via {}", gateway.ip());
    world.cluster.nodes[index].host().ip_command(&route).await.map(drop)
}

/// A group whose client has an address on another network. The client's machine is also the nodes' gateway.
async fn serve_remote_client(world: &World) -> Result<(Ipv4Addr, Probe)> {
    for index in [0, 1] {
        set_gateway(world, index, &world.client).await?;
    }
    let vip = world.address(100);
    world.client.ip_command(&format!("address add {REMOTE_CLIENT}/32 dev eth0")).await?;
    world.client.ip_command(&format!("route add {vip} dev eth0 src {REMOTE_CLIENT}")).await?;
    float(world, |_| ()).await?;
    Ok((vip, patient_client(&world.client, vip).await?))
}

/// A client that waits long enough to repeat its SYN, and has been served.
async fn patient_client(host: &Host, vip: Ipv4Addr) -> Result<Probe> {
    let options = ProbeOptions {
        interval_ms: 50,
        timeout_ms: 4_000,
        ..ProbeOptions::new((vip, PORT).into())
    };
    let probe = Probe::start_with(host, &options)?;
    probe.wait_for_answers(20, LIMIT).await?;
    Ok(probe)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_leaves_a_node_whose_replies_go_nowhere_until_its_route_changes() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, probe) = serve_remote_client(&world).await?;
    // It responds to ARP and pings, and forwards nothing.
    let wrong = world.lab.host("wrong", 41)?;
    wrong.set_sysctls(&["ipv4.ip_forward=0"]).await?;
    // A client on the node's own network does not hide the fault.
    let neighbor = Probe::start(&wrong, (vip, PORT).into())?;
    neighbor.wait_for_answers(20, LIMIT).await?;
    set_gateway(&world, 0, &wrong).await?;
    world.wait_for_holder(vip, 1).await?;
    expect_problem(&world, "node_degraded", "node-2 has a different route to them").await?;
    probe.wait_for_answers(100, LIMIT).await?;
    world.expect_sole_holder(&[vip.into()], 1).await?;
    set_gateway(&world, 0, &world.client).await?;
    world.wait_for_holder(vip, 0).await?;
    probe.wait_for_answers(20, LIMIT).await?;

    drop(neighbor);
    let node = world.cluster.nodes[0].host();
    node.ip_command(&format!("route add blackhole {REMOTE_NETWORK}")).await?;
    world.wait_for_holder(vip, 1).await?;
    node.ip_command(&format!("route del blackhole {REMOTE_NETWORK}")).await?;
    world.wait_for_holder(vip, 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replies_that_are_lost_beyond_the_gateway_are_reported_and_move_nothing() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, _probe) = serve_remote_client(&world).await?;
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    nft(&world.client, &format!("{chain}; add rule inet t c tcp sport {PORT} drop")).await?;
    expect_problem(&world, "group_clients_failing", &format!("no reply from {vip}:{PORT}")).await?;
    world.expect_sole_holder(&[vip.into()], 0).await?;
    nft(&world.client, "delete table inet t").await?;
    world.wait_for_problem("group_clients_failing", false).await?;
    world.expect_sole_holder(&[vip.into()], 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_leaves_an_owner_whose_firewall_admits_only_the_standby() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, probe) = serve_remote_client(&world).await?;
    let other = world.lab.host("other", 41)?;
    let second = patient_client(&other, vip).await?;
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    let standby = world.cluster.nodes[1].host().ip();
    let rule = format!("add rule inet t c ip saddr != {standby} tcp dport {PORT} drop");
    nft(world.cluster.nodes[0].host(), &format!("{chain}; {rule}")).await?;
    world.wait_for_holder(vip, 1).await?;
    for client in [&probe, &second] {
        client.wait_for_answers(20, LIMIT).await?;
    }
    expect_problem(&world, "node_degraded", "--to node-1").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_router_that_ignores_a_failover_is_reported() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, probe) = serve_remote_client(&world).await?;
    let entry = world.client.ip_command(&format!("neighbour show {vip}")).await?;
    let mac = entry.split_whitespace().find(|it| it.contains(':')).context("no MAC address")?;
    world
        .client
        .ip_command(&format!("neighbour replace {vip} lladdr {mac} nud permanent dev eth0"))
        .await?;
    world.cluster.client().fail_over("floating", None).await?;
    expect_problem(&world, "group_clients_failing", "node-1: it no longer owns the group").await?;
    world.client.ip_command(&format!("neighbour del {vip} dev eth0")).await?;
    probe.wait_for_answers(20, LIMIT).await?;
    world.wait_for_problem("group_clients_failing", false).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handshakes_whose_last_ack_is_lost_are_reported() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, _probe) = serve_remote_client(&world).await?;
    // As a stateful firewall does when the SYN-ACK has bypassed it.
    let chain = "add table inet t; add chain inet t c { type filter hook output priority 0; }";
    let rule = format!("add rule inet t c tcp dport {PORT} tcp flags & syn == 0 drop");
    nft(&world.client, &format!("{chain}; {rule}")).await?;
    expect_problem(&world, "group_clients_failing", &format!("from {vip}:{PORT}")).await
}
