//! The hit counts of policy rules.

use super::{Metrics, families};
use crate::rule_hits::RuleHitRegistry;

/// Maximum rules with their own series. A rule counts once for each virtual server that uses it.
pub const RULE_SERIES_MAX_COUNT: usize = 10_000;

/// Writes the families of policy rules.
pub fn write_rule_hits(metrics: &mut Metrics, registry: &RuleHitRegistry) {
    let servers = registry.all();
    let rules = servers.iter().flat_map(|server| server.rules().map(move |rule| (server, rule)));
    let mut family = metrics.family(families::POLICY_RULE_HITS_TOTAL);
    for (server, (policy, rule, counter)) in rules.take(RULE_SERIES_MAX_COUNT) {
        let labels = [("virtual_server", &*server.name), ("policy", &*policy.name), ("rule", rule)];
        family.sample(&labels, counter.total());
    }
    let policies = servers.iter().flat_map(|server| server.policies());
    let rule_count: usize = policies.map(|(policy, _)| policy.spec.rules.len()).sum();
    metrics.single(families::POLICY_RULES, rule_count);
}
