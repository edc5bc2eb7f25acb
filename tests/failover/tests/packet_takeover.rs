//! Connections with kernel forwarding survive failover and failback.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_client::{ConnectionQuery, MemberAction, WriteOptions};
use ballast_model::packets::PacketQuestion;
use ballast_model::packets::connections::ConnectionState;
use ballast_model::status::{FlowPeerStatus, KernelDriver};
use ballast_model::{
    Draft, Failback, MemberSpec, Mode, NodeRole, PacketSettings, PoolSpec, TrafficGroupSpec,
    VirtualServerSpec,
};
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{Decapsulator, Load, Process, Segment, process, wait_for};
use ballast_tests_failover::packets::{
    DIRECT, FREE, GATEWAY, GROUP, PacketWorld, SOURCE, expect_connections_survive,
};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT, VRID};

const NODES: [(&str, NodeRole); 3] =
    [("node-1", NodeRole::Traffic), ("node-2", NodeRole::Traffic), ("witness", NodeRole::Witness)];

const NAT_PORT: u16 = 8_300;
/// Last octet of the address of the virtual server in mode `tunnel`.
const TUNNELLED: u8 = FREE;

/// Number of clients for each forwarding mode.
const CLIENT_COUNT: u16 = 40;

/// Source ports of the client that waits for a delayed response, below the ephemeral range, and the member's delay.
const WAITING_PORTS: [u16; 2] = [20_000, 20_001];
const WAITING_MS: u32 = 3_000;

/// Opens 16 connections to each target and leaves them idle. Once a file exists, it checks each with an echo.
const IDLE_CLIENT: &str = r#"speak=$1; shift; fds=()
for target in "$@"; do for _ in {1..16}; do
  exec {fd}<>"/dev/tcp/$target" && read -r _ <&$fd || exit 1; fds+=($fd)
done; done
echo ready
until [ -e "$speak" ]; do sleep 0.05; done
for fd in "${fds[@]}"; do echo again >&$fd && read -r word <&$fd && [ "$word" = again ] || exit 2; done"#;
const IDLE_COUNT: u64 = 32;

