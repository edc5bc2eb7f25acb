//! Virtual servers: what clients connect to.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use super::pool::queue::QUEUE_PRIORITY_MAX;
use crate::base::kind::Kind;
use crate::base::limits::{
    ADDRESS_MAX_COUNT, CERTIFICATE_MAX_COUNT, PORT_RANGE_MAX_COUNT, SERVER_POLICY_MAX_COUNT,
};
use crate::base::resource::{Reference, Spec};
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

mod access_log;
mod buffering;
mod connection_rules;
mod error_page;
mod half_close;
mod http;
mod http2;
mod http3;
mod https;
mod limits;
mod mode;
mod packets;
mod passthrough;
mod persistence;
mod persistence_cookie;
mod ports;
mod proxy_protocol;
mod server_names;
mod sites;
mod tcp;
mod tls;
mod tracing;
mod udp;
mod upgrade;

pub use access_log::AccessLogSettings;
pub use buffering::Buffering;
pub use connection_rules::{ConnectionAction, ConnectionRule};
pub use error_page::ErrorPage;
pub(crate) use error_page::validate as validate_error_pages;
pub use half_close::ClientHalfClose;
pub use http::{ForwardedFor, HttpSettings};
pub use http2::Http2Limits;
pub use http3::{QuicRetry, QuicSettings};
pub use https::{ForceHttps, Hsts};
pub use limits::{OnExcess, Priority, SourceLimits};
pub use mode::Mode;
pub use packets::{PacketSettings, RegionPool, SynCookies, Tunnel};
pub(crate) use passthrough::validate_server_names;
pub use passthrough::{NonTlsRoute, SniRoute, TlsPassthrough, UnmatchedName};
pub use persistence::{PERSISTENCE_IDLE_MAX_S, Persistence};
pub use persistence_cookie::{CacheableResponses, PersistenceCookie, SameSite};
pub use ports::{ListenerSpan, PortRange};
pub use proxy_protocol::{AcceptProxyProtocol, OtherSources};
pub use server_names::{MissingServerName, ServerNames};
pub use tcp::TcpSettings;
pub use tls::{ClientAuth, ClientAuthMode, NamedTls, ServerTls, UnknownName};
pub use tracing::{RequestIdSettings, TracingSettings};
pub use udp::UdpSettings;

