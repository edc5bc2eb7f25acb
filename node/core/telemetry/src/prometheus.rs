//! Prometheus text exposition format, version 0.0.4.
//!
//! Invariant: each family is written once, all its samples together, and what stands in a label is
//! escaped, whatever it is.

use std::fmt::{Display, Write};

use ballast_model::AdminState;
use ballast_model::status::{Health, MemberStatus};

use crate::access_log::AccessLog;
use crate::counters::VirtualServerTotals;
use crate::histogram::{Histogram, upper_bound_us};
use crate::phase::Phase;
use crate::reason::FailureReason;
use crate::registry::CounterRegistry;

mod certificates;
pub mod families;
mod pools;
mod rule_hits;
mod sites;

use families::FamilyDescription;

pub use certificates::{RevocationListFacts, write_certificates, write_revocation_lists};
pub use pools::{POOL_SERIES_MAX_COUNT, PoolFacts, write_pools};
pub use rule_hits::{RULE_SERIES_MAX_COUNT, write_rule_hits};
pub use sites::{SITE_HISTOGRAM_MAX_COUNT, SITE_SERIES_MAX_COUNT, write_sites};

/// The `Content-Type` of the text.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Most members with series of their own; of further ones only the number is told.
pub const MEMBER_SERIES_MAX_COUNT: usize = 10_000;
/// Most virtual servers with series of their own; of further ones only the number is told.
pub const VIRTUAL_SERVER_SERIES_MAX_COUNT: usize = 10_000;

/// What a family of metrics is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// Only ever grows, until the process ends.
    Counter,
    /// Goes up and down.
    Gauge,
    /// Counts by upper bound.
    Histogram,
}

impl MetricKind {
    /// Its name in the text format.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }
}

/// Metrics text in the making.
#[derive(Debug, Default)]
pub struct Metrics {
    text: String,
}

impl Metrics {
    /// An empty text.
    pub fn new() -> Self {
        Self::default()
    }

    /// Begins a family. All its samples must be written before the next family begins.
    pub fn family(&mut self, description: &'static FamilyDescription) -> Family<'_> {
        let FamilyDescription { name, kind, help, .. } = description;
        let kind = kind.as_str();
        self.text.push_str("# HELP ");
        self.text.push_str(name);
        self.text.push(' ');
        escape(&mut self.text, help, false);
        self.put(format_args!("\n# TYPE {name} {kind}\n"));
        Family { metrics: self, description }
    }

    /// Writes a family of one sample without labels.
    pub fn single(&mut self, description: &'static FamilyDescription, value: impl Display) {
        self.family(description).sample(&[], value);
    }

    /// The text so far.
    pub fn finish(self) -> String {
        self.text
    }

    fn put(&mut self, arguments: std::fmt::Arguments<'_>) {
        // Writing to a `String` can't fail.
        let _infallible = self.text.write_fmt(arguments);
    }
}

/// A family of metrics: samples of one name.
#[derive(Debug)]
pub struct Family<'a> {
    metrics: &'a mut Metrics,
    description: &'static FamilyDescription,
}

impl Family<'_> {
    /// Writes one sample.
    pub fn sample(&mut self, labels: &[(&str, &str)], value: impl Display) {
        self.line("", labels, None, value);
    }

    /// Writes the samples of one histogram, in seconds.
    pub fn histogram(&mut self, labels: &[(&str, &str)], histogram: &Histogram) {
        let mut cumulative: u64 = 0;
        for (bucket, count) in histogram.buckets.iter().enumerate() {
            cumulative = cumulative.wrapping_add(*count);
            match upper_bound_us(bucket) {
                Some(bound_us) => {
                    let bound = Seconds(bound_us).to_string();
                    self.line("_bucket", labels, Some(&bound), cumulative);
                }
                None => self.line("_bucket", labels, Some("+Inf"), cumulative),
            }
        }
        self.line("_sum", labels, None, Seconds(histogram.sum_us));
        self.line("_count", labels, None, cumulative);
    }

    fn line(
        &mut self,
        suffix: &str,
        labels: &[(&str, &str)],
        le: Option<&str>,
        value: impl Display,
    ) {
        debug_assert!(
            labels.iter().map(|(name, _)| name).eq(self.description.labels),
            "{} has the labels {labels:?}",
            self.description.name
        );
        let text = &mut self.metrics.text;
        text.push_str(self.description.name);
        text.push_str(suffix);
        let mut separator = '{';
        for (name, value) in labels.iter().copied().chain(le.map(|le| ("le", le))) {
            text.push(separator);
            text.push_str(name);
            text.push_str("=\"");
            escape(text, value, true);
            text.push('"');
            separator = ',';
        }
        if separator == ',' {
            text.push('}');
        }
        self.metrics.put(format_args!(" {value}\n"));
    }
}

/// Microseconds, written as seconds.
struct Seconds(u64);

impl Display for Seconds {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (whole, micros) = (self.0 / 1_000_000, self.0 % 1_000_000);
        if micros == 0 {
            return write!(f, "{whole}");
        }
        let digits = format!("{micros:06}");
        write!(f, "{whole}.{}", digits.trim_end_matches('0'))
    }
}

fn escape(out: &mut String, text: &str, quotes: bool) {
    for c in text.chars() {
        match c {
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '"' if quotes => out.push_str("\\\""),
            c => out.push(c),
        }
    }
}

