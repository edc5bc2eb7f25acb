//! The failures that only a sidecar's data plane sees: unanswered calls, and why its own application fails.

use std::collections::BTreeMap;

use ballast_mesh::{Gate, TrafficReport};
use ballast_telemetry::{CounterRegistry, FailureReason};

/// How much of the recent counts remains at each report. They cover about 20 seconds.
const DECAY: f64 = 0.9;
/// Fewer recent errors than this are not reported, whatever their share.
const ERROR_MIN_COUNT: f64 = 3.0;

#[derive(Default)]
pub(super) struct Failures {
    /// By called service: the unanswered calls that have been reported.
    unanswered: BTreeMap<String, u64>,
    recent_calls: f64,
    recent_errors: f64,
    /// The inbound failures of each reason, in the order of [`FailureReason::ALL`].
    inbound_totals: Vec<u64>,
    /// The most frequent reason in the last report that had errors.
    reason: Option<FailureReason>,
}

impl Failures {
    /// Adds the unanswered calls to `report`, and learns from its inbound calls.
    pub(super) fn update(
        &mut self,
        counters: &CounterRegistry,
        is_tcp: impl Fn(&str) -> bool,
        report: &mut TrafficReport,
    ) {
        let (calls, errors) =
            report.inbound.values().fold((0, 0), |sum, it| (sum.0 + it.calls, sum.1 + it.errors));
        self.recent_calls = self.recent_calls * DECAY + calls as f64;
        self.recent_errors = self.recent_errors * DECAY + errors as f64;
        let mut before = std::mem::take(&mut self.unanswered);
        for server in counters.all() {
            let totals = server.totals_without_phases();
            let by_reason =
                FailureReason::ALL.iter().map(|reason| (*reason, totals.failures_for(*reason)));
            if server.name() == Gate::VIRTUAL_SERVER {
                let earlier = std::mem::replace(
                    &mut self.inbound_totals,
                    by_reason.clone().map(|it| it.1).collect(),
                );
                let added = by_reason
                    .zip(earlier)
                    .map(|((reason, total), earlier)| (reason, total.saturating_sub(earlier)));
                if errors > 0 {
                    let added =
                        added.filter(|(reason, count)| *count > 0 && reason.is_members_fault());
                    self.reason = added.max_by_key(|it| it.1).map(|it| it.0);
                }
                continue;
            }
            if server.name().starts_with(Gate::VIRTUAL_SERVER) {
                continue;
            }
            // That is how a TCP connection is denied, which the called sidecar counts.
            let is_reset =
                |reason| reason == FailureReason::UpstreamClosedEarly && is_tcp(server.name());
            let total: u64 =
                by_reason.filter(|it| is_unanswered(it.0) && !is_reset(it.0)).map(|it| it.1).sum();
            let count = total.saturating_sub(before.remove(server.name()).unwrap_or(0));
            if count > 0 {
                report.failed.insert(server.name().to_owned(), count);
            }
            self.unanswered.insert(server.name().to_owned(), total);
        }
    }

    /// How the application's calls fail, if at least 10% do. The share is rounded, because each change is sent.
    pub(super) fn of_application(&self) -> Option<String> {
        let tenths = 10.0 * self.recent_errors / self.recent_calls;
        let cause = match self.reason {
            Some(FailureReason::UpstreamProtocol) => {
                " with upstream_protocol; for gRPC, set the pool's protocol to http2".to_owned()
            }
            Some(FailureReason::UpstreamStatus) | None => String::new(),
            Some(reason) => format!(" with {}", reason.code()),
        };
        (self.recent_errors >= ERROR_MIN_COUNT && tenths >= 1.0)
            .then(|| format!("about {tenths:.0}0% of its calls fail{cause}"))
    }
}

/// Whether an outbound call that failed for `reason` is an error that the called sidecar has not counted.
fn is_unanswered(reason: FailureReason) -> bool {
    use FailureReason as R;
    let is_refused_here = matches!(
        reason,
        R::CircuitOpen | R::ConcurrencyLimit | R::NoMember | R::QueueFull | R::QueueTimeout
    );
    is_refused_here || (reason.is_members_fault() && reason != R::UpstreamStatus)
}
