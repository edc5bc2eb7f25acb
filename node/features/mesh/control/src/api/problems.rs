//! What the cluster's status says about the service mesh.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ballast_api::context::app::App;
use ballast_api::context::feature::Problems;
use ballast_clock::now_ms;
use ballast_mesh::WINDOW_S;
use ballast_model::diagnostic::MeshProblem;
use ballast_model::mesh::{
    MeshServiceStatus, MeshStatus, Workload, WorkloadFault, WorkloadState, WorkloadStatus,
};
use ballast_model::spec::mesh_service::is_ingress;
use ballast_model::status::{Health, NodeReport};
use ballast_model::{
    Action, Config, Diagnostic, MeshProtocol, MeshServiceSpec, ReplicationRole, State,
};

use super::status;

/// Maximum problems of each of the two sorts, and workloads that one names.
const LISTED_MAX_COUNT: usize = 20;
/// Maximum problems about CAs that the mesh does not have.
const OTHER_CA_MAX_COUNT: usize = 2;
/// How long a workload that has died is a problem, unless it is drained, in ms.
const DEAD_LISTED_MS: u64 = 3_600_000;
/// How long before the CA expires that is a problem.
const CA_WARNING_DAYS: u64 = 30;
/// Fewer errors than this in the window are not a problem, whatever their share.
const ERROR_MIN_COUNT: f64 = 3.0;

/// Nodes that are silent in `nodes` are not asked again, which would double the wait.
pub(crate) async fn problems(app: &App, state: &State, nodes: &[NodeReport]) -> Problems {
    let Some(mesh) = state.config.mesh() else { return Problems::default() };
    let is_silent = |name: &str| nodes.iter().any(|it| it.name == name && it.status.is_none());
    let reports = status::reports(app, &state.config, is_silent).await;
    let status = status::combine(app, state, &reports);
    let not_listening = reports.iter().filter_map(|(node, report)| {
        Some(MeshProblem::NotListening {
            mesh: mesh.name.clone(),
            node: node.name.clone(),
            error: report.as_ref()?.error.clone()?,
        })
    });
    let of_cas =
        super::authorities(app, &state.config).ok().flatten().into_iter().flat_map(|authorities| {
            let left_s = authorities.newest().expires_s().saturating_sub(now_ms() / 1_000);
            let (left_days, has_expired) = (left_s / 86_400, left_s == 0);
            let expiring =
                MeshProblem::CaExpiring { mesh: mesh.name.clone(), left_days, has_expired };
            let rotating = super::ca::rotation(state, &reports, &authorities).map(|it| {
                MeshProblem::CaRotating {
                    mesh: mesh.name.clone(),
                    waiting: it.obstacles().take(LISTED_MAX_COUNT).cloned().collect(),
                }
            });
            rotating.into_iter().chain((left_days < CA_WARNING_DAYS).then_some(expiring))
        });
    let faults = not_listening
        .chain(other_cas(&mesh.name, &reports))
        .chain(of_cas)
        .chain(on_standby(state, &status, nodes))
        .chain(second_primaries(state, &status))
        .chain(of_workloads(&status))
        .collect();
    let [causes, faults] = [outages(state, &status), faults]
        .map(|it: Vec<_>| it.into_iter().take(LISTED_MAX_COUNT).map(Diagnostic::from).collect());
    Problems { causes, faults, ..Problems::default() }
}

/// One problem for each CA that sidecars ask for in vain.
fn other_cas(mesh: &str, reports: &status::Reports<'_>) -> Vec<MeshProblem> {
    let mut sources = BTreeMap::<_, BTreeSet<_>>::new();
    for (source, ca) in reports.iter().flat_map(|it| &it.1).flat_map(|it| &it.other_cas) {
        sources.entry(ca).or_default().insert(source);
    }
    let problems = sources.into_iter().map(|(ca, sources)| MeshProblem::OtherCa {
        mesh: mesh.to_owned(),
        sources: sources.into_iter().take(LISTED_MAX_COUNT).map(ToString::to_string).collect(),
        fingerprint: ca.clone(),
    });
    // Anyone who can reach the port can add one, which must not push other problems off the list.
    problems.take(OTHER_CA_MAX_COUNT).collect()
}

/// The workloads that take calls. Without a quorum, the registry still lists those that have failed since.
fn serving<'a>(
    state: &'a State,
    status: &'a MeshStatus,
) -> impl Iterator<Item = &'a Arc<Workload>> {
    let healthy =
        status.workloads.iter().filter(|it| it.state == WorkloadState::Healthy && !it.drained);
    let healthy: BTreeSet<_> = healthy.map(|it| (&it.service, &it.name)).collect();
    state.mesh.workloads.values().filter(move |it| healthy.contains(&(&it.service, &it.name)))
}

