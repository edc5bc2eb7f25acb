//! The HTTP settings of a virtual server.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::{
    AccessLogSettings, Buffering, ClientHalfClose, ErrorPage, ForceHttps, Hsts, Http2Limits,
    PersistenceCookie, Protocol, QuicSettings, RequestIdSettings, TracingSettings, access_log,
    error_page, is_true, min_rate, upgrade,
};
use crate::base::limits::TRUSTED_SOURCE_MAX_COUNT;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::filters::Filters;
use crate::spec::policy::Cidr;

/// How the client's IP address is passed to members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ForwardedFor {
    /// Appends the client's address to the incoming `X-Forwarded-For` header. `Forwarded` (RFC 7239) is removed so that
    /// members do not trust a forged value.
    #[default]
    Append,
    /// Replaces `X-Forwarded-For` with the client's address. The incoming value and `Forwarded` (RFC 7239) are removed.
    Replace,
    /// Passes `X-Forwarded-*` and `Forwarded` through unchanged, for use behind a trusted proxy. Headers such as
    /// `X-Client-Verify` also pass through, unless this virtual server requests client certificates
    /// (`tls.client_auth`).
    Off,
}

/// HTTP settings of a virtual server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct HttpSettings {
    /// How the client's IP address is passed to members in `X-Forwarded-For`. With `off`, Ballast does not set
    /// `X-Forwarded-Proto`, `X-Forwarded-Host` or `X-Forwarded-Port` either.
    pub forwarded_for: ForwardedFor,
    /// Whether to add a `Via` header to requests (RFC 9110 §7.6.3). Some servers, such as nginx without `gzip_proxied`,
    /// do not compress responses to such requests. If false, `CDN-Loop` (RFC 8586) is added instead to detect
    /// forwarding loops.
    #[serde(skip_serializing_if = "is_true")]
    pub via: bool,
    /// Networks of trusted proxies in front of Ballast (up to 256). Their `X-Forwarded-For`, `X-Forwarded-Proto` and
    /// `X-Forwarded-Port` headers are honored. The last address that is not a trusted proxy becomes the client address
    /// in logs, policies, rate limits, hashing and persistence.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub trusted_proxies: Vec<Cidr>,
    /// Timeout for receiving the request headers, in milliseconds (100 ms to 1 day). It starts at the first byte of the
    /// request.
    pub header_timeout_ms: u64,
    /// Idle timeout between requests on a client connection, in milliseconds (100 ms to 1 day).
    pub keep_alive_timeout_ms: u64,
    /// Idle timeout while receiving a request body, in milliseconds (100 ms to 1 day). It also applies to a client that
    /// stops reading a response, and to a member that is sending a response of known length.
    pub body_idle_timeout_ms: u64,
    /// Idle timeout while receiving a member's response, in milliseconds (100 ms to 1 day). If omitted, it is
    /// `body_idle_timeout_ms`, with two exceptions: streaming responses of unknown length get 1 hour if that is longer,
    /// and gRPC calls can be idle for as long as both connections stay open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response_idle_timeout_ms: Option<u64>,
    /// Minimum rate at which a client must send a request body, in bytes per second (0 to 1,000,000). Set to 0 to
    /// disable. Only time spent waiting for the client counts, and the streams of an HTTP/2 connection share the rate.
    /// It does not apply to gRPC calls to pools with `protocol` `http2`.
    pub body_min_bytes_per_s: u32,
    /// Minimum rate at which a client must read a response, in bytes per second (0 to 1,000,000). Set to 0 to disable.
    /// Only time spent waiting for the client counts, not time waiting for the member, and the streams of an HTTP/2
    /// connection share the rate. It does not apply to upgraded connections.
    pub response_min_bytes_per_s: u32,
    /// Grace period for clients below the minimum rates, in milliseconds (1,000 to 600,000). Waiting for the client
    /// uses it up, and transferred bytes replenish it. The effective value is at least `body_idle_timeout_ms` plus 1
    /// second.
    pub min_rate_grace_ms: u64,
    /// Timeout for the first byte of a member's response, in milliseconds (100 ms to 1 day). It also applies while a
    /// member does not read the request body. Each `102 Processing` response restarts it.
    pub response_timeout_ms: u64,
    /// Idle timeout for upgraded (WebSocket) connections, in milliseconds (100 ms to 1 day). Traffic in either
    /// direction resets it.
    pub tunnel_idle_timeout_ms: u64,
    /// Maximum total size of the request headers, in bytes (1,024 to 1,048,576).
    pub header_max_bytes: u32,
    /// Maximum number of request headers (8 to 1,024).
    pub header_max_count: u16,
    /// Maximum length of the request URI, in bytes (64 to `header_max_bytes`).
    pub uri_max_bytes: u32,
    /// Whether to accept ambiguous paths, which members may interpret differently and which can bypass path rules. A
    /// path is ambiguous if it contains an encoded slash or backslash (`%2F`, `%5C`), an encoded NUL, a `%` without two
    /// hexadecimal digits, a backslash, or a `..` segment in any encoding, or if it matches an exception from
    /// authentication only without its `;` parameters. If false, such requests get 400. A virtual
    /// server with no rules that match or rewrite paths always accepts them.
    pub allow_ambiguous_paths: bool,
    /// Whether to accept `%2F` and `%5C` in paths that match the same rules whether or not they are decoded, such as
    /// `/api/projects/group%2Fapp`. Unlike `allow_ambiguous_paths`, this does not let clients bypass path conditions.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_encoded_slashes: bool,
    /// Whether to accept and percent-encode raw non-ASCII bytes (0x80 and above) in the request URI. For `/?q=müller`,
    /// members and policies then see `%C3%BC` in place of the `ü`. If false, such requests get 400.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub escape_non_ascii: bool,
    /// Options for the cookie of `cookie` persistence. If omitted, the default settings apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub persistence_cookie: Option<PersistenceCookie>,
    /// Whether to remove HTTP/1.1 request headers whose name has characters that RFC 9110 does not allow, such as `[`
    /// or `/`. If false, such requests get 400. Names with whitespace or control characters always get 400.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub drop_invalid_headers: bool,
    /// Whether HTTP/1.1 client connections stay open between requests. If false, each is closed after one response.
    #[serde(skip_serializing_if = "is_true")]
    pub keep_alive: bool,
    /// Idle time before TCP keepalive probes are sent to clients, and the interval between them, in seconds (1 to
    /// 32,767). It applies to new connections, which are closed after 4 unanswered probes. If omitted, none are sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tcp_keep_alive_s: Option<u32>,
    /// Status for requests that no rule or filter handles, if the virtual server has no `pool` (400 to 599). If
    /// omitted, it is 404.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub no_route_status: Option<u16>,
    /// Maximum size of a request body, in bytes. If omitted, there is no limit. Rules can raise or lower it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body_max_bytes: Option<u64>,
    /// Request and response buffering, which keeps slow clients from tying up members.
    pub buffering: Buffering,
    /// What happens to an HTTP/1.1 request in progress when the client half-closes the connection.
    pub client_half_close: ClientHalfClose,
    /// Whether clients can use HTTP/2. With `https` it is negotiated with ALPN; with `http` it requires prior knowledge
    /// (h2c, RFC 9113 §3.3).
    pub http2: bool,
    /// Limits for each HTTP/2 or HTTP/3 client connection.
    pub http2_limits: Http2Limits,
    /// Whether clients of an `https` virtual server can use HTTP/3 on the same ports over UDP, which firewalls must
    /// allow. Responses advertise it in an `Alt-Svc` header.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub http3: bool,
    /// QUIC settings, used if `http3` is set.
    #[serde(skip_serializing_if = "QuicSettings::is_default")]
    pub quic: QuicSettings,
    /// Protocols that clients can upgrade to if the member agrees (up to 8). They are matched against the `Upgrade`
    /// header (RFC 9110 §7.8). Over HTTP/2 and HTTP/3, only `websocket` is supported (RFC 8441, RFC 9220).
    pub upgrades: Vec<String>,
    /// Which requests and headers are written to the node's access log.
    #[serde(deserialize_with = "access_log::settings_or_bool")]
    pub access_log: AccessLogSettings,
    /// Custom error pages for requests that fail before a member responds (up to 16). If no page matches the status,
    /// the response is one line of text with the reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub error_pages: Vec<ErrorPage>,
    /// Request ID (`X-Request-ID`) settings.
    pub request_id: RequestIdSettings,
    /// Distributed tracing with W3C Trace Context.
    pub tracing: TracingSettings,
    /// Redirects all requests to HTTPS, for the `http` protocol only. If omitted, requests are served normally.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub force_https: Option<ForceHttps>,
    /// HTTP Strict Transport Security (HSTS), for the `https` protocol only. If omitted, a `Strict-Transport-Security`
    /// header from the member is passed through.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hsts: Option<Hsts>,
    /// Filters for every request, such as compression, caching and authentication. Rules can replace or disable them.
    #[serde(skip_serializing_if = "Filters::is_empty")]
    pub filters: Filters,
}

