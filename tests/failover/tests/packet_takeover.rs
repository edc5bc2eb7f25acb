//! Connections that the kernel forwards outlive the node that owns their address, and its return.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_model::packets::PacketQuestion;
use ballast_model::status::{FlowPeerStatus, KernelDriver};
use ballast_model::{
    Failback, Mode, NodeRole, PacketSettings, TrafficGroupSpec, VirtualServerSpec,
};
use ballast_test_support::{Decapsulator, Load, Process, process, wait_for};
use ballast_tests_failover::packets::{DIRECT, FREE, GATEWAY, PacketWorld, SOURCE, go_on};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT, VRID};

const NODES: [(&str, NodeRole); 3] =
    [("node-1", NodeRole::Traffic), ("node-2", NodeRole::Traffic), ("witness", NodeRole::Witness)];

const NAT_PORT: u16 = 8_300;
/// Where the address of the tunnel's virtual server ends.
const TUNNELLED: u8 = FREE;

/// Clients of each way to the members.
const CLIENT_COUNT: u16 = 40;

/// Ports of the client that waits for its answer, below those of the others, and how long the member holds it back.
const WAITING_PORTS: [u16; 2] = [20_000, 20_001];
const WAITING_MS: u32 = 3_000;

/// How the owner is lost.
#[derive(Clone, Copy, Debug)]
enum Loss {
    /// Its process is killed: the kernel still forwards what comes there.
    Process,
    /// The machine is gone.
    Power,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_outlive_the_owner_of_their_address_and_its_return() -> Result<()> {
    let group = TrafficGroupSpec {
        nodes: vec!["node-1".to_owned(), "node-2".to_owned()],
        failback: Failback { enabled: true, delay_s: 0 },
        ..TrafficGroupSpec::new(VRID, [])
    };
    let mut world = PacketWorld::start(&NODES, KernelDriver::Native, group).await?;
    let vip = world.world.address(GATEWAY);
    world.world.wait_for_holder(vip, 0).await?;
    world.declare_shop().await?;
    let mut tunnel_ends = Vec::new();
    for origin in &world.world.origins {
        let gue_port = PacketSettings::DEFAULT.gue_port;
        tunnel_ends.push(Decapsulator::start(origin.host(), gue_port).await?);
        let address = format!("{}/32", world.world.address(TUNNELLED));
        origin.host().ip_command(&format!("address add {address} dev lo")).await?;
    }
    let mut loads = Vec::new();
    for (name, mode, spec) in servers(&world)? {
        let shop = SocketAddr::new(spec.addresses[0], spec.ports[0]);
        world.declare(name, spec).await?;
        loads.push((name, world.stay(mode, shop, CLIENT_COUNT).await?));
    }
    expect_equal_tables(&world).await?;
    for (loss, port) in [Loss::Process, Loss::Power].into_iter().zip(WAITING_PORTS) {
        all_go_on(&mut loads).await.context("before")?;
        world.world.wait_for_standby(1).await?;
        let mut waiting = wait_silently(&world, port).await?;
        wait_until_told(&world).await?;
        match loss {
            Loss::Process => world.world.cluster.nodes[0].sigkill()?,
            Loss::Power => world.world.cluster.nodes[0].power_off()?,
        }
        world.world.wait_for_holder(vip, 1).await?;
        all_go_on(&mut loads).await.with_context(|| format!("{loss:?}: at the other node"))?;
        let is_answered = waiting.wait(RETURN_LIMIT).await.is_ok_and(|status| status.success());
        ensure!(is_answered, "{loss:?}: the client that waits got no answer");
        world.world.cluster.nodes[0].host().plug_in()?;
        world.world.bring_back(0).await?;
        // It takes its group back, as it is the preferred one.
        world.world.wait_for_holder(vip, 0).await?;
        all_go_on(&mut loads).await.with_context(|| format!("{loss:?}: back at the first node"))?;
    }
    Ok(())
}

/// The ways to the shop: members see clients, or an address of the group, or answer clients directly.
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

/// A client that has asked and says no more, as in a download or a long poll. The other node has never talked to it.
async fn wait_silently(world: &PacketWorld, port: u16) -> Result<Process> {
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
    // It may be younger than a sync interval, and then nothing of it waits to be told yet. The question must not
    // change where its answers go.
    let (virtual_server, source) = ("nat".to_owned(), client.ip().into());
    let question =
        PacketQuestion { virtual_server, source, source_port: port, address: None, port: None };
    wait_for("the other node to know of it", LIMIT, async || {
        let report = world.world.cluster.client_of(1).explain_packet(&question).await;
        report.is_ok_and(|report| report.verdict.is_known_flow)
    })
    .await?;
    let other = world.world.cluster.nodes[1].host();
    other.ip_command(&format!("neighbour flush to {}", client.ip())).await?;
    Ok(waiting)
}

async fn all_go_on(loads: &mut [(&'static str, Load)]) -> Result<()> {
    for (name, load) in loads {
        go_on(load, CLIENT_COUNT).await.context(*name)?;
    }
    Ok(())
}

/// Without being told of each other's connections, both nodes would choose the same members.
async fn expect_equal_tables(world: &PacketWorld) -> Result<()> {
    let mut tables = [world.kernel_status(0).await?.tables, world.kernel_status(1).await?.tables];
    tables.iter_mut().for_each(|tables| tables.sort_by(|a, b| a.pool.cmp(&b.pool)));
    ensure!(!tables[0].is_empty() && tables[0] == tables[1], "{tables:?}");
    Ok(())
}

/// Waits until the traffic nodes have told each other of every connection: one sync interval at most.
async fn wait_until_told(world: &PacketWorld) -> Result<()> {
    let mut last = Vec::new();
    let waited = wait_for("both nodes to know every connection", LIMIT, async || {
        last.clear();
        for node in [0, 1] {
            let peers = world.kernel_status(node).await.map(|status| status.flow_peers);
            last.extend(peers.unwrap_or_default());
        }
        let is_told = |peer: &FlowPeerStatus| peer.in_step && peer.pending_count == 0;
        last.len() == 2 && last.iter().all(is_told)
    })
    .await;
    waited.with_context(|| format!("{last:?}"))
}
