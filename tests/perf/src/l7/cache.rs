//! `bench cache`: the CPU time of a hit, beside nginx and Varnish.
//!
//! Invariant: every body is compared with the origin's, and misses are counted at the origin, not read from a header.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use ballast_test_support::Lab;
use clap::Args;

use super::certificate::Certificate;
use super::scenario::BARE;
use super::{Metrics, PEER_RATIO, TURN_COUNT, TURN_S, expect_two_cpus, medians, metrics, wrk};
use crate::Options;
use crate::procfs::Usage;
use crate::report::{Bar, Report};

mod client;
mod crash;
mod objects;
mod subjects;

use client::Client;
use objects::{Object, Origin};
use subjects::{Cache, MEMORY_BYTES};

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
const CPU: &str = "cpu_us_per_request";
const RATIO_LIMIT: f64 = 0.9;
/// A cache may skip writes while its disk is busy, so filling it can take several passes.
const FILL_PASS_MAX_COUNT: usize = 6;

const MEMORY: Row = Row {
    name: "memory",
    object_count: 1_000,
    object_bytes: 4 * KIB,
    range_bytes: None,
    has_tls: false,
};
const DISK: Row = Row {
    name: "disk",
    object_count: 10 * MEMORY_BYTES / (64 * KIB),
    object_bytes: 64 * KIB,
    ..MEMORY
};
const RANGES: Row = Row {
    name: "ranges",
    object_count: 1,
    object_bytes: 1024 * MIB,
    range_bytes: Some(256 * KIB),
    ..MEMORY
};
const ROWS: [Row; 5] = [
    MEMORY,
    DISK,
    RANGES,
    Row { name: "disk-tls", has_tls: true, ..DISK },
    Row { name: "ranges-tls", has_tls: true, ..RANGES },
];

#[derive(Clone, Debug, Args)]
pub(crate) struct CacheOptions {
    #[command(flatten)]
    pub(crate) common: Options,
    /// Rows to measure, separated by commas; all without it.
    #[arg(long, value_delimiter = ',', value_parser = ["memory", "disk", "ranges", "disk-tls", "ranges-tls", "sigkill"])]
    only: Vec<String>,
}

/// Uniformly random requests for objects of one size.
struct Row {
    name: &'static str,
    object_count: usize,
    object_bytes: usize,
    /// If set, each request is for this many bytes at a random offset.
    range_bytes: Option<usize>,
    /// Varnish has no TLS of its own, so only nginx is compared.
    has_tls: bool,
}

pub(crate) async fn run(options: &CacheOptions, rounds: u32) -> Result<Report> {
    ensure!(rounds > 0, "--rounds must be at least 1");
    expect_two_cpus()?;
    let wants = |row: &str| options.only.is_empty() || options.only.iter().any(|it| it == row);
    let mut report = Report::new("cache", rounds);
    for row in ROWS.iter().filter(|row| wants(row.name)) {
        report.add_row(row.compare(rounds).await.context(row.name)?);
    }
    if wants("sigkill") {
        report.add_row(crash::row().await.context("sigkill")?);
    }
    Ok(report)
}

impl Row {
    fn needs_disk(&self) -> bool {
        self.object_count * self.object_bytes > MEMORY_BYTES
    }

