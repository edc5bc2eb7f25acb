//! The opposite of a chaos run: no faults, and clients that make the usual mistakes. Nothing may raise an alarm.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_test_support::probe::ProbeOptions;
use ballast_test_support::{Probe, WebhookReceiver};
use serde_json::json;
use tokio::time::{Instant, interval};

use crate::layout::{Deployment, GroupSettings, SITES, domain};
use crate::observe;
use crate::run::await_health;
use crate::world::World;

/// The clients of each site: what they request, how often, and how long they wait, in ms.
const CLIENTS: [(&str, u64, u64); 8] = [
    ("/", 200, 10_000),
    ("/?delay_ms=2500", 5_000, 10_000),
    ("/?status=404", 1_000, 10_000),
    ("/?status=401", 3_000, 10_000),
    ("/not a request", 3_000, 10_000),
    // A user clicks on, a client drops its connection at once, and someone gives up on a slow report.
    ("/?delay_ms=3000", 1_000, 300),
    ("/", 2_000, 1),
    ("/?delay_ms=8000", 30_000, 4_000),
];

/// Runs for `minute_count` minutes, and returns the number of requests.
///
/// # Errors
/// If a status has a problem, an address moves, or a notification is sent.
pub async fn run(
    deployment: Deployment,
    minute_count: u32,
    progress: &dyn Fn(&str),
) -> Result<usize> {
    let world =
        World::start(deployment, GroupSettings { failback: false, is_automatic: true }).await?;
    world.configure().await?;
    await_health(&world).await?;
    let receiver = WebhookReceiver::start(&world.router)?;
    let notifier = json!({"webhook": {"url": receiver.url("/")}, "group_wait_s": 1});
    world.cluster.apply(&json!({"notifiers": [{"name": "ops", "spec": notifier}]})).await?;
    let mut probes = Vec::new();
    for site in 0..SITES.len() {
        for (path, interval_ms, timeout_ms) in CLIENTS {
            let (target, host_name, path) = (world.target(site), domain(site), path.to_owned());
            probes.push(Probe::start_with(
                &world.client,
                &ProbeOptions { target, interval_ms, timeout_ms, host_name, path },
            )?);
        }
    }
    let (moves, mut request_count, mut ticks) =
        (move_count(&world).await?, 0, interval(Duration::from_secs(2)));
    for minute in 1..=minute_count {
        let end = Instant::now() + Duration::from_secs(60);
        while ticks.tick().await < end {
            for client in &world.clients {
                let problems =
                    observe::problems(client).await.context("a node does not respond")?;
                ensure!(problems.is_empty(), "the status has problems: {problems:?}");
            }
        }
        ensure!(move_count(&world).await? == moves, "an address has moved");
        ensure!(
            receiver.events("/").is_empty(),
            "notifications were sent: {:?}",
            receiver.events("/")
        );
        ensure!(probes[0].answered_since(0) > 0, "no client was served");
        request_count += probes.iter().map(|it| it.attempts_since(0).len()).sum::<usize>();
        probes.iter().for_each(Probe::forget);
        progress(&format!("minute {minute}/{minute_count}: {request_count} requests"));
    }
    // The silence means something only if notifications can arrive.
    world.clients[0].test_notifier("ops").await?;
    receiver.wait_for_event("/", "test").await?;
    Ok(request_count)
}

/// The VRRP transitions and BGP withdrawals of all nodes so far.
async fn move_count(world: &World) -> Result<u64> {
    let mut count = 0;
    for client in &world.clients {
        let status = client.node_status().await?;
        count +=
            status.ha.iter().flat_map(|it| &it.groups).map(|it| it.transitions_total).sum::<u64>();
        count +=
            status.bgp.iter().flat_map(|it| &it.routes).map(|it| it.withdrawals_total).sum::<u64>();
    }
    Ok(count)
}
