//! The HTTP settings of a virtual server.

use std::net::IpAddr;

use super::{
    AccessLogSettings, Buffering, ClientHalfClose, ErrorPage, ForceHttps, Hsts, Http2Limits,
    PersistenceCookie, Protocol, QuicSettings, RequestIdSettings, TracingSettings, access_log,
    error_page, upgrade,
};
use crate::base::limits::{ERROR_PAGE_MAX_COUNT, TIMEOUT_MAX_MS, TRUSTED_SOURCE_MAX_COUNT};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::filters::Filters;
use crate::spec::policy::{Cidr, syntax};

/// How the client's IP address is passed to members.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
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
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct HttpSettings {
    /// How the client's IP address is passed to members in `X-Forwarded-For`. With `off`, Ballast does not set
    /// `X-Forwarded-Proto`, `X-Forwarded-Host` or `X-Forwarded-Port` either.
    #[field(default = ForwardedFor::Append)]
    pub forwarded_for: ForwardedFor,
    /// Whether to add a `Via` header to requests (RFC 9110 §7.6.3). Some servers, such as nginx without `gzip_proxied`,
    /// do not compress responses to such requests. If false, `CDN-Loop` (RFC 8586) is added instead to detect
    /// forwarding loops.
    #[field(default = true, since = PROTOCOL_SETTINGS)]
    pub via: bool,
    /// Networks of trusted proxies in front of Ballast. Their `X-Forwarded-For`, `X-Forwarded-Proto` and
    /// `X-Forwarded-Port` headers are honored. The last address that is not a trusted proxy becomes the client address
    /// in logs, policies, rate limits, hashing and persistence.
    #[field(omit_default, count = 0..=TRUSTED_SOURCE_MAX_COUNT)]
    #[schema(value_type = Vec<String>)]
    pub trusted_proxies: Vec<Cidr>,
    /// Regions whose networks are trusted like `trusted_proxies`, such as the published address list of a CDN. If this or
    /// `client_address_header` is set, forwarding headers that visitors can forge, such as `X-Forwarded-Host`, are discarded.
    #[field(count = 0..=16, since = EDGE)]
    pub trusted_proxy_regions: Vec<String>,
    /// Header in which trusted proxies send the client's address, such as `CF-Connecting-IP`, `True-Client-IP`,
    /// `X-Real-IP` or `Forwarded` (RFC 7239). If omitted, it is `X-Forwarded-For`.
    #[field(length = 1..=64, since = EDGE)]
    pub client_address_header: Option<String>,
    /// Timeout for receiving the request headers, in milliseconds. It starts at the first byte of the request.
    #[field(default = 10_000, range = 100..=TIMEOUT_MAX_MS)]
    pub header_timeout_ms: u64,
    /// Idle timeout between requests on a client connection, in milliseconds.
    #[field(default = 60_000, range = 100..=TIMEOUT_MAX_MS)]
    pub keep_alive_timeout_ms: u64,
    /// Idle timeout while receiving a request body, in milliseconds. It also applies to a client that stops reading a
    /// response, and to a member that is sending a response of known length.
    #[field(default = 30_000, range = 100..=TIMEOUT_MAX_MS)]
    pub body_idle_timeout_ms: u64,
    /// Idle timeout while receiving a member's response, in milliseconds. If omitted, it is `body_idle_timeout_ms`,
    /// with two exceptions: streaming responses of unknown length get 1 hour if that is longer, and gRPC calls can be
    /// idle for as long as both connections stay open.
    #[field(range = 100..=TIMEOUT_MAX_MS, since = PROTOCOL_SETTINGS)]
    pub response_idle_timeout_ms: Option<u64>,
    /// Minimum rate at which a client must send a request body, in bytes per second. Set to 0 to disable. Only time
    /// spent waiting for the client counts, and the streams of an HTTP/2 connection share the rate. It does not apply
    /// to gRPC calls to pools with `protocol` `http2`.
    #[field(default = 240, range = 0..=1_000_000)]
    pub body_min_bytes_per_s: u32,
    /// Minimum rate at which a client must read a response, in bytes per second. Set to 0 to disable. Only time spent
    /// waiting for the client counts, not time waiting for the member, and the streams of an HTTP/2 connection share
    /// the rate. It does not apply to upgraded connections.
    #[field(default = 240, range = 0..=1_000_000)]
    pub response_min_bytes_per_s: u32,
    /// Grace period for clients below the minimum rates, in milliseconds. Waiting for the client uses it up, and
    /// transferred bytes replenish it. The effective value is at least `body_idle_timeout_ms` plus 1 second.
    #[field(default = 30_000, range = 1_000..=600_000)]
    pub min_rate_grace_ms: u64,
    /// Timeout for the first byte of a member's response, in milliseconds. It also applies while a member does not read
    /// the request body. Each `102 Processing` response restarts it.
    #[field(default = 60_000, range = 100..=TIMEOUT_MAX_MS)]
    pub response_timeout_ms: u64,
    /// Idle timeout for upgraded (WebSocket) connections, in milliseconds. Traffic in either direction resets it.
    #[field(default = 3_600_000, range = 100..=TIMEOUT_MAX_MS)]
    pub tunnel_idle_timeout_ms: u64,
    /// Maximum total size of the request headers, in bytes.
    #[field(default = 64 * 1024, range = 1_024..=1_048_576)]
    pub header_max_bytes: u32,
    /// Maximum number of request headers.
    #[field(default = 128, range = 8..=1_024)]
    pub header_max_count: u16,
    /// Maximum length of the request URI, in bytes (64 to `header_max_bytes`).
    #[field(default = 16 * 1024)]
    pub uri_max_bytes: u32,
    /// Whether to accept ambiguous paths, which members may interpret differently and which can bypass path rules. A
    /// path is ambiguous if it contains an encoded slash or backslash (`%2F`, `%5C`), an encoded NUL, a `%` without two
    /// hexadecimal digits, a backslash, or a `..` segment in any encoding, or if it matches an exception from
    /// authentication only without its `;` parameters. If false, such requests get 400. A virtual
    /// server with no rules that match or rewrite paths always accepts them.
    pub allow_ambiguous_paths: bool,
    /// Whether to accept `%2F` and `%5C` in paths that match the same rules whether or not they are decoded, such as
    /// `/api/projects/group%2Fapp`. Unlike `allow_ambiguous_paths`, this does not let clients bypass path conditions.
    #[field(since = OPERATIONS)]
    pub allow_encoded_slashes: bool,
    /// Whether to accept and percent-encode raw non-ASCII bytes (0x80 and above) in the request URI. For `/?q=müller`,
    /// members and policies then see `%C3%BC` in place of the `ü`. If false, such requests get 400.
    #[field(since = PROTOCOL_SETTINGS)]
    pub escape_non_ascii: bool,
    /// Options for the cookie of `cookie` persistence. If omitted, the default settings apply.
    #[field(since = OPERATIONS)]
    pub persistence_cookie: Option<PersistenceCookie>,
    /// Whether to remove HTTP/1.1 request headers whose name has characters that RFC 9110 does not allow, such as `[`
    /// or `/`. If false, such requests get 400. Names with whitespace or control characters always get 400.
    #[field(since = OPERATIONS)]
    pub drop_invalid_headers: bool,
    /// Whether HTTP/1.1 client connections stay open between requests. If false, each is closed after one response.
    #[field(default = true, since = OPERATIONS)]
    pub keep_alive: bool,
    /// Idle time before TCP keepalive probes are sent to clients, and the interval between them, in seconds. It applies
    /// to new connections, which are closed after 4 unanswered probes. If omitted, none are sent.
    #[field(range = 1..=32_767, since = OPERATIONS)]
    pub tcp_keep_alive_s: Option<u32>,
    /// Status for requests that no rule or filter handles, if the virtual server has no `pool`. If omitted, it is 404.
    #[field(range = 400..=599, since = OPERATIONS)]
    pub no_route_status: Option<u16>,
    /// Maximum size of a request body, in bytes. If omitted, there is no limit. Rules can raise or lower it.
    pub body_max_bytes: Option<u64>,
    /// Request and response buffering, which keeps slow clients from tying up members.
    pub buffering: Buffering,
    /// What happens to an HTTP/1.1 request in progress when the client half-closes the connection.
    pub client_half_close: ClientHalfClose,
    /// Whether clients can use HTTP/2. With `https` it is negotiated with ALPN; with `http` it requires prior knowledge
    /// (h2c, RFC 9113 §3.3).
    #[field(default = true)]
    pub http2: bool,
    /// Limits for each HTTP/2 or HTTP/3 client connection.
    pub http2_limits: Http2Limits,
    /// Whether clients of an `https` virtual server can use HTTP/3 on the same ports over UDP, which firewalls must
    /// allow. Responses advertise it in an `Alt-Svc` header.
    #[field(since = OPERATIONS)]
    pub http3: bool,
    /// QUIC settings, used if `http3` is set.
    #[field(since = OPERATIONS)]
    pub quic: QuicSettings,
    /// Protocols that clients can upgrade to if the member agrees. They are matched against the `Upgrade` header (RFC
    /// 9110 §7.8). Over HTTP/2 and HTTP/3, only `websocket` is supported (RFC 8441, RFC 9220).
    #[field(default = upgrade::default_upgrades(), count = 0..=upgrade::UPGRADE_MAX_COUNT)]
    pub upgrades: Vec<String>,
    /// Which requests and headers are written to the node's access log.
    #[serde(deserialize_with = "access_log::settings_or_bool")]
    pub access_log: AccessLogSettings,
    /// Older name for inline pages of the `error_pages` filter. These apply to Ballast's own errors, even where a rule
    /// replaces or disables the filter.
    #[field(omit_default, count = 0..=ERROR_PAGE_MAX_COUNT)]
    pub error_pages: Vec<ErrorPage>,
    /// Request ID (`X-Request-ID`) settings.
    pub request_id: RequestIdSettings,
    /// Distributed tracing with W3C Trace Context.
    pub tracing: TracingSettings,
    /// Redirects all requests to HTTPS, for the `http` protocol only. If omitted, requests are served normally.
    pub force_https: Option<ForceHttps>,
    /// HTTP Strict Transport Security (HSTS), for the `https` protocol only. If omitted, a `Strict-Transport-Security`
    /// header from the member is passed through.
    pub hsts: Option<Hsts>,
    /// Filters for every request, such as compression, caching and authentication. Rules can replace or disable them.
    #[field(since = OPERATIONS)]
    #[serde(skip_serializing_if = "Filters::is_empty")]
    pub filters: Filters,
}

