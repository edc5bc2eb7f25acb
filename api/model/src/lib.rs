//! What a Ballast cluster is told (resources), how that is checked, compared and applied, and what
//! it answers (status, problems, events).
//!
//! Everything here is pure: no clock, no randomness, no I/O. Time and identifiers arrive as
//! arguments inside a [`Command`], so that every node that applies the same log reaches the same
//! [`State`], and so that the console can run the very checks that the server runs.
//!
//! # Compatibility
//!
//! Public items are not renamed or removed, and new structs and enums are `#[non_exhaustive]`. Where a new field or
//! variant of an older type can break a struct literal or an exhaustive `match`, the crate's version rises as semver
//! requires. Specs reject unknown fields, because they check user input: read responses through `ballast-client`.

#![forbid(unsafe_code)]

// The layers, from the lowest up, are in README.md.
#[macro_use]
mod base;

pub mod api;
pub mod config;
pub mod diagnostic;
mod encoding;
mod log;
pub mod plan;
mod report;
pub mod spec;
pub mod state;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use api::{backup, event, history, member_wait, problem, server_test, sign_in, tail};
pub use api::{monitor_test, requests, servers};
pub use base::{catalog, limits, message, resource, validate, words};
pub use config::defaults;
pub use encoding::{diff, hex, pem, yaml};
pub use log::{command, key_change};
pub use report::autopilot::{adaptive, simulation};
pub use report::routing::{bgp, gslb};
pub use report::{
    backup_schedule, cache, discovery, explain, ha, measurements, notifier, packets, script,
    security, status,
};
pub use spec::incident;
pub use state::format;

/// ACME certificates: orders in progress, failures, renewal times, and what the API reports about them.
pub mod issuance {
    pub use crate::log::acme::*;
    pub use crate::report::acme::*;
}

/// Reads JSON, both user input and what Ballast stored.
pub mod json {
    pub use crate::config::reading::*;
    pub use crate::encoding::json::*;
}

/// The service mesh: the registry of workloads, what sidecars receive, and what the API reports.
pub mod mesh {
    pub use crate::log::mesh::*;
    pub use crate::report::mesh::*;
    pub use crate::state::mesh::resolve::*;
    pub use crate::state::mesh::restored::Confirmed;
}

