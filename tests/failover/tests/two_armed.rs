//! A traffic group with addresses on a front and a back network moves as one.
//!
//! ```text
//! client ── eth0 .100 (virtual server) [node-1 | node-2] eth2 .1 (the member's gateway) ── member
//! ```

use std::net::{IpAddr, SocketAddr};

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::status::KernelDriver;
use ballast_model::{
    Draft, MemberSpec, Mode, NodeRole, PoolSpec, Protocol, TrafficGroupSpec, VirtualServerSpec,
};
use ballast_test_support::{
    Host, Lab, Load, LoadOptions, NodeOptions, Origin, Probe, Segment, probe, process, wait_for,
};
use ballast_tests_failover::packets::{GROUP, PacketWorld, expect_connections_survive};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT, VRID, World, fetch};

use Segment::{Clients, Members};

const NAT_PORT: u16 = 8_300;
/// Established connections of each address family.
const CLIENT_COUNT: u16 = 20;

pub(crate) fn front() -> [IpAddr; 2] {
    Clients.addresses(100)
}

fn back() -> [IpAddr; 2] {
    Members.addresses(1)
}

/// A pair that owns both arms on node-1, and a host that is on the back network alone.
pub(crate) async fn start(
    kernel: Option<KernelDriver>,
    virtual_mac: bool,
) -> Result<(World, Host)> {
    let options = NodeOptions { kernel, ..NodeOptions::new(NodeRole::Traffic) };
    let world = World::of_a_pair(Lab::two_armed()?, options, 1).await?;
    let member = world.lab.host("member", 41)?;
    member.ip_command("link delete eth0").await?;
    world.client.ip_command("link delete eth2").await?;
    for node in &world.cluster.nodes {
        let mut sysctl = node.host().command("sysctl");
        sysctl.args(["-w", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"]);
        process::run(sysctl, LIMIT).await?;
    }
    for gateway in back() {
        member.ip_command(&format!("route add default via {gateway}")).await?;
    }
    let addresses = front().into_iter().chain(back());
    let group = TrafficGroupSpec { virtual_mac, ..TrafficGroupSpec::new(VRID, addresses) };
    world.put_group(GROUP, group).await?;
    for index in [0, 1] {
        world.wait_until_fit(index).await?;
        world.wait_for_heartbeats(index).await?;
    }
    world.wait_for_one_holder(front()[0]).await?;
    world.cluster.client().fail_over(GROUP, Some("node-1")).await?;
    wait_for_owner(&world, 0).await?;
    Ok((world, member))
}

async fn wait_for_owner(world: &World, index: usize) -> Result<()> {
    for address in front().into_iter().chain(back()) {
        world.wait_for_holder(address, index).await?;
    }
    Ok(())
}

/// Clients of one address family: some stay connected, and one connects every 5 ms.
struct Traffic {
    server: SocketAddr,
    established: Load,
    probe: Probe,
}

async fn expect_service(traffic: &mut [Traffic], after: &str, since_us: u64) -> Result<()> {
    for Traffic { server, established, probe } in traffic {
        let what = format!("{server} after {after}");
        probe.wait_for_answers(20, RETURN_LIMIT).await.context(what.clone())?;
        expect_connections_survive(established, CLIENT_COUNT).await.context(what.clone())?;
        println!("{what}: no new connection for {:.0} ms", probe.longest_gap_ms(since_us));
    }
    Ok(())
}

/// Whether the host has `mac` for both gateway addresses, which it has not asked for again.
async fn knows_gateways_at(host: &Host, mac: &str) -> Result<bool> {
    let neighbours = host.ip_command("neighbour show dev eth2").await?;
    Ok(back().iter().all(|gateway| neighbours.contains(&format!("{gateway} lladdr {mac}"))))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_two_armed_nat_pair_loses_no_connection_when_its_group_moves() -> Result<()> {
    let (world, member) = start(Some(KernelDriver::Native), false).await?;
    let held = world.cluster.nodes[0].host().addresses()?;
    for (segment, addresses) in [(Clients, front()), (Members, back())] {
        let is_there = |ip: &IpAddr| held.contains(&(segment.interface().to_owned(), *ip));
        ensure!(addresses.iter().all(is_there), "{held:?}");
    }
    for (host, device) in [(&world.client, "eth0"), (&member, "eth2")] {
        let mut ethtool = host.command("ethtool");
        ethtool.args(["-K", device, "tx", "off"]);
        process::run(ethtool, LIMIT).await?;
    }
    // So the member finds a gateway that has moved only if it is announced.
    let mut sysctl = member.command("sysctl");
    sysctl
        .arg("-w")
        .args(["ipv4", "ipv6"].map(|it| format!("net.{it}.neigh.eth2.delay_first_probe_time=600")));
    process::run(sysctl, LIMIT).await?;
    let (mut origins, mut pool) = (Vec::new(), PoolSpec::default());
    for ip in Members.addresses(41) {
        let origin = Origin::start_at(&member, ip).await?;
        pool.members.push(MemberSpec::new(origin.http()));
        origins.push(origin);
    }
    let mut packets = PacketWorld { members: Vec::new(), world };
    let wait = WriteOptions::new().wait_applied();
    packets.world.cluster.client().put(&Draft::new("back", pool), &wait).await?;
    let server = VirtualServerSpec::new(Protocol::Tcp, (front()[0], NAT_PORT).into(), "back");
    let server = VirtualServerSpec { mode: Mode::Nat, addresses: front().to_vec(), ..server };
    packets.declare("nat", server).await?;
    let mut traffic = Vec::new();
    for (ip, client) in front().into_iter().zip(Clients.addresses(31)) {
        let server = SocketAddr::new(ip, NAT_PORT);
        let probe = Probe::start(&packets.world.client, server)?;
        probe.wait_for_answers(20, RETURN_LIMIT).await?;
        ensure!(probe.last_answer() == Some(client.to_string()), "the member sees the client");
        let options = LoadOptions {
            connections: CLIENT_COUNT,
            rate: Some(f64::from(CLIENT_COUNT) * 5.0),
            timeout_ms: 30_000,
            ..LoadOptions::new(format!("http://{server}/"))
        };
        let mut established = Load::start(&packets.world.client, &options).await?;
        expect_connections_survive(&mut established, CLIENT_COUNT).await?;
        traffic.push(Traffic { server, established, probe });
    }

    // At every moment, some replies are due for flows that are too new to have been synced.
    let mut young = Vec::new();
    for ip in front() {
        let (target, path) = (SocketAddr::new(ip, NAT_PORT), "/?delay_ms=5".to_owned());
        let options = probe::ProbeOptions {
            interval_ms: 4,
            timeout_ms: 20_000,
            path,
            ..probe::ProbeOptions::new(target)
        };
        young.push(Probe::start_with(&packets.world.client, &options)?);
        young[young.len() - 1].wait_for_answers(20, RETURN_LIMIT).await?;
    }
    let since_us = probe::now_us();
    packets.world.cluster.client().fail_over(GROUP, Some("node-2")).await?;
    wait_for_owner(&packets.world, 1).await?;
    for probe in young {
        probe.wait_for_answers(500, RETURN_LIMIT).await?;
        let mut attempts = probe.attempts_since(0);
        attempts.retain(|it| it.outcome.is_err());
        ensure!(attempts.is_empty(), "{attempts:?}");
    }
    ensure!(knows_gateways_at(&member, "02:77:00:00:02:0c").await?);
    expect_service(&mut traffic, "a planned move", since_us).await?;

    let world = &mut packets.world;
    let since_us = probe::now_us();
    world.cluster.nodes[1].host().link_down(Members)?;
    wait_for_owner(world, 0).await?;
    expect_service(&mut traffic, "the loss of the back link", since_us).await?;
    ensure!(world.wait_for_problem("node_degraded", true).await?.contains("eth2 has no link"));
    world.wait_for_problem("group_without_standby", true).await?;
    world.wait_for_metric(0, r#"ballast_ha_group_without_standby{group="floating"} 1"#).await?;
    world.wait_for_metric(1, r#"ballast_ha_interface_faults{group="floating"} 1"#).await?;
    ensure!(world.cluster.client().fail_over(GROUP, Some("node-2")).await.is_err());
    world.cluster.nodes[1].host().link_up(Members)?;
    world.wait_until_fit(1).await?;
    world.wait_for_metric(0, r#"ballast_ha_group_without_standby{group="floating"} 0"#).await?;

    let since_us = probe::now_us();
    world.cluster.nodes[0].power_off()?;
    wait_for_owner(world, 1).await?;
    expect_service(&mut traffic, "a power-off", since_us).await
}

/// Asks the node's HTTP virtual server at each address of both arms.
async fn fetch_on_both_arms(world: &World, member: &Host) -> Result<()> {
    for (host, addresses) in [(&world.client, front()), (member, back())] {
        for address in addresses {
            let what = format!("a response from {address}");
            wait_for(&what, LIMIT, async || fetch(host, address).await.is_ok()).await?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn virtual_macs_on_both_arms_survive_an_upgrade_and_follow_a_deleted_interface() -> Result<()>
{
    let (mut world, member) = start(None, true).await?;
    fetch_on_both_arms(&world, &member).await?;
    ensure!(knows_gateways_at(&member, "00:00:5e:00:0").await?);
    let before = world.cluster.nodes[0].host().ip_command("-brief link show type macvlan").await?;
    ensure!(before.lines().count() == 4, "{before}");
    world.cluster.nodes[0].upgrade(LIMIT).await?;
    world.expect_sole_holder(&[front(), back()].concat(), 0).await?;
    world.cluster.use_node(0).await?;
    let status = world.cluster.ctl().run(["ha", "status"]).await?;
    let is_back = |line: &str| line.contains("eth2") && line.contains("10.79.0.1, fd77:79::1");
    ensure!(status.lines().filter(|line| is_back(line)).count() == 2, "{status}");

    // With the back network down on both nodes, the front is still served.
    for index in [1, 0] {
        world.cluster.nodes[index].host().link_down(Members)?;
        world.wait_for_metric(index, r#"ballast_ha_interface_faults{group="floating"} 1"#).await?;
    }
    fetch(&world.client, front()[0]).await?;
    for index in [0, 1] {
        world.cluster.nodes[index].host().link_up(Members)?;
        world.wait_until_fit(index).await?;
    }
    wait_for_owner(&world, 0).await?;

    // As when a VLAN is removed. After a restart, the node learns from its peer that the interface is missing.
    world.cluster.nodes[0].host().ip_command("link delete eth2").await?;
    wait_for_owner(&world, 1).await?;
    fetch_on_both_arms(&world, &member).await?;
    world.cluster.nodes[0].restart(RETURN_LIMIT).await?;
    world.wait_for_metric(0, r#"ballast_ha_interface_faults{group="floating"} 2"#).await?;
    let problem = world.wait_for_problem("node_degraded", true).await?;
    ensure!(problem.contains("no interface for 10.79.0.1"), "{problem}");
    Ok(())
}
