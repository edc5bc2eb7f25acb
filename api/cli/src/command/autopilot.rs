//! `ballastctl autopilot`: learned weights, recommendations, and the twin's score.

use std::time::Duration;

use ballast_model::adaptive::{AdaptivePool, ArmResult, WeightCause, factor_text};
use ballast_model::incident::ActionType;
use ballast_model::simulation::{
    PoolTuning, Prediction, PredictionState, Recommendations, Scorecard, TuneRequest,
    milliseconds_text, percent_text,
};
use ballast_model::{Algorithm, Kind, PoolSpec};
use clap::{Args, Subcommand};
use serde_json::json;
use tokio::time::Instant;

use super::incident::Deadline;
use super::simulate::{render, seconds};
use super::{Context, print_written, write_options};
use crate::failure::Failure;
use crate::output::{Field, Table, Tone, note};
use crate::text::{safe, utc};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How much longer than the verification its outcome is awaited.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(60);

/// Show learned weights, get recommendations, and check the accuracy of simulations
#[derive(Debug, Subcommand)]
pub(crate) enum Autopilot {
    /// Show each member's learned weight with its reason, and the measured gain
    Status {
        /// Pool name [default: all pools with the adaptive algorithm]
        pool: Option<String>,
    },
    /// Stop learning, and keep the current weights
    Freeze {
        /// Pool name
        pool: String,
        #[command(flatten)]
        deadline: Deadline,
    },
    /// Resume learning
    Unfreeze(Target),
    /// Search for better settings in the pool's digital twin
    Recommend(Recommend),
    /// Compare past predictions with what then happened
    Score(Target),
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// Pool name
    pool: String,
}

#[derive(Debug, Args)]
pub(crate) struct Recommend {
    /// Pool name
    pool: String,
    /// Apply the best recommendation, and roll it back if the result is worse than predicted
    #[arg(long)]
    apply: bool,
    #[command(flatten)]
    verification: Verification,
}

#[derive(Debug, Args)]
pub(super) struct Verification {
    /// With --apply: how long to measure the result before the change is confirmed [default: 1m]
    #[arg(long, value_name = "TIME", value_parser = seconds, requires = "apply")]
    verify: Option<u32>,
}

/// Tells a person at a terminal that work has begun.
pub(super) fn progress(context: &Context, text: &str) {
    if context.output.is_terminal() && !context.output.is_json() {
        note(text);
    }
}

impl Autopilot {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        match self {
            Self::Status { pool } => status(context, pool.as_deref()).await,
            Self::Freeze { pool, deadline } => {
                let action = Some(ActionType::Freeze);
                let written = deadline.set(context, (Kind::Pool, &pool), action, true).await?;
                let sentence = format!("pool {pool}: learning frozen{}", deadline.until());
                print_written(output, &written, &sentence)
            }
            Self::Unfreeze(Target { pool }) => {
                let written = client.set_frozen(&pool, false, &write_options(true)).await?;
                print_written(output, &written, &format!("pool {pool}: learning resumed"))
            }
            Self::Recommend(Recommend { pool, apply, verification }) => {
                progress(context, "searching…");
                let found = client.recommend(&pool).await?;
                match found.items.first().filter(|_| apply) {
                    Some(best) => verification.apply(context, &pool, best.settings.clone()).await,
                    None if output.is_json() => output.json(&found),
                    None => output
                        .print(&context.with_option(&recommendations(&found, output.colours()))),
                }
            }
            Self::Score(Target { pool }) => {
                let score = client.predictions(&pool).await?;
                if output.is_json() {
                    output.json(&score)
                } else {
                    output.print(&scorecard(&score, output.colours()))
                }
            }
        }
    }
}

