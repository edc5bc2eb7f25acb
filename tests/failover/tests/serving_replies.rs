//! Clients whose handshakes never complete are reported, and move the group if another node has another route to them.

use std::net::Ipv4Addr;

use anyhow::Result;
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
    // Long enough for a SYN to be repeated.
    let options = ProbeOptions {
        interval_ms: 50,
        timeout_ms: 4_000,
        ..ProbeOptions::new((vip, PORT).into())
    };
    let probe = Probe::start_with(&world.client, &options)?;
    probe.wait_for_answers(20, LIMIT).await?;
    Ok((vip, probe))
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