fn on_standby(state: &State, status: &MeshStatus, nodes: &[NodeReport]) -> Vec<MeshProblem> {
    let members = nodes.iter().flat_map(|it| &it.status).flat_map(|it| &it.members);
    let ejected: BTreeSet<_> =
        members.filter(|it| it.health == Health::Down).map(|it| (&it.pool, &it.member)).collect();
    // Whether each pool has only standbys, apart from the workloads that a node has ejected.
    let mut pools = BTreeMap::new();
    for workload in serving(state, status) {
        let memberships = workload.memberships(&state.config);
        for membership in memberships.filter(|it| !ejected.contains(&(it.pool, &workload.name))) {
            *pools.entry((membership.service, membership.pool)).or_insert(true) &=
                workload.registration.standby;
        }
    }
    let connected = status.workloads.iter().filter(|it| it.standby).filter_map(|it| {
        let is_tcp =
            state.config.mesh_services.get(&it.service)?.spec.protocol == MeshProtocol::Tcp;
        // A workload that callers have ejected is still healthy in the registry.
        let is_replaced = status.workloads.iter().any(|other| {
            other.pool == it.pool
                && !other.standby
                && !other.drained
                && other.state == WorkloadState::Healthy
                && (other.health_reason.is_none() || other.has_other_role)
        });
        Some(MeshProblem::StandbyConnected {
            service: it.service.clone(),
            workload: it.name.clone(),
            connection_count: it.in_flight_count.filter(|it| *it > 0 && is_tcp && is_replaced)?,
        })
    });
    let serving = pools.iter().filter(|it| *it.1).map(|((service, pool), _)| {
        MeshProblem::StandbyServing { service: (*service).clone(), pool: (*pool).clone() }
    });
    serving.chain(connected).collect()
}

/// Workloads of a pool that follows a PostgreSQL primary, if more than one of them is a primary.
fn second_primaries(state: &State, status: &MeshStatus) -> Vec<MeshProblem> {
    let wants_primary = |pool: &String| {
        let names = state.config.pools.get(pool).into_iter().flat_map(|it| &it.spec.monitors);
        let mut probes =
            names.filter_map(|it| state.config.monitors.get(it)?.spec.postgresql.as_ref());
        probes.any(|it| it.role == ReplicationRole::Primary)
    };
    let mut primaries = BTreeMap::<_, Vec<_>>::new();
    // A drained workload keeps its connections, which can still write.
    let writable = status.workloads.iter().filter(|it| {
        it.state == WorkloadState::Healthy && (!it.drained || it.in_flight_count > Some(0))
    });
    let writable: BTreeSet<_> = writable.map(|it| (&it.service, &it.name)).collect();
    for workload in
        state.mesh.workloads.values().filter(|it| writable.contains(&(&it.service, &it.name)))
    {
        for it in workload.memberships(&state.config).filter(|it| wants_primary(it.pool)) {
            primaries.entry((it.service, it.pool)).or_default().push(workload.name.clone());
        }
    }
    let problems =
        primaries.into_iter().filter(|it| it.1.len() > 1).map(|((service, _), mut workloads)| {
            workloads.sort();
            workloads.truncate(LISTED_MAX_COUNT);
            MeshProblem::SeveralPrimaries { service: service.clone(), workloads }
        });
    problems.collect()
}

