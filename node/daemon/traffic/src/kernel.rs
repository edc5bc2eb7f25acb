//! Starts the kernel data plane, and reports the status of the virtual servers that it forwards.

use std::sync::Arc;
use std::time::Duration;

use ballast_l4_kernel::flows::FlowExchange;
use ballast_l4_kernel::{KernelOptions, KernelPlane};
use ballast_model::event::EventBody;
use ballast_model::packets::{FiveTuple, PacketSample, PacketVerdict};
use ballast_model::status::{FlowPeerStatus, KernelStatus, PersistenceTableStatus, ServedBy};
use ballast_model::{Kind, ResourceRef, Snapshot};
use ballast_raft_store::Identity;
use ballast_share::PeerCounts;
use ballastd_config::KernelConfig;
use tokio::runtime::Handle;
use tokio::sync::{broadcast, mpsc};

use super::Traffic;

/// How long to wait for other nodes to sync their flows after a start. Then floating addresses are taken anyway.
pub(super) const FLOWS_LIMIT: Duration = Duration::from_secs(20);

/// Starts the kernel data plane. By default, the XDP program is not loaded until a virtual server needs it.
pub(super) fn start(
    config: &KernelConfig,
    identity: &Identity,
    is_successor: bool,
    defenses: super::security::KernelDefenses,
) -> (KernelPlane, FlowExchange) {
    // Several nodes may share a machine.
    let own_dir = format!("{}-{}", identity.cluster_uid(), identity.node_id());
    let options = KernelOptions {
        interfaces: config.interfaces.clone(),
        driver: config.driver,
        attach_at_start: config.attach_at_start,
        pin_dir: config.pin_dir.as_ref().map(|directory| directory.join(own_dir)),
        cookie_key: cookie_key(&identity.keys().derive("syn cookies")),
        node_id: identity.node_id(),
        flow_max_count: config.flow_max_count,
        is_successor,
        defenses: Some(Arc::new(defenses)),
    };
    let plane = KernelPlane::start(options, &Handle::current());
    let flows = FlowExchange::new(Arc::new(plane.flows()));
    (plane, flows)
}

/// Notifies the kernel data plane whenever a member goes up or down, until the health checks stop.
pub(super) fn follow_members(plane: KernelPlane, mut events: broadcast::Receiver<EventBody>) {
    tokio::spawn(async move {
        while !matches!(events.recv().await, Err(broadcast::error::RecvError::Closed)) {
            plane.look_at_members();
        }
    });
}

/// The SYN cookie key. It changes when a new process starts with rotated cluster keys. A client that is connecting at
/// that moment has to send its SYN again.
fn cookie_key(derived: &[u8; 32]) -> [u64; 2] {
    let half = |at: usize| u64::from_be_bytes(std::array::from_fn(|byte| derived[at + byte]));
    [half(0), half(8)]
}

/// A peer whose flows are still awaited: it is reachable or has not been contacted yet, and has not finished syncing.
/// Nodes of older versions do not sync flows, and are not awaited.
pub(super) fn awaited(
    peers: &[PeerCounts],
    has_all_of: impl Fn(u64) -> bool,
) -> Option<&PeerCounts> {
    peers.iter().find(|peer| {
        let may_tell = !peer.is_asked || peer.is_reachable && peer.tells_flows;
        may_tell && !has_all_of(peer.node_id)
    })
}

impl Traffic {
    /// The status of kernel forwarding, or `None` if no virtual server needs it and no XDP program is loaded.
    pub fn kernel_status(&self) -> Option<KernelStatus> {
        let is_used = self.flows.is_used();
        (is_used || self.kernel.is_loaded()).then(|| {
            let flow_peers = if is_used { self.flow_peers() } else { Vec::new() };
            let status = self.kernel.status();
            KernelStatus { flow_peers, attach_phase: self.kernel.attach_turn().phase(), ..status }
        })
    }

    /// The persistence tables of the workers and the kernel.
    pub fn persistence_tables(&self) -> Vec<PersistenceTableStatus> {
        crate::share::tables(&self.plane.pools().borrow(), &self.kernel)
    }

    fn flow_peers(&self) -> Vec<FlowPeerStatus> {
        let peers = self.sharing.peers().unwrap_or_default().into_iter();
        let status = peers.map(|peer| FlowPeerStatus {
            reachable: peer.is_reachable,
            pending_count: self.flows.counts(peer.node_id).pending_count,
            in_step: self.flows.has_all_of(peer.node_id),
            node: peer.node,
        });
        status.collect()
    }

    /// Reports the virtual servers that neither the kernel nor the workers serve. All are added to `refused`. Those
    /// that changed at or after `index` also get a message in `errors`.
    pub fn report_unserved(
        &self,
        snapshot: &Snapshot,
        index: u64,
        (errors, refused): (&mut Vec<String>, &mut Vec<ResourceRef>),
    ) {
        let servers = self.kernel_status().into_iter().flat_map(|status| status.virtual_servers);
        for server in servers.filter(|server| server.served_by == ServedBy::Nobody) {
            let declared = snapshot.state.config.virtual_servers.get(&server.name);
            let is_new = declared.is_some_and(|declared| declared.revision >= index);
            let why = server.reason.filter(|_| is_new);
            errors.extend(why.map(|why| format!("virtual server {}: {why}", server.name)));
            refused.push(ResourceRef { kind: Kind::VirtualServer, name: server.name });
        }
    }

    /// What the kernel would do with a packet. Blocks.
    ///
    /// # Errors
    /// Why the verdict cannot be determined.
    pub fn explain_packet(&self, packet: &FiveTuple) -> Result<PacketVerdict, String> {
        self.kernel.explain(packet)
    }

    /// Samples one in `one_of` packets of a virtual server.
    ///
    /// # Errors
    /// Why sampling is unavailable.
    pub fn sample_packets(
        &self,
        uid: &str,
        one_of: u32,
    ) -> Result<mpsc::Receiver<PacketSample>, String> {
        // The plane's thread may be busy for a while. Blocking is safe, because the control runtime is multi-threaded.
        tokio::task::block_in_place(|| self.kernel.sample(uid, one_of))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(is_asked: bool, is_reachable: bool, tells_flows: bool) -> PeerCounts {
        PeerCounts { node_id: 2, is_asked, is_reachable, tells_flows, ..PeerCounts::default() }
    }

    #[test]
    fn addresses_wait_for_nodes_that_may_have_flows_to_sync() {
        let is_awaited = |peer: PeerCounts| awaited(&[peer], |_| false).is_some();
        assert!(is_awaited(peer(false, false, false)), "nobody has asked it yet");
        assert!(is_awaited(peer(true, true, true)));
        assert!(!is_awaited(peer(true, true, false)), "an older version");
        assert!(!is_awaited(peer(true, false, true)), "it does not answer");
        assert!(awaited(&[peer(true, true, true)], |node_id| node_id == 2).is_none());
        assert!(awaited(&[], |_| false).is_none());
    }

    #[test]
    fn cookie_key_uses_the_first_16_bytes() {
        let derived: [u8; 32] = std::array::from_fn(|at| at as u8);
        assert_eq!(cookie_key(&derived), [0x0001_0203_0405_0607, 0x0809_0a0b_0c0d_0e0f]);
    }
}
