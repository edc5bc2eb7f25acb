//! The HTTP data plane: Ballast, HAProxy and nginx at the same time, one worker each.
//!
//! The proxies share CPU 0; load and origin share CPU 1. All do the same to a request: pick a
//! member, reuse a connection to it, add X-Forwarded-For, -Proto, -Host and -Port; or pass bytes on.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_test_support::{Lab, wait_for};
use clap::Args;
use futures_util::future::try_join_all;
use tokio::net::TcpStream;

use crate::Options;
use crate::driver::Outcome;
use crate::procfs::Usage;
use crate::report::{Bar, Report};
use crate::statistics::median;

mod baseline;
pub(crate) mod cache;
mod certificate;
mod chores;
mod content;
mod document;
mod drive;
mod h2load;
#[cfg(test)]
mod instructions;
mod latency;
mod load;
mod memory;
pub(crate) mod mesh;
mod origin;
mod peers;
mod program;
mod references;
mod scenario;
mod script;
pub(crate) mod sites;
mod station;
mod strace;
mod subject;
pub(crate) mod waf;
mod whole_site;
mod workers;
mod wrk;

use certificate::Certificate;
use load::Load;
use origin::Origin;
pub(crate) use origin::start_nginx;
use references::FLOOR;
use scenario::{BARE, Cost, FLOOR_LIMIT, Generator, Listener, SCENARIOS, Scenario};
use station::Station;
pub(crate) use station::share_cpu;
use subject::Subject;

/// The proxies' CPU, and the one of origin and load.
const PROXY_CPU: &[&str] = &["taskset", "-c", "0"];
pub(crate) const LOAD_CPU: &[&str] = &["taskset", "-c", "1"];
const LOAD_CPU_INDEX: usize = 1;

/// Length of a turn. Short: the machine beneath changes its speed within seconds, and those who are compared should
/// all see the same of it.
const TURN_S: u32 = 1;
/// Turns that each subject has in a round.
const TURN_COUNT: u32 = 5;

/// Length of the run under strace; that one is slow, and only its counts are used.
const TRACE_S: u32 = 2;

const START_LIMIT: Duration = Duration::from_secs(20);

/// The names of ratios.
const PEER_RATIO: &str = "cpu_vs_better_peer";
const FLOOR_RATIO: &str = "cpu_vs_floor";
const PACKAGED_RATIO: &str = "packaged_cpu_vs_better_peer";
/// What a request costs two workers relative to one, at the same rate.
const PACED_RATIO: &str = "paced_cpu_vs_one_worker";

/// The name of a second build of Ballast.
const PACKAGED: &str = "packaged";

/// What a request of a kept connection may cost.
const SYSCALL_LIMIT: f64 = 5.0;
const CONTEXT_SWITCH_LIMIT: f64 = 0.05;

/// The peers that ballast is compared with.
const PEERS: [&str; 2] = ["haproxy", "nginx"];

#[derive(Clone, Debug, Args)]
pub(crate) struct L7Options {
    #[command(flatten)]
    pub(crate) common: Options,
    /// Rows to measure, separated by commas; all without it. `memory`, `two-workers`, `many-workers`, `latency-idle` and
    /// `latency-busy` are rows too.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Compares with another build of `ballastd` instead of the peers: no row may cost more than 2 % above it.
    #[arg(long, value_name = "BALLASTD", conflicts_with = "document")]
    baseline: Option<PathBuf>,
    /// Also measures this build of `ballastd`, such as the one from `cargo xtask build --profile dist`.
    #[arg(long, value_name = "BALLASTD", conflicts_with = "baseline")]
    packaged: Option<PathBuf>,
    /// The document whose sections `l7` and `latency` are replaced.
    #[arg(long)]
    document: Option<PathBuf>,
}

impl L7Options {
    fn wants(&self, row: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|only| only == row)
    }
}

type Metrics = BTreeMap<String, f64>;

