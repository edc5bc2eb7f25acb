//! `ballastctl simulate`: what-if questions about a pool.

use ballast_model::Algorithm;
use ballast_model::simulation::{PoolTuning, SimulationRequest, WINDOW_DEFAULT_S};
use clap::Args;

use super::Context;
use super::autopilot::{Verification, progress};
use crate::failure::Failure;
use crate::times;

pub(super) mod render;

/// Predict a pool's latency, errors and load after a change, from its recorded timings
///
/// The options can be combined. Without any, the pool is simulated as it is. The pool needs `record_timings: true`.
#[derive(Debug, Args)]
pub(crate) struct Simulate {
    /// Pool name
    pool: String,
    /// Drain these members
    #[arg(long, value_name = "MEMBER", value_delimiter = ',', conflicts_with = "apply")]
    drain: Vec<String>,
    /// Let these members crash
    #[arg(long, value_name = "MEMBER", value_delimiter = ',', conflicts_with = "apply")]
    lose: Vec<String>,
    /// Add N members
    #[arg(long, value_name = "N", conflicts_with = "apply")]
    add: Option<u32>,
    /// The member that added members resemble [default: the one with the median speed]
    #[arg(long, value_name = "MEMBER", requires = "add")]
    like: Option<String>,
    /// Multiply the traffic, for example by 1.5
    #[arg(long, value_name = "FACTOR", value_parser = factor, conflicts_with = "apply")]
    traffic: Option<f64>,
    /// Use another load balancing algorithm
    #[arg(long, value_name = "NAME", value_parser = algorithm)]
    algorithm: Option<Algorithm>,
    /// Set a member's weight
    #[arg(long, value_name = "MEMBER=N", value_parser = weight, value_delimiter = ',')]
    weight: Vec<(String, u16)>,
    /// Set every member's connection limit; 0 removes the limits
    #[arg(long, value_name = "N")]
    connection_limit: Option<u32>,
    /// Use another response timeout, such as 500ms
    #[arg(long, value_name = "TIME", value_parser = milliseconds, conflicts_with = "apply")]
    response_timeout: Option<u64>,
    /// Set the pool's retry, queue, circuit_breaker, adaptive_concurrency or outlier_ejection, as in
    /// '{"retry": {"max_attempts": 2}}'
    #[arg(long, value_name = "JSON", value_parser = settings)]
    settings: Option<Box<PoolTuning>>,
    /// Also find how much more traffic the pool could take
    #[arg(long, conflicts_with = "apply")]
    headroom: bool,
    /// Highest acceptable p99 for --headroom, such as 250ms [default: twice the current p99]
    #[arg(long, value_name = "TIME", value_parser = milliseconds, requires = "headroom")]
    p99_limit: Option<u64>,
    /// How much of the recording to use [default: 5m]
    #[arg(long, value_name = "TIME", value_parser = seconds, conflicts_with = "apply")]
    window: Option<u32>,
    /// Apply the settings, and roll them back if the result is worse than predicted
    #[arg(long)]
    apply: bool,
    #[command(flatten)]
    verification: Verification,
}

impl Simulate {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let mut settings = *self.settings.unwrap_or_default();
        settings.algorithm = self.algorithm.or(settings.algorithm);
        settings.connection_limit = self.connection_limit.or(settings.connection_limit);
        settings.weights.extend(self.weight);
        if self.apply {
            return self.verification.apply(context, &self.pool, settings).await;
        }
        let request = SimulationRequest {
            drain: self.drain,
            lose: self.lose,
            add_count: self.add.unwrap_or(0),
            add_like: self.like,
            traffic_factor: self.traffic.unwrap_or(1.0),
            settings,
            response_timeout_ms: self.response_timeout,
            headroom: self.headroom,
            p99_limit_ms: self.p99_limit,
            window_s: self.window.unwrap_or(WINDOW_DEFAULT_S),
        };
        progress(context, "simulating…");
        let (report, output) =
            (context.client()?.simulate(&self.pool, &request).await?, context.output);
        match output.is_json() {
            true => output.json(&report),
            false => {
                output.print(&render::report(&report, request.changes_anything(), output.colours()))
            }
        }
    }
}

fn factor(text: &str) -> Result<f64, String> {
    let number = text.trim_end_matches(['x', '×']).parse().ok().filter(|it: &f64| it.is_finite());
    number.ok_or_else(|| "expected a number, such as 1.5".to_owned())
}

fn algorithm(text: &str) -> Result<Algorithm, String> {
    serde_json::from_value(text.into()).map_err(|error| error.to_string())
}

fn weight(text: &str) -> Result<(String, u16), String> {
    let pair = text
        .rsplit_once('=')
        .and_then(|(name, weight)| Some((name.to_owned(), weight.parse().ok()?)));
    pair.ok_or_else(|| "expected a member and a weight, such as web-1=2".to_owned())
}

fn settings(text: &str) -> Result<Box<PoolTuning>, String> {
    serde_json::from_str(text).map_err(|error| error.to_string())
}

fn milliseconds(text: &str) -> Result<u64, String> {
    let time_ms = text
        .strip_suffix("ms")
        .and_then(|number| number.parse().ok())
        .or_else(|| times::duration_ms(text));
    time_ms.ok_or_else(|| "expected a time with a unit, such as 500ms, 30s or 5m".to_owned())
}

pub(super) fn seconds(text: &str) -> Result<u32, String> {
    milliseconds(text).map(|time_ms| u32::try_from(time_ms / 1_000).unwrap_or(u32::MAX))
}
