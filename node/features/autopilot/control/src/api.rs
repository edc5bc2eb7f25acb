//! The API of the digital twin: what-if questions, recommendations, and changes that are verified against a prediction.
//!
//! Invariant: a simulation only reads copies of recordings, on its own low-priority thread. It shares no lock with
//! traffic.

use std::sync::atomic::AtomicBool;

use axum::http::{Method, StatusCode};
use ballast_api::base::constants::NOTE;
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::schema;
use ballast_api::configuration::members;
use ballast_api::context::call::Call;
use ballast_api::context::route::{Access, Route};
use ballast_clock::now_ms;
use ballast_model::simulation::{
    Recommendations, SimulationReport, SimulationRequest, TuneRequest, Uncertainty, Verdict,
    WINDOW_DEFAULT_S,
};
use ballast_model::{FieldErrors, Kind, Role, message};
use ballast_twin::{Signature, Twin, unanswered};

use crate::Autopilot;

mod ledger;
mod recordings;
mod runner;
mod scoring;

use ledger::Entry;
pub(crate) use ledger::Ledger;
use recordings::Gathered;
use runner::Runner;
pub(crate) use scoring::follow;

const BODY_MAX_BYTES: usize = 512 * 1024;
/// How long after its verification a change is rolled back if the node that verifies it is gone, in ms.
const CONFIRM_GRACE_MS: u64 = 30_000;
/// A recording that ended longer ago gets a note, in seconds.
const STALE_S: u64 = 120;

pub(crate) fn routes() -> Vec<Route> {
    let (viewer, editor) = (Access::AtLeast(Role::Viewer), Access::AtLeast(Role::Editor));
    let path = |action: &str| format!("/api/v1/pools/{{name}}/{action}");
    let routes = vec![
        Route::new(Method::POST, &path("simulate"), viewer, async |call| simulate(&call).await)
            .described("simulate_pool", "Predicts latency, errors and load after a change, from the pool's recorded timings")
            .without_effect()
            .reads(BODY_MAX_BYTES)
            .may_take(schema("SimulationRequest"))
            .answers("200", "The prediction, or why there is none", schema("SimulationReport")),
        Route::new(Method::POST, &path("recommend"), viewer, async |call| recommend(&call).await)
            .described("recommend_pool", "Searches the pool's digital twin for better settings")
            .without_effect()
            .answers("200", "The recommendations", schema("Recommendations")),
        Route::new(Method::POST, &path("tune"), editor, async |call| tune(call).await)
            .described(
                "tune_pool",
                "Applies settings as a confirmed commit, which is rolled back if the measured result is worse than predicted",
            )
            .with_parameters(NOTE)
            .reads(BODY_MAX_BYTES)
            .takes(schema("TuneRequest"))
            .answers("200", "The prediction that the change is verified against", schema("Prediction")),
        Route::new(Method::GET, &path("predictions"), viewer, async |call| scorecard(&call).await)
            .described("list_predictions", "Lists the twin's predictions for a pool, and how accurate they were")
            .answers("200", "The predictions", schema("Scorecard")),
    ];
    routes.into_iter().map(Route::for_limited).collect()
}

pub(crate) fn peer_router(autopilot: &Autopilot) -> axum::Router {
    let recordings = recordings::peer_router().with_state(autopilot.pools.clone());
    recordings.merge(ledger::peer_router().with_state(autopilot.ledger.clone()))
}

async fn simulate(call: &Call) -> Answer {
    let request: SimulationRequest = call.json_or_default()?;
    validate(|errors| request.validate(errors))?;
    let (report, entry) = predict(call, request).await?;
    if let Some((entry, ledger)) = entry.zip(Autopilot::of(&call.app).ledger.as_ref()) {
        ledger.add(entry);
    }
    failure::json(StatusCode::OK, &report)
}

/// The report, and its ledger entry if it predicts a state other than the current one.
async fn predict(
    call: &Call,
    request: SimulationRequest,
) -> Answer<(SimulationReport, Option<Entry>)> {
    let (uid, gathered) = gather(call).await?;
    validate(|errors| gathered.setup.check(&request, errors))?;
    let name = call.name().to_owned();
    let work = move |stop: &AtomicBool| {
        let (mut report, signature) = match calibrated(&gathered, request.window_s, stop) {
            Ok(twin) => (twin.answer(&request), Some(twin.signature(&request))),
            Err(report) => (*report, None),
        };
        add_notes(&mut report, &gathered);
        let is_new = |it: &Signature| {
            !gathered.setup.matches(it) || !(0.8..1.25).contains(&request.traffic_factor)
        };
        let signature = signature.filter(|it| report.verdict == Verdict::Predicted && is_new(it));
        let entry = signature
            .zip(report.after.as_ref())
            .map(|(signature, after)| Entry::new((name, uid), &request, after, signature));
        (report, entry)
    };
    call.app.state::<Runner>().run(work).await
}

async fn recommend(call: &Call) -> Answer {
    let (_, gathered) = gather(call).await?;
    let work = move |stop: &AtomicBool| match calibrated(&gathered, WINDOW_DEFAULT_S, stop) {
        Ok(twin) => twin.recommend(),
        Err(report) => Recommendations {
            summary: report.summary,
            uncertainty: report.uncertainty,
            before: None,
            items: Vec::new(),
        },
    };
    failure::json(StatusCode::OK, &call.app.state::<Runner>().run(work).await?)
}