/// Everything that is running.
struct Bench {
    /// This build of Ballast comes first.
    stations: Vec<Station>,
}

fn expect_two_cpus() -> Result<()> {
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    ensure!(cpus >= 2, "two CPUs are needed: one for the proxy, one for load and origin");
    Ok(())
}

/// Measures `rounds` rounds of each row.
pub(crate) async fn run(options: &L7Options, rounds: u32) -> Result<Report> {
    ensure!(rounds > 0, "no rounds");
    expect_two_cpus()?;
    let scenarios: Vec<_> = SCENARIOS.iter().filter(|it| options.wants(it.name)).collect();
    if let Some(program) = &options.baseline {
        // Older builds have no filters, so those rows must be named.
        let is_compared = |it: &&Scenario| !it.listener.is_recent() || !options.only.is_empty();
        let scenarios: Vec<_> = scenarios.into_iter().filter(is_compared).collect();
        ensure!(!scenarios.is_empty(), "no row that sends load has such a name");
        return baseline::compare(program, &scenarios, rounds).await;
    }
    let mut stations = vec![
        Station::of_build(None, &Listener::ALL).await?,
        Station::start(async |lab, origin, certificate| {
            peers::haproxy(lab, origin, certificate, "").await
        })
        .await?,
        Station::start(peers::nginx).await?,
        Station::start(async |lab, origin, _| references::floor(lab, origin).await).await?,
    ];
    if program::unpacked().is_some() {
        stations.push(Station::start(references::caddy).await?);
    }
    let mut report = Report::new("l7", rounds);
    let versions = stations.iter().map(|it| it.subject.version.clone());
    report.versions = versions.filter(|version| !version.is_empty()).collect();
    eprintln!("{}", report.versions.join(", "));
    if let Some(program) = &options.packaged {
        let mut packaged = Station::of_build(Some(program), &Listener::ALL).await?;
        packaged.subject.name = PACKAGED;
        stations.push(packaged);
    }
    let bench = Bench { stations };
    for scenario in scenarios {
        report.add_row(bench.row(scenario, rounds).await.context(scenario.name)?);
    }
    if options.wants("memory") {
        report.add_row(memory::row(&bench.stations[0]).await.context("memory")?);
    }
    drop(bench);
    if options.wants("two-workers") {
        report.add_row(workers::two(rounds).await.context("two-workers")?);
    }
    if options.wants("many-workers") {
        report.add_row(workers::many().await.context("many-workers")?);
    }
    let lab = Lab::loopback()?;
    let origin = Origin::start(&lab).await?;
    for (name, is_busy) in [("latency-idle", false), ("latency-busy", true)] {
        if options.wants(name) {
            let rows = latency::rows(&origin, is_busy, rounds).await.context(name)?;
            rows.into_iter().for_each(|row| report.add_row(row));
        }
    }
    ensure!(!report.rows.is_empty(), "no row has such a name");
    if let Some(path) = &options.document {
        document::write(path, &report)?;
    }
    Ok(report)
}