/// A frontend: the addresses and ports that clients connect to, and where their traffic is sent.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct VirtualServerSpec {
    /// Whether the virtual server accepts traffic. Disabling it closes its listeners, and closes each connection after
    /// its current request.
    #[field(default = true)]
    pub enabled: bool,
    /// Forwarding mode: full proxy, or one of the kernel modes (NAT, direct server return or tunnel).
    #[field(default)]
    pub mode: Mode,
    /// Protocol that clients use.
    pub protocol: Protocol,
    /// IP addresses to listen on (1 to 64). Use `0.0.0.0` or `::` for all addresses of the node, except in the kernel
    /// modes.
    #[schema(value_type = Vec<crate::base::schema::IpAddress>)]
    pub addresses: Vec<IpAddr>,
    /// Ports to listen on at each address (up to 64). Can be omitted if `port_ranges` is set.
    #[field(default)]
    #[schema(value_type = Vec<crate::base::schema::Port>)]
    pub ports: Vec<u16>,
    /// Additional port ranges to listen on, such as `8000-8010`. Together they can cover up to 20,000 ports, or all
    /// ports in the kernel modes.
    #[field(count = 0..=PORT_RANGE_MAX_COUNT, since = CONTROL_PLANE)]
    #[schema(value_type = Vec<String>)]
    pub port_ranges: Vec<PortRange>,
    /// Whether traffic is sent to each member's configured port. If false, it goes to the port that the client
    /// connected to, which `http` and `https` do not support. Monitors use the member's configured port either way.
    #[field(default = true, since = CONTROL_PLANE)]
    pub translate_port: bool,
    /// Name of the pool that receives traffic unless a policy routes it elsewhere. It can be omitted or empty for
    /// `http` and `https` with policies, filters or `force_https`; requests that nothing handles then get
    /// `http.no_route_status`.
    #[serde(default)]
    pub pool: String,
    /// Names of the policies to apply, in order, for `http` and `https` (up to 16). Their rules are evaluated as one
    /// list, and the first matching rule with a final action decides.
    #[field(omit_default)]
    pub policies: Vec<String>,
    /// Whether the virtual server only serves sites. It then has no `pool`, `policies` or filters of its own, and needs
    /// no certificate. Requests that match no site get `http.no_route_status`.
    #[field(since = SITES)]
    pub sites_only: bool,
    /// Names of the policies that run first for the requests of every site, in order. Sites cannot disable their
    /// protection. The virtual server's own `policies` and filters apply only to requests that match no site.
    #[field(count = 0..=SERVER_POLICY_MAX_COUNT, since = SITES)]
    pub site_policies: Vec<String>,
    /// Names of the certificates to serve, required for `https` and `tls` unless `sites_only` is set (up to 10,000). The
    /// certificate is selected by server name (SNI, RFC 6066 §3); the first is used if the client sends no name or an unknown one.
    #[field(omit_default)]
    pub certificates: Vec<String>,
    /// TLS versions, per-name settings and client certificates (mTLS), for `https` and `tls`. If omitted, TLS 1.2 and
    /// 1.3 are enabled and no client certificate is requested.
    pub tls: Option<ServerTls>,
    /// Session persistence (sticky sessions), which sends a returning client to the same member.
    #[field(default)]
    pub persistence: Persistence,
    /// Maximum number of concurrent client connections per node. Further connections are refused. If omitted, the
    /// virtual server has no limit of its own.
    #[field(range = 1..=10_000_000)]
    pub connection_limit: Option<u32>,
    /// Allow and deny rules for new connections and UDP sessions, for mode `proxy`. The first matching rule decides,
    /// and a client that matches none is allowed. With `accept_proxy_protocol`, they apply to the address in the PROXY
    /// header.
    #[field(count = 0..=connection_rules::RULE_MAX_COUNT, since = OPERATIONS)]
    pub connection_rules: Vec<ConnectionRule>,
    /// Scripts whose `on_connect` handler runs for each new connection, after `connection_rules` (up to 8).
    #[field(since = OPERATIONS)]
    pub connection_scripts: Vec<String>,
    /// WAF exclusions and automatic bans.
    #[field(since = OPERATIONS)]
    #[serde(skip_serializing_if = "crate::spec::security::SecuritySettings::is_empty")]
    pub security: crate::spec::security::SecuritySettings,
    /// Connection limits per client IP address or subnet.
    #[field(default)]
    pub source_limits: SourceLimits,
    /// Load shedding priority when the node is overloaded.
    #[field(default)]
    pub priority: Priority,
    /// Priority of requests and TCP connections that are queued for a member. They are queued when all members are at
    /// their `connection_limit`. Higher values are served first, across all virtual servers that share the pool; equal
    /// values are served in arrival order. UDP datagrams are never queued.
    #[field(default, range = -QUEUE_PRIORITY_MAX..=QUEUE_PRIORITY_MAX)]
    pub queue_priority: i8,
    /// HTTP settings, for the `http` and `https` protocols.
    #[field(default)]
    pub http: HttpSettings,
    /// TCP settings, for the `tcp`, `tls` and `tls_passthrough` protocols.
    #[field(default)]
    pub tcp: TcpSettings,
    /// UDP settings, for the `udp` protocol.
    #[field(default)]
    pub udp: UdpSettings,
    /// Settings for the kernel modes `nat`, `dr` and `tunnel`. If omitted, the default settings apply.
    #[field(since = PACKETS)]
    pub packets: Option<PacketSettings>,
    /// SNI routing, for the `tls_passthrough` protocol. If omitted, all connections go to `pool`. With `https`, its
    /// `routes` name the hosts whose connections are forwarded without decryption.
    pub tls_passthrough: Option<TlsPassthrough>,
    /// Accepts the PROXY protocol from trusted load balancers in front of Ballast. Not available for `udp` or in the
    /// kernel modes. If omitted, the PROXY protocol is not accepted.
    pub accept_proxy_protocol: Option<AcceptProxyProtocol>,
}

/// The protocol that clients use.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1.1 (RFC 9112), and HTTP/2 with prior knowledge (h2c, RFC 9113).
    Http,
    /// HTTP/1.1 and HTTP/2 over TLS 1.2 or 1.3, and HTTP/3 if `http.http3` is set.
    Https,
    /// Any TCP stream.
    Tcp,
    /// Any TCP stream, with TLS termination (TLS 1.2 or 1.3) on the node.
    Tls,
    /// TLS forwarded without decryption and routed by server name (SNI).
    TlsPassthrough,
    /// UDP datagrams (RFC 768).
    Udp,
}

