//! The status of each workload, from the registry, its own sidecar and its callers' sidecars.

use std::collections::{BTreeMap, BTreeSet};

use ballast_clock::now_ms;
use ballast_mesh::protocol::UnknownWorkload;
use ballast_model::State;
use ballast_model::mesh::{Credential, Workload, WorkloadFault, WorkloadState, WorkloadStatus};

use super::status::Reports;
use super::takes_calls;

/// Maximum callers that a reason names.
const CALLER_MAX_COUNT: usize = 5;
/// How long a pod that has stopped is listed, in ms.
const POD_LISTED_MS: u64 = 60_000;
const LEFT: &str = "its sidecar is stopping, or `ballastd sidecar-drain` has run; it returns when the sidecar restarts";
const UNVERIFIED: &str =
    "it is enabled, and gets calls once its sidecar has reported new health checks that pass";
pub(super) const REVOKED_EARLIER: &str = "it was revoked after the backup was taken, so sidecars refuse it, but sites and virtual servers do not; revoke it again";
const WAITING: &str =
    "it passes its health checks, but cannot join its pool until the cluster has a quorum";

pub(super) fn statuses(
    state: &State,
    reports: &Reports<'_>,
    has_quorum: bool,
) -> Vec<WorkloadStatus> {
    let mut connected = BTreeMap::new();
    // By pool and member: the services whose sidecars have ejected it.
    let mut ejections = BTreeMap::<_, BTreeSet<&str>>::new();
    for (node, report) in reports {
        for (id, status, expires_s) in report.iter().flat_map(|it| &it.sidecars) {
            connected.insert(id, (&node.name, status, *expires_s));
            let Some(caller) = state.mesh.workloads.get(id) else { continue };
            for (pool, member) in &status.ejected {
                ejections.entry((pool, member)).or_default().insert(&caller.service);
            }
        }
    }
    let refused = revoked_earlier(reports);
    let standbys = state.mesh.workloads.values().filter(|it| it.registration.standby);
    let mut with_standby: BTreeSet<_> = standbys
        .filter(|it| it.state() == WorkloadState::Healthy)
        .flat_map(|it| it.memberships(&state.config).map(|it| it.pool))
        .collect();
    let serving = state.mesh.workloads.values().filter(|it| takes_calls(it));
    for primary in serving.clone().filter(|it| !it.registration.standby) {
        let pools = primary.memberships(&state.config).map(|it| it.pool);
        for pool in pools.filter(|it| !ejections.contains_key(&(*it, &primary.name))) {
            with_standby.remove(pool);
        }
    }
    let served: BTreeSet<_> =
        serving.flat_map(|it| it.memberships(&state.config)).map(|it| it.pool).collect();
    // Pods that have left in order would soon outnumber the running ones.
    let is_gone = |it: &Workload| {
        matches!(it.credential, Credential::Pod(_))
            && it.state() == WorkloadState::Offline
            && it.registration.fault.is_none()
            && it.since_ms + POD_LISTED_MS < now_ms()
    };
    let workloads =
        state.mesh.workloads.iter().filter(|(_, it)| !is_gone(it)).map(|(id, workload)| {
            let (registration, sidecar) = (&workload.registration, connected.get(id));
            let own = sidecar.map(|(_, status, _)| *status);
            let fault = registration
                .fault
                .filter(|_| own.is_none() && workload.state() != WorkloadState::Revoked)
                .filter(|_| state.mesh.successor(id, workload).is_none());
            // The registry keeps a pool's last members, and cannot change without a quorum.
            let is_failing =
                fault.is_some() || own.is_some_and(|it| it.state == Some(WorkloadState::Unhealthy));
            let is_waiting = !has_quorum
                && own.is_some_and(|it| {
                    it.state == Some(WorkloadState::Healthy)
                        && (workload.state() != WorkloadState::Healthy
                            || !registration.failing_pools.is_subset(&it.failing_pools))
                });
            let ejected = workload.memberships(&state.config).find_map(|it| {
                let callers = ejections.get(&(it.pool, &workload.name))?;
                let callers: Vec<_> = callers.iter().copied().take(CALLER_MAX_COUNT).collect();
                let port = it.address.filter(|_| *it.service != workload.service);
                let port = port.map(|address| format!(" to port {} at {address}", it.service));
                let (callers, port) = (callers.join(", "), port.unwrap_or_default());
                let standby = match with_standby.contains(it.pool) && !registration.standby {
                    true => ", so a standby may be getting their calls",
                    false => "",
                };
                Some(format!(
                    "sidecars of {callers} have ejected it after failed calls{port}{standby}"
                ))
            });
            // A sidecar may have renewed its certificate since the backup.
            let stored_s =
                if registration.is_restored { 0 } else { registration.certificate_expires_s };
            let expires_s = sidecar.map_or(stored_s, |(.., expires_s)| *expires_s);
            let is_unverified = registration.is_unverified && workload.state().is_running();
            let has_expired = expires_s > 0 && expires_s < now_ms() / 1_000;
            let fault = fault.map(|it| match it {
                WorkloadFault::Unreachable if has_expired => WorkloadFault::Expired,
                other => other,
            });
            let has_left = own.is_some_and(|it| it.state == Some(WorkloadState::Offline));
            let is_refused = workload.state() != WorkloadState::Revoked && refused.contains(id);
            let trouble = (is_refused.then(|| REVOKED_EARLIER.to_owned()))
                .or_else(|| fault.map(describe))
                .or_else(|| has_left.then(|| LEFT.to_owned()))
                .or_else(|| own?.health_reason.clone())
                .or(ejected.filter(|_| workload.state() != WorkloadState::Revoked))
                .or_else(|| (is_unverified && !workload.drained).then(|| UNVERIFIED.to_owned()))
                .or_else(|| is_waiting.then(|| WAITING.to_owned()));
            let role_reason = own.and_then(|it| it.role_reason.clone());
            // A primary is not to blame for a read pool that has no replica.
            let has_other_role = trouble.is_none()
                && role_reason.is_some()
                && registration.pool.iter().all(|it| served.contains(it));
            let is_passing = |pool: &String| !registration.failing_pools.contains(pool);
            WorkloadStatus {
                service: workload.service.clone(),
                name: workload.name.clone(),
                pool: registration.pool.clone().filter(is_passing),
                address: registration.address,
                state: match workload.state() {
                    WorkloadState::Healthy if is_failing || is_refused => WorkloadState::Unhealthy,
                    WorkloadState::Healthy if has_left && !has_quorum => WorkloadState::Offline,
                    other => other,
                },
                since_ms: workload.since_ms,
                drained: workload.drained || is_unverified,
                standby: registration.standby,
                has_other_role,
                ports: (registration.ports.iter().filter(|it| is_passing(&it.1.pool)))
                    .map(|it| it.0.clone())
                    .collect(),
                node: sidecar.map(|(node, ..)| (*node).clone()),
                version: own.map(|it| it.version.clone()),
                upgrade_error: own.and_then(|it| it.upgrade_error.clone()),
                old_process_count: own.map_or(0, |it| it.old_process_count),
                certificate_expires_at_ms: (expires_s > 0).then(|| expires_s.saturating_mul(1_000)),
                in_flight_count: own.and_then(|it| it.in_flight_count),
                health_reason: trouble.or(role_reason),
                error: own.and_then(|it| it.error.clone()),
            }
        });
    let unknown = unknown(state, reports).map(|it| {
        let source = it.source.map(|ip| format!(" from {ip}")).unwrap_or_default();
        let remedy = match (state.config.mesh_services.get(&it.service), it.source) {
            (None, _) => "create its mesh service, which does not exist",
            (Some(_), None) => "let it reach the cluster, or revoke it",
            (Some(_), Some(_)) => "give it a new token, or revoke it",
        };
        WorkloadStatus {
            service: it.service.clone(),
            name: it.name(),
            state: WorkloadState::Unhealthy,
            health_reason: Some(format!(
                "it connects{source} with a valid certificate, but the cluster has no record of it, as after a restore; {remedy}"
            )),
            ..WorkloadStatus::default()
        }
    });
    let mut workloads: Vec<_> = workloads.chain(unknown).collect();
    workloads.sort_by(|a, b| (&a.service, &a.name).cmp(&(&b.service, &b.name)));
    workloads
}

