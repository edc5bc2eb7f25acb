//! Counts the rules that a request matches. Only live traffic gets here, so `explain` counts nothing.

use ballast_virtual_servers::VirtualServer;
use ballast_virtual_servers::policy::Denied;

use crate::routing::stages::PolicyRuling;

/// Counts a hit for each matching rule, up to and including the one that rejects the request.
pub(super) fn count(server: &VirtualServer, worker_index: usize, ruling: &PolicyRuling<'_, '_>) {
    let Some(counters) = &server.rule_hits else { return };
    let rejected_by = ruling.denied.map(Denied::rule);
    for (position, rule) in ruling.decision.matches() {
        if let Some(counter) = counters.get(position) {
            counter.count(worker_index);
        }
        if rejected_by == Some(rule) {
            break;
        }
    }
}
