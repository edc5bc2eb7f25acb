//! The `adaptive` algorithm beside HAProxy, and the digital twin against reality. All load is open-loop.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use ballast_test_support::queueing::{Behavior, Generator, Results};
use ballast_test_support::{Cluster, Host, Lab, Process, programs};
use clap::{Args, ValueEnum};
use serde_json::{Value, json};

use crate::Options;
use crate::report::Report;

mod applications;
mod balancing;
mod twin;

#[derive(Clone, Debug, Args)]
pub(crate) struct AutopilotOptions {
    #[command(flatten)]
    pub(crate) common: Options,
    /// Run only these parts.
    #[arg(long, value_delimiter = ',')]
    only: Vec<Part>,
    /// How long each measurement takes, in s.
    #[arg(long, default_value_t = 30)]
    seconds: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// `adaptive` beside HAProxy.
    Balancing,
    /// Predictions for members with a fixed number of workers.
    Twin,
    /// Predictions for gunicorn with CPU-bound work, and with PostgreSQL.
    Applications,
}

/// One node, and a host for everything else.
struct Bed {
    cluster: Cluster,
    host: Host,
    period: Duration,
    lab: Lab,
}

/// A member's process.
struct Server {
    address: SocketAddr,
    process: Process,
}

pub(crate) async fn run(options: &AutopilotOptions, rounds: u32) -> Result<Report> {
    let lab = Lab::loopback()?;
    let (cluster, host) = (Cluster::one_node(&lab).await?, lab.host("members", 31)?);
    let bed = Bed { cluster, host, period: Duration::from_secs(options.seconds), lab };
    let is_wanted = |part| options.only.is_empty() || options.only.contains(&part);
    let mut report = Report::new("autopilot", rounds);
    if is_wanted(Part::Balancing) {
        balancing::run(&bed, rounds).await?.into_iter().for_each(|row| report.add_row(row));
    }
    if is_wanted(Part::Twin) {
        report.add_row(twin::of_workers(&bed).await?);
    }
    if is_wanted(Part::Applications) {
        report.add_row(
            twin::of_application(&bed, "gunicorn", applications::cpu_bound(&bed).await?).await?,
        );
        let (_database, servers) = applications::on_postgresql(&bed).await?;
        report.add_row(twin::of_application(&bed, "postgresql", servers).await?);
    }
    Ok(report)
}

impl Bed {
    async fn origin(&self, behavior: &Behavior) -> Result<Server> {
        let address = self.host.socket(self.host.free_port()?);
        let mut command = self.host.command(programs::find("ballast-queueing")?);
        command.args(["origin", &address.to_string()]).args([
            format!("--workers={}", behavior.workers),
            format!("--service-ms={}", behavior.service_ms),
            format!("--variation={}", behavior.variation),
            format!("--failure-percent={}", behavior.failure_percent),
        ]);
        let process =
            Process::start_ready("origin", command, &self.lab.dir().join("origin.log")).await?;
        Ok(Server { address, process })
    }

    /// Serves a new pool with `spec` on a new port.
    async fn serve(&self, name: &str, spec: &Value) -> Result<SocketAddr> {
        let host = self.cluster.nodes[0].host();
        let address = host.socket(host.free_port()?);
        let server = json!({ "protocol": "http", "addresses": [address.ip()], "ports": [address.port()], "pool": name });
        let pools = json!([{ "name": name, "spec": spec }]);
        self.cluster
            .apply(
                &json!({ "pools": pools, "virtual_servers": [{ "name": name, "spec": server }] }),
            )
            .await?;
        Ok(address)
    }

    /// The results of one period, after `settle`.
    async fn measure(&self, load: &Generator, settle: Duration) -> Results {
        pause(settle).await;
        load.take();
        pause(self.period).await;
        load.take()
    }
}

/// A measurement takes a fixed time by design.
async fn pause(time: Duration) {
    tokio::time::sleep_until(tokio::time::Instant::now() + time).await;
}

/// The servers as the members `m1`, `m2` and so on.
fn members(servers: &[Server]) -> Vec<Value> {
    let member = |(server, number): (&Server, u32)| json!({ "name": format!("m{number}"), "address": server.address.ip(), "port": server.address.port() });
    servers.iter().zip(1..).map(member).collect()
}
