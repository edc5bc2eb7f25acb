//! Observed state: what nodes report. It never enters the log.

use serde::{Deserialize, Serialize};

use crate::base::kind::Kind;
use crate::base::message::{Message, MessageKey};
use crate::diagnostic::Diagnostic;
use crate::report::ha::HaStatus;
use crate::spec::node::NodeRole;
use crate::spec::pool::AdminState;

mod files;
mod kernel;
mod old_process;
mod outcomes;
mod site;
mod store;

pub use crate::base::reason::RootFault;
pub use files::UnavailableRoot;
pub use kernel::{
    AttachPhase, FlowPeerStatus, KernelDriver, KernelInterface, KernelMember, KernelStatus,
    KernelSysctl, KernelTable, KernelVirtualServer, ServedBy, SysctlState,
};
pub use old_process::OldProcess;
pub use outcomes::{Outcomes, PoolStatus, Trouble, Verdict};
pub use site::SiteStatus;
pub use store::{DiskStatus, PendingMember};

/// The status of all nodes, collected by the responding node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterStatus {
    /// The cluster's name.
    pub cluster_name: String,
    /// The last log index that the responding node has applied.
    pub index: u64,
    /// The name of the leader, as known to the responding node.
    pub leader: Option<String>,
    /// Whether the configuration can currently be changed. If not, `problems` gives the reason.
    pub writable: bool,
    /// Human-readable descriptions of all current problems.
    pub problems: Vec<String>,
    /// The same problems in machine-readable form, in the same order. Not sent by older versions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diagnostics: Vec<Diagnostic>,
    /// All nodes in the cluster.
    pub nodes: Vec<NodeReport>,
    /// The incident actions in effect, up to 200. Blocks come last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<crate::spec::incident::IncidentAction>,
    /// The number of incident actions in effect, including those that are not listed.
    #[serde(default)]
    pub action_count: usize,
}

/// The status of one node, or the reason that it is unavailable.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeReport {
    /// The node's name.
    pub name: String,
    /// The node's role.
    pub role: NodeRole,
    /// The status reported by the node. Absent if it did not respond.
    pub status: Option<NodeStatus>,
    /// Why the node did not respond.
    pub error: Option<String>,
    /// The ID and parameters of `error`, for translating it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_key: Option<Box<MessageKey>>,
}

impl NodeReport {
    /// Why the node did not respond, with its key.
    pub fn error_message(&self) -> Option<Message> {
        Some(Message::from_parts(self.error.as_ref()?, self.error_key.clone()))
    }
}

/// The status that a node reports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeStatus {
    /// The node's name.
    pub name: String,
    /// The node ID.
    pub node_id: u64,
    /// The node's role.
    pub role: NodeRole,
    /// The software version.
    pub version: String,
    /// When the process started, in ms since the Unix epoch.
    pub started_at_ms: u64,
    /// Processes replaced by an upgrade or reload that still have open connections, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub old_processes: Vec<OldProcess>,
    /// The node's Raft replication status.
    pub raft: RaftStatus,
    /// The configuration applied by each plane.
    pub planes: Vec<PlaneStatus>,
    /// The listeners of the virtual servers.
    pub listeners: Vec<ListenerStatus>,
    /// The status of pool members, as seen by this node.
    pub members: Vec<MemberStatus>,
    /// Pools that have no member available for new clients.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pool_outages: Vec<PoolOutage>,
    /// Pools that have had traffic within the last minute.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pools: Vec<PoolStatus>,
    /// Root directories that this node cannot serve static files from.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unavailable_roots: Vec<UnavailableRoot>,
    /// The cost and errors of each script.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scripts: Vec<crate::report::script::ScriptStatus>,
    /// The compiled WAF rule sets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waf_rule_sets: Vec<crate::report::security::WafRuleSetStatus>,
    /// The virtual servers that are blocking or challenging clients.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub defenses: Vec<crate::report::security::DefenseStatus>,
    /// Traffic counters for each virtual server since this node started.
    pub virtual_servers: Vec<VirtualServerStatus>,
    /// The sites that have had requests since this node started, or that have a problem on it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sites: Vec<SiteStatus>,
    /// How many listeners fit the node's file descriptor limit. Absent on a witness.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listener_max_count: Option<u64>,
    /// The status of each JWT provider's keys on this node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jwt_providers: Vec<JwtProviderStatus>,
    /// The certificates used by virtual servers and pools on this node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub certificates: Vec<CertificateStatus>,
    /// The DNS resolution status of member host names on this node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dns: Vec<DnsStatus>,
    /// The persistence tables of pools on this node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub persistence_tables: Vec<PersistenceTableStatus>,
    /// The status of persistence and rate limit synchronization to the other traffic nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub share_peers: Vec<SharePeerStatus>,
    /// The status of virtual servers in the kernel modes. Absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kernel: Option<KernelStatus>,
    /// The high availability status. Absent on a witness.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ha: Option<HaStatus>,
    /// What the `adaptive` algorithm has learned about each pool that uses it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adaptive_pools: Vec<crate::report::autopilot::adaptive::AdaptivePool>,
    /// The BGP sessions and routes. Absent if the node has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bgp: Option<crate::report::routing::bgp::BgpStatus>,
    /// The status of global load balancing. Absent if it is not configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gslb: Option<crate::report::routing::gslb::GslbStatus>,
    /// What this node sees in each discovery source.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub discovery: Vec<crate::report::discovery::DiscoveryStatus>,
    /// What this node has found at the destination of each enabled backup schedule.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backup_schedules: Vec<crate::report::backup_schedule::BackupScheduleStatus>,
    /// The delivery state of each enabled notifier. Only the node that sends notifications reports it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notifiers: Vec<crate::report::notifier::NotifierStatus>,
    /// The GeoIP databases that the node has loaded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub geoip_databases: Vec<crate::spec::geoip::GeoipDatabase>,
}

