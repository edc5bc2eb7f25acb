//! The protocol between a sidecar and a node: JSON messages, each after its length in four bytes, over mTLS.
//!
//! ```text
//!  enrollment   Enroll ─►        ◄─ Certificate or Refused
//!  session      Status ─►        ◄─ Welcome, Revoked, Configuration
//!               then any time:   Status ─► ◄─ Registered      Renew ─► ◄─ Certificate
//!                                Traffic ─► and ◄─ Heartbeat, every 2 s      ◄─ Revoked, Configuration on a change
//! ```
//!
//! Invariant: a message that cannot be decoded does not affect the next, so a sidecar that is too old for its
//! configuration still receives revocations and certificates.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ballast_model::mesh::{ServedPort, SidecarConfig, WorkloadState};
pub use ballast_net::{Channel, encode};
use serde::{Deserialize, Serialize};

use crate::traffic::{EdgeReport, TrafficReport};

/// How often each side sends something.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// How long a side may be silent, or not read, before the other closes the connection.
pub const SILENCE_LIMIT: Duration = Duration::from_secs(8);
/// Largest message from an enrolled sidecar, in bytes.
pub const SIDECAR_MESSAGE_MAX_BYTES: usize = 1 << 20;
/// Largest enrollment request, in bytes.
pub const ENROLLMENT_MAX_BYTES: usize = 32 << 10;
/// Largest message from a node, in bytes.
pub const NODE_MESSAGE_MAX_BYTES: usize = 64 << 20;
/// Most further ports of one sidecar.
pub const PORT_MAX_COUNT: usize = 16;
/// The path below `/peer/v1/` at which a node returns its [`NodeReport`].
pub const PEER_PATH: &str = "mesh";

/// What a sidecar sends.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FromSidecar {
    /// Asks for a first certificate.
    Enroll(Enrollment),
    /// Starts a session, or reports a change.
    Status(Box<SidecarStatus>),
    /// Asks for the next certificate, with a signing request in PEM.
    Renew(String),
    /// Reports calls.
    Traffic(TrafficReport),
}

/// A request for a first certificate.
#[derive(Serialize, Deserialize)]
pub struct Enrollment {
    /// An enrollment token, or a Kubernetes service account token.
    pub token: String,
    /// The service. An enrollment token already names one.
    pub service: Option<String>,
    /// The workload's name. A pod gets its own name instead.
    pub name: String,
    /// The signing request, in PEM.
    pub request_pem: String,
}

/// What a sidecar says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SidecarStatus {
    /// Its state. None until it has checked its application: what it registered earlier then stays.
    pub state: Option<WorkloadState>,
    /// The pool that it joins.
    pub pool: Option<String>,
    /// Its mTLS port.
    pub address: Option<SocketAddr>,
    /// Whether it was started without `--pool`.
    pub follows_first_pool: bool,
    /// Whether it was started with `--standby`.
    pub standby: bool,
    /// The result of a check that its application fails only because it has another role, such as that of a replica.
    pub role_reason: Option<String>,
    /// Its further ports that have been checked, by service.
    pub ports: BTreeMap<String, ServedPort>,
    /// See `Registration::failing_pools`.
    pub failing_pools: BTreeSet<String>,
    /// Whether it has checked its application again, as the heartbeat's `must_recheck` asks. None if it is too old for that.
    pub has_rechecked: Option<bool>,
    /// The generation of the mesh's CAs that it has caught up with.
    pub ca_generation: Option<u32>,
    /// Its `--ca-fingerprint`.
    pub pinned_ca: Option<String>,
    /// Its version.
    pub version: String,
    /// Why its last upgrade has failed.
    pub upgrade_error: Option<String>,
    /// Its processes from before an upgrade that still have connections.
    pub old_process_count: usize,
    /// Why its application is unhealthy, or how its calls fail.
    pub health_reason: Option<String>,
    /// The workloads that it has ejected, each as its pool and name.
    pub ejected: Vec<(String, String)>,
    /// The IDs of the workloads that it refuses because they were revoked before the cluster was restored.
    pub revoked_earlier: Vec<String>,
    /// The calls in flight to its application. The node takes this from the traffic reports.
    pub in_flight_count: Option<u64>,
    /// What it cannot apply.
    pub error: Option<String>,
}

/// What a node sends.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FromNode {
    /// A certificate and the CA's, in PEM.
    Certificate(String),
    /// Ends the connection.
    Refused(Refusal, String),
    /// Starts a session.
    Welcome {
        /// Whether the node has confirmed that its configuration is the cluster's latest.
        is_current: bool,
        /// The Raft index of that configuration.
        index: u64,
    },
    /// The IDs of all revoked workloads.
    Revoked(Vec<String>),
    /// The configuration of the sidecar's service.
    Configuration(Box<SidecarConfig>),
    /// The state that the cluster has stored for the workload.
    Registered(WorkloadState),
    /// Shows that the node is alive, and that everything up to `index` has been sent.
    Heartbeat {
        /// Whether it is part of a quorum.
        has_quorum: bool,
        /// The Raft index of its configuration.
        index: u64,
        /// The sidecar's pools in which no other workload takes calls.
        #[serde(default)]
        last_in: BTreeSet<String>,
        /// Whether the workload was enabled after a drain, and gets no calls until new health checks have passed.
        #[serde(default)]
        must_recheck: bool,
    },
}

/// Why a node refuses a sidecar.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// The token or the request is invalid.
    Invalid,
    /// The workload is not in the registry, and must enroll again.
    Unknown,
    /// The workload is revoked.
    Revoked,
    /// Another node, or a later attempt, may succeed.
    #[serde(other)]
    Unavailable,
}

/// What a node knows about the sidecars that are connected to it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReport {
    /// Where it accepts sidecars.
    pub listening: Vec<SocketAddr>,
    /// Why it cannot accept sidecars.
    pub error: Option<String>,
    /// The sidecars, by workload ID, each with the expiry of its certificate in seconds since the Unix epoch.
    pub sidecars: Vec<(String, SidecarStatus, u64)>,
    /// The generation of the mesh's CAs that the node has caught up with.
    pub ca_generation: Option<u32>,
    /// The IDs of the workloads that are registered as offline, but have just called one of those sidecars.
    pub offline_callers: Vec<String>,
    /// The workloads that use a valid certificate, but are not in the registry.
    pub unknown: Vec<UnknownWorkload>,
    /// The sources of the sidecars that ask for another CA, each with the start of its fingerprint. They are not authenticated.
    pub other_cas: Vec<(IpAddr, String)>,
    /// The mTLS ports of the sidecars that have connected from the address that they advertise.
    pub occupied: Vec<SocketAddr>,
    /// The sidecars' traffic.
    pub edges: Vec<EdgeReport>,
}

/// A workload that is not in the registry, for example because it enrolled after a restored backup and cannot reach the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UnknownWorkload {
    /// The ID in its certificate.
    pub id: String,
    /// Its service.
    pub service: String,
    /// Where it has connected to the node from. None if only its calls were seen.
    pub source: Option<IpAddr>,
}

impl UnknownWorkload {
    /// The name that it is listed and revoked by.
    pub fn name(&self) -> String {
        format!("unknown-{}", self.id.get(..12).unwrap_or(&self.id))
    }
}
