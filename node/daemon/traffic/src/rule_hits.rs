//! This node's hit counts of policy rules, summed over the virtual servers that the API asks for.

use ballast_api::{NodeRuleHits, RuleHitsQuery};

use super::Traffic;

impl Traffic {
    /// This node's hit counts for the rules that `query` selects.
    pub fn rule_hits(&self, query: &RuleHitsQuery) -> NodeRuleHits {
        let mut found = NodeRuleHits::default();
        let servers = self.records.counters.rule_hits().all();
        for server in servers.iter().filter(|it| query.includes_server(&it.uid)) {
            for (policy, counters) in server.policies() {
                if !query.includes_policy(&policy.name) {
                    continue;
                }
                let Some(counters) = counters else {
                    found.add_uncounted(&policy.uid, &server.name);
                    continue;
                };
                for (rule, counter) in policy.spec.rules.iter().zip(counters) {
                    found.add(&policy.uid, &rule.name, counter.total());
                }
            }
        }
        found
    }
}
