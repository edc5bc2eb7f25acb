//! Latency at fixed request rates, with and without [management work](super::chores).
//!
//! Invariant: during a turn, no other subject runs on the proxies' CPU, and all proxies have the nice value of Ballast's
//! worker. The other subjects and this process wait on the load generator's CPU, which preempts them.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use ballast_test_support::{Lab, process};

use super::certificate::Certificate;
use super::chores::Chores;
use super::load::Load;
use super::origin::Origin;
use super::scenario::{BARE, Listener};
use super::subject::{self, Running, Subject};
use super::{Metrics, PEERS, PROXY_CPU, TURN_COUNT, TURN_S, limit, medians, peers, references};
use crate::report::{Bar, Report};
use crate::statistics::median;

/// The request rates, in percent of what the slowest subject can serve.
const LOAD_PERCENTS: [u32; 3] = [30, 60, 90];
const P99_LIMIT: f64 = 1.0;
/// Of the ten changes per second that are attempted under load, at least five must be made.
const CHANGE_INTERVAL_LIMIT_MS: f64 = 200.0;
/// A percentile varies more than a mean, so these rows take this many times the turns of the others.
const TURN_FACTOR: u32 = 3;
/// The lowest nice value that Ballast gives its worker.
const NICE: &str = "-20";
/// The name of the ratio in each row.
pub(crate) const P99_RATIO: &str = "p99_vs_better_peer";

/// One row for each rate. With `is_busy`, the proxies do management work.
pub(super) async fn rows(origin: &Origin, is_busy: bool, rounds: u32) -> Result<Vec<Report>> {
    let lab = Lab::loopback()?;
    let certificate = Certificate::issue(&lab)?;
    let listeners: Vec<_> = Listener::ALL.into_iter().filter(|it| !it.is_recent()).collect();
    let mut subjects =
        vec![subject::ballast(&lab, origin, &certificate, PROXY_CPU, 1, &listeners).await?];
    let chores = if is_busy { Some(Chores::start(&lab, origin.load[0]).await?) } else { None };
    let sections = chores.as_ref().map(Chores::haproxy_sections).transpose()?.unwrap_or_default();
    subjects.push(peers::haproxy(&lab, origin, &certificate, &sections).await?);
    if let (Some(chores), Running::Cluster { cluster }) = (&chores, &subjects[0].running) {
        chores.configure(cluster).await?;
    } else {
        subjects.push(peers::nginx(&lab, origin, &certificate).await?);
        subjects.push(references::floor(&lab, origin).await?);
    }
    let load = Load { lab, certificate, members: origin.load.clone() };
    let bench = Bench { load, subjects, chores };
    for pid in bench.subjects.iter().map(|subject| subject.pid).chain([std::process::id()]) {
        bench.pin(pid, "1").await?;
    }
    for subject in bench.subjects.iter().filter(|subject| !subject.is_ballast()) {
        let mut command = bench.load.lab.host("client", 31)?.command("renice");
        command.args(["--priority", NICE, "--pid", &subject.pid.to_string()]);
        process::run(command, limit(0)).await?;
    }
    let capacity = bench.capacity().await?;
    let mut rows = Vec::new();
    for percent in LOAD_PERCENTS {
        let name = format!("{} {percent} %", if is_busy { "busy" } else { "idle" });
        rows.push(bench.row(&name, capacity * f64::from(percent) / 100.0, rounds).await?);
    }
    bench.pin(std::process::id(), "0,1").await?;
    Ok(rows)
}

struct Bench {
    load: Load,
    subjects: Vec<Subject>,
    chores: Option<Chores>,
}

impl Bench {
    /// Moves all threads of a process.
    async fn pin(&self, pid: u32, cpus: &str) -> Result<()> {
        let command = || -> Result<_> {
            let mut command = self.load.lab.host("client", 31)?.command("taskset");
            command.args(["--all-tasks", "--cpu-list", "--pid", cpus, &pid.to_string()]);
            Ok(command)
        };
        // It fails if a thread ends meanwhile.
        if process::run(command()?, limit(0)).await.is_err() {
            process::run(command()?, limit(0)).await?;
        }
        Ok(())
    }

    /// The requests per second of the slowest subject, as the median of three turns.
    async fn capacity(&self) -> Result<f64> {
        let mut rates = vec![Vec::new(); self.subjects.len()];
        for _ in 0..3 {
            for (subject, rates) in self.subjects.iter().zip(&mut rates) {
                rates.push(self.turn(subject, None, &mut 0).await?["requests_per_s"]);
            }
        }
        Ok(rates.iter().map(|rates| median(rates)).fold(f64::INFINITY, f64::min))
    }

    /// Sends `rate` requests per second, or as many as possible.
    async fn turn(
        &self,
        subject: &Subject,
        rate: Option<f64>,
        change_count: &mut u32,
    ) -> Result<Metrics> {
        self.pin(subject.pid, "0").await?;
        let requests = async {
            match rate {
                Some(rate) => self.load.send_at(subject, rate, TURN_S).await,
                None => self.load.send(subject, &BARE, TURN_S).await,
            }
        };
        let (earlier_count, mut scrape_count) = (*change_count, 0);
        let outcome = match &self.chores {
            None => requests.await?,
            Some(chores) => tokio::select! {
                outcome = requests => outcome?,
                Err(error) = chores.run(subject, change_count, &mut scrape_count) => return Err(error),
            },
        };
        self.pin(subject.pid, "1").await?;
        ensure!(outcome.failures == 0, "{} requests to {} failed", outcome.failures, subject.name);
        let metrics = [
            ("p50_us", outcome.p50_us),
            ("p99_us", outcome.p99_us),
            ("p999_us", outcome.p999_us),
            ("requests_per_s", outcome.requests as f64 / outcome.duration_s),
            ("changes_per_s", f64::from(*change_count - earlier_count) / outcome.duration_s),
            ("scrapes_per_s", f64::from(scrape_count) / outcome.duration_s),
        ];
        Ok(metrics.map(|(name, value)| (name.to_owned(), value)).into())
    }

    async fn row(&self, name: &str, rate: f64, rounds: u32) -> Result<Report> {
        let mut samples: BTreeMap<&str, Vec<Metrics>> = BTreeMap::new();
        let mut change_counts = vec![0; self.subjects.len()];
        for turn in 0..(rounds * TURN_COUNT * TURN_FACTOR) as usize {
            for place in 0..self.subjects.len() {
                let index = (turn + place) % self.subjects.len();
                let subject = &self.subjects[index];
                let metrics = self.turn(subject, Some(rate), &mut change_counts[index]).await?;
                eprint!("{} {:.0}, ", subject.name, metrics["p99_us"]);
                samples.entry(subject.name).or_default().push(metrics);
            }
            eprintln!("µs p99 at {rate:.0}/s ({name}, turn {})", turn + 1);
        }
        let mut report = Report::new(name, rounds);
        report.subjects =
            samples.iter().map(|(name, all)| ((*name).to_owned(), medians(all))).collect();
        let ratio =
            report.compare(P99_RATIO, &samples, "p99_us", "ballast", &PEERS).unwrap_or(f64::NAN);
        report.bars.push(Bar::at_most("p99 latency vs the better peer", ratio, P99_LIMIT));
        if self.chores.is_some() {
            let interval_ms = 1_000.0 / report.subjects["ballast"]["changes_per_s"];
            report.bars.push(Bar::at_most("ms per change", interval_ms, CHANGE_INTERVAL_LIMIT_MS));
        }
        Ok(report)
    }
}