/// A pool that has no member available for new clients, as seen by one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PoolOutage {
    /// The pool.
    pub pool: String,
    /// The cause of the outage.
    pub cause: OutageCause,
}

/// Why a pool has no member available for new clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum OutageCause {
    /// All members are disabled, draining or forced offline, or have a weight of 0.
    AllDisabled,
    /// All enabled members are down.
    AllDown,
    /// The pool has no members.
    NoMembers,
}

/// The status of a pool's persistence table on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PersistenceTableStatus {
    /// The pool.
    pub pool: String,
    /// Number of clients in the table.
    pub entry_count: u64,
    /// Maximum number of clients in the table.
    pub entry_max_count: u64,
    /// Entries evicted to make room for new clients since the node started.
    pub evicted_total: u64,
}

/// The status of persistence and rate limit synchronization to another node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SharePeerStatus {
    /// The other node.
    pub node: String,
    /// Whether the other node responded to the last message.
    pub reachable: bool,
    /// The synchronization lag, in ms, or 0 if the other node is up to date.
    pub lag_ms: u64,
    /// Entries and keys waiting to be sent.
    pub pending_count: u64,
    /// Entries and keys dropped since the node started, because the queue was full or they waited too long.
    pub dropped_total: u64,
    /// Number of full state transfers to the other node since this node started.
    pub full_transfers_total: u64,
}

/// The status of a JWT provider's keys on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct JwtProviderStatus {
    /// The provider.
    pub name: String,
    /// Number of keys used to verify tokens. An RSA key that specifies no algorithm counts once per algorithm.
    pub key_count: usize,
    /// Number of unsupported keys that were skipped.
    pub skipped_count: usize,
    /// When the keys were last fetched, in ms since the Unix epoch. Absent for keys defined in the resource.
    pub fetched_at_ms: Option<u64>,
    /// Why the last fetch failed. The previous keys remain in use.
    pub error: Option<String>,
    /// The ID and parameters of `error`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_key: Option<Box<MessageKey>>,
    /// Number of tokens with an unknown key ID since the node started.
    pub unknown_key_count: u64,
}

/// The status of a certificate on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CertificateStatus {
    /// The certificate.
    pub name: String,
    /// Start of validity, in ms since the Unix epoch.
    pub not_before_ms: u64,
    /// End of validity, in ms since the Unix epoch.
    pub not_after_ms: u64,
    /// The current validity state.
    pub state: CertificateState,
    /// Whether the certificate has the OCSP Must-Staple extension (RFC 7633), which tells clients to require a staple.
    pub must_staple: bool,
    /// The stapled OCSP response.
    pub staple: Option<StapleStatus>,
    /// Human-readable descriptions of current problems, as sentence fragments.
    pub problems: Vec<String>,
    /// The same problems in machine-readable form.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diagnostics: Vec<Diagnostic>,
}

/// An OCSP response that is stapled to TLS handshakes and reports the certificate as good.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StapleStatus {
    /// When the status was known to be correct, in ms since the Unix epoch.
    pub this_update_ms: u64,
    /// When the response expires and stapling of it stops, in ms since the Unix epoch.
    pub next_update_ms: u64,
}