impl Verification {
    /// Applies `settings` and waits for the node's decision. A rollback is a failure.
    pub(super) async fn apply(
        self,
        context: &Context,
        pool: &str,
        settings: PoolTuning,
    ) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        let verify_s = self.verify.unwrap_or(TuneRequest::default().verify_s);
        let mut prediction = client.tune(pool, &TuneRequest { settings, verify_s }).await?;
        let change = prediction.change.unwrap_or_default();
        note(&format!(
            "change {change} applied: {}\nmeasuring for {verify_s} s; predicted p50 {}, p99 {}, errors {}\nthe node decides even if you interrupt this command",
            safe(&prediction.question.text),
            render::time(prediction.p50_ms),
            render::time(prediction.p99_ms),
            render::percent(prediction.error_percent)
        ));
        let deadline = Instant::now() + Duration::from_secs(verify_s.into()) + OUTCOME_TIMEOUT;
        while prediction.state == PredictionState::Verifying && Instant::now() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
            // The node may be restarting.
            let predictions =
                client.predictions(pool).await.map(|it| it.predictions).unwrap_or_default();
            prediction =
                predictions.into_iter().find(|it| it.change == Some(change)).unwrap_or(prediction);
        }
        let reason = prediction.reason.as_ref().map_or("", |it| &it.text);
        match prediction.state {
            PredictionState::Confirmed if output.is_json() => output.json(&prediction),
            PredictionState::Confirmed => output.print(&format!(
                "change {change} confirmed: {}{}\n",
                safe(reason),
                measured(&prediction)
            )),
            PredictionState::RolledBack => Err(Failure::Wait {
                code: "change_undone",
                why: format!("change {change} was rolled back: {reason}"),
            }),
            _ => {
                let why = format!(
                    "no node reports the outcome of change {change}; see `ballastctl history`"
                );
                Err(Failure::Wait { code: "not_applied", why })
            }
        }
    }
}

fn measured(prediction: &Prediction) -> String {
    let text = prediction.measured.map(|it| {
        let (p50, p99, errors) = (
            milliseconds_text(it.p50_ms),
            milliseconds_text(it.p99_ms),
            percent_text(it.error_percent),
        );
        format!(" (p50 {p50} ms, p99 {p99} ms, errors {errors}%)")
    });
    text.unwrap_or_default()
}

async fn status(context: &Context, wanted: Option<&str>) -> Result<(), Failure> {
    let (client, output) = (context.client()?, context.output);
    let algorithm = match wanted {
        Some(pool) => Some(client.get::<PoolSpec>(pool).await?.spec.algorithm),
        None => None,
    };
    let status = client.status().await?;
    let nodes = status.nodes.iter().filter_map(|it| it.status.as_ref());
    let pools =
        nodes.flat_map(|node| node.adaptive_pools.iter().map(|pool| (node.name.as_str(), pool)));
    let mut pools: Vec<_> =
        pools.filter(|(_, it)| wanted.is_none_or(|name| name == it.pool)).collect();
    pools.sort_by_key(|(node, it)| (&it.pool, *node));
    if output.is_json() {
        return output.json(
            &pools
                .iter()
                .map(|(node, it)| json!({ "node": node, "learned": it }))
                .collect::<Vec<_>>(),
        );
    }
    let texts: Vec<_> =
        pools.iter().map(|(node, pool)| learned(node, pool, output.colours())).collect();
    output.print(&match algorithm.filter(|it| *it != Algorithm::Adaptive) {
        Some(other) => format!(
            "The pool uses {}; only the adaptive algorithm learns weights.\n",
            other.as_str()
        ),
        None if texts.is_empty() => {
            "No traffic node reports a pool with the adaptive algorithm.\n".to_owned()
        }
        None => texts.join("\n"),
    })
}

