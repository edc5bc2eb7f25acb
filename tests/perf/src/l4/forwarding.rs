//! Measures the cost of a connection to the load balancer alone, from receiving on its NIC to transmitting.
//!
//! Invariant: all CPU time of the load balancer's process counts. For ballastd that includes cleaning up closed flows.
//! The kernel's deferred cleanup for the other load balancers is not measured.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ballast_test_support::{Host, process, programs};

use super::testbed::{BALLAST, HAPROXY, NFTABLES, Testbed};
use super::{HAPROXY_LIMIT, LOAD_CPU, NFTABLES_LIMIT, SLACK, wait_fixed};
use crate::driver::replay::{CONNECTION_COUNT, Costs};
use crate::procfs::ThreadTimes;
use crate::report::{Bar, Report};
use crate::statistics::median;

/// Replays per round. Each is short, so the machine's speed may vary between them.
const REPLAYS_PER_ROUND: u32 = 2;
/// How long the node's idle CPU usage is measured, before and after the replays.
const IDLE: Duration = Duration::from_secs(6);
/// The time that the node needs to remove the flows of closed connections.
const CLEARED: Duration = Duration::from_secs(18);

/// Replays the same connections through each subject in turn.
pub(super) async fn run(testbed: &Testbed, rounds: u32) -> Result<Report> {
    let node = testbed.subject(BALLAST)?.pid.context("the node runs")?;
    let proxy = testbed.haproxy.1.id();
    let subjects =
        [(BALLAST, &testbed.node), (NFTABLES, &testbed.nftables), (HAPROXY, &testbed.haproxy.0)];
    // Give the node time to finish loading its XDP program.
    wait_fixed(IDLE).await;
    let idle_before_ns = idle_ns(node).await?;
    let (began, at_start) = (Instant::now(), ThreadTimes::of(node)?);

    let turn_count = 1 + rounds * REPLAYS_PER_ROUND;
    let mut costs: [Vec<Costs>; 3] = Default::default();
    for turn in 0..turn_count {
        // Rotate the order in each turn.
        for at in (0..subjects.len()).map(|place| (turn as usize + place) % subjects.len()) {
            let (name, host) = subjects[at];
            let before = ThreadTimes::of(proxy)?;
            let mut cost = replay(host, turn, name == BALLAST).await.context(name)?;
            if name == HAPROXY {
                cost.connection_ns += ns_since(proxy, &before)? / f64::from(CONNECTION_COUNT);
            }
            // Discard the warm-up turn.
            costs[at].extend((turn > 0).then_some(cost));
        }
    }
    wait_fixed(CLEARED).await;
    let (took, all_ns) = (began.elapsed(), ns_since(node, &at_start)?);
    let idle_ns = idle_before_ns.midpoint(idle_ns(node).await?);
    let node_ns = all_ns - idle_ns * took.div_duration_f64(IDLE);
    let node_ns = node_ns.max(0.0) / f64::from(turn_count * u32::from(CONNECTION_COUNT));
    costs[0].iter_mut().for_each(|cost| cost.connection_ns += node_ns);

    let mut report = Report::new("forwarding", rounds);
    for ((name, _), costs) in subjects.iter().zip(&costs) {
        let of = |metric: fn(&Costs) -> f64| median(&costs.iter().map(metric).collect::<Vec<_>>());
        let metrics = report.subjects.entry((*name).to_owned()).or_default();
        metrics.insert("connection_ns".to_owned(), of(|cost| cost.connection_ns));
        // A proxy's process is not timed per packet.
        metrics.extend((*name != HAPROXY).then(|| ("packet_ns".to_owned(), of(|it| it.packet_ns))));
        metrics.extend((*name == BALLAST).then(|| ("of_it_ballastd_ns".to_owned(), node_ns)));
    }
    for (at, limit) in [(1, NFTABLES_LIMIT), (2, HAPROXY_LIMIT)] {
        let pairs = costs[0].iter().zip(&costs[at]);
        let ratios: Vec<_> =
            pairs.map(|(ours, its)| ours.connection_ns / its.connection_ns).collect();
        let (peer, ratio) = (subjects[at].0, median(&ratios));
        report.ratios.insert(format!("connection_vs_{peer}"), ratio);
        let name = format!("CPU time for a new connection vs {peer}");
        report.bars.push(Bar::at_most(&name, ratio, limit));
    }
    Ok(report)
}

async fn replay(host: &Host, turn: u32, has_program: bool) -> Result<Costs> {
    let mut command = host.command_with(LOAD_CPU, programs::find("ballast-perf")?);
    command.args(["drive", "replay"]).arg(format!("--turn={turn}"));
    command.args(has_program.then_some("--program-of=eth0"));
    let output = process::run(command, SLACK).await?;
    serde_json::from_slice(&output.stdout).context("the driver's costs")
}

/// The CPU time that an idle process uses during [`IDLE`].
async fn idle_ns(pid: u32) -> Result<f64> {
    let before = ThreadTimes::of(pid)?;
    wait_fixed(IDLE).await;
    ns_since(pid, &before)
}

fn ns_since(pid: u32, before: &ThreadTimes) -> Result<f64> {
    Ok(ThreadTimes::of(pid)?.us_since(before) * 1e3)
}
