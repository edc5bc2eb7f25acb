//! Whether the cluster can do without a node.
//!
//! Invariant: only an answer to something that was sent after the question counts. A node that has died
//! a moment ago is still in contact by what was heard before.

use std::collections::BTreeSet;
use std::time::Duration;

use ballast_model::{CommandBody, Message, State, message};
use tokio::time::Instant;

use super::{HEARTBEAT_INTERVAL, Store};

/// How long the others have to answer: the leader writes to them several times meanwhile.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Between two looks at who has answered.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);

impl Store {
    /// Why the cluster would lose its quorum by this, on the leader, which hears of all voters.
    pub(super) async fn quorum_risk(&self, body: &CommandBody) -> Option<Message> {
        let snapshot = self.snapshot();
        let (name, leaving) = leaving(&snapshot.state, body)?;
        let metrics = self.metrics();
        let membership = metrics.membership_config.membership();
        let removed = &snapshot.state.cluster.removed_node_ids;
        // Of those that are on their way out already, none can be counted on.
        let voters = membership.get_joint_config().last()?;
        let staying: BTreeSet<u64> = voters.difference(removed).copied().collect();
        if !staying.contains(&leaving) {
            return None;
        }
        let silent = self.silent_without(&staying, leaving).await?;
        let nodes = snapshot.state.config.nodes.iter();
        let silent = nodes.filter(|node| silent.contains(&node.spec.node_id));
        let silent: Vec<_> = silent.map(|node| node.name.as_str()).collect();
        Some(message!(
            "store.quorum_needs_nodes",
            "without {name}, a quorum requires {needed} of {total} voting nodes, but {nodes} \
             cannot be reached or has a stopped store; restore or remove it first",
            name,
            needed = (staying.len() - 1) / 2 + 1,
            total = staying.len() - 1,
            nodes = silent.join(", ")
        ))
    }

    /// Who of `voters` does not answer, where those that do would have no quorum without `leaving`.
    pub(super) async fn silent_without(
        &self,
        voters: &BTreeSet<u64>,
        leaving: u64,
    ) -> Option<BTreeSet<u64>> {
        // What is under way now may have been sent to one that was alive then.
        let asked = Instant::now() + HEARTBEAT_INTERVAL / 2;
        let remaining: BTreeSet<u64> =
            voters.iter().copied().filter(|voter| *voter != leaving).collect();
        loop {
            let answers = |voter: &u64| {
                *voter == self.node_id() || self.0.contact.has_replicated_since(*voter, asked)
            };
            let silent: BTreeSet<u64> =
                remaining.iter().copied().filter(|voter| !answers(voter)).collect();
            if remaining.len() - silent.len() > remaining.len() / 2 {
                return None;
            }
            if asked.elapsed() > ANSWER_TIMEOUT || self.0.stop.is_cancelled() {
                return Some(silent);
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }
}

/// The node that a command takes out, by name and number.
fn leaving<'a>(state: &'a State, body: &CommandBody) -> Option<(&'a str, u64)> {
    let node = match body {
        CommandBody::RemoveNode { name } => state.config.nodes.get(name)?,
        CommandBody::RedeemJoinTicket { id, .. } => {
            let replaced = state.cluster.join_tickets.get(id)?.replaces?;
            state.config.nodes.iter().find(|node| node.spec.node_id == replaced)?
        }
        _ => return None,
    };
    Some((node.name.as_str(), node.spec.node_id))
}
