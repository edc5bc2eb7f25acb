//! Combines the registry with what each node knows about its sidecars.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::StatusCode;
use ballast_api::base::failure::{self, Answer};
use ballast_api::context::app::App;
use ballast_api::context::call::Call;
use ballast_mesh::protocol::{NodeReport, PEER_PATH};
use ballast_mesh::{Counts, EdgeReport, WINDOW_S, rules};
use ballast_model::mesh::{
    DeniedCall, MeshEdge, MeshServiceStatus, MeshStatus, WorkloadState, spiffe_id,
};
use ballast_model::spec::mesh_service::{SITE_CALLER, is_ingress};
use ballast_model::{Config, MeshAuthorization, NodeRole, NodeSpec, Resource, State};
use futures_util::future::join_all;

use crate::ServiceMesh;

const PEER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Maximum denied calls in a response.
const DENIED_MAX_COUNT: usize = 500;

/// The traffic nodes, each with its report if it has responded.
pub(crate) type Reports<'a> = Vec<(&'a Resource<NodeSpec>, Option<NodeReport>)>;

/// `GET /mesh`.
pub(super) async fn show(call: &Call) -> Answer {
    let snapshot = call.app.snapshot();
    let config = &snapshot.state.config;
    let Some(authorities) = super::authorities(&call.app, config)? else {
        return failure::json(StatusCode::OK, &MeshStatus::default());
    };
    let (reports, newest) = (reports(&call.app, config, |_| false).await, authorities.newest());
    let mut status = MeshStatus {
        ca_pem: newest.certificate_pem().to_owned(),
        ca_subject: newest.subject(),
        ca_fingerprint: newest.fingerprint(),
        ca_expires_at_ms: newest.expires_s().saturating_mul(1_000),
        ca_rotation: super::ca::rotation(&snapshot.state, &reports, &authorities),
        ..combine(&call.app, &snapshot.state, &reports)
    };
    // A team sees who calls its services and whom they call, because it needs those names for its rules.
    let sees = |name: &str| {
        let site = name.strip_prefix(SITE_CALLER).and_then(|it| config.sites.get(it));
        call.scope().is_unlimited()
            || site.is_some_and(|it| call.scope().owns(&it.labels))
            || config.mesh_services.get(name).is_some_and(|it| call.scope().sees(&it.labels))
    };
    status.services.retain(|it| sees(&it.name));
    status.workloads.retain(|it| sees(&it.service));
    status.edges.retain(|it| sees(&it.from) || sees(&it.to));
    status.denied.retain(|it| sees(&it.from) || sees(&it.to));
    if let Some(it) = &mut status.ca_rotation {
        for names in [
            &mut it.waiting_workloads,
            &mut it.stopped_workloads,
            &mut it.pinned_workloads,
            &mut it.old_tokens,
        ] {
            names.retain(|it| it.split_once('/').is_some_and(|(service, _)| sees(service)));
        }
    }
    status.denied.truncate(DENIED_MAX_COUNT);
    failure::json(StatusCode::OK, &status)
}

pub(super) async fn reports<'a>(
    app: &App,
    config: &'a Config,
    is_silent: impl Fn(&str) -> bool,
) -> Reports<'a> {
    let local = app.features.get::<ServiceMesh>().node.as_deref();
    let nodes = config.nodes.iter().filter(|node| node.spec.role == NodeRole::Traffic);
    let reports = nodes.map(|node| async {
        let report = match node.spec.node_id {
            id if id == app.store.node_id() => Some(ServiceMesh::local_report(local, true)),
            _ if is_silent(&node.name) => None,
            id => app.store.peers().call(id, PEER_PATH, &true, PEER_TIMEOUT).await.ok(),
        };
        (&**node, report)
    });
    join_all(reports).await
}

