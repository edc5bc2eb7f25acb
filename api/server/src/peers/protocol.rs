//! The paths and messages of calls between nodes.

use std::time::Duration;

use ballast_model::status::NodeStatus;
use ballast_model::tail::TailFilter;
use ballast_raft_store::{PeerError, Store};
use serde::{Deserialize, Serialize};

/// Path of [`status`], below `/peer/v1/`.
pub(crate) const STATUS: &str = "status";

/// Path of [`wait_applied`], below `/peer/v1/`.
pub(crate) const WAIT_APPLIED: &str = "wait-applied";

/// Path of [`ha_timeline`], below `/peer/v1/`.
pub(crate) const HA_TIMELINE: &str = "ha/timeline";

/// Path of [`move_group`], below `/peer/v1/`.
pub(crate) const HA_MOVE: &str = "ha/move";

/// Path of [`token_uses`], below `/peer/v1/`.
pub(crate) const TOKEN_USES: &str = "token-uses";

/// Path of [`rule_hits`], below `/peer/v1/`.
pub(crate) const RULE_HITS: &str = "rule-hits";

/// Path of [`tail`], below `/peer/v1/`.
pub(crate) const TAIL: &str = "tail";

/// Path of [`facts`], below `/peer/v1/`.
pub(crate) const FACTS: &str = "facts";

/// Path of [`backups`], below `/peer/v1/`.
pub(crate) const BACKUPS: &str = "backups";

/// Path of [`audit_export`], below `/peer/v1/`.
pub(crate) const AUDIT_EXPORT: &str = "audit-export";

/// Path of [`measured`], below `/peer/v1/`.
pub(crate) const MEASURED: &str = "measured";

/// Path of [`copies`], below `/peer/v1/`.
pub(crate) const PACKETS: &str = "packets";

/// Path of [`verify_member`], below `/peer/v1/`.
pub(crate) const VERIFY_MEMBER: &str = "verify-member";

/// Asks whether a configuration is carried out.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct WaitApplied {
    pub(crate) index: u64,
    pub(crate) timeout_ms: u64,
}

/// Requests new health checks of a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct VerifyMember {
    pub(crate) pool: String,
    pub(crate) member: String,
}

/// Asks the owner of a traffic group to hand it over.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MoveGroup {
    pub(crate) group: String,
    /// The node that is to own it.
    pub(crate) to: String,
}

/// Asks for records that were made since the last time that the same session asked.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TailAsk {
    /// Made by who asks; unlike any other.
    pub session: String,
    /// Selects the records to send.
    pub filter: TailFilter,
}

/// Records of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TailBatch {
    /// Each a JSON object.
    pub records: Vec<String>,
    /// How many more there were.
    pub left_out_count: u64,
    /// Why there can be none.
    #[serde(default)]
    pub error: Option<String>,
}

/// Asks another node for records.
pub(crate) async fn peer_tail(
    store: &Store,
    node_id: u64,
    ask: &TailAsk,
    limit: Duration,
) -> Result<TailBatch, PeerError> {
    store.peers().call(node_id, TAIL, ask, limit).await
}

/// Asks another node for its status.
///
/// # Errors
/// Where it is unknown, can't be reached, or does not answer within `limit`.
pub async fn peer_status(
    store: &Store,
    node_id: u64,
    limit: Duration,
) -> Result<NodeStatus, PeerError> {
    Ok(dated_status(store, node_id, limit).await?.status)
}

/// As [`peer_status`], with the time that it is there.
pub(crate) async fn dated_status(
    store: &Store,
    node_id: u64,
    limit: Duration,
) -> Result<DatedStatus, PeerError> {
    store.peers().call(node_id, STATUS, &(), limit).await
}

/// What a node says of itself, and what its clock says.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DatedStatus {
    #[serde(flatten)]
    pub(crate) status: NodeStatus,
    /// In ms since the Unix epoch; none from nodes of older versions.
    #[serde(default)]
    pub(crate) clock_ms: Option<u64>,
}
