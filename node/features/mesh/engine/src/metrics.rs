//! The metrics that nodes and sidecars both have.

use std::collections::BTreeMap;

use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::families;

use crate::{Counts, TrafficWindow};

/// Writes what sidecars have too. `sidecars` has, by service, how many are connected and when the first certificate expires.
pub fn write_sidecars(
    metrics: &mut Metrics,
    sidecars: &BTreeMap<&str, (u64, u64)>,
    traffic: &TrafficWindow,
) {
    let mut family = metrics.family(families::MESH_SIDECARS_CONNECTED);
    sidecars.iter().for_each(|(service, (count, _))| family.sample(&[("service", service)], count));
    let mut family = metrics.family(families::MESH_CERTIFICATE_EXPIRY);
    sidecars
        .iter()
        .for_each(|(service, (_, expires_s))| family.sample(&[("service", service)], expires_s));
    let mut write = |description, value: fn(&Counts) -> f64| {
        let mut family = metrics.family(description);
        for (caller, service, counts) in traffic.totals() {
            family.sample(&[("service", service), ("caller", caller)], value(counts));
        }
    };
    write(families::MESH_CALLS_TOTAL, |it| it.calls as f64);
    write(families::MESH_ERRORS_TOTAL, |it| it.errors as f64);
    write(families::MESH_DENIED_TOTAL, |it| it.denied as f64);
    write(families::MESH_WAIT_TOTAL, |it| it.wait_us as f64 / 1e6);
}