impl Protocol {
    /// Whether requests are understood, not only bytes passed on.
    pub fn is_http(self) -> bool {
        matches!(self, Self::Http | Self::Https)
    }

    /// Whether the TLS of clients ends at the node.
    pub fn ends_tls(self) -> bool {
        matches!(self, Self::Https | Self::Tls)
    }

    /// What its ports are ports of.
    pub fn transport(self) -> Transport {
        match self {
            Self::Http | Self::Https | Self::Tcp | Self::Tls | Self::TlsPassthrough => {
                Transport::Tcp
            }
            Self::Udp => Transport::Udp,
        }
    }
}

/// A transport protocol. TCP and UDP ports with the same number are independent.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Transport {
    /// TCP (RFC 9293).
    Tcp,
    /// UDP (RFC 768).
    Udp,
}

impl VirtualServerSpec {
    /// A virtual server with default settings.
    pub fn new(protocol: Protocol, listen: SocketAddr, pool: impl Into<String>) -> Self {
        Self {
            enabled: true,
            mode: Mode::Proxy,
            protocol,
            addresses: vec![listen.ip()],
            ports: vec![listen.port()],
            port_ranges: Vec::new(),
            translate_port: true,
            pool: pool.into(),
            policies: Vec::new(),
            sites_only: false,
            site_policies: Vec::new(),
            certificates: Vec::new(),
            tls: None,
            persistence: Persistence::None,
            connection_limit: None,
            connection_rules: Vec::new(),
            connection_scripts: Vec::new(),
            security: crate::spec::security::SecuritySettings::default(),
            source_limits: SourceLimits::default(),
            priority: Priority::default(),
            queue_priority: 0,
            http: HttpSettings::default(),
            tcp: TcpSettings::default(),
            udp: UdpSettings::default(),
            packets: None,
            tls_passthrough: None,
            accept_proxy_protocol: None,
        }
    }

    /// Its settings for `nat`, `dr` and `tunnel`, declared or not.
    pub fn packet_settings(&self) -> &PacketSettings {
        static DEFAULT: PacketSettings = PacketSettings::DEFAULT;
        self.packets.as_ref().unwrap_or(&DEFAULT)
    }
}

impl Spec for VirtualServerSpec {
    const KIND: Kind = Kind::VirtualServer;

