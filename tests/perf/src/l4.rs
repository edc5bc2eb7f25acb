//! Benchmarks kernel forwarding: the cost per packet, the cost per connection compared with nftables and HAProxy, and
//! the connection rate that a client achieves during a SYN flood.
//!
//! Everything runs in a lab of network namespaces. Clients, member and load balancers share CPU 1, so a connection's
//! whole cost shows up as that CPU's time, whichever process the kernel charges. The cost of a direct connection is
//! subtracted from it. ballastd itself runs on CPU 0, and its CPU time is added.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ballast_test_support::{Flood, FloodOptions, Load, LoadOptions, process, programs, wait_for};
use clap::Args;

use crate::driver::Outcome;
use crate::driver::packets::Costs;
use crate::procfs::{Usage, idle_us};
use crate::report::{Bar, Report};
use crate::statistics::median;

mod forwarding;
mod testbed;

use testbed::{Subject, Testbed};

/// The CPU for ballastd, and the CPU for everything else.
const NODE_CPU: &[&str] = &["taskset", "-c", "0"];
const LOAD_CPU: &[&str] = &["taskset", "-c", "1"];
const LOAD_CPU_INDEX: usize = 1;

/// Length of a turn, in s.
const TURN_S: u32 = 2;
/// Number of concurrent connections, enough to keep the CPU busy.
const CONNECTION_COUNT: u32 = 32;
/// Timeout for everything else.
const SLACK: Duration = Duration::from_secs(30);

/// Maximum cost per packet above that of a no-op program, in ns, for a known flow, a new flow and a malformed packet.
/// Packets that the program rewrites are run one per call, so they have their own baseline.
const PACKET_BARS: [(&str, &str, f64); 4] = [
    ("flow hit", "empty once", 150.0),
    ("new flow", "empty once", 250.0),
    ("new dr flow", "empty once", 250.0),
    ("malformed", "empty", 20.0),
];
/// Maximum CPU time for a new connection, relative to nftables and HAProxy.
const NFTABLES_LIMIT: f64 = 0.5;
const HAPROXY_LIMIT: f64 = 0.2;

/// New connections per second from the legitimate client, and spoofed SYNs per second in the flood.
const CLIENT_RATE: f64 = 1_000.0;
const FLOOD_RATE: u32 = 20_000;
/// Maximum drop in the response rate during a flood, in percent.
const FLOOD_LOSS_LIMIT_PERCENT: f64 = 5.0;

#[derive(Clone, Debug, Args)]
pub(crate) struct L4Options {
    #[command(flatten)]
    pub(crate) common: crate::Options,
    /// Comma-separated rows to measure (default: all): forwarding, packets, connections, exchanges, flood, bans.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// The document whose section `l4` is replaced.
    #[arg(long)]
    document: Option<PathBuf>,
}

/// Measures each row in `rounds` interleaved rounds.
pub(crate) async fn run(options: &L4Options, rounds: u32) -> Result<Report> {
    ensure!(rounds > 0, "no rounds");
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    ensure!(cpus >= 2, "two CPUs are needed: one for the node, one for everybody else");
    let testbed = Testbed::start().await?;
    let wants = |row: &str| options.only.is_empty() || options.only.iter().any(|only| only == row);
    let mut report = Report::new("l4", rounds);
    // This row runs first, while the node has no flows from other rows to clean up.
    if wants("forwarding") {
        report.add_row(forwarding::run(&testbed, rounds).await.context("forwarding")?);
    }
    if wants("packets") {
        report.add_row(packets(&testbed, &testbed.packets(), rounds).await.context("packets")?);
    }
    for (name, closes) in [("connections", true), ("exchanges", false)] {
        if wants(name) {
            report.add_row(compare_with_peers(&testbed, name, closes, rounds).await.context(name)?);
        }
    }
    if wants("bans") {
        report.add_row(bans(&testbed, rounds).await.context("bans")?);
    }
    if wants("flood") {
        // The other rows leave the client's ports in TIME-WAIT on the member, which delays new connections from them.
        drop(testbed);
        report.add_row(flood(&Testbed::start().await?, rounds).await.context("flood")?);
    }
    ensure!(!report.rows.is_empty(), "no row has such a name");
    if let Some(path) = &options.document {
        crate::document::write_section(path, "l4", &table(&report)?)?;
    }
    Ok(report)
}

