//! Cluster operations that are in progress.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::log::key_change::KeyStep;

/// A membership change or key rotation in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "step", rename_all = "snake_case")]
pub enum ClusterStep {
    /// A replacement token has been issued for this node and has not been used yet.
    ReplacementAwaited {
        /// The node's name.
        node: String,
        /// When the token expires, in ms since the Unix epoch.
        expires_at_ms: u64,
    },
    /// The node has joined but does not vote yet. It must first start and replicate the configuration.
    Joining {
        /// The node's name.
        node: String,
    },
    /// The cluster is rotating its keys and CA.
    ChangingKeys {
        /// The current step of the rotation.
        key_step: KeyStep,
        /// Names of the nodes that have not completed this step.
        awaits: Vec<String>,
        /// The SHA-256 fingerprint of the new CA, in hexadecimal. Absent until the CA has been created.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        new_ca_fingerprint_sha256: Option<String>,
    },
    /// The node was removed but is still a voter, because too few other nodes are reachable.
    Leaving {
        /// The ID of the removed node.
        node_id: u64,
    },
}

impl fmt::Display for ClusterStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ReplacementAwaited { node, .. } => {
                write!(
                    f,
                    "node {node} is awaiting replacement: its join token has not been used yet"
                )
            }
            Self::Joining { node } => {
                write!(
                    f,
                    "node {node} has joined and will vote once it is running and has caught up"
                )
            }
            Self::ChangingKeys { key_step, awaits, .. } => {
                let step = match key_step {
                    KeyStep::Announce => "exchanging public keys",
                    KeyStep::Know => "distributing the new keys",
                    KeyStep::Use => "switching to the new keys",
                    KeyStep::Forget => "removing the old keys",
                };
                write!(f, "key rotation in progress: {step}; waiting for {}", awaits.join(", "))
            }
            Self::Leaving { node_id } => {
                write!(
                    f,
                    "node ID {node_id} was removed, but remains a voter until enough other nodes are reachable"
                )
            }
        }
    }
}
