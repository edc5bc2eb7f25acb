//! The metrics of the HTTP filters.

use ballast_filters::Services;
use ballast_telemetry::prometheus::{Metrics, SITE_SERIES_MAX_COUNT, families};

pub(super) fn write(metrics: &mut Metrics, services: &Services) {
    write_cache(metrics, services);
    services.auth_decisions.write_metrics(metrics);
    services.compression.write_metrics(metrics);
}

fn write_cache(metrics: &mut Metrics, services: &Services) {
    let mut all = services.cache.all_stats();
    // Thousands of sites can have a cache that nobody has used.
    let mut site_count = 0;
    all.retain(|name, stats| {
        let is_site = ballast_model::spec::site::of_key(name).is_some();
        let is_shown =
            stats.requests.values().any(|count| *count > 0) && site_count < SITE_SERIES_MAX_COUNT;
        site_count += usize::from(is_site && is_shown);
        !is_site || is_shown
    });
    let mut family = metrics.family(families::CACHE_REQUESTS_TOTAL);
    for (name, stats) in &all {
        for (result, count) in &stats.requests {
            family.sample(&[("virtual_server", name), ("result", result)], count);
        }
    }
    let descriptions = [
        families::CACHE_ENTRIES,
        families::CACHE_BYTES,
        families::CACHE_EVICTIONS_TOTAL,
        families::CACHE_DISK_ENTRIES,
        families::CACHE_DISK_BYTES,
    ];
    for (place, description) in descriptions.into_iter().enumerate() {
        let mut family = metrics.family(description);
        for (name, stats) in &all {
            let values = [
                stats.entry_count,
                stats.used_bytes,
                stats.eviction_count,
                stats.disk_entry_count,
                stats.disk_used_bytes,
            ];
            family.sample(&[("virtual_server", name)], values[place]);
        }
    }
    metrics.single(families::CACHE_MAX_BYTES, services.cache.max_bytes());
    metrics.single(families::CACHE_DISK_MAX_BYTES, services.cache.disk_max_bytes());
    let disk = services.cache.disk();
    metrics.single(families::CACHE_DISK_READ_BYTES_TOTAL, disk.map_or(0, |it| it.read_bytes()));
    metrics.single(families::CACHE_DISK_ERRORS_TOTAL, disk.map_or(0, |it| it.error_count()));
}