impl Bench {
    async fn row(&self, scenario: &Scenario, rounds: u32) -> Result<Report> {
        let (shown, unit) = scenario.cost.shown();
        let mut stations: Vec<_> = self
            .stations
            .iter()
            .filter(|it| it.subject.listeners.contains_key(&scenario.listener))
            .collect();
        let mut samples: BTreeMap<&str, Vec<Metrics>> = BTreeMap::new();
        // Warm up, because the first requests cost more than later ones.
        try_join_all(stations.iter().map(|it| it.measure(scenario))).await?;
        for turn in 0..rounds * TURN_COUNT {
            // Another load starts first in each turn.
            stations.rotate_left(1);
            let measured = try_join_all(stations.iter().map(|it| it.measure(scenario))).await?;
            for (Station { subject, .. }, metrics) in stations.iter().zip(measured) {
                // An error costs less than an answer: who gives some would look good.
                let is_sound = subject.is_ballast() || metrics["failures"] == 0.0;
                ensure!(is_sound, "{} requests to {} failed", metrics["failures"], subject.name);
                eprint!("{} {:.2}, ", subject.name, metrics[shown]);
                samples.entry(subject.name).or_default().push(metrics);
            }
            eprintln!("{unit} ({} {})", scenario.name, turn + 1);
        }
        let mut report = Report::new(scenario.name, rounds);
        for (name, samples) in &samples {
            report.subjects.insert((*name).to_owned(), medians(samples));
        }
        let metric = scenario.cost.metric();
        let ratio =
            report.compare(PEER_RATIO, &samples, metric, "ballast", &PEERS).context("no peer")?;
        report.compare(PACKAGED_RATIO, &samples, metric, PACKAGED, &PEERS);
        if let Some(limit) = scenario.ratio_limit {
            report.bars.push(Bar::at_most("CPU per request vs the better peer", ratio, limit));
        }
        if let Some(ratio) = report.compare(FLOOR_RATIO, &samples, metric, "ballast", &[FLOOR])
            && scenario.has_floor
        {
            report.bars.push(Bar::at_most("CPU per request vs the floor", ratio, FLOOR_LIMIT));
        }
        report.shown = Some((shown.to_owned(), unit.to_owned()));
        let failures = samples["ballast"].iter().map(|metrics| metrics["failures"]).sum();
        report.bars.push(Bar::at_most("failed requests", failures, 0.0));
        if scenario.is_close_up {
            self.look_closer(&mut report).await?;
        }
        Ok(report)
    }

    /// What a request costs besides CPU time.
    async fn look_closer(&self, report: &mut Report) -> Result<()> {
        for station @ Station { subject, load, .. } in &self.stations {
            let syscalls = strace::count(&load.lab, subject).await?;
            let metrics = report.subjects.entry(subject.name.to_owned()).or_default();
            // Measured alone, because proxies that share a CPU interrupt each other.
            metrics
                .extend(station.measure(&BARE).await?.remove_entry("context_switches_per_request"));
            metrics.insert("syscalls_per_request".to_owned(), syscalls);
        }
        let of = |subject: &str, metric: &str| report.subjects[subject][metric];
        let bars = [
            Bar::at_most(
                "system calls per request",
                of("ballast", "syscalls_per_request"),
                SYSCALL_LIMIT,
            ),
            Bar::at_most(
                "context switches per request",
                of("ballast", "context_switches_per_request"),
                CONTEXT_SWITCH_LIMIT,
            ),
        ];
        report.bars.extend(bars);
        Ok(())
    }
}

/// Ballast alone, for whoever looks at what it does with other means.
pub(crate) struct Alone {
    load: Load,
    subject: Subject,
    _origin: Origin,
}

impl Alone {
    /// Starts origin and ballast, the latter behind `wrapper` and configured for at least `rows`.
    pub(crate) async fn start(
        lab: &Lab,
        wrapper: &'static [&'static str],
        rows: &[&str],
    ) -> Result<Self> {
        let wanted = SCENARIOS.iter().filter(|it| rows.contains(&it.name)).map(|it| it.listener);
        let wanted: Vec<_> = wanted.collect();
        expect_two_cpus()?;
        let origin = Origin::start(lab).await?;
        let certificate = Certificate::issue(lab)?;
        let subject = subject::ballast(lab, &origin, &certificate, wrapper, 1, &wanted).await?;
        let load = Load { lab: lab.clone(), certificate, members: origin.load.clone() };
        Ok(Self { load, subject, _origin: origin })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.subject.pid
    }

    /// Applies a merge patch to the spec of every pool.
    pub(crate) async fn patch_pools(&self, spec: &serde_json::Value) -> Result<()> {
        let subject::Running::Cluster { cluster } = &self.subject.running else { return Ok(()) };
        for pool in cluster.client().list_all::<ballast_model::PoolSpec>().await? {
            self.subject.patch_pool(&pool.name, spec).await?;
        }
        Ok(())
    }

    /// Requests as the row `name` has them, for `seconds`.
    pub(crate) async fn send(&self, name: &str, seconds: u32) -> Result<Outcome> {
        let scenario = scenario::named(name)?;
        self.load.send(&self.subject, scenario, seconds).await.context(scenario.name)
    }

    /// Stops ballast as a user does, and waits until its process has ended.
    pub(crate) async fn stop(self) -> Result<()> {
        self.subject.stop().await
    }
}

