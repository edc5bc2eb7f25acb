//! Answers a question, or says why the recording cannot.
//!
//! Invariant: a figure is only given if the same model reproduces the recorded latency, and if it does not depend on a
//! capacity that the recording does not show.

use std::sync::atomic::AtomicBool;

use ballast_model::simulation::{
    Forecast, Measurement, SimulationReport, SimulationRequest, Uncertainty, Verdict,
    milliseconds_text,
};
use ballast_model::{Message, message};

use crate::calibrate::calibrate;
use crate::forecast::Model;
use crate::recording::{self, Recording, Row, Sample};
use crate::scenario::Scenario;
use crate::setup::{Setup, Signature};
use crate::{describe, headroom};

/// Requests that a recording needs.
const REQUEST_MIN_COUNT: usize = 1_000;
/// How far the recorded p50 and p99 may lie outside the ranges of the simulated pool, as factors.
const P50_TOLERANCE: f64 = 1.15;
const P99_TOLERANCE: f64 = 1.25;
/// The largest share of the traffic that may go to a member without a calibration of its own.
const UNSEEN_MAX_PERCENT: f64 = 5.0;
/// Traffic up to this factor counts as the recorded traffic.
const SAME_TRAFFIC_FACTOR: f64 = 1.05;

/// A calibrated model of a pool.
pub struct Twin<'a> {
    pub(crate) setup: &'a Setup,
    pub(crate) model: Model<'a>,
    pub(crate) before: Forecast,
    recorded: Measurement,
    /// Whether the recorded traffic ran with the current settings, so that `before` can be compared with it.
    is_comparable: bool,
}

/// A report without figures.
pub fn unanswered(uncertainty: Uncertainty, why: &Message) -> SimulationReport {
    SimulationReport {
        verdict: Verdict::CannotTell,
        uncertainty: Some(uncertainty),
        summary: message!("twin.cannot_tell", "cannot tell: {why}", why),
        notes: Vec::new(),
        recorded: None,
        before: None,
        after: None,
        headroom: None,
        members: Vec::new(),
    }
}

impl<'a> Twin<'a> {
    /// Calibrates from the last `window_s` of `recording`. Once `stop` is set, all work ends early, with meaningless
    /// results.
    ///
    /// # Errors
    /// The report for any question, if the recording is too short or the model does not reproduce it.
    pub fn calibrate(
        recording: &Recording,
        setup: &'a Setup,
        window_s: u32,
        stop: &'a AtomicBool,
    ) -> Result<Self, Box<SimulationReport>> {
        let rows = recording.latest(u64::from(window_s) * 1_000_000);
        let Some(twin) = Self::of(rows, recording.stable_since_us, setup, stop) else {
            let recorded = Sample::of(rows).measurement();
            let why = message!(
                "twin.too_few_requests",
                "the recording has {count} HTTP requests in its last {window_s} s, and at least {min} with some successful responses \
                 are needed",
                count = recorded.request_count,
                window_s,
                min = REQUEST_MIN_COUNT
            );
            let recorded = Some(recorded).filter(|it| it.request_count > 0);
            return Err(Box::new(SimulationReport {
                recorded,
                ..unanswered(Uncertainty::TooFewRequests, &why)
            }));
        };
        if twin.fits() {
            return Ok(twin);
        }
        // The members may have changed during the window, so its end alone may fit.
        let mut shorter = [4, 16].into_iter().filter_map(|part| {
            Self::of(
                &rows[rows.len() - rows.len() / part..],
                recording.stable_since_us,
                setup,
                stop,
            )
        });
        shorter
            .find(Self::fits)
            .ok_or_else(|| Box::new(twin.report(unanswered(Uncertainty::PoorFit, &twin.misfit()))))
    }

    fn of(
        rows: &[Row],
        stable_since_us: u64,
        setup: &'a Setup,
        stop: &'a AtomicBool,
    ) -> Option<Self> {
        let is_enough = |rows: &[Row]| {
            rows.iter().filter(|row| !row.timing.is_retry).count() >= REQUEST_MIN_COUNT
        };
        let calibration =
            is_enough(rows).then(|| calibrate(rows, &setup.members, stable_since_us, stop))??;
        let stable = recording::since(rows, stable_since_us);
        let is_comparable = is_enough(stable) && setup.has_settled(stable);
        let traffic = recording::last_stretch(
            if is_enough(stable) { stable } else { rows },
            REQUEST_MIN_COUNT,
        );
        let first = rows.len() - recording::since(rows, traffic[0].timing.start_us).len();
        let (sizes, typical) = (calibration.sizes[first..].to_vec(), calibration.typical);
        let model = Model::new(calibration, traffic, &sizes, setup, stop);
        let before =
            model.forecast(&Scenario::of(setup, &SimulationRequest::default(), typical)).forecast;
        Some(Self {
            setup,
            model,
            before,
            recorded: Sample::of(traffic).measurement(),
            is_comparable,
        })
    }