/// The IDs that sidecars still refuse after a restore. Only an operator may revoke them, because a sidecar could lie.
pub(super) fn revoked_earlier<'a>(reports: &'a Reports<'_>) -> BTreeSet<&'a String> {
    let sidecars = reports.iter().flat_map(|it| &it.1).flat_map(|it| &it.sidecars);
    sidecars.flat_map(|it| &it.1.revoked_earlier).collect()
}

/// The workloads that nodes have seen, and that are still not in the registry.
pub(super) fn unknown<'a>(
    state: &State,
    reports: &'a Reports<'_>,
) -> impl Iterator<Item = &'a UnknownWorkload> + use<'a> {
    let mut all: Vec<_> = reports.iter().flat_map(|it| &it.1).flat_map(|it| &it.unknown).collect();
    all.retain(|it| !state.mesh.workloads.contains_key(&it.id));
    all.sort_by_key(|it| (&it.id, it.source.is_none()));
    all.dedup_by_key(|it| &it.id);
    all.into_iter()
}

fn describe(fault: WorkloadFault) -> String {
    match fault {
        WorkloadFault::Crashed => "its sidecar has stopped without deregistering",
        WorkloadFault::Unreachable => "the cluster cannot reach its sidecar",
        WorkloadFault::Expired => {
            "its certificate has expired, because its sidecar cannot reach the cluster"
        }
    }
    .to_owned()
}
