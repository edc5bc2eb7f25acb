//! An upgrade of the owner moves nothing: its addresses stay, no other node stirs, and clients see nothing.

use std::net::IpAddr;

use anyhow::{Result, ensure};
use ballast_client::{HaEventsQuery, WriteOptions};
use ballast_model::ha::HaTransition;
use ballast_model::{Draft, PoolSpec, TrafficGroupSpec};
use ballast_test_support::{Load, LoadOptions, Segment, probe, wait_for};
use ballast_tests_failover::{LIMIT, VRID, World};
use serde_json::json;

async fn transitions(world: &World, index: usize) -> Result<Vec<HaTransition>> {
    let query = HaEventsQuery::default();
    let timeline = world.cluster.client_of(index).ha_events(&query).await?;
    let name = world.cluster.nodes[index].name();
    Ok(timeline.items.into_iter().filter(|item| item.node == name).collect())
}

async fn addresses_stay_where_they_are(virtual_mac: bool) -> Result<()> {
    let mut world = World::start(1).await?;
    let vip = world.address(100);
    let group = TrafficGroupSpec { virtual_mac, ..TrafficGroupSpec::new(VRID, [vip.into()]) };
    world.put_group("floating", group).await?;
    for index in [0, 1] {
        world.wait_for_standby(index).await?;
    }
    let probe = world.probe(vip).await?;
    let owner = world.wait_for_one_holder(vip).await?;
    let before = transitions(&world, 1 - owner).await?.len();
    let since_us = probe::now_us();
    for _ in 0..2 {
        world.cluster.nodes[owner].upgrade(LIMIT).await?;
        ensure!(world.holders(vip)? == [owner], "{:?}", world.holders(vip)?);
        // Long enough for another node to take over, had it reason to.
        probe.wait_for_answers(100, LIMIT).await?;
    }
    let failed: Vec<_> = probe.attempts_since(since_us);
    let failed: Vec<_> = failed.into_iter().filter(|attempt| attempt.outcome.is_err()).collect();
    ensure!(failed.is_empty(), "{failed:?}");
    let after = transitions(&world, 1 - owner).await?;
    ensure!(after.len() == before, "the other node stirred: {after:?}");
    wait_for("the new process to tell that it goes on", LIMIT, async || {
        let told = transitions(&world, owner).await.unwrap_or_default();
        told.iter().any(|item| item.reason == "resumed")
    })
    .await?;
    // It is the owner in every respect: its end is noticed as any other's.
    world.cluster.nodes[owner].sigkill()?;
    world.wait_for_holder(vip, 1 - owner).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_of_the_owner_moves_no_address() -> Result<()> {
    addresses_stay_where_they_are(false).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_of_the_owner_keeps_its_virtual_macs() -> Result<()> {
    addresses_stay_where_they_are(true).await
}

/// The owner's reports alone keep the standby back, and none are exchanged for a moment during an upgrade.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrades_and_interval_changes_make_no_second_owner_while_adverts_are_blocked() -> Result<()>
{
    let mut world = World::start(1).await?;
    let vip = world.address(100);
    let group = TrafficGroupSpec::new(VRID, [vip.into()]);
    world.put_group("floating", group.clone()).await?;
    for index in [0, 1] {
        world.wait_for_standby(index).await?;
    }
    let probe = world.probe(vip).await?;
    let owner = world.wait_for_one_holder(vip).await?;
    let [one, two] = [0, 1].map(|index| world.cluster.nodes[index].host());
    world.lab.partition(Segment::Clients, &[one], &[two])?;
    wait_for("the other node to be kept back", LIMIT, async || {
        let told = transitions(&world, 1 - owner).await.unwrap_or_default();
        told.iter().any(|item| item.reason == "takeover_vetoed")
    })
    .await?;
    // Three intervals are less than an upgrade takes.
    world
        .put_group("floating", TrafficGroupSpec { advert_interval_ms: 100, ..group.clone() })
        .await?;
    for index in [owner, owner, owner, owner, 1 - owner] {
        world.cluster.nodes[index].upgrade(LIMIT).await?;
        // Two owners that do not hear each other stay two.
        probe.wait_for_answers(100, LIMIT).await?;
        ensure!(world.holders(vip)? == [owner], "{:?}", world.holders(vip)?);
    }
    world.wait_for_problem("takeover_waits", true).await?;
    world.put_group("floating", TrafficGroupSpec { advert_interval_ms: 1_000, ..group }).await?;
    probe.wait_for_answers(400, LIMIT).await?;
    ensure!(world.holders(vip)? == [owner], "{:?}", world.holders(vip)?);
    Ok(())
}

/// Each group takes the VRRP thread some time in the kernel, which must not add up to a silence.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_groups_are_created_upgraded_and_moved_without_a_false_takeover() -> Result<()> {
    let mut world = World::start(1).await?;
    let addresses: Vec<IpAddr> = (100..140).map(|last| world.address(last).into()).collect();
    let group = |(id, address): (u8, &IpAddr)| json!({ "name": format!("g{id}"), "spec": TrafficGroupSpec::new(id, [*address]) });
    let groups: Vec<_> = (1..).zip(&addresses).map(group).collect();
    world.cluster.apply(&json!({ "traffic_groups": groups })).await?;
    for index in [0, 1] {
        world.wait_until_fit(index).await?;
    }
    for address in &addresses {
        world.wait_for_one_holder(*address).await?;
    }
    let probe = world.probe(world.address(100)).await?;
    world.cluster.nodes[0].upgrade(LIMIT).await?;
    world.wait_until_fit(0).await?;
    world.wait_for_heartbeats(0).await?;
    let report = world.cluster.client().standby(world.cluster.nodes[0].name()).await?;
    ensure!(report.moves.iter().all(|one| one.error.is_none()), "{report:?}");
    for address in &addresses {
        world.wait_for_holder(*address, 1).await?;
    }
    probe.wait_for_answers(200, LIMIT).await?;
    for index in [0, 1] {
        let told = transitions(&world, index).await?;
        let is_false = |item: &&HaTransition| ["silence", "late_tick"].contains(&&*item.reason);
        ensure!(!told.iter().any(|item| is_false(&item)), "{:?}", told.iter().find(is_false));
    }
    Ok(())
}

/// Waits until node `index` has that many connections in flight to the pool `echo`.
async fn wait_for_in_flight(world: &World, index: usize, count: u64) -> Result<()> {
    let name = world.cluster.nodes[index].name();
    wait_for(&format!("{count} connections in flight through {name}"), 2 * LIMIT, async || {
        let Ok(status) = world.cluster.client_of(index).status().await else { return false };
        let node = status.nodes.iter().filter(|it| it.name == name).flat_map(|it| &it.status);
        node.flat_map(|it| &it.members).any(|it| it.pool == "echo" && it.in_flight == count)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_former_owner_closes_its_connections_in_every_process() -> Result<()> {
    let mut world = World::start(1).await?;
    let (vip, origin) = (world.address(100), world.origins[0].tcp());
    let pool = json!({"members": [{"address": origin.ip(), "port": origin.port()}]});
    let server =
        json!({"protocol": "tcp", "addresses": ["0.0.0.0"], "ports": [7000], "pool": "echo"});
    let declaration = json!({
        "pools": [{"name": "echo", "spec": pool}], "virtual_servers": [{"name": "echo", "spec": server}],
    });
    world.cluster.apply(&declaration).await?;
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let first = world.wait_for_settled_owner(vip).await?;
    let second = 1 - first;
    let url = format!("tcp://{vip}:7000/");
    let options = LoadOptions { connections: 2, rate: Some(20.0), ..LoadOptions::new(url) };
    let _in_old_process = Load::start(&world.client, &options).await?;
    wait_for_in_flight(&world, first, 2).await?;
    world.cluster.nodes[first].upgrade(LIMIT).await?;
    let _in_new_process = Load::start(&world.observer, &options).await?;
    wait_for_in_flight(&world, first, 4).await?;

    let to = world.cluster.nodes[second].name();
    let report = world.cluster.client_of(first).fail_over("floating", Some(to)).await?;
    ensure!(report.moves[0].error.is_none(), "{report:?}");
    wait_for_in_flight(&world, first, 0).await?;
    let node = &mut world.cluster.nodes[first];
    wait_for("the old process to end", LIMIT, async || node.has_one_process()).await?;

    // An unplanned move.
    wait_for_in_flight(&world, second, 4).await?;
    world.cluster.nodes[second].sigstop()?;
    wait_for_in_flight(&world, first, 4).await?;
    world.cluster.nodes[second].sigcont()?;
    wait_for_in_flight(&world, second, 0).await?;
    wait_for_in_flight(&world, first, 4).await
}

/// The new process sees the configuration change while it takes over.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrades_during_writes_move_no_address_and_report_no_outage() -> Result<()> {
    let mut world = World::start(1).await?;
    let vip = world.address(100);
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    let before = transitions(&world, 1 - owner).await?.len();
    let peer = world.cluster.client_of(1 - owner).clone();
    let writing = async {
        for number in 0..u64::MAX {
            let mut draft = Draft::new("spare", PoolSpec::default());
            draft.description = number.to_string();
            // It may fail while a leader is elected.
            let _written = peer.put(&draft, &WriteOptions::new()).await;
        }
    };
    let mut outages = Vec::new();
    let watching = async {
        loop {
            let problems = peer.status().await.map(|status| status.problems).unwrap_or_default();
            outages.extend(problems.into_iter().filter(|it| it.contains("is starting")));
        }
    };
    let upgrading = async {
        for _ in 0..3 {
            world.cluster.nodes[owner].upgrade(LIMIT).await?;
            world.wait_until_fit(owner).await?;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        upgraded = upgrading => upgraded?,
        _ = async { tokio::join!(writing, watching) } => {}
    }
    ensure!(outages.is_empty(), "{outages:?}");
    let after = transitions(&world, 1 - owner).await?;
    ensure!(after.len() == before, "the other node stirred: {after:?}");
    Ok(())
}
