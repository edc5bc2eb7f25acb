//! Configuration changes under load with kernel forwarding. Existing connections continue unless the change targets
//! them, and new connections follow the new configuration.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_client::{MemberAction, WriteOptions};
use ballast_model::status::{Health, KernelDriver, ServedBy};
use ballast_model::{Draft, Mode, Protocol, VirtualServerSpec};
use ballast_test_support::{ExchangeOptions, Load, exchange, wait_for};
use ballast_tests_failover::LIMIT;
use ballast_tests_failover::packets::{
    GATEWAY, PacketWorld, expect_connections_survive, write_until_applied,
};
use serde_json::json;

/// Ports of the shop and of the UDP service.
const SHOP_PORT: u16 = 8_200;
const DATAGRAM_PORT: u16 = 8_201;

/// Number of persistent clients. Each of the three members gets at least one, except in one run in 10⁵.
const CLIENT_COUNT: u16 = 32;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_survive_changes_that_do_not_target_them() -> Result<()> {
    let mut world = PacketWorld::of_one_node(KernelDriver::Native).await?;
    world.declare_shop().await?;
    let shop = SocketAddr::from((world.world.address(GATEWAY), SHOP_PORT));
    modes(&world, shop).await.context("from mode to mode")?;
    let mut persistent = world.start_persistent_clients(Mode::Nat, shop, CLIENT_COUNT).await?;
    for action in [MemberAction::Drain { deadline_s: None }, MemberAction::Disable] {
        drain_or_disable(&world, shop, action, &mut persistent).await.context(action.as_str())?;
    }
    upgrade(&mut world, shop).await.context("an upgrade")?;
    failed_upgrade(&mut world).await.context("a failed upgrade")?;
    expect_connections_survive(&mut persistent, CLIENT_COUNT).await?;
    force_offline(&world, &mut persistent).await.context("forced offline")?;
    drop(persistent);
    member_down(&mut world, shop).await.context("a member that is down")
}

/// Alternates between `proxy` and `nat` twice, and opens more connections in each mode.
async fn modes(world: &PacketWorld, shop: SocketAddr) -> Result<()> {
    let (client, wait) = (world.world.cluster.client(), WriteOptions::new().wait_applied());
    let spec = world.shop(Mode::Proxy, GATEWAY, SHOP_PORT);
    client.put(&Draft::new("shop", spec), &wait).await?;
    let spec = world.server(Mode::Proxy, Protocol::Udp, (GATEWAY, DATAGRAM_PORT), "members")?;
    client.put(&Draft::new("datagrams", spec), &wait).await?;
    let host = world.client_of(Mode::Nat).clone();
    let changed = host.dir()?.join("changed");
    let datagrams = ExchangeOptions {
        until_file: Some(changed.clone()),
        limit_ms: 60_000,
        ..ExchangeOptions::udp((shop.ip(), DATAGRAM_PORT).into())
    };
    // The exchange fails if the client address that the member sees changes midway.
    let exchanging = tokio::spawn(async move { exchange(&host, &datagrams).await });
    let mut persistent = Vec::new();
    for mode in [Mode::Proxy, Mode::Nat, Mode::Proxy, Mode::Nat] {
        for name in ["shop", "datagrams"] {
            let patch = json!({ "spec": { "mode": mode.as_str() } });
            let write = async || {
                Ok(client.patch::<VirtualServerSpec>(name, &patch, &wait).await?.not_applied)
            };
            write_until_applied(&world.world.cluster, write).await.context(name)?;
        }
        let node = world.world.cluster.nodes[0].host().ip();
        let expected = if mode == Mode::Nat { world.world.client.ip() } else { node };
        let seen = world.client_ip_seen_by_shop(mode, shop).await?;
        ensure!(seen == expected, "in mode {} members see {seen}", mode.as_str());
        persistent.push(world.start_persistent_clients(mode, shop, CLIENT_COUNT / 4).await?);
        for load in &mut persistent {
            expect_connections_survive(load, CLIENT_COUNT / 4).await?;
        }
    }
    std::fs::write(changed, "")?;
    exchanging.await?.context("datagrams").map(drop)
}

