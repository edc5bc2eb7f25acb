//! Monitors: active health checks.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::kind::Kind;
use crate::base::limits::{PROBE_INTERVAL_MIN_MS, TIMEOUT_MAX_MS};
use crate::base::message::Message;
use crate::base::resource::{Reference, Sealed, Spec};
use crate::base::settings::{Settings, settings};
use crate::base::validate::{FieldErrors, StaticMessage, static_message};
use crate::encoding::json;
use crate::encoding::pem::Content;
use crate::message;
use crate::spec::policy::syntax::Regex;
use crate::spec::tls::tidy_pem;

pub mod agent;
pub mod database;
pub mod encryption;
pub mod external;
pub mod grpc;
pub mod ldap;
pub mod password;
pub mod smtp;
pub mod tcp;
pub mod tls;
pub mod udp;

use agent::AgentProbe;
use database::{RedisProbe, SqlProbe};
use encryption::ProbeEncryption;
use external::ExternalProbe;
use grpc::GrpcProbe;
use ldap::LdapProbe;
use password::Password;
use smtp::SmtpProbe;
use tcp::TcpProbe;
use tls::TlsProbe;
use udp::UdpProbe;

/// An active health check for pool members.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct MonitorSpec {
    /// Type of health check.
    #[serde(rename = "type")]
    pub kind: MonitorKind,
    /// Interval between the starts of two probes of a member, in milliseconds. Each probe has a random jitter of up to
    /// 10%.
    #[field(default = 5_000, range = PROBE_INTERVAL_MIN_MS..=TIMEOUT_MAX_MS)]
    pub interval_ms: u64,
    /// Interval while a member is changing state, in milliseconds: after a failed probe of a member that is up, and
    /// after a successful probe of one that is down. If omitted, the regular interval applies.
    #[field(range = PROBE_INTERVAL_MIN_MS..=TIMEOUT_MAX_MS, since = OPERATIONS)]
    pub transition_interval_ms: Option<u64>,
    /// Interval while a member is down, in milliseconds. If omitted, `interval_ms` applies.
    #[field(range = PROBE_INTERVAL_MIN_MS..=TIMEOUT_MAX_MS, since = OPERATIONS)]
    pub down_interval_ms: Option<u64>,
    /// Timeout for one probe, including the TLS handshake, in milliseconds. If a probe takes longer than the interval,
    /// the next one starts when it ends.
    #[field(default = 2_000, range = 10..=TIMEOUT_MAX_MS)]
    pub timeout_ms: u64,
    /// Number of consecutive successful probes that mark a member up.
    #[field(default = 2, range = 1..=100)]
    pub rise: u32,
    /// Number of consecutive failed probes that mark a member down.
    #[field(default = 3, range = 1..=100)]
    pub fall: u32,
    /// Whether the monitor selects members by role, as a check of Patroni's `/primary` does. A member with an unexpected
    /// response is then a standby: it gets no traffic, but is not reported as a problem while another member is up. The
    /// pool needs a second monitor that the standby passes. For types `http`, `tcp`, `external`, `mysql` and
    /// `postgresql`; not needed with their `role` setting.
    #[field(since = OPERATIONS)]
    pub role_check: bool,
    /// Port to probe. If omitted, the member's port is used; type `agent` requires a port. On a port other than the
    /// member's, `http` uses HTTP/1.1 and `grpc` uses HTTP/2, and the pool's `tls` and `protocol` do not apply.
    #[field(range = 1..=u16::MAX)]
    pub port: Option<u16>,
    /// TLS settings for the probes, instead of the pool's. Not available for types `external`, `icmp` and `udp`. If
    /// omitted, probes of the member's own port use the pool's `tls`, except for type `agent` and for type `tcp`
    /// without steps.
    #[field(since = OPERATIONS)]
    pub encryption: Option<ProbeEncryption>,
    /// Password for types `mysql`, `postgresql`, `redis`, `ldap`, `tcp` and `external` (1 to 1,024 bytes). Write-only,
    /// and encrypted at rest. It is sent to the members of every pool that uses this monitor.
    #[schema(value_type = Option<String>)]
    pub password: Option<Password>,
    /// Whether the monitor has a password. Setting `password` turns it on. If an update omits `password`, true keeps
    /// the stored password and false removes it.
    #[field(since = OPERATIONS)]
    pub use_password: bool,
    /// The password, encrypted with the cluster key. Set by the server only, never returned.
    #[field(since = OPERATIONS)]
    pub password_sealed: Option<Sealed>,
    /// Agent check settings, for type `agent` only.
    pub agent: Option<AgentProbe>,
    /// Program to run, required for type `external`.
    #[field(since = OPERATIONS)]
    pub external: Option<ExternalProbe>,
    /// Service to check, for type `grpc` only.
    pub grpc: Option<GrpcProbe>,
    /// Request to send and response to expect, for type `http` only.
    pub http: Option<HttpProbe>,
    /// Bind and entry to check, for type `ldap` only.
    #[field(since = OPERATIONS)]
    pub ldap: Option<LdapProbe>,
    /// User, role and query, required for type `mysql`.
    #[field(since = OPERATIONS)]
    pub mysql: Option<SqlProbe>,
    /// User, role and query, required for type `postgresql`.
    #[field(since = OPERATIONS)]
    pub postgresql: Option<SqlProbe>,
    /// User and role, for type `redis` only.
    #[field(since = OPERATIONS)]
    pub redis: Option<RedisProbe>,
    /// Greeting to send, for type `smtp` only.
    #[field(since = OPERATIONS)]
    pub smtp: Option<SmtpProbe>,
    /// Send/expect script, for type `tcp` only.
    #[field(since = OPERATIONS)]
    pub tcp: Option<TcpProbe>,
    /// Server name and certificate expiry checks, for type `tls` only.
    pub tls: Option<TlsProbe>,
    /// Datagram to send and response to expect, for type `udp` only.
    pub udp: Option<UdpProbe>,
}

