//! Brings the configuration, and what is seen of members, to the planes.
//!
//! Invariant: an address comes after what serves it: listeners, and what the kernel has to know to forward packets.

use std::sync::Arc;
use std::time::Duration;

use ballast_balance::{Observed, PoolMap};
use ballast_ha::Ha;
use ballast_model::packets::FiveTuple;
use ballast_model::{Mode, Protocol, ResourceRef, Snapshot, Transport};
use ballast_raft_store::Store;
use futures_util::FutureExt;
use tokio::sync::watch;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use super::Traffic;

/// Shortest time between two compilations for what is seen of members.
const OBSERVE_INTERVAL: Duration = Duration::from_millis(100);
/// Pause before the cluster is asked again how new its configuration is.
const SETTLE_INTERVAL: Duration = Duration::from_millis(500);

impl Traffic {
    /// Has the planes carry `snapshot` out; returns when they do. `pools` has seen its pools then.
    pub async fn carry_out(&self, snapshot: &Arc<Snapshot>, pools: &mut watch::Receiver<PoolMap>) {
        let declared_regions = Arc::new(snapshot.state.config.regions.clone());
        let snapshot = &self.mesh.resolve(self.geoip.resolve(snapshot).await);
        self.discovery.apply(snapshot);
        self.plane.apply(Arc::clone(snapshot));
        let mut applied = self.plane.applied();
        // An error means that the plane has ended.
        let _ended = applied.wait_for(|applied| applied.index >= snapshot.index).await.map(drop);
        let compiled = Arc::clone(&pools.borrow_and_update());
        self.names.apply(Arc::clone(&compiled));
        self.prober.apply(snapshot.index, &snapshot.state.config, Arc::clone(&compiled));
        self.leave_sessions(snapshot).await;
        // After the listeners: they take packets that the kernel leaves to them.
        self.kernel.apply(Arc::clone(snapshot), compiled);
        self.declared_regions.store(declared_regions);
        self.snapshot.send_replace(Arc::clone(snapshot));
    }

    /// Has the kernel leave datagrams to the workers that have a session for them, where a virtual server turns to a mode in
    /// which it would forward them by itself: members would see another client. Of connections it knows.
    async fn leave_sessions(&self, snapshot: &Snapshot) {
        let carried_out = *self.kernel.applied().borrow();
        let mut servers = snapshot.state.config.virtual_servers.iter();
        let may_take_over = servers.any(|server| {
            let is_changed = server.revision > carried_out && server.spec.enabled;
            is_changed && server.spec.mode == Mode::Nat && server.spec.protocol == Protocol::Udp
        });
        if may_take_over {
            let clients = self.plane.datagram_clients().await.into_iter();
            let clients = clients.map(|(source, destination)| FiveTuple {
                transport: Transport::Udp,
                source,
                destination,
            });
            self.kernel.leave_to_workers(clients.collect());
        }
    }

    /// Brings the pools, as they are now, to the planes that go by their members.
    fn carry_out_pools(&self, pools: &mut watch::Receiver<PoolMap>) {
        let (snapshot, compiled) =
            (Arc::clone(&self.snapshot.borrow()), Arc::clone(&pools.borrow_and_update()));
        self.prober.apply(snapshot.index, &snapshot.state.config, Arc::clone(&compiled));
        self.kernel.apply(snapshot, compiled);
    }

    /// Waits until the kernel forwards packets by the configuration of `index`, as far as it can.
    async fn wait_for_kernel(&self, index: u64) {
        let mut applied = self.kernel.applied();
        // An error means that the plane has ended.
        let _ended = applied.wait_for(|applied| *applied >= index).await.map(drop);
    }