fn outages(state: &State, status: &MeshStatus) -> Vec<MeshProblem> {
    let config = &state.config;
    let running: BTreeSet<_> =
        status.services.iter().filter(|it| it.running_count > 0).map(|it| &it.name).collect();
    // Callers may reach a member that the cluster cannot. If they do not, their errors are reported below.
    let unreachable = state.mesh.workloads.values().filter(|it| {
        it.state() == WorkloadState::Healthy
            && !it.drained
            && it.registration.fault == Some(WorkloadFault::Unreachable)
    });
    let members = serving(state, status).chain(unreachable);
    let served: BTreeSet<_> =
        members.flat_map(|it| it.memberships(config)).map(|it| it.pool).collect();
    let called: BTreeSet<_> =
        status.edges.iter().filter(|it| running.contains(&it.from)).map(|it| &it.to).collect();
    let (mut problems, mut explained) = (Vec::new(), BTreeSet::new());
    for service in called.into_iter().filter_map(|name| config.mesh_services.get(name)) {
        for pool in
            pools_in_use(config, &service.spec).into_iter().filter(|pool| !served.contains(pool))
        {
            explained.insert(&service.name);
            problems.push(MeshProblem::NoWorkload {
                service: service.name.clone(),
                pool: pool.clone(),
            });
        }
    }
    let is_recent = |at_ms: u64| at_ms + WINDOW_S * 1_000 > now_ms();
    let denied = status.denied.iter().filter(|it| it.enforced && is_recent(it.last_at_ms));
    let denied: BTreeSet<_> = denied.map(|it| (&it.from, &it.to)).collect();
    for edge in &status.edges {
        let (service, caller) = (edge.to.clone(), edge.from.clone());
        // Any client can make ingress ask for a path that is not allowed. A missing rule is a problem of the virtual server.
        if denied.contains(&(&edge.from, &edge.to)) && !is_ingress(&edge.from) {
            problems.push(MeshProblem::CallsDenied { service, caller });
        } else if edge.errors_per_s * WINDOW_S as f64 >= ERROR_MIN_COUNT
            && edge.errors_per_s >= edge.calls_per_s / 10.0
            && !explained.contains(&edge.to)
        {
            let error_percent = (100.0 * edge.errors_per_s / edge.calls_per_s).round() as u32;
            problems.push(MeshProblem::CallsFailing { service, caller, error_percent });
        }
    }
    let failed = status.workloads.iter().filter_map(|it| {
        Some(MeshProblem::SidecarFailed {
            service: it.service.clone(),
            workload: it.name.clone(),
            error: it.error.clone()?,
        })
    });
    problems.extend(failed);
    problems
}

/// The pools that callers' sidecars send calls to.
fn pools_in_use<'a>(config: &'a Config, service: &'a MeshServiceSpec) -> BTreeSet<&'a String> {
    let mut pools = BTreeSet::new();
    for rule in service
        .policies
        .iter()
        .filter_map(|name| config.policies.get(name))
        .flat_map(|it| &it.spec.rules)
    {
        match &rule.action {
            Action::Pool(pool) => pools.extend([pool]),
            Action::Split(split) => {
                pools.extend(split.pools.iter().filter(|it| it.percent > 0).map(|it| &it.pool));
            }
            Action::Stop => pools.extend(service.pools.first()),
            Action::Continue => continue,
            Action::Close | Action::Redirect(_) | Action::Respond(_) => {}
        }
        if rule.when.is_none() {
            return pools;
        }
    }
    pools.extend(service.pools.first());
    pools
}

fn of_workloads(status: &MeshStatus) -> Vec<MeshProblem> {
    let mut disconnected = BTreeMap::<_, Vec<_>>::new();
    let mut unhealthy = Vec::new();
    let has_just_died = |it: &WorkloadStatus| {
        // One that is still connected has left on request, which matters only if it was needed.
        let lacks_workloads = |service: &MeshServiceStatus| {
            service.healthy_count == 0
                && *service.port_of.as_ref().unwrap_or(&service.name) == it.service
        };
        it.state == WorkloadState::Offline
            && (it.node.is_none() || status.services.iter().any(lacks_workloads))
            && it.since_ms + DEAD_LISTED_MS > now_ms()
    };
    let is_refused = |it: &WorkloadStatus| {
        it.health_reason.as_deref() == Some(super::workloads::REVOKED_EARLIER)
    };
    for workload in status
        .workloads
        .iter()
        .filter(|it| it.state.is_running() || has_just_died(it) || is_refused(it))
    {
        if workload.node.is_none()
            && workload.state.is_running()
            && workload.health_reason.is_none()
        {
            disconnected.entry(&workload.service).or_default().push(workload.name.clone());
        } else if let Some(reason) = workload
            .health_reason
            .clone()
            .filter(|_| is_refused(workload) || !workload.drained && !workload.has_other_role)
        {
            unhealthy.push(MeshProblem::WorkloadUnhealthy {
                service: workload.service.clone(),
                workload: workload.name.clone(),
                reason,
            });
        }
    }
    let disconnected = disconnected.into_iter().map(|(service, mut workloads)| {
        workloads.truncate(LISTED_MAX_COUNT);
        MeshProblem::SidecarsDisconnected { service: service.clone(), workloads }
    });
    let not_upgraded = status.workloads.iter().filter_map(|it| {
        Some(MeshProblem::UpgradeFailed {
            service: it.service.clone(),
            workload: it.name.clone(),
            error: it.upgrade_error.clone()?,
        })
    });
    disconnected.chain(unhealthy).chain(not_upgraded).collect()
}
