//! Pools: members and the algorithm that spreads load over them.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Deserializer};

use crate::base::kind::Kind;
use crate::base::limits::{
    DISCOVERED_STATE_MAX_COUNT, MEMBER_CONNECTION_LIMIT_MAX, MEMBER_WEIGHT_MAX,
    POOL_MEMBER_MAX_COUNT, POOL_MONITOR_MAX_COUNT, POOL_SERVICE_MAX_COUNT,
    SOURCE_ADDRESS_MAX_COUNT, TIMEOUT_MAX_MS,
};
use crate::base::resource::{Reference, Spec};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::encoding::json;
use crate::message;

pub mod adaptive;
pub mod adaptive_concurrency;
mod algorithm;
pub mod cgi;
pub mod circuit_breaker;
pub mod consistent_hash;
pub mod discovered;
pub mod dns;
pub mod http2;
pub mod member_down;
pub mod member_states;
mod monitors;
pub mod opt_out;
pub mod outlier;
pub mod persistence_table;
pub mod proxy_protocol;
pub mod queue;
pub mod retry;
pub mod services;
pub mod source;
pub mod tls;
mod unix_socket;
mod validation;

use adaptive::AdaptiveSettings;
use adaptive_concurrency::AdaptiveConcurrency;
pub use algorithm::Algorithm;
use cgi::{FastCgiSettings, UwsgiSettings};
use circuit_breaker::CircuitBreaker;
use consistent_hash::ConsistentHash;
use discovered::DiscoveredState;
use dns::{DNS_MEMBER_MAX_COUNT, DnsMember};
use http2::{MemberProtocol, PoolHttp2};
use member_down::OnMemberDown;
use member_states::{GivenStates, MemberStates};
use opt_out::PoolSetting;
use outlier::OutlierEjection;
use persistence_table::PersistenceTableSettings;
use proxy_protocol::{AnnouncedDatagrams, ProxyProtocolVersion};
use queue::QueueSettings;
use retry::RetryPolicy;
use services::PoolService;
use tls::PoolTls;
use unix_socket::MemberDocument;

