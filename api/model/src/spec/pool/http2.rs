//! What is spoken with the members of a pool.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;

/// The protocol in which requests are sent to members. It applies to HTTP virtual servers and to `http` monitors without
/// their own `port`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum MemberProtocol {
    /// HTTP/1.1 (RFC 9112), with one connection per concurrent request.
    #[default]
    Http1,
    /// HTTP/2 (RFC 9113), with many requests multiplexed on one connection. With `tls`, it is negotiated with ALPN;
    /// without, members must accept HTTP/2 with prior knowledge (h2c, RFC 9113 §3.3). WebSockets follow
    /// `http2.websockets`; other upgrades use HTTP/1.1.
    Http2,
    /// FastCGI, as spoken by PHP-FPM, with a new connection for each request. Requires the `fastcgi` settings.
    Fastcgi,
    /// uwsgi, the native protocol of the uWSGI server, with a new connection for each request.
    Uwsgi,
}

impl MemberProtocol {
    /// Whether requests are sent as CGI variables rather than as HTTP.
    pub fn is_cgi(self) -> bool {
        matches!(self, Self::Fastcgi | Self::Uwsgi)
    }

    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Http1 => "http1",
            Self::Http2 => "http2",
            Self::Fastcgi => "fastcgi",
            Self::Uwsgi => "uwsgi",
        }
    }
}

/// Settings for HTTP/2 connections to members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct PoolHttp2 {
    /// Maximum number of connections per member and worker thread (1 to 64). A new connection is opened when the
    /// existing ones reach their stream limit. When all connections are full, requests wait up to `connect_timeout_ms`
    /// and then fail with 503 `queue_timeout`, which does not count as a member failure.
    pub connection_max_count: u32,
    /// Maximum number of concurrent streams per connection (1 to 1,024). If the member's own limit is lower, that limit
    /// applies.
    pub stream_max_count: u32,
    /// Interval between `PING` frames on connections with active requests, in milliseconds (100 ms to 1 day). A
    /// connection that does not respond before the next ping is closed. By default, gRPC servers close connections that ping more
    /// often than every 5 minutes. Pings cannot be disabled.
    pub ping_interval_ms: Option<u64>,
    /// How WebSockets are proxied to HTTP/2 members.
    pub websockets: MemberWebSockets,
}

/// How WebSockets are proxied to HTTP/2 members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum MemberWebSockets {
    /// Uses an HTTP/2 stream (extended CONNECT, RFC 8441) if the member advertises support
    /// (`SETTINGS_ENABLE_CONNECT_PROTOCOL`), and an HTTP/1.1 connection otherwise.
    #[default]
    Auto,
    /// Always uses a separate HTTP/1.1 connection.
    Http1,
    /// Always uses HTTP/2, for members that support nothing else. If the member does not advertise extended CONNECT,
    /// the request is not forwarded and fails with 502 `upstream_no_extended_connect`.
    Http2,
}

impl MemberWebSockets {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Http1 => "http1",
            Self::Http2 => "http2",
        }
    }
}

impl Default for PoolHttp2 {
    fn default() -> Self {
        Self {
            connection_max_count: 4,
            stream_max_count: 128,
            ping_interval_ms: Some(300_000),
            websockets: MemberWebSockets::default(),
        }
    }
}

impl PoolHttp2 {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.range("connection_max_count", self.connection_max_count, 1, 64);
        errors.range("stream_max_count", self.stream_max_count, 1, 1_024);
        if let Some(interval_ms) = self.ping_interval_ms {
            errors.timeout_ms("ping_interval_ms", interval_ms, 100);
        }
    }
}

#[cfg(test)]
mod tests;
