//! Whether this node can serve clients of floating addresses.

use std::time::Duration;

use super::{Traffic, kernel};

/// How long floating addresses wait for the keys of tokens after a start, at most: a provider that can't be reached
/// is no reason to serve nobody.
const JWT_KEYS_LIMIT: Duration = Duration::from_secs(10);

impl Traffic {
    /// Whether floating addresses may come: the listeners are bound and members' health is known.
    ///
    /// # Errors
    /// What is being waited for, in a sentence.
    pub(crate) fn ready_for_addresses(&self) -> Result<(), String> {
        if self.plane.applied().borrow().index == 0 {
            return Err("the configuration has not been applied yet".to_owned());
        }
        if !*self.names.first_round_done().borrow() {
            return Err("member host names are being resolved".to_owned());
        }
        if !self.discovery.has_queried_all() {
            return Err("the discovery sources are being queried".to_owned());
        }
        let providers = self.plane.providers();
        let lacking = providers.borrow().values().find(|slot| slot.lacks_keys()).cloned();
        if let Some(slot) = lacking.filter(|_| self.started.elapsed() < JWT_KEYS_LIMIT) {
            return Err(format!("the keys of JWT provider {} are being fetched", slot.name));
        }
        if *self.prober.applied().borrow() == 0 || !*self.prober.first_round_done().borrow() {
            return Err("the first round of health checks is in progress".to_owned());
        }
        if *self.kernel.applied().borrow() == 0 {
            return Err("the XDP program is being configured".to_owned());
        }
        self.knows_flows()
    }

    /// Whether the other nodes have told of the flows that they have: those of this node's addresses are among them, and
    /// would break here.
    fn knows_flows(&self) -> Result<(), String> {
        // A node that has only workers waits too: if its peers have flows, it leaves the addresses to them.
        if !self.flows.is_used() {
            return Ok(());
        }
        let Some(peers) = self.sharing.peers() else {
            return Err("the other nodes are being looked up".to_owned());
        };
        let Some(peer) = kernel::awaited(&peers, |node_id| self.flows.has_all_of(node_id)) else {
            return Ok(());
        };
        let node = &peer.node;
        if self.started.elapsed() < kernel::FLOWS_LIMIT {
            return Err(format!("flows are being synced from node {node}"));
        }
        self.lacks_flows.call_once(|| {
            tracing::warn!(
                node,
                "allowing floating addresses before a node has synced all its flows; some \
                 connections may break"
            );
        });
        Ok(())
    }
}