fn learned(node: &str, pool: &AdaptivePool, colours: bool) -> String {
    let title = format!("pool {} on {}", safe(&pool.pool), safe(node));
    if pool.members.iter().all(|it| it.cause == WeightCause::Unmeasured) && !pool.frozen {
        return format!("{title}: too few recent requests to learn from\n");
    }
    let arm = |name: &str, it: ArmResult| match it.request_count {
        0 => String::new(),
        count => {
            let (p50, p99, errors) = (
                milliseconds_text(it.p50_ms),
                milliseconds_text(it.p99_ms),
                percent_text(it.error_percent),
            );
            format!("  {name} p50 {p50} ms, p99 {p99} ms, errors {errors}% ({count} requests)\n")
        }
    };
    let mut table = Table::new(&["MEMBER", "WEIGHT", "LATENCY", "ERRORS", "WHY"]);
    for member in &pool.members {
        let why = match member.cause {
            WeightCause::Failing | WeightCause::Stalled => Field::toned(&member.summary, Tone::Bad),
            WeightCause::Slow | WeightCause::Loaded => Field::toned(&member.summary, Tone::Between),
            _ => member.summary.as_str().into(),
        };
        table.row(vec![
            member.member.as_str().into(),
            format!("{} ×", factor_text(member.weight)).into(),
            if member.latency_ms > 0.0 {
                format!("{} ms", milliseconds_text(member.latency_ms)).into()
            } else {
                "-".into()
            },
            format!("{}%", percent_text(member.error_percent)).into(),
            why,
        ]);
    }
    let (adaptive, holdout) =
        (arm("learned weights:", pool.adaptive), arm("plain p2c:      ", pool.holdout));
    format!("{title}: {}\n{adaptive}{holdout}{}", pool.sentence(), table.render(colours))
}

fn recommendations(found: &Recommendations, colours: bool) -> String {
    let summary = safe(&found.summary.text);
    let Some(before) = found.before.as_ref().filter(|_| !found.items.is_empty()) else {
        return format!("{summary}\n");
    };
    let mut table = Table::new(&["CHANGE", "P50", "P99", "ERRORS"]);
    for (change, forecast) in [("none", before)]
        .into_iter()
        .chain(found.items.iter().map(|it| (&*it.change.text, &it.after)))
    {
        table.row([change.into()].into_iter().chain(render::forecast_fields(forecast)).collect());
    }
    format!(
        "{summary}\n\n{}\nTo apply the best, add --apply. To apply another, use `ballastctl simulate` with its settings and --apply.\n",
        table.render(colours)
    )
}

fn scorecard(score: &Scorecard, colours: bool) -> String {
    let mut text = match score.p50_error_percent.zip(score.p99_error_percent) {
        Some((p50, p99)) => format!(
            "{} of {} measured results were in the predicted range; median error {p50:.0}% for p50 and {p99:.0}% for p99\n",
            score.within_range_count, score.scored_count
        ),
        None => "No prediction is scored yet. That happens once the pool has run as a question described it.\n".to_owned(),
    };
    let mut table = Table::new(&[
        "TIME",
        "QUESTION",
        "PREDICTED P50",
        "MEASURED",
        "PREDICTED P99",
        "MEASURED",
        "RESULT",
    ]);
    for it in &score.predictions {
        let real = |time_ms: Option<f64>| {
            time_ms.map_or("-".into(), |it| format!("{} ms", milliseconds_text(it)).into())
        };
        let result = match (it.state, it.is_within_range()) {
            (PredictionState::RolledBack, _) => Field::toned(
                format!("rolled back: {}", it.reason.clone().unwrap_or_default()),
                Tone::Bad,
            ),
            (PredictionState::Scored, Some(true)) => Field::toned("in range", Tone::Good),
            (PredictionState::Scored, _) => Field::toned("out of range", Tone::Between),
            (state, _) => state.as_str().into(),
        };
        let (p50, p99) =
            (real(it.measured.map(|it| it.p50_ms)), real(it.measured.map(|it| it.p99_ms)));
        table.row(vec![
            utc(it.at_ms).into(),
            it.question.text.as_str().into(),
            render::time(it.p50_ms).into(),
            p50,
            render::time(it.p99_ms).into(),
            p99,
            result,
        ]);
    }
    if !score.predictions.is_empty() {
        text += &format!("\n{}", table.render(colours));
    }
    text
}
