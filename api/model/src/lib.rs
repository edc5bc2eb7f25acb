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
pub mod limits;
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
pub use message::{Message, MessageKey};
pub use plan::{Declaration, Plan, PlanItem, PlanOptions};
pub use problem::Problem;
pub use resource::{Draft, Resource, ResourceRef, Spec};
pub use spec::acme_account::{AcmeAccountSpec, ChallengeType};
pub use spec::bgp_peer::{BfdSettings, BgpPeerSpec};
pub use spec::certificate::acme::AcmeSource;
pub use spec::certificate::{CertificateSpec, Sealed};
pub use spec::credential_set::CredentialSetSpec;
pub use spec::dns_zone::{DnsZoneSpec, NameServer};
pub use spec::filters::{FilterName, Filters};
pub use spec::global_name::{GlobalMethod, GlobalNameSpec, GlobalTarget};
pub use spec::global_site::{GlobalSiteSpec, Location};
pub use spec::identity_provider::ldap::LdapSettings;
pub use spec::identity_provider::oidc::OidcSettings;
pub use spec::identity_provider::{GroupRole, IdentityProviderSpec};
pub use spec::jwt_provider::{JwtAlgorithm, JwtProviderSpec};
pub use spec::mesh::MeshSpec;
pub use spec::mesh_service::{
    ANY_SERVICE, INGRESS, MeshAllowRule, MeshAuthorization, MeshProtocol, MeshServiceSpec,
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
pub use spec::monitor::{HttpProbe, MonitorKind, MonitorSpec, StatusRange};
pub use spec::node::{Availability, NodeInterface, NodeRole, NodeSpec};
pub use spec::policy::{
    Action, Cidr, Condition, PolicyRule, PolicySpec, RegionSpec, Template, TemporaryNetwork,
};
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
pub use spec::pool::{AdminState, Algorithm, MemberSpec, PoolSpec};
pub use spec::scope::{LabelSelector, Scope};
pub use spec::script::{OnScriptError, ScriptLimits, ScriptSpec};
pub use spec::security::{AutoBan, SecuritySettings, WafExclusion};
pub use spec::tls::TlsVersion;
pub use spec::tls::suite::{CipherSuite, KeyExchangeGroup};
pub use spec::token::TokenSpec;
pub use spec::traffic_group::{
    AdvertChecksum, AdvertTransport, Failback, Placement, Signing, TrackedGateway, TrackedNetwork,
    TrackedPool, Tracking, TrafficGroupSpec, VirtualAddress,
};
pub use spec::traffic_group::{Community, GroupBgp, WithdrawWhen};
pub use spec::user::{Role, SecondFactor, UserSpec};
pub use spec::virtual_server::{
    AcceptProxyProtocol, AccessLogSettings, Buffering, ClientAuth, ClientAuthMode, ClientHalfClose,
    ConnectionAction, ConnectionRule, ErrorPage, ForceHttps, ForwardedFor, Hsts, Http2Limits,
    HttpSettings, ListenerSpan, MissingServerName, Mode, NamedTls, NonTlsRoute, OtherSources,
    PacketSettings, Persistence, PortRange, Priority, Protocol, QuicRetry, QuicSettings,
    RegionPool, RequestIdSettings, ServerNames, ServerTls, SniRoute, SourceLimits, SynCookies,
    TcpSettings, TlsPassthrough, TracingSettings, Transport, Tunnel, UdpSettings, UnknownName,
    UnmatchedName, VirtualServerSpec,
};
pub use spec::waf_rule_set::WafRuleSetSpec;
pub use state::{
    Cluster, EndedSessions, JoinTicket, ProvisionalChange, Snapshot, State, UndoneChange,
};
pub use validate::{FieldError, FieldErrors};
