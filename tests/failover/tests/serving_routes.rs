//! A group leaves a node that has lost its default route, its gateway or the route to its subnet.

use anyhow::{Result, ensure};
use ballast_test_support::{Host, Load, LoadOptions, Segment, wait_for};
use ballast_tests_failover::{LIMIT, PORT, RETURN_LIMIT, World};

use crate::serving::{cut, expect_problem, float, transition_count};

pub(crate) async fn add_default_route(world: &World, index: usize, gateway: &Host) -> Result<()> {
    let host = world.cluster.nodes[index].host();
    host.ip_command(&format!("route replace default via {}", gateway.ip())).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_leaves_a_node_without_its_default_route_or_gateway() -> Result<()> {
    let world = World::start(1).await?;
    let gateway = world.lab.host("gateway", 41)?;
    for index in [0, 1] {
        add_default_route(&world, index, &gateway).await?;
    }
    let (vip, _probe) = float(&world, |_| ()).await?;
    world.cluster.nodes[0].host().ip_command("route del default").await?;
    world.wait_for_holder(vip, 1).await?;
    expect_problem(
        &world,
        "node_degraded",
        "node-1 is degraded: the node has no IPv4 default route",
    )
    .await?;
    add_default_route(&world, 0, &gateway).await?;
    world.wait_for_holder(vip, 0).await?;

    cut(&world, &[0], &gateway)?;
    world.wait_for_holder(vip, 1).await?;
    expect_problem(&world, "node_degraded", "is not responding to ARP").await?;
    world.lab.heal()?;
    world.wait_for_holder(vip, 0).await?;

    let before = transition_count(&world).await?;
    gateway.link_down(Segment::Clients)?;
    for node in ["node-1", "node-2"] {
        expect_problem(&world, "node_ha_fault", &format!("node {node}: gateway")).await?;
    }
    expect_problem(
        &world,
        "group_clients_failing",
        "clients of virtual server web fail: node-1: gateway",
    )
    .await?;
    gateway.link_up(Segment::Clients)?;
    world.wait_for_problem("node_ha_fault", false).await?;
    ensure!(transition_count(&world).await? == before, "the group moved");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_leaves_a_node_without_the_route_to_its_subnet() -> Result<()> {
    let mut world = World::start(1).await?;
    for index in [0, 1] {
        add_default_route(&world, index, &world.observer).await?;
    }
    let (vip, probe) = float(&world, |_| ()).await?;
    let owner = world.cluster.nodes[0].host();
    // The cluster connection breaks, but the pool and the API keep working.
    for host in [world.origins[0].host(), world.cluster.operator()] {
        owner.ip_command(&format!("route add {} dev eth0", host.ip())).await?;
    }
    let subnet = format!("{}/24 dev eth0", world.address(0));
    owner.ip_command(&format!("route delete {subnet}")).await?;
    world.wait_for_holder(vip, 1).await?;
    probe.wait_for_answers(100, LIMIT).await?;
    world.cluster.nodes[0].upgrade(RETURN_LIMIT).await?;
    let reloaded = world.cluster.client_of(0);
    wait_for("the new process to find the fault", RETURN_LIMIT, async || {
        let status = reloaded.node_status().await;
        status.is_ok_and(|it| format!("{:?}", it.ha).contains("the route to the subnet of gateway"))
    })
    .await?;
    world.wait_for_holder(vip, 1).await?;
    world.cluster.nodes[0].host().ip_command(&format!("route add {subnet}")).await?;
    world.wait_for_holder(vip, 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_owner_without_any_pool_yields_to_a_standby_without_a_default_route() -> Result<()> {
    let world = World::start(1).await?;
    for index in [0, 1] {
        add_default_route(&world, index, &world.observer).await?;
    }
    let (vip, probe) = float(&world, |_| ()).await?;
    world.cluster.nodes[1].host().ip_command("route delete default").await?;
    expect_problem(&world, "node_degraded", "no IPv4 default route").await?;
    cut(&world, &[0], world.origins[0].host())?;
    world.wait_for_holder(vip, 1).await?;
    probe.wait_for_answers(100, LIMIT).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_source_based_routing_the_table_of_the_floating_address_counts() -> Result<()> {
    let world = World::start(1).await?;
    let (front, management) = (world.lab.host("front", 41)?, world.lab.host("management", 42)?);
    let add_route = format!("route add default via {} table 100", front.ip());
    for index in [0, 1] {
        add_default_route(&world, index, &management).await?;
        let host = world.cluster.nodes[index].host();
        host.ip_command(&format!("rule add from {} lookup 100", world.address(100))).await?;
        host.ip_command(&format!("route add {} dev eth0 table 100", world.client.ip())).await?;
        host.ip_command(&add_route).await?;
    }
    let (vip, _probe) = float(&world, |_| ()).await?;
    management.link_down(Segment::Clients)?;
    cut(&world, &[1], &front)?;
    expect_problem(&world, "node_degraded", &format!("node-2 is degraded: gateway {}", front.ip()))
        .await?;
    world.lab.heal()?;
    world.wait_for_problem("node_degraded", false).await?;

    let owner = world.cluster.nodes[0].host();
    owner.ip_command("route del default table 100").await?;
    world.wait_for_holder(vip, 1).await?;
    owner.ip_command(&add_route).await?;
    world.wait_for_holder(vip, 0).await?;

    // Without the rule, replies leave through the management gateway.
    management.link_up(Segment::Clients)?;
    let delete_rule = format!("rule del from {vip} lookup 100");
    owner.ip_command(&delete_rule).await?;
    world.wait_for_holder(vip, 1).await?;
    expect_problem(&world, "node_degraded", "check `ip route` and `ip rule`").await?;
    // Clients show that the rule is not needed.
    world.cluster.nodes[1].host().ip_command(&delete_rule).await?;
    let options = LoadOptions {
        rate: Some(10.0),
        requests_per_connection: Some(1),
        ..LoadOptions::new(format!("http://{vip}:{PORT}/"))
    };
    let _clients = Load::start(&world.client, &options).await?;
    world.wait_for_holder(vip, 0).await?;
    world.wait_for_problem("node_degraded", false).await?;
    world.wait_for_problem("group_clients_failing", false).await.map(drop)
}
