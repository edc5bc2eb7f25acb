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

#[macro_use]
mod api_enum;
#[macro_use]
mod kind;

pub mod adaptive;
pub mod api;
pub mod backup;
pub mod bgp;
pub mod cache;
pub mod command;
pub mod config;
pub mod defaults;
pub mod diagnostic;
pub mod diff;
pub mod event;
pub mod explain;
pub mod format;
pub mod gslb;
pub mod ha;
pub mod hex;
pub mod history;
pub mod issuance;
pub mod json;
pub mod key_change;
#[cfg(feature = "openapi")]
mod kind_schemas;
pub mod limits;
mod log_format;
pub mod measurements;
pub mod member_wait;
pub mod mesh;
pub mod message;
pub mod packets;
pub mod pem;
pub mod plan;
pub mod problem;
pub mod resource;
#[cfg(feature = "openapi")]
mod schema;
pub mod script;
pub mod security;
pub mod server_test;
pub mod sign_in;
pub mod simulation;
pub mod spec;
pub mod state;
pub mod status;
pub mod tail;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod validate;
pub mod words;
pub mod yaml;

pub use backup::{Backup, BackupLock};
pub use command::{
    Command, CommandBody, Edit, EditAction, IdempotencyKey, Origin, Outcome, Precondition,
    Rejection, TicketKey,
};
pub use config::{AnyDraft, AnyResource, Config, Kind, Reference, Table};
pub use diagnostic::Diagnostic;
#[cfg(feature = "openapi")]
pub use kind_schemas::kind_schemas;
pub use message::{Message, MessageKey};
pub use plan::{Declaration, Plan, PlanItem, PlanOptions};
pub use problem::Problem;
pub use resource::{Draft, Resource, ResourceRef, Spec};
pub use spec::acme_account::ChallengeType;
pub use spec::bgp_peer::BfdSettings;
pub use spec::certificate::Sealed;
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
pub use spec::pool::tls::PoolTls;
pub use spec::pool::{AdminState, Algorithm, MemberSpec};
pub use spec::scope::{LabelSelector, Scope};
pub use spec::script::{OnScriptError, ScriptLimits};
pub use spec::security::{AutoBan, SecuritySettings, WafExclusion};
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
pub use validate::{FieldError, FieldErrors};

macro_rules! export_specs {
    ($( $(#[$doc:meta])* $Variant:ident($module:ident::$Spec:ident) $entry:tt )*) => {
        $( pub use spec::$module::$Spec; )*
    };
}
for_each_kind!(export_specs);
