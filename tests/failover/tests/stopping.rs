//! A node that stops leaves no client of a floating address waiting: each gets its response, or an error.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use ballast_model::TrafficGroupSpec;
use ballast_test_support::{process, wait_for};
use ballast_tests_failover::{LIMIT, PORT, VRID, World};
use tokio::task::JoinHandle;

/// Longer than the test.
const ENDLESS_MS: u32 = 600_000;

/// Starts a request that the origin delays, and waits until it is one of `count` in flight through `owner`.
/// The task returns what curl prints: the response, or why there is none.
async fn start_request(
    world: &World,
    (address, owner): (Ipv4Addr, usize),
    delay_ms: u32,
    count: u64,
) -> Result<JoinHandle<String>> {
    let mut curl = world.client.command("curl");
    curl.args(["--silent", "--show-error", "--max-time", "45"]);
    curl.arg(format!("http://{address}:{PORT}/?delay_ms={delay_ms}"));
    let request = tokio::spawn(async move {
        match process::run(curl, 6 * LIMIT).await {
            Ok(output) => String::from_utf8_lossy(&output.stdout).into_owned(),
            Err(error) => format!("{error:#}"),
        }
    });
    wait_for("the request to be in flight", LIMIT, async || {
        let status = world.cluster.client_of(owner).node_status().await;
        status.is_ok_and(|it| it.members.iter().any(|it| it.in_flight == count))
    })
    .await?;
    Ok(request)
}

async fn expect_aborted(request: JoinHandle<String>) -> Result<()> {
    let outcome = request.await?;
    ensure!(outcome.starts_with("503 Service Unavailable: shutdown"), "{outcome}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_owner_keeps_its_address_until_requests_have_finished() -> Result<()> {
    let mut world = World::start(1).await?;
    let vip = world.address(100);
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    world.cluster.nodes[1 - owner].sigterm(LIMIT).await?;
    let endless = start_request(&world, (vip, owner), ENDLESS_MS, 1).await?;
    let slow = start_request(&world, (vip, owner), 5_000, 2).await?;

    world.cluster.nodes[owner].sigterm(2 * LIMIT).await?;
    let response = slow.await?;
    ensure!(response.starts_with("origin-"), "{response}");
    ensure!(world.holders(vip)?.is_empty(), "the address was left behind");
    expect_aborted(endless).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_processes_close_their_connections_before_the_address_leaves() -> Result<()> {
    let mut world = World::start(1).await?;
    let vip = world.address(100);
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    let in_oldest = start_request(&world, (vip, owner), ENDLESS_MS, 1).await?;
    world.cluster.nodes[owner].upgrade(LIMIT).await?;
    let in_old = start_request(&world, (vip, owner), ENDLESS_MS, 2).await?;
    world.cluster.nodes[owner].upgrade(LIMIT).await?;

    world.cluster.nodes[owner].stop_service(2 * LIMIT).await?;
    expect_aborted(in_old).await?;
    expect_aborted(in_oldest).await
}
