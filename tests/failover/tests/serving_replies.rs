//! Clients whose handshakes never complete are reported, and move the group if another node has another route to them.

use std::net::Ipv4Addr;

use anyhow::{Context, Result, ensure};
use ballast_model::NodeRole;
use ballast_model::diagnostic::Severity;
use ballast_test_support::probe::ProbeOptions;
use ballast_test_support::{Host, Lab, NodeOptions, Probe, Segment, wait_for};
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
pub(crate) async fn patient_client(host: &Host, vip: Ipv4Addr) -> Result<Probe> {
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
async fn a_reload_does_not_hide_a_fault_that_has_just_begun() -> Result<()> {
    let mut world = World::start(1).await?;
    let (vip, probe) = serve_remote_client(&world).await?;
    // The node takes note of its clients twice a second.
    probe.wait_for_answers(40, LIMIT).await?;
    let blackhole = format!("route add blackhole {REMOTE_NETWORK}");
    world.cluster.nodes[0].host().ip_command(&blackhole).await?;
    world.cluster.nodes[0].upgrade(LIMIT).await?;
    world.wait_for_holder(vip, 1).await?;
    probe.wait_for_answers(20, LIMIT).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_keeps_a_route_fault_that_no_client_can_show_any_more() -> Result<()> {
    let mut world = World::start(1).await?;
    let (vip, probe) = serve_remote_client(&world).await?;
    let wrong = world.lab.host("wrong", 41)?;
    wrong.set_sysctls(&["ipv4.ip_forward=0"]).await?;
    set_gateway(&world, 0, &wrong).await?;
    world.wait_for_holder(vip, 1).await?;
    drop(probe);
    world.cluster.nodes[0].upgrade(LIMIT).await?;
    let reloaded = world.cluster.client_of(0);
    wait_for("the new process to confirm the fault", LIMIT, async || {
        let status = reloaded.node_status().await;
        status.is_ok_and(|it| format!("{:?}", it.ha).contains("has a different route"))
    })
    .await?;
    set_gateway(&world, 0, &world.client).await?;
    world.wait_for_holder(vip, 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_does_not_hide_a_firewall_rule_that_has_just_been_added() -> Result<()> {
    let mut world = World::start(1).await?;
    let (vip, probe) = serve_remote_client(&world).await?;
    let other = world.lab.host("other", 41)?;
    patient_client(&other, vip).await?.wait_for_answers(40, LIMIT).await?;
    let _second = patient_client(&other, vip).await?;
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    let rule = format!("add rule inet t c tcp dport {PORT} drop");
    nft(world.cluster.nodes[0].host(), &format!("{chain}; {rule}")).await?;
    world.cluster.nodes[0].upgrade(LIMIT).await?;
    world.wait_for_holder(vip, 1).await?;
    probe.wait_for_answers(20, LIMIT).await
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
async fn an_old_fault_of_the_standby_does_not_keep_a_group_on_a_dead_owner() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, probe) = serve_remote_client(&world).await?;
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    let rule = format!("{chain}; add rule inet t c tcp dport {PORT} drop");
    // The preferred node must fail last, because it would win between two degraded nodes anyway.
    probe.wait_for_answers(100, LIMIT).await?;
    world.cluster.client().fail_over("floating", None).await?;
    for (failing, next) in [(1, 0), (0, 1)] {
        // The listeners are tested every 2 s.
        probe.wait_for_answers(100, LIMIT).await?;
        let host = world.cluster.nodes[failing].host();
        nft(host, &rule).await?;
        let has_moved = async || world.holders(vip).is_ok_and(|it| it == [next]);
        wait_for("the group to move", LIMIT * 3, has_moved).await?;
        nft(host, "delete table inet t").await?;
    }
    probe.wait_for_answers(20, LIMIT).await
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_mtu_is_found_although_nothing_answers_pings() -> Result<()> {
    let options = NodeOptions::new(NodeRole::Traffic);
    let world = World::of_a_pair(Lab::with_cluster_network()?, options, 1).await?;
    for host in [&world.client, world.origins[0].host()] {
        host.set_sysctls(&["ipv4.icmp_echo_ignore_all=1"]).await?;
    }
    let (vip, _probe) = serve_remote_client(&world).await?;
    let owner = world.cluster.nodes[0].host();
    owner.set_switch_mtu(Segment::Clients, 1_280)?;
    world.wait_for_holder(vip, 1).await?;
    expect_problem(&world, "node_degraded", "full-size packets to the default gateway").await?;
    owner.set_switch_mtu(Segment::Clients, 1_500)?;
    world.wait_for_holder(vip, 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_host_that_uses_the_address_is_named_and_moves_nothing() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, probe) = serve_remote_client(&world).await?;
    let other = world.lab.host("other", 41)?;
    let mac = "02:00:00:00:00:41";
    other.ip_command(&format!("link set eth0 address {mac}")).await?;
    other.ip_command(&format!("address add {vip}/32 dev eth0")).await?;
    // The router has learned that host's address, so no client arrives any more.
    let entry = format!("{vip} lladdr {mac} dev eth0 nud");
    world.client.ip_command(&format!("neighbour replace {entry} permanent")).await?;
    expect_problem(&world, "group_clients_failing", &format!("{mac} also uses {vip}")).await?;
    let refused = world.cluster.client_of(0).continue_alone("demo").await;
    ensure!(format!("{refused:?}").contains("also uses a floating address"), "{refused:?}");
    other.ip_command(&format!("address del {vip}/32 dev eth0")).await?;
    world.client.ip_command(&format!("neighbour replace {entry} reachable")).await?;
    probe.wait_for_answers(20, LIMIT).await?;
    world.wait_for_problem("group_clients_failing", false).await?;
    world.expect_sole_holder(&[vip.into()], 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_that_are_lost_beyond_the_gateway_are_reported() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, _) = serve_remote_client(&world).await?;
    let path = "/?bytes=20000".to_owned();
    let options = ProbeOptions {
        interval_ms: 200,
        timeout_ms: 3_000,
        path,
        ..ProbeOptions::new((vip, PORT).into())
    };
    let probe = Probe::start_with(&world.client, &options)?;
    probe.wait_for_answers(5, LIMIT).await?;
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    let rule = format!("add rule inet t c tcp sport {PORT} meta length > 1400 drop");
    nft(&world.client, &format!("{chain}; {rule}")).await?;
    expect_problem(&world, "group_clients_failing", &format!("no reply from {vip}:{PORT}")).await?;
    nft(&world.client, "delete table inet t").await?;
    world.wait_for_problem("group_clients_failing", false).await?;
    world.expect_sole_holder(&[vip.into()], 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_firewall_that_drops_a_minority_of_the_clients_is_a_warning() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, _) = float(&world, |_| ()).await?;
    let (mut clients, mut probes) = (Vec::new(), Vec::new());
    for last in 41..48 {
        let host = world.lab.host(&format!("client-{last}"), last)?;
        probes.push(patient_client(&host, vip).await?);
        clients.push(host.ip().to_string());
    }
    let chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
    let rule = format!("add rule inet t c ip saddr {{ {} }} drop", clients[..3].join(", "));
    nft(world.cluster.nodes[0].host(), &format!("{chain}; {rule}")).await?;
    let warned = world.cluster.wait_for_status("the warning", LIMIT, |status| {
        let mut found = status.diagnostics.iter().filter(|it| it.code == "group_clients_failing");
        found
            .any(|it| it.severity == Severity::Warning && it.message.contains("virtual server web"))
    });
    warned.await?;
    world.expect_sole_holder(&[vip.into()], 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_default_route_is_still_reported_after_a_restart() -> Result<()> {
    let mut world = World::start(1).await?;
    let (vip, _probe) = serve_remote_client(&world).await?;
    for node in &world.cluster.nodes[..2] {
        node.host().ip_command("route delete default").await?;
    }
    expect_problem(&world, "group_clients_failing", "no IPv4 default route").await?;
    for index in [1, 0] {
        world.cluster.nodes[index].sigkill()?;
    }
    world.cluster.nodes[0].start()?;
    world.wait_for_holder(vip, 0).await?;
    expect_problem(&world, "group_clients_failing", "node-1: the node has no IPv4 default").await
}