async fn tune(mut call: Call) -> Answer {
    let TuneRequest { settings, verify_s } = call
        .json::<TuneRequest>()
        .and_then(|it| validate(|errors| it.validate(errors)).map(|()| it))?;
    let request = SimulationRequest { settings: settings.clone(), ..SimulationRequest::default() };
    let (report, entry) = predict(&call, request).await?;
    let unchanged = || not_able(message!("twin.no_change", "the pool already has these settings"));
    let (Some(mut entry), Some(ledger)) = (entry, Autopilot::of(&call.app).ledger.clone()) else {
        let why = report.summary;
        return Err(match report.verdict {
            Verdict::Predicted => unchanged(),
            _ => not_able(message!(
                "twin.unverifiable",
                "the change was not applied, because it has no prediction to be verified against: {why}",
                why
            )),
        });
    };
    if let Some((before, after)) = report.before.as_ref().zip(report.after.as_ref()) {
        let has_fewer_errors = after.error_percent.value < before.error_percent.low;
        if after.error_percent.value > before.error_percent.high
            || (after.p99_ms.value > before.p99_ms.high && !has_fewer_errors)
        {
            return Err(not_able(message!(
                "twin.worse",
                "the change was not applied, because it is predicted to make things worse ({effect}); to make it anyway, edit the pool",
                effect = &report.summary
            )));
        }
    }
    let request_count = entry.rate_per_s * f64::from(verify_s);
    if request_count < 2.0 * scoring::VERIFY_MIN_COUNT as f64 {
        let needed_s = (2.0 * scoring::VERIFY_MIN_COUNT as f64 / entry.rate_per_s).ceil();
        return Err(not_able(message!(
            "twin.verify_too_short",
            "this pool's traffic needs a verification time of at least {needed_s} s",
            needed_s
        )));
    }
    call.query.push((
        "confirm_within_ms".to_owned(),
        (u64::from(verify_s) * 1_000 + CONFIRM_GRACE_MS).to_string(),
    ));
    // A question with many long names does not fit into a note, and the history shows the change anyway.
    let _too_long = call.explain(format!("{}: {}", entry.prediction.question, report.summary));
    let written = members::change_pool(&call, |pool| {
        settings.apply_to(pool);
        Ok(())
    });
    let written = written.await?;
    let change = written
        .headers()
        .get("x-ballast-unconfirmed")
        .and_then(|it| it.to_str().ok()?.parse().ok());
    entry.begin_verifying(change.ok_or_else(unchanged)?, verify_s);
    let mut response = failure::json(StatusCode::OK, &entry.prediction)?;
    ledger.add(entry);
    let own = written.headers().iter().filter(|(name, _)| name.as_str().starts_with("x-ballast-"));
    response.headers_mut().extend(own.map(|(name, value)| (name.clone(), value.clone())));
    Ok(response)
}

async fn scorecard(call: &Call) -> Answer {
    failure::json(StatusCode::OK, &ledger::scorecard(&call.app, &uid(call)?).await)
}

/// The UID of the pool in the path, if the caller may see it.
fn uid(call: &Call) -> Answer<String> {
    let snapshot = call.snapshot();
    let pool = snapshot.state.config.pools.get(call.name());
    pool.map(|pool| pool.uid.clone()).ok_or_else(|| Failure::missing(Kind::Pool, call.name()))
}

async fn gather(call: &Call) -> Answer<(String, Gathered)> {
    let uid = uid(call)?;
    let gathered = recordings::gather(&call.app, call.name(), 0, true).await;
    let missing = || {
        not_able(message!(
            "twin.no_node",
            "no traffic node with this pool responded; check the cluster's status"
        ))
    };
    Ok((uid, gathered.ok_or_else(missing)?))
}

fn calibrated<'a>(
    gathered: &'a Gathered,
    window_s: u32,
    stop: &'a AtomicBool,
) -> Result<Twin<'a>, Box<SimulationReport>> {
    if !gathered.is_recording {
        let why = message!(
            "twin.recording_off",
            "the pool does not record timings; set its record_timings to true"
        );
        return Err(Box::new(unanswered(Uncertainty::RecordingOff, &why)));
    }
    Twin::calibrate(&gathered.recording, &gathered.setup, window_s, stop)
}

fn add_notes(report: &mut SimulationReport, gathered: &Gathered) {
    if !gathered.missing_nodes.is_empty() {
        let nodes = gathered.missing_nodes.join(", ");
        report.notes.push(message!(
            "twin.nodes_missing",
            "the traffic of {nodes} is missing, because the recording could not be read",
            nodes
        ));
    }
    let age_s = gathered
        .recording
        .rows()
        .last()
        .map_or(0, |row| (now_ms() / 1_000).saturating_sub(row.timing.end_us() / 1_000_000));
    if age_s > STALE_S {
        report.notes.push(message!(
            "twin.stale",
            "the latest recorded request is {minutes} minutes old",
            minutes = age_s / 60
        ));
    }
}

fn validate(check: impl FnOnce(&mut FieldErrors)) -> Answer<()> {
    let mut errors = FieldErrors::default();
    check(&mut errors);
    if errors.is_empty() { Ok(()) } else { Err(Failure::invalid(errors)) }
}

fn not_able(detail: ballast_model::Message) -> Failure {
    Failure::new(409, "not_able", "Not possible for this pool", detail)
}
