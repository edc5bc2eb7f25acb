//! What is spoken with the members of a pool.

use crate::base::limits::TIMEOUT_MAX_MS;
use crate::base::settings::settings;

/// The protocol in which requests are sent to members. It applies to HTTP virtual servers and to `http` monitors without
/// their own `port`.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemberProtocol {
    /// HTTP/1.1 (RFC 9112), with one connection per concurrent request.
    #[default]
    Http1,
    /// HTTP/2 (RFC 9113), with many requests multiplexed on one connection. With `tls`, it is negotiated with ALPN;
    /// without, members must accept HTTP/2 with prior knowledge (h2c, RFC 9113 §3.3). WebSockets follow
    /// `http2.websockets`; other upgrades use HTTP/1.1.
    Http2,
    /// FastCGI, as spoken by PHP-FPM, with a new connection for each request. Requires the `fastcgi` settings.
    #[variant(since = OPERATIONS)]
    Fastcgi,
    /// uwsgi, the native protocol of the uWSGI server, with a new connection for each request.
    #[variant(since = OPERATIONS)]
    Uwsgi,
}

impl MemberProtocol {
    /// Whether requests are sent as CGI variables rather than as HTTP.
    pub fn is_cgi(self) -> bool {
        matches!(self, Self::Fastcgi | Self::Uwsgi)
    }
}

/// Settings for HTTP/2 connections to members.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
pub struct PoolHttp2 {
    /// Maximum number of connections per member and worker thread. A new connection is opened when the existing ones
    /// reach their stream limit. When all connections are full, requests wait up to `connect_timeout_ms` and then fail
    /// with 503 `queue_timeout`, which does not count as a member failure.
    #[field(default = 4, range = 1..=64)]
    pub connection_max_count: u32,
    /// Maximum number of concurrent streams per connection. If the member's own limit is lower, that limit applies.
    #[field(default = 128, range = 1..=1_024)]
    pub stream_max_count: u32,
    /// Interval between `PING` frames on connections with active requests, in milliseconds. A connection that does not
    /// respond before the next ping is closed. By default, gRPC servers close connections that ping more often than
    /// every 5 minutes. Pings cannot be disabled.
    #[field(default = Some(300_000), range = 100..=TIMEOUT_MAX_MS)]
    pub ping_interval_ms: Option<u64>,
    /// How WebSockets are proxied to HTTP/2 members.
    pub websockets: MemberWebSockets,
}

/// How WebSockets are proxied to HTTP/2 members.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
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

#[cfg(test)]
mod tests;
