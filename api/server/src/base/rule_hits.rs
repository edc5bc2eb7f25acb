//! The hit counts of policy rules, as a node reports them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// Selects the hit counts that a node reports.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RuleHitsQuery {
    /// A policy's name; none for all policies.
    pub(crate) policy: Option<String>,
    /// The uids of the virtual servers to include; none for all.
    pub(crate) virtual_servers: Option<BTreeSet<String>>,
}

impl RuleHitsQuery {
    /// Whether the policy with that name is selected.
    pub fn includes_policy(&self, name: &str) -> bool {
        self.policy.as_ref().is_none_or(|policy| policy == name)
    }

    /// Whether the virtual server with that uid is selected.
    pub fn includes_server(&self, uid: &str) -> bool {
        self.virtual_servers.as_ref().is_none_or(|uids| uids.contains(uid))
    }
}

/// The hit counts of one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NodeRuleHits {
    /// By policy uid and rule name. Rules without hits are omitted.
    pub(crate) hits: BTreeMap<String, BTreeMap<String, u64>>,
    /// By policy uid, the names of the virtual servers whose rules are not counted.
    pub(crate) uncounted: BTreeMap<String, BTreeSet<String>>,
}

impl NodeRuleHits {
    /// Adds the hits of a rule on one virtual server.
    pub fn add(&mut self, policy_uid: &str, rule: &str, hits: u64) {
        if hits > 0 {
            let rules = self.hits.entry(policy_uid.to_owned()).or_default();
            let sum = rules.entry(rule.to_owned()).or_default();
            *sum = sum.saturating_add(hits);
        }
    }

    /// Records that a policy's rules are not counted on the virtual server with that name.
    pub fn add_uncounted(&mut self, policy_uid: &str, virtual_server: &str) {
        self.uncounted.entry(policy_uid.to_owned()).or_default().insert(virtual_server.to_owned());
    }
}
