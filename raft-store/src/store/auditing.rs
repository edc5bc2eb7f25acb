//! Audit trail verification: each node verifies its own copy and reports its hashes for comparison.

use std::collections::BTreeMap;
use std::time::Duration;

use ballast_model::history::{AuditFault, AuditNode};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::{PeerError, Store};
use crate::transport::AUDIT;

/// Timeout for a node to verify its audit trail.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a node waits to catch up to the requested index.
const APPLIED_WAIT: Duration = Duration::from_secs(2);
/// Delay before queued changes are added to the history, unless it is read earlier. Applying a large change takes a few
/// seconds and needs the CPU.
const HISTORY_DELAY: Duration = Duration::from_secs(5);

/// Limits concurrent verifications, because each one takes memory and a CPU core.
static PERMITS: Semaphore = Semaphore::const_new(1);

/// The result of verifying one node's audit trail.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AuditFinding {
    /// The node's own verdict.
    pub node: AuditNode,
    /// The hash of each retained entry, in hexadecimal.
    pub hashes: BTreeMap<u64, String>,
}

impl Store {
    /// Adds applied entries to the history in the background, until the store stops.
    pub(super) async fn keep_history(self) {
        let mut snapshots = self.watch();
        let following = async {
            while snapshots.changed().await.is_ok() {
                tokio::time::sleep(HISTORY_DELAY).await;
                // A large change may have arrived at the end of the delay, so give it time to be applied.
                if self.0.published.history.awaits_large_change() {
                    tokio::time::sleep(HISTORY_DELAY).await;
                }
                snapshots.mark_unchanged();
                self.history().await;
            }
        };
        self.0.stop.run_until_cancelled(following).await;
    }

    /// Verifies the audit trail of a node, which may be this one, up to entry `until`.
    ///
    /// # Errors
    /// Fails if the node does not respond or its version has no audit trail.
    pub async fn audit(&self, node_id: u64, until: u64) -> Result<AuditFinding, PeerError> {
        if node_id == self.node_id() {
            return Ok(self.audit_local(until).await);
        }
        self.0.peers.call_path(node_id, AUDIT, &until, AUDIT_TIMEOUT).await
    }

    pub(super) async fn audit_local(&self, until: u64) -> AuditFinding {
        self.wait_applied(until, APPLIED_WAIT).await;
        let _turn = PERMITS.acquire().await;
        let history = self.history().await;
        let checking = tokio::task::spawn_blocking(move || {
            let records = history.trail().filter(|record| record.index <= until);
            let hashes = records.map(|record| (record.index, record.sha256.to_string()));
            let hashes: BTreeMap<u64, String> = hashes.collect();
            (history.verify().err(), history.heads(until), hashes)
        });
        let mut node = AuditNode { node: self.node_name().to_owned(), ..AuditNode::default() };
        let mut found = BTreeMap::new();
        match checking.await {
            Ok((fault, heads, hashes)) => {
                (node.fault, node.heads, found) = (fault, Some(heads), hashes);
            }
            Err(error) => node.fault = Some(AuditFault { index: 0, why: error.to_string() }),
        }
        AuditFinding { node, hashes: found }
    }
}