    fn fits(&self) -> bool {
        let (before, recorded) = (&self.before, &self.recorded);
        let mut pairs = [
            (before.p50_ms, recorded.p50_ms, P50_TOLERANCE),
            (before.p99_ms, recorded.p99_ms, P99_TOLERANCE),
        ]
        .into_iter();
        // The range of a saturated pool is so wide that anything would fit.
        let is_near =
            |value: f64, real: f64| !before.overloaded || (0.5..2.0).contains(&(value / real));
        !self.is_comparable
            || pairs.all(|(it, real, factor)| {
                (it.low / factor..=it.high * factor).contains(&real) && is_near(it.value, real)
            })
    }

    fn misfit(&self) -> Message {
        let (before, recorded) = (&self.before, &self.recorded);
        match before.overloaded {
            true => message!(
                "twin.saturated_recording",
                "the members were saturated, and the clients seem to wait for each response before they send the next \
                 request, as wrk and ab do. Record traffic that arrives at its own pace"
            ),
            false => message!(
                "twin.poor_fit",
                "the model does not reproduce the recording (p50 {p50} instead of {real_p50} ms, p99 {p99} instead of \
                 {real_p99} ms). The members may pause, or their speed may vary",
                p50 = milliseconds_text(before.p50_ms.value),
                real_p50 = milliseconds_text(recorded.p50_ms),
                p99 = milliseconds_text(before.p99_ms.value),
                real_p99 = milliseconds_text(recorded.p99_ms)
            ),
        }
    }

    pub(crate) fn scenario(&self, request: &SimulationRequest) -> Scenario {
        Scenario::of(self.setup, request, self.model.calibration.typical)
    }

    /// Recognizes the state that `request` describes.
    pub fn signature(&self, request: &SimulationRequest) -> Signature {
        self.scenario(request).signature()
    }

    /// Answers a question that [`Setup::check`] accepts.
    pub fn answer(&self, request: &SimulationRequest) -> SimulationReport {
        let scenario = self.scenario(request);
        let after = match self.predict(request, &scenario) {
            Ok(after) => after,
            Err((uncertainty, why)) => return self.report(unanswered(uncertainty, &why)),
        };
        let p99_limit_ms =
            request.p99_limit_ms.map_or(2.0 * self.before.p99_ms.value, |limit_ms| limit_ms as f64);
        let headroom = request.headroom.then(|| {
            headroom::find(&self.model, &scenario, p99_limit_ms, self.before.error_percent.value)
        });
        let mut summary = describe::effect(&self.before, &after, request.changes_anything());
        if let Some(headroom) = &headroom {
            summary = Message::clauses([summary, describe::headroom(headroom, after.rate_per_s)]);
        }
        let verdict = if after.overloaded { Verdict::Overloaded } else { Verdict::Predicted };
        let (notes, members) = (self.notes(&scenario), Vec::new());
        let (recorded, before, after) = (None, None, Some(after));
        self.report(SimulationReport {
            verdict,
            uncertainty: None,
            summary,
            notes,
            recorded,
            before,
            after,
            headroom,
            members,
        })
    }

