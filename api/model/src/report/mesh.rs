//! The requests and responses of the mesh API.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::log::mesh::WorkloadState;
use crate::spec::mesh_service::{MeshAllowRule, MeshAuthorization, MeshProtocol};

/// The services of the mesh, their workloads, and the calls between them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct MeshStatus {
    /// The SPIFFE trust domain. Absent if the cluster has no mesh.
    pub trust_domain: Option<String>,
    /// The certificate of the mesh's CA, in PEM format. During a rotation, it is that of the new CA.
    pub ca_pem: String,
    /// The subject of that certificate.
    pub ca_subject: String,
    /// The SHA-256 fingerprint of that certificate, for `ballastd sidecar --ca-fingerprint`.
    pub ca_fingerprint: String,
    /// When that certificate expires, in ms since the Unix epoch.
    pub ca_expires_at_ms: u64,
    /// The rotation of the CA that is in progress, if there is one.
    pub ca_rotation: Option<MeshCaRotation>,
    /// The addresses at which the traffic nodes accept sidecars, as `host:port`.
    pub servers: Vec<String>,
    /// The services.
    pub services: Vec<MeshServiceStatus>,
    /// The workloads.
    pub workloads: Vec<WorkloadStatus>,
    /// Each pair of services that has had traffic in the last 30 seconds, or that `calls` declares.
    pub edges: Vec<MeshEdge>,
    /// Calls of the last hour that the current rules do not allow, the most recent first.
    pub denied: Vec<DeniedCall>,
    /// Nodes that did not respond. The traffic of their sidecars is missing.
    pub unreachable_nodes: Vec<String>,
}

/// A rotation of the mesh's CA. Workloads are listed as `service/name`, and tokens as `service/id`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct MeshCaRotation {
    /// How far it has come.
    pub step: MeshCaStep,
    /// The SHA-256 fingerprint of the old CA.
    pub old_ca_fingerprint: String,
    /// Traffic nodes that have not completed the step.
    pub waiting_nodes: Vec<String>,
    /// Running or unreachable workloads that have not completed the step. A sidecar that is too old for a rotation never does.
    pub waiting_workloads: Vec<String>,
    /// Stopped workloads that have no certificate from the new CA. After the rotation, they need a new token.
    pub stopped_workloads: Vec<String>,
    /// Workloads whose `--ca-fingerprint` is not the new CA's. After the rotation, their replacements cannot enroll.
    pub pinned_workloads: Vec<String>,
    /// Unexpired enrollment tokens that name the old CA. They stop working after the rotation.
    pub old_tokens: Vec<String>,
}

/// A step in the rotation of the mesh's CA.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum MeshCaStep {
    /// Nodes and sidecars are learning to trust the new CA. The old one still issues the certificates.
    #[default]
    Distributing,
    /// They are getting certificates from the new CA.
    Reissuing,
    /// Everything that is running uses the new CA. The old one is trusted until the rotation is finished.
    Switched,
}

impl MeshCaRotation {
    /// Everything that still depends on the old CA.
    pub fn obstacles(&self) -> impl Iterator<Item = &String> {
        let waiting = self.waiting_nodes.iter().chain(&self.waiting_workloads);
        waiting.chain(&self.stopped_workloads).chain(&self.pinned_workloads).chain(&self.old_tokens)
    }
}

/// A request to rotate the mesh's CA. Without a certificate, the cluster generates the new CA.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct MeshCaRequest {
    /// The certificate of your own CA, usually an intermediate CA, in PEM format. Its issuers may follow it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_pem: Option<String>,
    /// Its private key, unencrypted, in PEM format. It is stored encrypted and never returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub private_key_pem: Option<String>,
    /// Allows a generated CA to replace your own.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub generate: bool,
}

impl std::fmt::Debug for MeshCaRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MeshCaRequest").finish_non_exhaustive()
    }
}

/// A service in the mesh.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct MeshServiceStatus {
    /// Its name.
    pub name: String,
    /// Its SPIFFE ID.
    pub spiffe_id: String,
    /// The service whose workloads serve it on a further port, if it is a port.
    pub port_of: Option<String>,
    /// Its protocol.
    pub protocol: MeshProtocol,
    /// What happens to calls that no rule allows.
    pub authorization: MeshAuthorization,
    /// Workloads that are healthy and not drained.
    pub healthy_count: usize,
    /// Workloads that are neither offline nor revoked. While one is healthy, those with another role, such as replicas, do not count.
    pub running_count: usize,
}