    /// Waits until all planes have taken up the configuration of `index`; returns what they could
    /// not carry out of it, in sentences, and all that is not as declared. An error that stood before says nothing of
    /// what was changed.
    pub async fn wait_applied(&self, index: u64) -> (Vec<String>, Vec<ResourceRef>) {
        let mut proxy = self.plane.applied();
        let mut health = self.prober.applied();
        // An error means that the plane has ended: then nobody waits for it any more.
        let _ended = proxy.wait_for(|applied| applied.index >= index).await.map(drop);
        let _ended = health.wait_for(|applied| *applied >= index).await.map(drop);
        self.wait_for_kernel(index).await;
        let applied = self.plane.applied().borrow().clone();
        let errors = applied.errors_since(index).map(str::to_owned);
        (errors.chain(self.prober.plane_status().error).collect(), applied.refused)
    }
}

/// Has the data plane go by what is seen of members, until `stop`.
pub async fn observe(traffic: Arc<Traffic>, stop: CancellationToken) {
    let mut advice = traffic.prober.advice();
    let mut resolved = traffic.names.resolved();
    let mut discovered = traffic.discovery.members();
    discovered.mark_changed();
    let mut rounds = tokio::time::interval(OBSERVE_INTERVAL);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // Cancel-safe: all branches only wait.
        tokio::select! {
            () = stop.cancelled() => return,
            changed = advice.changed() => if changed.is_err() { return },
            changed = resolved.changed() => if changed.is_err() { return },
            changed = discovered.changed() => if changed.is_err() { return },
        }
        let observed = Observed {
            advice: Arc::clone(&advice.borrow_and_update()),
            resolved: Arc::clone(&resolved.borrow_and_update()),
            discovered: Arc::clone(&discovered.borrow_and_update()),
        };
        traffic.plane.observe(observed);
        rounds.tick().await;
    }
}

/// Closes inherited sockets that nobody wants, once this node has caught up with the cluster's
/// configuration and carries it out.
pub async fn settle(traffic: Arc<Traffic>, store: Store, stop: CancellationToken) {
    let settled = async {
        while store.read_barrier().await.is_err() {
            tokio::time::sleep(SETTLE_INTERVAL).await;
        }
        let index = store.snapshot().index;
        let mut applied = traffic.plane.applied();
        // An error means that the plane has ended.
        let _ended = applied.wait_for(|applied| applied.index >= index).await.map(drop);
        traffic.plane.settle().await;
    };
    stop.run_until_cancelled(settled).await;
}

/// Has the planes carry out each snapshot, until `stop`.
pub async fn follow(
    traffic: Arc<Traffic>,
    ha: Ha,
    mut snapshots: watch::Receiver<Arc<Snapshot>>,
    stop: CancellationToken,
) {
    let mut pools = traffic.plane.pools();
    loop {
        let was_live = ha.live().now_or_never().is_some();
        let snapshot = Arc::clone(&snapshots.borrow_and_update());
        // Before the first command there is nothing to carry out.
        if snapshot.index > 0 {
            // Cancel-safe: both branches only wait.
            let carried_out = async {
                traffic.carry_out(&snapshot, &mut pools).await;
                traffic.wait_for_kernel(snapshot.index).await;
            };
            tokio::select! {
                () = stop.cancelled() => return,
                () = carried_out => {}
            }
            // After the listeners: an address that arrives finds them bound. Not while another process
            // owns the addresses.
            let live = ha.live();
            tokio::pin!(live);
            loop {
                // Cancel-safe: all branches only wait.
                tokio::select! {
                    () = stop.cancelled() => return,
                    () = &mut live => break,
                    changed = pools.changed() => if changed.is_err() {
                        return;
                    },
                }
                traffic.carry_out_pools(&mut pools);
            }
            // The takeover applied the newest snapshot, which this one must not replace.
            if was_live || !snapshots.has_changed().unwrap_or(false) {
                ha.apply(Arc::clone(&snapshot));
            }
        }
        loop {
            // Cancel-safe: all branches only wait.
            tokio::select! {
                () = stop.cancelled() => return,
                changed = snapshots.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    break;
                }
                // The configuration is the same, but something else is seen of members.
                changed = pools.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    traffic.carry_out_pools(&mut pools);
                }
            }
        }
    }
}
