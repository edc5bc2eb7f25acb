//! Why a request or connection failed: exactly one machine-readable reason each, shared by the HTTP
//! and TCP data planes, the access log and the metrics.
//!
//! Codes are part of the product's interface: one may be added, none may be renamed. The tables in
//! `docs/reasons.md` are made from this list.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::{fmt, io};

/// Who is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// What the client sent or did.
    Client,
    /// What the configuration allows.
    Configuration,
    /// What the member did, or did not do.
    Member,
    /// This node.
    Node,
}

macro_rules! reasons {
    ($( $(#[doc = $about:literal])+ $Variant:ident, $side:ident, $code:literal, $answer:literal, $advice:literal; )*) => {
        /// Why a request or connection failed.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum FailureReason {
            $( $(#[doc = $about])+ $Variant, )*
        }

        impl FailureReason {
            /// Every reason.
            pub const ALL: &[Self] = &[$( Self::$Variant ),*];

            /// The stable code, as in the access log and the metrics.
            pub fn code(self) -> &'static str {
                match self { $( Self::$Variant => $code, )* }
            }

            /// Who is at fault.
            pub fn side(self) -> Side {
                match self { $( Self::$Variant => Side::$side, )* }
            }

            /// What happened, as the manual says it.
            pub fn about(self) -> &'static str {
                match self { $( Self::$Variant => concat!($($about),+).trim_ascii_start(), )* }
            }

            /// What the client gets: a status, `closed`, `reset` or a TLS `alert`; `–` where nothing reaches it.
            pub fn answer(self) -> &'static str {
                match self { $( Self::$Variant => $answer, )* }
            }

            /// What to do about it.
            pub fn advice(self) -> &'static str {
                match self { $( Self::$Variant => $advice, )* }
            }
        }
    };
}

