//! The `status` of a policy: the hit counts of its rules, summed over nodes and virtual servers.
//!
//! Invariant: missing counts are reported as missing, never as zero, and a scoped account's counts include only the
//! virtual servers that it can see.

use std::collections::BTreeSet;

use ballast_model::{AnyResource, NodeRole};
use ballast_raft_store::PeerError;
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::base::rule_hits::{NodeRuleHits, RuleHitsQuery};
use crate::context::call::Call;
use crate::peers::protocol::RULE_HITS;
use crate::peers::reports::PEER_TIMEOUT;

/// Each traffic node's name, with its counts or the reason that they are missing.
pub(crate) struct RuleHits(Vec<(String, Result<NodeRuleHits, String>)>);

impl RuleHits {
    /// Collects the counts of the policy that the path names, or of all policies.
    pub(crate) async fn gather(call: &Call) -> Self {
        // This snapshot contains only what the caller may see.
        let snapshot = call.snapshot();
        let (app, config) = (&call.app, &snapshot.state.config);
        let servers =
            config.virtual_servers.iter().filter(|it| it.spec.all_policies().next().is_some());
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
                    app.store.peers().call(id, RULE_HITS, query, PEER_TIMEOUT).await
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
