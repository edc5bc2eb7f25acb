//! Benchmarks 10,000 sites on one port: the cost of a request, the time to change one site, and the memory usage.
//!
//! A node with one site and a node with all of them share a CPU and are loaded at the same time, as in `baseline`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use ballast_client::{Method, Request, WriteOptions};
use ballast_model::{Kind, NodeRole};
use ballast_test_support::{Cluster, Lab, NodeOptions, TestCa};
use serde_json::{Value, json};

use super::origin::Origin;
use super::{PROXY_CPU, wrk};
use crate::procfs::{ThreadTimes, Usage};
use crate::report::{Bar, Report};
use crate::statistics::{median, median_interval, percentile};

const SITE_COUNT: u32 = 10_000;
/// Sites per `apply`.
const BATCH_COUNT: usize = 2_500;
const EDIT_COUNT: u32 = 200;
const TURN_S: u32 = 3;

const COST_LIMIT: f64 = 1.05;
const EDIT_LIMIT_MS: f64 = 100.0;
const RSS_LIMIT_MIB: f64 = 300.0;

/// Requests the first `COUNT` sites in turn. No route matches, so all three are tested.
const SCRIPT: &str = r#"
local requests, last = {}, 0
function init()
  for i = 1, COUNT do requests[i] = wrk.format("GET", "/", {Host = string.format("site-%05d.test", i - 1)}) end
end
function request()
  last = last % COUNT + 1
  return requests[last]
end
"#;

/// Measures `rounds` pairs of nodes, because two processes of one build differ for their whole lifetime.
pub(crate) async fn run(rounds: u32) -> Result<Report> {
    let (mut ratios, mut edits_ms) = (BTreeMap::<&str, Vec<f64>>::new(), Vec::new());
    let (mut rss_mib, mut series_count) = (0.0_f64, 0);
    for round in 1..=rounds {
        eprintln!("pair {round} of {rounds}");
        let (one, all) = (Subject::start(1).await?, Subject::start(SITE_COUNT).await?);
        // A few seconds after a large change, the node writes a snapshot. That is not part of a request's cost.
        for _ in 0..2 {
            tokio::try_join!(all.cost_us(SITE_COUNT), one.cost_us(1))?;
        }
        for (name, count) in [("one busy site", 1), ("all sites in turn", SITE_COUNT)] {
            // The first turn warms up.
            tokio::try_join!(all.cost_us(count), one.cost_us(1))?;
            let (all_us, one_us) = tokio::try_join!(all.cost_us(count), one.cost_us(1))?;
            ratios.entry(name).or_default().push(all_us / one_us);
        }
        edits_ms.extend(all.edit().await?);
        series_count = all.series_count().await?;
        rss_mib = rss_mib.max(Usage::of(all.pid)?.rss_bytes as f64 / (1_024.0 * 1_024.0));
    }
    let mut report = Report::new("sites", rounds);
    for (name, ratios) in &ratios {
        report.ratios.insert((*name).to_owned(), median(ratios));
        report.intervals.extend(median_interval(ratios).map(|it| ((*name).to_owned(), it)));
        report.bars.push(Bar::at_most(
            &format!("CPU time per request, {name}"),
            median(ratios),
            COST_LIMIT,
        ));
    }
    let edit_p99_ms = percentile(&edits_ms, 0.99);
    report.bars.push(Bar::at_most("one site changed, p99, ms", edit_p99_ms, EDIT_LIMIT_MS));
    report.bars.push(Bar::at_most("resident memory, MiB", rss_mib, RSS_LIMIT_MIB));
    let figures = [("edit_p50_ms", median(&edits_ms)), ("metric_series", series_count as f64)];
    report
        .subjects
        .insert("all sites".to_owned(), figures.map(|(name, it)| (name.to_owned(), it)).into());
    Ok(report)
}

/// A node with its own member.
struct Subject {
    cluster: Cluster,
    pid: u32,
    address: SocketAddr,
    _origin: Origin,
    lab: Lab,
}

