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
    /// The path has an escaped slash, backslash or zero, a `%` that begins no escape, a backslash or a segment `..`,
    /// and a rule of the virtual server looks at paths. Members might read such a path differently and so get around
    /// the rule.
    AmbiguousPath, Client, "ambiguous_path", "400",
        "Have the client send plain paths. If members need such paths, set `http.allow_ambiguous_paths`.";
    /// The request is not valid HTTP, or uses a transfer coding that is not supported.
    BadRequest, Client, "bad_request", "400, 417, 501",
        "`detail` in the access log names the broken rule.";
    /// It is ambiguous where the request's body ends: lengths that differ, a length together with chunks, or broken
    /// chunks. Request smuggling works like this.
    BadRequestFraming, Client, "bad_request_framing", "400",
        "`detail` in the access log says what is wrong. Look at the sender, or at a proxy in front.";
    /// The client fell silent in the middle of the request's body.
    BodyTimeout, Client, "body_timeout", "408",
        "A slow network, or an attack. The limit is `http.body_idle_timeout_ms`.";
    /// The client sent the request's body more slowly than `http.body_min_bytes_per_s`.
    BodyTooSlow, Client, "body_too_slow", "408",
        "An attack, or an upload that is produced as it is sent: lower the rate for those.";
    /// The request's body is larger than `http.body_max_bytes`.
    BodyTooLarge, Client, "body_too_large", "413",
        "Raise the limit if such bodies are wanted.";
    /// The rules for client certificates became stricter while the connection was open.
    ClientCertificate, Client, "client_certificate", "421",
        "Nothing: clients connect again by themselves.";
    /// The client closed its side of the connection, and `http.client_half_close` ends such requests.
    ClientAbort, Client, "client_abort", "–",
        "Nothing. Set it to `continue` if such clients still want their answer.";
    /// The client closed the connection before it had its answer.
    ClientClosed, Client, "client_closed", "–",
        "Often impatience: look at the times in the access log.";
    /// The client read its answer more slowly than `http.response_min_bytes_per_s`.
    ClientTooSlow, Client, "client_too_slow", "–",
        "An attack, or a very slow network.";
    /// The client stopped reading its answer.
    ClientWriteTimeout, Client, "client_write_timeout", "–",
        "A slow network, or an attack. The limit is `http.body_idle_timeout_ms`.";
    /// A client of a TLS passthrough did not begin with a ClientHello, or not in time.
    ClientHello, Client, "client_hello", "closed",
        "Look for clients that speak no TLS, such as somebody's health checks.";
    /// The time that the client itself allowed (`grpc-timeout`) is over.
    DeadlineExceeded, Client, "deadline_exceeded", "504",
        "Look at why the member takes so long, or have the client allow more.";
    /// The request's header was not complete within `http.header_timeout_ms`.
    HeaderTimeout, Client, "header_timeout", "408",
        "A slow network, or an attack (slowloris).";
    /// The request's header is larger than `http.header_max_bytes`.
    HeaderTooLarge, Client, "header_too_large", "431",
        "Often cookies. Raise the limit if members accept such headers.";
    /// An HTTP/2 client sent more CONTINUATION frames than any header needs.
    Http2ContinuationFlood, Client, "http2_continuation_flood", "closed",
        "An attack: block the source.";
    /// An HTTP/2 client sent more SETTINGS, PING, PRIORITY or WINDOW_UPDATE frames than `http.http2_limits` allows.
    Http2ControlFlood, Client, "http2_control_flood", "closed",
        "An attack, or a client that pings too often.";
    /// An HTTP/2 client kept sending DATA frames without data.
    Http2EmptyData, Client, "http2_empty_data", "closed",
        "An attack: block the source.";
    /// An HTTP/2 client sent a small header block that unpacks to a huge one.
    Http2HeaderBomb, Client, "http2_header_bomb", "closed",
        "An attack: block the source.";
    /// An HTTP/2 client broke the rules of the protocol.
    Http2Protocol, Client, "http2_protocol", "closed",
        "Look at the client.";
    /// An HTTP/2 client cancelled more requests than it may (rapid reset, CVE-2023-44487).
    Http2ResetFlood, Client, "http2_reset_flood", "closed",
        "An attack, or a very impatient client.";
    /// The HTTP/2 connection has as many requests in flight as it may.
    Http2StreamLimit, Client, "http2_stream_limit", "reset",
        "Nothing: the client tries again by itself. Or raise `stream_max_count`.";
    /// An HTTP/2 client does not read what is ready for it.
    Http2WindowStall, Client, "http2_window_stall", "closed",
        "A slow network, or an attack.";
    /// No byte went either way for `tcp.idle_timeout_ms`, on a WebSocket for `http.tunnel_idle_timeout_ms`, or in a
    /// gRPC call for `http.response_idle_timeout_ms`.
    IdleTimeout, Client, "idle_timeout", "closed",
        "Have the client send pings, or raise the limit.";
    /// The method is not supported (`CONNECT`).
    MethodNotAllowed, Client, "method_not_allowed", "501",
        "Ballast is no forward proxy.";
    /// The request is for a host whose TLS settings (`tls.by_name`) differ from those that the connection began with.
    MisdirectedHost, Client, "misdirected_host", "421",
        "Browsers ask again over a new connection. Other clients must ask for the same name by TLS (SNI) as in `Host`.";
    /// A trusted source sent no valid PROXY protocol header, or not in time.
    ProxyProtocol, Client, "proxy_protocol", "closed",
        "Turn the PROXY protocol on at the proxy in front.";
    /// The client asks more often than a policy allows. `Retry-After` says when it may ask again.
    RateLimited, Client, "rate_limited", "429",
        "Slow the client down, or raise the limit.";
    /// The TLS handshake with the client failed.
    TlsHandshake, Client, "tls_handshake", "alert",
        "`detail` in the access log says why, such as no trusted certificate, an old version or an unknown name.";
    /// The token is valid but lacks a claim or a scope that the policy demands.
    TokenInsufficient, Client, "jwt_insufficient", "403",
        "Issue a token that has it.";
    /// The token is missing, expired or not genuine. `WWW-Authenticate` says which.
    TokenRejected, Client, "jwt_rejected", "401",
        "Sign in again. Compare the issuer and the audience.";
    /// The request has more header fields than `http.header_max_count`.
    TooManyHeaders, Client, "too_many_headers", "431",
        "Raise the limit if members accept so many.";
    /// The request's target is longer than `http.uri_max_bytes`.
    UriTooLong, Client, "uri_too_long", "414",
        "Send the data in a body, or raise the limit.";
    /// The request uses an unknown major version of HTTP.
    VersionNotSupported, Client, "version_not_supported", "505",
        "Look at the client.";

    /// The pool has as many requests in flight as its `circuit_breaker` allows.
    CircuitOpen, Configuration, "circuit_open", "503",
        "Find out why members take so long, or raise the limit.";
    /// The pool has as many requests in flight as `adaptive_concurrency` found it can handle.
    ConcurrencyLimit, Configuration, "concurrency_limit", "503",
        "Add members.";
    /// The virtual server has as many connections as its `connection_limit` allows.
    ConnectionLimit, Configuration, "connection_limit", "closed, 503",
        "Raise the limit, or look for clients that keep too many.";
    /// The connection reached `tcp.lifetime_max_ms`.
    LifetimeEnd, Configuration, "lifetime_end", "closed",
        "Nothing: clients connect again.";
    /// The member's drain deadline passed, it was forced offline, or a UDP session left a member that is down or
    /// deleted.
    MemberOffline, Configuration, "member_offline", "503, closed",
        "Nothing, if that was intended.";
    /// The pool has no member that can serve: it is empty, or all members are disabled or down.
    NoMember, Configuration, "no_member", "503",
        "`ballastctl status` says why.";
    /// The pool's own TLS settings can't be used, such as its client certificate.
    PoolTlsUnusable, Configuration, "pool_tls_unusable", "503",
        "`ballastctl status` says why.";
    /// The client is not among the `trusted_sources` that may use the PROXY protocol.
    ProxyProtocolUntrusted, Configuration, "proxy_protocol_untrusted", "closed",
        "Add the proxy in front to `trusted_sources`.";
    /// The request came back to the virtual server that had forwarded it: a member leads to the virtual server
    /// itself.
    RequestLoop, Configuration, "request_loop", "508",
        "Look at the addresses of the pool's members, and at what their names resolve to.";
    /// The client's address has as many connections as `source_limits` allows.
    SourceConnectionLimit, Configuration, "source_connection_limit", "closed, 503",
        "Raise the limit if many clients share that address.";
    /// The client's address opens connections faster than `source_limits` allows.
    SourceRateLimit, Configuration, "source_rate_limit", "closed, 503",
        "Raise the limit if many clients share that address.";
    /// All members are at their `connection_limit`, and the queue is full.
    QueueFull, Configuration, "queue_full", "503",
        "Add members, or raise `connection_limit` or the queue.";
    /// No member had a free slot for as long as a request may wait.
    QueueTimeout, Configuration, "queue_timeout", "503",
        "Add members, or raise `connection_limit`.";
    /// The pool sends WebSockets over HTTP/2 only (`http2.websockets`), and the member does not support that (RFC
    /// 8441).
    UpstreamNoExtendedConnect, Configuration, "upstream_no_extended_connect", "502",
        "Set `http2.websockets` to `auto`.";
    /// No route of the TLS passthrough fits the name that the client asks for.
    UnknownServerName, Configuration, "unknown_server_name", "closed",
        "Add a route, or set `unmatched` to `pool`.";
    /// A policy denies clients of that region.
    PolicyDenied, Configuration, "policy_denied", "403",
        "`ballastctl explain` names the rule.";
    /// The keys of the JWT provider could not be fetched yet.
    TokenKeysMissing, Configuration, "jwt_keys_missing", "503",
        "`ballastctl status` says why. Each traffic node must reach the provider's `jwks_url`.";
    /// The virtual server was disabled or deleted while the connection was open.
    VirtualServerDisabled, Configuration, "virtual_server_disabled", "closed",
        "Nothing, if that was intended.";

    /// Nothing listens at the member's port.
    ConnectRefused, Member, "connect_refused", "502",
        "Start the service, or correct the port.";
    /// The member did not accept the connection within `connect_timeout_ms`.
    ConnectTimeout, Member, "connect_timeout", "504",
        "A firewall that drops packets, or a member that is overloaded.";
    /// Monitors marked the member down, and the pool has `on_member_down: reset`.
    MemberDown, Member, "member_down", "502, reset",
        "`ballastctl status` says why the member is down.";
    /// The network reports that the member can't be reached.
    ConnectFailed, Member, "connect_failed", "502",
        "Look at routes, firewalls and addresses.";
    /// The member fell silent in the middle of its answer.
    ResponseBodyTimeout, Member, "response_body_timeout", "–",
        "Look at the member's log. For streams, raise `http.response_idle_timeout_ms`.";
    /// The member did not begin to answer within `http.response_timeout_ms`.
    ResponseTimeout, Member, "response_timeout", "504",
        "Look at the member's log, or allow such requests more time by a policy.";
    /// The member's certificate can't be used, for another reason than those below.
    UpstreamTlsCertificate, Member, "upstream_tls_certificate", "502",
        "`last_error` of the member says why.";
    /// The member's certificate has expired or is not valid yet.
    UpstreamTlsExpired, Member, "upstream_tls_expired", "502",
        "Renew the certificate, or correct the clock.";
    /// The TLS handshake with the member failed.
    UpstreamTlsHandshake, Member, "upstream_tls_handshake", "502",
        "Does the member speak TLS at that port? Compare versions and cipher suites.";
    /// The member's certificate is for other names.
    UpstreamTlsName, Member, "upstream_tls_name", "502",
        "Set the pool's `tls.server_name`.";
    /// The member refused the TLS connection, often because it wants a client certificate.
    UpstreamTlsRefused, Member, "upstream_tls_refused", "502",
        "Set the pool's `tls.client_certificate`.";
    /// The member's certificate is from an authority that the pool does not trust.
    UpstreamTlsUnknownCa, Member, "upstream_tls_unknown_ca", "502",
        "Add the authority to the pool's `tls.ca_pem`.";
    /// The member closed the connection before its answer was complete.
    UpstreamClosedEarly, Member, "upstream_closed_early", "502",
        "Look at the member's log for a crash, a restart or a limit.";
    /// The member's answer is not valid HTTP, or it is ambiguous where it ends.
    UpstreamProtocol, Member, "upstream_protocol", "502",
        "`detail` in the access log and `last_error` of the member name the broken rule.";
    /// The member's status made Ballast try again, and no other member was left.
    UpstreamStatus, Member, "upstream_status", "the member's",
        "Look at the member's log.";

    /// A bug in Ballast.
    Internal, Node, "internal", "500",
        "Please report it, with the node's log.";
    /// The node is out of descriptors, memory, ports or streams.
    Overload, Node, "overload", "503, closed",
        "`ballastctl status` says of what. Raise it, or add a node.";
    /// The node runs short of resources, and virtual servers of higher `priority` come first.
    Shed, Node, "shed", "503, closed",
        "Add a node.";
    /// The node is stopping, or the floating address has left it.
    Shutdown, Node, "shutdown", "503, closed",
        "Nothing: clients connect again, to another node.";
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

    pub(crate) fn index(self) -> usize {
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