/// The type of a health check.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MonitorKind {
    /// Queries an agent running alongside the member. The agent can also set the member's weight and connection limit,
    /// and whether it accepts new sessions. Its response takes effect immediately; `fall` applies only when the agent
    /// cannot be queried.
    Agent,
    /// Calls the gRPC health service (`grpc.health.v1.Health`), over TLS if the pool has `tls`. Only `SERVING` passes.
    Grpc,
    /// Sends an HTTP request and checks the response. It uses the pool's `protocol` and `tls`, so a problem that would
    /// fail client requests also fails the probe.
    Http,
    /// Opens a TCP connection, and runs the send/expect script in `tcp.steps` if there is one.
    Tcp,
    /// Performs a TLS handshake and checks the certificate.
    Tls,
    /// Sends a UDP datagram and checks the response.
    Udp,
    /// Runs a program that the node configuration allows.
    #[variant(since = OPERATIONS)]
    External,
    /// Sends an ICMP or ICMPv6 echo request (ping). It checks the host, not the service.
    #[variant(since = OPERATIONS)]
    Icmp,
    /// Binds to an LDAP server, and optionally reads an entry.
    #[variant(since = OPERATIONS)]
    Ldap,
    /// Logs in to a MySQL or MariaDB server, and optionally checks its role or runs a query.
    #[variant(since = OPERATIONS)]
    Mysql,
    /// Logs in to a PostgreSQL server, and optionally checks its role or runs a query.
    #[variant(since = OPERATIONS)]
    Postgresql,
    /// Sends `PING` to a Redis or Valkey server, and optionally checks its role.
    #[variant(since = OPERATIONS)]
    Redis,
    /// Checks the greeting of an SMTP server and its reply to `EHLO`.
    #[variant(since = OPERATIONS)]
    Smtp,
}

/// Settings for an HTTP health check.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct HttpProbe {
    /// Request method: `GET`, `HEAD` or `OPTIONS`.
    #[field(default = "GET")]
    pub method: String,
    /// Path to request, with an optional query string. Must start with `/` (up to 4,096 bytes).
    #[field(default = "/")]
    pub path: String,
    /// Value of the `Host` header (1 to 255 characters). If omitted, the member's address and port are sent.
    pub host: Option<String>,
    /// Status codes that count as healthy, such as `200` or `200-299`.
    #[field(default = vec![StatusRange { first: 200, last: 399 }], count = 1..=64)]
    #[schema(value_type = Vec<String>)]
    pub expect_status: Vec<StatusRange>,
    /// String that must appear in the first 64 KiB of the response body. Not allowed with `HEAD`. If omitted, the body
    /// is not checked.
    #[field(length = 1..=4_096)]
    pub expect_body: Option<String>,
}

/// Status codes from `first` to `last`, both included; written `200` or `200-299`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StatusRange {
    /// The lowest.
    pub first: u16,
    /// The highest.
    pub last: u16,
}

impl Settings for StatusRange {}

impl StatusRange {
    /// Whether `status` lies in it.
    pub fn contains(self, status: u16) -> bool {
        (self.first..=self.last).contains(&status)
    }
}

impl fmt::Display for StatusRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first == self.last {
            write!(f, "{}", self.first)
        } else {
            write!(f, "{}-{}", self.first, self.last)
        }
    }
}

impl FromStr for StatusRange {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::read(text).map_err(|error| error.text)
    }
}

