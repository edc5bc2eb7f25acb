//! Continuing with one node after the majority is lost: `POST /cluster/continue-alone`.

use serde::{Deserialize, Serialize};

use crate::state::DroppedNodes;

/// The operator's confirmation that all other nodes are down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ContinueAloneRequest {
    /// The cluster's name, as confirmation.
    pub cluster_name: String,
}

/// The result of continuing alone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ContinueAloneReport {
    /// The node that continues alone.
    pub node: String,
    /// The nodes that were dropped. Empty if this was already the only node.
    pub dropped_nodes: Vec<String>,
    /// The traffic groups that listed a dropped node. The node is added back to them when it rejoins.
    pub traffic_groups: Vec<String>,
}

impl ContinueAloneRequest {
    /// Confirms for the cluster of that name.
    pub fn new(cluster_name: impl Into<String>) -> Self {
        Self { cluster_name: cluster_name.into() }
    }
}

impl ContinueAloneReport {
    /// The report of `node`, which has dropped these.
    pub fn new(node: impl Into<String>, dropped: DroppedNodes) -> Self {
        let DroppedNodes { nodes, traffic_groups } = dropped;
        Self { node: node.into(), dropped_nodes: nodes, traffic_groups }
    }

    /// The result and the next step, for a terminal.
    pub fn summary(&self) -> String {
        let Self { node, dropped_nodes, traffic_groups } = self;
        if dropped_nodes.is_empty() {
            return format!("{node} is the only node of its cluster.");
        }
        let dropped = dropped_nodes.join(", ");
        let groups = match traffic_groups.is_empty() {
            true => String::new(),
            false => {
                format!(" and gets its place in traffic groups {} back", traffic_groups.join(", "))
            }
        };
        format!(
            "{node} continues alone. Dropped: {dropped}. There is no failover until another node joins.\n\
             next: run `ballastd rejoin` on a dropped node when it is back, or join a new machine under its name \
             with a token from `ballastctl cluster join-token`. It keeps its settings{groups}."
        )
    }
}