/// Measures the XDP program's cost per packet, without a network.
async fn packets(testbed: &Testbed, arguments: &[String], rounds: u32) -> Result<Report> {
    let mut command = testbed.node.command_with(LOAD_CPU, programs::find("ballast-perf")?);
    command.args(["drive", "packets", "--interface", "eth0"]).args(arguments);
    command.arg(format!("--turns={rounds}"));
    let output = process::run(command, SLACK * rounds.max(1)).await?;
    let costs: Costs = serde_json::from_slice(&output.stdout).context("the driver's costs")?;
    let mut report = Report::new("packets", rounds);
    let cost = |name: &str| costs.get(name).with_context(|| format!("no cost of {name}"));
    for (name, empty, limit) in PACKET_BARS {
        let ns = cost(name)?.median_ns - cost(empty)?.median_ns;
        report.bars.push(Bar::at_most(&format!("{name}, ns above {empty}"), ns, limit));
    }
    for (name, cost) in costs {
        let metrics = [("median_ns", cost.median_ns), ("p10_ns", cost.p10_ns)];
        let metrics = metrics.into_iter().chain(cost.call_ns.map(|ns| ("whole_call_ns", ns)));
        report.subjects.insert(name, metrics.map(|(name, ns)| (name.to_owned(), ns)).collect());
    }
    Ok(report)
}

/// The same while the virtual server has bans.
async fn bans(testbed: &Testbed, rounds: u32) -> Result<Report> {
    let (arguments, mut result) = (testbed.ban().await?, None);
    // The driver fails before it has opened any flow, unless the banned client's packets are dropped.
    let waited = wait_for("the bans to reach the kernel", SLACK * rounds, async || {
        result.insert(packets(testbed, &arguments, rounds).await).is_ok()
    });
    let waited = waited.await;
    let measured = result.with_context(|| format!("{waited:?}"))??;
    Ok(Report { subjects: measured.subjects, ..Report::new("bans", rounds) })
}

/// Sends the same load through each subject in turn. With `closes`, each request uses a new connection.
async fn compare_with_peers(
    testbed: &Testbed,
    name: &str,
    closes: bool,
    rounds: u32,
) -> Result<Report> {
    let mut costs: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    let mut ratios: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    // Warm up, and discard the results.
    for subject in &testbed.subjects {
        cost_us(subject, closes).await.context(subject.name)?;
    }
    for round in 0..rounds as usize {
        let mut added = BTreeMap::new();
        for place in 0..testbed.subjects.len() {
            // Rotate the order in each round.
            let subject = &testbed.subjects[(round + place) % testbed.subjects.len()];
            let cost = cost_us(subject, closes).await.context(subject.name)?;
            added.insert(subject.name, cost);
            costs.entry(subject.name).or_default().push(cost);
        }
        let direct = added.remove(testbed::DIRECT).context("the way without a balancer")?;
        added.values_mut().for_each(|cost| *cost -= direct);
        eprintln!("{name} {}: {direct:.1} µs, and {added:.1?}", round + 1);
        for peer in testbed::PEERS {
            ratios.entry(peer).or_default().push(added[testbed::BALLAST] / added[peer]);
        }
    }
    let mut report = Report::new(name, rounds);
    let direct = median(&costs[testbed::DIRECT]);
    for (subject, costs) in &costs {
        let cost = median(costs);
        let mut metrics = BTreeMap::from([("cpu_us".to_owned(), cost)]);
        if *subject != testbed::DIRECT {
            metrics.insert("added_cpu_us".to_owned(), cost - direct);
            metrics.insert("per_added_cpu_s".to_owned(), 1e6 / (cost - direct));
        }
        report.subjects.insert((*subject).to_owned(), metrics);
    }
    // No targets: veth costs more than the load balancing itself.
    for peer in testbed::PEERS {
        report.ratios.insert(format!("added_cpu_vs_{peer}"), median(&ratios[peer]));
    }
    Ok(report)
}

