#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages virtual servers."""

from __future__ import annotations

DOCUMENTATION = r"""
module: virtual_server
short_description: Manage virtual servers
description:
  - >-
    A frontend: the addresses and ports that clients connect to, and where their traffic is sent.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  accept_proxy_protocol:
    description:
      - >-
        Accepts the PROXY protocol from trusted load balancers in front of Ballast. Not available for C(udp) or in the
        kernel modes. If omitted, the PROXY protocol is not accepted.
      - >-
        Accepts the PROXY protocol (version 1 or 2) from a load balancer in front of Ballast. The address in the
        header becomes the client address everywhere: in logs, C(X-Forwarded-For), hashing, policies and per-source
        limits.
    type: dict
    suboptions:
      other_sources:
        description:
          - How to handle connections from other addresses.
          - The default is C(refuse).
        type: str
        choices:
          - direct
          - refuse
      timeout_ms:
        description:
          - Timeout for receiving the complete header, in milliseconds (100 ms to 1 day).
          - The default is C(3000).
        type: int
      trusted_sources:
        description:
          - >-
            Networks trusted to send a PROXY protocol header (1 to 256). Connections from these networks must start
            with one.
          - Required unless it is already set.
        type: list
        elements: str
  addresses:
    description:
      - >-
        IP addresses to listen on (1 to 64). Use C(0.0.0.0) or C(::) for all addresses of the node, except in the
        kernel modes.
      - Required unless it is already set.
    type: list
    elements: str
  certificates:
    description:
      - >-
        Names of the certificates to serve, required for C(https) and C(tls) (1 to 10,000). The certificate is
        selected by server name (SNI, RFC 6066 §3); the first is used if the client sends no name or an unknown one.
    type: list
    elements: str
  connection_limit:
    description:
      - >-
        Maximum number of concurrent client connections per node (1 to 10,000,000). Further connections are refused.
        If omitted, the virtual server has no limit of its own.
    type: int
  enabled:
    description:
      - >-
        Whether the virtual server accepts traffic. Disabling it closes its listeners, and closes each connection
        after its current request.
      - The default is C(true).
    type: bool
  http:
    description:
      - HTTP settings, for the C(http) and C(https) protocols.
      - HTTP settings of a virtual server.
    type: dict
    suboptions:
      access_log:
        description:
          - Which requests and headers are written to the node's access log.
          - >-
            Access log settings. A plain C(true) or C(false) is shorthand for setting C(enabled) and leaving the other
            fields at their defaults.
        type: dict
        suboptions:
          enabled:
            description:
              - Whether requests are written to the node's access log.
              - The default is C(true).
            type: bool
          failures_only:
            description:
              - Whether to log only failed requests.
              - The default is C(false).
            type: bool
          request_headers:
            description:
              - >-
                Names of the request headers to log (up to 16). Other headers, including C(authorization) and
                C(cookie), are not logged unless listed here. Values are truncated to 1,024 bytes, and only the first
                value of a repeated header is logged.
            type: list
            elements: str
          response_headers:
            description:
              - >-
                Names of the response headers to log, as sent by the member (up to 16). Values are handled as for
                C(request_headers).
            type: list
            elements: str
          sample_percent:
            description:
              - >-
                Percentage of successful requests to log (0 to 100; fractions such as 0.1 are allowed). Failed
                requests, which have a failure reason or a status of 500 or higher, are always logged.
              - The default is C(100.0).
            type: float
      allow_ambiguous_paths:
        description:
          - >-
            Whether to accept ambiguous paths, which members may interpret differently and which can bypass path
            rules. A path is ambiguous if it contains an encoded slash or backslash (C(%2F), C(%5C)), an encoded NUL,
            a C(%) without two hexadecimal digits, a backslash, or a C(..) segment in any encoding. If false, such
            requests get 400. A virtual server with no rules that match or rewrite paths always accepts them.
          - The default is C(false).
        type: bool
      body_idle_timeout_ms:
        description:
          - >-
            Idle timeout while receiving a request body, in milliseconds (100 ms to 1 day). It also applies to a
            client that stops reading a response, and to a member that is sending a response of known length.
          - The default is C(30000).
        type: int
      body_max_bytes:
        description:
          - Maximum size of a request body, in bytes. If omitted, there is no limit.
        type: int
      body_min_bytes_per_s:
        description:
          - >-
            Minimum rate at which a client must send a request body, in bytes per second (0 to 1,000,000). Set to 0 to
            disable. Only time spent waiting for the client counts, and the streams of an HTTP/2 connection share the
            rate. It does not apply to gRPC calls to pools with C(protocol) C(http2).
          - The default is C(240).
        type: int
      buffering:
        description:
          - Request and response buffering, which keeps slow clients from tying up members.
          - >-
            Request and response buffering, which is off unless configured. Messages are streamed unbuffered once a
            connection reaches its limit, or once all connections of a worker thread together reach
            C(data_plane.buffering_max_bytes) in C(node.toml).
        type: dict
        suboptions:
          connection_max_bytes:
            description:
              - >-
                Maximum total buffer size for one connection, in bytes (1,024 to 268,435,456). Must be at least
                C(request_max_bytes) and C(response_max_bytes). It matters for HTTP/2, where many requests share a
                connection.
              - The default is C(4194304).
            type: int
          request_max_bytes:
            description:
              - >-
                Maximum request body size to buffer before selecting a member, in bytes (1,024 to 67,108,864).
                Buffering keeps slow uploads from tying up a member and lets the pool's C(retry) resend the request. A
                larger body is streamed once it exceeds this size, or from the start if its length is known; to reject
                large bodies, use C(body_max_bytes). Upgrades and gRPC calls to pools with C(protocol) C(http2) are
                never buffered. If omitted, request bodies are streamed.
            type: int
          response_max_bytes:
            description:
              - >-
                Maximum amount of a response to buffer for a slow client, in bytes (1,024 to 67,108,864). The buffer
                grows in steps of 20 KiB. It frees the member as soon as it has sent its response, and does not delay
                clients that keep up. If omitted, the member waits for the client.
            type: int
      client_half_close:
        description:
          - What happens to an HTTP/1.1 request in progress when the client half-closes the connection.
          - The default is C(abort_queued).
        type: str
        choices:
          - continue
          - abort_queued
          - abort
      error_pages:
        description:
          - >-
            Custom error pages for requests that fail before a member responds (up to 16). If no page matches the
            status, the response is one line of text with the reason.
        type: list
        elements: dict
        suboptions:
          body:
            description:
              - Content of the page (1 byte to 64 KiB).
            type: str
            required: true
          content_type:
            description:
              - Media type of the page, sent as C(Content-Type).
              - The default is C(text/html; charset=utf-8).
            type: str
          statuses:
            description:
              - >-
                Status codes that use this page (400 to 599). If empty, the page is used for every status that has no
                page of its own.
            type: list
            elements: int
      escape_non_ascii:
        description:
          - >-
            Whether to accept and percent-encode raw non-ASCII bytes (0x80 and above) in the request URI. For
            C(/?q=müller), members and policies then see C(%C3%BC) in place of the C(ü). If false, such requests get
            400.
          - The default is C(false).
        type: bool
      force_https:
        description:
          - Redirects all requests to HTTPS, for the C(http) protocol only. If omitted, requests are served normally.
          - A redirect of every HTTP request to the same URL over HTTPS. Requests do not reach policies or members.
        type: dict
        suboptions:
          port:
            description:
              - HTTPS port to redirect to (1 to 65535).
              - The default is C(443).
            type: int
          status:
            description:
              - >-
                Redirect status code: 301, 302, 307 or 308. Codes 307 and 308 preserve the method and body (RFC 9110
                §15.4); clients may cache 301 and 308.
              - The default is C(308).
            type: int
      forwarded_for:
        description:
          - How the client's IP address is passed to members in C(X-Forwarded-For).
          - The default is C(append).
        type: str
        choices:
          - append
          - replace
          - "off"
      header_max_bytes:
        description:
          - Maximum total size of the request headers, in bytes (1,024 to 1,048,576).
          - The default is C(65536).
        type: int
      header_max_count:
        description:
          - Maximum number of request headers (8 to 1,024).
          - The default is C(128).
        type: int
      header_timeout_ms:
        description:
          - >-
            Timeout for receiving the request headers, in milliseconds (100 ms to 1 day). It starts at the first byte
            of the request.
          - The default is C(10000).
        type: int
      hsts:
        description:
          - >-
            HTTP Strict Transport Security (HSTS), for the C(https) protocol only. If omitted, a
            C(Strict-Transport-Security) header from the member is passed through.
          - >-
            HTTP Strict Transport Security (HSTS, RFC 6797): adds C(Strict-Transport-Security) to every response. It
            replaces the member's header, unless a policy overrides it for the request.
        type: dict
        suboptions:
          include_subdomains:
            description:
              - Whether the policy also applies to subdomains.
              - The default is C(false).
            type: bool
          max_age_s:
            description:
              - >-
                How long clients must use only HTTPS, in seconds (0 to 315,360,000, or 10 years). Set to 0 to make
                clients forget the policy.
              - Required unless it is already set.
            type: int
          preload:
            description:
              - >-
                Whether browsers may add the host to their HSTS preload lists. Requires C(include_subdomains) and a
                C(max_age_s) of at least one year (31,536,000). Removal from the lists takes months.
              - The default is C(false).
            type: bool
      http2:
        description:
          - >-
            Whether clients can use HTTP/2. With C(https) it is negotiated with ALPN; with C(http) it requires prior
            knowledge (h2c, RFC 9113 §3.3).
          - The default is C(true).
        type: bool
      http2_limits:
        description:
          - Limits for each HTTP/2 client connection.
          - >-
            Limits for each HTTP/2 client connection. A client that exceeds a limit gets C(REFUSED_STREAM), or
            C(GOAWAY) with C(ENHANCE_YOUR_CALM), and the violation is counted.
        type: dict
        suboptions:
          control_frame_max_count:
            description:
              - >-
                Maximum number of control frames in 10 seconds (10 to 1,000,000). This counts C(SETTINGS), C(PING),
                C(PRIORITY) and unknown frames.
              - The default is C(500).
            type: int
          request_max_count:
            description:
              - >-
                Maximum number of requests per connection (1 to 1,000,000,000). The client then gets C(GOAWAY) and
                must open a new connection; requests in flight complete.
              - The default is C(100000).
            type: int
          reset_max_count:
            description:
              - Maximum number of stream resets (C(RST_STREAM)) in 10 seconds (10 to 1,000,000).
              - The default is C(500).
            type: int
          stream_max_count:
            description:
              - >-
                Maximum number of concurrent streams (1 to 1,000). It is advertised as
                C(SETTINGS_MAX_CONCURRENT_STREAMS).
              - The default is C(128).
            type: int
      keep_alive_timeout_ms:
        description:
          - Idle timeout between requests on a client connection, in milliseconds (100 ms to 1 day).
          - The default is C(60000).
        type: int
      min_rate_grace_ms:
        description:
          - >-
            Grace period for clients below the minimum rates, in milliseconds (1,000 to 600,000). Waiting for the
            client uses it up, and transferred bytes replenish it. The effective value is at least
            C(body_idle_timeout_ms) plus 1 second.
          - The default is C(30000).
        type: int
      request_id:
        description:
          - Request ID (C(X-Request-ID)) settings.
          - >-
            Settings for the request ID (C(X-Request-ID)). The ID appears in the access log and in error responses
            generated by Ballast.
        type: dict
        suboptions:
          accept_from_client:
            description:
              - >-
                Whether to keep an ID supplied by the client. It must consist of 1 to 128 letters, digits and
                C(-._~+/=:@). An invalid or repeated ID is replaced with a generated one (UUID version 7).
              - The default is C(true).
            type: bool
          enabled:
            description:
              - >-
                Whether each request gets an ID that is sent to the member. If false, an incoming C(X-Request-ID) is
                passed through like any other header.
              - The default is C(true).
            type: bool
          to_client:
            description:
              - Whether to return the ID to the client in every response.
              - The default is C(false).
            type: bool
      response_idle_timeout_ms:
        description:
          - >-
            Idle timeout while receiving a member's response, in milliseconds (100 ms to 1 day). If omitted, it is
            C(body_idle_timeout_ms), with two exceptions: streaming responses of unknown length get 1 hour if that is
            longer, and gRPC calls can be idle for as long as both connections stay open.
        type: int
      response_min_bytes_per_s:
        description:
          - >-
            Minimum rate at which a client must read a response, in bytes per second (0 to 1,000,000). Set to 0 to
            disable. Only time spent waiting for the client counts, not time waiting for the member, and the streams
            of an HTTP/2 connection share the rate. It does not apply to upgraded connections.
          - The default is C(240).
        type: int
      response_timeout_ms:
        description:
          - Timeout for the first byte of a member's response, in milliseconds (100 ms to 1 day).
          - The default is C(60000).
        type: int
      tracing:
        description:
          - Distributed tracing with W3C Trace Context.
          - >-
            Distributed tracing with W3C Trace Context (C(traceparent) and C(tracestate)). The destination for spans
            is set in each node's C(node.toml); without one, the context is still propagated.
        type: dict
        suboptions:
          accept_from_client:
            description:
              - >-
                Whether to trust the client's C(traceparent). If false, the incoming context is discarded and every
                request starts a new trace.
              - The default is C(true).
            type: bool
          enabled:
            description:
              - >-
                Whether the virtual server participates in traces. If false, C(traceparent) and C(tracestate) are
                passed through like any other header.
              - The default is C(false).
            type: bool
          sample_percent:
            description:
              - >-
                Percentage of requests without a valid C(traceparent) that start a sampled trace (0 to 100). Requests
                that have one follow its sampling decision.
              - The default is C(1.0).
            type: float
      trusted_proxies:
        description:
          - >-
            Networks of trusted proxies in front of Ballast (up to 256). Their C(X-Forwarded-For),
            C(X-Forwarded-Proto) and C(X-Forwarded-Port) headers are honored. The last address that is not a trusted
            proxy becomes the client address in logs, policies, rate limits, hashing and persistence.
        type: list
        elements: str
      tunnel_idle_timeout_ms:
        description:
          - >-
            Idle timeout for upgraded (WebSocket) connections, in milliseconds (100 ms to 1 day). Traffic in either
            direction resets it.
          - The default is C(3600000).
        type: int
      upgrades:
        description:
          - >-
            Protocols that clients can upgrade to if the member agrees (up to 8). They are matched against the
            C(Upgrade) header (RFC 9110 §7.8). Over HTTP/2, only C(websocket) is supported (RFC 8441).
          - The default is C(websocket).
        type: list
        elements: str
      uri_max_bytes:
        description:
          - Maximum length of the request URI, in bytes (64 to C(header_max_bytes)).
          - The default is C(16384).
        type: int
      via:
        description:
          - >-
            Whether to add a C(Via) header to requests (RFC 9110 §7.6.3). Some servers, such as nginx without
            C(gzip_proxied), do not compress responses to such requests. If false, C(CDN-Loop) (RFC 8586) is added
            instead to detect forwarding loops.
          - The default is C(true).
        type: bool
  mode:
    description:
      - >-
        Forwarding mode: full proxy, or one of the kernel modes (NAT, direct server return or tunnel).
      - The default is C(proxy).
    type: str
    choices:
      - proxy
      - nat
      - dr
      - tunnel
  packets:
    description:
      - Settings for the kernel modes C(nat), C(dr) and C(tunnel). If omitted, the default settings apply.
      - Settings for the kernel modes C(nat), C(dr) and C(tunnel).
    type: dict
    suboptions:
      allow_regions:
        description:
          - >-
            Allow list: regions whose clients are the only ones accepted (up to 64). If empty, all clients outside
            C(deny_regions) are accepted.
        type: list
        elements: str
      deny_regions:
        description:
          - >-
            Deny list: regions whose clients are blocked (up to 64).
        type: list
        elements: str
      gue_port:
        description:
          - UDP port on which members decapsulate packets if C(tunnel) is C(gue) (1 to 65535).
          - The default is C(6080).
        type: int
      half_open_max_count:
        description:
          - >-
            Number of half-open connections per node above which C(auto) turns SYN cookies on (16 to 1,000,000). They
            are turned off again 30 seconds after the flood subsides.
          - The default is C(4096).
        type: int
      packet_burst_count:
        description:
          - >-
            Number of packets allowed in a burst from one source (1 to 100,000,000). Requires C(packet_rate_per_s),
            and equals it if omitted.
        type: int
      packet_rate_per_s:
        description:
          - >-
            Maximum sustained packet rate per source, in packets per second (1 to 100,000,000). Excess packets are
            dropped. Sources are grouped by the prefix lengths in C(source_limits). If omitted, there is no limit.
        type: int
      region_pools:
        description:
          - Pools for clients in specific regions (up to 64). If networks overlap, the longest prefix wins.
        type: list
        elements: dict
        suboptions:
          pool:
            description:
              - Name of the pool that serves these clients instead of the virtual server's pool.
            type: str
            required: true
          region:
            description:
              - Name of the region.
            type: str
            required: true
      source_addresses:
        description:
          - >-
            Source NAT (SNAT) addresses that members see instead of the client's address, for mode C(nat) (up to 64).
            Put them in the virtual server's traffic group so that responses return to the node that has the
            connection. If empty, members see the client's address and must use an address of that traffic group as
            their gateway.
        type: list
        elements: str
      syn_cookies:
        description:
          - >-
            When to use SYN cookies, for protocol C(tcp). They protect members from SYN floods with spoofed addresses:
            a new client must respond before its connection is forwarded.
          - The default is C(auto).
        type: str
        choices:
          - auto
          - always
          - never
      tunnel:
        description:
          - Encapsulation used to send packets to members, for mode C(tunnel).
          - The default is C(ip).
        type: str
        choices:
          - ip
          - gue
  persistence:
    description:
      - Session persistence (sticky sessions), which sends a returning client to the same member.
      - >-
        Session persistence (sticky sessions): how a returning client is sent to the same member. The C(source),
        C(header) and C(application_cookie) types store clients in the pool's C(persistence_table). Traffic nodes
        share the table, so it survives a failover. If a client's member stops accepting requests, the client is
        assigned to another member and stays there.
    type: dict
    suboptions:
      type:
        description:
          - >-
            C(none): No persistence.
          - >-
            C(cookie): Uses a cookie set by Ballast. The cookie holds a keyed identifier of the member, reveals
            neither its address nor its index, and is valid on every node of the cluster.
          - >-
            C(source): Uses the client's IP address. This is the only type available for C(tcp), C(tls),
            C(tls_passthrough) and C(udp).
          - >-
            C(header): Uses the value of a request header. Requests without the header are load balanced normally.
          - >-
            C(application_cookie): Uses the application's own session cookie. A client sticks to the member that set
            the cookie; an unknown cookie value is bound to the member that serves the request.
        type: str
        choices:
          - none
          - cookie
          - source
          - header
          - application_cookie
      name:
        description:
          - For C(cookie). Name of the cookie (an RFC 9110 token of 1 to 64 characters). Defaults to C(BALLAST).
          - For C(header). Name of the header (an RFC 9110 token of 1 to 64 characters).
          - >-
            For C(application_cookie). Name of the cookie, such as C(JSESSIONID) (an RFC 9110 token of 1 to 64
            characters).
        type: str
      ttl_s:
        description:
          - >-
            For C(cookie). Cookie lifetime (C(Max-Age)), in seconds (up to 400 days). If 0 or omitted, it is a session
            cookie.
        type: int
      idle_timeout_s:
        description:
          - >-
            For C(source). How long a client is remembered after its last request, in seconds (1 second to 30 days).
            Defaults to 1,800.
          - >-
            For C(header). How long a client is remembered after its last request, in seconds (1 second to 30 days).
            Defaults to 1,800.
          - >-
            For C(application_cookie). How long a client is remembered after its last request, in seconds (1 second to
            30 days). Defaults to 1,800.
        type: int
      ipv4_prefix_bits:
        description:
          - For C(source). Prefix length that groups IPv4 clients onto the same member (1 to 32). Defaults to 32.
        type: int
      ipv6_prefix_bits:
        description:
          - >-
            For C(source). Prefix length that groups IPv6 clients onto the same member (1 to 128). Defaults to 64, the
            usual allocation for one client.
        type: int
  policies:
    description:
      - >-
        Names of the policies to apply, in order, for C(http) and C(https) (up to 16). Their rules are evaluated as
        one list, and the first matching rule with a final action decides.
    type: list
    elements: str
  pool:
    description:
      - Name of the pool that receives traffic unless a policy routes it elsewhere.
      - Required unless it is already set.
    type: str
  port_ranges:
    description:
      - >-
        Additional port ranges to listen on, such as C(8000-8010) (up to 16). Together they can cover up to 20,000
        ports, or all ports in the kernel modes.
    type: list
    elements: str
  ports:
    description:
      - Ports to listen on at each address (up to 64). Can be omitted if C(port_ranges) is set.
    type: list
    elements: int
  priority:
    description:
      - Load shedding priority when the node is overloaded.
      - The default is C(normal).
    type: str
    choices:
      - low
      - normal
      - high
  protocol:
    description:
      - Protocol that clients use.
      - Required unless it is already set.
    type: str
    choices:
      - http
      - https
      - tcp
      - tls
      - tls_passthrough
      - udp
  queue_priority:
    description:
      - >-
        Priority of requests and TCP connections that are queued for a member (-100 to 100). They are queued when all
        members are at their C(connection_limit). Higher values are served first, across all virtual servers that
        share the pool; equal values are served in arrival order. UDP datagrams are never queued.
      - The default is C(0).
    type: int
  source_limits:
    description:
      - Connection limits per client IP address or subnet.
      - >-
        Per-source connection limits, enforced separately on each node. A source is an IP address or a subnet. A node
        tracks up to 262,144 sources across all virtual servers; connections from further sources are accepted and
        counted in C(ballast_untracked_sources_total).
    type: dict
    suboptions:
      connection_burst_count:
        description:
          - >-
            Number of new connections allowed in a burst (1 to 1,000,000). Requires C(connection_rate_per_s), and
            equals it if omitted.
        type: int
      connection_max_count:
        description:
          - >-
            Maximum number of concurrent connections or UDP sessions per source (1 to 1,000,000). Not available in the
            kernel modes. If omitted, there is no limit.
        type: int
      connection_rate_per_s:
        description:
          - >-
            Maximum sustained rate of new connections per source, per second (1 to 1,000,000). If omitted, there is no
            limit.
        type: int
      ipv4_prefix_length:
        description:
          - Prefix length that groups IPv4 addresses into one source (8 to 32).
          - The default is C(32).
        type: int
      ipv6_prefix_length:
        description:
          - Prefix length that groups IPv6 addresses into one source (16 to 128). A subscriber usually has a /64.
          - The default is C(64).
        type: int
  tcp:
    description:
      - TCP settings, for the C(tcp), C(tls) and C(tls_passthrough) protocols.
      - Settings for the C(tcp), C(tls) and C(tls_passthrough) protocols.
    type: dict
    suboptions:
      connect_attempt_max_count:
        description:
          - Maximum number of members to try, one after another, before the client's connection fails (1 to 16).
          - The default is C(3).
        type: int
      handshake_timeout_ms:
        description:
          - Timeout for the client's TLS handshake with protocol C(tls), in milliseconds (100 ms to 1 day).
          - The default is C(10000).
        type: int
      idle_timeout_ms:
        description:
          - Idle timeout for a connection, in milliseconds (100 ms to 1 day). Traffic in either direction resets it.
          - The default is C(3600000).
        type: int
      keep_alive_s:
        description:
          - >-
            Idle time before TCP keepalive probes are sent to clients and members, in seconds (1 to 32,767). If
            omitted, keepalive (C(SO_KEEPALIVE), RFC 9293 §3.8.4) is disabled.
        type: int
      lifetime_max_ms:
        description:
          - >-
            Maximum lifetime of a connection, even an active one, in milliseconds (1 second to 1 day). Not available
            in the kernel modes. If omitted, there is no limit.
        type: int
  tls:
    description:
      - >-
        TLS versions, per-name settings and client certificates (mTLS), for C(https) and C(tls). If omitted, TLS 1.2
        and 1.3 are enabled and no client certificate is requested.
      - TLS termination settings. Changes apply to new connections only.
    type: dict
    suboptions:
      alpn_protocols:
        description:
          - >-
            ALPN protocols (RFC 7301) for protocol C(tls), such as C(postgresql), in order of preference (up to 8).
            The handshake fails if a client offers only other protocols. If empty, ALPN is not negotiated.
        type: list
        elements: str
      by_name:
        description:
          - >-
            Separate TLS settings for specific server names (up to 64 entries). They are selected by SNI: exact names
            take precedence over wildcards, and longer wildcards over shorter ones.
        type: list
        elements: dict
        suboptions:
          server_names:
            description:
              - >-
                Server names that use these settings. The wildcard C(*.example.com) matches every name that ends in
                C(.example.com). Each name can be listed only once.
            type: list
            elements: str
            required: true
          tls:
            description:
              - >-
                Complete TLS settings for these names. Omitted fields take their defaults; nothing is inherited from
                the outer settings. C(unknown_name) and C(by_name) are not allowed here, and with protocol C(tls),
                C(client_auth) must be the same for all names.
              - TLS termination settings. Changes apply to new connections only.
            type: dict
            required: true
      cipher_suites:
        description:
          - >-
            Cipher suites by IANA name, in order of preference. The first one that the client also offers is used.
            Each enabled TLS version needs at least one. If empty, all supported suites are enabled and the client's
            order applies.
        type: list
        elements: str
        choices:
          - TLS_AES_256_GCM_SHA384
          - TLS_AES_128_GCM_SHA256
          - TLS_CHACHA20_POLY1305_SHA256
          - TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384
          - TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
          - TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256
          - TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
          - TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
          - TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256
      client_auth:
        description:
          - Client certificate authentication (mutual TLS, mTLS). If omitted, no client certificate is requested.
          - Client certificate authentication (mutual TLS, mTLS).
        type: dict
        suboptions:
          ca_pem:
            description:
              - CA certificates used to verify client certificates, in PEM format (up to 64 certificates and 256 KiB).
              - Required unless it is already set.
            type: str
          crl_pem:
            description:
              - >-
                Certificate revocation lists (CRLs, RFC 5280) of those CAs, in PEM format (up to 256 KiB). A
                certificate that no CRL covers is accepted. If a CRL has expired, all certificates that it covers are
                rejected.
            type: str
          identity_headers:
            description:
              - >-
                Whether to pass the client's identity to members in request headers. C(X-Client-Verify) is C(SUCCESS)
                or C(NONE). If the client presented a certificate, members also receive C(X-Client-Subject),
                C(X-Client-Issuer), C(X-Client-Serial), C(X-Client-SAN), C(X-Client-Fingerprint) and
                C(X-Client-Not-After). Headers with these names sent by clients are always removed, and policies see
                the verified values.
              - The default is C(true).
            type: bool
          mode:
            description:
              - Whether a client certificate is required or optional.
              - Required unless it is already set.
            type: str
            choices:
              - optional
              - required
      key_exchange_groups:
        description:
          - >-
            Key exchange groups by IANA name. The client's order of preference applies. Each enabled TLS version needs
            at least one. If empty, C(x25519), C(secp256r1), C(secp384r1) and C(X25519MLKEM768) are enabled.
        type: list
        elements: str
        choices:
          - x25519
          - secp256r1
          - secp384r1
          - X25519MLKEM768
          - SecP256r1MLKEM768
      max_version:
        description:
          - Maximum TLS version.
          - The default is C(1.3).
        type: str
        choices:
          - >-
            1.2
          - >-
            1.3
      min_version:
        description:
          - Minimum TLS version.
          - The default is C(1.2).
        type: str
        choices:
          - >-
            1.2
          - >-
            1.3
      unknown_name:
        description:
          - How to handle clients that request a server name (SNI) with no matching certificate.
          - The default is C(default).
        type: str
        choices:
          - default
          - refuse
  tls_passthrough:
    description:
      - SNI routing, for the C(tls_passthrough) protocol. If omitted, all connections go to C(pool).
      - >-
        SNI routing for C(tls_passthrough): selects a pool from the TLS C(ClientHello) (RFC 8446 §4.1.2). With
        Encrypted Client Hello (ECH), the outer name is used.
    type: dict
    suboptions:
      hello_timeout_ms:
        description:
          - Timeout for receiving the C(ClientHello), in milliseconds (100 ms to 1 day).
          - The default is C(5000).
        type: int
      routes:
        description:
          - >-
            Routes from server names to pools (up to 1,000 routes and 10,000 names in total). Exact names take
            precedence over wildcards, and longer wildcards over shorter ones. Among routes for the same name, the
            first match wins.
        type: list
        elements: dict
        suboptions:
          alpn_protocols:
            description:
              - >-
                Application protocols to match (ALPN, RFC 7301), such as C(h2) (up to 16). The client must offer at
                least one of them. If empty, the route matches regardless of ALPN.
            type: list
            elements: str
          pool:
            description:
              - Name of the pool that receives matching connections.
            type: str
            required: true
          server_names:
            description:
              - >-
                Server names to match (SNI, RFC 6066 §3). The wildcard C(*.example.com) matches every name that ends
                in C(.example.com).
            type: list
            elements: str
            required: true
      unmatched:
        description:
          - How to handle connections that match no route or send no server name.
          - The default is C(pool).
        type: str
        choices:
          - pool
          - refuse
  translate_port:
    description:
      - >-
        Whether traffic is sent to each member's configured port. If false, it goes to the port that the client
        connected to, which C(http) and C(https) do not support. Monitors use the member's configured port either way.
      - The default is C(true).
    type: bool
  udp:
    description:
      - UDP settings, for the C(udp) protocol.
      - >-
        Settings for the C(udp) protocol. Datagrams from one client port to one address form a session, which is
        served by one member. A session counts as a connection for all connection limits.
    type: dict
    suboptions:
      first_answer_timeout_ms:
        description:
          - >-
            Idle timeout for a session before the member has responded, in milliseconds (100 ms to 1 day). If omitted,
            it is C(idle_timeout_ms) capped at 5 seconds, because UDP source addresses can be spoofed.
        type: int
      idle_timeout_ms:
        description:
          - >-
            Idle timeout for a session after the member has responded, in milliseconds (100 ms to 1 day). Traffic in
            either direction resets it.
          - The default is C(30000).
        type: int
      responses:
        description:
          - >-
            Number of response datagrams expected for each client datagram (0 to 1,000,000). Once they have been
            forwarded, the session ends and the next datagram is load balanced again. Use 1 for DNS. Use 0 for one-way
            protocols such as syslog: each datagram is balanced separately and responses are dropped. The kernel modes
            allow only 0. If omitted, sessions end only by idle timeout.
        type: int
"""

EXAMPLES = r"""
- name: Serve a site over TLS
  ballast.lb.virtual_server:
    name: site
    protocol: https
    addresses: [0.0.0.0]
    ports: [443]
    certificates: [shop]
    policies: [shop]
    pool: web

- name: Forward DNS in the kernel, and block bots
  ballast.lb.virtual_server:
    name: dns
    mode: nat
    protocol: udp
    addresses: [192.0.2.80]
    ports: [53]
    pool: dns
    packets:
      deny_regions: [bots]
"""

RETURN = r"""
resource:
  description: The resource, without secrets. In check mode, the resource as it would be after the change.
  returned: unless C(state) is C(absent)
  type: dict
  contains:
    name:
      description: The resource name.
      type: str
    labels:
      description: Key-value labels.
      type: dict
    description:
      description: A free-form description.
      type: str
    spec:
      description: All settings, including those that the task did not specify.
      type: dict
    revision:
      description: The index of the last change to the resource.
      type: int
unconfirmed:
  description: The index of the unconfirmed change, to pass to M(ballast.lb.confirm).
  returned: when C(confirm_within) is set and something changed
  type: int
"""

from ..module_utils._options.virtual_server import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("virtual-servers", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
