//! Several old processes at once: none depends on those between it and the newest.

use std::process::Command;

use anyhow::{Result, ensure};
use ballast_client::{Client, MemberAction, MemberGuard, WriteOptions, Written};
use ballast_test_support::{Load, wait_for};
use ballast_tests_cluster::sign_in;

use super::{LIMIT, World};

/// Opens TCP connections that stay with the current process.
async fn open_streams(world: &World) -> Result<Load> {
    let mut load = world.load("tcp", 2, |options| options.rate = Some(100.0)).await?;
    load.wait_for_requests(50).await?;
    Ok(load)
}

/// Waits until the status lists exactly these old processes, each with connections.
async fn expect_old_processes(client: &Client, pids: &[u32]) -> Result<()> {
    wait_for(&format!("the old processes to be {pids:?}"), LIMIT, async || {
        client.node_status().await.is_ok_and(|status| {
            let listed = status.old_processes.iter().map(|it| (it.pid, it.connections > 0));
            listed.eq(pids.iter().map(|pid| (*pid, true)))
        })
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_oldest_process_is_reached_after_later_ones_have_exited_or_were_killed() -> Result<()> {
    let mut world = World::start().await?;
    let oldest = world.node().pid().expect("it runs");
    let _in_oldest = open_streams(&world).await?;
    // The first and the third new process get no connections.
    world.node().upgrade(LIMIT).await?;
    let middle = world.node().upgrade(LIMIT).await?;
    let _in_middle = open_streams(&world).await?;
    world.node().upgrade(LIMIT).await?;
    world.node().upgrade(LIMIT).await?;
    let client = sign_in(&world.cluster).await?.remove(0);
    expect_old_processes(&client, &[middle, oldest]).await?;

    world.node().sigkill_heir(1)?;
    expect_old_processes(&client, &[oldest]).await?;
    let (member, options) = (world.origin.tcp().to_string(), WriteOptions::new());
    let mut guard = MemberGuard::default();
    guard.force = true;
    let _written: Written<serde_json::Value> = client
        .guarded_member_action("echo", &member, MemberAction::ForceOffline, guard, &options)
        .await?;
    let node = world.node();
    wait_for("the old processes to exit", LIMIT, async || node.has_one_process()).await?;
    ensure!(node.first_ended().is_some_and(|it| it.success()), "{}", node.log_tail(25));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_oldest_process_continues_to_drain_when_the_newest_stops_in_order() -> Result<()> {
    let mut world = World::start().await?;
    let file = std::fs::read_to_string(world.node().config())?;
    let file = file.replace("workers = 2", "workers = 2\ndrain_timeout_s = 0");
    std::fs::write(world.node().config(), file)?;
    let oldest = world.node().pid().expect("it runs");
    let mut streams = open_streams(&world).await?;
    world.node().upgrade(LIMIT).await?;
    let newest = world.node().upgrade(LIMIT).await?;
    expect_old_processes(&sign_in(&world.cluster).await?.remove(0), &[oldest]).await?;

    ensure!(Command::new("kill").arg(newest.to_string()).status()?.success());
    let node = world.node();
    let has_stopped = |log: String| log.lines().any(|line| line.ends_with("INFO stopped"));
    wait_for("the newest process to stop", LIMIT, async || has_stopped(node.log())).await?;
    streams.wait_for_requests(50).await?;
    ensure!(world.node().first_ended().is_none(), "it has exited with process {newest}");
    Ok(())
}