/// A group of backend servers (members) and the algorithm that balances load across them.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct PoolSpec {
    /// Load balancing algorithm that selects a member for each request or connection.
    pub algorithm: Algorithm,
    /// Hash key and load bound, for the `consistent_hash` algorithm only. If omitted, the default settings apply.
    pub consistent_hash: Option<ConsistentHash>,
    /// Mode and bounds, for the `adaptive` algorithm only. If omitted, the default settings apply.
    #[field(since = OPERATIONS)]
    pub adaptive: Option<AdaptiveSettings>,
    /// Whether each node records the timings of the latest HTTP requests, for simulations. The recording takes up to
    /// 3 MiB of memory, and holds no URL, header, address or body.
    #[field(since = OPERATIONS)]
    pub record_timings: bool,
    /// Names of the monitors (active health checks) that probe the members. A member is up while all of them pass. With
    /// no monitors, members are always considered up.
    #[field(count = 0..=POOL_MONITOR_MAX_COUNT)]
    pub monitors: Vec<String>,
    /// Backend servers, by IP address or Unix socket.
    #[field(count = 0..=POOL_MEMBER_MAX_COUNT)]
    pub members: Vec<MemberSpec>,
    /// Host names for DNS service discovery. Each resolved address becomes a member.
    #[field(omit_default, count = 0..=DNS_MEMBER_MAX_COUNT)]
    pub dns_members: Vec<DnsMember>,
    /// Services in Consul, Docker or Podman. Each healthy instance becomes a member.
    #[field(count = 0..=POOL_SERVICE_MAX_COUNT, since = DISCOVERY)]
    pub services: Vec<PoolService>,
    /// The members from `dns_members` and `services` that are out of service. Set by draining, disabling or enabling a
    /// member. An update of the pool keeps the stored list.
    #[field(count = 0..=DISCOVERED_STATE_MAX_COUNT, since = DISCOVERY)]
    pub discovered_states: Vec<DiscoveredState>,
    /// Queue for requests that arrive while all members are at their `connection_limit`. If omitted, the default
    /// settings apply.
    pub queue: Option<QueueSettings>,
    /// Settings for the table that stores every type of persistence except `cookie`. If omitted, the
    /// default settings apply.
    pub persistence_table: Option<PersistenceTableSettings>,
    /// Members with a lower `priority` are used only while fewer than this many higher-priority members are available.
    /// If omitted, priorities are ignored, except those of SRV records.
    #[field(range = 1..=POOL_MEMBER_MAX_COUNT as u32)]
    pub priority_min_members: Option<u32>,
    /// Whether traffic returns to a higher `priority` group when it recovers. If false, the group that took over stays
    /// active, on all nodes and across restarts, until none of its members is available. To fail back, drain or disable
    /// the active members. False requires `priority_min_members` to be 1.
    #[field(default = true, since = OPERATIONS)]
    pub failback: bool,
    /// Slow start period for a member that comes up or is enabled, in seconds. During this time its share of traffic
    /// ramps up from 1/16 to full. If 0 or omitted, the member gets its full share immediately.
    #[field(omit_default, range = 0..=3_600)]
    pub slow_start_s: u32,
    /// Panic threshold: health is ignored while less than this percentage of the enabled members is up. Requests then
    /// go to all enabled members so that the few healthy ones are not overloaded. If omitted, there is no panic
    /// threshold.
    #[field(range = 1..=100)]
    pub panic_threshold_percent: Option<u8>,
    /// Passive health checks, which temporarily eject failing or slow members. If omitted, only monitors determine
    /// health.
    pub outlier_ejection: Option<OutlierEjection>,
    /// When to retry a failed request, for `http` and `https` virtual servers. If omitted, up to three members are
    /// tried when connecting fails, and one other member when a connection is lost before the response.
    pub retry: Option<RetryPolicy>,
    /// Per-node limits on concurrent requests and retries to the pool. If omitted, there are no limits.
    pub circuit_breaker: Option<CircuitBreaker>,
    /// Adjusts the pool's concurrency limit automatically, based on latency. Requests over the limit get 503
    /// `concurrency_limit`. If omitted, there is no adaptive limit.
    pub adaptive_concurrency: Option<AdaptiveConcurrency>,
    /// Whether to export detailed metrics for each member as well as for the pool. They cover responses by status
    /// class, failures by reason and connect time.
    #[field(omit_default)]
    pub member_metrics: bool,
    /// Whether to send traffic to all members when all of them are down. If false, requests get 503.
    pub fail_open: bool,
    /// What happens to a member's open connections when its monitors mark it down.
    #[field(since = OPERATIONS)]
    pub on_member_down: OnMemberDown,
    /// Timeout for connecting to a member, in milliseconds.
    #[field(default = 3_000, range = 10..=TIMEOUT_MAX_MS)]
    pub connect_timeout_ms: u64,
    /// Local IP addresses for connections, datagrams and health checks to members. Each node uses the first one that it
    /// has in the member's address family, so list an address of every traffic node. A node that has none of them
    /// cannot reach the members. If no address of a family is listed, the operating system chooses.
    #[field(count = 0..=SOURCE_ADDRESS_MAX_COUNT, since = OPERATIONS)]
    #[schema(value_type = Vec<crate::base::schema::IpAddress>)]
    pub source_addresses: Vec<IpAddr>,
    /// Maximum number of idle connections kept per member and worker thread. Connections used within the last second
    /// are kept regardless of this limit, unless it is 0.
    #[field(default = 1_024, range = 0..=4_096)]
    pub idle_connection_max_count: u32,
    /// How long an idle connection to a member is kept open, in milliseconds. Set it below the member's keep-alive
    /// timeout so that the member does not close the connection first.
    #[field(default = 50_000, range = 100..=TIMEOUT_MAX_MS)]
    pub idle_connection_timeout_ms: u64,
    /// Protocol in which HTTP requests are sent to members.
    pub protocol: MemberProtocol,
    /// HTTP/2 settings, used if `protocol` is `http2`.
    pub http2: PoolHttp2,
    /// FastCGI settings. Required if `protocol` is `fastcgi`, and not allowed otherwise.
    #[field(since = OPERATIONS)]
    pub fastcgi: Option<FastCgiSettings>,
    /// uwsgi settings, for `protocol` `uwsgi` only. If omitted, the default settings apply.
    #[field(since = OPERATIONS)]
    pub uwsgi: Option<UwsgiSettings>,
    /// Whether to accept HTTP/1.1 responses that repeat `Transfer-Encoding: chunked` or an identical `Content-Length`.
    /// This happens when both an application and its framework set the header; clients receive it once. If false, such
    /// responses cause a 502 (`upstream_protocol`) and fail health checks.
    #[field(since = PROTOCOL_SETTINGS)]
    pub accept_repeated_length: bool,
    /// Whether to repair malformed HTTP/1.1 responses instead of responding with 502 (`upstream_protocol`). This accepts
    /// bare LF line endings, folded lines, control characters in header values, redundant framing
    /// headers, chunked HTTP/1.0 responses, and TLS connections that end without `close_notify`. Clients receive a
    /// well-formed response, and the member's connection is not reused. Use it only for members that you trust.
    /// Requires `protocol` `http1` or `uwsgi`.
    #[field(since = OPERATIONS)]
    pub lenient_responses: bool,
    /// TLS settings for connections to members. If omitted, connections are not encrypted.
    pub tls: Option<PoolTls>,
    /// PROXY protocol version used to pass the client's address to members. Each connection starts with the header;
    /// health checks send their own. HTTP connections are then neither shared between clients nor kept for reuse. With
    /// `udp`, the header precedes datagrams and is always version 2, because version 1 does not support UDP. Not
    /// allowed with `protocol` `http2`. If omitted, no header is sent.
    pub send_proxy_protocol: Option<ProxyProtocolVersion>,
    /// Which UDP datagrams carry the PROXY protocol header. Requires `send_proxy_protocol`.
    #[field(since = PROTOCOL_SETTINGS)]
    pub proxy_protocol_datagrams: AnnouncedDatagrams,
    /// In the log and in snapshots only: the members whose state this declaration gives; the others keep theirs.
    /// Absent: it gives that of every member.
    #[field(since = MEMBER_STATES_APART)]
    #[schema(ignore)]
    pub given_states: Option<GivenStates>,
}

