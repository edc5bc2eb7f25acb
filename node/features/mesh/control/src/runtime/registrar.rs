//! Writes the status that this node's sidecars report to the registry, in batches.
//!
//! Invariant: it reconciles state instead of queuing changes, so a write that failed or was overwritten is repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ballast_model::State;
use ballast_model::mesh::{MeshChange, Registration, WorkloadState};
use ballast_raft_store::Store;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{Mesh, TrafficNode};

/// The minimum interval between writes. Each write is pushed to all sidecars that call the affected services.
const WRITE_INTERVAL: Duration = Duration::from_millis(100);
/// The pause after a failed write.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until `stop`.
pub(crate) async fn run(store: Store, traffic: Arc<TrafficNode>, stop: CancellationToken) {
    let running = async {
        let mut snapshots = store.watch();
        loop {
            let snapshot = Arc::clone(&snapshots.borrow_and_update());
            let outdated = outdated(&traffic.mesh, &snapshot.state);
            if outdated.is_empty() {
                // Cancel-safe: both branches only wait.
                tokio::select! {
                    () = traffic.mesh.status_changed.notified() => {}
                    Ok(()) = snapshots.changed() => {}
                }
            } else if let Err(error) = super::propose(&store, MeshChange::Register(outdated)).await
            {
                tracing::debug!(%error, "cannot register workloads");
                sleep(RETRY_INTERVAL).await;
            } else {
                sleep(WRITE_INTERVAL).await;
            }
        }
    };
    stop.run_until_cancelled(running).await;
}

fn outdated(mesh: &Mesh, state: &State) -> BTreeMap<String, Registration> {
    let (observed, knows_all) = (mesh.observed(), state.keeps_workload_details());
    let outdated = observed.sidecars.iter().filter_map(|(id, sidecar)| {
        let workload = state.mesh.workloads.get(id)?;
        let (stored, status) = (&workload.registration, &sidecar.status);
        // An older node would send it calls like any other workload, so it joins no pool until all are upgraded.
        let is_held = status.standby && !knows_all;
        let wanted = Registration {
            session: sidecar.session,
            state: status.state?,
            pool: status.pool.clone().filter(|_| !is_held),
            address: status.address,
            certificate_expires_s: sidecar.certificate_expires_s,
            fault: None,
            standby: status.standby && !is_held,
            ports: if knows_all { status.ports.clone() } else { BTreeMap::new() },
            failing_pools: if knows_all { status.failing_pools.clone() } else { BTreeSet::new() },
            ca_generation: status.ca_generation.filter(|_| knows_all),
            is_restored: false,
            follows_first_pool: status.follows_first_pool && knows_all,
            is_unverified: status.has_rechecked.is_some_and(|has_rechecked| {
                knows_all && (workload.drained || stored.is_unverified && !has_rechecked)
            }),
        };
        let is_outdated = *stored != wanted
            && stored.session <= wanted.session
            && stored.state != WorkloadState::Revoked;
        is_outdated.then(|| (id.clone(), wanted))
    });
    outdated.collect()
}