/// A workload: an application with its sidecar.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct WorkloadStatus {
    /// Its service.
    pub service: String,
    /// Its name, which is also its name as a pool member.
    pub name: String,
    /// The pool that it joins. Absent if it only makes calls, or serves only its further ports.
    pub pool: Option<String>,
    /// The address of its mTLS port.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub address: Option<SocketAddr>,
    /// Its state.
    pub state: WorkloadState,
    /// When it entered that state, in ms since the Unix epoch.
    pub since_ms: u64,
    /// Whether an operator has drained it.
    ///
    /// After an enable, it stays true until the sidecar has checked the application again.
    pub drained: bool,
    /// Whether it gets calls only while no other workload of its pool can take them.
    pub standby: bool,
    /// Whether its only fault is that it has another replication role than one of its pools requires, while another
    /// workload has that role. It gets no calls from that pool, which is not a problem.
    pub has_other_role: bool,
    /// The services that it serves on further ports. A port that fails its health checks is not listed.
    pub ports: Vec<String>,
    /// The node that its sidecar is connected to. Absent if it is not connected.
    pub node: Option<String>,
    /// The version of its sidecar.
    pub version: Option<String>,
    /// Why the last upgrade of its sidecar has failed. The previous process keeps serving.
    pub upgrade_error: Option<String>,
    /// The processes of its sidecar from before an upgrade that still have connections.
    pub old_process_count: usize,
    /// When its certificate expires, in ms since the Unix epoch.
    pub certificate_expires_at_ms: Option<u64>,
    /// Its requests and connections in flight, as of the last 2 seconds. Absent if it is not connected.
    pub in_flight_count: Option<u64>,
    /// What is wrong with it, such as a failed health check, failing calls or an expired certificate.
    pub health_reason: Option<String>,
    /// What its sidecar cannot apply.
    pub error: Option<String>,
}

/// The calls from one service to another, over the last 30 seconds. For a TCP service, each connection is one call.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct MeshEdge {
    /// The calling service, `ingress` or `site/NAME`.
    pub from: String,
    /// The called service.
    pub to: String,
    /// Whether any rule lets the caller in.
    pub allowed: bool,
    /// Calls per second, including failed and denied ones.
    pub calls_per_s: f64,
    /// Calls per second that got a 5xx status or a gRPC server error, or that reached no workload.
    pub errors_per_s: f64,
    /// Calls per second that no rule allows.
    pub denied_per_s: f64,
    /// Median time to the start of the response, in milliseconds, measured by the called sidecars.
    pub p50_ms: Option<f64>,
    /// 99th percentile of that time, in milliseconds.
    pub p99_ms: Option<f64>,
}

/// Calls that no rule allows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct DeniedCall {
    /// The calling service, `ingress` or `site/NAME`.
    pub from: String,
    /// The called service.
    pub to: String,
    /// The HTTP method. Absent for TCP.
    pub method: Option<String>,
    /// The path, without the query, and cut off before its first ID. Absent for TCP.
    pub path: Option<String>,
    /// How many there were.
    pub count: u64,
    /// When the last one was reported, in ms since the Unix epoch.
    pub last_at_ms: u64,
    /// Whether such calls are denied, rather than only logged.
    pub enforced: bool,
}

/// A request for an enrollment token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct MeshTokenRequest {
    /// How long the token can be used, in seconds (10 to 31,536,000). Workloads that have enrolled no longer need it.
    pub valid_s: u64,
    /// Whether the first enrollment uses it up.
    pub single_use: bool,
}

impl Default for MeshTokenRequest {
    fn default() -> Self {
        Self { valid_s: 3_600, single_use: false }
    }
}

/// An enrollment token.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct MeshToken {
    /// Its public ID.
    pub id: String,
    /// The service that it enrolls sidecars as.
    pub service: String,
    /// When it expires, in ms since the Unix epoch.
    pub expires_at_ms: u64,
    /// Whether the first enrollment uses it up.
    pub single_use: bool,
    /// The token. It is returned only once, at creation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

impl std::fmt::Debug for MeshToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MeshToken").field("id", &self.id).finish_non_exhaustive()
    }
}

/// A call to explain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct MeshExplainRequest {
    /// The calling service, `ingress` or `site/NAME`.
    pub from: String,
    /// The HTTP method. Defaults to `GET`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// The path. Defaults to `/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
}

/// What would happen to a call.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
pub struct MeshExplanation {
    /// Whether the call reaches the application.
    pub allowed: bool,
    /// The index in `allow` of the first rule that matches. Absent if none does.
    pub rule_index: Option<usize>,
    /// The rules that apply to the caller, whether or not the method and path match.
    pub caller_rules: Vec<MeshAllowRule>,
    /// Whether the path has `..` or an encoded slash, so that it matches no `path_prefixes`.
    pub ambiguous_path: bool,
    /// The identity that the application would receive in `X-Mesh-Identity`.
    pub spiffe_id: String,
    /// The caller's local port for this service. Absent if its `calls` do not list the service, or you cannot see it.
    pub local_port: Option<u16>,
    /// The workloads that can receive calls, as `pool/name`.
    pub workloads: Vec<String>,
}
