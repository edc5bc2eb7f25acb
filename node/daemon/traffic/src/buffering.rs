//! What is held of requests and responses, for Prometheus.

use ballast_l7::BufferingTotals;
use ballast_telemetry::prometheus::{Metrics, families};

/// Writes the families.
pub(crate) fn expose(totals: &BufferingTotals, metrics: &mut Metrics) {
    metrics.single(families::BUFFERING_HELD_BYTES, totals.held_bytes());
    for (family, value) in [
        (families::BUFFERING_WHOLE_REQUESTS_TOTAL, totals.whole_requests()),
        (families::BUFFERING_LARGE_REQUESTS_TOTAL, totals.large_requests()),
        (families::BUFFERING_EARLY_RELEASES_TOTAL, totals.early_releases()),
        (families::BUFFERING_REFUSED_TOTAL, totals.refused()),
    ] {
        metrics.single(family, value);
    }
}