impl StatusRange {
    fn read(text: &str) -> Result<Self, StaticMessage> {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        let code = |text: &str| text.trim().parse::<u16>().ok();
        match (code(first), code(last)) {
            (Some(first), Some(last)) if 100 <= first && first <= last && last <= 599 => {
                Ok(Self { first, last })
            }
            _ => Err(static_message!(
                "monitor.invalid_status",
                "must be a status code or range, such as \"200\" or \"200-299\""
            )),
        }
    }
}

impl Serialize for StatusRange {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for StatusRange {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Written {
            Code(u16),
            Text(String),
        }
        let text = match Written::deserialize(deserializer)? {
            Written::Code(code) => code.to_string(),
            Written::Text(text) => text,
        };
        Self::read(&text).map_err(|error| json::invalid(error.message()))
    }
}

impl MonitorSpec {
    /// A monitor with default timing.
    pub fn new(kind: MonitorKind) -> Self {
        Self {
            kind,
            interval_ms: Self::default_interval_ms(),
            timeout_ms: Self::default_timeout_ms(),
            rise: Self::default_rise(),
            fall: Self::default_fall(),
            port: None,
            agent: None,
            grpc: None,
            http: None,
            tls: None,
            udp: None,
            transition_interval_ms: None,
            down_interval_ms: None,
            encryption: None,
            password: None,
            password_sealed: None,
            external: None,
            ldap: None,
            mysql: None,
            postgresql: None,
            redis: None,
            smtp: None,
            tcp: None,
            use_password: false,
            role_check: false,
        }
    }

    /// The settings of a `mysql` or `postgresql` monitor.
    pub fn sql(&self) -> Option<&SqlProbe> {
        self.mysql.as_ref().or(self.postgresql.as_ref())
    }
}

impl Spec for MonitorSpec {
    const KIND: Kind = Kind::Monitor;

    fn check_rules(&self, errors: &mut FieldErrors) {
        let needs_port = self.kind == MonitorKind::Agent && self.port.is_none();
        errors.require(!needs_port, "port", "required", || {
            message!(
                "monitor.agent_port_required",
                "is required for type \"agent\"; set it to the port that the agent \
                 listens on"
            )
        });
        self.validate_connection(errors);
        self.validate_password(errors);
        self.validate_probes(errors);
    }

    fn tidy(&mut self) {
        self.use_password |= self.password.is_some();
        if let Some(pem) = self.encryption.as_mut().and_then(|it| it.ca_pem.as_mut()) {
            tidy_pem(pem, Content::Certificate);
        }
    }

    fn references(&self) -> Vec<Reference> {
        let names = self.encryption.iter().filter_map(|it| it.client_certificate.as_ref());
        let pointer = "/spec/encryption/client_certificate";
        names.map(|name| Reference::new(pointer, Kind::Certificate, name)).collect()
    }

    fn inherit(&mut self, previous: &Self) {
        let is_omitted = self.password.is_none() && self.password_sealed.is_none();
        if self.use_password && is_omitted && self.sends_password_as(previous) {
            self.password_sealed.clone_from(&previous.password_sealed);
        }
    }

    fn redact(&mut self) {
        (self.password, self.password_sealed) = (None, None);
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.password_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.password_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.password_sealed.as_ref().map(|_| "password_sealed")
    }
}

impl MonitorSpec {
    fn validate_connection(&self, errors: &mut FieldErrors) {
        let not_for_type = || {
            message!(
                "monitor.not_for_type",
                "is not allowed for type {kind}",
                kind = self.kind.as_str()
            )
        };
        let can_check_role = matches!(
            self.kind,
            MonitorKind::External
                | MonitorKind::Http
                | MonitorKind::Mysql
                | MonitorKind::Postgresql
                | MonitorKind::Tcp
        );
        errors.require(
            can_check_role || !self.role_check,
            "role_check",
            "not_allowed",
            not_for_type,
        );
        let has_ports = self.kind != MonitorKind::Icmp;
        errors.require(has_ports || self.port.is_none(), "port", "not_allowed", not_for_type);
        if let Some(encryption) = &self.encryption {
            let connects =
                !matches!(self.kind, MonitorKind::External | MonitorKind::Icmp | MonitorKind::Udp);
            errors.require(connects, "encryption", "not_allowed", not_for_type);
            errors.within("encryption", |errors| encryption.validate(errors, self.kind));
        }
    }