/// How the owner is lost.
#[derive(Clone, Copy, Debug)]
enum Loss {
    /// Its process is killed. The kernel keeps forwarding the packets that still arrive.
    Process,
    /// The machine loses power.
    Power,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_survive_failover_and_failback() -> Result<()> {
    let mut world = PacketWorld::start(&NODES, KernelDriver::Native, prefer_first()).await?;
    let vip = world.world.address(GATEWAY);
    world.world.wait_for_holder(vip, 0).await?;
    world.declare_shop().await?;
    let _tunnel_endpoints = tunnel_endpoints(&world).await?;
    let mut loads = start_loads(&world).await?;
    expect_equal_tables(&world).await?;
    for (loss, port) in [Loss::Process, Loss::Power].into_iter().zip(WAITING_PORTS) {
        expect_all_survive(&mut loads).await.context("before")?;
        world.world.wait_for_standby(1).await?;
        let mut waiting = start_synced_waiting_client(&world, port).await?;
        wait_until_synced(&world).await?;
        match loss {
            Loss::Process => world.world.cluster.nodes[0].sigkill()?,
            Loss::Power => world.world.cluster.nodes[0].power_off()?,
        }
        world.world.wait_for_holder(vip, 1).await?;
        expect_all_survive(&mut loads)
            .await
            .with_context(|| format!("{loss:?}: at the other node"))?;
        let is_answered = waiting.wait(RETURN_LIMIT).await.is_ok_and(|status| status.success());
        ensure!(is_answered, "{loss:?}: the client that waits got no answer");
        world.world.cluster.nodes[0].host().plug_in()?;
        world.world.bring_back(0).await?;
        // The first node is preferred, so it takes the group back.
        world.world.wait_for_holder(vip, 0).await?;
        expect_all_survive(&mut loads)
            .await
            .with_context(|| format!("{loss:?}: back at the first node"))?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_response_follows_a_client_that_has_changed_its_mac_address() -> Result<()> {
    let world = PacketWorld::of_one_node(KernelDriver::Native).await?;
    world.declare_shop().await?;
    let (client, vip) = (world.client_of(Mode::Nat), world.world.address(GATEWAY));
    // Put the client in the node's neighbor table from the start, as a router would be.
    let mut send = client.command("bash");
    send.args(["-c", &format!("echo > /dev/udp/{vip}/9")]);
    process::run(send, LIMIT).await?;
    world.declare("nat", world.shop(Mode::Nat, GATEWAY, NAT_PORT)).await?;
    let mut waiting = start_waiting_client(&world, WAITING_PORTS[0]).await?;
    let device = Segment::Clients.interface();
    let mut change = client.command("sh");
    change.args(["-e", "-c"]).arg(format!(
        "sysctl -w net.ipv4.conf.{device}.arp_notify=1; ip link set {device} address 02:00:00:00:61:fe"
    ));
    process::run(change, LIMIT).await?;
    ensure!(waiting.wait(RETURN_LIMIT).await?.success(), "the client got no response");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_connections_survive_member_changes_and_a_move_and_are_counted_once() -> Result<()> {
    let nodes = vec!["node-1".to_owned(), "node-2".to_owned()];
    let group = TrafficGroupSpec { nodes, ..TrafficGroupSpec::new(VRID, []) };
    let world = PacketWorld::start(&NODES, KernelDriver::Native, group).await?;
    let (api, wait) = (world.world.cluster.client(), WriteOptions::new().wait_applied());
    let (origins, vip) = (&world.world.origins, world.world.address(DIRECT));
    world.world.wait_for_holder(vip, 0).await?;
    let _tunnel_endpoints = tunnel_endpoints(&world).await?;
    let members = origins.iter().zip(1..).map(|(origin, number)| MemberSpec {
        name: Some(format!("m{number}")),
        ..MemberSpec::new(origin.tcp())
    });
    let mut pool = PoolSpec { members: members.collect(), ..PoolSpec::default() };
    api.put(&Draft::new("shop", pool.clone()), &wait).await?;
    let host = world.client_of(Mode::Dr);
    let (speak, port) = (host.dir()?.join("speak"), origins[0].tcp().port());
    let mut command = host.command("bash");
    command.args(["-c", IDLE_CLIENT, "client"]).arg(&speak);
    for (mode, last) in [(Mode::Dr, DIRECT), (Mode::Tunnel, TUNNELLED)] {
        world.declare(mode.as_str(), world.shop(mode, last, port)).await?;
        command.arg(format!("{}/{port}", world.world.address(last)));
    }
    world.world.wait_for_standby(1).await?;
    let mut client = Process::start_ready("idle", command, &host.dir()?.join("idle.log")).await?;

    pool.members.remove(1);
    api.put(&Draft::new("shop", pool), &wait).await?;
    api.member_action("shop", "m1", MemberAction::Drain { deadline_s: Some(600) }, &wait).await?;
    expect_established(&world, true, [IDLE_COUNT; 2]).await?;
    api.fail_over(GROUP, Some("node-2")).await?;
    world.world.wait_for_holder(vip, 1).await?;
    expect_established(&world, false, [0, IDLE_COUNT]).await?;
    let mut query = ConnectionQuery::default();
    query.member = Some("m3".to_owned());
    let at_member = wait_for_some("a list from every node", LIMIT, async || {
        api.connections(&query).await.ok().filter(|list| list.errors.is_empty())
    })
    .await?;
    expect_in_flight(&world, [0, at_member.matched_count]).await?;

    std::fs::write(speak, "")?;
    let status = client.wait(LIMIT).await?;
    ensure!(status.success(), "a connection was lost: {status}");
    expect_established(&world, true, [0, 0]).await?;
    expect_in_flight(&world, [0, 0]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_to_a_removed_member_survive_a_rolling_restart() -> Result<()> {
    let mut world = PacketWorld::start(&NODES, KernelDriver::Native, prefer_first()).await?;
    let vip = world.world.address(GATEWAY);
    world.world.wait_for_holder(vip, 0).await?;
    world.declare_shop().await?;
    let _tunnel_endpoints = tunnel_endpoints(&world).await?;
    let mut loads = start_loads(&world).await?;
    expect_all_survive(&mut loads).await.context("before")?;
    let members = vec![MemberSpec::new(world.world.origins[0].http())];
    let smaller = Draft::new("shop", PoolSpec { members, ..PoolSpec::default() });
    world.world.cluster.client().put(&smaller, &WriteOptions::new().wait_applied()).await?;
    for (restarted, other) in [(1, 0), (0, 1)] {
        if restarted == 0 {
            // A reloaded process has not seen the removal either, but must pass the connections on.
            world.world.cluster.nodes[other].upgrade(LIMIT).await?;
        }
        world.world.wait_for_standby(1).await?;
        wait_until_synced(&world).await?;
        world.world.cluster.nodes[restarted].sigterm(RETURN_LIMIT).await?;
        world.world.wait_for_holder(vip, other).await?;
        expect_all_survive(&mut loads).await.with_context(|| format!("without {restarted}"))?;
        world.world.bring_back(restarted).await?;
        world.world.wait_for_holder(vip, 0).await?;
        expect_all_survive(&mut loads).await.with_context(|| format!("with {restarted}"))?;
    }
    Ok(())
}

/// A group that returns to the first node as soon as it can.
fn prefer_first() -> TrafficGroupSpec {
    TrafficGroupSpec {
        nodes: vec!["node-1".to_owned(), "node-2".to_owned()],
        failback: Failback { enabled: true, delay_s: 0 },
        ..TrafficGroupSpec::new(VRID, [])
    }
}

/// Declares a virtual server for each forwarding mode, and starts clients that keep their connections open.
async fn start_loads(world: &PacketWorld) -> Result<Vec<(&'static str, Load)>> {
    let mut loads = Vec::new();
    for (name, mode, spec) in servers(world)? {
        let shop = SocketAddr::new(spec.addresses[0], spec.ports[0]);
        world.declare(name, spec).await?;
        loads.push((name, world.start_persistent_clients(mode, shop, CLIENT_COUNT).await?));
    }
    Ok(loads)
}

/// Waits until the traffic nodes list `wanted` established connections, including synced copies if `synced`.
async fn expect_established(world: &PacketWorld, synced: bool, wanted: [u64; 2]) -> Result<()> {
    let mut query = ConnectionQuery::default();
    (query.state, query.synced) = (Some(ConnectionState::Established), synced);
    let mut found = None;
    let waited = wait_for("the connections to be listed", LIMIT, async || {
        let list = world.world.cluster.client().connections(&query).await.ok();
        found = list.filter(|list| list.errors.is_empty()).map(|list| {
            let count = |node| list.connections.iter().filter(|it| it.node == node).count() as u64;
            [count("node-1"), count("node-2")]
        });
        found == Some(wanted)
    });
    waited.await.with_context(|| format!("wanted {wanted:?}, found {found:?}"))
}

/// Waits until the traffic nodes count `wanted` connections in flight to the member `m3`.
async fn expect_in_flight(world: &PacketWorld, wanted: [u64; 2]) -> Result<()> {
    let mut found = [None; 2];
    let waited = wait_for("the connections to be counted", LIMIT, async || {
        for (node, found) in found.iter_mut().enumerate() {
            let status = world.world.cluster.client_of(node).node_status().await.ok();
            let mut members = status.into_iter().flat_map(|status| status.members);
            *found = members.find(|it| it.member == "m3").map(|it| it.in_flight);
        }
        found == wanted.map(Some)
    });
    waited.await.with_context(|| format!("wanted {wanted:?}, found {found:?}"))
}

/// Starts a tunnel endpoint on each origin.
async fn tunnel_endpoints(world: &PacketWorld) -> Result<Vec<Decapsulator>> {
    let mut tunnel_endpoints = Vec::new();
    for origin in &world.world.origins {
        let gue_port = PacketSettings::DEFAULT.gue_port;
        tunnel_endpoints.push(Decapsulator::start(origin.host(), gue_port).await?);
        let address = format!("{}/32", world.world.address(TUNNELLED));
        origin.host().ip_command(&format!("address add {address} dev lo")).await?;
    }
    Ok(tunnel_endpoints)
}

/// One virtual server for each forwarding mode: NAT, NAT with a source address of the group, DSR and tunneling.
fn servers(world: &PacketWorld) -> Result<Vec<(&'static str, Mode, VirtualServerSpec)>> {
    let source = world.addresses(SOURCE)?[0];
    let packets = PacketSettings { source_addresses: vec![source], ..PacketSettings::default() };
    let full_nat =
        VirtualServerSpec { packets: Some(packets), ..world.shop(Mode::Nat, GATEWAY, 8_301) };
    let member_port = world.world.origins[0].http().port();
    Ok(vec![
        ("nat", Mode::Nat, world.shop(Mode::Nat, GATEWAY, NAT_PORT)),
        ("full-nat", Mode::Nat, full_nat),
        ("dr", Mode::Dr, world.shop(Mode::Dr, DIRECT, member_port)),
        ("tunnel", Mode::Tunnel, world.shop(Mode::Tunnel, TUNNELLED, member_port)),
    ])
}

/// Starts a client that sends a request and then only waits, as in a download or a long poll.
async fn start_waiting_client(world: &PacketWorld, port: u16) -> Result<Process> {
    let client = world.client_of(Mode::Nat);
    let shop = SocketAddr::from((world.world.address(GATEWAY), NAT_PORT));
    let mut curl = client.command("curl");
    curl.args(["--silent", "--fail", "--no-keepalive", "--local-port", &port.to_string()]);
    curl.arg(format!("http://{shop}/?delay_ms={WAITING_MS}"));
    let waiting = Process::start("curl", curl, &client.dir()?.join("waiting.log"))?;
    wait_for("the member to have the request", LIMIT, async || {
        let mut sockets = client.command("ss");
        sockets.args(["--tcp", "--info", "state", "established", "sport < :32768"]);
        let found = process::run(sockets, LIMIT).await;
        let found = found.map(|it| String::from_utf8_lossy(&it.stdout).into_owned());
        found.is_ok_and(|socket| socket.contains("bytes_sent") && !socket.contains("unacked"))
    })
    .await?;
    Ok(waiting)
}

/// Like [`start_waiting_client`], but also waits until the flow is synced to the other node, which has never talked to
/// the client.
async fn start_synced_waiting_client(world: &PacketWorld, port: u16) -> Result<Process> {
    let (client, waiting) = (world.client_of(Mode::Nat), start_waiting_client(world, port).await?);
    // A flow that is younger than the sync interval is not queued for syncing yet, so ask the other node about it.
    // That query must not change where the flow's responses are sent.
    let (virtual_server, source) = ("nat".to_owned(), client.ip().into());
    let question = PacketQuestion {
        virtual_server,
        source,
        source_port: port,
        address: None,
        port: None,
        server_name: None,
    };
    wait_for("the other node to know of it", LIMIT, async || {
        let report = world.world.cluster.client_of(1).explain_packet(&question).await;
        report.is_ok_and(|report| report.verdict.is_known_flow)
    })
    .await?;
    let other = world.world.cluster.nodes[1].host();
    other.ip_command(&format!("neighbour flush to {}", client.ip())).await?;
    Ok(waiting)
}

async fn expect_all_survive(loads: &mut [(&'static str, Load)]) -> Result<()> {
    for (name, load) in loads {
        expect_connections_survive(load, CLIENT_COUNT).await.context(*name)?;
    }
    Ok(())
}

/// Checks that both nodes would select the same members even without flow sync.
async fn expect_equal_tables(world: &PacketWorld) -> Result<()> {
    let mut tables = [world.kernel_status(0).await?.tables, world.kernel_status(1).await?.tables];
    tables.iter_mut().for_each(|tables| tables.sort_by(|a, b| a.pool.cmp(&b.pool)));
    ensure!(!tables[0].is_empty() && tables[0] == tables[1], "{tables:?}");
    Ok(())
}

/// Waits until the traffic nodes have synced every connection, which takes at most one sync interval.
async fn wait_until_synced(world: &PacketWorld) -> Result<()> {
    let mut last = Vec::new();
    let waited = wait_for("both nodes to know every connection", LIMIT, async || {
        last.clear();
        for node in [0, 1] {
            let peers = world.kernel_status(node).await.map(|status| status.flow_peers);
            last.extend(peers.unwrap_or_default());
        }
        let is_synced = |peer: &FlowPeerStatus| peer.in_step && peer.pending_count == 0;
        last.len() == 2 && last.iter().all(is_synced)
    })
    .await;
    waited.with_context(|| format!("{last:?}"))
}
