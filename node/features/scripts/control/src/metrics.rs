//! The metrics of scripts.

use ballast_model::script::ScriptStatus;
use ballast_telemetry::prometheus::{Metrics, families};

pub(crate) fn write(metrics: &mut Metrics, scripts: &[ScriptStatus]) {
    let costs = || scripts.iter().flat_map(|it| it.handlers.iter().map(|cost| (&it.name, cost)));
    let mut calls = metrics.family(families::SCRIPT_CALLS_TOTAL);
    for (name, cost) in costs() {
        calls.sample(&[("script", name), ("handler", &cost.handler)], cost.calls_total);
    }
    let mut seconds = metrics.family(families::SCRIPT_SECONDS_TOTAL);
    for (name, cost) in costs() {
        let time_s = cost.time_total_ns as f64 / 1e9;
        seconds.sample(&[("script", name), ("handler", &cost.handler)], time_s);
    }
    let mut errors = metrics.family(families::SCRIPT_ERRORS_TOTAL);
    for script in scripts {
        for (cause, count) in &script.errors_total {
            errors.sample(&[("script", &script.name), ("cause", cause)], count);
        }
    }
    let mut entries = metrics.family(families::SCRIPT_ENTRIES);
    for script in scripts {
        entries.sample(&[("script", &script.name)], script.entry_count);
    }
    let mut refused = metrics.family(families::SCRIPT_REFUSED_WRITES_TOTAL);
    for script in scripts {
        refused.sample(&[("script", &script.name)], script.refused_writes_total);
    }
}
