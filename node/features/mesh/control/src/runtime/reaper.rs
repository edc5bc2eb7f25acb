//! On the leader: takes workloads out of their pools while their sidecars are dead, and removes old ones from the registry.
//!
//! Invariant: a sidecar that has only lost its connection to the cluster stays a member. Otherwise a firewall in front
//! of the control plane would empty every pool.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_mesh::protocol::{NodeReport, PEER_PATH};
use ballast_model::State;
use ballast_model::mesh::{MeshChange, Registration, Workload, WorkloadFault, WorkloadState};
use ballast_raft_store::Store;
use futures_util::StreamExt;
use futures_util::future::join_all;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::TrafficNode;

const INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const PROBE_MAX_COUNT: usize = 256;
/// How long a sidecar may take to reconnect, unless its port is known to be closed.
const RECONNECT_LIMIT: Duration = Duration::from_secs(10);
/// After this long, unreachable workloads leave their pool as long as any other is left.
const PARTITION_LIMIT: Duration = Duration::from_secs(600);
/// How long the port of a workload that has died must be open before it is a member again without having connected.
const RETURN_TIME: Duration = Duration::from_secs(3);
/// For how long after its death that port is tried, in ms.
const RETURN_LIMIT_MS: u64 = 3_600_000;
/// How long a workload that is cut off stays a member that is forced offline, in ms.
const CUT_OFF_MEMBER_MS: u64 = 60_000;

/// What connecting to a silent sidecar's port shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Probe {
    Open,
    /// It is open, but callers refuse its certificate.
    Expired,
    Closed,
    /// A connected workload has its address. One of another service counts only if it has connected from there.
    Replaced,
    Unreachable,
    /// It only makes calls, so it has no port to try. It may still be running.
    Impossible,
}

/// Runs until `stop`.
pub(crate) async fn run(store: Store, traffic: Option<Arc<TrafficNode>>, stop: CancellationToken) {
    let running = async {
        let mut snapshots = store.watch();
        let (mut silent_since, mut last_connected) = (BTreeMap::new(), BTreeMap::new());
        let mut open_since = BTreeMap::new();
        while snapshots.wait_for(|it| !it.state.mesh.workloads.is_empty()).await.is_ok() {
            sleep(INTERVAL).await;
            let status = store.status();
            if status.leader_id != Some(store.node_id()) || !status.has_quorum {
                silent_since.clear();
                continue;
            }
            let snapshot = store.snapshot();
            let reports = reports(&store, &snapshot.state, traffic.as_deref()).await;
            let connected = connected(&reports);
            last_connected.extend(connected.iter().map(|id| (id.clone(), Instant::now())));
            last_connected.retain(|_, at| at.elapsed() < RECONNECT_LIMIT);
            let mut dead = dead(&snapshot.state, &reports, &mut silent_since).await;
            let callers = reports.iter().flat_map(|it| &it.offline_callers);
            // The last calls of a sidecar that has just stopped are reported late.
            let callers = callers.filter(|id| !last_connected.contains_key(*id));
            dead.extend(callers.filter_map(|id| running_unseen(&snapshot.state, id)));
            dead.extend(returned(&snapshot.state, &reports, &mut open_since).await);
            let offline = (!dead.is_empty()).then_some(MeshChange::Register(dead));
            for change in offline.into_iter().chain(clean_up(&snapshot.state, now_ms())) {
                if let Err(error) = super::propose(&store, change).await {
                    tracing::warn!(%error, "cannot update the workload registry");
                }
            }
        }
    };
    stop.run_until_cancelled(running).await;
}

/// The reports of the nodes that respond.
pub(super) async fn reports(
    store: &Store,
    state: &State,
    traffic: Option<&TrafficNode>,
) -> Vec<NodeReport> {
    let others =
        state.config.nodes.iter().map(|node| node.spec.node_id).filter(|id| *id != store.node_id());
    let reports = join_all(
        others.map(|id| store.peers().call::<_, NodeReport>(id, PEER_PATH, &false, PROBE_TIMEOUT)),
    )
    .await;
    reports.into_iter().flatten().chain(traffic.map(|it| it.mesh.report(false))).collect()
}

/// The IDs of the workloads that are connected to any node.
pub(super) fn connected(reports: &[NodeReport]) -> BTreeSet<String> {
    reports.iter().flat_map(|report| &report.sidecars).map(|(id, ..)| id.clone()).collect()
}

/// The new registration of a stopped workload that makes calls, because its sidecar has started without reaching the cluster.
fn running_unseen(state: &State, id: &String) -> Option<(String, Registration)> {
    let workload = state.mesh.workloads.get(id)?;
    let fault = Some(WorkloadFault::Unreachable);
    (workload.state() == WorkloadState::Offline && workload.registration.fault != fault)
        .then(|| (id.clone(), Registration { fault, ..workload.registration.clone() }))
}

