//! The audit trail on all nodes: each goes over its own, and says what hashes it has.

use std::collections::BTreeMap;
use std::time::Duration;

use ballast_model::history::{AuditFault, AuditNode};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::{PeerError, Store};
use crate::transport::AUDIT;

/// How long a node may take to go over its trail.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long it may take to have all that the others have.
const APPLIED_WAIT: Duration = Duration::from_secs(2);
/// How long changes wait for others before the history is made of them, unless somebody asks for it. A large one is being
/// carried out for some seconds, which needs the CPU.
const HISTORY_DELAY: Duration = Duration::from_secs(5);

/// Trails that are gone over at once: it takes memory and a core.
static TURNS: Semaphore = Semaphore::const_new(1);

/// What a node found in its audit trail.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AuditFinding {
    /// The node's own judgement.
    pub node: AuditNode,
    /// The hash of each entry that it keeps, in hexadecimal.
    pub hashes: BTreeMap<u64, String>,
}

impl Store {
    /// Makes the history of what is applied, until the store stops.
    pub(super) async fn keep_history(self) {
        let mut snapshots = self.watch();
        let following = async {
            while snapshots.changed().await.is_ok() {
                tokio::time::sleep(HISTORY_DELAY).await;
                // It may have come a moment ago.
                if self.0.published.history.awaits_large_change() {
                    tokio::time::sleep(HISTORY_DELAY).await;
                }
                snapshots.mark_unchanged();
                self.history().await;
            }
        };
        self.0.stop.run_until_cancelled(following).await;
    }

    /// What a node, this one or another, finds in its audit trail up to entry `until`.
    ///
    /// # Errors
    /// Where the node does not answer, or its version keeps no trail.
    pub async fn audit(&self, node_id: u64, until: u64) -> Result<AuditFinding, PeerError> {
        if node_id == self.node_id() {
            return Ok(self.audit_here(until).await);
        }
        self.0.peers.call_path(node_id, AUDIT, &until, AUDIT_TIMEOUT).await
    }

    pub(super) async fn audit_here(&self, until: u64) -> AuditFinding {
        self.wait_applied(until, APPLIED_WAIT).await;
        let _turn = TURNS.acquire().await;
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