/// A backend server in a pool.
#[settings]
#[derive(Clone, Debug, PartialEq)]
// The field attributes describe the schema. `MemberDocument` needs each field too.
#[serde(try_from = "MemberDocument", into = "MemberDocument")]
pub struct MemberSpec {
    /// Name of the member, unique within the pool. If omitted, it is `address:port`, or the file name in `path`.
    pub name: Option<String>,
    /// IP address of the member. Required unless `path` is set. For host names, use `dns_members`.
    #[schema(value_type = crate::base::schema::IpAddress, required = false)]
    pub address: IpAddr,
    /// Port that the member listens on (1 to 65535). Required unless `path` is set.
    #[schema(value_type = crate::base::schema::Port, required = false)]
    pub port: u16,
    /// Path of the Unix socket that the member listens on, instead of `address` and `port` (up to 107 bytes). Each node
    /// connects to its own socket, which must be in a directory listed in `data_plane.unix_socket_directories` in
    /// `node.toml`. Not available for UDP or in kernel modes.
    #[field(since = OPERATIONS)]
    pub path: Option<String>,
    /// Share of traffic relative to the other members. With weight 0, the member receives only persistent sessions.
    #[field(default = 1, range = 0..=MEMBER_WEIGHT_MAX)]
    pub weight: u16,
    /// Priority group of the member; higher groups are used first. See the pool's `priority_min_members`.
    #[field(omit_default)]
    pub priority: u32,
    /// Maximum number of concurrent requests or TCP connections to the member, per node. Excess requests wait in the
    /// pool's `queue`. If omitted, there is no limit.
    #[field(range = 1..=MEMBER_CONNECTION_LIMIT_MAX)]
    pub connection_limit: Option<u32>,
    /// Names of the monitors that probe this member instead of the pool's. The pool must have monitors too. If empty, the
    /// pool's apply.
    #[field(omit_default, count = 0..=POOL_MONITOR_MAX_COUNT, since = MIGRATION)]
    pub monitors: Vec<String>,
    /// Settings of the pool that do not apply to this member. If empty, all of them apply.
    #[field(count = 0..=3, since = OPERATIONS)]
    pub opt_out: Vec<PoolSetting>,
    /// Server ID that the member puts in its QUIC connection IDs. For a Ballast node, it is the node ID modulo 65,536.
    /// It must be unique within the pool, and is used by virtual servers with `udp.quic_lb`.
    #[field(range = 1..=u16::MAX, since = OPERATIONS)]
    pub quic_server_id: Option<u16>,
    /// Administrative state of the member. If omitted, an existing member keeps its state and a new member is enabled.
    #[serde(default)]
    pub admin_state: AdminState,
    /// Drain deadline, at which the remaining sessions are closed, in milliseconds since the Unix epoch. Only for the
    /// `draining` state. If omitted, there is no deadline.
    pub drain_until_ms: Option<u64>,
}

