//! Whatever the owner of an address dies of, the other node answers, and when the first one returns the
//! address stays where it is.

use anyhow::{Result, ensure};
use ballast_client::{HaEventsQuery, WriteOptions};
use ballast_model::{Draft, TrafficGroupSpec};
use ballast_test_support::{ArpWatch, Segment, probe, wait_for};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT, VRID, World, fetch};

/// A gap that no design promise allows, with room for a busy machine: the benchmark holds the real bars.
const GAP_MAX_MS: f64 = 5_000.0;

async fn world_with_a_group() -> Result<World> {
    let world = World::start(1).await?;
    let addresses = [world.address(100).into()];
    world.put_group("floating", TrafficGroupSpec::new(VRID, addresses)).await?;
    world.wait_for_standby(0).await?;
    world.wait_for_standby(1).await?;
    Ok(world)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_owner_is_replaced_and_does_not_take_its_address_back() -> Result<()> {
    let mut world = world_with_a_group().await?;
    let vip = world.address(100);
    let probe = world.probe(vip).await?;
    let owner = world.wait_for_one_holder(vip).await?;
    ensure!(world.answering(&probe)? == owner);
    let since_us = probe::now_us();
    world.cluster.nodes[owner].sigkill()?;
    let other = 1 - owner;
    wait_for("the other to answer", LIMIT, async || {
        world.answering(&probe).is_ok_and(|index| index == other)
    })
    .await?;
    // The kernel itself drops what a dead process leaves behind.
    world.wait_for_holder(vip, other).await?;
    let gap_ms = probe.longest_gap_ms(since_us);
    ensure!(gap_ms < GAP_MAX_MS, "{gap_ms} ms");
    world.bring_back(owner).await?;
    let back_us = probe::now_us();
    probe.wait_for_answers(200, LIMIT).await?;
    ensure!(world.holders(vip)? == [other], "{:?}", world.holders(vip)?);
    ensure!(probe.attempts_since(back_us).iter().all(|attempt| attempt.outcome.is_ok()));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frozen_owner_is_replaced_and_lets_go_when_it_goes_on() -> Result<()> {
    let world = world_with_a_group().await?;
    let vip = world.address(100);
    let probe = world.probe(vip).await?;
    let watch = ArpWatch::start(&world.observer, vip)?;
    let owner = world.wait_for_one_holder(vip).await?;
    world.cluster.nodes[owner].sigstop()?;
    let other = 1 - owner;
    wait_for("the other to answer", LIMIT, async || {
        world.answering(&probe).is_ok_and(|index| index == other)
    })
    .await?;
    world.wait_for_holder(vip, other).await?;
    world.cluster.nodes[owner].sigcont()?;
    let since_us = probe::now_us();
    world.wait_for_standby(owner).await?;
    probe.wait_for_answers(100, LIMIT).await?;
    ensure!(world.holders(vip)? == [other]);
    let (rivals, _) = watch.rivalry_since(since_us);
    ensure!(rivals == 0, "{rivals} questions were answered by both");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_owner_and_a_pulled_plug_hand_over_and_ipv6_moves_along() -> Result<()> {
    let mut world = World::start(1).await?;
    let (vip, vip6) = (world.address(100), world.address6(100)?);
    let group = TrafficGroupSpec::new(VRID, [vip.into(), vip6]);
    world.put_group("floating", group).await?;
    let probe = world.probe(vip).await?;
    let owner = world.wait_for_one_holder(vip).await?;
    world.wait_for_holder(vip6, owner).await?;
    let since_us = probe::now_us();
    world.cluster.nodes[owner].sigterm(LIMIT).await?;
    world.wait_for_holder(vip, 1 - owner).await?;
    world.wait_for_holder(vip6, 1 - owner).await?;
    probe.wait_for_answers(20, LIMIT).await?;
    ensure!(probe.longest_gap_ms(since_us) < GAP_MAX_MS);
    world.bring_back(owner).await?;
    world.wait_until_fit(owner).await?;

    let owner = 1 - owner;
    world.cluster.nodes[owner].host().link_down(Segment::Clients)?;
    let other = 1 - owner;
    wait_for("the other to answer", LIMIT, async || {
        world.answering(&probe).is_ok_and(|index| index == other)
    })
    .await?;
    world.wait_for_holder(vip6, other).await?;
    world.cluster.nodes[owner].host().link_up(Segment::Clients)?;
    world.wait_for_standby(owner).await?;
    probe.wait_for_answers(100, LIMIT).await?;
    world.expect_sole_holder(&[vip.into(), vip6], other).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_silent_network_makes_no_second_owner_where_the_other_path_knows_better() -> Result<()>
{
    let world = world_with_a_group().await?;
    let vip = world.address(100);
    let probe = world.probe(vip).await?;
    let watch = ArpWatch::start(&world.observer, vip)?;
    let owner = world.wait_for_one_holder(vip).await?;
    let [one, two] = [0, 1].map(|index| world.cluster.nodes[index].host());
    let since_us = probe::now_us();
    world.lab.partition(Segment::Clients, &[one], &[two])?;
    // Two seconds: ten intervals of silence.
    probe.wait_for_answers(400, LIMIT).await?;
    ensure!(world.holders(vip)? == [owner], "{:?}", world.holders(vip)?);
    ensure!(watch.rivalry_since(since_us).0 == 0);
    // And it is told, by the problems and by the timeline.
    let client = world.cluster.client_of(1 - owner);
    wait_for("the veto to be told", LIMIT, async || {
        let is_told =
            |problem: &String| problem.contains("no VRRP advertisements arrive from node");
        client.ha().await.is_ok_and(|overview| overview.problems.iter().any(is_told))
    })
    .await?;
    let timeline = client.ha_events(&HaEventsQuery::default()).await?;
    ensure!(timeline.items.iter().any(|item| item.reason == "takeover_vetoed"), "{timeline:?}");
    // Moved by hand, it has one owner again, though the old one can't hear the new one.
    let to = world.cluster.nodes[1 - owner].name();
    let client = world.cluster.client_of(owner);
    let report = client.fail_over("floating", Some(to)).await?;
    ensure!(report.moves[0].error.is_none(), "{report:?}");
    ensure!(world.holders(vip)? == [1 - owner], "{:?}", world.holders(vip)?);
    probe.wait_for_answers(400, LIMIT).await?;
    ensure!(world.holders(vip)? == [1 - owner], "{:?}", world.holders(vip)?);
    // Without the second path both become active; healed, one remains.
    world.lab.partition(Segment::Cluster, &[one], &[two])?;
    wait_for("both to hold it", LIMIT, async || world.holders(vip).is_ok_and(|all| all.len() == 2))
        .await?;
    let healed_us = probe::now_us();
    world.lab.heal()?;
    world.wait_for_one_holder(vip).await?;
    probe.wait_for_answers(100, RETURN_LIMIT).await?;
    // Clients of the one that let go must hear of the other (as keepalived's do not, its issue 166).
    let gap_ms = probe.longest_gap_ms(healed_us);
    ensure!(gap_ms < GAP_MAX_MS, "{gap_ms} ms");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_quorum_costs_neither_address_nor_request() -> Result<()> {
    let mut world = world_with_a_group().await?;
    let vip = world.address(100);
    let probe = world.probe(vip).await?;
    let owner = world.wait_for_one_holder(vip).await?;
    let since_us = probe::now_us();
    for index in [2, 1 - owner] {
        world.cluster.nodes[index].sigkill()?;
    }
    let client = world.cluster.client_of(owner).clone();
    wait_for("the quorum to be missed", LIMIT, async || {
        client.status().await.is_ok_and(|status| !status.writable)
    })
    .await?;
    probe.wait_for_answers(400, LIMIT).await?;
    let failed = probe.attempts_since(since_us).into_iter().find(|a| a.outcome.is_err());
    ensure!(failed.is_none(), "{failed:?}");
    ensure!(world.holders(vip)? == [owner]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_nodes_that_start_at_once_agree_on_one_owner() -> Result<()> {
    let mut world = world_with_a_group().await?;
    let vip = world.address(100);
    let probe = world.probe(vip).await?;
    world.cluster.sigkill_all()?;
    world.cluster.start_all().await?;
    world.wait_until_fit(0).await?;
    world.wait_until_fit(1).await?;
    let owner = world.wait_for_one_holder(vip).await?;
    probe.wait_for_answers(200, LIMIT).await?;
    world.expect_sole_holder(&[vip.into()], owner).await?;
    fetch(&world.client, vip.into()).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_that_comes_while_both_nodes_start_is_carried_out_by_one_owner() -> Result<()> {
    let mut world = world_with_a_group().await?;
    let (vip, added) = (world.address(100), world.address(101));
    let probe = world.probe(vip).await?;
    world.cluster.sigkill_all()?;
    for node in &mut world.cluster.nodes {
        node.start()?;
    }
    // As soon as anybody takes it: the nodes are about to decide who owns the group.
    let group = Draft::new("floating", TrafficGroupSpec::new(VRID, [vip.into(), added.into()]));
    let wait = WriteOptions::new();
    wait_for("the change to be taken", RETURN_LIMIT, async || {
        world.cluster.client().put(&group, &wait).await.is_ok()
    })
    .await?;
    for node in &mut world.cluster.nodes {
        node.wait_ready(RETURN_LIMIT).await?;
    }
    // An owner that takes long to catch up rightly loses the group to the other node.
    world.wait_until_fit(0).await?;
    world.wait_until_fit(1).await?;
    let owner = world.wait_for_one_holder(added).await?;
    world.wait_for_holder(vip, owner).await?;
    probe.wait_for_answers(200, LIMIT).await?;
    ensure!(world.holders(vip)? == [owner] && world.holders(added)? == [owner]);
    fetch(&world.client, added.into()).await?;
    // Both have carried it out: the other one takes both addresses.
    world.cluster.nodes[owner].sigkill()?;
    world.wait_for_holder(added, 1 - owner).await?;
    world.wait_for_holder(vip, 1 - owner).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_planned_move_loses_no_request() -> Result<()> {
    let world = world_with_a_group().await?;
    let vip = world.address(100);
    let probe = world.probe(vip).await?;
    for _ in 0..2 {
        let owner = world.wait_for_one_holder(vip).await?;
        world.wait_for_heartbeats(1 - owner).await?;
        let since_us = probe::now_us();
        let to = world.cluster.nodes[1 - owner].name();
        let report = world.cluster.client().fail_over("floating", Some(to)).await?;
        ensure!(report.moves.len() == 1 && report.moves[0].error.is_none(), "{report:?}");
        world.wait_for_holder(vip, 1 - owner).await?;
        probe.wait_for_answers(100, LIMIT).await?;
        let failed = probe.attempts_since(since_us).into_iter().find(|a| a.outcome.is_err());
        ensure!(failed.is_none(), "{failed:?}");
        ensure!(probe.longest_gap_ms(since_us) < 1_000.0);
    }
    // Not by luck: each new owner has sent back what clients had begun with the other one.
    let client = world.cluster.client();
    wait_for("two moves with connections sent back", LIMIT, async || {
        let Ok(events) = client.ha_events(&HaEventsQuery::default()).await else { return false };
        let steps = events.items.iter().flat_map(|event| &event.steps);
        let sent_back = steps.filter(|step| step.step.starts_with("existing connections relayed"));
        sent_back.filter(|step| step.error.is_none()).count() == 2
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_owner_that_is_stopped_loses_no_request() -> Result<()> {
    let mut world = world_with_a_group().await?;
    let vip = world.address(100);
    let probe = world.probe(vip).await?;
    for _ in 0..2 {
        let owner = world.wait_for_one_holder(vip).await?;
        world.wait_for_heartbeats(1 - owner).await?;
        let since_us = probe::now_us();
        world.cluster.nodes[owner].sigterm(LIMIT).await?;
        world.wait_for_holder(vip, 1 - owner).await?;
        probe.wait_for_answers(100, LIMIT).await?;
        let failed = probe.attempts_since(since_us).into_iter().find(|a| a.outcome.is_err());
        ensure!(failed.is_none(), "{failed:?}");
        world.bring_back(owner).await?;
    }
    Ok(())
}

/// The same happens when a standby has just restarted, and its first heartbeat has not arrived.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopping_owner_hands_over_to_a_standby_whose_heartbeats_it_does_not_receive()
-> Result<()> {
    let mut world = world_with_a_group().await?;
    let vip = world.address(100);
    let probe = world.probe(vip).await?;
    let owner = world.wait_for_one_holder(vip).await?;
    world.wait_for_heartbeats(1 - owner).await?;
    let [stopping, standby] = [owner, 1 - owner].map(|index| world.cluster.nodes[index].host());
    world.lab.partition(Segment::Cluster, &[stopping], &[standby])?;
    let client = world.cluster.client_of(owner);
    wait_for("the heartbeats to be missing", LIMIT, async || {
        let ha = client.node_status().await.ok().and_then(|status| status.ha);
        ha.is_some_and(|ha| ha.heartbeats.iter().all(|peer| !peer.alive))
    })
    .await?;
    let since_us = probe::now_us();
    world.cluster.nodes[owner].sigterm(LIMIT).await?;
    world.wait_for_holder(vip, 1 - owner).await?;
    probe.wait_for_answers(100, LIMIT).await?;
    let failed = probe.attempts_since(since_us).into_iter().find(|it| it.outcome.is_err());
    ensure!(failed.is_none(), "{failed:?}");
    Ok(())
}
