//! `ballast-chaos`, which `cargo xtask chaos` runs: splits a number of faults into runs, executes them and reports.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use ballast_tests_chaos::check::{OUTCOME_CODES, Rules};
use ballast_tests_chaos::layout::{Deployment, Layout, Mode};
use ballast_tests_chaos::run::{Plan, Report, run};
use ballast_tests_chaos::schedule::Schedule;
use ballast_tests_chaos::{healthy, timeline};
use clap::{Parser, ValueEnum};
use tokio::signal::unix::{SignalKind, signal};

/// Most faults in one run. Each run has its own cluster and seed, so a failure can be repeated in minutes.
const RUN_FAULT_MAX_COUNT: usize = 12;
/// Longer than the 1.5 s after which a node counts an abandoned request as failed.
const CLIENT_TIMEOUT_MS: u64 = 2_000;

/// Injects random faults into real clusters, and checks what clients and the status show. Needs root.
#[derive(Parser)]
#[command(bin_name = "cargo xtask chaos")]
struct Arguments {
    /// The seed of the first run; each further run takes the next number. The default is the current time.
    #[arg(long)]
    seed: Option<u64>,
    /// Only this layout.
    #[arg(long)]
    layout: Option<Layout>,
    /// Only this mode.
    #[arg(long)]
    mode: Option<Mode>,
    /// How many faults to inject in all. The default is one run of 12 for each layout and mode.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    faults: Option<u32>,
    /// How many clusters run at the same time.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=32))]
    jobs: u8,
    /// Run the fixed schedule of the test suite on a pair in mode proxy.
    #[arg(long, conflicts_with_all = ["seed", "layout", "mode", "faults"])]
    short: bool,
    /// Inject no faults for this many minutes, and check that client errors and cancellations raise no alarm.
    #[arg(long, value_name = "MINUTES", conflicts_with_all = ["seed", "faults", "short", "without"])]
    healthy: Option<u32>,
    /// Turn a feature off, to show that the checks then fail.
    #[arg(long)]
    without: Option<Feature>,
    /// Where each run's timeline is saved, and the logs of those that fail.
    #[arg(long, default_value = "target/chaos")]
    output: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Feature {
    /// Ignore the problems that are derived from outcomes, such as site_failing.
    Outcomes,
    /// Set tracking.automatic to false.
    Failover,
}

/// A run, and the command that repeats it.
struct Job {
    name: String,
    command: String,
    plan: Plan,
}

#[derive(Clone, Copy, Default)]
struct Totals {
    faults: usize,
    actions: usize,
    writes: usize,
    violations: usize,
    errors: usize,
}

/// What the threads share.
struct Sweep {
    jobs: Vec<Job>,
    next: AtomicUsize,
    is_interrupted: AtomicBool,
    started: Instant,
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    if let Some(minute_count) = arguments.healthy {
        let (layout, mode) =
            (arguments.layout.unwrap_or(Layout::Pair), arguments.mode.unwrap_or(Mode::Proxy));
        let progress = |text: &str| println!("{text}");
        let count =
            until_signal(healthy::run(Deployment { layout, mode }, minute_count, &progress))?
                .context("interrupted")?;
        println!("✓ {count} requests raised no problem, moved no address and sent no notification");
        return Ok(ExitCode::SUCCESS);
    }
    let (jobs, started) = (jobs(&arguments)?, Instant::now());
    let fault_count: usize = jobs.iter().map(|it| it.plan.schedule.fault_count()).sum();
    println!(
        "{fault_count} faults in {} runs; timelines are saved in {}",
        jobs.len(),
        arguments.output.display()
    );
    let sweep =
        Sweep { jobs, next: AtomicUsize::new(0), is_interrupted: AtomicBool::new(false), started };
    let results: Vec<_> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..arguments.jobs).map(|_| scope.spawn(|| sweep.work())).collect();
        threads
            .into_iter()
            .flat_map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    });
    let has_passed = summarize(&results) && !sweep.is_interrupted.load(Relaxed);
    Ok(if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn jobs(arguments: &Arguments) -> Result<Vec<Job>> {
    let job = |name: String, options: String, deployment, schedule| {
        let without = arguments.without.map(|it| format!(" --without {it:?}").to_lowercase());
        let ignored_codes =
            if arguments.without == Some(Feature::Outcomes) { OUTCOME_CODES } else { &[] };
        let plan = Plan {
            deployment,
            schedule,
            rules: Rules { ignored_codes, ..Rules::PROMISED },
            client_timeout_ms: CLIENT_TIMEOUT_MS,
            is_automatic: arguments.without != Some(Feature::Failover),
            log_dir: Some(arguments.output.join(&name)),
        };
        Job {
            name,
            command: format!("cargo xtask chaos {options}{}", without.unwrap_or_default()),
            plan,
        }
    };
    if arguments.short {
        let (deployment, hold_ms) = (
            Deployment { layout: Layout::Pair, mode: Mode::Proxy },
            Rules::PROMISED.report_ms + 7_000,
        );
        return Ok(vec![job(
            "short".to_owned(),
            "--short".to_owned(),
            deployment,
            Schedule::short(hold_ms),
        )]);
    }
    let layouts = Layout::value_variants()
        .iter()
        .filter(|it| arguments.layout.is_none_or(|only| only == **it));
    let modes =
        Mode::value_variants().iter().filter(|it| arguments.mode.is_none_or(|only| only == **it));
    let deployments: Vec<_> = layouts
        .flat_map(|&layout| modes.clone().map(move |&mode| Deployment { layout, mode }))
        .collect();
    let total_count =
        arguments.faults.map_or(deployments.len() * RUN_FAULT_MAX_COUNT, |it| it as usize);
    let first_seed =
        arguments.seed.unwrap_or(SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs());
    let runs =
        (0..total_count).step_by(RUN_FAULT_MAX_COUNT).zip(deployments.into_iter().cycle()).zip(0..);
    let jobs = runs.map(|((done_count, deployment), number)| {
        let (seed, count) =
            (first_seed.wrapping_add(number), RUN_FAULT_MAX_COUNT.min(total_count - done_count));
        let name = format!("{:?}-{:?}-{seed}", deployment.layout, deployment.mode).to_lowercase();
        let options = format!("--seed {seed} {deployment} --faults {count}");
        job(name, options, deployment, Schedule::generate(seed, deployment.layout, count))
    });
    Ok(jobs.collect())
}

impl Sweep {
    /// Executes runs until none is left.
    fn work(&self) -> Vec<(&Job, Totals)> {
        let mut results = Vec::new();
        while !self.is_interrupted.load(Relaxed) {
            let index = self.next.fetch_add(1, Relaxed);
            let Some(job) = self.jobs.get(index) else { break };
            let progress = |text: &str| {
                let elapsed_s = self.started.elapsed().as_secs();
                println!(
                    "{:3}:{:02} run {}/{} {}: {text}",
                    elapsed_s / 60,
                    elapsed_s % 60,
                    index + 1,
                    self.jobs.len(),
                    job.name
                );
            };
            progress("starting");
            match self.execute(job, &progress).and_then(|report| conclude(job, &report, &progress))
            {
                Ok(totals) => results.push((job, totals)),
                Err(_) if self.is_interrupted.load(Relaxed) => progress("interrupted"),
                Err(error) => {
                    progress(&format!("✗ {error:#}"));
                    results.push((job, Totals { errors: 1, ..Totals::default() }));
                }
            }
        }
        results
    }

    fn execute(&self, job: &Job, progress: &dyn Fn(&str)) -> Result<Report> {
        let report = until_signal(run(&job.plan, progress))?;
        self.is_interrupted.fetch_or(report.is_none(), Relaxed);
        report.context("interrupted")
    }
}

/// Returns none if a signal has ended the work, which removes its lab.
fn until_signal<T>(work: impl Future<Output = Result<T>>) -> Result<Option<T>> {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    runtime.block_on(async {
        let (mut interrupt, mut terminate) =
            (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        tokio::select! {
            biased;
            _ = interrupt.recv() => Ok(None),
            _ = terminate.recv() => Ok(None),
            result = work => result.map(Some),
        }
    })
}

/// Saves the timeline of a run, and prints its result.
fn conclude(job: &Job, report: &Report, progress: &dyn Fn(&str)) -> Result<Totals> {
    let Report { history, violations, error } = report;
    let dir = job.plan.log_dir.as_ref().context("every run has a directory")?;
    fs::create_dir_all(dir)?;
    fs::write(
        dir.join("timeline.txt"),
        format!("{}\n{}", job.command, timeline::whole(history, violations)),
    )?;
    let totals = Totals {
        faults: history.faults.len(),
        actions: history.actions.iter().filter(|it| it.error.is_none()).count(),
        writes: history.writes.len(),
        violations: violations.len(),
        errors: error.iter().count(),
    };
    if report.has_passed() {
        progress(&format!(
            "✓ {} faults, {} actions, {} writes",
            totals.faults, totals.actions, totals.writes
        ));
    } else {
        let causes = violations
            .iter()
            .map(ToString::to_string)
            .chain(error.iter().map(|it| format!("{it:#}")));
        let causes: String = causes.map(|it| format!("✗ {it}\n")).collect();
        let excerpt = timeline::excerpt(history, violations);
        progress(&format!(
            "failed\n{excerpt}{causes}logs: {}\nrepeat: {}",
            dir.display(),
            job.command
        ));
    }
    Ok(totals)
}

/// Prints the totals of each deployment. Returns whether all runs passed.
fn summarize(results: &[(&Job, Totals)]) -> bool {
    let mut sums = BTreeMap::<Deployment, Totals>::new();
    for (job, totals) in results {
        let sum = sums.entry(job.plan.deployment).or_default();
        sum.faults += totals.faults;
        sum.actions += totals.actions;
        sum.writes += totals.writes;
        sum.violations += totals.violations;
        sum.errors += totals.errors;
    }
    println!("\n{:32} faults actions writes violations errors", "");
    for (deployment, Totals { faults, actions, writes, violations, errors }) in sums {
        println!("{deployment:32} {faults:6} {actions:7} {writes:6} {violations:10} {errors:6}");
    }
    let failed: Vec<_> = results.iter().filter(|(_, it)| it.violations + it.errors > 0).collect();
    for (job, _) in &failed {
        println!("✗ {}", job.command);
    }
    failed.is_empty()
}
