//! Benchmarks the console in a browser: the size and time of the first load, the responsiveness of a list with
//! thousands of entries, the time to open the main pages of a large configuration, and a node's CPU usage while the
//! console is open.
//!
//! `tests/browser/measure.js` drives the browser.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ballast_test_support::{Cluster, Lab, Node};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::procfs::Usage;
use crate::report::{Bar, Report};
use crate::statistics::{median, percentile};

const SITE_COUNT: u16 = 5_000;
const POOL_COUNT: u16 = 500;
const FIRST_PORT: u16 = 10_000;
/// How long CPU usage is measured, first without the console and then with it.
const WINDOW: Duration = Duration::from_secs(20);

const FIRST_LOAD_LIMIT_KB: f64 = 600.0;
const INTERACTIVE_LIMIT_MS: f64 = 1_500.0;
const KEY_LIMIT_MS: f64 = 100.0;
const PAGE_LIMIT_MS: f64 = 1_000.0;
const WATCHING_LIMIT_PERCENT: f64 = 1.0;

/// The browser's measurements.
#[derive(Debug, Deserialize)]
struct Figures {
    bytes: f64,
    times_ms: Vec<f64>,
}

/// Measures `rounds` first loads, and as many searches.
pub(crate) async fn run(rounds: u32) -> Result<Report> {
    let lab = Lab::new()?;
    let cluster = Cluster::three_nodes(&lab).await?;
    let alone_percent = cpu_percent(&cluster.nodes[0]).await?;
    let watching = Browser::start("watch", &cluster, rounds).await?;
    let watched_percent = cpu_percent(&cluster.nodes[0]).await?;
    watching.end()?;
    let load = Browser::start("load", &cluster, rounds).await?.end()?;
    let pages = measure_pages(rounds).await?;
    cluster.apply(&declaration()).await?;
    let list = Browser::start("list", &cluster, rounds).await?.end()?;

    let load_kb = load.bytes / 1e3;
    let interactive_ms = median(&load.times_ms);
    let key_ms = percentile(&list.times_ms, 1.0);
    let page_ms = percentile(&pages.times_ms, 1.0);
    let watching_percent = (watched_percent - alone_percent).max(0.0);
    let mut report = Report::new("console", rounds);
    let figures = [
        ("first_load_kb", load_kb),
        ("interactive_ms", interactive_ms),
        ("key_p50_ms", median(&list.times_ms)),
        ("key_max_ms", key_ms),
        ("page_p50_ms", median(&pages.times_ms)),
        ("page_max_ms", page_ms),
        ("watching_cpu_percent", watching_percent),
    ];
    let figures = figures.into_iter().map(|(name, value)| (name.to_owned(), value));
    report.subjects.insert("console".to_owned(), figures.collect());
    report.bars = vec![
        Bar::at_most("first load, compressed, kB", load_kb, FIRST_LOAD_LIMIT_KB),
        Bar::at_most("first load until one can type, ms", interactive_ms, INTERACTIVE_LIMIT_MS),
        Bar::at_most("a key in the search of 5,000 virtual servers, ms", key_ms, KEY_LIMIT_MS),
        Bar::at_most("slowest page with 500 pools and 1,000 sites, ms", page_ms, PAGE_LIMIT_MS),
        Bar::at_most(
            "CPU of a node while somebody watches, % of a core",
            watching_percent,
            WATCHING_LIMIT_PERCENT,
        ),
    ];
    Ok(report)
}

/// Opens the main pages on a separate cluster, which has 500 pools of 50 members and 1,000 sites.
async fn measure_pages(rounds: u32) -> Result<Figures> {
    let lab = Lab::new()?;
    let cluster = Cluster::three_nodes(&lab).await?;
    let pools = (0..POOL_COUNT).map(|number| {
        // 1,000 machines, each in 25 pools.
        let member = |at: u16| {
            let address = format!("127.1.{}.{}", number % 20, at + 1);
            json!({ "name": format!("member-{at}"), "address": address, "port": 8_000 + number })
        };
        let members: Vec<_> = (0..50).map(member).collect();
        json!({ "name": format!("pool-{number}"), "spec": { "members": members } })
    });
    let sites = (0..2 * POOL_COUNT).map(|number| {
        json!({ "name": format!("site-{number}"), "spec": {
            "domains": [format!("site-{number}.example.com")],
            "virtual_servers": ["http"],
            "pool": format!("pool-{}", number % POOL_COUNT),
        }})
    });
    let server = json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [FIRST_PORT], "sites_only": true });
    let config = json!({
        "pools": pools.collect::<Vec<_>>(),
        "sites": sites.collect::<Vec<_>>(),
        "virtual_servers": [{ "name": "http", "spec": server }],
    });
    cluster.apply(&config).await?;
    Browser::start("pages", &cluster, rounds).await?.end()
}

fn declaration() -> Value {
    let sites = (0..SITE_COUNT).map(|number| {
        json!({ "name": format!("site-{number:05}"), "spec": {
            "protocol": "http",
            "addresses": ["0.0.0.0"],
            "ports": [FIRST_PORT + number],
            "pool": "web",
        }})
    });
    let members = json!([{ "address": "127.0.0.1", "port": 8_080 }]);
    json!({
        "pools": [{ "name": "web", "spec": { "members": members } }],
        "virtual_servers": sites.collect::<Vec<_>>(),
    })
}

/// Measures a node's CPU usage, as a percentage of one core.
async fn cpu_percent(node: &Node) -> Result<f64> {
    let pid = node.pid().context("every node runs")?;
    let (before, started) = (Usage::of(pid)?, Instant::now());
    // This delay is the measurement window.
    let nothing = tokio::time::timeout(WINDOW, std::future::pending::<()>()).await;
    drop(nothing);
    let elapsed_us = started.elapsed().as_secs_f64() * 1e6;
    Ok(Usage::of(pid)?.since(before).cpu_us / elapsed_us * 100.0)
}

/// A browser that has completed its task, and keeps running until it is stopped.
struct Browser {
    process: Child,
    figures: Option<Figures>,
}

impl Browser {
    /// Runs `task` in a browser against the first node, and waits for it to complete.
    async fn start(task: &str, cluster: &Cluster, rounds: u32) -> Result<Self> {
        // `cargo xtask` sets this variable, so that the benchmark works from any directory.
        let folder = std::env::var_os("BALLAST_BROWSER_DIR").map(PathBuf::from);
        let folder = folder.unwrap_or_else(|| PathBuf::from("tests/browser"));
        let mut process = Command::new("node")
            .args(["measure.js", task])
            .arg(format!("https://{}", cluster.nodes[0].console()))
            .arg(rounds.to_string())
            .env("PASSWORD", cluster.password())
            .current_dir(&folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .with_context(|| format!("starting Node.js in {}", folder.display()))?;
        let said = process.stdout.take();
        let mut browser = Self { process, figures: None };
        let reading = tokio::task::spawn_blocking(move || {
            let mut line = String::new();
            BufReader::new(said.context("its output is a pipe")?).read_line(&mut line)?;
            anyhow::Ok(line)
        });
        let line = reading.await??;
        let figures = serde_json::from_str(&line);
        browser.figures = Some(figures.with_context(|| format!("{task}: it said {line:?}"))?);
        Ok(browser)
    }

    /// Stops the browser and returns its measurements.
    fn end(mut self) -> Result<Figures> {
        drop(self.process.stdin.take());
        ensure!(self.process.wait()?.success(), "the browser did not end as it should");
        self.figures.take().context("it has done its task")
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Errors are ignored, because the process may have exited already.
        let _ended = self.process.kill().and_then(|()| self.process.wait());
    }
}
