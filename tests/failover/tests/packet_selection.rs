//! Source persistence, least connections and learned weights in the kernel modes, through changes, an upgrade and a failover.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;

use anyhow::{Context, Result, ensure};
use ballast_client::{ConnectionQuery, MemberAction, WriteOptions};
use ballast_model::packets::PacketQuestion;
use ballast_model::status::KernelDriver;
use ballast_model::{
    Algorithm, Draft, MemberSpec, Mode, NodeRole, PacketSettings, Persistence,
    PersistenceTableSettings, PoolSpec, TrafficGroupSpec, VirtualServerSpec,
};
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{Load, Process, process, programs, wait_for};
use ballast_tests_failover::packets::{
    DIRECT, GATEWAY, PacketWorld, SOURCE, expect_connections_survive,
};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT, VRID};
use serde_json::json;

const NODES: [(&str, NodeRole); 3] =
    [("node-1", NodeRole::Traffic), ("node-2", NodeRole::Traffic), ("witness", NodeRole::Witness)];
const MODES: [Mode; 2] = [Mode::Nat, Mode::Dr];
/// Where the addresses of persistent clients end.
const CLIENTS: Range<u8> = 130..160;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_keep_their_member_through_drains_new_members_an_upgrade_and_a_failover()
-> Result<()> {
    let mut world = pair(true).await?;
    add_clients(&world).await?;
    put_pool(&world, "sticky", pool(&world, &[1, 1])).await?;
    for mode in MODES {
        world.declare(mode.as_str(), persistent(&world, mode, 1_800)?).await?;
    }
    let before = all_members(&world).await?;
    ensure!(before.iter().collect::<BTreeSet<_>>().len() == 2, "{before:?}");
    let expect_same = async |world: &PacketWorld, when: &str| {
        let now = all_members(world).await.context(when.to_owned())?;
        ensure!(now == before, "{when}: {now:?}, before: {before:?}");
        Ok(())
    };
    act(&world, "sticky", "m1", MemberAction::Disable).await?;
    expect_same(&world, "disabled").await?;
    act(&world, "sticky", "m1", MemberAction::Drain { deadline_s: Some(600) }).await?;
    expect_same(&world, "draining").await?;
    put_pool(&world, "sticky", pool(&world, &[1, 1, 8])).await?;
    expect_same(&world, "with a new member").await?;
    world.world.cluster.nodes[0].upgrade(RETURN_LIMIT).await?;
    expect_same(&world, "upgraded").await?;
    world.world.wait_for_standby(1).await?;
    wait_for("the standby to know all clients", RETURN_LIMIT, async || {
        table(&world, 1).await.is_ok_and(|(entry_count, _)| entry_count == before.len() as u64)
    })
    .await?;
    ensure!(has_entry(&world, 1, world.world.address(CLIENTS.start)).await?);
    world.world.cluster.nodes[0].power_off()?;
    world.world.wait_for_holder(world.world.address(GATEWAY), 1).await?;
    expect_same(&world, "after a failover").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_expire_or_are_evicted_unless_a_connection_is_open() -> Result<()> {
    let world = PacketWorld::of_one_node(KernelDriver::Native).await?;
    add_clients(&world).await?;
    let settings = PersistenceTableSettings { entry_max_count: 10, ..Default::default() };
    let small = PoolSpec { persistence_table: Some(settings), ..pool(&world, &[1, 1]) };
    put_pool(&world, "sticky", small.clone()).await?;
    world.declare("nat", persistent(&world, Mode::Nat, 1_800)?).await?;
    let mut open = world.start_persistent_clients(Mode::Nat, target(&world, Mode::Nat), 1).await?;
    expect_connections_survive(&mut open, 1).await?;
    let staying = world.client_of(Mode::Nat).ip();
    members(&world, Mode::Nat).await?;
    let evicted = CLIENTS.len() as u64 + 1 - 10;
    wait_for_table(&world, (10, evicted)).await?;
    ensure!(has_entry(&world, 0, staying).await?, "the oldest entry has an open connection");
    world.declare("nat", persistent(&world, Mode::Nat, 1)?).await?;
    wait_for_table(&world, (1, evicted)).await?;
    ensure!(has_entry(&world, 0, staying).await?);
    let settings =
        PersistenceTableSettings { entry_max_count: 10, forgotten_until_ms: Some(1), group: None };
    put_pool(&world, "sticky", PoolSpec { persistence_table: Some(settings), ..small }).await?;
    ensure!(!has_entry(&world, 0, staying).await?, "the pool has forgotten its clients");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn least_connections_counts_the_connections_from_before_a_failover() -> Result<()> {
    const BURST_COUNT: u16 = 30;
    let mut world = pair(false).await?;
    let least = |spec| PoolSpec { algorithm: Algorithm::LeastConnections, ..spec };
    let mut loads: Vec<Load> = Vec::new();
    for mode in MODES {
        let name = mode.as_str();
        put_pool(&world, name, least(pool(&world, &[1, 2]))).await?;
        world
            .declare(name, VirtualServerSpec { pool: name.to_owned(), ..server(&world, mode) })
            .await?;
        loads.push(world.start_persistent_clients(mode, target(&world, mode), BURST_COUNT).await?);
        expect_connections(&world, mode, [10, 20, 0]).await?;
        put_pool(&world, name, least(pool(&world, &[1, 2, 3]))).await?;
    }
    wait_for("the standby to know all connections", RETURN_LIMIT, async || {
        let mut query = ConnectionQuery::default();
        (query.node, query.synced) = (Some("node-2".to_owned()), true);
        let copies = world.world.cluster.client().connections(&query).await;
        copies.is_ok_and(|it| it.matched_count == u64::from(BURST_COUNT) * MODES.len() as u64)
    })
    .await?;
    world.world.wait_for_standby(1).await?;
    world.world.cluster.nodes[0].power_off()?;
    world.world.wait_for_holder(world.world.address(GATEWAY), 1).await?;
    for load in &mut loads {
        expect_connections_survive(load, BURST_COUNT).await?;
    }
    // Copies are listed as soon as they are synced, but counted only by the next round of ageing.
    wait_for("the new owner to count all connections", LIMIT, async || {
        let servers = world.kernel_status(1).await.unwrap_or_default().virtual_servers;
        servers.iter().filter(|it| it.open_flows == u64::from(BURST_COUNT)).count() == MODES.len()
    })
    .await?;
    for mode in MODES {
        loads.push(world.start_persistent_clients(mode, target(&world, mode), BURST_COUNT).await?);
        expect_connections(&world, mode, [10, 20, 30]).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_slow_health_checks_gets_fewer_new_connections() -> Result<()> {
    let world = PacketWorld::of_one_node(KernelDriver::Native).await?;
    let (mut spec, mut origins) = (pool(&world, &[1, 1, 1]), Vec::new());
    for ((origin, member), service_ms) in
        world.world.origins.iter().zip(&mut spec.members).zip([400, 40, 40])
    {
        let (host, mut command) =
            (origin.host(), origin.host().command(programs::find("ballast-queueing")?));
        member.port = host.free_port()?;
        command.args([
            "origin",
            &member.socket_address().to_string(),
            "--workers=64",
            "--variation=0",
        ]);
        command.arg(format!("--service-ms={service_ms}"));
        origins.push(
            Process::start_ready("origin", command, &host.dir()?.join("queueing.log")).await?,
        );
    }
    (spec.algorithm, spec.monitors) = (Algorithm::Adaptive, vec!["page".to_owned()]);
    let monitor = json!({ "type": "http", "interval_ms": 1_000, "timeout_ms": 1_000, "rise": 1, "http": { "path": "/health" } });
    let declaration = json!({ "monitors": [{ "name": "page", "spec": monitor }], "pools": [{ "name": "learning", "spec": spec }] });
    world.world.cluster.apply(&declaration).await?;
    world
        .declare(
            "nat",
            VirtualServerSpec { pool: "learning".to_owned(), ..server(&world, Mode::Nat) },
        )
        .await?;
    wait_for("the weight to be learned", 2 * RETURN_LIMIT, async || {
        let nodes = world.world.cluster.status().await.map(|it| it.nodes).unwrap_or_default();
        let mut pools =
            nodes.into_iter().filter_map(|it| it.status).flat_map(|it| it.adaptive_pools);
        pools.any(|it| {
            it.from_health_checks && it.members[0].share.is_some_and(|share| share < 0.35)
        })
    })
    .await?;
    let _load = world.start_short_connections(Mode::Nat, target(&world, Mode::Nat)).await?;
    let flows = wait_for_some("300 connections", LIMIT, async || {
        let flows: Vec<u64> =
            world.server_status(0, "nat").await.ok()?.members.iter().map(|it| it.flows).collect();
        (flows.iter().sum::<u64>() >= 300).then_some(flows)
    })
    .await?;
    ensure!(flows[0] > 0 && 2 * flows[0] < flows[1].min(flows[2]), "{flows:?}");
    Ok(())
}

async fn pair(virtual_mac: bool) -> Result<PacketWorld> {
    let nodes = vec!["node-1".to_owned(), "node-2".to_owned()];
    let group = TrafficGroupSpec { nodes, virtual_mac, ..TrafficGroupSpec::new(VRID, []) };
    let world = PacketWorld::start(&NODES, KernelDriver::Native, group).await?;
    world.world.wait_for_holder(world.world.address(GATEWAY), 0).await?;
    Ok(world)
}

/// The first origins as the members `m1` and so on, with these weights.
fn pool(world: &PacketWorld, weights: &[u16]) -> PoolSpec {
    let members =
        world.world.origins.iter().zip(weights).zip(1..).map(|((origin, weight), number)| {
            MemberSpec {
                name: Some(format!("m{number}")),
                weight: *weight,
                ..MemberSpec::new(origin.http())
            }
        });
    PoolSpec { members: members.collect(), ..PoolSpec::default() }
}

async fn put_pool(world: &PacketWorld, name: &str, spec: PoolSpec) -> Result<()> {
    world
        .world
        .cluster
        .client()
        .put(&Draft::new(name, spec), &WriteOptions::new().wait_applied())
        .await?;
    Ok(())
}

async fn act(world: &PacketWorld, pool: &str, member: &str, action: MemberAction) -> Result<()> {
    let options = WriteOptions::new().wait_applied();
    world.world.cluster.client().member_action(pool, member, action, &options).await?;
    Ok(())
}

fn target(world: &PacketWorld, mode: Mode) -> SocketAddr {
    let spec = server(world, mode);
    SocketAddr::new(spec.addresses[0], spec.ports[0])
}

fn server(world: &PacketWorld, mode: Mode) -> VirtualServerSpec {
    let last = if mode == Mode::Nat { GATEWAY } else { DIRECT };
    world.shop(mode, last, world.world.origins[0].http().port())
}

fn persistent(world: &PacketWorld, mode: Mode, idle_timeout_s: u32) -> Result<VirtualServerSpec> {
    let persistence =
        Persistence::Source { ipv4_prefix_bits: 32, ipv6_prefix_bits: 64, idle_timeout_s };
    let source_addresses = vec![world.addresses(SOURCE)?[0]];
    let packets = (mode == Mode::Nat)
        .then(|| PacketSettings { source_addresses, ..PacketSettings::default() });
    Ok(VirtualServerSpec { persistence, packets, pool: "sticky".to_owned(), ..server(world, mode) })
}

async fn add_clients(world: &PacketWorld) -> Result<()> {
    let device = ballast_test_support::Segment::Clients.interface();
    for address in CLIENTS.map(|last| world.world.address(last)) {
        world.world.observer.ip_command(&format!("address add {address}/24 dev {device}")).await?;
    }
    Ok(())
}

/// Who serves a new connection of each client.
async fn members(world: &PacketWorld, mode: Mode) -> Result<Vec<String>> {
    let mut curl = world.world.observer.command("curl");
    for last in CLIENTS {
        curl.args((last != CLIENTS.start).then_some("--next"));
        curl.args([
            "--silent",
            "--show-error",
            "--fail",
            "--header",
            "Connection: close",
            "--interface",
        ]);
        curl.args([
            world.world.address(last).to_string(),
            format!("http://{}/", target(world, mode)),
        ]);
    }
    let output = process::run(curl, RETURN_LIMIT).await?;
    let names: Vec<_> =
        String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect();
    ensure!(names.len() == CLIENTS.len(), "{names:?}");
    Ok(names)
}

async fn all_members(world: &PacketWorld) -> Result<Vec<String>> {
    Ok([members(world, Mode::Nat).await?, members(world, Mode::Dr).await?].concat())
}

/// The entries of a node's persistence table, and how many it has evicted.
async fn table(world: &PacketWorld, node: usize) -> Result<(u64, u64)> {
    let tables = world.world.cluster.client_of(node).node_status().await?.persistence_tables;
    let table = tables.iter().find(|table| table.pool == "sticky").context("no table")?;
    Ok((table.entry_count, table.evicted_total))
}

async fn wait_for_table(world: &PacketWorld, wanted: (u64, u64)) -> Result<()> {
    let mut last = None;
    let waited = wait_for("entries to be removed", RETURN_LIMIT, async || {
        last = table(world, 0).await.ok();
        last == Some(wanted)
    });
    waited.await.with_context(|| format!("wanted {wanted:?}, found {last:?}"))
}

/// What `explain` says about a new connection of a client.
async fn has_entry(world: &PacketWorld, node: usize, client: Ipv4Addr) -> Result<bool> {
    let (virtual_server, source) = ("nat".to_owned(), client.into());
    let question = PacketQuestion {
        virtual_server,
        source,
        source_port: 1_025,
        address: None,
        port: None,
        server_name: None,
    };
    let report = world.world.cluster.client_of(node).explain_packet(&question).await?;
    ensure!(report.verdict.is_persistent == report.why.contains("persistence"), "{report:?}");
    Ok(report.verdict.is_persistent)
}

/// Waits until the members have so many connections in all, and compares them one by one.
async fn expect_connections(world: &PacketWorld, mode: Mode, wanted: [usize; 3]) -> Result<()> {
    let client = world.client_of(mode).ip().to_string();
    let mut found = Vec::new();
    let waited = wait_for("clients to connect", LIMIT, async || {
        found.clear();
        for origin in &world.world.origins {
            let mut ss = origin.host().command("ss");
            ss.args(["--tcp", "--numeric", "--no-header", "state", "established", "dst", &client]);
            let output = process::run(ss, LIMIT).await;
            found.push(output.map_or(0, |it| String::from_utf8_lossy(&it.stdout).lines().count()));
        }
        found.iter().sum::<usize>() == wanted.iter().sum::<usize>()
    })
    .await;
    ensure!(waited.is_ok() && found == wanted, "{mode:?}: wanted {wanted:?}, found {found:?}");
    Ok(())
}
