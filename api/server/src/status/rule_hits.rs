//! The `status` of a policy: the hit counts of its rules, summed over nodes and virtual servers.
//!
//! Invariant: missing counts are reported as missing, never as zero, and a scoped account's counts include only the
//! virtual servers that it can see.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::{AnyResource, NodeRole};
use ballast_raft_store::PeerError;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::PEER_TIMEOUT;
use crate::call::Call;
use crate::peer;

/// Selects the hit counts that a node reports.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RuleHitsQuery {
    /// A policy's name; none for all policies.
    policy: Option<String>,
    /// The uids of the virtual servers to include; none for all.
    virtual_servers: Option<BTreeSet<String>>,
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
    hits: BTreeMap<String, BTreeMap<String, u64>>,
    /// By policy uid, the names of the virtual servers whose rules are not counted.
    uncounted: BTreeMap<String, BTreeSet<String>>,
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

/// Each traffic node's name, with its counts or the reason that they are missing.
pub(crate) struct RuleHits(Vec<(String, Result<NodeRuleHits, String>)>);

impl RuleHits {
    /// Collects the counts of the policy that the path names, or of all policies.
    pub(crate) async fn gather(call: &Call) -> Self {
        // This snapshot contains only what the caller may see.
        let snapshot = call.snapshot();
        let (app, config) = (&call.app, &snapshot.state.config);
        let servers = config.virtual_servers.iter().filter(|it| !it.spec.policies.is_empty());
        let query = RuleHitsQuery {
            policy: Some(call.name().to_owned()).filter(|name| !name.is_empty()),
            virtual_servers: (!call.scope().is_unlimited())
                .then(|| servers.map(|server| server.uid.clone()).collect()),
        };
        let mut requests = Vec::new();
        for node in config.nodes.iter().filter(|node| node.spec.role == NodeRole::Traffic) {
            let (id, query) = (node.spec.node_id, &query);
            requests.push(async move {
                let hits = if id == app.store.node_id() {
                    Ok(app.node.rule_hits(query))
                } else {
                    app.store.peers().call(id, peer::RULE_HITS, query, PEER_TIMEOUT).await
                };
                (node.name.clone(), hits.map_err(|error| reason(&error).to_owned()))
            });
        }
        Self(join_all(requests).await)
    }

    /// The status of a policy.
    pub(crate) fn of(&self, resource: &AnyResource) -> Option<Value> {
        let AnyResource::Policy(policy) = resource else { return None };
        let reports: Vec<_> = self.0.iter().filter_map(|(_, hits)| hits.as_ref().ok()).collect();
        let counts: Vec<_> = reports.iter().filter_map(|it| it.hits.get(&policy.uid)).collect();
        let uncounted = reports.iter().filter_map(|it| it.uncounted.get(&policy.uid));
        let uncounted: BTreeSet<_> = uncounted.flatten().collect();
        let is_complete = reports.len() == self.0.len() && uncounted.is_empty();
        let rules = policy.spec.rules.iter().map(|rule| {
            let hits = counts.iter().filter_map(|counts| counts.get(&rule.name));
            let hits = hits.fold(0, |sum: u64, hits| sum.saturating_add(*hits));
            json!({ "name": rule.name, "hits": (is_complete || hits > 0).then_some(hits) })
        });
        let nodes =
            self.0.iter().map(|(node, hits)| json!({ "node": node, "error": hits.as_ref().err() }));
        Some(json!({
            "rules": rules.collect::<Vec<_>>(),
            "complete": is_complete,
            "nodes": nodes.collect::<Vec<_>>(),
            "uncounted_virtual_servers": uncounted,
        }))
    }
}

/// `GET /status` has the details of a node that is down.
fn reason(error: &PeerError) -> &'static str {
    match error {
        PeerError::Refused { status: 404, .. } => {
            "the node runs an older version that does not count hits"
        }
        PeerError::Refused { .. } | PeerError::Format { .. } => "the node sent an invalid response",
        _ => "the node did not respond",
    }
}

#[cfg(test)]
mod tests;