pub use api::backup::{Backup, BackupLock};
#[cfg(feature = "openapi")]
pub use api::kind_schemas::{complete_spec_schemas, kind_schemas};
pub use api::problem::Problem;
pub use base::kind::Kind;
pub use base::message::{Message, MessageKey};
pub use base::resource::Reference;
pub use base::resource::Sealed;
pub use base::resource::{Draft, Resource, ResourceRef, Spec};
pub use base::validate::{FieldError, FieldErrors};
pub use config::edits::{Edit, EditAction, Precondition};
pub use config::rejection::Rejection;
pub use config::{AnyDraft, AnyResource, Config, Table};
pub use diagnostic::Diagnostic;
pub use log::check;
pub use log::command::{Command, CommandBody, IdempotencyKey, Origin, Outcome, TicketKey};
pub use plan::{Declaration, Plan, PlanItem, PlanOptions};
pub use spec::acme_account::ChallengeType;
pub use spec::bgp_peer::BfdSettings;
pub use spec::certificate::acme::AcmeSource;
pub use spec::dns_zone::NameServer;
pub use spec::filters::{FilterName, Filters};
pub use spec::global_name::{GlobalMethod, GlobalTarget};
pub use spec::global_site::Location;
pub use spec::identity_provider::GroupRole;
pub use spec::identity_provider::ldap::LdapSettings;
pub use spec::identity_provider::oidc::OidcSettings;
pub use spec::jwt_provider::JwtAlgorithm;
pub use spec::mesh_service::{
    ANY_SERVICE, INGRESS, MeshAllowRule, MeshAuthorization, MeshProtocol,
};
pub use spec::monitor::agent::AgentProbe;
pub use spec::monitor::database::{RedisProbe, ReplicationRole, SqlProbe};
pub use spec::monitor::encryption::{EncryptionMode, ProbeEncryption};
pub use spec::monitor::external::ExternalProbe;
pub use spec::monitor::grpc::GrpcProbe;
pub use spec::monitor::ldap::LdapProbe;
pub use spec::monitor::smtp::SmtpProbe;
pub use spec::monitor::tcp::{TcpProbe, TcpStep};
pub use spec::monitor::tls::TlsProbe;
pub use spec::monitor::udp::UdpProbe;
pub use spec::monitor::{HttpProbe, MonitorKind, StatusRange};
pub use spec::node::{Availability, NodeInterface, NodeRole};
pub use spec::policy::{Action, Cidr, Condition, PolicyRule, Template, TemporaryNetwork};
pub use spec::pool::adaptive::{AdaptiveMode, AdaptiveSettings};
pub use spec::pool::adaptive_concurrency::AdaptiveConcurrency;
pub use spec::pool::cgi::{FastCgiSettings, UwsgiSettings};
pub use spec::pool::circuit_breaker::CircuitBreaker;
pub use spec::pool::consistent_hash::{ConsistentHash, HashKey};
pub use spec::pool::dns::{AddressFamily, DnsMember, DnsRecord, NameLookup};
pub use spec::pool::http2::{MemberProtocol, MemberWebSockets, PoolHttp2};
pub use spec::pool::member_down::OnMemberDown;
pub use spec::pool::member_states::{GivenStates, MemberState, MemberStates};
pub use spec::pool::opt_out::PoolSetting;
pub use spec::pool::outlier::OutlierEjection;
pub use spec::pool::persistence_table::PersistenceTableSettings;
pub use spec::pool::proxy_protocol::{AnnouncedDatagrams, ProxyProtocolVersion, tcp_line};
pub use spec::pool::queue::QueueSettings;
pub use spec::pool::retry::{RetryCause, RetryPolicy};
pub use spec::pool::services::PoolService;
pub use spec::pool::tls::PoolTls;
pub use spec::pool::{AdminState, Algorithm, MemberSpec};
pub use spec::scope::{LabelSelector, Scope};
pub use spec::script::{OnScriptError, ScriptLimits};
pub use spec::security::{AutoBan, SecuritySettings, WafExclusion};
pub use spec::site::{Maintenance, Protection, SiteAcme};
pub use spec::team::Quotas;
pub use spec::tls::TlsVersion;
pub use spec::tls::suite::{CipherSuite, KeyExchangeGroup};
pub use spec::traffic_group::{
    AdvertChecksum, AdvertTransport, Failback, Placement, Signing, TrackedGateway, TrackedNetwork,
    TrackedPool, Tracking, VirtualAddress,
};
pub use spec::traffic_group::{Community, GroupBgp, WithdrawWhen};
pub use spec::user::{Role, SecondFactor};
pub use spec::virtual_server::{
    AcceptProxyProtocol, AccessLogSettings, Buffering, ClientAuth, ClientAuthMode, ClientHalfClose,
    ConnectionAction, ConnectionRule, ErrorPage, ForceHttps, ForwardedFor, Hsts, Http2Limits,
    HttpSettings, ListenerSpan, MissingServerName, Mode, NamedTls, NonTlsRoute, OtherSources,
    PacketSettings, Persistence, PortRange, Priority, Protocol, QuicRetry, QuicSettings,
    RegionPool, RequestIdSettings, ServerNames, ServerTls, SniRoute, SourceLimits, SynCookies,
    TcpSettings, TlsPassthrough, TracingSettings, Transport, Tunnel, UdpSettings, UnknownName,
    UnmatchedName,
};
pub use state::{
    Cluster, EndedSessions, JoinTicket, ProvisionalChange, Snapshot, State, UndoneChange,
};

macro_rules! export_specs {
    ($( $(#[$doc:meta])* $Variant:ident($module:ident::$Spec:ident) $entry:tt )*) => {
        $( pub use spec::$module::$Spec; )*
    };
}
for_each_kind!(export_specs);
