//! `rollout`: starts, follows and controls the automatic canary release of a site.

use std::time::Duration;

use ballast_client::Client;
use ballast_model::SiteSpec;
use ballast_model::spec::policy::StableBy;
use ballast_model::spec::site::rollout::{
    self, Excess, PoolMeasurement, RolloutAction, RolloutSettings, RolloutState,
};
use clap::{Args, Subcommand};

use super::unconfirmed::{duration_ms, with_retries};
use super::{Context, print_written, write_options};
use crate::failure::Failure;
use crate::output::{Table, note};
use crate::text::safe;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// While nothing changes, `--watch` reports the measurements after every this many polls.
const PROGRESS_POLL_COUNT: u32 = 30;

/// Move a site or route to another pool in steps, with automatic rollback
#[derive(Debug, Subcommand)]
pub(crate) enum Rollout {
    /// Start a rollout
    Start(Start),
    /// Show the state, and how the two pools compare
    Status(Status),
    /// Stay at the current step; a canary that exceeds a limit is still rolled back
    Pause(Target),
    /// Start the current step of a paused rollout again
    Resume(Target),
    /// Go to the next step without comparing the pools
    Advance(Target),
    /// Return all traffic to the stable pool, even after a promotion
    Abort(Target),
    /// Close a rollout that has ended; the site keeps its current pool
    Finish(Target),
}

#[derive(Debug, Args)]
pub(crate) struct Start {
    #[command(flatten)]
    status: Status,
    /// The pool with the new version (the canary)
    pool: String,
    /// Move this route instead of the site's own pool
    #[arg(long)]
    route: Option<String>,
    /// The canary's share at each step, in percent [default: 10,25,50]
    #[arg(long, value_name = "PERCENT", value_delimiter = ',')]
    steps: Option<Vec<u8>>,
    /// Minimum duration of a step, such as 90s or 1h [default: 5m]
    #[arg(long, value_name = "TIME", value_parser = duration_ms)]
    step_time: Option<u64>,
    /// Allowed increase of the error rate, in percentage points [default: 1]
    #[arg(long, value_name = "PERCENT", value_parser = finite)]
    max_error_increase: Option<f64>,
    /// Allowed increase of the average response time, in percent [default: 50]
    #[arg(long, value_name = "PERCENT")]
    max_latency_increase: Option<u32>,
    /// Keep each client on one pool by source, cookie:NAME or header:NAME
    #[arg(long, value_name = "KEY", value_parser = stable_by)]
    stable_by: Option<StableBy>,
}

#[derive(Debug, Args)]
pub(crate) struct Status {
    /// Site name
    site: String,
    /// Follow the rollout until it ends, and fail unless the canary is promoted
    #[arg(long)]
    watch: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// Site name
    site: String,
    /// Wait until every live node has applied the change
    #[arg(long)]
    wait: bool,
}

fn stable_by(text: &str) -> Result<StableBy, String> {
    match text.split_once(':') {
        None if text == "source" => Ok(StableBy::Source),
        Some(("cookie", name)) => Ok(StableBy::Cookie(name.to_owned())),
        Some(("header", name)) => Ok(StableBy::Header(name.to_owned())),
        _ => Err("expected source, cookie:NAME or header:NAME".to_owned()),
    }
}

/// JSON has no infinity and no NaN, so the node would use its default instead.
fn finite(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|it: &f64| it.is_finite()).ok_or("must be a number, such as 0.5")
}

impl Rollout {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (Target { site, wait }, action) = match self {
            Self::Start(start) => return start.run(context).await,
            Self::Status(status) => return status.run(context).await,
            Self::Pause(target) => (target, RolloutAction::Pause),
            Self::Resume(target) => (target, RolloutAction::Resume),
            Self::Advance(target) => (target, RolloutAction::Advance),
            Self::Abort(target) => (target, RolloutAction::Abort),
            Self::Finish(target) => (target, RolloutAction::Finish),
        };
        let written =
            context.client()?.control_rollout(&site, action, &write_options(wait)).await?;
        let spec: Option<SiteSpec> = serde_json::from_value(written.value["spec"].clone()).ok();
        let spec = spec.unwrap_or_else(|| SiteSpec::new(Vec::new(), Vec::new()));
        let finished = spec.rollout.as_ref().filter(|_| action == RolloutAction::Finish);
        if let Some(rollout) = finished
            .filter(|it| spec.pool_of(it.settings.route.as_deref()) != Some(&it.stable_pool))
        {
            let (new, old) = (safe(&rollout.settings.pool), safe(&rollout.stable_pool));
            note(&format!(
                "note: if a file declares this site, name pool {new} there; applying it with {old} moves all traffic back"
            ));
        }
        let mut state = spec.rollout.as_deref().map(summary).unwrap_or_default();
        if let Some(pool) = finished.and_then(|it| spec.pool_of(it.settings.route.as_deref())) {
            state = format!("{state}, and pool {} gets all traffic", safe(pool));
        }
        print_written(context.output, &written, &format!("site {site}: {state}"))
    }
}

impl Start {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let mut settings = RolloutSettings::new(self.pool);
        (settings.route, settings.stable_by) = (self.route, self.stable_by);
        settings.steps = self.steps.unwrap_or(settings.steps);
        settings.step_s = self
            .step_time
            .map_or(settings.step_s, |ms| (ms / 1_000).try_into().unwrap_or(u32::MAX));
        settings.max_error_increase_percent =
            self.max_error_increase.unwrap_or(settings.max_error_increase_percent);
        settings.max_latency_increase_percent =
            self.max_latency_increase.unwrap_or(settings.max_latency_increase_percent);
        let site = &self.status.site;
        let written =
            context.client()?.start_rollout(site, &settings, &write_options(false)).await?;
        if self.status.watch {
            return self.status.run(context).await;
        }
        let sentence = format!(
            "site {site}: rollout started; follow it with `ballastctl rollout status {site} --watch`"
        );
        print_written(context.output, &written, &sentence)
    }
}