/// What the rows are called that send load.
pub(crate) fn rows() -> impl Iterator<Item = &'static str> {
    SCENARIOS.iter().map(|scenario| scenario.name)
}

/// What a request has cost, in the units that a scenario asks for.
fn metrics(scenario: &Scenario, outcome: &Outcome, usage: &Usage) -> Result<Metrics> {
    let requests = outcome.requests as f64;
    let bytes = outcome.bytes as f64;
    // Of large content few answers may have ended.
    ensure!(requests > 0.0 || bytes > 0.0, "it answered nothing");
    if let Generator::Handshakes { resumed } = scenario.generator {
        // The first handshake of each client has no session to resume.
        let later = (requests - crate::driver::handshakes::CLIENT_COUNT as f64).max(1.0);
        let share = outcome.resumed as f64 / later;
        let is_as_asked = if resumed { share > 0.95 } else { share == 0.0 };
        ensure!(is_as_asked, "{:.1} % of its handshakes resumed a session", share * 100.0);
    }
    let of_cost = match scenario.cost {
        Cost::Request => vec![("requests_per_cpu_s", requests / usage.cpu_us * 1e6)],
        Cost::Gigabyte | Cost::Bandwidth => vec![
            ("cpu_ms_per_gb", usage.cpu_us / 1e3 / (bytes / 1e9)),
            ("gbit_per_cpu_s", bytes * 8.0 / 1e9 / (usage.cpu_us / 1e6)),
            ("gbit_per_s", bytes * 8.0 / 1e9 / outcome.duration_s),
        ],
        // One to the member, one back.
        Cost::Datagram => vec![
            ("cpu_us_per_datagram", usage.cpu_us / (2.0 * requests)),
            ("datagrams_per_cpu_s", 2.0 * requests / usage.cpu_us * 1e6),
        ],
    };
    let of_cost = of_cost.into_iter().map(|(name, value)| (name.to_owned(), value));
    let requests = requests.max(1.0);
    Ok(of_cost
        .chain([
            ("cpu_us_per_request".to_owned(), usage.cpu_us / requests),
            ("kernel_us_per_request".to_owned(), usage.kernel_us / requests),
            ("context_switches_per_request".to_owned(), usage.context_switches as f64 / requests),
            ("bytes_per_request".to_owned(), bytes / requests),
            ("requests_per_s".to_owned(), requests / outcome.duration_s),
            ("busy_share".to_owned(), usage.cpu_us / 1e6 / outcome.duration_s),
            ("p50_us".to_owned(), outcome.p50_us),
            ("p99_us".to_owned(), outcome.p99_us),
            ("failures".to_owned(), outcome.failures as f64),
        ])
        .collect())
}

fn medians(samples: &[Metrics]) -> Metrics {
    let names = samples.first().map(|metrics| metrics.keys().cloned()).into_iter().flatten();
    names
        .map(|name| {
            let values: Vec<f64> = samples.iter().map(|metrics| metrics[&name]).collect();
            let value = median(&values);
            (name, value)
        })
        .collect()
}

/// Longest time for a run of `seconds` to end.
fn limit(seconds: u32) -> Duration {
    Duration::from_secs(u64::from(seconds) + 20)
}

async fn listening(address: std::net::SocketAddr) -> Result<()> {
    wait_for(&format!("{address} to accept connections"), START_LIMIT, async || {
        TcpStream::connect(address).await.is_ok()
    })
    .await
}

#[cfg(test)]
mod tests;
