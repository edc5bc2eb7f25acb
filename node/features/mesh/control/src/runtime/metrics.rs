//! The metrics of the service mesh, on nodes and in sidecars.

use std::collections::BTreeMap;

use ballast_mesh::metrics::write_sidecars;
use ballast_model::State;
use ballast_model::mesh::WorkloadState;
use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::families;

use super::Mesh;

/// Writes a traffic node's.
pub(crate) fn write(metrics: &mut Metrics, mesh: &Mesh, state: &State) {
    let mut counts = BTreeMap::<_, u64>::new();
    for workload in state.mesh.workloads.values() {
        *counts.entry((workload.service.as_str(), workload.state().as_str())).or_default() += 1;
    }
    let mut family = metrics.family(families::MESH_WORKLOADS);
    for service in state.config.mesh_services.iter().filter(|it| it.spec.port_of.is_none()) {
        for state in WorkloadState::ALL.map(WorkloadState::as_str) {
            let count = counts.get(&(service.name.as_str(), state)).unwrap_or(&0);
            family.sample(&[("service", &service.name), ("state", state)], count);
        }
    }
    let mut family = metrics.family(families::MESH_CA_EXPIRY);
    if let Ok(authorities) = mesh.authorities(&state.config) {
        family.sample(&[], authorities.newest().expires_s());
    }
    let observed = mesh.observed();
    let mut sidecars = BTreeMap::new();
    for sidecar in observed.sidecars.values() {
        let (count, expires_s) = sidecars.entry(sidecar.service.as_str()).or_insert((0, u64::MAX));
        (*count, *expires_s) = (*count + 1, sidecar.certificate_expires_s.min(*expires_s));
    }
    write_sidecars(metrics, &sidecars, &observed.traffic);
}