impl Default for HttpSettings {
    fn default() -> Self {
        Self {
            forwarded_for: ForwardedFor::Append,
            via: true,
            trusted_proxies: Vec::new(),
            header_timeout_ms: 10_000,
            keep_alive_timeout_ms: 60_000,
            body_idle_timeout_ms: 30_000,
            response_idle_timeout_ms: None,
            body_min_bytes_per_s: min_rate::DEFAULT_BYTES_PER_S,
            response_min_bytes_per_s: min_rate::DEFAULT_BYTES_PER_S,
            min_rate_grace_ms: min_rate::DEFAULT_GRACE_MS,
            response_timeout_ms: 60_000,
            tunnel_idle_timeout_ms: 3_600_000,
            header_max_bytes: 64 * 1024,
            header_max_count: 128,
            uri_max_bytes: 16 * 1024,
            allow_ambiguous_paths: false,
            allow_encoded_slashes: false,
            escape_non_ascii: false,
            drop_invalid_headers: false,
            keep_alive: true,
            tcp_keep_alive_s: None,
            no_route_status: None,
            persistence_cookie: None,
            body_max_bytes: None,
            buffering: Buffering::default(),
            client_half_close: ClientHalfClose::default(),
            http2: true,
            http2_limits: Http2Limits::default(),
            http3: false,
            quic: QuicSettings::default(),
            upgrades: upgrade::default_upgrades(),
            access_log: AccessLogSettings::default(),
            error_pages: Vec::new(),
            request_id: RequestIdSettings::default(),
            tracing: TracingSettings::default(),
            force_https: None,
            hsts: None,
            filters: Filters::default(),
        }
    }
}

