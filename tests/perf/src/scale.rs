//! Benchmarks the largest supported configuration: the time to apply it, edit it and restart with it, and the memory
//! usage with it and after deleting it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::{Draft, MemberSpec, PlanOptions, PoolSpec};
use ballast_test_support::{Cluster, Lab, wait_for};
use serde_json::value::to_raw_value;
use serde_json::{Value, json};

use crate::procfs::Usage;
use crate::report::{Bar, Report};
use crate::statistics::{median, percentile};

const SERVER_COUNT: u16 = 10_000;
const MEMBERS_PER_SERVER: u8 = 10;
const FIRST_PORT: u16 = 10_000;

const APPLY_LIMIT_S: f64 = 3.0;
const EDIT_P99_LIMIT_MS: f64 = 250.0;
const RESTART_LIMIT_S: f64 = 3.0;
const RSS_LIMIT_MIB: f64 = 600.0;
/// Maximum share of the configuration's memory that may remain in use after it is deleted.
const LEFT_LIMIT: f64 = 0.5;

const READY_LIMIT: Duration = Duration::from_secs(120);
/// How long a node may take to release memory.
const RELEASE_LIMIT: Duration = Duration::from_secs(30);

/// Runs the benchmark once, with `edits` edits.
pub(crate) async fn run(edits: u32) -> Result<Report> {
    let lab = Lab::new()?;
    let mut cluster = Cluster::three_nodes(&lab).await?;
    let empty_mib = largest_mib(&cluster)?;

    // Serialize in advance, so that only the cluster's time is measured.
    let declaration = to_raw_value(&declaration())?;
    let started = Instant::now();
    cluster.apply(&declaration).await.context("applying all of it")?;
    let apply_s = started.elapsed().as_secs_f64();

    let options = WriteOptions::new().wait_applied();
    let mut edits_ms = Vec::new();
    for edit in 0..edits {
        let node = edit as usize % cluster.nodes.len();
        let draft = pool(u16::try_from(edit % u32::from(SERVER_COUNT))?, 2);
        let started = Instant::now();
        let written = cluster.client_of(node).put(&draft, &options).await?;
        edits_ms.push(started.elapsed().as_secs_f64() * 1e3);
        ensure!(written.not_applied.is_empty(), "not applied: {:?}", written.not_applied);
    }
    let full_mib = largest_mib(&cluster)?;

    cluster.nodes[0].sigkill()?;
    let started = Instant::now();
    cluster.nodes[0].start()?;
    cluster.nodes[0].wait_ready(READY_LIMIT).await?;
    let restart_s = started.elapsed().as_secs_f64();

    let nothing = json!({ "pools": [{ "name": "last", "spec": {} }], "virtual_servers": [] });
    let prune = PlanOptions { prune: true, ..PlanOptions::default() };
    cluster.client().apply(&nothing, &prune, &options).await.context("deleting all of it")?;
    let left = |mib: f64| (mib - empty_mib).max(0.0) / (full_mib - empty_mib).max(1.0);
    let mut left_share = 1.0;
    let released = wait_for("memory to be given back", RELEASE_LIMIT, async || {
        left_share = largest_mib(&cluster).map_or(1.0, left);
        left_share <= LEFT_LIMIT
    });
    // A timeout is not an error here. It shows up as a missed target in the report.
    drop(released.await);

    let mut report = Report::new("scale", 1);
    let figures = [
        ("apply_s", apply_s),
        ("edit_p50_ms", median(&edits_ms)),
        ("edit_p99_ms", percentile(&edits_ms, 0.99)),
        ("restart_s", restart_s),
        ("rss_empty_mib", empty_mib),
        ("rss_full_mib", full_mib),
        ("rss_left_share", left_share),
    ];
    let figures: BTreeMap<String, f64> =
        figures.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    report.bars = vec![
        Bar::at_most("applied on three nodes, s", apply_s, APPLY_LIMIT_S),
        Bar::at_most("an edit applied, p99, ms", figures["edit_p99_ms"], EDIT_P99_LIMIT_MS),
        Bar::at_most("restart until ready, s", restart_s, RESTART_LIMIT_S),
        Bar::at_most("resident memory of the largest node, MiB", full_mib, RSS_LIMIT_MIB),
        Bar::at_most("share of it left after deletion", left_share, LEFT_LIMIT),
    ];
    report.subjects.insert("cluster".to_owned(), figures);
    Ok(report)
}

fn declaration() -> Value {
    let pools: Vec<Draft<PoolSpec>> = (0..SERVER_COUNT).map(|number| pool(number, 1)).collect();
    let servers: Vec<Value> = (0..SERVER_COUNT)
        .map(|number| {
            json!({ "name": name(number), "spec": {
                "protocol": "http",
                "addresses": ["0.0.0.0"],
                "ports": [FIRST_PORT + number],
                "pool": name(number),
            }})
        })
        .collect();
    json!({ "pools": pools, "virtual_servers": servers })
}

fn name(number: u16) -> String {
    format!("site-{number:05}")
}

/// A pool whose members never receive requests.
fn pool(number: u16, weight: u16) -> Draft<PoolSpec> {
    let [high, low] = number.to_be_bytes();
    let members = (1..=MEMBERS_PER_SERVER).map(|last| MemberSpec {
        weight,
        ..MemberSpec::new(([127, high, low, last], 8080).into())
    });
    Draft::new(name(number), PoolSpec { members: members.collect(), ..PoolSpec::default() })
}

/// The largest resident set size of any node.
fn largest_mib(cluster: &Cluster) -> Result<f64> {
    let mut largest = 0.0_f64;
    for node in &cluster.nodes {
        let usage = Usage::of(node.pid().context("every node runs")?)?;
        largest = largest.max(usage.rss_bytes as f64 / (1_024.0 * 1_024.0));
    }
    Ok(largest)
}
