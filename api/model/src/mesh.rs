//! The service mesh: the registry of workloads, what sidecars receive, and what the API reports.

mod registry;
mod resolve;
mod status;

pub use registry::{
    Credential, EnrollmentToken, MeshChange, MeshRegistry, Registration, Workload, WorkloadFault,
    WorkloadState,
};
pub use resolve::{ApplicationPool, SidecarConfig};
pub use status::{
    DeniedCall, MeshEdge, MeshExplainRequest, MeshExplanation, MeshServiceStatus, MeshStatus,
    MeshToken, MeshTokenRequest, WorkloadStatus,
};

use crate::spec::mesh_service::INGRESS;

/// The SPIFFE ID of a service, or of the virtual servers for [`INGRESS`].
pub fn spiffe_id(trust_domain: &str, service: &str) -> String {
    match service {
        INGRESS => format!("spiffe://{trust_domain}/{INGRESS}"),
        _ => format!("spiffe://{trust_domain}/service/{service}"),
    }
}

#[cfg(test)]
mod tests;
