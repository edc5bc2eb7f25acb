//! The metrics of the HTTP filters.

use ballast_filters::Services;
use ballast_telemetry::prometheus::{Metrics, families};

pub(super) fn write(metrics: &mut Metrics, services: &Services) {
    write_cache(metrics, services);
    services.compression.write_metrics(metrics);
    write_scripts(metrics, services);
    services.security.write_metrics(metrics, ballast_clock::now_ms());
    // more filters
}

fn write_scripts(metrics: &mut Metrics, services: &Services) {
    let scripts = services.scripts.statuses();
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
    for script in &scripts {
        for (cause, count) in &script.errors_total {
            errors.sample(&[("script", &script.name), ("cause", cause)], count);
        }
    }
    let mut entries = metrics.family(families::SCRIPT_ENTRIES);
    for script in &scripts {
        entries.sample(&[("script", &script.name)], script.entry_count);
    }
    let mut refused = metrics.family(families::SCRIPT_REFUSED_WRITES_TOTAL);
    for script in &scripts {
        refused.sample(&[("script", &script.name)], script.refused_writes_total);
    }
}

fn write_cache(metrics: &mut Metrics, services: &Services) {
    let all = services.cache.all_stats();
    let mut family = metrics.family(families::CACHE_REQUESTS_TOTAL);
    for (name, stats) in &all {
        for (result, count) in &stats.requests {
            family.sample(&[("virtual_server", name), ("result", result)], count);
        }
    }
    let descriptions =
        [families::CACHE_ENTRIES, families::CACHE_BYTES, families::CACHE_EVICTIONS_TOTAL];
    for (place, description) in descriptions.into_iter().enumerate() {
        let mut family = metrics.family(description);
        for (name, stats) in &all {
            let values = [stats.entry_count, stats.used_bytes, stats.eviction_count];
            family.sample(&[("virtual_server", name)], values[place]);
        }
    }
    metrics.single(families::CACHE_MAX_BYTES, services.cache.max_bytes());
}