impl Status {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        let mut rollout = client.rollout(&self.site).await?;
        if self.watch {
            rollout = watch(&client, &self.site, rollout).await?;
        }
        if output.is_json() {
            output.json(&rollout)?;
        } else {
            let table =
                comparison(&rollout).map(|it| format!("\n\n{}", it.render(output.colours())));
            output.print(&format!("{}{}", progress(&rollout), table.unwrap_or_default()))?;
        }
        if rollout.state.is_active() {
            let problems = client.status().await.map(|it| it.diagnostics).unwrap_or_default();
            let of_site = problems
                .iter()
                .filter(|it| it.resource.as_ref().is_some_and(|it| it.name == self.site));
            for problem in of_site.filter(|it| it.code.starts_with("rollout_")) {
                note(&format!("warning: {}", safe(&problem.message)));
            }
        }
        match self.watch && rollout.state != RolloutState::Promoted {
            true => Err(Failure::Unfinished(format!(
                "pool {} was not promoted",
                safe(&rollout.settings.pool)
            ))),
            false => Ok(()),
        }
    }
}

/// Reports the progress of `rollout`, and returns it when it has ended.
async fn watch(
    client: &Client,
    site: &str,
    mut rollout: rollout::Rollout,
) -> Result<rollout::Rollout, Failure> {
    let mut poll_count = 0_u32;
    while rollout.state.is_active() {
        if poll_count.is_multiple_of(PROGRESS_POLL_COUNT) {
            let canary = rollout.comparison.unwrap_or_default().canary;
            note(&format!(
                "{}; {} requests, {} errors",
                progress(&rollout),
                canary.request_count,
                canary.error_count
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        poll_count += 1;
        let next = with_retries(async || client.rollout(site).await).await?;
        if next.changed_at_ms != rollout.changed_at_ms {
            poll_count = 0;
        }
        rollout = next;
    }
    Ok(rollout)
}

/// The summary, with what a running step waits for. Only a `rollout` that was read has that step's measurements.
fn progress(rollout: &rollout::Rollout) -> String {
    let elapsed_s = rollout.comparison.unwrap_or_default().duration_s;
    let until = match u64::from(rollout.settings.step_s).saturating_sub(elapsed_s) {
        _ if rollout.state != RolloutState::Running => String::new(),
        0 => " until the comparison is clear, no response is overdue, and the canary's members and discovery source work".to_owned(),
        left_s => format!(" for at least another {left_s} s"),
    };
    summary(rollout) + &until
}

fn summary(rollout: &rollout::Rollout) -> String {
    let (canary, stable) = (safe(&rollout.settings.pool), safe(&rollout.stable_pool));
    let step = format!("step {} of {}", u32::from(rollout.step) + 1, rollout.settings.steps.len());
    match rollout.state {
        RolloutState::Preparing => format!("waiting for an available member in pool {canary}"),
        RolloutState::Running => format!("{step}: pool {canary} gets {}%", rollout.percent()),
        RolloutState::Paused => {
            format!("paused at {step}: pool {canary} gets {}%", rollout.percent())
        }
        RolloutState::Promoted => format!("promoted: pool {canary} gets all new clients"),
        RolloutState::RolledBack => {
            let cause = match rollout.comparison.unwrap_or_default() {
                it if it.is_canary_down => {
                    "had no available member, or no healthy instance in its discovery source"
                }
                it if it.is_canary_slow => "was too slow",
                it => match it.canary.excess_over(&it.stable) {
                    Excess::Errors => "had too many errors",
                    Excess::Retries => "needed too many retries",
                    Excess::ClientErrors => "had too many 4xx responses",
                    Excess::Redirects => "had too many 3xx responses",
                },
            };
            format!(
                "rolled back at {step}, because pool {canary} {cause}: pool {stable} gets all traffic"
            )
        }
        RolloutState::Aborted => format!("aborted: pool {stable} gets all traffic"),
        RolloutState::Finished => format!("the rollout to pool {canary} is finished"),
    }
}

fn comparison(rollout: &rollout::Rollout) -> Option<Table> {
    let comparison = rollout.comparison?;
    let mut table = Table::new(&[
        "ROLE",
        "POOL",
        "REQUESTS",
        "ERRORS",
        "RETRIES",
        "4XX",
        "3XX",
        "AVERAGE TIME",
    ]);
    let mut row = |role: &str, pool: &str, it: PoolMeasurement| {
        let [errors, client_errors, redirects] = it.percents().map(|it| format!("{it:.2}%"));
        let errors = format!("{} ({errors})", it.error_count);
        let time = format!("{:.1} ms", it.average_us as f64 / 1_000.0);
        let cells = [
            role.to_owned(),
            pool.to_owned(),
            it.request_count.to_string(),
            errors,
            it.retry_count.to_string(),
            client_errors,
            redirects,
            time,
        ];
        table.row(cells.map(Into::into).into());
    };
    row("stable", &rollout.stable_pool, comparison.stable);
    row("canary", &rollout.settings.pool, comparison.canary);
    Some(table)
}