    async fn compare(&self, rounds: u32) -> Result<Report> {
        let lab = Lab::loopback()?;
        let origin = Origin::start(&lab).await?;
        let certificate = self.has_tls.then(|| Certificate::issue(&lab)).transpose()?;
        let certificate = certificate.as_ref();
        let (nginx, _nginx) = subjects::nginx(&lab, &origin, self, certificate).await?;
        let (varnish, _varnish) = match self.has_tls {
            true => (None, None),
            false => Some(subjects::varnish(&lab, &origin, self).await?).unzip(),
        };
        let (ballast, _cluster) =
            subjects::ballast(&lab, &origin, self.needs_disk(), certificate).await?;
        let caches: Vec<_> = [nginx, ballast].into_iter().chain(varnish).collect();
        for cache in &caches {
            self.fill(cache, &origin, certificate).await.context(cache.name)?;
            self.measure(&lab, cache, &origin, 0).await.context(cache.name)?;
        }
        let mut samples: BTreeMap<&str, Vec<Metrics>> = BTreeMap::new();
        for turn in 1..=(rounds * TURN_COUNT) as usize {
            for cache in caches.iter().cycle().skip(turn).take(caches.len()) {
                let metrics = self.measure(&lab, cache, &origin, turn).await.context(cache.name)?;
                eprint!("{} {:.2}, ", cache.name, metrics[CPU]);
                samples.entry(cache.name).or_default().push(metrics);
            }
            eprintln!("µs per request ({} {turn})", self.name);
        }
        let mut report = Report::new(self.name, rounds);
        report.versions = caches.into_iter().map(|cache| cache.version).collect();
        report.subjects =
            samples.iter().map(|(name, turns)| ((*name).to_owned(), medians(turns))).collect();
        let ratio = report
            .compare(PEER_RATIO, &samples, CPU, "ballast", &["nginx", "varnish"])
            .context("no peer")?;
        let total = |metric: &str| samples["ballast"].iter().map(|turn| turn[metric]).sum();
        report.bars = vec![
            Bar::at_most("CPU per request vs the better peer", ratio, RATIO_LIMIT),
            Bar::at_most("failed or wrong responses", total("failures"), 0.0),
            Bar::at_most("requests to the origin", total("misses"), 0.0),
        ];
        Ok(report)
    }

    /// Fetches everything until a whole pass consists of hits.
    async fn fill(
        &self,
        cache: &Cache,
        origin: &Origin,
        certificate: Option<&Certificate>,
    ) -> Result<()> {
        let mut client = Client::connect(cache.address, certificate).await?;
        let step = self.range_bytes.unwrap_or(self.object_bytes);
        for pass in 1..=FILL_PASS_MAX_COUNT {
            let before = origin.request_count();
            for id in 0..self.object_count {
                let object = Object { id, bytes: self.object_bytes };
                for start in (0..object.bytes).step_by(step) {
                    ensure!(
                        client.verify(object, start..start + step).await?,
                        "wrong response for {object:?} at {start}"
                    );
                }
            }
            match origin.request_count() - before {
                0 => return Ok(()),
                count => {
                    eprintln!(
                        "filling {}, pass {pass}: {count} requests to the origin",
                        cache.name
                    );
                }
            }
        }
        bail!("the cache still has misses after {FILL_PASS_MAX_COUNT} passes")
    }

    /// Each turn has its own random sequence: repeating one would find its objects in memory.
    async fn measure(
        &self,
        lab: &Lab,
        cache: &Cache,
        origin: &Origin,
        turn: usize,
    ) -> Result<Metrics> {
        let script = format!(
            "local seed, count, bytes, range, stride, path = {turn}, {}, {}, {}, {}, [[{}]]\n{}",
            self.object_count,
            self.object_bytes,
            self.range_bytes.unwrap_or(0),
            objects::STRIDE_BYTES,
            origin.pattern_file.display(),
            include_str!("cache/load.lua"),
        );
        let (before, request_count) = (Usage::of(cache.pid)?, origin.request_count());
        let scheme = if self.has_tls { "https" } else { "http" };
        let outcome =
            wrk::with_script(lab, &format!("{scheme}://{}/", cache.address), &script, TURN_S)
                .await?;
        let mut metrics = metrics(&BARE, &outcome, &Usage::of(cache.pid)?.since(before))?;
        let (failures, misses) = (outcome.failures, origin.request_count() - request_count);
        // Ballast's own failures are reported as bars. A peer's would make the comparison meaningless.
        ensure!(
            cache.name == "ballast" || (failures, misses) == (0, 0),
            "{failures} failures and {misses} misses"
        );
        metrics.insert("misses".to_owned(), misses as f64);
        Ok(metrics)
    }
}