    pub(crate) fn predict(
        &self,
        request: &SimulationRequest,
        scenario: &Scenario,
    ) -> Result<Forecast, (Uncertainty, Message)> {
        let (old, new) = (self.setup.spec.algorithm, scenario.setup.spec.algorithm);
        if !new.spreads() && (new != old || !request.settings.weights.is_empty()) {
            let why = message!(
                "twin.no_keys",
                "{algorithm} depends on addresses or keys, which are not recorded",
                algorithm = new.as_str()
            );
            return Err((Uncertainty::KeysNotRecorded, why));
        }
        let needs_more = request.traffic_factor > SAME_TRAFFIC_FACTOR
            || request.add_count > 0
            || request.headroom;
        if self.model.calibration.has_shared_bottleneck && needs_more {
            let why = message!(
                "twin.shared_bottleneck",
                "the members slow down together, so they may share a bottleneck such as a database or a host, and the \
                 recording does not show its capacity"
            );
            return Err((Uncertainty::SharedBottleneck, why));
        }
        if !request.changes_anything() {
            return Ok(self.before.clone());
        }
        let ensemble = self.model.forecast(scenario);
        let profiles = &self.model.calibration.profiles;
        // A backup or a disabled member may be nothing like the others.
        let members = ensemble.forecast.members.iter().zip(profiles);
        let unseen = members.filter(|(load, it)| {
            it.request_count == 0
                && it.failure_rate < 0.5
                && load.share_percent.value >= UNSEEN_MAX_PERCENT
        });
        let members = describe::names(unseen.map(|(load, _)| &load.member));
        if !members.is_empty() {
            let why = message!(
                "twin.never_recorded",
                "traffic would move to {members}, of which the recording has almost no requests",
                members
            );
            return Err((Uncertainty::CapacityUnknown, why));
        }
        let Some(p99_ms) = ensemble.unbounded_p99_ms else { return Ok(ensemble.forecast) };
        let members = scenario.setup.members.iter().zip(&scenario.models);
        let unknown =
            members.filter(|(member, model)| member.is_available && !profiles[**model].is_known);
        let (members, low) =
            (describe::names(unknown.map(|(member, _)| &member.name)), milliseconds_text(p99_ms));
        let why = match ensemble.forecast {
            Forecast { overloaded: false, p99_ms, error_percent, .. }
                if error_percent.value <= self.before.error_percent.high =>
            {
                message!(
                    "twin.capacity_between",
                    "the recording never shows {members} under that much load, so the capacity is unknown. p99 would be between \
                 {low} and {high} ms",
                    members,
                    low,
                    high = milliseconds_text(p99_ms.high)
                )
            }
            _ => message!(
                "twin.capacity_unknown",
                "the recording never shows {members} under that much load, so the capacity is unknown. p99 would be at least \
                 {p99} ms. Record busier traffic, or drain members one at a time",
                members,
                p99 = low
            ),
        };
        Err((Uncertainty::CapacityUnknown, why))
    }

    /// Adds what is known regardless of the question.
    fn report(&self, report: SimulationReport) -> SimulationReport {
        let members = self.setup.members.iter().zip(&self.model.calibration.profiles);
        SimulationReport {
            recorded: Some(self.recorded),
            before: self.fits().then(|| self.before.clone()),
            members: members.map(|(member, profile)| profile.capacity(member)).collect(),
            ..report
        }
    }

    fn notes(&self, scenario: &Scenario) -> Vec<Message> {
        let (calibration, mut notes) = (&self.model.calibration, Vec::new());
        let typical = &self.setup.members[calibration.typical].name;
        let members = self.setup.members.iter().zip(&calibration.profiles);
        let borrowed: Vec<_> = members
            .filter(|(it, profile)| it.is_available && profile.request_count == 0)
            .map(|it| &it.0.name)
            .collect();
        if !borrowed.is_empty() {
            let members = describe::names(borrowed);
            notes.push(message!("twin.borrowed", "too few successful responses are recorded from {members}; the speed of {typical} is assumed instead", members, typical));
        }
        if let Some(model) = scenario.models.last().filter(|_| scenario.added_count() > 0) {
            let member = &self.setup.members[*model].name;
            notes.push(message!(
                "twin.added_like",
                "added members are assumed to behave like {member}",
                member
            ));
        }
        if !scenario.lost.is_empty() {
            notes.push(match self.setup.detection_ms {
                Some(detection_ms) => message!(
                    "twin.lost",
                    "lost members are assumed to refuse connections until a monitor marks them down after about {seconds} s; a \
                     host that goes silent causes timeouts instead",
                    seconds = detection_ms.div_ceil(1_000)
                ),
                None => message!("twin.lost_unmonitored", "the pool has no monitor, so requests keep trying the lost members first"),
            });
        }
        if self.model.tied_part() >= 0.05 {
            let percent = (100.0 * self.model.tied_part()).round();
            notes.push(message!(
                "twin.persistent",
                "{percent}% of the requests stay with their recorded member while it is available",
                percent
            ));
        }
        if calibration.has_shared_bottleneck {
            notes.push(message!("twin.shared_note", "the members slow down together, so they may share a bottleneck, and this answer is less reliable"));
        }
        if !self.is_comparable {
            notes.push(message!("twin.unchecked", "the pool changed recently, so the model could not be checked against its current latency"));
        }
        notes
    }
}
