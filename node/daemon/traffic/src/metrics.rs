//! The metrics of everything that serves traffic.
//!
//! Invariant: every family here has its row in `docs/metrics.md`; a suite compares them.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use ballast_model::status::{DnsStatus, KernelStatus, NodeStatus, Outcomes};
use ballast_telemetry::prometheus::families::{self, FamilyDescription};
use ballast_telemetry::prometheus::{self, Metrics};
use ballast_workers::pool_metrics;

use super::{Traffic, filter_metrics, kernel_metrics};
use crate::{buffering, share};

impl Traffic {
    /// Writes all of them.
    pub fn write_metrics(&self, metrics: &mut Metrics, status: &NodeStatus) {
        prometheus::write_virtual_servers(metrics, &self.records.counters);
        prometheus::write_sites(metrics, &self.records.counters);
        prometheus::write_members(metrics, &status.members);
        write_failure_ratios(metrics, status);
        let pools = self.plane.pools();
        let pools = Arc::clone(&pools.borrow());
        pool_metrics::write(metrics, &pools, &self.records.counters);
        prometheus::write_certificates(metrics, &status.certificates);
        write_dns(metrics, &status.dns);
        prometheus::write_access_log(metrics, &self.records.access_log);
        let skipped_total = self.records.tail.recent().map_or(0, |recent| recent.skipped_total());
        metrics.single(families::RECENT_REQUESTS_SKIPPED_TOTAL, skipped_total);
        prometheus::write_spans(metrics, self.records.span_totals());
        share::write_metrics(metrics, &pools, &self.kernel, &self.sharing);
        let kernel = status.kernel.as_ref();
        let peers = self.sharing.peers().unwrap_or_default();
        kernel_metrics::write(
            metrics,
            kernel.unwrap_or(&KernelStatus::default()),
            &self.flows,
            &peers,
        );
        self.write_totals(metrics);
        prometheus::write_rule_hits(metrics, self.records.counters.rule_hits());
        self.write_rate_limits(metrics);
        self.write_mirrors(metrics);
        self.write_quic(metrics);
        buffering::expose(&self.records.buffering, metrics);
        filter_metrics::write(metrics, &self.filters);
        self.write_pressure(metrics);
    }

    fn write_totals(&self, metrics: &mut Metrics) {
        let totals = self.plane.totals();
        write_counters(
            metrics,
            [
                (families::ACCEPT_ERRORS_TOTAL, totals.accept_errors_total),
                (families::REFUSED_CONNECTIONS_TOTAL, totals.refused_total),
                (families::WORKER_PANICS_TOTAL, totals.panics_total),
                (families::UNTRACKED_SOURCES_TOTAL, totals.untracked_sources_total),
            ],
        );
    }

    fn write_rate_limits(&self, metrics: &mut Metrics) {
        let limits = self.rate_limits.counts();
        write_counters(
            metrics,
            [
                (families::RATE_LIMIT_PASSED_TOTAL, limits.passed_count),
                (families::RATE_LIMIT_REFUSED_TOTAL, limits.refused_count),
                (families::RATE_LIMIT_FORGOTTEN_TOTAL, limits.forgotten_count),
            ],
        );
    }

    fn write_mirrors(&self, metrics: &mut Metrics) {
        write_counters(
            metrics,
            [
                (families::MIRROR_SENT_TOTAL, self.records.mirrors.sent()),
                (families::MIRROR_DROPPED_TOTAL, self.records.mirrors.dropped()),
                (families::MIRROR_FAILED_TOTAL, self.records.mirrors.failed()),
            ],
        );
    }

    fn write_quic(&self, metrics: &mut Metrics) {
        let totals = &self.records.quic.totals;
        write_counters(
            metrics,
            [
                (families::QUIC_RETRIES_TOTAL, totals.retries.load(Relaxed)),
                (
                    families::QUIC_ABANDONED_HANDSHAKES_TOTAL,
                    totals.abandoned_handshakes.load(Relaxed),
                ),
                (families::QUIC_STATELESS_RESETS_TOTAL, totals.stateless_resets.load(Relaxed)),
                (
                    families::QUIC_FORWARDED_DATAGRAMS_TOTAL,
                    totals.forwarded_datagrams.load(Relaxed),
                ),
                (families::QUIC_DROPPED_DATAGRAMS_TOTAL, totals.dropped_datagrams.load(Relaxed)),
            ],
        );
    }

    fn write_pressure(&self, metrics: &mut Metrics) {
        let pressure = self.plane.pressure();
        let mut family = metrics.family(families::PRESSURE);
        family.sample(&[("resource", "descriptors")], pressure.descriptors_percent);
        family.sample(&[("resource", "memory")], pressure.memory_percent);
        metrics.single(families::WORKER_LAG, pressure.lag_ms as f64 / 1_000.0);
    }
}

/// Writes the failure ratios that this node's outcomes alone would make a problem in the status.
fn write_failure_ratios(metrics: &mut Metrics, status: &NodeStatus) {
    let mut write = |family, label, all: &mut dyn Iterator<Item = (&String, Outcomes)>| {
        let mut family = metrics.family(family);
        for (name, it) in all.filter(|(_, it)| Outcomes::judge(&[("", *it)]).is_some()) {
            family.sample(&[(label, name)], it.failed_count as f64 / it.count as f64);
        }
    };
    let mut servers = status.virtual_servers.iter().filter_map(|it| Some((&it.name, it.recent?)));
    write(families::VIRTUAL_SERVER_FAILURE_RATIO, "virtual_server", &mut servers);
    let mut sites = status.sites.iter().map(|it| (&it.name, it.recent));
    write(families::SITE_FAILURE_RATIO, "site", &mut sites);
    let mut pools = status.pools.iter().map(|it| (&it.name, it.recent));
    write(families::POOL_FAILURE_RATIO, "pool", &mut pools);
}

/// Writes counters without labels.
fn write_counters<const N: usize>(
    metrics: &mut Metrics,
    counters: [(&'static FamilyDescription, u64); N],
) {
    for (family, value) in counters {
        metrics.single(family, value);
    }
}

/// Writes the families of members' host names.
fn write_dns(metrics: &mut Metrics, names: &[DnsStatus]) {
    let columns: [DnsFamily; 5] = [
        (families::DNS_ADDRESSES, |name| name.addresses.len() as u64),
        (families::DNS_LEAVING, |name| name.leaving.len() as u64),
        (families::DNS_STALE, |name| u64::from(name.error.is_some())),
        (families::DNS_ANSWERS_TOTAL, |name| name.answers_total),
        (families::DNS_FAILURES_TOTAL, |name| name.failures_total),
    ];
    for (family, value) in columns {
        let mut family = metrics.family(family);
        for name in names {
            let port = name.port.map(|port| port.to_string()).unwrap_or_default();
            let labels = [("pool", &*name.pool), ("host", &*name.host), ("port", &*port)];
            family.sample(&labels, value(name));
        }
    }
}

/// A column of the families of host names.
type DnsFamily = (&'static FamilyDescription, fn(&DnsStatus) -> u64);