/// Writes the families of all virtual servers.
pub fn write_virtual_servers(metrics: &mut Metrics, registry: &CounterRegistry) {
    let all = registry.all();
    let shown = &all[..all.len().min(VIRTUAL_SERVER_SERIES_MAX_COUNT)];
    let shown: Vec<_> = shown.iter().map(|counters| (counters.name(), counters.totals())).collect();
    let mut simple = |family, value: fn(&VirtualServerTotals) -> u64| {
        let mut family = metrics.family(family);
        for (server, totals) in &shown {
            family.sample(&[("virtual_server", server)], value(totals));
        }
    };
    simple(families::VIRTUAL_SERVER_CONNECTIONS, |totals| totals.connections);
    simple(families::VIRTUAL_SERVER_CONNECTIONS_TOTAL, |totals| totals.connections_total);
    simple(families::VIRTUAL_SERVER_RECEIVED_BYTES_TOTAL, |totals| totals.received_bytes_total);
    simple(families::VIRTUAL_SERVER_SENT_BYTES_TOTAL, |totals| totals.sent_bytes_total);
    simple(families::VIRTUAL_SERVER_HTTP2_CONNECTIONS_TOTAL, |totals| {
        totals.http2_connections_total
    });
    simple(families::VIRTUAL_SERVER_HTTP2_REQUESTS_TOTAL, |totals| totals.http2_requests_total);
    simple(families::VIRTUAL_SERVER_HTTP3_CONNECTIONS_TOTAL, |totals| {
        totals.http3_connections_total
    });
    simple(families::VIRTUAL_SERVER_HTTP3_REQUESTS_TOTAL, |totals| totals.http3_requests_total);
    simple(families::VIRTUAL_SERVER_HTTP3_EARLY_REQUESTS_TOTAL, |totals| {
        totals.http3_early_requests_total
    });
    write_requests(metrics, &shown);
    metrics.single(families::VIRTUAL_SERVERS, all.len());
}

fn write_requests(metrics: &mut Metrics, shown: &[(&str, VirtualServerTotals)]) {
    let mut requests = metrics.family(families::VIRTUAL_SERVER_REQUESTS_TOTAL);
    for (server, totals) in shown {
        for (class, count) in ["1xx", "2xx", "3xx", "4xx", "5xx"].iter().zip(totals.responses) {
            requests.sample(&[("virtual_server", server), ("class", class)], count);
        }
        let labels = [("virtual_server", *server), ("class", "none")];
        requests.sample(&labels, totals.unanswered_total);
    }
    let mut failures = metrics.family(families::VIRTUAL_SERVER_FAILURES_TOTAL);
    for (server, totals) in shown {
        for reason in FailureReason::ALL {
            let count = totals.failures_for(*reason);
            if count > 0 {
                failures.sample(&[("virtual_server", server), ("reason", reason.code())], count);
            }
        }
    }
    let mut handshakes = metrics.family(families::VIRTUAL_SERVER_TLS_HANDSHAKES_TOTAL);
    for (server, totals) in shown {
        for (kind, count) in
            [("full", totals.tls_full_total), ("resumed", totals.tls_resumed_total)]
        {
            if totals.tls_full_total + totals.tls_resumed_total > 0 {
                handshakes.sample(&[("virtual_server", server), ("kind", kind)], count);
            }
        }
    }
    let mut durations = metrics.family(families::VIRTUAL_SERVER_REQUEST_DURATION);
    for (server, totals) in shown {
        durations.histogram(&[("virtual_server", server)], &totals.latency);
    }
    let mut phases = metrics.family(families::VIRTUAL_SERVER_PHASE_DURATION);
    for (server, totals) in shown {
        for (phase, histogram) in Phase::ALL.iter().zip(&totals.phases) {
            if histogram.count() > 0 {
                let labels = [("virtual_server", *server), ("phase", phase.as_str())];
                phases.histogram(&labels, histogram);
            }
        }
    }
}

/// Writes the families of all members.
pub fn write_members(metrics: &mut Metrics, members: &[MemberStatus]) {
    let shown = &members[..members.len().min(MEMBER_SERIES_MAX_COUNT)];
    let mut simple = |family, value: fn(&MemberStatus) -> u64| {
        let mut family = metrics.family(family);
        for member in shown {
            family.sample(&[("pool", &member.pool), ("member", &member.member)], value(member));
        }
    };
    simple(families::MEMBER_UP, |member| {
        u64::from(matches!(member.health, Health::Up | Health::Unmonitored))
    });
    simple(families::MEMBER_STANDBY, |member| u64::from(member.is_standby()));
    simple(families::MEMBER_ENABLED, |member| u64::from(member.admin_state == AdminState::Enabled));
    simple(families::MEMBER_IN_FLIGHT, |member| member.in_flight);
    simple(families::MEMBER_REQUESTS_TOTAL, |member| member.requests_total);
    simple(families::MEMBER_FAILURES_TOTAL, |member| member.failures_total);
    metrics.single(families::MEMBERS, members.len());
}

/// Writes the families of spans: exported, dropped.
pub fn write_spans(metrics: &mut Metrics, (exported, dropped): (u64, u64)) {
    metrics.single(families::SPANS_EXPORTED_TOTAL, exported);
    metrics.single(families::SPANS_DROPPED_TOTAL, dropped);
}

/// Writes the families of the access log.
pub fn write_access_log(metrics: &mut Metrics, log: &AccessLog) {
    let totals = log.totals();
    metrics.single(families::ACCESS_LOG_RECORDS_TOTAL, totals.written_total);
    metrics.single(families::ACCESS_LOG_DROPPED_TOTAL, totals.dropped_total);
}

#[cfg(test)]
mod tests;
