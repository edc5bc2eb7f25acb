//! A virtual server with kernel forwarding: members see the client's address, and connections survive the loss of the
//! node that owns the floating address.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_model::status::{KernelStatus, ServedBy};
use ballast_test_support::{Load, LoadOptions, LoadReport, Topology, process, wait_for};

use crate::configuration;
use crate::script::CONNECTIONS;
use crate::stage::{Stage, note};

/// The virtual server's port and name in `docs/examples/demo-packets.json`.
const PORT: u16 = 8_000;
const NAME: &str = "shop-packets";

/// Requests per second across all connections. Like real users, the clients pause between requests.
const RATE: f64 = 160.0;

/// Enough requests for every client to have sent several.
const SOME_REQUESTS: u64 = 5 * CONNECTIONS as u64;

/// Timeout for the kernel to start forwarding.
const FORWARD_LIMIT: Duration = Duration::from_secs(5);

/// Timeout for all responses. It is long because clients retransmit with exponential backoff.
const ANSWER_LIMIT: Duration = Duration::from_secs(60);

/// Creates the virtual server at `address` and opens persistent connections to it. Returns `None` if kernel forwarding
/// is unavailable on this machine.
pub(crate) async fn begin(
    topology: &Topology,
    address: IpAddr,
    stage: &Stage,
) -> Result<Option<Load>> {
    let shop = SocketAddr::new(address, PORT);
    stage.chapter(&format!("kernel forwarding (mode nat) on {shop}"));
    let client = &topology.client;
    client.compute_checksums()?;
    for origin in &topology.origins {
        origin.host().compute_checksums()?;
        // Responses must pass through the node. The client is on the members' network, so that takes a route.
        origin.host().route(&client.ip().to_string(), address)?;
    }
    configuration::forward(topology, stage).await?;
    let mut why = String::new();
    let forwards = wait_for("the kernel to serve", FORWARD_LIMIT, async || {
        let status = topology.cluster.client().node_status().await;
        let kernel = status.ok().and_then(|status| status.kernel).unwrap_or_default();
        why = why_not(&kernel).unwrap_or_default();
        why.is_empty()
    });
    if forwards.await.is_err() {
        note(&format!("kernel forwarding is unavailable, so it is proxied: {why}"));
        return Ok(None);
    }
    let seen = seen_by_members(topology, shop).await?;
    stage.expect(
        seen == client.ip().to_string(),
        &format!("members see the client's address, {seen}"),
    );
    let options = LoadOptions {
        connections: CONNECTIONS,
        rate: Some(RATE),
        ..LoadOptions::new(format!("http://{shop}/"))
    };
    let mut load = Load::start(client, &options).await?;
    expect_no_losses(Some(&mut load), "before any failover", stage).await?;
    Ok(Some(load))
}

/// The reason why a node's kernel is not serving the virtual server, or `None` if it is.
fn why_not(kernel: &KernelStatus) -> Option<String> {
    let mut servers = kernel.virtual_servers.iter();
    let server = servers.find(|server| server.name == NAME);
    if server.is_some_and(|server| server.served_by == ServedBy::Kernel) {
        return None;
    }
    let reason = server.and_then(|server| server.reason.clone());
    Some(reason.or_else(|| kernel.problem.clone()).unwrap_or_else(|| "no reason given".to_owned()))
}

/// The client address that members see.
async fn seen_by_members(topology: &Topology, shop: SocketAddr) -> Result<String> {
    let mut curl = topology.client.command("curl");
    curl.args(["--silent", "--show-error", "--fail", "--max-time", "10"]);
    curl.args(["--output", "/dev/null", "--write-out", "%header{x-peer}"]);
    curl.arg(format!("http://{shop}/"));
    let output =
        process::run(curl, ANSWER_LIMIT).await.context("the kernel-mode virtual server")?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Reports whether every client still has its original connection and has received every response.
pub(crate) async fn expect_no_losses(
    load: Option<&mut Load>,
    when: &str,
    stage: &Stage,
) -> Result<()> {
    let Some(load) = load else { return Ok(()) };
    let report: LoadReport = load.wait_for_calm(SOME_REQUESTS, ANSWER_LIMIT).await?;
    let cut = report.connections.saturating_sub(u64::from(CONNECTIONS));
    let failed = report.failed_count();
    let text = format!(
        "{when}: {cut} of {CONNECTIONS} kernel-forwarded connections were lost, and {failed} of {} requests failed",
        report.sent
    );
    stage.expect(cut == 0 && failed == 0, &text);
    Ok(())
}