/// The validity state of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum CertificateState {
    /// The certificate has expired, and clients reject it.
    Expired,
    /// The certificate expires within `expiry_warning_days`, or its ACME renewal is overdue.
    Expiring,
    /// The certificate is not yet valid.
    NotYetValid,
    /// The certificate is valid and not close to expiry.
    Valid,
}

impl CertificateState {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::Expiring => "expiring",
            Self::NotYetValid => "not_yet_valid",
            Self::Valid => "valid",
        }
    }
}

/// The DNS resolution status of a member's host name on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DnsStatus {
    /// The pool.
    pub pool: String,
    /// The host name.
    pub host: String,
    /// The configured port. Absent for SRV records.
    pub port: Option<u16>,
    /// The resolved addresses in use as members, as `address:port`.
    pub addresses: Vec<String>,
    /// Addresses that have disappeared from the DNS response and are being drained.
    pub leaving: Vec<String>,
    /// Number of resolved addresses ignored because they exceed `address_max_count`.
    pub left_out_count: u32,
    /// The TTL of the last successful response, in seconds, clamped to `ttl_min_s` and `ttl_max_s`.
    pub ttl_s: u32,
    /// Time of the last successful lookup, in ms since the Unix epoch. Absent if none has succeeded yet.
    pub resolved_at_ms: Option<u64>,
    /// Time of the next lookup, in ms since the Unix epoch.
    pub next_at_ms: u64,
    /// Why the last lookup failed. The last successful result remains in use.
    pub error: Option<String>,
    /// The ID and parameters of `error`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_key: Option<Box<MessageKey>>,
    /// Successful lookups since the node started.
    pub answers_total: u64,
    /// Failed lookups since the node started.
    pub failures_total: u64,
}

/// A node's Raft replication status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RaftStatus {
    /// `leader`, `follower`, `candidate` or `learner`.
    pub state: String,
    /// The ID of the leader, as known to this node.
    pub leader_id: Option<u64>,
    /// The current Raft term.
    pub term: u64,
    /// The index of the last entry in the node's log.
    pub last_log_index: u64,
    /// The index of the last applied entry.
    pub applied_index: u64,
    /// The IDs of the voters. During a membership change, this includes both the old and the new voters.
    pub voters: Vec<u64>,
    /// Whether a quorum was reachable recently, so that writes can succeed.
    pub has_quorum: bool,
    /// Duplicate processes that used the identity of a running node and were refused in the last few minutes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<NodeCopy>,
    /// The IDs of voters that have been missing log entries for several seconds, as seen by the leader.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lagging: Vec<u64>,
    /// The index of a committed entry that this node has been missing for several seconds. Absent if it is up to date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_index: Option<u64>,
    /// Member state changes that were made on this node without a quorum and are not yet in the log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending_members: Vec<PendingMember>,
    /// The resources with an incident action that was started or ended on this node without a quorum, and is not yet
    /// in the log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending_actions: Vec<crate::base::resource::ResourceRef>,
    /// The file system that holds the state directory. Absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskStatus>,
}

/// A duplicate process that runs on a copy of a running node's state directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeCopy {
    /// The node ID.
    pub node_id: u64,
    /// The address that the duplicate connected from.
    pub address: String,
    /// Time since the duplicate was last seen, in seconds.
    pub heard_before_s: u64,
}

/// The configuration applied by one plane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PlaneStatus {
    /// `proxy`, `health` or `ha`.
    pub plane: String,
    /// The configuration index that the plane has applied.
    pub applied_index: u64,
    /// Why part of the configuration could not be applied.
    pub error: Option<String>,
}

impl PlaneStatus {
    /// The error. It has a key if it consists of nothing but the errors of the node's `listeners`.
    pub fn error_message(&self, listeners: &[ListenerStatus]) -> Option<Message> {
        let error = self.error.as_deref()?;
        let keyed = Message::clauses(listeners.iter().filter_map(|listener| {
            let why = Message::from_parts(listener.error.as_deref()?, listener.error_key.clone());
            let server = Message::resource(Kind::VirtualServer, &listener.virtual_server);
            Some(crate::message!("listener.of_server", "{server}: {why}", server, why))
        }));
        Some(if keyed.text == error { keyed } else { error.into() })
    }
}

/// The status of a listener on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListenerStatus {
    /// The virtual server.
    pub virtual_server: String,
    /// The `address:port` configured in the virtual server. Empty in reports from older versions.
    #[serde(default)]
    pub declared: String,
    /// The effective `address:port` on this node. It differs from `declared` if `data_plane.any_ipv4` or `any_ipv6`
    /// overrides it.
    pub address: String,
    /// Whether this is the UDP listener for HTTP/3. The TCP listener on the same address has its own entry.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub http3: bool,
    /// Whether the node is listening on the address.
    pub listening: bool,
    /// Why the node is not listening.
    pub error: Option<String>,
    /// The ID and parameters of `error`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_key: Option<Box<MessageKey>>,
}

