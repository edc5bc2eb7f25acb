//! Graceful failovers under continuous load. A request completes on the node where it started, however long it takes.

use anyhow::{Result, ensure};
use ballast_model::TrafficGroupSpec;
use ballast_test_support::{Load, LoadOptions};
use ballast_tests_failover::{PORT, VRID, World};

/// Response delay, in ms. It exceeds the fixed time for which any version has relayed packets to the previous owner.
const SLOW_MS: u32 = 900;

const MOVE_COUNT: usize = 6;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_graceful_failovers_lose_no_request_under_load() -> Result<()> {
    let world = World::start(1).await?;
    let vip = world.address(100);
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    for index in [0, 1] {
        world.wait_for_standby(index).await?;
    }
    let url = format!("http://{vip}:{PORT}/");
    let slow = format!("{url}?delay_ms={SLOW_MS}");
    let loads = [
        // With these, a request is in flight at all times.
        LoadOptions { connections: 20, ..LoadOptions::new(slow) },
        LoadOptions { connections: 8, rate: Some(200.0), ..LoadOptions::new(url.clone()) },
        LoadOptions {
            connections: 4,
            rate: Some(100.0),
            requests_per_connection: Some(1),
            ..LoadOptions::new(url)
        },
    ];
    let mut running = Vec::new();
    for options in &loads {
        running.push(Load::start(&world.client, options).await?);
    }
    let mut owner = world.wait_for_one_holder(vip).await?;
    for _ in 0..MOVE_COUNT {
        let to = world.cluster.nodes[1 - owner].name();
        let report = world.cluster.client().fail_over("floating", Some(to)).await?;
        ensure!(report.moves.len() == 1 && report.moves[0].error.is_none(), "{report:?}");
        owner = 1 - owner;
        for load in &mut running {
            load.wait_for_requests(40).await?;
        }
    }
    for load in running {
        let report = load.stop().await?;
        ensure!(report.failed_count() == 0, "{report}");
    }
    Ok(())
}