/// The new registrations of silent workloads.
async fn dead(
    state: &State,
    reports: &[NodeReport],
    silent_since: &mut BTreeMap<String, Instant>,
) -> BTreeMap<String, Registration> {
    let connected = connected(reports);
    let occupied: BTreeSet<_> = reports.iter().flat_map(|it| &it.occupied).collect();
    let is_silent = |id: &String| {
        !connected.contains(id)
            && state.mesh.workloads.get(id).is_some_and(|it| it.state().is_running())
    };
    silent_since.retain(|id, _| is_silent(id));
    let counts = member_counts(state, is_silent);
    let mut probes = Vec::new();
    let taken = connected.iter().filter_map(|id| state.mesh.workloads.get(id));
    let taken: BTreeSet<_> =
        taken.filter_map(|it| Some((&it.service, it.registration.address?))).collect();
    for (id, workload) in &state.mesh.workloads {
        if is_silent(id) {
            let silence = silent_since.entry(id.clone()).or_insert_with(Instant::now).elapsed();
            let is_replaced = workload.registration.address.is_some_and(|it| {
                occupied.contains(&it) || taken.contains(&(&workload.service, it))
            });
            probes.push(async move {
                (
                    id,
                    workload,
                    silence,
                    if is_replaced { Probe::Replaced } else { probe(workload).await },
                )
            });
        }
    }
    let probed: Vec<_> =
        futures_util::stream::iter(probes).buffer_unordered(PROBE_MAX_COUNT).collect().await;
    let changed = probed.into_iter().filter_map(|(id, workload, silence, probe)| {
        let stored = &workload.registration;
        let is_dead =
            counts_for(state, workload, &counts).into_iter().all(|it| is_dead(probe, silence, it));
        let fault = match probe {
            Probe::Closed => Some(WorkloadFault::Crashed),
            Probe::Expired => Some(WorkloadFault::Expired),
            Probe::Unreachable if silence >= INTERVAL => Some(WorkloadFault::Unreachable),
            Probe::Impossible if is_dead => Some(WorkloadFault::Unreachable),
            Probe::Unreachable | Probe::Open | Probe::Replaced | Probe::Impossible => None,
        };
        if is_dead {
            tracing::warn!(
                service = workload.service,
                workload = workload.name,
                ?fault,
                "workload is offline"
            );
        }
        let state = if is_dead { WorkloadState::Offline } else { stored.state };
        (is_dead || fault != stored.fault)
            .then(|| (id.clone(), Registration { state, fault, ..stored.clone() }))
    });
    changed.collect()
}

/// The new registrations of workloads that have died, and whose sidecars run again without reaching the cluster. They return
/// only to a pool that has no other member, because nothing is known of their health.
async fn returned(
    state: &State,
    reports: &[NodeReport],
    open_since: &mut BTreeMap<String, Instant>,
) -> BTreeMap<String, Registration> {
    let (connected, counts) = (connected(reports), member_counts(state, |_| false));
    let running = state.mesh.workloads.values().filter(|it| it.state().is_running());
    let occupied = reports.iter().flat_map(|it| &it.occupied).copied();
    let taken: BTreeSet<_> =
        running.filter_map(|it| it.registration.address).chain(occupied).collect();
    let needed = state.mesh.workloads.iter().filter(|(id, it)| {
        it.state() == WorkloadState::Offline
            && it.registration.fault.is_some()
            && it.registration.address.is_some_and(|it| !taken.contains(&it))
            && now_ms() < it.since_ms + RETURN_LIMIT_MS
            && !it.is_out_of_service()
            && !connected.contains(*id)
            && it.memberships(&state.config).any(|it| !counts.contains_key(it.pool))
    });
    let mut probes = Vec::new();
    for (id, workload) in needed.take(PROBE_MAX_COUNT) {
        probes.push(async move { (id, workload, probe(workload).await) });
    }
    let (before, mut returned) = (std::mem::take(open_since), BTreeMap::new());
    for (id, workload, _) in join_all(probes).await.into_iter().filter(|it| it.2 == Probe::Open) {
        let since = before.get(id).copied().unwrap_or_else(Instant::now);
        open_since.insert(id.clone(), since);
        if since.elapsed() >= RETURN_TIME {
            let (state, fault) = (WorkloadState::Healthy, None);
            returned
                .insert(id.clone(), Registration { state, fault, ..workload.registration.clone() });
        }
    }
    returned
}

