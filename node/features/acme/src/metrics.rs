//! The metrics of ACME orders, and of virtual servers that wait for their first certificate.

use ballast_clock::now_ms;
use ballast_model::{Kind, ResourceRef, State};
use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::{VIRTUAL_SERVER_SERIES_MAX_COUNT, families};

/// Most certificates with a series of their own.
const CERTIFICATE_SERIES_MAX_COUNT: usize = 1_000;

/// Writes both families. Virtual servers in `refused` still run with their previous certificates.
pub(crate) fn write(metrics: &mut Metrics, state: &State, refused: &[ResourceRef]) {
    let now_ms = now_ms();
    let ordered = state.config.certificates.iter().filter(|it| it.spec.acme.is_some());
    let ordered = ordered.map(|it| (it.name.as_str(), state.is_order_failing(&it.name, now_ms)));
    let mut family = metrics.family(families::CERTIFICATE_ORDER_FAILED);
    for (name, is_failing) in failing_first(ordered, CERTIFICATE_SERIES_MAX_COUNT) {
        family.sample(&[("certificate", name)], u8::from(is_failing));
    }

    let is_refused =
        |name: &str| refused.iter().any(|it| it.kind == Kind::VirtualServer && it.name == name);
    let servers = state.config.virtual_servers.iter();
    let servers = servers.filter(|it| it.spec.enabled && it.spec.protocol.ends_tls());
    let servers = servers
        .map(|it| (it.name.as_str(), state.lacks_certificate(&it.spec) && !is_refused(&it.name)));
    let mut family = metrics.family(families::VIRTUAL_SERVER_CERTIFICATE_MISSING);
    for (name, is_missing) in failing_first(servers, VIRTUAL_SERVER_SERIES_MAX_COUNT) {
        family.sample(&[("virtual_server", name)], u8::from(is_missing));
    }
}

/// Applies the series limit so that it drops healthy resources first.
fn failing_first<'a>(
    all: impl Iterator<Item = (&'a str, bool)>,
    max_count: usize,
) -> Vec<(&'a str, bool)> {
    let mut all: Vec<_> = all.collect();
    all.sort_by_key(|(_, is_failing)| !is_failing);
    all.truncate(max_count);
    all
}