impl Subject {
    async fn start(site_count: u32) -> Result<Self> {
        let (lab, ca) = (Lab::loopback()?, TestCa::new()?);
        let origin = Origin::start(&lab).await?;
        let options = NodeOptions {
            wrapper: PROXY_CPU.to_vec(),
            workers: 1,
            ..NodeOptions::new(NodeRole::Traffic)
        };
        let cluster = Cluster::form(&lab, &[("ballast", options)], |_| ()).await?;
        let (node, member) = (&cluster.nodes[0], origin.address);
        let (pid, address) =
            (node.pid().context("the node runs")?, node.host().socket(node.host().free_port()?));
        let certificate = |name: &str| {
            let issued = ca.issue(&[&format!("{name}.test")])?;
            anyhow::Ok(
                json!({"name": name, "spec": {"chain_pem": issued.chain_pem, "private_key_pem": issued.key_pem}}),
            )
        };
        let pool = |name| json!({"name": name, "spec": {"members": [{"address": member.ip(), "port": member.port()}]}});
        // wrk sends no site's name in SNI, so it gets the default certificate.
        let server = json!({
            "protocol": "https", "addresses": [address.ip()], "ports": [address.port()], "sites_only": true,
            "certificates": ["default"],
        });
        let shared = json!({
            "certificates": [certificate("default")?],
            "pools": [pool("web"), pool("api")],
            "virtual_servers": [{"name": "https", "spec": server}],
        });
        cluster.apply(&shared).await?;
        for batch in Vec::from_iter(0..site_count).chunks(BATCH_COUNT) {
            let certificates =
                batch.iter().map(|it| certificate(&name(*it))).collect::<Result<Vec<_>>>()?;
            let sites: Vec<_> = batch.iter().map(|it| site(*it, "/api")).collect();
            cluster.apply(&json!({"certificates": certificates, "sites": sites})).await?;
        }
        Ok(Self { cluster, pid, address, _origin: origin, lab })
    }

    /// The node's CPU time per request, if requests go to `site_count` sites.
    async fn cost_us(&self, site_count: u32) -> Result<f64> {
        let (url, script) = (
            format!("https://{}/", self.address),
            SCRIPT.replace("COUNT", &site_count.to_string()),
        );
        let before = ThreadTimes::of(self.pid)?;
        let outcome = wrk::with_script(&self.lab, &url, &script, TURN_S).await?;
        ensure!(outcome.failures == 0, "{} requests failed", outcome.failures);
        Ok(ThreadTimes::of(self.pid)?.us_since(&before) / outcome.requests as f64)
    }

    /// Changes a route of some sites, and returns how long each change took until it was live, in ms.
    async fn edit(&self) -> Result<Vec<f64>> {
        let (options, mut times_ms) = (WriteOptions::new().wait_applied(), Vec::new());
        for number in 0..EDIT_COUNT {
            let (name, document, started) = (name(number), site(number, "/v2"), Instant::now());
            let written =
                self.cluster.client().put_value(Kind::Site, &name, &document, &options).await?;
            times_ms.push(started.elapsed().as_secs_f64() * 1e3);
            ensure!(written.not_applied.is_empty(), "not applied: {:?}", written.not_applied);
        }
        Ok(times_ms)
    }

    async fn series_count(&self) -> Result<usize> {
        let response = self.cluster.client().send(&Request::at(Method::GET, ["metrics"])).await?;
        Ok(String::from_utf8_lossy(&response.body)
            .lines()
            .filter(|it| it.starts_with("ballast_site_"))
            .count())
    }
}

fn name(number: u32) -> String {
    format!("site-{number:05}")
}

fn site(number: u32, api_prefix: &str) -> Value {
    let name = name(number);
    json!({"name": name, "spec": {
        "domains": [format!("{name}.test")], "virtual_servers": ["https"], "certificates": [name], "pool": "web",
        "routes": [
            {"name": "api", "when": {"path": {"prefix": api_prefix}}, "action": {"pool": "api"}},
            {"name": "assets", "when": {"path": {"prefix": "/assets"}}, "response_headers": {"set": {"Cache-Control": "max-age=600"}}},
            {"name": "health", "when": {"path": {"exact": "/health"}}, "action": {"respond": {"status": 204}}},
        ],
    }})
}