/// The status, without the CA.
pub(super) fn combine(app: &App, state: &State, reports: &Reports<'_>) -> MeshStatus {
    let trust_domain = state.config.mesh().map(|mesh| mesh.spec.trust_domain.clone());
    let workloads = super::workloads::statuses(state, reports, app.store.status().has_quorum);
    let mut counts = BTreeMap::<&str, (usize, usize)>::new();
    for workload in &workloads {
        counts.entry(&workload.service).or_default().1 += usize::from(workload.state.is_running());
        if workload.state == WorkloadState::Healthy && !workload.drained {
            let serves_own = workload.pool.is_some() || workload.ports.is_empty();
            for service in workload.ports.iter().chain(serves_own.then_some(&workload.service)) {
                counts.entry(service).or_default().0 += 1;
            }
        }
    }
    let others: Vec<_> = workloads.iter().filter(|it| it.has_other_role).collect();
    let services = state.config.mesh_services.iter().map(|service| {
        let count_of = |name: &str| counts.get(name).copied().unwrap_or_default();
        let identity = service.spec.port_of.as_ref().unwrap_or(&service.name);
        // A replica is missing from the pool of its primary by design.
        let replicas = others.iter().filter(|it| {
            let is_member = if *identity == service.name {
                it.pool.is_some()
            } else {
                it.ports.contains(&service.name)
            };
            it.service == *identity && !(is_member && it.state == WorkloadState::Healthy)
        });
        let healthy_count = count_of(&service.name).0;
        let replica_count = if healthy_count > 0 { replicas.count() } else { 0 };
        let running_count = count_of(identity).1.saturating_sub(replica_count);
        MeshServiceStatus {
            name: service.name.clone(),
            spiffe_id: spiffe_id(trust_domain.as_deref().unwrap_or_default(), identity),
            port_of: service.spec.port_of.clone(),
            protocol: service.spec.protocol,
            authorization: service.spec.authorization,
            healthy_count,
            running_count,
        }
    });
    let traffic: Vec<_> =
        reports.iter().flat_map(|(_, report)| report).flat_map(|report| &report.edges).collect();
    MeshStatus {
        services: services.collect(),
        servers: servers(reports),
        workloads,
        edges: edges(&state.config, &traffic),
        denied: denied(&state.config, &traffic),
        unreachable_nodes: reports
            .iter()
            .filter(|(_, report)| report.is_none())
            .map(|(node, _)| node.name.clone())
            .collect(),
        trust_domain,
        ..MeshStatus::default()
    }
}

/// A node that listens on all addresses is listed with the host that the other nodes know it by.
fn servers(reports: &Reports<'_>) -> Vec<String> {
    let mut servers = Vec::new();
    for (node, report) in reports {
        let host = node.spec.cluster_address.rsplit_once(':').map_or("", |(host, _)| host);
        servers.extend(report.iter().flat_map(|it| &it.listening).map(|address| {
            match address.ip().is_unspecified() {
                true => format!("{host}:{}", address.port()),
                false => address.to_string(),
            }
        }));
    }
    servers.dedup();
    servers
}

fn edges(config: &Config, traffic: &[&EdgeReport]) -> Vec<MeshEdge> {
    let mut sums = BTreeMap::<(&str, &str), Counts>::new();
    for service in config.mesh_services.iter() {
        let callers = service.spec.allow.iter().flat_map(|rule| &rule.from);
        for caller in callers.filter(|it| is_ingress(it)) {
            sums.insert((caller, &service.name), Counts::default());
        }
        sums.extend(
            service
                .spec
                .calls
                .iter()
                .map(|call| ((service.name.as_str(), call.service.as_str()), Counts::default())),
        );
    }
    for edge in traffic.iter().filter(|edge| edge.recent.calls > 0) {
        sums.entry((&edge.from, &edge.to)).or_default().add(&edge.recent);
    }
    let rate = |count: u64| count as f64 / WINDOW_S as f64;
    let edges = sums.into_iter().filter_map(|((from, to), counts)| {
        Some(MeshEdge {
            from: from.to_owned(),
            to: to.to_owned(),
            allowed: config
                .mesh_services
                .get(to)?
                .spec
                .allow
                .iter()
                .any(|rule| rule.applies_to(from)),
            calls_per_s: rate(counts.calls),
            errors_per_s: rate(counts.errors),
            denied_per_s: rate(counts.denied),
            p50_ms: counts.quantile_ms(0.5),
            p99_ms: counts.quantile_ms(0.99),
        })
    });
    edges.collect()
}

fn denied(config: &Config, traffic: &[&EdgeReport]) -> Vec<DeniedCall> {
    let mut calls = BTreeMap::new();
    for EdgeReport { from, to, denials, .. } in traffic {
        let Some(service) = config.mesh_services.get(to).map(|it| &it.spec) else { continue };
        for (denial, at_s) in denials
            .iter()
            .filter(|(it, _)| rules::find(&service.allow, from, it.as_request()).is_none())
        {
            let (method, path) = denial.request.clone().unzip();
            let enforced = service.authorization == MeshAuthorization::Enforce;
            let new = || DeniedCall {
                from: from.clone(),
                to: to.clone(),
                method,
                path,
                count: 0,
                last_at_ms: 0,
                enforced,
            };
            let call = calls.entry((from, to, &denial.request)).or_insert_with(new);
            (call.count, call.last_at_ms) =
                (call.count.saturating_add(denial.count), call.last_at_ms.max(at_s * 1_000));
        }
    }
    let mut calls: Vec<_> = calls.into_values().collect();
    calls.sort_by_key(|call| std::cmp::Reverse(call.last_at_ms));
    calls
}
