//! A disk that stalls costs no address and no request, a full one no traffic: what the node keeps there is
//! not on traffic's way.

use anyhow::{Context, Result, ensure};
use ballast_client::{MemberAction, WriteOptions};
use ballast_model::status::NodeStatus;
use ballast_model::{Draft, Failback, NodeRole, PoolSpec, TrafficGroupSpec};
use ballast_test_support::{Disk, Lab, NodeOptions, Probe, probe, wait_for};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT, VRID, World, fetch};

const IMAGE_BYTES: u64 = 256 * 1024 * 1024;

/// Two traffic nodes and a witness, the first one's state on a disk of its own; the first one owns.
async fn world_with_a_disk() -> Result<(World, Disk, Probe)> {
    let lab = Lab::with_cluster_network()?;
    // Where the first node will keep its state.
    let folder = lab.dir().join("node-1/state");
    let disk = Disk::mount(&lab.dir().join("disk.img"), &folder, IMAGE_BYTES).await?;
    let plan = [NodeRole::Traffic, NodeRole::Traffic, NodeRole::Witness].map(NodeOptions::new);
    let plan: Vec<_> = ["node-1", "node-2", "witness"].into_iter().zip(plan).collect();
    let world = World::in_lab(lab, &plan, 1).await?;
    let vip = world.address(100);
    let mut group = TrafficGroupSpec::new(VRID, [vip.into()]);
    group.nodes = vec!["node-1".to_owned(), "node-2".to_owned()];
    // Who hears of a new group first may own it first.
    group.failback = Failback { enabled: true, delay_s: 0 };
    world.put_group("floating", group).await?;
    world.wait_for_holder(vip, 0).await?;
    let probe = world.probe(vip).await?;
    Ok((world, disk, probe))
}

/// A change of a kilobyte that differs for each `number`.
fn filler(number: u32) -> Draft<PoolSpec> {
    let mut filler = Draft::new("filler", PoolSpec::default());
    filler.description = format!("{number:01000}");
    filler
}

/// Whether a node says that it learns of no change.
fn tells_of_no_change(node: &NodeStatus) -> bool {
    let mut errors = node.planes.iter().filter_map(|plane| plane.error.as_deref());
    errors.any(|error| error.contains("cannot store configuration changes"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_stops_no_traffic_and_moves_the_address_to_a_node_whose_disk_is_well()
-> Result<()> {
    let (mut world, disk, probe) = world_with_a_disk().await?;
    let vip = world.address(100);
    disk.fill()?;
    // What must be stored, on and on, until it can't be.
    let witness = world.cluster.client_of(2).clone();
    let mut count = 0;
    wait_for("the address to move", LIMIT, async || {
        count += 1;
        drop(witness.put(&filler(count), &WriteOptions::new()).await);
        world.holders(vip).is_ok_and(|holders| holders == [1])
    })
    .await?;
    // Left alone, it serves all the same.
    world.cluster.nodes[1].sigkill()?;
    world.wait_for_holder(vip, 0).await?;
    probe.wait_for_answers(200, LIMIT).await?;
    fetch(&world.client, vip.into()).await?;
    let status = world.cluster.client_of(0).node_status().await?;
    ensure!(tells_of_no_change(&status), "{:?}", status.planes);
    // It restarts and upgrades while the disk is still full. With room on the disk nobody has to do anything.
    world.cluster.nodes[0].restart(LIMIT).await?;
    world.wait_for_standby(0).await?;
    world.cluster.nodes[0].upgrade(LIMIT).await?;
    probe.wait_for_answers(200, LIMIT).await?;
    let client = world.cluster.client_of(0);
    // The store may have opened in the last free blocks, and then fails only at a later write.
    let mut problems = Vec::new();
    let waited = wait_for("the status to name the full disk", RETURN_LIMIT, async || {
        count += 1;
        drop(client.put(&filler(count), &WriteOptions::new()).await);
        problems = client.status().await.map(|status| status.problems).unwrap_or_default();
        let texts = ["the disk of node-1 is full", "node-1 cannot vote because"];
        texts.into_iter().all(|text| problems.iter().any(|it| it.contains(text)))
    })
    .await;
    waited.with_context(|| format!("{problems:?}"))?;
    ensure!(client.metrics().await?.contains("\nballast_state_dir_full 1"));
    let other = Draft::new("other", PoolSpec::default());
    for (index, cause) in [(0, "the disk of node-1 is full"), (2, "because its disk is full")] {
        wait_for(cause, RETURN_LIMIT, async || {
            let refused = world.cluster.client_of(index).put(&other, &WriteOptions::new()).await;
            refused.is_err_and(|error| error.to_string().contains(cause))
        })
        .await?;
    }
    // The last free blocks may still hold this small change.
    let (action, options) = (MemberAction::Disable, WriteOptions::new());
    match client.member_action("web", "origin-1", action, &options).await {
        Ok(_) => ensure!(client.node_status().await?.raft.pending_members.len() == 1),
        Err(error) => ensure!(error.to_string().contains("the disk of node-1 is full"), "{error}"),
    }
    disk.empty()?;
    let client = world.cluster.client_of(0).clone();
    wait_for("the node to store changes again", LIMIT, async || {
        let is_writable = client.status().await.is_ok_and(|status| status.writable);
        is_writable && client.node_status().await.is_ok_and(|node| !tells_of_no_change(&node))
    })
    .await?;
    drop(world);
    drop(disk);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frozen_disk_costs_no_request_and_the_address_only_once_a_change_is_missed() -> Result<()>
{
    let (world, disk, probe) = world_with_a_disk().await?;
    let vip = world.address(100);
    let since_us = probe::now_us();
    disk.freeze().await?;
    // Ten intervals and more of adverts, and what the log and the timeline want to write meanwhile.
    probe.wait_for_answers(1_000, LIMIT).await?;
    let failed = probe.attempts_since(since_us).into_iter().find(|a| a.outcome.is_err());
    anyhow::ensure!(failed.is_none(), "{failed:?}");
    anyhow::ensure!(world.holders(vip)? == [0], "{:?}", world.holders(vip)?);

    // Once it misses a change, the address goes to the node that has it.
    let (current, options) = (world.cluster.client_of(1), WriteOptions::new());
    let missed = Draft::new("missed", PoolSpec::default());
    wait_for("a change", RETURN_LIMIT, async || current.put(&missed, &options).await.is_ok())
        .await?;
    world.wait_for_holder(vip, 1).await?;

    disk.thaw().await?;
    let client = world.cluster.client_of(0).clone();
    wait_for("the cluster to be writable", LIMIT, async || {
        client.status().await.is_ok_and(|status| status.writable)
    })
    .await?;
    drop(world);
    drop(disk);
    Ok(())
}
