//! Problems in the service mesh.

use ballast_model::diagnostic::MeshProblem;

pub(super) fn problem(problem: &MeshProblem) -> String {
    match problem {
        MeshProblem::NoWorkload { service, pool } => {
            format!("网格服务 {service} 的服务器池 {pool} 没有健康的工作负载，发往该池的调用会失败")
        }
        MeshProblem::CallsDenied { service, caller } => {
            format!(
                "网格服务 {service} 拒绝了来自 {caller} 的调用；如果这些调用符合预期，请添加允许规则"
            )
        }
        MeshProblem::CallsFailing { service, caller, error_percent } => {
            format!("来自 {caller} 的对网格服务 {service} 的调用有 {error_percent}% 失败")
        }
        MeshProblem::WorkloadUnhealthy { service, workload, reason } => {
            format!("网格服务 {service} 的工作负载 {workload} 不健康：{reason}")
        }
        MeshProblem::SidecarsDisconnected { service, workloads } => format!(
            "网格服务 {service} 的以下 Sidecar 未连接，无法获取配置更改、吊销信息和新证书：{}",
            workloads.join("、")
        ),
        MeshProblem::SidecarFailed { service, workload, error } => {
            format!("网格服务 {service} 的工作负载 {workload} 无法应用其配置：{error}")
        }
        MeshProblem::NotListening { mesh, node, error } => {
            format!("{node} 无法接受网格 {mesh} 的 Sidecar 连接：{error}")
        }
        other => other.to_string(),
    }
}
