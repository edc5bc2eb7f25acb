//! Benchmarks: ratios to peers in alternated rounds on one machine, and the bars that must hold.
//!
//! Absolute rates swing with the machine; CPU per request, counts per request and ratios within a
//! round do not, so only those are held against bars.

#![forbid(unsafe_code)]

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::{Args, Parser, Subcommand};

mod autopilot;
mod console;
mod dns;
mod document;
mod driver;
mod failover;
mod idle;
mod l4;
mod l7;
mod mesh_control;
mod procfs;
mod profile;
mod propagation;
mod report;
mod routing;
mod saturation;
mod scale;
mod statistics;
mod train;
mod write;

use crate::report::Report;

#[derive(Parser)]
#[command(about = "Measures Ballast")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Bench(Bench),
    /// Where the instructions of a keep-alive request go.
    Profile(profile::ProfileOptions),
    /// Every kind of load once, for a build that counts what it runs.
    Train(train::TrainOptions),
    /// Makes load; what the benchmarks start.
    #[command(subcommand, hide = true)]
    Drive(driver::Drive),
}

#[derive(Subcommand)]
enum Bench {
    /// The HTTP data plane beside HAProxy and nginx.
    L7(l7::L7Options),
    /// Packets that the kernel forwards, beside nftables and HAProxy.
    L4(l4::L4Options),
    /// Cache hits beside nginx and Varnish, and what the disk tier keeps after SIGKILL.
    Cache(l7::cache::CacheOptions),
    /// The WAF with CRS, beside nginx with libmodsecurity.
    Waf(Options),
    /// The adaptive algorithm beside HAProxy, and the digital twin against reality.
    Autopilot(autopilot::AutopilotOptions),
    /// Two sidecars beside two HAProxy processes with mTLS, and a change that reaches 1,000 sidecars.
    Mesh(Options),
    /// The DNS responder beside Knot with its geoip module.
    Dns(Options),
    /// How long routers and DNS take to notice a dead node or site.
    Routing(Options),
    /// From a write to its effect on three nodes.
    Propagation(Options),
    /// What a node costs that has nothing to do.
    Idle(Options),
    /// How long a virtual address is silent, beside keepalived with HAProxy.
    Failover(failover::FailoverOptions),
    /// Whether saturated CPUs cause a false failover.
    Saturation(saturation::SaturationOptions),
    /// The console in a browser.
    Console(Options),
    /// 10,000 virtual servers with 100,000 members.
    Scale(Options),
    /// 10,000 sites on one port, beside one site.
    Sites(Options),
    /// Durable writes a second, beside etcd.
    Write(Options),
}

#[derive(Clone, Debug, Args)]
struct Options {
    /// How many alternated rounds; for `propagation` and `scale`, how many writes.
    #[arg(long)]
    rounds: Option<u32>,
    /// Where to write the result as JSON.
    #[arg(long)]
    json: Option<PathBuf>,
    /// Exit 1 when a bar does not hold.
    #[arg(long)]
    check: bool,
}

fn main() -> ExitCode {
    let outcome = match Arguments::parse().command {
        Command::Drive(drive) => driver::run(&drive).map(|()| true),
        Command::Profile(options) => tokio::runtime::Runtime::new()
            .map_err(anyhow::Error::from)
            .and_then(|runtime| runtime.block_on(profile::run(&options)))
            .map(|()| true),
        Command::Train(options) => tokio::runtime::Runtime::new()
            .map_err(anyhow::Error::from)
            .and_then(|runtime| runtime.block_on(train::run(&options)))
            .map(|()| true),
        Command::Bench(bench) => tokio::runtime::Runtime::new()
            .map_err(anyhow::Error::from)
            .and_then(|runtime| runtime.block_on(measure(bench))),
    };
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("✗ {error:#}");
            ExitCode::from(2)
        }
    }
}

/// Measures, reports, and says whether the caller should be content.
async fn measure(bench: Bench) -> Result<bool> {
    let (options, report): (Options, Report) = match bench {
        Bench::L7(options) => {
            let rounds = options.common.rounds.unwrap_or(6);
            (options.common.clone(), l7::run(&options, rounds).await?)
        }
        Bench::Cache(options) => {
            let rounds = options.common.rounds.unwrap_or(2);
            (options.common.clone(), l7::cache::run(&options, rounds).await?)
        }
        Bench::L4(options) => {
            let rounds = options.common.rounds.unwrap_or(5);
            (options.common.clone(), l4::run(&options, rounds).await?)
        }
        Bench::Propagation(options) => {
            (options.clone(), propagation::run(options.rounds.unwrap_or(300)).await?)
        }
        Bench::Waf(options) => (options.clone(), l7::waf::run(options.rounds.unwrap_or(6)).await?),
        Bench::Autopilot(options) => (
            options.common.clone(),
            autopilot::run(&options, options.common.rounds.unwrap_or(5)).await?,
        ),
        Bench::Mesh(options) => {
            (options.clone(), l7::mesh::run(options.rounds.unwrap_or(10)).await?)
        }
        Bench::Dns(options) => (options.clone(), dns::run(options.rounds.unwrap_or(10)).await?),
        Bench::Routing(options) => {
            (options.clone(), routing::run(options.rounds.unwrap_or(10)).await?)
        }
        Bench::Idle(options) => (options.clone(), idle::run(options.rounds.unwrap_or(1)).await?),
        Bench::Failover(options) => {
            let rounds = options.common.rounds.unwrap_or(50);
            (options.common.clone(), failover::run(&options, rounds).await?)
        }
        Bench::Saturation(options) => (options.common.clone(), saturation::run(&options).await?),
        Bench::Scale(options) => {
            (options.clone(), scale::run(options.rounds.unwrap_or(300)).await?)
        }
        Bench::Console(options) => {
            (options.clone(), console::run(options.rounds.unwrap_or(5)).await?)
        }
        Bench::Sites(options) => {
            (options.clone(), l7::sites::run(options.rounds.unwrap_or(8)).await?)
        }
        Bench::Write(options) => (options.clone(), write::run(options.rounds.unwrap_or(5)).await?),
    };
    println!("{report}");
    if let Some(path) = &options.json {
        std::fs::write(path, serde_json::to_vec_pretty(&report)?)?;
    }
    Ok(!options.check || report.bars.iter().all(|bar| bar.holds))
}