/// The administrative state of a member.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AdminState {
    /// Receives only requests that belong to persistent sessions.
    Disabled,
    /// Behaves as `disabled` until `drain_until_ms`, and as `forced_offline` afterward.
    Draining,
    /// Receives traffic normally.
    #[default]
    Enabled,
    /// Receives no requests. Requests in flight complete; tunnels and TCP connections are closed.
    ForcedOffline,
}

impl MemberSpec {
    /// An enabled member of weight 1.
    pub fn new(address: SocketAddr) -> Self {
        Self {
            name: None,
            address: address.ip(),
            port: address.port(),
            path: None,
            weight: Self::default_weight(),
            priority: 0,
            connection_limit: None,
            monitors: Vec::new(),
            opt_out: Vec::new(),
            admin_state: AdminState::Enabled,
            quic_server_id: None,
            drain_until_ms: None,
        }
    }

    /// Its name, which defaults to `address:port` or to the file name of its Unix socket.
    pub fn name(&self) -> Cow<'_, str> {
        match (&self.name, &self.path) {
            (Some(name), _) => Cow::Borrowed(name),
            (None, Some(path)) => Cow::Borrowed(unix_socket::file_name(path)),
            (None, None) => Cow::Owned(self.socket_address().to_string()),
        }
    }

    /// Where it listens. For a Unix socket this is a placeholder that only identifies it; see [`Self::endpoint`].
    pub fn socket_address(&self) -> SocketAddr {
        SocketAddr::new(self.address, self.port)
    }
}

impl PoolSpec {
    /// The member of that name.
    pub fn member(&self, name: &str) -> Option<&MemberSpec> {
        self.members.iter().find(|member| member.name() == name)
    }

    /// The member of that name, to change.
    pub fn member_mut(&mut self, name: &str) -> Option<&mut MemberSpec> {
        self.members.iter_mut().find(|member| member.name() == name)
    }
}

impl Spec for PoolSpec {
    const KIND: Kind = Kind::Pool;

