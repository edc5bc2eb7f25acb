//! The traffic of sites.

use super::{Metrics, families};
use crate::reason::FailureReason;
use crate::registry::CounterRegistry;

/// Maximum sites with their own series.
pub const SITE_SERIES_MAX_COUNT: usize = 10_000;
/// Maximum sites with a histogram, which has 24 series.
pub const SITE_HISTOGRAM_MAX_COUNT: usize = 1_000;

/// Writes the families of the sites that have had a request.
pub fn write_sites(metrics: &mut Metrics, registry: &CounterRegistry) {
    let used = registry.used_sites();
    let shown = used.iter().take(SITE_SERIES_MAX_COUNT).map(|site| (site.name(), site.totals()));
    let shown: Vec<_> = shown.collect();
    let mut requests = metrics.family(families::SITE_REQUESTS_TOTAL);
    for (site, totals) in &shown {
        let classes = ["1xx", "2xx", "3xx", "4xx", "5xx", "none"].into_iter().zip(totals.responses);
        for (class, count) in classes.filter(|(_, count)| *count > 0) {
            requests.sample(&[("site", site), ("class", class)], count);
        }
    }
    let mut failures = metrics.family(families::SITE_FAILURES_TOTAL);
    for (site, totals) in &shown {
        for (reason, count) in
            FailureReason::ALL.iter().zip(&totals.failures).filter(|it| *it.1 > 0)
        {
            failures.sample(&[("site", site), ("reason", reason.code())], count);
        }
    }
    let mut durations = metrics.family(families::SITE_REQUEST_DURATION);
    for (site, totals) in shown.iter().take(SITE_HISTOGRAM_MAX_COUNT) {
        durations.histogram(&[("site", site)], &totals.latency);
    }
    let mut received = metrics.family(families::SITE_RECEIVED_BYTES_TOTAL);
    shown.iter().for_each(|(site, it)| received.sample(&[("site", site)], it.received_bytes_total));
    let mut sent = metrics.family(families::SITE_SENT_BYTES_TOTAL);
    shown.iter().for_each(|(site, it)| sent.sample(&[("site", site)], it.sent_bytes_total));
    metrics.single(families::SITES, registry.site_count());
}
