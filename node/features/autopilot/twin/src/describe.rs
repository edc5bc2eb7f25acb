//! Questions and answers in words.

use ballast_model::simulation::{
    Forecast, Headroom, PoolTuning, SimulationRequest, milliseconds_text, percent_text,
};
use ballast_model::{Message, message};

/// Members that are named in one message.
const NAME_MAX_COUNT: usize = 8;
/// A change of p99 by less than this factor is reported as none.
const SAME_FACTOR: f64 = 1.05;

pub(crate) fn names<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    list(names.into_iter().cloned())
}

fn list(items: impl Iterator<Item = String>) -> String {
    let mut items: Vec<_> = items.take(NAME_MAX_COUNT + 1).collect();
    if let Some(last) = items.get_mut(NAME_MAX_COUNT) {
        "…".clone_into(last);
    }
    items.join(", ")
}

/// A question in words, such as "drain web-1; 2 × the traffic".
pub fn question(request: &SimulationRequest) -> Message {
    let SimulationRequest { drain, lose, add_count: count, traffic_factor: factor, .. } = request;
    let parts = [
        (!drain.is_empty())
            .then(|| message!("twin.drain", "drain {members}", members = names(drain))),
        (!lose.is_empty()).then(|| message!("twin.lose", "lose {members}", members = names(lose))),
        (*count > 0).then(|| message!("twin.add", "members added: {count}", count)),
        (*factor != 1.0).then(|| message!("twin.traffic", "{factor} × the traffic", factor)),
        request
            .response_timeout_ms
            .map(|timeout| message!("twin.timeout", "response timeout {timeout} ms", timeout)),
    ];
    Message::clauses(parts.into_iter().flatten().chain(settings(&request.settings)))
}

fn settings(settings: &PoolTuning) -> impl Iterator<Item = Message> {
    let weights = list(settings.weights.iter().map(|(name, weight)| format!("{name}={weight}")));
    let others = [
        ("queue", settings.queue.is_some()),
        ("circuit_breaker", settings.circuit_breaker.is_some()),
        ("adaptive_concurrency", settings.adaptive_concurrency.is_some()),
        ("outlier_ejection", settings.outlier_ejection.is_some()),
    ];
    let others = others
        .into_iter()
        .filter(|it| it.1)
        .map(|(field, _)| message!("twin.set", "set {field}", field));
    let retry = settings.retry.as_ref().map(|retry| {
        let (count, statuses) =
            (retry.max_attempts, list(retry.statuses.iter().map(u16::to_string)));
        match retry.is_for(ballast_model::RetryCause::Status) {
            true => message!(
                "twin.retry_statuses",
                "retry on status {statuses}, up to {count} attempts",
                statuses,
                count
            ),
            false => message!("twin.retry", "up to {count} attempts", count),
        }
    });
    let parts = [
        settings
            .algorithm
            .map(|it| message!("twin.algorithm", "use {algorithm}", algorithm = it.as_str())),
        (!weights.is_empty())
            .then(|| message!("twin.weights", "set the weights {weights}", weights)),
        settings.connection_limit.map(|limit| match limit {
            0 => message!("twin.no_limit", "remove the connection limits"),
            _ => message!("twin.limit", "set each member's connection limit to {limit}", limit),
        }),
        retry,
    ];
    parts.into_iter().flatten().chain(others)
}

/// The difference between two forecasts, such as "p99 would rise from 80 to about 140 ms (120 to 170)".
pub(crate) fn effect(before: &Forecast, after: &Forecast, is_changed: bool) -> Message {
    if after.error_percent.value > 99.5 {
        return message!("twin.all_fail", "all requests would fail");
    }
    if after.overloaded {
        let members = after
            .members
            .iter()
            .filter(|it| it.utilization_percent.is_some_and(|it| it.value >= 95.0));
        let members = names(members.map(|it| &it.member));
        return match is_changed {
            true => message!(
                "twin.overloaded",
                "{members} would be overloaded, and requests would queue until they fail",
                members
            ),
            false => {
                message!(
                    "twin.overloaded_now",
                    "the pool is already overloaded (saturated: {members})",
                    members
                )
            }
        };
    }
    let (from, to) = (before.p99_ms.value, after.p99_ms.value);
    let [old, new, low, high] =
        [from, to, after.p99_ms.low, after.p99_ms.high].map(milliseconds_text);
    let latency = match to / from {
        _ if !is_changed => {
            message!("twin.p99_now", "p99 is about {new} ms ({low} to {high})", new, low, high)
        }
        _ if before.overloaded => message!(
            "twin.p99_relieved",
            "the overload would end, with a p99 of about {new} ms ({low} to {high})",
            new,
            low,
            high
        ),
        SAME_FACTOR.. => message!(
            "twin.p99_rises",
            "p99 would rise from {old} to about {new} ms ({low} to {high})",
            old,
            new,
            low,
            high
        ),
        ratio if ratio <= 1.0 / SAME_FACTOR => message!(
            "twin.p99_falls",
            "p99 would fall from {old} to about {new} ms ({low} to {high})",
            old,
            new,
            low,
            high
        ),
        _ => message!(
            "twin.p99_stays",
            "p99 would stay at about {new} ms ({low} to {high})",
            new,
            low,
            high
        ),
    };
    let (old, new) =
        (percent_text(before.error_percent.value), percent_text(after.error_percent.value));
    let errors = match after.error_percent.value - before.error_percent.value {
        _ if before.error_percent.contains(after.error_percent.value) => return latency,
        0.0.. => {
            message!("twin.errors_rise", "errors would rise from {old}% to about {new}%", old, new)
        }
        _ => {
            message!("twin.errors_fall", "errors would fall from {old}% to about {new}%", old, new)
        }
    };
    Message::clauses([latency, errors])
}

pub(crate) fn headroom(headroom: &Headroom, rate_per_s: f64) -> Message {
    let (it, limit) = (headroom.traffic_factor, milliseconds_text(headroom.p99_limit_ms));
    let [factor, low, high] = [it.value, it.low, it.high].map(|factor| format!("{factor:.2}"));
    let rate = (it.value * rate_per_s).round();
    match () {
        () if it.value == 0.0 => message!(
            "twin.no_headroom",
            "there is no headroom: even with a tenth of the traffic, requests fail or p99 exceeds {limit} ms",
            limit
        ),
        () if it.value < 1.0 && !headroom.is_lower_bound => message!(
            "twin.headroom_now",
            "there is no headroom: p99 only stays below {limit} ms up to about {factor} × this traffic, or {rate} requests/s",
            limit,
            factor,
            rate
        ),
        () if headroom.is_lower_bound => message!(
            "twin.headroom_at_least",
            "p99 stays below {limit} ms at {factor} × this traffic ({rate} requests/s), and the recording does not show how much \
             more is possible",
            limit,
            factor,
            rate
        ),
        () => message!(
            "twin.headroom",
            "p99 stays below {limit} ms up to about {factor} × this traffic ({low} to {high}), or {rate} requests/s",
            limit,
            factor,
            low,
            high,
            rate
        ),
    }
}