    fn validate_probes(&self, errors: &mut FieldErrors) {
        let is_missing = match self.kind {
            MonitorKind::External => self.external.is_none(),
            MonitorKind::Mysql => self.mysql.is_none(),
            MonitorKind::Postgresql => self.postgresql.is_none(),
            _ => false,
        };
        errors.require(!is_missing, self.kind.as_str(), "required", || {
            message!(
                "field.required_when",
                "is required when {field} is {value}",
                field = "type",
                value = self.kind.as_str()
            )
        });
        self.validate_of(
            errors,
            MonitorKind::External,
            self.external.as_ref(),
            ExternalProbe::validate,
        );
        self.validate_of(errors, MonitorKind::Ldap, self.ldap.as_ref(), LdapProbe::validate);
        self.validate_of(errors, MonitorKind::Mysql, self.mysql.as_ref(), SqlProbe::validate);
        self.validate_of(
            errors,
            MonitorKind::Postgresql,
            self.postgresql.as_ref(),
            SqlProbe::validate,
        );
        self.validate_of(errors, MonitorKind::Redis, self.redis.as_ref(), RedisProbe::validate);
        self.validate_of(errors, MonitorKind::Smtp, self.smtp.as_ref(), SmtpProbe::validate);
        self.validate_of(errors, MonitorKind::Tcp, self.tcp.as_ref(), TcpProbe::validate);
        self.validate_of(errors, MonitorKind::Agent, self.agent.as_ref(), |_, _| {});
        self.validate_of(errors, MonitorKind::Grpc, self.grpc.as_ref(), GrpcProbe::validate);
        self.validate_of(errors, MonitorKind::Http, self.http.as_ref(), HttpProbe::validate);
        self.validate_of(errors, MonitorKind::Tls, self.tls.as_ref(), TlsProbe::validate);
        self.validate_of(errors, MonitorKind::Udp, self.udp.as_ref(), UdpProbe::validate);
    }

    /// Validates the settings of one type, which are in the field named after it.
    fn validate_of<T>(
        &self,
        errors: &mut FieldErrors,
        kind: MonitorKind,
        probe: Option<&T>,
        validate: impl FnOnce(&T, &mut FieldErrors),
    ) {
        let Some(probe) = probe else { return };
        let name = kind.as_str();
        errors.require(self.kind == kind, name, "not_allowed", || {
            message!(
                "field.requires_value",
                "is only allowed when {field} is {value}",
                field = "type",
                value = name
            )
        });
        errors.within(name, |errors| validate(probe, errors));
    }
}

impl HttpProbe {
    fn validate(&self, errors: &mut FieldErrors) {
        let known = ["GET", "HEAD", "OPTIONS"].contains(&self.method.as_str());
        errors.require(known, "method", "invalid_method", || {
            message!("monitor.invalid_method", "must be GET, HEAD or OPTIONS")
        });
        let path_ok = self.path.starts_with('/')
            && self.path.len() <= 4_096
            && self.path.bytes().all(|b| b.is_ascii_graphic());
        errors.require(path_ok, "path", "invalid_path", || {
            message!(
                "monitor.invalid_path",
                "must start with '/' and contain at most 4096 visible ASCII characters"
            )
        });
        if let Some(host) = &self.host {
            let host_ok =
                (1..=255).contains(&host.len()) && host.bytes().all(|b| b.is_ascii_graphic());
            errors.require(host_ok, "host", "invalid_host", || {
                message!("monitor.invalid_host", "must be 1 to 255 visible ASCII characters")
            });
        }
        if self.expect_body.is_some() {
            errors.require(self.method != "HEAD", "expect_body", "not_allowed", || {
                message!(
                    "monitor.body_with_head",
                    "cannot be used with HEAD, because the response has no body; use GET"
                )
            });
        }
    }
}

/// Allows at most one of `fields` to be set.
pub(crate) fn exclusive(errors: &mut FieldErrors, fields: &[(&str, &Option<String>)]) {
    let mut set = fields.iter().filter(|(_, value)| value.is_some()).map(|(name, _)| name);
    let Some(field) = set.next() else { return };
    for other in set {
        let message =
            message!("field.mutually_exclusive", "must not be set together with {field}", field);
        errors.push(other, "not_allowed", message);
    }
}

fn validate_pattern(errors: &mut FieldErrors, field: &str, pattern: Option<&str>) {
    if let Some(Err(why)) = pattern.map(Regex::read) {
        errors.push(field, "invalid_regex", why);
    }
}

/// Validates a name that protocols send as a NUL-terminated string.
fn validate_name(errors: &mut FieldErrors, field: &str, name: Option<&str>, max_bytes: usize) {
    let Some(name) = name else { return };
    errors.length(field, name.len(), 1, max_bytes);
    errors.require(!name.contains('\0'), field, "invalid_value", contains_nul);
}

fn contains_nul() -> Message {
    message!("monitor.contains_nul", "must not contain a NUL character")
}

#[cfg(test)]
mod tests;