/// The total CPU time per request through a subject, in µs.
async fn cost_us(subject: &Subject, closes: bool) -> Result<f64> {
    let mut command = subject.client.command_with(LOAD_CPU, programs::find("ballast-perf")?);
    command.args(["drive", "requests", "--address", &subject.address.to_string()]);
    command.arg(format!("--connections={CONNECTION_COUNT}")).arg(format!("--seconds={TURN_S}"));
    command.args(closes.then_some("--closes"));
    let own_us = || subject.pid.map_or(Ok(0.0), |pid| Usage::of(pid).map(|usage| usage.cpu_us));
    let (began, own, idle) = (Instant::now(), own_us()?, idle_us(LOAD_CPU_INDEX)?);
    let output = process::run(command, SLACK).await?;
    let (own, idle) = (own_us()? - own, idle_us(LOAD_CPU_INDEX)? - idle);
    let busy_us = began.elapsed().as_secs_f64() * 1e6 - idle;
    let outcome: Outcome =
        serde_json::from_slice(&output.stdout).context("the driver's outcome")?;
    ensure!(outcome.failures == 0 && outcome.requests > 0, "{outcome:?}");
    Ok((busy_us + own) / outcome.requests as f64)
}

/// Measures a legitimate client's response rate with and without a SYN flood.
async fn flood(testbed: &Testbed, rounds: u32) -> Result<Report> {
    let options = LoadOptions {
        connections: 64,
        rate: Some(CLIENT_RATE),
        requests_per_connection: Some(1),
        ..LoadOptions::new(format!("http://{}/", testbed.flooded))
    };
    let client = &testbed.subject(testbed::BALLAST)?.client;
    let mut load = Load::start(client, &options).await?;
    let mut answered: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    let mut losses = Vec::new();
    for round in 0..rounds {
        let calm = answered_per_s(&mut load).await?;
        let target = testbed.flooded;
        let flood = FloodOptions { target, rate: FLOOD_RATE };
        let flood = Flood::start_through(&testbed.attacker, NODE_CPU, flood).await?;
        wait_for("cookies", SLACK, async || testbed.uses_syn_cookies().await).await?;
        let flooded = answered_per_s(&mut load).await?;
        drop(flood);
        eprintln!("flood {}: {calm:.0} a second, under the flood {flooded:.0}", round + 1);
        answered.entry("calm").or_default().push(calm);
        answered.entry("flooded").or_default().push(flooded);
        losses.push((1.0 - flooded / calm) * 100.0);
    }
    let mut report = Report::new("flood", rounds);
    for (name, rates) in &answered {
        let metrics = BTreeMap::from([("answered_per_s".to_owned(), median(rates))]);
        report.subjects.insert((*name).to_owned(), metrics);
    }
    let name = format!("connections lost at {FLOOD_RATE} spoofed SYNs per second, %");
    report.bars.push(Bar::at_most(&name, median(&losses), FLOOD_LOSS_LIMIT_PERCENT));
    Ok(report)
}

/// Measures successful responses per second for the length of one turn.
async fn answered_per_s(load: &mut Load) -> Result<f64> {
    let before = load.snapshot().await?;
    wait_fixed(Duration::from_secs(TURN_S.into())).await;
    let after = load.snapshot().await?;
    Ok((after.ok - before.ok) as f64 * 1e3 / (after.elapsed_ms - before.elapsed_ms) as f64)
}

/// Waits for a fixed time, as part of a measurement.
async fn wait_fixed(time: Duration) {
    let _passed = tokio::time::timeout(time, std::future::pending::<()>()).await;
}

/// Formats the report as Markdown for the document.
fn table(report: &Report) -> Result<String> {
    let mut text = format!("{} rounds on {}.\n", report.rounds, report.machine);
    for row in &report.rows {
        let metrics = row.subjects.values().flat_map(BTreeMap::keys);
        let metrics: std::collections::BTreeSet<&String> = metrics.collect();
        write!(text, "\n| {} |", row.bench)?;
        metrics.iter().try_for_each(|metric| write!(text, " {} |", metric.replace('_', " ")))?;
        write!(text, "\n|---|{}\n", "---:|".repeat(metrics.len()))?;
        for (subject, values) in &row.subjects {
            write!(text, "| {subject} |")?;
            for metric in &metrics {
                match values.get(*metric) {
                    Some(value) => write!(text, " {value:.1} |")?,
                    None => text.push_str(" – |"),
                }
            }
            text.push('\n');
        }
    }
    text.push('\n');
    for bar in &report.bars {
        writeln!(text, "- {}: {:.2}", bar.name, bar.value)?;
    }
    Ok(text)
}