reasons! {
    /// A rule of the virtual server inspects paths, and the path contains an encoded slash, backslash or NUL, an
    /// invalid `%` escape, a backslash or a `..` segment. Members might interpret such a path differently, which would
    /// bypass the rule.
    AmbiguousPath, Client, "ambiguous_path", "400",
        "Have the client send normalized paths. If members need such paths, set `http.allow_encoded_slashes` or \
         `http.allow_ambiguous_paths`.";
    /// The request is not valid HTTP, or uses an unsupported transfer coding.
    BadRequest, Client, "bad_request", "400, 417, 501",
        "Check `detail` in the access log for the rule that was violated.";
    /// The length of the request body is ambiguous: conflicting lengths, a length combined with chunked encoding, or
    /// malformed chunks. Request smuggling relies on this.
    BadRequestFraming, Client, "bad_request_framing", "400",
        "Check `detail` in the access log, then the client or any proxy in front of Ballast.";
    /// The client stopped sending partway through the request body.
    BodyTimeout, Client, "body_timeout", "408",
        "Indicates a slow network or an attack. The timeout is `http.body_idle_timeout_ms`.";
    /// The client sent the request body more slowly than `http.body_min_bytes_per_s`.
    BodyTooSlow, Client, "body_too_slow", "408",
        "Indicates an attack or a streaming upload. Lower the minimum rate for streaming uploads.";
    /// The request body is larger than `http.body_max_bytes`.
    BodyTooLarge, Client, "body_too_large", "413",
        "Raise the limit if bodies of this size are expected.";
    /// The client certificate (mTLS) requirements became stricter while the connection was open.
    ClientCertificate, Client, "client_certificate", "421",
        "No action needed. Clients reconnect automatically.";
    /// No `allow` rule of the mesh service matches the call, or the caller is revoked.
    MeshDenied, Client, "mesh_denied", "403, reset",
        "Run `ballastctl mesh denied`, and allow the call if it is intended.";
    /// The client half-closed the connection, and `http.client_half_close` is set to abort such requests.
    ClientAbort, Client, "client_abort", "–",
        "No action needed. Set it to `continue` if these clients still expect a response.";
    /// The client closed the connection before it received the response.
    ClientClosed, Client, "client_closed", "–",
        "Often the client gave up waiting. Check the timings in the access log.";
    /// The client read the response more slowly than `http.response_min_bytes_per_s`.
    ClientTooSlow, Client, "client_too_slow", "–",
        "Indicates an attack or a very slow network.";
    /// The client stopped reading the response.
    ClientWriteTimeout, Client, "client_write_timeout", "–",
        "Indicates a slow network or an attack. The timeout is `http.body_idle_timeout_ms`.";
    /// A TLS passthrough client did not start with a `ClientHello`, or did not send it in time.
    ClientHello, Client, "client_hello", "closed",
        "Look for clients that do not use TLS, such as external health checks.";
    /// The client's own deadline (`grpc-timeout`) expired.
    DeadlineExceeded, Client, "deadline_exceeded", "504",
        "Find out why the member is slow, or raise the client's deadline.";
    /// No static file matches the path, or the file is one that is never sent, such as a dotfile or a script.
    FileNotFound, Client, "file_not_found", "404",
        "If the file exists, run `ballastctl explain`, and check that it is on every traffic node.";
    /// The request headers were not complete within `http.header_timeout_ms`.
    HeaderTimeout, Client, "header_timeout", "408",
        "Indicates a slow network or an attack (Slowloris).";
    /// The request headers are larger than `http.header_max_bytes`.
    HeaderTooLarge, Client, "header_too_large", "431",
        "Often caused by cookies. Raise the limit if members accept headers of this size.";
    /// An HTTP/2 client sent more CONTINUATION frames than any header block needs.
    Http2ContinuationFlood, Client, "http2_continuation_flood", "closed",
        "This is an attack. Block the source.";
    /// An HTTP/2 client sent more `SETTINGS`, `PING`, `PRIORITY` or `WINDOW_UPDATE` frames than `http.http2_limits`
    /// allows.
    Http2ControlFlood, Client, "http2_control_flood", "closed",
        "Indicates an attack, or a client that pings too often.";
    /// An HTTP/2 client kept sending empty DATA frames.
    Http2EmptyData, Client, "http2_empty_data", "closed",
        "This is an attack. Block the source.";
    /// An HTTP/2 client sent a small header block that decompresses to a huge one (HPACK bomb).
    Http2HeaderBomb, Client, "http2_header_bomb", "closed",
        "This is an attack. Block the source.";
    /// An HTTP/2 client violated the protocol.
    Http2Protocol, Client, "http2_protocol", "closed",
        "Check the client.";
    /// An HTTP/2 client canceled more requests than allowed (rapid reset, CVE-2023-44487).
    Http2ResetFlood, Client, "http2_reset_flood", "closed",
        "Indicates an attack, or a client that cancels very aggressively.";
    /// The HTTP/2 connection has reached its limit of concurrent requests.
    Http2StreamLimit, Client, "http2_stream_limit", "reset",
        "No action needed: the client retries automatically. You can also raise `stream_max_count`.";
    /// An HTTP/2 client is not reading the data that is waiting for it.
    Http2WindowStall, Client, "http2_window_stall", "closed",
        "Indicates a slow network or an attack.";
    /// An HTTP/3 client canceled more requests or sent more control frames than `http.http2_limits` allows, or left too
    /// many headers incomplete.
    Http3ExcessiveLoad, Client, "http3_excessive_load", "closed",
        "Indicates an attack, or a client that cancels very aggressively.";
    /// An HTTP/3 client violated HTTP/3, QPACK or QUIC.
    Http3Protocol, Client, "http3_protocol", "closed",
        "Check the client. The access log's `detail` names the violation.";
    /// No data was sent in either direction for `tcp.idle_timeout_ms` (for a WebSocket, `http.tunnel_idle_timeout_ms`;
    /// for a gRPC call, `http.response_idle_timeout_ms`).
    IdleTimeout, Client, "idle_timeout", "closed",
        "Have the client send pings, or raise the timeout.";
    /// The method is not supported (`CONNECT`), or is neither `GET` nor `HEAD` for a static file.
    MethodNotAllowed, Client, "method_not_allowed", "405, 501",
        "Ballast is not a forward proxy. To forward other methods for files, set `static_files.fallback` to `pool`.";
    /// The request is for a host whose TLS settings (`tls.by_name`) differ from those the connection was established
    /// with.
    MisdirectedHost, Client, "misdirected_host", "421",
        "Browsers retry on a new connection. Other clients must send the same name in SNI and in `Host`.";
    /// A trusted source did not send a valid PROXY protocol header in time.
    ProxyProtocol, Client, "proxy_protocol", "closed",
        "Enable the PROXY protocol on the proxy in front of Ballast.";
    /// A request for a FastCGI or uwsgi pool has no `Content-Length`, and its body is too large to buffer.
    LengthRequired, Client, "length_required", "411",
        "Have the client send `Content-Length`, or raise `http.buffering.request_max_bytes`.";
    /// A request for a FastCGI or uwsgi pool has a path with a `..` segment, a NUL or an invalid `%` escape.
    InvalidScriptPath, Client, "invalid_script_path", "400",
        "Have the client send normalized paths.";
    /// The path of a request for a FastCGI pool does not name a script, and the pool has no front controller.
    ScriptNotFound, Client, "script_not_found", "404",
        "Set `fastcgi.front_controller`, or serve other files with `static_files`.";
    /// The client exceeded a policy's rate limit. `Retry-After` says when it can retry.
    RateLimited, Client, "rate_limited", "429",
        "Slow the client down, or raise the limit.";
    /// The request has no password or API key, or the authentication service asked the client to sign in.
    AuthRequired, Client, "auth_required", "401, 302",
        "No action needed: browsers send their first request without credentials.";
    /// The password or API key is wrong or has expired, or the authentication service denied access.
    AuthRejected, Client, "auth_rejected", "401, 403",
        "Check `detail` in the access log. Many of these from one address indicate guessing: add a rate limit.";
    /// Too many password checks from the client's address are waiting.
    AuthThrottled, Client, "auth_throttled", "429",
        "Indicates password guessing. Add a rate limit, or block the source.";
    /// The TLS handshake with the client failed.
    TlsHandshake, Client, "tls_handshake", "alert",
        "Check `detail` in the access log. Causes include no trusted certificate, an old TLS version and an unknown \
         server name.";
    /// The JWT is valid but lacks a claim or scope that the policy requires.
    TokenInsufficient, Client, "jwt_insufficient", "403",
        "Issue a token with the required claim or scope.";
    /// The JWT is missing, expired or fails verification. `WWW-Authenticate` says which.
    TokenRejected, Client, "jwt_rejected", "401",
        "Sign in again. Check that the issuer and audience match.";
    /// The request has more headers than `http.header_max_count`.
    TooManyHeaders, Client, "too_many_headers", "431",
        "Raise the limit if members accept that many.";
    /// The request target is longer than `http.uri_max_bytes`.
    UriTooLong, Client, "uri_too_long", "414",
        "Send the data in the request body, or raise the limit.";
    /// The request uses an unknown HTTP major version.
    VersionNotSupported, Client, "version_not_supported", "505",
        "Check the client.";

    /// The pool has reached the limit on in-flight requests set by its `circuit_breaker`.
    CircuitOpen, Configuration, "circuit_open", "503",
        "Find out why members are slow, or raise the limit.";
    /// The pool has reached the limit on in-flight requests determined by `adaptive_concurrency`.
    ConcurrencyLimit, Configuration, "concurrency_limit", "503",
        "Add members.";
    /// A rule in `connection_rules` with action `deny` matches the client's address.
    ConnectionDenied, Configuration, "connection_denied", "reset",
        "No action needed if this was intended. Otherwise, add an `allow` rule before it.";
    /// A rule in `connection_rules` with action `drop` matches the client's address.
    ConnectionDropped, Configuration, "connection_dropped", "–",
        "No action needed if this was intended. Otherwise, add an `allow` rule before it.";
    /// The virtual server has reached its `connection_limit`.
    ConnectionLimit, Configuration, "connection_limit", "closed, 503",
        "Raise the limit, or look for clients that hold too many connections.";
    /// The root directory of static files is not allowed on this node, is missing, is not accessible, or lacks its
    /// `spa_fallback` page.
    FileRootUnavailable, Configuration, "file_root_unavailable", "503",
        "Run `ballastctl status`, or see `detail` in the access log. Check `filters.allowed_directories` in `node.toml`.";
    /// The node has no permission to read a static file, or the disk failed.
    FileUnreadable, Configuration, "file_unreadable", "403, 500",
        "Check `detail` in the access log. The user `ballast` must be able to read the file and enter its directories.";
    /// The connection reached `tcp.lifetime_max_ms`.
    LifetimeEnd, Configuration, "lifetime_end", "closed",
        "No action needed. Clients reconnect.";
    /// The member's drain deadline passed, the member was forced offline, or a UDP session was closed because its member is down or deleted.
    MemberOffline, Configuration, "member_offline", "503, closed",
        "No action needed if this was intended.";
    /// The pool has no available member: it is empty, or all members are disabled or down.
    NoMember, Configuration, "no_member", "503",
        "Run `ballastctl status` to see the cause.";
    /// The pool's own TLS settings, such as its client certificate, are unusable.
    PoolTlsUnusable, Configuration, "pool_tls_unusable", "503",
        "Run `ballastctl status` to see the cause.";
    /// The client is not one of the `trusted_sources` that may use the PROXY protocol.
    ProxyProtocolUntrusted, Configuration, "proxy_protocol_untrusted", "closed",
        "Add the proxy in front of Ballast to `trusted_sources`.";
    /// The request looped back to the virtual server that forwarded it, because a member points to that virtual server.
    RequestLoop, Configuration, "request_loop", "508",
        "Check the addresses of the pool's members, and what their host names resolve to.";
    /// The client address has reached the connection limit in `source_limits`.
    SourceConnectionLimit, Configuration, "source_connection_limit", "closed, 503",
        "Raise the limit if many clients share that address.";
    /// The client address is opening connections faster than `source_limits` allows.
    SourceRateLimit, Configuration, "source_rate_limit", "closed, 503",
        "Raise the limit if many clients share that address.";
    /// All members are at their `connection_limit`, and the queue is full.
    QueueFull, Configuration, "queue_full", "503",
        "Add members, or raise `connection_limit` or the queue size.";
    /// The request timed out in the queue before any member had a free slot.
    QueueTimeout, Configuration, "queue_timeout", "503",
        "Add members, or raise `connection_limit`.";
    /// The pool sends WebSocket connections over HTTP/2 only (`http2.websockets`), and the member does not support this
    /// (RFC 8441).
    UpstreamNoExtendedConnect, Configuration, "upstream_no_extended_connect", "502",
        "Set `http2.websockets` to `auto`.";
    /// No TLS passthrough route matches the server name (SNI) that the client sent.
    UnknownServerName, Configuration, "unknown_server_name", "closed",
        "Add a route, or set `unmatched` to `pool`.";
    /// The origin of a CORS preflight request is not allowed.
    CorsDenied, Configuration, "cors_denied", "403",
        "If the origin is yours, add it to `filters.cors.allow_origins`.";
    /// The authentication service is unreachable, timed out, or responded with 404, 405 or 5xx; or too many password
    /// checks are waiting on the node.
    AuthUnavailable, Configuration, "auth_unavailable", "503",
        "Check `detail` in the access log, and the `pool` and `path` of `forward_auth`.";
    /// The host belongs to a site that is disabled.
    SiteDisabled, Client, "site_disabled", "404",
        "If the site should be served, set its `enabled`.";
    /// The site is in maintenance.
    SiteMaintenance, Configuration, "site_maintenance", "503",
        "Remove the site's `maintenance`, or add the client to its `allow_sources`.";
    /// The node could not apply the site's configuration, and has no earlier version to serve.
    SiteFailed, Configuration, "site_failed", "503",
        "Run `ballastctl status` to see the error, and correct the site.";
    /// The routes of a site started over more than 10 times, or with a path longer than 64 KiB.
    RewriteLoop, Configuration, "rewrite_loop", "500",
        "Run `ballastctl explain`, and narrow the `when` of the route that has `rematch`.";
    /// A policy or a protection denies the request, or clients from this address or region.
    PolicyDenied, Configuration, "policy_denied", "403",
        "Run `ballastctl explain` to find the rule.";
    /// A rule with the action `close` matched the request.
    PolicyClosed, Client, "policy_closed", "closed",
        "If the request should be served, change the rule that the access log names.";
    /// The virtual server has no default pool, and no rule or filter handled the request. The status is
    /// `http.no_route_status`.
    NoRoute, Client, "no_route", "404",
        "If the request should be served, add a rule for its host and path, or set `pool`.";
    /// The JWT provider's keys have not been fetched yet.
    TokenKeysMissing, Configuration, "jwt_keys_missing", "503",
        "Run `ballastctl status` to see the cause. Every traffic node must be able to reach the provider's `jwks_url`.";
    /// The virtual server was disabled or deleted while the connection was open.
    VirtualServerDisabled, Configuration, "virtual_server_disabled", "closed",
        "No action needed if this was intended.";

    /// The sidecar of a mesh workload cannot connect to its application, and no other workload took the request.
    ApplicationUnavailable, Member, "application_unavailable", "503",
        "Start the application, or correct the sidecar's `--app`.";
    /// Nothing is listening on the member's port.
    ConnectRefused, Member, "connect_refused", "502",
        "Start the service, or correct the port.";
    /// The member did not accept the connection within `connect_timeout_ms`.
    ConnectTimeout, Member, "connect_timeout", "504",
        "Check for a firewall that drops packets, or an overloaded member.";
    /// Monitors marked the member down, and the pool has `on_member_down: reset`.
    MemberDown, Member, "member_down", "502, reset",
        "Run `ballastctl status` to see why the member is down.";
    /// The network reports that the member is unreachable.
    ConnectFailed, Member, "connect_failed", "502",
        "Check routes, firewalls and addresses.";
    /// The member stopped sending partway through the response.
    ResponseBodyTimeout, Member, "response_body_timeout", "–",
        "Check the member's log. For streaming responses, raise `http.response_idle_timeout_ms`.";
    /// The member did not read the request body, or start its response, within `http.response_timeout_ms`.
    ResponseTimeout, Member, "response_timeout", "504",
        "Check the member's log, or use a policy to give these requests a longer timeout.";
    /// The member's certificate was rejected for a reason that no other `upstream_tls_*` code covers.
    UpstreamTlsCertificate, Member, "upstream_tls_certificate", "502",
        "Check the member's `last_error`.";
    /// The member's certificate has expired or is not yet valid.
    UpstreamTlsExpired, Member, "upstream_tls_expired", "502",
        "Renew the certificate, or correct the clock.";
    /// The TLS handshake with the member failed.
    UpstreamTlsHandshake, Member, "upstream_tls_handshake", "502",
        "Check that the member serves TLS on that port, and compare TLS versions and cipher suites.";
    /// The member's certificate does not match the expected name.
    UpstreamTlsName, Member, "upstream_tls_name", "502",
        "Set the pool's `tls.server_name`.";
    /// The member rejected the TLS connection. It may require a client certificate, or support only obsolete TLS versions or cipher suites.
    UpstreamTlsRefused, Member, "upstream_tls_refused", "502",
        "See the member's `last_error`. Set the pool's `tls.client_certificate`, or enable ECDHE with AES-GCM on the member.";
    /// The member's certificate was issued by a certificate authority (CA) that the pool does not trust.
    UpstreamTlsUnknownCa, Member, "upstream_tls_unknown_ca", "502",
        "Add the CA certificate to the pool's `tls.ca_pem`.";
    /// The member closed the connection before the response was complete.
    UpstreamClosedEarly, Member, "upstream_closed_early", "502",
        "Check the member's log for a crash, a restart or a limit being hit.";
    /// The member's response is not valid HTTP, or its length is ambiguous.
    UpstreamProtocol, Member, "upstream_protocol", "502",
        "Check `detail` in the access log or the member's `last_error` for the rule that was violated.";
    /// The member's status code triggered a retry, but no other member was left to try.
    UpstreamStatus, Member, "upstream_status", "the member's status",
        "Check the member's log.";

    /// A filter could not process the request or the response, or did not finish in time.
    FilterFailed, Node, "filter_failed", "500, 502, 503, 504",
        "Check `filter` and `detail` in the access log.";
    /// Ballast encountered a bug.
    Internal, Node, "internal", "500",
        "Please report it, and include the node's log.";
    /// The node is out of file descriptors, memory, ports or streams.
    Overload, Node, "overload", "503, closed",
        "Run `ballastctl status` to see which. Raise that limit, or add a node.";
    /// The client is banned, by `security.auto_ban` or by an operator.
    Banned, Client, "banned", "403, reset",
        "`ballastctl security bans` shows why, and `ballastctl security unban` lifts the ban.";
    /// The client had not passed the browser challenge.
    Challenged, Client, "challenged", "403",
        "Browsers continue automatically. Exempt API clients and monitors.";
    /// The WAF blocked the request or its response.
    WafBlocked, Client, "waf_blocked", "403, 400, 413",
        "Run `ballastctl waf show` with the block ID, which is in the response and in the access log.";
    /// A script with `on_error: fail_closed` raised an error, exceeded a limit or could not read a body.
    ScriptFailed, Configuration, "script_failed", "500, 413, 415, 502, reset",
        "Run `ballastctl get script NAME`, or see `detail` in the access log.";
    /// A script closed a new connection, or responded with a status of 400 or above.
    ScriptRejected, Configuration, "script_rejected", "the script's, reset",
        "No action needed if this was intended. `ballastctl explain` shows what the script does.";
    /// The node is overloaded and is shedding load in favor of virtual servers with a higher `priority`.
    Shed, Node, "shed", "503, closed",
        "Add a node.";
    /// The node is shutting down, or the floating address has moved to another node.
    Shutdown, Node, "shutdown", "503, closed",
        "No action needed. Clients reconnect to another node.";
}

