//! Monitors: active health checks.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::config::Kind;
use crate::json;
use crate::limits::PROBE_INTERVAL_MIN_MS;
use crate::message;
use crate::resource::Spec;
use crate::validate::{FieldErrors, StaticMessage, static_message};

pub mod agent;
pub mod grpc;
pub mod tls;
pub mod udp;

use agent::AgentProbe;
use grpc::GrpcProbe;
use tls::TlsProbe;
use udp::UdpProbe;

/// An active health check for pool members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct MonitorSpec {
    /// Type of health check.
    #[serde(rename = "type")]
    pub kind: MonitorKind,
    /// Interval between the starts of two probes of a member, in milliseconds (100 ms to 1 day). Each probe has a
    /// random jitter of up to 10%.
    #[serde(default = "default_interval_ms")]
    #[cfg_attr(feature = "openapi", schema(minimum = 100))]
    pub interval_ms: u64,
    /// Timeout for one probe, including the TLS handshake, in milliseconds (10 to `interval_ms`).
    #[serde(default = "default_timeout_ms")]
    #[cfg_attr(feature = "openapi", schema(minimum = 10))]
    pub timeout_ms: u64,
    /// Number of consecutive successful probes that mark a member up (1 to 100).
    #[serde(default = "default_rise")]
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 100))]
    pub rise: u32,
    /// Number of consecutive failed probes that mark a member down (1 to 100).
    #[serde(default = "default_fall")]
    #[cfg_attr(feature = "openapi", schema(minimum = 1, maximum = 100))]
    pub fall: u32,
    /// Port to probe (1 to 65535). If omitted, the member's port is used; type `agent` requires a port. On a port other
    /// than the member's, `http` uses HTTP/1.1 and `grpc` uses HTTP/2, both without TLS, regardless of the pool's `tls`
    /// and `protocol`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// Agent check settings, for type `agent` only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentProbe>,
    /// Service to check, for type `grpc` only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grpc: Option<GrpcProbe>,
    /// Request to send and response to expect, for type `http` only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpProbe>,
    /// Server name and certificate expiry checks, for type `tls` only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsProbe>,
    /// Datagram to send and response to expect, for type `udp` only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub udp: Option<UdpProbe>,
}

/// The type of a health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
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
    /// Opens a TCP connection, without TLS.
    Tcp,
    /// Performs a TLS handshake and checks the certificate.
    Tls,
    /// Sends a UDP datagram and checks the response.
    Udp,
}

impl MonitorKind {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Agent => "agent",
            Self::Grpc => "grpc",
            Self::Http => "http",
            Self::Tcp => "tcp",
            Self::Tls => "tls",
            Self::Udp => "udp",
        }
    }
}

/// Settings for an HTTP health check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct HttpProbe {
    /// Request method: `GET`, `HEAD` or `OPTIONS`.
    pub method: String,
    /// Path to request, with an optional query string. Must start with `/` (up to 4,096 bytes).
    pub path: String,
    /// Value of the `Host` header (1 to 255 characters). If omitted, the member's address and port are sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Status codes that count as healthy, such as `200` or `200-299` (1 to 64 entries).
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub expect_status: Vec<StatusRange>,
    /// String that must appear in the first 64 KiB of the response body (1 to 4,096 bytes). Not allowed with `HEAD`. If
    /// omitted, the body is not checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expect_body: Option<String>,
}

impl Default for HttpProbe {
    fn default() -> Self {
        Self {
            method: "GET".to_owned(),
            path: "/".to_owned(),
            host: None,
            expect_status: vec![StatusRange { first: 200, last: 399 }],
            expect_body: None,
        }
    }
}

/// Status codes from `first` to `last`, both included; written `200` or `200-299`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatusRange {
    /// The lowest.
    pub first: u16,
    /// The highest.
    pub last: u16,
}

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
            interval_ms: default_interval_ms(),
            timeout_ms: default_timeout_ms(),
            rise: default_rise(),
            fall: default_fall(),
            port: None,
            agent: None,
            grpc: None,
            http: None,
            tls: None,
            udp: None,
        }
    }
}

impl Spec for MonitorSpec {
    const KIND: Kind = Kind::Monitor;

    fn validate(&self, errors: &mut FieldErrors) {
        errors.timeout_ms("interval_ms", self.interval_ms, PROBE_INTERVAL_MIN_MS);
        errors.timeout_ms("timeout_ms", self.timeout_ms, 10);
        errors.require(self.timeout_ms <= self.interval_ms, "timeout_ms", "out_of_range", || {
            message!(
                "monitor.timeout_exceeds_interval",
                "must not exceed interval_ms ({interval_ms} ms), but is {timeout_ms} ms; set a shorter timeout",
                timeout_ms = self.timeout_ms,
                interval_ms = self.interval_ms
            )
        });
        errors.range("rise", self.rise, 1, 100);
        errors.range("fall", self.fall, 1, 100);
        if let Some(port) = self.port {
            errors.range("port", port, 1, u16::MAX);
        }
        let needs_port = self.kind == MonitorKind::Agent && self.port.is_none();
        errors.require(!needs_port, "port", "required", || {
            message!(
                "monitor.agent_port_required",
                "is required for type \"agent\"; set it to the port that the agent \
                 listens on"
            )
        });
        self.validate_of(errors, MonitorKind::Agent, self.agent.as_ref(), AgentProbe::validate);
        self.validate_of(errors, MonitorKind::Grpc, self.grpc.as_ref(), GrpcProbe::validate);
        self.validate_of(errors, MonitorKind::Http, self.http.as_ref(), HttpProbe::validate);
        self.validate_of(errors, MonitorKind::Tls, self.tls.as_ref(), TlsProbe::validate);
        self.validate_of(errors, MonitorKind::Udp, self.udp.as_ref(), UdpProbe::validate);
    }
}

impl MonitorSpec {
    /// Checks what is declared for one kind, which stands under its name.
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
        errors.count("expect_status", self.expect_status.len(), 1, 64);
        if let Some(body) = &self.expect_body {
            errors.length("expect_body", body.len(), 1, 4_096);
            errors.require(self.method != "HEAD", "expect_body", "not_allowed", || {
                message!(
                    "monitor.body_with_head",
                    "cannot be used with HEAD, because the response has no body; use GET"
                )
            });
        }
    }
}

fn default_interval_ms() -> u64 {
    5_000
}

fn default_timeout_ms() -> u64 {
    2_000
}

fn default_rise() -> u32 {
    2
}

fn default_fall() -> u32 {
    3
}

#[cfg(test)]
mod tests;
