//! The metrics of the service mesh, on nodes and in sidecars.

use std::collections::BTreeMap;

use ballast_mesh::{Counts, TrafficWindow};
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
    for service in state.config.mesh_services.iter() {
        for state in WorkloadState::ALL.map(WorkloadState::as_str) {
            let count = counts.get(&(service.name.as_str(), state)).unwrap_or(&0);
            family.sample(&[("service", &service.name), ("state", state)], count);
        }
    }
    let observed = mesh.observed();
    let mut sidecars = BTreeMap::new();
    for sidecar in observed.sidecars.values() {
        let (count, expires_s) = sidecars.entry(sidecar.service.as_str()).or_insert((0, u64::MAX));
        (*count, *expires_s) = (*count + 1, sidecar.certificate_expires_s.min(*expires_s));
    }
    write_sidecars(metrics, &sidecars, &observed.traffic);
}

/// Writes what sidecars have too. `sidecars` has, by service, how many are connected and when the first certificate expires.
pub(crate) fn write_sidecars(
    metrics: &mut Metrics,
    sidecars: &BTreeMap<&str, (u64, u64)>,
    traffic: &TrafficWindow,
) {
    let mut family = metrics.family(families::MESH_SIDECARS_CONNECTED);
    sidecars.iter().for_each(|(service, (count, _))| family.sample(&[("service", service)], count));
    let mut family = metrics.family(families::MESH_CERTIFICATE_EXPIRY);
    sidecars
        .iter()
        .for_each(|(service, (_, expires_s))| family.sample(&[("service", service)], expires_s));
    let mut write = |description, value: fn(&Counts) -> f64| {
        let mut family = metrics.family(description);
        for (caller, service, counts) in traffic.totals() {
            family.sample(&[("service", service), ("caller", caller)], value(counts));
        }
    };
    write(families::MESH_CALLS_TOTAL, |it| it.calls as f64);
    write(families::MESH_ERRORS_TOTAL, |it| it.errors as f64);
    write(families::MESH_DENIED_TOTAL, |it| it.denied as f64);
    write(families::MESH_WAIT_TOTAL, |it| it.wait_us as f64 / 1e6);
}
