//! One sample of each problem in the service mesh.

use crate::diagnostic::MeshProblem;

pub(super) fn all() -> [MeshProblem; 7] {
    let (service, caller, workload) =
        (|| "orders".to_owned(), || "web".to_owned(), || "orders-1".to_owned());
    let error = || "address already in use".to_owned();
    [
        MeshProblem::NoWorkload { service: service(), pool: service() },
        MeshProblem::CallsDenied { service: service(), caller: caller() },
        MeshProblem::CallsFailing { service: service(), caller: caller(), error_percent: 40 },
        MeshProblem::WorkloadUnhealthy {
            service: service(),
            workload: workload(),
            reason: "connection refused".to_owned(),
        },
        MeshProblem::SidecarsDisconnected { service: service(), workloads: vec![workload()] },
        MeshProblem::SidecarFailed { service: service(), workload: workload(), error: error() },
        MeshProblem::NotListening {
            mesh: "main".to_owned(),
            node: "lb1".to_owned(),
            error: error(),
        },
    ]
}