impl HttpSettings {
    /// Whether a proxy in front with that address is believed in what it says of its clients.
    pub fn trusts_proxy(&self, address: IpAddr) -> bool {
        self.trusted_proxies.iter().any(|network| network.contains(address))
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors, protocol: Protocol) {
        let proxy_count = self.trusted_proxies.len();
        errors.count("trusted_proxies", proxy_count, 0, TRUSTED_SOURCE_MAX_COUNT);
        errors.timeout_ms("header_timeout_ms", self.header_timeout_ms, 100);
        errors.timeout_ms("keep_alive_timeout_ms", self.keep_alive_timeout_ms, 100);
        errors.timeout_ms("body_idle_timeout_ms", self.body_idle_timeout_ms, 100);
        if let Some(timeout_ms) = self.response_idle_timeout_ms {
            errors.timeout_ms("response_idle_timeout_ms", timeout_ms, 100);
        }
        min_rate::validate(errors, self);
        errors.timeout_ms("response_timeout_ms", self.response_timeout_ms, 100);
        errors.timeout_ms("tunnel_idle_timeout_ms", self.tunnel_idle_timeout_ms, 100);
        errors.range("header_max_bytes", self.header_max_bytes, 1_024, 1_048_576);
        errors.range("header_max_count", self.header_max_count, 8, 1_024);
        errors.range("uri_max_bytes", self.uri_max_bytes, 64, self.header_max_bytes.max(64));
        if let Some(idle_s) = self.tcp_keep_alive_s {
            errors.range("tcp_keep_alive_s", idle_s, 1, 32_767);
        }
        if let Some(status) = self.no_route_status {
            errors.range("no_route_status", status, 400, 599);
        }
        errors.within("buffering", |errors| self.buffering.validate(errors));
        errors.within("http2_limits", |errors| self.http2_limits.validate(errors));
        errors.within("quic", |errors| self.quic.validate(errors));
        upgrade::validate(errors, &self.upgrades);
        errors.within("access_log", |errors| self.access_log.validate(errors));
        errors.within("tracing", |errors| self.tracing.validate(errors));
        error_page::validate(errors, &self.error_pages);
        errors.require(
            protocol.is_http() || self.filters.is_empty(),
            "filters",
            "not_allowed",
            || {
                message!(
                    "virtual_server.requires_http",
                    "is only allowed when protocol is http or https"
                )
            },
        );
        errors.within("filters", |errors| {
            self.filters.validate(errors);
            errors.require(self.filters.disable.is_empty(), "disable", "not_allowed", || {
                message!("filters.disable_outside_rule", "is only allowed in a rule")
            });
        });
        if let Some(cookie) = &self.persistence_cookie {
            errors.within("persistence_cookie", |errors| cookie.validate(errors));
        }
        if let Some(force) = &self.force_https {
            errors.require(protocol == Protocol::Http, "force_https", "not_allowed", || {
                message!(
                    "field.requires_value",
                    "is only allowed when {field} is {value}",
                    field = "protocol",
                    value = "http"
                )
            });
            errors.within("force_https", |errors| force.validate(errors));
        }
        if let Some(hsts) = &self.hsts {
            errors.require(protocol == Protocol::Https, "hsts", "not_allowed", || {
                message!(
                    "virtual_server.hsts_needs_https",
                    "is only allowed when protocol is https; clients ignore HSTS without \
                     TLS (RFC 6797 §7.2)"
                )
            });
            errors.within("hsts", |errors| hsts.validate(errors));
        }
    }
}
