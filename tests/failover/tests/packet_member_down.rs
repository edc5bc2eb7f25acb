//! `on_member_down: reset` in the kernel modes.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_client::{ConnectionQuery, WriteOptions};
use ballast_model::packets::connections::ConnectionState;
use ballast_model::status::KernelDriver;
use ballast_model::{
    Draft, Mode, MonitorKind, MonitorSpec, NodeRole, OnMemberDown, PoolSpec, Protocol,
    TrafficGroupSpec, VirtualServerSpec,
};
use ballast_test_support::{Host, process, wait_for};
use ballast_tests_failover::packets::{DIRECT, DIRECT_PORTS, GATEWAY, PacketWorld};
use ballast_tests_failover::{LIMIT, VRID};
use tokio::task::JoinSet;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_clients_of_a_dead_member_are_reset() -> Result<()> {
    let world = PacketWorld::of_one_node(KernelDriver::Native).await?;
    let (cluster, wait) = (&world.world.cluster, WriteOptions::new().wait_applied());
    let mut monitor = MonitorSpec::new(MonitorKind::Tcp);
    (monitor.interval_ms, monitor.timeout_ms) = (500, 500);
    cluster.client().put(&Draft::new("alive", monitor), &wait).await?;
    // All clients go to the first origin while it is up.
    let mut pool = cluster.client().get::<PoolSpec>("members").await?.to_draft();
    (pool.spec.monitors, pool.spec.priority_min_members) = (vec!["alive".to_owned()], Some(1));
    pool.spec.on_member_down = OnMemberDown::Reset;
    pool.spec.members[..2].iter_mut().for_each(|member| member.priority = 1);
    cluster.client().put(&pool, &wait).await?;
    let first = ["origin-1-v4", "origin-1-v6"];

    let mut listeners = JoinSet::new();
    for (mode, last, port) in [(Mode::Nat, GATEWAY, 8_200), (Mode::Dr, DIRECT, DIRECT_PORTS[0])] {
        world
            .declare(mode.as_str(), world.server(mode, Protocol::Tcp, (last, port), "members")?)
            .await?;
        for ip in world.addresses(last)? {
            listeners.spawn(listen(world.client_of(mode).clone(), (ip, port).into()));
        }
    }
    cluster
        .wait_for_status("four flows in flight at the first origin", LIMIT, |status| {
            let members = status.nodes.iter().flat_map(|it| &it.status).flat_map(|it| &it.members);
            let members = members.filter(|it| first.contains(&it.member.as_str()));
            members.map(|it| it.in_flight).sum::<u64>() == 4
        })
        .await?;
    world.world.origins[0].host().unplug()?;
    listeners.join_all().await.into_iter().collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_member_is_reset_too_and_no_node_keeps_its_connections() -> Result<()> {
    let nodes = [("node-1", NodeRole::Traffic), ("node-2", NodeRole::Traffic)];
    let world =
        PacketWorld::start(&nodes, KernelDriver::Native, TrafficGroupSpec::new(VRID, [])).await?;
    let (cluster, wait) = (&world.world.cluster, WriteOptions::new().wait_applied());
    let mut monitor = MonitorSpec::new(MonitorKind::Tcp);
    (monitor.interval_ms, monitor.timeout_ms) = (500, 500);
    cluster.client().put(&Draft::new("alive", monitor), &wait).await?;
    let mut pool = cluster.client().get::<PoolSpec>("members-v4").await?.to_draft();
    (pool.spec.monitors, pool.spec.on_member_down) =
        (vec!["alive".to_owned()], OnMemberDown::Reset);
    pool.spec.members.truncate(1);
    cluster.client().put(&pool, &wait).await?;
    let mut listeners = JoinSet::new();
    for (mode, last, port) in [(Mode::Nat, GATEWAY, 8_200), (Mode::Dr, DIRECT, DIRECT_PORTS[0])] {
        let spec = world.server(mode, Protocol::Tcp, (last, port), "members-v4")?;
        let ip = spec.addresses[0];
        world.declare(mode.as_str(), VirtualServerSpec { addresses: vec![ip], ..spec }).await?;
        listeners.spawn(listen(world.client_of(mode).clone(), (ip, port).into()));
    }
    let member = world.world.origins[0].host();
    let clients = format!("dst {} or dst {}", world.world.client.ip(), world.world.observer.ip());
    let mut query = ConnectionQuery::default();
    (query.state, query.synced) = (Some(ConnectionState::Established), true);
    let expect = async |what: &str, socket_count: usize| {
        let mut last = String::new();
        let waited = wait_for(what, LIMIT, async || {
            let mut ss = member.command("ss");
            ss.args(["--tcp", "--numeric", "--no-header", "state", "established", &clients]);
            let sockets = process::run(ss, LIMIT).await;
            let sockets = sockets.map(|it| String::from_utf8_lossy(&it.stdout).into_owned());
            let listed = cluster.client().connections(&query).await;
            last = format!("the member has {sockets:?}, and the nodes list {listed:?}");
            sockets.is_ok_and(|it| it.lines().count() == socket_count)
                && listed.is_ok_and(|it| {
                    it.errors.is_empty() && it.matched_count == 2 * socket_count as u64
                })
        });
        waited.await.with_context(|| last)
    };
    expect("both nodes to know the connections", 2).await?;
    // The member lives on, and only fails its monitors.
    for node in &cluster.nodes {
        member
            .ip_command(&format!("rule add to {} ipproto tcp blackhole", node.host().ip()))
            .await?;
    }
    listeners.join_all().await.into_iter().collect::<Result<()>>()?;
    expect("the member and the nodes to drop them", 0).await
}

/// Connects, and only listens until the connection is reset.
async fn listen(host: Host, server: SocketAddr) -> Result<()> {
    let mut command = host.command("bash");
    command.env("LC_ALL", "C").arg("-c");
    command.arg(format!("exec cat </dev/tcp/{}/{}", server.ip(), server.port()));
    let output = process::try_run(command, LIMIT * 2)
        .await
        .with_context(|| format!("a client of {server}"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(said.contains("reset by peer"), "a client of {server}: {said}");
    Ok(())
}