/// By pool: the connected and the silent workloads that take its calls. A replica is no substitute for a primary.
fn member_counts(
    state: &State,
    is_silent: impl Fn(&String) -> bool,
) -> BTreeMap<&String, [usize; 2]> {
    let mut counts = BTreeMap::<_, [usize; 2]>::new();
    let serving = state
        .mesh
        .workloads
        .iter()
        .filter(|(_, it)| it.state() == WorkloadState::Healthy && !it.is_out_of_service());
    for (id, workload) in serving {
        for membership in workload.memberships(&state.config) {
            counts.entry(membership.pool).or_default()[usize::from(is_silent(id))] += 1;
        }
    }
    counts
}

/// The counts of each pool that `workload` serves, or else those of its own pool.
fn counts_for(
    state: &State,
    workload: &Workload,
    counts: &BTreeMap<&String, [usize; 2]>,
) -> Vec<[usize; 2]> {
    let of =
        |pool: Option<&String>| pool.and_then(|it| counts.get(it)).copied().unwrap_or_default();
    let served: Vec<_> = workload.memberships(&state.config).map(|it| of(Some(it.pool))).collect();
    if served.is_empty() { vec![of(workload.registration.pool.as_ref())] } else { served }
}

fn is_dead(probe: Probe, silence: Duration, [connected_count, silent_count]: [usize; 2]) -> bool {
    match probe {
        Probe::Open => false,
        Probe::Closed => true,
        // The last ones stay, because the registry misses a renewal that was made without a quorum.
        Probe::Expired => connected_count > 0,
        Probe::Replaced | Probe::Impossible => silence >= RECONNECT_LIMIT,
        // If most of a pool is unreachable, the network between it and the cluster is the likelier cause.
        Probe::Unreachable => {
            (silence >= INTERVAL && connected_count >= silent_count)
                || (silence >= PARTITION_LIMIT && connected_count > 0)
        }
    }
}

async fn probe(workload: &Workload) -> Probe {
    let Some(address) = workload.registration.address else { return Probe::Impossible };
    match timeout(PROBE_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(_)) if workload.registration.certificate_expires_s < now_ms() / 1_000 => {
            Probe::Expired
        }
        Ok(Ok(_)) => Probe::Open,
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => Probe::Closed,
        _ => Probe::Unreachable,
    }
}

fn clean_up(state: &State, now_ms: u64) -> Option<MeshChange> {
    let ids = |is_wanted: &dyn Fn(&Workload) -> bool| -> Vec<String> {
        state
            .mesh
            .workloads
            .iter()
            .filter(|(_, it)| is_wanted(it))
            .map(|(id, _)| id.clone())
            .collect()
    };
    let unaddressed = ids(&|it| {
        it.is_cut_off()
            && it.registration.address.is_some()
            && now_ms > it.since_ms + CUT_OFF_MEMBER_MS
    });
    let expired = ids(&|it| it.has_expired(now_ms));
    (!unaddressed.is_empty() || !expired.is_empty())
        .then_some(MeshChange::CleanUp { unaddressed, expired })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unreachable_primary_stays_although_its_replica_is_connected() {
        let workload = |name: &str, failing_pools: &[&str]| {
            let registration = json!({
                "session": 1, "state": "healthy", "pool": "db", "certificate_expires_s": 0, "failing_pools": failing_pools,
            });
            json!({
                "name": name, "service": "db", "credential": { "token": "" }, "registration": registration, "drained": false,
                "since_ms": 0,
            })
        };
        for (failing_pools, expected) in [(&["db"][..], [0, 1]), (&[], [1, 1])] {
            let workloads = json!({ "a": workload("a", &[]), "b": workload("b", failing_pools) });
            let state = State {
                mesh: serde_json::from_value(json!({ "workloads": workloads })).unwrap(),
                ..State::default()
            };
            let counts = member_counts(&state, |id| id == "a");
            assert_eq!(counts_for(&state, &state.mesh.workloads["a"], &counts), [expected]);
        }
    }

    #[test]
    fn unreachable_workloads_stay_while_most_of_their_pool_is_silent() {
        let minute = Duration::from_secs(60);
        assert!(is_dead(Probe::Unreachable, minute, [1, 1]));
        assert!(!is_dead(Probe::Unreachable, minute, [1, 2]));
        assert!(is_dead(Probe::Unreachable, PARTITION_LIMIT, [1, 2]));
        assert!(!is_dead(Probe::Unreachable, PARTITION_LIMIT, [0, 3]));
        assert!(!is_dead(Probe::Open, PARTITION_LIMIT, [9, 1]));
        assert!(is_dead(Probe::Closed, Duration::ZERO, [0, 3]));
        assert!(
            is_dead(Probe::Expired, minute, [1, 2]) && !is_dead(Probe::Expired, minute, [0, 1])
        );
    }
}