    fn tidy(&mut self) {
        // Defaults that are spelled out would only get in the way of another algorithm.
        self.adaptive.take_if(|it| *it == AdaptiveSettings::default());
        if let Some(tls) = &mut self.tls {
            tls.tidy();
        }
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        let shares = self.protocol == MemberProtocol::Http2;
        errors.require(
            !shares || self.send_proxy_protocol.is_none(),
            "send_proxy_protocol",
            "not_allowed",
            || {
                message!(
                    "pool.proxy_protocol_with_http2",
                    "cannot be used with protocol http2: the PROXY header identifies one \
                     client, but clients share HTTP/2 connections"
                )
            },
        );
        errors.require(
            self.send_proxy_protocol.is_some() || self.proxy_protocol_datagrams.is_default(),
            "proxy_protocol_datagrams",
            "not_allowed",
            || {
                message!(
                    "field.requires_field",
                    "is only allowed when {field} is set",
                    field = "send_proxy_protocol"
                )
            },
        );
        if self.adaptive.is_some() {
            errors.require(
                self.algorithm == Algorithm::Adaptive,
                "adaptive",
                "not_allowed",
                || {
                    message!(
                        "field.requires_value",
                        "is only allowed when {field} is {value}",
                        field = "algorithm",
                        value = "adaptive"
                    )
                },
            );
        }
        if let Some(hash) = &self.consistent_hash {
            let applies = self.algorithm == Algorithm::ConsistentHash;
            errors.require(applies, "consistent_hash", "not_allowed", || {
                message!(
                    "field.requires_value",
                    "is only allowed when {field} is {value}",
                    field = "algorithm",
                    value = "consistent_hash"
                )
            });
            errors.within("consistent_hash", |errors| {
                hash.validate(errors);
                let table_size = hash.table_size as usize;
                let member_count = self.member_max_count();
                errors.require(member_count <= table_size, "table_size", "out_of_range", || {
                    message!(
                        "pool.hash_table_too_small",
                        "must be at least {member_count}, the number of members that the pool \
                         can have (got {table_size})",
                        member_count,
                        table_size
                    )
                });
            });
        }
        if let Some(tls) = &self.tls {
            errors.within("tls", |errors| tls.validate(errors));
        }
        let parses_http1 = matches!(self.protocol, MemberProtocol::Http1 | MemberProtocol::Uwsgi);
        errors.require(parses_http1 || !self.lenient_responses, "lenient_responses", "not_allowed", || {
            message!(
                "pool.lenient_needs_http1",
                "cannot be used with protocol {protocol}, because only HTTP/1.1 responses are repaired",
                protocol = self.protocol.as_str()
            )
        });
        self.validate_cgi(errors);
        self.validate_unix_members(errors);
        self.validate_health(errors);
        self.validate_member_monitors(errors);
        self.validate_source_addresses(errors);
        if let Some(adaptive) = &self.adaptive_concurrency {
            errors.within("adaptive_concurrency", |errors| adaptive.validate(errors));
        }
        let (mut names, mut addresses) = (BTreeSet::new(), BTreeSet::new());
        let may_have_duplicates = self.may_have_duplicates();
        errors.within("members", |errors| {
            for (i, member) in self.members.iter().enumerate() {
                errors.within(i, |errors| {
                    member.validate(errors);
                    if !may_have_duplicates {
                        return;
                    }
                    let name = member.name().into_owned();
                    if !names.insert(name.clone()) {
                        errors.push(
                            "name",
                            "duplicate",
                            message!(
                                "pool.duplicate_member",
                                "is a duplicate: member {name} is already listed",
                                name
                            ),
                        );
                    } else if !addresses.insert((member.address, member.port)) {
                        member.report_duplicate(errors);
                    }
                });
            }
        });
        self.validate_dns(errors);
        self.validate_services(errors);
        self.validate_quic_server_ids(errors);
    }

    fn references(&self) -> Vec<Reference> {
        let tls = self.tls.iter().flat_map(PoolTls::references);
        self.monitor_references().chain(tls).chain(self.source_references()).collect()
    }

    fn inherit(&mut self, previous: &Self) {
        if self.given_states.is_some() {
            self.complete_states(&previous.member_states());
        }
        self.discovered_states.clone_from(&previous.discovered_states);
    }

    fn inherit_nothing(&mut self) {
        self.complete_states(&MemberStates::default());
    }
}

fn member_address<'de, D: Deserializer<'de>>(deserializer: D) -> Result<IpAddr, D::Error> {
    IpAddr::deserialize(deserializer).map_err(|_| {
        json::invalid(message!(
            "pool.invalid_member_address",
            "must be an IP address without a port; set the port in \"port\", and \
             list hostnames in dns_members, as {{\"host\": \"app1.internal\", \
             \"port\": 80}}"
        ))
    })
}

#[cfg(test)]
mod tests;