impl FailureReason {
    /// How many reasons there are.
    pub const COUNT: usize = Self::ALL.len();

    /// Whether it counts as a failure of the member.
    pub fn is_members_fault(self) -> bool {
        self.side() == Side::Member
    }

    /// Why the member at `to` can't be reached, by the error of `connect`.
    pub fn of_connect(error: &io::Error, to: SocketAddr) -> Self {
        if is_shortage(error, to) {
            return Self::Overload;
        }
        match error.kind() {
            io::ErrorKind::ConnectionRefused => Self::ConnectRefused,
            io::ErrorKind::TimedOut => Self::ConnectTimeout,
            _ => Self::ConnectFailed,
        }
    }

    /// Its position in [`Self::ALL`].
    pub fn index(self) -> usize {
        self as usize
    }
}

/// Whether `to` can't be connected to for want of something that this node is short of: descriptors, memory,
/// local ports.
pub fn is_shortage(error: &io::Error, to: SocketAddr) -> bool {
    // EMFILE, ENFILE and ENOBUFS have no `ErrorKind` of their own.
    const OUT_OF_DESCRIPTORS_OR_BUFFERS: [i32; 3] = [24, 23, 105];
    match error.kind() {
        // What bind(2) says where no local port is left.
        io::ErrorKind::AddrInUse | io::ErrorKind::OutOfMemory => true,
        // What connect(2) says there, and also where the node has no address from which it could be reached.
        io::ErrorKind::AddrNotAvailable => has_source_for(to),
        _ => error.raw_os_error().is_some_and(|code| OUT_OF_DESCRIPTORS_OR_BUFFERS.contains(&code)),
    }
}

/// Whether the node has an address from which `to` could be reached. Connecting a datagram socket asks the
/// kernel that, and sends nothing.
fn has_source_for(to: SocketAddr) -> bool {
    let any: IpAddr = match to {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    // Without a port for that either, it can't be known.
    UdpSocket::bind((any, 0)).is_ok_and(|socket| socket.connect(to).is_ok())
}

impl fmt::Display for FailureReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}

#[cfg(test)]
mod tests;