impl HttpSettings {
    /// Whether any proxies are trusted, by network or by region.
    pub fn has_trusted_proxies(&self) -> bool {
        !(self.trusted_proxies.is_empty() && self.trusted_proxy_regions.is_empty())
    }

    /// Whether trusted proxies are treated as a CDN, which passes on the forwarding headers that visitors send.
    pub fn is_behind_cdn(&self) -> bool {
        self.client_address_header.is_some() || !self.trusted_proxy_regions.is_empty()
    }

    /// The header with the client's address, unless it is `X-Forwarded-For`.
    pub fn custom_address_header(&self) -> Option<&str> {
        self.client_address_header
            .as_deref()
            .filter(|it| !it.eq_ignore_ascii_case("x-forwarded-for"))
    }

    /// Whether `address` is in `trusted_proxies`. This does not check `trusted_proxy_regions`.
    pub fn trusts_proxy(&self, address: IpAddr) -> bool {
        self.trusted_proxies.iter().any(|network| network.contains(address))
    }

    fn validate_address_header(&self, errors: &mut FieldErrors) {
        const FIELD: &str = "client_address_header";
        const RESERVED: [&str; 7] = [
            "authorization",
            "connection",
            "content-length",
            "cookie",
            "host",
            "transfer-encoding",
            "upgrade",
        ];
        let Some(name) = &self.client_address_header else { return };
        let is_reserved = RESERVED.iter().any(|it| it.eq_ignore_ascii_case(name));
        errors.require(syntax::is_token(name) && !is_reserved, FIELD, "invalid_value", || {
            message!(
                "virtual_server.invalid_address_header",
                "must be the name of a header that holds an IP address, such as CF-Connecting-IP"
            )
        });
        errors.require(self.has_trusted_proxies(), FIELD, "not_allowed", || {
            message!("virtual_server.address_header_needs_proxies", "requires trusted_proxies or trusted_proxy_regions, because any client can send the header")
        });
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors, protocol: Protocol) {
        errors.range("uri_max_bytes", self.uri_max_bytes, 64, self.header_max_bytes.max(64));
        errors.within("buffering", |errors| self.buffering.validate(errors));
        self.validate_address_header(errors);
        upgrade::validate(errors, &self.upgrades);
        errors.within("access_log", |errors| self.access_log.validate(errors));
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

#[cfg(test)]
mod tests;