/// A drained or disabled member gets no new connections, but keeps its existing ones.
async fn drain_or_disable(
    world: &PacketWorld,
    shop: SocketAddr,
    action: MemberAction,
    persistent: &mut Load,
) -> Result<()> {
    let (client, wait) = (world.world.cluster.client(), WriteOptions::new().wait_applied());
    client.member_action("shop", "shop-1", action, &wait).await?;
    let before = persistent.snapshot().await?;
    let after = expect_connections_survive(persistent, CLIENT_COUNT).await?;
    ensure!(after.of_origin("origin-1") > before.of_origin("origin-1"), "nobody stayed: {after}");
    expect_no_new_connections(world, shop, "origin-1").await?;
    client.member_action("shop", "shop-1", MemberAction::Enable, &wait).await?;
    let mut new = world.start_short_connections(Mode::Nat, shop).await?;
    let report = new.wait_for_requests(100).await?;
    ensure!(report.of_origin("origin-1") > 0, "enabled again, it gets nobody: {report}");
    Ok(())
}

/// Checks that the next 100 new connections succeed, and that none goes to `origin`.
async fn expect_no_new_connections(
    world: &PacketWorld,
    shop: SocketAddr,
    origin: &str,
) -> Result<()> {
    let mut new = world.start_short_connections(Mode::Nat, shop).await?;
    new.wait_for_requests(100).await?;
    let report = new.stop().await?;
    ensure!(report.failed_count() == 0 && report.of_origin(origin) == 0, "{report}");
    Ok(())
}

/// Upgrades the node twice. The new process takes over kernel forwarding, and no new connection fails meanwhile.
async fn upgrade(world: &mut PacketWorld, shop: SocketAddr) -> Result<()> {
    let mut new = world.start_short_connections(Mode::Nat, shop).await?;
    for _ in 0..2 {
        world.world.cluster.nodes[0].upgrade(LIMIT).await?;
        new.wait_for_requests(100).await?;
    }
    let report = new.stop().await?;
    ensure!(report.failed_count() == 0, "{report}");
    world.wait_until_served_by("shop", ServedBy::Kernel).await?;
    let seen = world.client_ip_seen_by_shop(Mode::Nat, shop).await?;
    ensure!(seen == world.world.client.ip(), "members see {seen}");
    Ok(())
}

/// An upgrade that fails on `node.toml` leaves the running process in control of kernel forwarding.
async fn failed_upgrade(world: &mut PacketWorld) -> Result<()> {
    let node = &mut world.world.cluster.nodes[0];
    let good = std::fs::read_to_string(node.config())?;
    std::fs::write(node.config(), "not TOML")?;
    node.sigusr2()?;
    wait_for("the upgrade to fail", LIMIT, async || node.log().contains("upgrade failed")).await?;
    std::fs::write(node.config(), good)?;
    world.wait_until_served_by("shop", ServedBy::Kernel).await.map(drop)
}

/// Forcing a member offline closes its connections, and their clients reconnect to other members.
async fn force_offline(world: &PacketWorld, persistent: &mut Load) -> Result<()> {
    let (client, wait) = (world.world.cluster.client(), WriteOptions::new().wait_applied());
    let before = persistent.snapshot().await?;
    client.member_action("shop", "shop-2", MemberAction::ForceOffline, &wait).await?;
    // Responses that were in flight may still come from that member.
    let moved = persistent.wait_for_requests(u64::from(CLIENT_COUNT) * 2).await?;
    let after = persistent.wait_for_requests(u64::from(CLIENT_COUNT) * 2).await?;
    ensure!(before.of_origin("origin-2") > 0, "nobody was there: {before}");
    ensure!(after.of_origin("origin-2") == moved.of_origin("origin-2"), "some stayed: {after}");
    ensure!(after.connections > before.connections, "nobody began anew: {after:?}");
    let cut = after.failed_count() + after.closed_between_requests;
    ensure!(cut <= u64::from(CLIENT_COUNT), "more than one request of each client died: {after}");
    client.member_action("shop", "shop-2", MemberAction::Enable, &wait).await?;
    Ok(())
}

/// New connections avoid a member while it is down.
async fn member_down(world: &mut PacketWorld, shop: SocketAddr) -> Result<()> {
    world.world.origins[2].kill()?;
    world.world.cluster.wait_for_health(&["shop-3"], Health::Down, LIMIT).await?;
    // The kernel's table is updated shortly after the status.
    let is_avoided = async || expect_no_new_connections(world, shop, "origin-3").await.is_ok();
    wait_for("new clients to avoid the member", LIMIT, is_avoided).await?;
    world.world.origins[2].resume().await?;
    world.world.cluster.wait_for_health(&["shop-3"], Health::Up, LIMIT).await?;
    let mut new = world.start_short_connections(Mode::Nat, shop).await?;
    let report = new.wait_for_requests(100).await?;
    ensure!(report.of_origin("origin-3") > 0, "up again, it gets nobody: {report}");
    Ok(())
}
