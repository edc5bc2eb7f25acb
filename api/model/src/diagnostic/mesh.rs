//! Problems in the service mesh.

use std::fmt;

use super::{Diagnosis, Subject};
use crate::base::kind::Kind;

diagnoses! {
    /// A problem in the service mesh.
    #[non_exhaustive]
    MeshProblem {
        /// A service that others call has no healthy workload in a pool that receives calls.
        NoWorkload(Critical, "mesh_no_workload") { service: String, pool: String }
        /// A service denies calls from a caller that is configured to make them.
        CallsDenied(Critical, "mesh_calls_denied") { service: String, caller: String }
        /// At least 10% of the calls from one service to another fail.
        CallsFailing(Critical, "mesh_calls_failing") { service: String, caller: String, error_percent: u32 }
        /// A workload fails its health checks or its calls, is ejected by callers, or has died.
        WorkloadUnhealthy(Warning, "mesh_workload_unhealthy") { service: String, workload: String, reason: String }
        /// Sidecars that may still be serving are not connected to the cluster.
        SidecarsDisconnected(Warning, "mesh_sidecars_disconnected") { service: String, workloads: Vec<String> }
        /// A sidecar cannot apply part of its configuration.
        SidecarFailed(Critical, "mesh_sidecar_failed") { service: String, workload: String, error: String }
        /// A node cannot accept sidecars.
        NotListening(Warning, "mesh_not_listening") { mesh: String, node: String, error: String }
    }
}

impl Diagnosis for MeshProblem {
    fn resource(&self) -> Option<Subject> {
        Some(match self {
            Self::NoWorkload { service, .. }
            | Self::CallsDenied { service, .. }
            | Self::CallsFailing { service, .. }
            | Self::WorkloadUnhealthy { service, .. }
            | Self::SidecarsDisconnected { service, .. }
            | Self::SidecarFailed { service, .. } => Subject::new(Kind::MeshService, service),
            Self::NotListening { mesh, .. } => Subject::new(Kind::Mesh, mesh),
        })
    }
}

impl fmt::Display for MeshProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoWorkload { service, pool } => {
                write!(
                    f,
                    "calls to pool {pool} of mesh service {service} fail, because it has no healthy workload"
                )
            }
            Self::CallsDenied { service, caller } => {
                write!(
                    f,
                    "mesh service {service} denies calls from {caller}; add an allow rule if they are intended"
                )
            }
            Self::CallsFailing { service, caller, error_percent } => {
                write!(
                    f,
                    "{error_percent}% of the calls from {caller} to mesh service {service} fail"
                )
            }
            Self::WorkloadUnhealthy { service, workload, reason } => {
                write!(f, "workload {workload} of mesh service {service} is unhealthy: {reason}")
            }
            Self::SidecarsDisconnected { service, workloads } => write!(
                f,
                "sidecars of mesh service {service} are not connected, so they get no changes, revocations or new \
                 certificates: {}",
                workloads.join(", ")
            ),
            Self::SidecarFailed { service, workload, error } => {
                write!(
                    f,
                    "workload {workload} of mesh service {service} cannot apply its configuration: {error}"
                )
            }
            Self::NotListening { mesh, node, error } => {
                write!(f, "{node} cannot accept the sidecars of mesh {mesh}: {error}")
            }
        }
    }
}