    fn tidy(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.tidy();
        }
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        list_without_repeats(errors, "addresses", &self.addresses, ADDRESS_MAX_COUNT);
        errors.within("addresses", |errors| {
            for (i, address) in self.addresses.iter().enumerate() {
                errors.require(!address.is_multicast(), i, "invalid_address", || {
                    message!("virtual_server.multicast_address", "must not be a multicast address")
                });
                validate::not_mapped(errors, i, *address);
            }
        });
        self.validate_ports(errors);
        self.validate_mode(errors);
        self.validate_sites(errors);
        self.validate_connection_rules(errors);
        errors.within("security", |errors| self.validate_security(errors));
        let can_respond = self.protocol.is_http()
            && (self.sites_only
                || !self.policies.is_empty()
                || !self.http.filters.is_empty()
                || self.http.force_https.is_some());
        errors.require(can_respond || !self.pool.is_empty(), "pool", "required", || {
            message!("field.required", "is required")
        });
        if !self.policies.is_empty() {
            list_without_repeats(errors, "policies", &self.policies, SERVER_POLICY_MAX_COUNT);
            errors.require(self.protocol.is_http(), "policies", "not_allowed", || {
                message!(
                    "virtual_server.requires_http",
                    "is only allowed when protocol is http or https"
                )
            });
        }
        if self.protocol.ends_tls() {
            let names = &self.certificates;
            if names.is_empty() && !self.sites_only {
                let protocol = self.protocol.as_str();
                let message = message!(
                    "virtual_server.certificate_required",
                    "must list at least one certificate for protocol {protocol}",
                    protocol
                );
                errors.push("certificates", "required", message);
            } else if !names.is_empty() {
                list_without_repeats(errors, "certificates", names, CERTIFICATE_MAX_COUNT);
            }
        } else {
            errors.require(self.certificates.is_empty(), "certificates", "not_allowed", || {
                message!(
                    "virtual_server.not_for_protocol",
                    "is not allowed with protocol {protocol}",
                    protocol = self.protocol.as_str()
                )
            });
        }
        errors.within("persistence", |errors| {
            let needs_http = self.persistence.needs_http();
            errors.require(!needs_http || self.protocol.is_http(), "type", "not_allowed", || {
                let kind = self.persistence.as_str();
                message!(
                    "virtual_server.persistence_needs_http",
                    "cannot be {kind} unless protocol is http or https; use \"source\" \
                     instead",
                    kind
                )
            });
            self.persistence.validate(errors);
        });
        let waits = self.protocol.transport() == Transport::Tcp;
        errors.require(waits || self.queue_priority == 0, "queue_priority", "not_allowed", || {
            message!(
                "virtual_server.queue_with_udp",
                "is not allowed with protocol udp, because datagrams are not queued"
            )
        });
        errors.within("source_limits", |errors| self.source_limits.validate(errors, self.protocol));
        errors.within("http", |errors| self.http.validate(errors, self.protocol));
        self.validate_http3(errors);
        if let Some(tls) = &self.tls {
            errors.require(self.protocol.ends_tls(), "tls", "not_allowed", || {
                message!(
                    "virtual_server.not_for_protocol",
                    "is not allowed with protocol {protocol}",
                    protocol = self.protocol.as_str()
                )
            });
            errors.within("tls", |errors| tls.validate(errors, self.protocol));
        }
        errors.within("udp", |errors| self.udp.validate(errors));
        if let Some(passthrough) = &self.tls_passthrough {
            let fits = matches!(self.protocol, Protocol::TlsPassthrough | Protocol::Https);
            errors.require(fits, "tls_passthrough", "not_allowed", || {
                message!(
                    "virtual_server.not_for_protocol",
                    "is not allowed with protocol {protocol}",
                    protocol = self.protocol.as_str()
                )
            });
            errors.within("tls_passthrough", |errors| passthrough.validate(errors, self.protocol));
        }
        if self.accept_proxy_protocol.is_some() {
            let fits = self.protocol.transport() == Transport::Tcp;
            errors.require(fits, "accept_proxy_protocol", "not_allowed", || {
                message!(
                    "virtual_server.not_for_protocol",
                    "is not allowed with protocol {protocol}",
                    protocol = self.protocol.as_str()
                )
            });
        }
    }

    fn references(&self) -> Vec<Reference> {
        let pool = Reference::new("/spec/pool", Kind::Pool, &self.pool);
        let certificates = self.certificates.iter().enumerate().map(|(i, name)| {
            Reference::new(format!("/spec/certificates/{i}"), Kind::Certificate, name)
        });
        let policies = self
            .policies
            .iter()
            .enumerate()
            .map(|(i, name)| Reference::new(format!("/spec/policies/{i}"), Kind::Policy, name));
        let routes = self.tls_passthrough.iter().flat_map(TlsPassthrough::references);
        let of_packets = self.packets.iter().flat_map(PacketSettings::references);
        let all =
            (!self.pool.is_empty()).then_some(pool).into_iter().chain(policies).chain(certificates);
        let mut all: Vec<_> =
            all.chain(routes).chain(of_packets).chain(self.connection_rule_references()).collect();
        all.extend(Reference::list("/spec/site_policies", Kind::Policy, &self.site_policies));
        let proxies = &self.http.trusted_proxy_regions;
        all.extend(Reference::list("/spec/http/trusted_proxy_regions", Kind::Region, proxies));
        self.http.filters.visit_references(|pointer, kind, name| {
            all.push(Reference::new(format!("/spec/http/filters{pointer}"), kind, name));
        });
        all
    }
}

fn list_without_repeats<T: Ord>(errors: &mut FieldErrors, segment: &str, list: &[T], max: usize) {
    errors.require((1..=max).contains(&list.len()), segment, "out_of_range", || {
        message!(
            "field.count_out_of_range",
            "must have between {min} and {max} entries (got {count})",
            min = 1,
            max,
            count = list.len()
        )
    });
    let mut seen = BTreeSet::new();
    errors.within(segment, |errors| {
        for (i, item) in list.iter().enumerate() {
            errors.require(seen.insert(item), i, "duplicate", || {
                message!("field.duplicate", "is a duplicate of an earlier entry")
            });
        }
    });
}

/// RFC 9110 §5.6.2.
fn is_token(text: &str) -> bool {
    (1..=64).contains(&text.len())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b))
}

#[cfg(test)]
mod tests;