/// The status of a member, as seen by one node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberStatus {
    /// The pool.
    pub pool: String,
    /// The member's name.
    pub member: String,
    /// The member's `address:port`.
    pub address: String,
    /// The administrative state set by the operator.
    pub admin_state: AdminState,
    /// The health state determined by the monitors.
    pub health: Health,
    /// A human-readable reason, with details of the last health check.
    pub reason: String,
    /// The reason in machine-readable form, with the code and details of the failure. Absent if nothing is failing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diagnostic: Option<Box<Diagnostic>>,
    /// When the member entered this health state, in ms since the Unix epoch.
    pub since_ms: u64,
    /// The duration of the last health check, in µs.
    pub last_probe_us: Option<u64>,
    /// Requests or connections in flight through this node.
    pub in_flight: u64,
    /// Requests or connections that this node has sent to the member.
    pub requests_total: u64,
    /// Requests or connections that failed because of the member.
    pub failures_total: u64,
    /// The responses that this node has received from the member. Absent if there were none.
    #[serde(default, skip_serializing_if = "MemberResponses::is_empty")]
    pub responses: MemberResponses,
    /// The current number of consecutive failures.
    #[serde(default)]
    pub failures_in_row: u64,
    /// Details of the last failed connection or request, if the reason code alone does not explain it: for example, a
    /// TLS handshake error or a protocol violation in the response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<MemberError>,
    /// A description of any change made by the member's agent or discovery source, such as `agent reports weight 50%`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
}

impl MemberStatus {
    /// Whether the member is healthy, and down only because it does not have the role that the pool requires, while
    /// another member does. An example is a replica in a pool that follows the primary.
    pub fn is_standby(&self) -> bool {
        self.health == Health::Down && self.diagnostic.as_ref().is_some_and(|it| it.is_standby())
    }
}

/// Counters of a member's responses on one node. For TCP, an established connection counts as a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct MemberResponses {
    /// The number of responses.
    pub count: u64,
    /// The number of responses with a 5xx status. They are not included in `failures_total`.
    pub error_count: u64,
    /// The time until the first byte of each response, added up, in µs.
    pub time_us: u64,
}

impl MemberResponses {
    /// Whether nothing has been counted.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Why a connection to a member failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberError {
    /// The error message.
    pub text: String,
    /// Time of the error, in ms since the Unix epoch.
    pub at_ms: u64,
}

/// A member's health state, as determined by its monitors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Health {
    /// The first health checks are in progress. The member receives traffic if it was created together with its pool,
    /// and from clients that persist to it. Otherwise it receives traffic only while no member is up.
    #[default]
    Checking,
    /// The member is failing its health checks.
    Down,
    /// The member has no monitor and is assumed to be up.
    Unmonitored,
    /// The member is passing its health checks.
    Up,
}

/// Traffic counters for a virtual server on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct VirtualServerStatus {
    /// The virtual server.
    pub name: String,
    /// Currently open client connections.
    pub connections: u64,
    /// Client connections accepted.
    pub connections_total: u64,
    /// Requests served, or connections for `tcp`.
    pub requests_total: u64,
    /// Number of those requests that used HTTP/3.
    #[serde(default)]
    pub http3_requests_total: u64,
    /// Requests that failed, for any reason.
    pub failures_total: u64,
    /// Bytes received from clients.
    pub received_bytes_total: u64,
    /// Bytes sent to clients.
    pub sent_bytes_total: u64,
    /// HTTP responses in the last 10 to 60 s, depending on traffic. Excludes 503s sent because no member was available.
    #[serde(default)]
    pub recent_response_count: u64,
    /// Number of those recent responses that had a 5xx status.
    #[serde(default)]
    pub recent_5xx_count: u64,
    /// What its clients got, apart from those of its sites. Absent on older nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recent: Option<Outcomes>,
    /// Memory that it uses now to buffer, compress and inspect bodies, in bytes.
    #[serde(default)]
    pub buffered_bytes: u64,
    /// Whether a request has failed within the last minute because that memory was short.
    #[serde(default)]
    pub is_short_of_memory: bool,
    /// Whether most recent requests from trusted proxies had no valid client address.
    #[serde(default)]
    pub lacks_client_addresses: bool,
    /// Its addresses that no traffic group has, and that are not assigned to this node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unassigned_addresses: Vec<String>,
}
