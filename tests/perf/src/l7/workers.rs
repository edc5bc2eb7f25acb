//! What additional workers cost.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::json;

use super::scenario::{self, BARE, Listener};
use super::station::Station;
use super::{Metrics, PACED_RATIO, PROXY_CPU, TURN_COUNT, medians, subject};
use crate::procfs::{ThreadTimes, Usage};
use crate::report::{Bar, Report};
use crate::statistics::median;

const BOTH_CPUS: &[&str] = &["taskset", "-c", "0,1"];
const CPU: &str = "cpu_us_per_request";
/// The most CPU time per request with two workers, relative to one.
const TWO_WORKERS_LIMIT: f64 = 1.1;
/// They are also compared at this share of one worker's capacity.
const EQUAL_LOAD: f64 = 0.7;
const IDLE_TIME: Duration = Duration::from_secs(10);
const CHANGE_COUNT: u32 = 21;

async fn start(cpus: &'static [&'static str], count: u16, listener: Listener) -> Result<Station> {
    Station::start_alone(async |lab, origin, certificate| {
        subject::ballast(lab, origin, certificate, cpus, count, &[listener]).await
    })
    .await
}

/// Compares two workers with one, in alternating turns. The second worker shares its CPU with the load generator.
pub(super) async fn two(rounds: u32) -> Result<Report> {
    let one = start(PROXY_CPU, 1, BARE.listener).await?;
    let two = start(BOTH_CPUS, 2, BARE.listener).await?;
    let (mut samples, mut paced_ratios) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
    for turn in 1..=rounds * TURN_COUNT {
        let (of_one, of_two) = (one.measure(&BARE).await?, two.measure(&BARE).await?);
        let rate = of_one["requests_per_s"] * EQUAL_LOAD;
        let paced = two.measure_at(rate).await?[CPU] / one.measure_at(rate).await?[CPU];
        eprintln!(
            "two-workers {turn}: {:.3}, {paced:.3} at {rate:.0}/s",
            of_two[CPU] / of_one[CPU]
        );
        samples.entry("one worker").or_default().push(of_one);
        samples.entry("two workers").or_default().push(of_two);
        paced_ratios.push(paced);
    }
    let mut report = Report::new("two-workers", rounds);
    report.subjects =
        samples.iter().map(|(name, all)| ((*name).to_owned(), medians(all))).collect();
    let ratio = report.compare("cpu_vs_one_worker", &samples, CPU, "two workers", &["one worker"]);
    report.ratios.insert(PACED_RATIO.to_owned(), median(&paced_ratios));
    let ratio = ratio.unwrap_or(f64::NAN);
    report.bars.push(Bar::at_most("CPU per request vs one worker", ratio, TWO_WORKERS_LIMIT));
    Ok(report)
}

/// Compares 64 workers with one, after they have served the whole site.
pub(super) async fn many() -> Result<Report> {
    let mut report = Report::new("many-workers", 1);
    for (name, count) in [("1 worker", 1), ("64 workers", 64)] {
        eprintln!("many-workers: {name}");
        report.subjects.insert(name.to_owned(), standing_costs(count).await?);
    }
    Ok(report)
}

async fn standing_costs(worker_count: u16) -> Result<Metrics> {
    let station = start(BOTH_CPUS, worker_count, Listener::Site).await?;
    station.measure(scenario::named("site-http1")?).await?;
    let (subject, mut changes_ms) = (&station.subject, Vec::new());
    for number in 0..CHANGE_COUNT {
        let started = Instant::now();
        subject.patch_pool("origin", &json!({"connect_timeout_ms": 1_000 + number})).await?;
        changes_ms.push(started.elapsed().as_secs_f64() * 1e3);
    }
    let before = ThreadTimes::of(subject.pid)?;
    let _idle = tokio::time::timeout(IDLE_TIME, std::future::pending::<()>()).await;
    let idle_us = ThreadTimes::of(subject.pid)?.us_since(&before);
    let metrics = [
        ("change_ms", median(&changes_ms)),
        ("idle_cpu_percent", idle_us / IDLE_TIME.as_secs_f64() / 1e4),
        ("rss_mib", Usage::of(subject.pid)?.rss_bytes as f64 / f64::from(1 << 20)),
    ];
    Ok(metrics.map(|(name, value)| (name.to_owned(), value)).into())
}
