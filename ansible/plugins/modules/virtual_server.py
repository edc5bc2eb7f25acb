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
        Names of the certificates to serve, required for C(https) and C(tls) unless C(sites_only) is set (up to
        10,000). The certificate is selected by server name (SNI, RFC 6066 §3); the first is used if the client sends
        no name or an unknown one.
    type: list
    elements: str
  connection_limit:
    description:
      - >-
        Maximum number of concurrent client connections per node (1 to 10,000,000). Further connections are refused.
        If omitted, the virtual server has no limit of its own.
    type: int
  connection_rules:
    description:
      - >-
        Allow and deny rules for new connections and UDP sessions, for mode C(proxy) (up to 64). The first matching
        rule decides, and a client that matches none is allowed. With C(accept_proxy_protocol), they apply to the
        address in the PROXY header.
    type: list
    elements: dict
    suboptions:
      action:
        description:
          - What happens to a matching connection.
        type: str
        choices:
          - allow
          - deny
          - drop
        required: true
      regions:
        description:
          - Names of the regions (IP lists) to match (up to 16).
        type: list
        elements: str
      skip_source_limits:
        description:
          - Whether matching clients are exempt from C(source_limits), for action C(allow) only.
          - The default is C(false).
        type: bool
      sources:
        description:
          - Client networks to match (up to 256), such as C(192.0.2.0/24).
        type: list
        elements: str
  connection_scripts:
    description:
      - Scripts whose C(on_connect) handler runs for each new connection, after C(connection_rules) (up to 8).
    type: list
    elements: str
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
                Percentage of successful requests to log (0 to 100). Fractions such as 0.1 are allowed. Failed
                requests, which have a failure reason or a status of 500 or higher, are always logged.
              - The default is C(100.0).
            type: float
      allow_ambiguous_paths:
        description:
          - >-
            Whether to accept ambiguous paths, which members may interpret differently and which can bypass path
            rules. A path is ambiguous if it contains an encoded slash or backslash (C(%2F), C(%5C)), an encoded NUL,
            a C(%) without two hexadecimal digits, a backslash, or a C(..) segment in any encoding, or if it matches
            an exception from authentication only without its C(;) parameters. If false, such requests get 400. A
            virtual server with no rules that match or rewrite paths always accepts them.
          - The default is C(false).
        type: bool
      allow_encoded_slashes:
        description:
          - >-
            Whether to accept C(%2F) and C(%5C) in paths that match the same rules whether or not they are decoded,
            such as C(/api/projects/group%2Fapp). Unlike C(allow_ambiguous_paths), this does not let clients bypass
            path conditions.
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
          - Maximum size of a request body, in bytes. If omitted, there is no limit. Rules can raise or lower it.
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
                Maximum request body size to buffer before selecting a member, in bytes (1 KiB to 64 MiB). Buffering
                keeps slow uploads from tying up a member and lets the pool's C(retry) resend the request. A larger
                body is streamed once it exceeds this size, or from the start if its length is known; to reject large
                bodies, use C(body_max_bytes). Upgrades and gRPC calls to pools with C(protocol) C(http2) are never
                buffered. If omitted, request bodies are streamed. A buffered body is sent with C(Content-Length),
                unless it has trailers.
            type: int
          response_max_bytes:
            description:
              - >-
                Maximum amount of a response to buffer for a slow client, in bytes (1 KiB to 64 MiB). The buffer grows
                in steps of 20 KiB. It frees the member as soon as it has sent its response, and does not delay
                clients that keep up. If omitted, the member waits for the client.
            type: int
      client_address_header:
        description:
          - >-
            Header in which trusted proxies send the client's address (1 to 64 bytes), such as C(CF-Connecting-IP),
            C(True-Client-IP), C(X-Real-IP) or C(Forwarded) (RFC 7239). If omitted, it is C(X-Forwarded-For).
        type: str
      client_half_close:
        description:
          - What happens to an HTTP/1.1 request in progress when the client half-closes the connection.
          - The default is C(abort_queued).
        type: str
        choices:
          - continue
          - abort_queued
          - abort
      drop_invalid_headers:
        description:
          - >-
            Whether to remove HTTP/1.1 request headers whose name has characters that RFC 9110 does not allow, such as
            C([) or C(/). If false, such requests get 400. Names with whitespace or control characters always get 400.
          - The default is C(false).
        type: bool
      error_pages:
        description:
          - >-
            Older name for inline pages of the C(error_pages) filter (up to 16). These apply to Ballast's own errors,
            even where a rule replaces or disables the filter.
        type: list
        elements: dict
        suboptions:
          body:
            description:
              - Content of the page (up to 64 KiB).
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
      filters:
        description:
          - >-
            Filters for every request, such as compression, caching and authentication. Rules can replace or disable
            them.
          - >-
            HTTP filters. They run after the rules. Filters of a matching rule replace those of the same name on the
            virtual server and on earlier rules; the others still apply.
        type: dict
        suboptions:
          api_key:
            description:
              - Authentication with the API keys of a credential set.
              - API key authentication. Requests without a valid key get 401.
            type: dict
            suboptions:
              allowed_keys:
                description:
                  - >-
                    Names of the keys in the set that are admitted (1 to 5,000). The others get 403. If omitted, all
                    are admitted.
                type: list
                elements: str
              credential_set:
                description:
                  - Name of the credential set whose C(api_keys) are accepted.
                  - Required unless it is already set.
                type: str
              forward_credentials:
                description:
                  - Whether the member also receives the key.
                  - The default is C(false).
                type: bool
              header:
                description:
                  - >-
                    Request header that contains the key. With C(Authorization), the value must be C(Bearer) followed
                    by the key.
                  - The default is C(X-API-Key).
                type: str
              query:
                description:
                  - >-
                    Query parameter that can contain the key instead of the header. Its value is masked in the access
                    log. If omitted, only the header is accepted.
                type: str
              rate_limit:
                description:
                  - Rate limit for each key.
                  - >-
                    A rate limit that counts each authenticated user or API key separately, across the cluster.
                    Requests over the limit get 429. On one virtual server, filters of the same type with the same
                    credential set or pool and the same limit share their counters.
                type: dict
                suboptions:
                  burst:
                    description:
                      - Number of requests allowed in a burst (1 to 10,000,000). If omitted, it equals C(requests).
                    type: int
                  interval_s:
                    description:
                      - Length of the interval, in seconds (1 second to 1 day).
                      - The default is C(1).
                    type: int
                  requests:
                    description:
                      - Number of requests allowed per interval, spread evenly over it (1 to 10,000,000).
                      - Required unless it is already set.
                    type: int
              user_header:
                description:
                  - >-
                    Request header that passes the key's name to the member, such as C(X-Consumer). Clients cannot set
                    it, and rules cannot read it. If omitted, the name is only logged.
                type: str
          bandwidth:
            description:
              - Limits how fast the body of each request or response is transferred.
              - >-
                Bandwidth limits for each request, like C(limit_rate) in nginx. A client that sends several requests
                at once gets the rate for each of them. WebSockets are not limited.
            type: dict
            suboptions:
              after_bytes:
                description:
                  - Amount at the start of each body that is transferred at full speed, in bytes.
                  - The default is C(0).
                type: int
              download_bytes_per_s:
                description:
                  - >-
                    Maximum rate of the response body after compression, in bytes per second (1,024 to
                    100,000,000,000). If omitted, there is no limit.
                type: int
              upload_bytes_per_s:
                description:
                  - >-
                    Maximum rate of the request body, in bytes per second (1,024 to 100,000,000,000). If omitted,
                    there is no limit.
                type: int
          basic_auth:
            description:
              - >-
                HTTP basic authentication with the users of a credential set. A request must pass every authentication
                filter that applies to it.
              - HTTP basic authentication (RFC 7617). Requests without a valid username and password get 401.
            type: dict
            suboptions:
              allowed_users:
                description:
                  - Users of the set who are admitted (1 to 5,000). The others get 403. If omitted, all are admitted.
                type: list
                elements: str
              credential_set:
                description:
                  - Name of the credential set whose C(users) are accepted.
                  - Required unless it is already set.
                type: str
              forward_credentials:
                description:
                  - Whether the member also receives the C(Authorization) header, which contains the password.
                  - The default is C(false).
                type: bool
              rate_limit:
                description:
                  - Rate limit for each user.
                  - >-
                    A rate limit that counts each authenticated user or API key separately, across the cluster.
                    Requests over the limit get 429. On one virtual server, filters of the same type with the same
                    credential set or pool and the same limit share their counters.
                type: dict
                suboptions:
                  burst:
                    description:
                      - Number of requests allowed in a burst (1 to 10,000,000). If omitted, it equals C(requests).
                    type: int
                  interval_s:
                    description:
                      - Length of the interval, in seconds (1 second to 1 day).
                      - The default is C(1).
                    type: int
                  requests:
                    description:
                      - Number of requests allowed per interval, spread evenly over it (1 to 10,000,000).
                      - Required unless it is already set.
                    type: int
              realm:
                description:
                  - >-
                    Realm in the C(WWW-Authenticate) header (1 to 256 bytes). Browsers remember one password per
                    realm.
                  - The default is C(Restricted).
                type: str
              user_header:
                description:
                  - >-
                    Request header that passes the username to the member, such as C(Remote-User). Clients cannot set
                    it, and rules cannot read it. If omitted, the username is only logged.
                type: str
          cache:
            description:
              - Caches responses in memory and on disk (RFC 9111).
              - >-
                A shared HTTP cache (RFC 9111) on each node. It stores responses to C(GET) for as long as their
                headers allow. Without C(overrides), it stores no response that is private or sets a cookie. Responses
                to authenticated requests need C(public) or C(s-maxage), unless C(key.per_user) is set.
            type: dict
            suboptions:
              collapse_timeout_ms:
                description:
                  - >-
                    How long a request waits for another request that is fetching the same response, in ms (0 to
                    60,000). After that, it is forwarded itself. 0 disables request collapsing.
                  - The default is C(5000).
                type: int
              default_ttl:
                description:
                  - >-
                    Lifetimes for responses that have no C(max-age), C(s-maxage) or C(Expires) (up to 32). The first
                    entry that lists the status applies. If none does, the response is not stored.
                type: list
                elements: dict
                suboptions:
                  statuses:
                    description:
                      - Status codes or ranges (1 to 32), such as C(200) or C(300-302).
                    type: list
                    elements: str
                    required: true
                  ttl_s:
                    description:
                      - The lifetime, in seconds (1 second to 365 days).
                    type: int
                    required: true
              ignore_cookie_names:
                description:
                  - >-
                    Cookies that responses do not depend on (up to 32), such as those of analytics. C(default_ttl) and
                    C(overrides) apply to requests that have only these. A trailing C(*) matches any suffix, as in
                    C(_ga*), and C(*) alone matches all cookies. If a response does depend on one, one user's page is
                    served to others. Members still receive them.
                type: list
                elements: str
              ignore_cookies:
                description:
                  - An alias for C(*) in C(ignore_cookie_names).
                  - The default is C(false).
                type: bool
              ignore_request_directives:
                description:
                  - >-
                    Whether to ignore C(no-cache), C(max-age) and similar directives in requests, so that clients
                    cannot force a request to a member. C(no-store) always prevents storing.
                  - The default is C(false).
                type: bool
              key:
                description:
                  - What distinguishes stored responses, besides the URL, the pool and C(Vary).
                  - The configurable parts of the cache key.
                type: dict
                suboptions:
                  cookies:
                    description:
                      - Cookies whose values are added to the key (up to 32).
                    type: list
                    elements: str
                  headers:
                    description:
                      - >-
                        Request headers whose values are added to the key (up to 32). Listing C(authorization), or a
                        header in which a filter passes the user to members, implies C(per_user).
                    type: list
                    elements: str
                  ignore_host:
                    description:
                      - >-
                        Whether all host names share stored responses. Enable it only if the responses do not depend
                        on C(Host).
                      - The default is C(false).
                    type: bool
                  ignore_parameters:
                    description:
                      - >-
                        Query parameters that are left out of the key (up to 32). A trailing C(*) matches any suffix,
                        as in C(utm_*). Members still receive them.
                    type: list
                    elements: str
                  parameters:
                    description:
                      - >-
                        The only query parameters that count, in any order (up to 32). Others are removed from C(GET)
                        and C(HEAD) requests, so that no response depends on them. A trailing C(*) matches any suffix.
                        If the list is empty, all parameters count.
                    type: list
                    elements: str
                  per_user:
                    description:
                      - >-
                        Whether responses to authenticated requests are stored separately for each user, so that they
                        need not be C(public). The key then contains every identity of the request: users, API keys,
                        JWTs, the client certificate and C(Authorization).
                      - The default is C(false).
                    type: bool
                  sort_parameters:
                    description:
                      - Whether URLs share a response if only the order of their query parameters differs.
                      - The default is C(false).
                    type: bool
              max_object_bytes:
                description:
                  - >-
                    The largest response body that is stored in one piece, in bytes (1 KiB to 1 GiB). Larger ones are
                    stored in slices, or forwarded.
                  - The default is C(8388608).
                type: int
              max_sliced_bytes:
                description:
                  - >-
                    The largest response body that is stored in slices, in bytes (0 to 1,024 TiB). Each slice is
                    fetched with a range request. 0 turns slicing off. The default is the size of the node's disk
                    cache, which is 0 unless C(node.toml) sets it.
                type: int
              min_uses:
                description:
                  - >-
                    How many requests it takes until a response is stored (1 to 10). Use 2 to keep rarely used URLs
                    out.
                  - The default is C(1).
                type: int
              overrides:
                description:
                  - Stores responses although their headers forbid it, or for another time than they state.
                  - >-
                    Replaces what members say about caching. It applies only to requests without credentials, and
                    whose cookies are all ignored or in the key. Other requests never get a response that was stored
                    this way.
                type: dict
                suboptions:
                  ignore_no_store:
                    description:
                      - Whether to store responses that have C(no-store).
                      - The default is C(false).
                    type: bool
                  ignore_private:
                    description:
                      - Whether to store responses that have C(private).
                      - The default is C(false).
                    type: bool
                  strip_set_cookie:
                    description:
                      - >-
                        Whether to store responses that have C(Set-Cookie), without that header. Only the client whose
                        request reached the member gets the cookies.
                      - The default is C(false).
                    type: bool
                  ttl:
                    description:
                      - >-
                        Lifetimes that replace the member's (up to 32), including C(no-cache) and C(max-age=0). The
                        first entry that lists the status applies. Clients still get the member's headers.
                    type: list
                    elements: dict
                    suboptions:
                      statuses:
                        description:
                          - Status codes or ranges (1 to 32), such as C(200) or C(300-302).
                        type: list
                        elements: str
                        required: true
                      ttl_s:
                        description:
                          - The lifetime, in seconds (1 second to 365 days).
                        type: int
                        required: true
              stale_if_error_s:
                description:
                  - >-
                    How long an expired response is still served if members are unreachable or respond with 500, 502,
                    503 or 504, in seconds (0 to 365 days). The response's own C(stale-if-error) directive takes
                    precedence.
                  - The default is C(0).
                type: int
              stale_while_revalidate_s:
                description:
                  - >-
                    How long an expired response is still served while it is refreshed in the background, in seconds
                    (0 to 365 days). The response's own C(stale-while-revalidate) directive takes precedence.
                  - The default is C(0).
                type: int
              status_header:
                description:
                  - >-
                    A response header, such as C(X-Cache-Status), that is set to C(HIT), C(STALE), C(REVALIDATED),
                    C(MISS), C(EXPIRED) or C(BYPASS). The standard C(Cache-Status) header is always added.
                type: str
          cache_purge:
            description:
              - Handles C(PURGE) requests, which remove a URL from the cache.
              - >-
                Handles C(PURGE) requests, which remove their URL from the cache. A URL that ends with C(*) is a
                prefix. Other methods are not affected.
            type: dict
            suboptions:
              all_hosts:
                description:
                  - Whether to purge the path for all host names, instead of only for the request's C(Host).
                  - The default is C(false).
                type: bool
              all_nodes:
                description:
                  - >-
                    Whether to purge on all traffic nodes, instead of only on the one that receives the request. The
                    response is 503 if a node does not confirm.
                  - The default is C(false).
                type: bool
              sources:
                description:
                  - Client addresses and networks that may purge (1 to 32). Others get 403.
                  - Required unless it is already set.
                type: list
                elements: str
              strip_prefix:
                description:
                  - >-
                    A prefix that is removed from the request's path. With C(/purge), C(PURGE /purge/a.css) purges
                    C(/a.css).
                type: str
              virtual_server:
                description:
                  - >-
                    The virtual server whose cache is purged, together with those of its sites. If omitted, the one
                    that receives the request.
                type: str
          challenge:
            description:
              - >-
                Browser challenge: requires a cookie, and a proof of work from busy clients. API clients, feed readers
                and search engines get 403 unless you exempt them.
              - Requires clients to keep a cookie, and busy clients to solve a proof of work.
            type: dict
            suboptions:
              cookie_requests_per_minute:
                description:
                  - >-
                    Requests per minute that an address may send with the cookie alone (0 to 1,000,000). Above that,
                    it must solve a proof of work, which needs JavaScript. With 0, every client must.
                  - The default is C(300).
                type: int
              difficulty_bits:
                description:
                  - Difficulty of the proof of work (8 to 24). Each bit doubles the time that a browser needs.
                  - The default is C(18).
                type: int
              exempt_paths:
                description:
                  - >-
                    Paths that are never challenged (up to 64). C(*) matches one segment, and a final C(**) matches
                    the rest.
                type: list
                elements: str
              exempt_user_agents:
                description:
                  - >-
                    Clients whose C(User-Agent) contains one of these strings are never challenged (up to 64). Any
                    client can send them.
                type: list
                elements: str
              overload_rate_per_s:
                description:
                  - >-
                    With C(when: overload), the virtual server also counts as overloaded above this many requests per
                    second, on all nodes together (1 to 1,000,000).
                type: int
              page:
                description:
                  - >-
                    Your own HTML page (up to 64 KiB). It must contain C(${challenge}) once, where the status text,
                    progress bar and script go. It can load styles, images and fonts, but no scripts. If omitted, a
                    neutral page is used.
                type: str
              validity_s:
                description:
                  - How long a passed challenge is valid, in seconds (1 minute to 30 days).
                  - The default is C(86400).
                type: int
              when:
                description:
                  - When clients are challenged.
                  - The default is C(always).
                type: str
                choices:
                  - always
                  - overload
          compression:
            description:
              - Compresses responses with gzip, Brotli or Zstandard.
              - >-
                Compresses responses as they are streamed, with the best coding in the client's C(Accept-Encoding).
                Partial content, gRPC, responses that are already encoded and messages with C(Cache-Control:
                no-transform) are left unchanged.
            type: dict
            suboptions:
              algorithms:
                description:
                  - >-
                    Content codings to offer. The client's highest q-value wins, and this order breaks ties. May be
                    empty if C(decompress) is set.
                  - The default is C(zstd, brotli, gzip).
                type: list
                elements: str
                choices:
                  - zstd
                  - brotli
                  - gzip
                  - deflate
              brotli_level:
                description:
                  - Compression level for C(brotli) (1 to 6). Higher levels are slower and give smaller responses.
                  - The default is C(4).
                type: int
              content_types:
                description:
                  - >-
                    Media types to compress (1 to 128), such as C(application/json), C(text/*) or
                    C(application/*+json). Event streams are compressed only if C(text/event-stream) itself is listed.
                  - >-
                    The default is C(text/*, application/javascript, application/x-javascript, application/json,
                    application/*+json, application/x-ndjson, application/xml, application/*+xml, application/wasm,
                    image/svg+xml, image/x-icon, font/otf, font/ttf).
                type: list
                elements: str
              decompress:
                description:
                  - >-
                    Whether to decompress a response of any media type if the client does not accept its content
                    coding.
                  - The default is C(false).
                type: bool
              decompress_max_bytes:
                description:
                  - >-
                    Maximum size of a decompressed response body, in bytes (1 KiB to 1 TiB). A larger response is
                    aborted.
                  - The default is C(268435456).
                type: int
              gzip_level:
                description:
                  - >-
                    Compression level for C(gzip) and C(deflate) (1 to 9). Higher levels are slower and give smaller
                    responses.
                  - The default is C(1).
                type: int
              min_bytes:
                description:
                  - >-
                    Responses with a smaller C(Content-Length) are not compressed, in bytes (0 to 1 GiB). Responses of
                    unknown length are always compressed.
                  - The default is C(1024).
                type: int
              proxied:
                description:
                  - >-
                    When to compress for a request that came through a proxy, which is one with a C(Via) header, like
                    C(gzip_proxied) in nginx. One matching condition is enough. If empty, such requests get no
                    compression.
                  - The default is C(any).
                type: list
                elements: str
                choices:
                  - any
                  - auth
                  - expired
                  - no_cache
                  - no_store
                  - private
                  - no_last_modified
                  - no_etag
              zstd_level:
                description:
                  - Compression level for C(zstd) (1 to 9). Higher levels are slower and give smaller responses.
                  - The default is C(1).
                type: int
          cors:
            description:
              - >-
                Cross-origin resource sharing (CORS): responds to preflight requests, and adds CORS headers to
                responses.
              - >-
                Cross-origin resource sharing (CORS). Ballast responds to preflight requests itself, before
                authentication, and replaces the members' C(Access-Control-*) headers. Ballast's own error responses
                get the headers too.
            type: dict
            suboptions:
              allow_credentials:
                description:
                  - Whether requests may carry cookies and HTTP authentication. Not allowed with the origin C(*).
                  - The default is C(false).
                type: bool
              allow_headers:
                description:
                  - Request headers that preflight requests may ask for (up to 256). If empty, any header is allowed.
                type: list
                elements: str
              allow_methods:
                description:
                  - Methods that preflight requests may ask for (up to 256). If empty, any method is allowed.
                type: list
                elements: str
              allow_origins:
                description:
                  - >-
                    Allowed origins (1 to 256), such as C(https://app.example.com). C(https://*.example.com) allows
                    all subdomains, C(http://localhost:*) all ports, and C(*) every origin.
                  - Required unless it is already set.
                type: list
                elements: str
              direct_subdomains_only:
                description:
                  - >-
                    Whether C(https://*.example.com) allows only direct subdomains, and not
                    C(https://a.b.example.com).
                  - The default is C(false).
                type: bool
              expose_headers:
                description:
                  - Response headers that scripts may read, in addition to the CORS-safelisted ones (up to 256).
                type: list
                elements: str
              max_age_s:
                description:
                  - How long browsers may cache a preflight response, in seconds (0 to 30 days).
                  - The default is C(600).
                type: int
          disable:
            description:
              - >-
                Filters of the virtual server and of earlier rules that do not run for matching requests (up to 15).
                Only allowed in rules.
            type: list
            elements: str
            choices:
              - bandwidth
              - cors
              - compression
              - challenge
              - error_pages
              - waf
              - basic_auth
              - api_key
              - forward_auth
              - lua
              - substitution
              - url_mapping
              - cache_purge
              - static_files
              - cache
          error_pages:
            description:
              - Replaces the bodies of error responses with custom pages.
              - >-
                Replaces the bodies of error responses. The status and headers such as C(WWW-Authenticate),
                C(Retry-After) and C(Allow) are kept. gRPC calls are left unchanged.
            type: dict
            suboptions:
              pages:
                description:
                  - >-
                    The pages (1 to 16). They apply to Ballast's own errors, including those of rules and other
                    filters. In their content, C(${request_id}) and C(${block_id}) stand for the IDs of the request
                    and of a WAF block.
                  - Required unless it is already set.
                type: list
                elements: dict
                suboptions:
                  body:
                    description:
                      - Content of the page (1 byte to 64 KiB). Set one of this, C(file) and C(pool).
                    type: str
                  content_type:
                    description:
                      - Media type of the page, sent as C(Content-Type).
                      - The default is C(text/html; charset=utf-8).
                    type: str
                  default_host:
                    description:
                      - >-
                        The value of C(${host}) for hosts that have no directory or file of their own. If omitted,
                        their responses are left unchanged.
                    type: str
                  file:
                    description:
                      - >-
                        Absolute path of a file with the content (at most 1 MiB), in a directory that C(node.toml)
                        allows. If a node cannot read it, the response is left unchanged. C(${host}) stands for the
                        request's host name.
                    type: str
                  intercept:
                    description:
                      - Whether the page also replaces members' responses with these statuses.
                      - The default is C(false).
                    type: bool
                  path:
                    description:
                      - >-
                        Path that is requested from C(pool), where C(${status}) stands for the status code (1 to 1,024
                        bytes). If omitted, it is C(/).
                    type: str
                  pool:
                    description:
                      - >-
                        Name of a pool that serves the page (at most 1 MiB), with its own C(Content-Type). It gets a
                        C(GET) request with the client's C(Host), the status in C(X-Code), the client's C(Accept) in
                        C(X-Format), and the requested path in C(X-Original-URI). If it does not respond within 5
                        seconds, the response is left unchanged.
                    type: str
                  statuses:
                    description:
                      - >-
                        Status codes that use this page (400 to 599). If empty, the page is used for every error
                        status that has no page of its own.
                    type: list
                    elements: int
          forward_auth:
            description:
              - Authentication by an external service, such as Authelia, authentik or oauth2-proxy.
              - >-
                Forward authentication: an external service, such as Authelia, authentik or oauth2-proxy, decides on
                each request. A 2xx response admits the request. Any other response is sent to the client. Without a
                response, the client gets 503.
            type: dict
            suboptions:
              allowed_users:
                description:
                  - >-
                    Users who are admitted (1 to 5,000), exactly as the service names them in C(user_from). The others
                    get 403. If omitted, the service alone decides.
                type: list
                elements: str
              cache:
                description:
                  - >-
                    Reuses the service's decision to admit a request. If omitted, the service decides on every
                    request.
                  - >-
                    Caches the 2xx responses of an authentication service. A decision is reused only for requests with
                    the same client address, method, URL and headers. Denials and responses that set a cookie are
                    never cached.
                type: dict
                suboptions:
                  ignore_path:
                    description:
                      - >-
                        Whether a decision also applies to other paths. Enable it only if the service gives a user the
                        same access to every path that this filter protects. Requires C(user_from); decisions that
                        name no user are then not cached.
                      - The default is C(false).
                    type: bool
                  ttl_s:
                    description:
                      - >-
                        How long a decision is reused, in seconds (1 to 3,600). A revoked session keeps working for up
                        to this long. The service can shorten the time with C(Cache-Control).
                      - The default is C(30).
                    type: int
              copy_headers:
                description:
                  - >-
                    Headers of the service's response that are passed to the member (up to 64), such as
                    C(Remote-User). Clients cannot set them, and rules cannot read them.
                type: list
                elements: str
              copy_headers_as:
                description:
                  - >-
                    Headers of the service's response that are passed to the member under another name (up to 64),
                    such as C(X-Auth-Request-Email) (the key) as C(X-Webauth-User) (the value). Clients cannot set
                    either name, and rules cannot read them.
                type: dict
              headers:
                description:
                  - >-
                    Additional headers for the service, which replace those of the same name (up to 64). In a value,
                    C(${url}) is the requested URL, C(${uri}) its path and query, and C(${scheme}) its scheme. An
                    empty value removes the header.
                type: dict
              host:
                description:
                  - C(Host) header sent to the service. If omitted, the client's is used.
                type: str
              path:
                description:
                  - >-
                    Path and optional query of the service's endpoint, such as C(/api/authz/forward-auth). It receives
                    a C(GET) request with the client's headers and no body.
                  - The default is C(/).
                type: str
              pool:
                description:
                  - Name of the pool that contains the authentication service.
                  - Required unless it is already set.
                type: str
              rate_limit:
                description:
                  - Rate limit for each user that the service admits.
                  - >-
                    A rate limit that counts each authenticated user or API key separately, across the cluster.
                    Requests over the limit get 429. On one virtual server, filters of the same type with the same
                    credential set or pool and the same limit share their counters.
                type: dict
                suboptions:
                  burst:
                    description:
                      - Number of requests allowed in a burst (1 to 10,000,000). If omitted, it equals C(requests).
                    type: int
                  interval_s:
                    description:
                      - Length of the interval, in seconds (1 second to 1 day).
                      - The default is C(1).
                    type: int
                  requests:
                    description:
                      - Number of requests allowed per interval, spread evenly over it (1 to 10,000,000).
                      - Required unless it is already set.
                    type: int
              relative_return_url:
                description:
                  - >-
                    Whether C(${url}) in C(sign_in_url) is only the path and query. oauth2-proxy needs this unless it
                    has C(--whitelist-domain).
                  - The default is C(false).
                type: bool
              sign_in_url:
                description:
                  - >-
                    URL or path that clients are redirected to if the service responds with 401, such as
                    C(/oauth2/start?rd=${url}). C(${url}) is the requested URL, percent-encoded. Requests from scripts
                    in a browser still get the 401 response, as all requests do if this is omitted.
                type: str
              timeout_ms:
                description:
                  - Time limit for the service's complete response, in milliseconds (1 to 60,000).
                  - The default is C(5000).
                type: int
              trust_forwarded_headers:
                description:
                  - >-
                    Whether the service gets the C(X-Forwarded-Method), C(X-Forwarded-Host), C(X-Forwarded-Port) and
                    C(X-Forwarded-Uri) that a proxy in C(http.trusted_proxies) sends. Enable it only if those proxies
                    set or remove all four headers.
                  - The default is C(false).
                type: bool
              user_from:
                description:
                  - >-
                    Header of the service's response that names the user. Required for C(allowed_users) and
                    C(rate_limit). If omitted, the access log uses the first copied header whose name ends in C(-User)
                    or C(-Username).
                type: str
          lua:
            description:
              - Runs Lua scripts, after authentication and before the cache.
              - Runs scripts for HTTP requests.
            type: dict
            suboptions:
              scripts:
                description:
                  - >-
                    Names of the scripts (1 to 8). They see requests in this order, and responses in reverse order. A
                    rule's list replaces the virtual server's.
                  - Required unless it is already set.
                type: list
                elements: str
          static_files:
            description:
              - Serves files from a directory on the node.
              - >-
                Serves files from a directory on each node, with range requests and conditional requests. The
                directory must be inside one of C(filters.allowed_directories) in C(node.toml). No path can leave it,
                and no symbolic link unless C(symlink_targets) allows that.
            type: dict
            suboptions:
              content_types:
                description:
                  - >-
                    Media types by file extension (up to 256), such as C(.log: text/plain). They override the built-in
                    types.
                type: dict
              default_content_type:
                description:
                  - The media type of files with an unknown extension.
                  - The default is C(application/octet-stream).
                type: str
              default_host:
                description:
                  - >-
                    The value of C(${host}) for hosts that have no directory of their own. If omitted, they have no
                    files.
                type: str
              directory_listing:
                description:
                  - Whether to list the contents of directories that have no index file.
                  - The default is C(false).
                type: bool
              fallback:
                description:
                  - >-
                    What happens to requests that no file matches: C(not_found) responds with 404, and C(pool)
                    forwards them.
                  - The default is C(not_found).
                type: str
                choices:
                  - not_found
                  - pool
              fallback_roots:
                description:
                  - >-
                    More directories (up to 16), searched in order if C(root) has no matching file. They may contain
                    C(${host}).
                type: list
                elements: str
              index:
                description:
                  - File names (up to 16) that are tried in order when a directory is requested.
                  - The default is C(index.html).
                type: list
                elements: str
              internal_locations:
                description:
                  - >-
                    Directories (up to 16) whose files are sent only when a member's response names them in
                    C(X-Accel-Redirect).
                type: list
                elements: dict
                suboptions:
                  prefix:
                    description:
                      - >-
                        The start of the path in the header, such as C(/protected). The first location that matches is
                        used.
                    type: str
                    required: true
                  root:
                    description:
                      - The directory in which the rest of the path is looked up.
                    type: str
                    required: true
              precompressed:
                description:
                  - >-
                    Whether to send C(NAME.br), C(NAME.zst) or C(NAME.gz) in place of C(NAME) if it exists and the
                    client accepts it.
                  - The default is C(false).
                type: bool
              resolve_root:
                description:
                  - >-
                    Whether FastCGI members get the root with its symbolic links resolved, in place of the pool's
                    C(fastcgi.root), like C($realpath_root) in nginx. PHP then runs a new release as soon as its link
                    is switched. Requires C(fallback: pool).
                  - The default is C(false).
                type: bool
              root:
                description:
                  - >-
                    The document root, such as C(/var/www/shop). The request's path, after any rewrite, is looked up
                    below it. C(${host}) stands for the request's host name. Required unless C(internal_locations) is
                    set.
                type: str
              script_extensions:
                description:
                  - >-
                    Extensions (up to 16) of server-side scripts. These files and their backup copies are never sent.
                    With C(fallback: pool), requests for them are forwarded.
                  - The default is C(.php, .phtml, .phar).
                type: list
                elements: str
              serve_dotfiles:
                description:
                  - >-
                    Whether to serve files and directories whose names start with a dot. C(.well-known) is always
                    served.
                  - The default is C(false).
                type: bool
              spa_fallback:
                description:
                  - >-
                    The page of a single-page application (SPA), such as C(/index.html). It is sent when no file
                    matches, except for requests for scripts, style sheets, images, fonts, data files and
                    C(/.well-known/).
                type: str
              symlink_targets:
                description:
                  - >-
                    Directories (up to 16) outside the root that symbolic links may lead into, such as
                    C(/var/www/shop/shared). Each must be inside an allowed directory. If empty, links that leave the
                    root match no file.
                type: list
                elements: str
              try_paths:
                description:
                  - >-
                    Paths below the root (up to 16) that are tried in order, like C(try_files) in nginx. C(${path})
                    stands for the request's path, as in C(${path}.html). If empty, only the request's path is tried.
                type: list
                elements: str
          substitution:
            description:
              - Replaces strings in response bodies, and adds a default charset.
              - >-
                Replaces literal strings in response bodies as they are streamed, and adds a default charset.
                Compressed responses are decompressed first. Partial content and responses with C(Cache-Control:
                no-transform) are left unchanged.
            type: dict
            suboptions:
              content_types:
                description:
                  - >-
                    Media types in which to replace (1 to 128), such as C(text/html) or C(text/*). Event streams are
                    changed only if C(text/event-stream) itself is listed.
                  - The default is C(text/html).
                type: list
                elements: str
              default_charset:
                description:
                  - >-
                    A charset, such as C(utf-8), that is added to the C(Content-Type) of text, JavaScript and XML
                    responses that have none, regardless of C(content_types). The body is not converted.
                type: str
              replacements:
                description:
                  - >-
                    Strings to replace (at most 32). If several match at the same position, the first one listed wins.
                    Replaced text is not searched again.
                type: list
                elements: dict
                suboptions:
                  find:
                    description:
                      - The string to find (1 to 1,024 bytes).
                    type: str
                    required: true
                  ignore_case:
                    description:
                      - Whether to ignore the case of ASCII letters.
                      - The default is C(false).
                    type: bool
                  once:
                    description:
                      - Whether to replace only the first occurrence in each response.
                      - The default is C(false).
                    type: bool
                  replace:
                    description:
                      - The string to insert instead (up to 16,384 bytes). If empty, the match is removed.
                    type: str
          url_mapping:
            description:
              - >-
                Translates URLs and cookies between their public form and the member's, in redirects and WebDAV
                requests.
              - >-
                Translates between public URLs and the member's, like nginx's C(proxy_redirect) or Apache's
                C(ProxyPassReverse). It changes C(Location), C(Content-Location), C(Refresh) and C(Set-Cookie) in
                responses, and the WebDAV headers C(Destination) and C(If) in requests. Bodies are not changed.
            type: dict
            suboptions:
              automatic:
                description:
                  - >-
                    Whether to restore the scheme, host and path prefix that the client used in the member's URLs and
                    cookies. This applies only where no explicit mapping matches.
                  - The default is C(true).
                type: bool
              cookie_domains:
                description:
                  - >-
                    Values of the cookie attribute C(Domain) to translate (up to 64). An empty C(public) removes the
                    attribute, which limits the cookie to the requested host.
                type: list
                elements: dict
                suboptions:
                  member:
                    description:
                      - The value that the member uses.
                    type: str
                    required: true
                  public:
                    description:
                      - The value that clients see.
                    type: str
                    required: true
              cookie_paths:
                description:
                  - Prefixes of the cookie attribute C(Path) to translate (up to 64), such as C(/) to C(/app).
                type: list
                elements: dict
                suboptions:
                  member:
                    description:
                      - The value that the member uses.
                    type: str
                    required: true
                  public:
                    description:
                      - The value that clients see.
                    type: str
                    required: true
              secure_cookies:
                description:
                  - Whether to add the attribute C(Secure) to cookies when the client uses HTTPS.
                  - The default is C(false).
                type: bool
              urls:
                description:
                  - >-
                    URL prefixes to translate (up to 64), such as C(http://app.internal:8080/) to C(/app/). Each side
                    is an absolute URL or a path. The first match applies.
                type: list
                elements: dict
                suboptions:
                  member:
                    description:
                      - The value that the member uses.
                    type: str
                    required: true
                  public:
                    description:
                      - The value that clients see.
                    type: str
                    required: true
          waf:
            description:
              - >-
                Web application firewall (WAF): inspects requests with ModSecurity rules, such as the OWASP Core Rule
                Set.
              - Inspects requests with a WAF rule set.
            type: dict
            suboptions:
              allowed_methods:
                description:
                  - >-
                    Request methods that CRS accepts (up to 64). If empty, the rule set decides; the CRS default is
                    GET, HEAD, POST and OPTIONS.
                type: list
                elements: str
              body_max_bytes:
                description:
                  - >-
                    How much of a request body is inspected, in bytes, not counting the files in a multipart form (1
                    KiB to 4 MiB).
                  - The default is C(131072).
                type: int
              masked_parameters:
                description:
                  - >-
                    Parameters and headers whose values are never recorded (up to 64), in addition to cookies and
                    names such as C(password) and C(token).
                type: list
                elements: str
              mode:
                description:
                  - Whether matching requests are only recorded, or blocked.
                  - The default is C(detect).
                type: str
                choices:
                  - "off"
                  - detect
                  - block
              on_large_body:
                description:
                  - What happens in C(block) mode to a body above either limit.
                  - The default is C(reject).
                type: str
                choices:
                  - reject
                  - inspect_prefix
              paranoia_level:
                description:
                  - >-
                    CRS paranoia level (1 to 4). Higher levels catch more attacks, with more false positives. If
                    omitted, the rule set decides; the CRS default is 1.
                type: int
              response_max_bytes:
                description:
                  - >-
                    How much of a text, HTML, XML or JSON response is buffered and inspected, in bytes (0 to 4 MiB).
                    With 0, only its status and headers are inspected.
                  - The default is C(0).
                type: int
              rule_set:
                description:
                  - Name of the WAF rule set.
                  - Required unless it is already set.
                type: str
              shadow_paranoia_level:
                description:
                  - >-
                    A higher paranoia level (up to 4), whose matches are recorded but never block. Requires
                    C(paranoia_level).
                type: int
              threshold:
                description:
                  - >-
                    Anomaly score at which a request is blocked (1 to 100,000). If omitted, the rule set decides; the
                    CRS default is 5, which is one critical match.
                type: int
              upload_max_bytes:
                description:
                  - How much of a multipart body is buffered, in bytes (1 KiB to 32 MiB), including uploaded files.
                  - The default is C(8388608).
                type: int
      force_https:
        description:
          - Redirects all requests to HTTPS, for the C(http) protocol only. If omitted, requests are served normally.
          - A redirect of every HTTP request to the same URL over HTTPS. Requests do not reach policies or members.
        type: dict
        suboptions:
          port:
            description:
              - HTTPS port to redirect to (1 to 65,535).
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
          - >-
            How the client's IP address is passed to members in C(X-Forwarded-For). With C(off), Ballast does not set
            C(X-Forwarded-Proto), C(X-Forwarded-Host) or C(X-Forwarded-Port) either.
          - The default is C(append).
        type: str
        choices:
          - append
          - replace
          - "off"
      header_max_bytes:
        description:
          - Maximum total size of the request headers, in bytes (1 KiB to 1 MiB).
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
                How long clients must use only HTTPS, in seconds (0 to 3,650 days). Set to 0 to make clients forget
                the policy.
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
          - Limits for each HTTP/2 or HTTP/3 client connection.
          - >-
            Limits for each HTTP/2 or HTTP/3 client connection. A client that exceeds a limit gets C(REFUSED_STREAM),
            or C(GOAWAY) with C(ENHANCE_YOUR_CALM) (C(H3_EXCESSIVE_LOAD) in HTTP/3), and the violation is counted.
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
      http3:
        description:
          - >-
            Whether clients of an C(https) virtual server can use HTTP/3 on the same ports over UDP, which firewalls
            must allow. Responses advertise it in an C(Alt-Svc) header.
          - The default is C(false).
        type: bool
      keep_alive:
        description:
          - >-
            Whether HTTP/1.1 client connections stay open between requests. If false, each is closed after one
            response.
          - The default is C(true).
        type: bool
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
      no_route_status:
        description:
          - >-
            Status for requests that no rule or filter handles, if the virtual server has no C(pool) (400 to 599). If
            omitted, it is 404.
        type: int
      persistence_cookie:
        description:
          - Options for the cookie of C(cookie) persistence. If omitted, the default settings apply.
          - Options for the cookie of C(cookie) persistence, whether the virtual server or a rule enables it.
        type: dict
        suboptions:
          always_secure:
            description:
              - >-
                Whether the cookie has the C(Secure) attribute even if the request used plain HTTP, as behind a proxy
                that terminates TLS and is not in C(trusted_proxies).
              - The default is C(false).
            type: bool
          cacheable_responses:
            description:
              - What to do when the cookie must be set on a response that a shared cache, such as a CDN, may store.
              - The default is C(make_private).
            type: str
            choices:
              - make_private
              - omit_cookie
              - unchanged
          domain:
            description:
              - >-
                C(Domain) attribute, such as C(example.com), which makes browsers send the cookie to subdomains as
                well. If omitted, the cookie applies only to the host that set it.
            type: str
          same_site:
            description:
              - C(SameSite) attribute.
              - The default is C(none).
            type: str
            choices:
              - none
              - lax
              - strict
          strip:
            description:
              - Whether to remove the cookie from requests, so that members never see it.
              - The default is C(false).
            type: bool
      quic:
        description:
          - QUIC settings, used if C(http3) is set.
          - QUIC settings for HTTP/3 clients. Changes apply to new connections.
        type: dict
        suboptions:
          alt_svc_max_age_s:
            description:
              - >-
                How long clients remember that HTTP/3 is available, in seconds (0 to 30 days). Set to 0 to send no
                C(Alt-Svc) header.
              - The default is C(86400).
            type: int
          alt_svc_port:
            description:
              - >-
                UDP port to advertise in C(Alt-Svc), if a device in front of Ballast translates ports. If omitted, it
                is the port that the client connected to.
            type: int
          early_data:
            description:
              - >-
                Whether returning clients can send requests before the handshake is complete (0-RTT), at the risk that
                an attacker makes a C(GET) run twice. C(GET), C(HEAD) and C(OPTIONS) requests without a body are
                forwarded at once with C(Early-Data: 1) (RFC 8470). All others wait for the handshake. Has no effect
                for server names that request client certificates.
              - The default is C(false).
            type: bool
          retry:
            description:
              - >-
                When clients must prove their address with a Retry packet before the handshake, which costs one round
                trip.
              - The default is C(auto).
            type: str
            choices:
              - auto
              - always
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
          - >-
            Timeout for the first byte of a member's response, in milliseconds (100 ms to 1 day). It also applies
            while a member does not read the request body. Each C(102 Processing) response restarts it.
          - The default is C(60000).
        type: int
      tcp_keep_alive_s:
        description:
          - >-
            Idle time before TCP keepalive probes are sent to clients, and the interval between them, in seconds (1 to
            32,767). It applies to new connections, which are closed after 4 unanswered probes. If omitted, none are
            sent.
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
      trusted_proxy_regions:
        description:
          - >-
            Regions whose networks are trusted like C(trusted_proxies) (up to 16), such as the published address list
            of a CDN. If this or C(client_address_header) is set, forwarding headers that visitors can forge, such as
            C(X-Forwarded-Host), are discarded.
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
            C(Upgrade) header (RFC 9110 §7.8). Over HTTP/2 and HTTP/3, only C(websocket) is supported (RFC 8441, RFC
            9220).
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
          - UDP port on which members decapsulate packets if C(tunnel) is C(gue) (1 to 65,535).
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
      server_names:
        description:
          - Allow and deny lists of TLS server names and HTTP hosts, for protocol C(tcp).
          - >-
            Filters TCP connections by the server name (SNI) in their TLS handshake, or the C(Host) of their first
            HTTP/1 request. Refused connections are reset.
        type: dict
        suboptions:
          allow:
            description:
              - >-
                The only names that are accepted (up to 1,024). C(*.example.com) matches all subdomains, but not
                C(example.com). If empty, all names outside C(deny) are accepted.
            type: list
            elements: str
          deny:
            description:
              - Names that are refused, even if C(allow) matches them (up to 1,024).
            type: list
            elements: str
          on_missing:
            description:
              - What happens to a connection that shows no name, such as TLS to an IP address, or another protocol.
              - The default is C(deny).
            type: str
            choices:
              - deny
              - allow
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
        Session persistence (sticky sessions): how a returning client is sent to the same member. All types except
        C(cookie) store clients in the pool's C(persistence_table). Traffic nodes share the table, so it survives a
        failover. If a client's member stops accepting requests, the client is assigned to another member and stays
        there.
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
          - >-
            C(variable): Uses the value of a variable that a policy rule sets, such as part of the path. Requests for
            which it is empty are load balanced normally.
        type: str
        choices:
          - none
          - cookie
          - source
          - header
          - application_cookie
          - variable
      name:
        description:
          - >-
            For C(cookie). Name of the cookie (an RFC 9110 token of 1 to 64 characters). Each pool other than the
            virtual server's own gets its own cookie, named with a suffix as in C(BALLAST-1f0c9a42).
          - For C(cookie). The default is C(BALLAST).
          - For C(header). Name of the header (an RFC 9110 token of 1 to 64 characters).
          - >-
            For C(application_cookie). Name of the cookie, such as C(JSESSIONID) (an RFC 9110 token of 1 to 64
            characters).
          - For C(variable). Name of the variable (1 to 64 letters, digits, C(_) and C(-)).
        type: str
      ttl_s:
        description:
          - >-
            For C(cookie). Cookie lifetime (C(Max-Age)), in seconds (0 to 400 days). If 0 or omitted, it is a session
            cookie.
          - For C(cookie). The default is C(0).
        type: int
      idle_timeout_s:
        description:
          - For C(source). How long a client is remembered after its last request, in seconds (1 second to 30 days).
          - For C(source). The default is C(1800).
          - For C(header). How long a client is remembered after its last request, in seconds (1 second to 30 days).
          - For C(header). The default is C(1800).
          - >-
            For C(application_cookie). How long a client is remembered after its last request, in seconds (1 second to
            30 days).
          - For C(application_cookie). The default is C(1800).
          - For C(variable). How long a value is remembered after its last request, in seconds (1 second to 30 days).
          - For C(variable). The default is C(1800).
        type: int
      ipv4_prefix_bits:
        description:
          - For C(source). Prefix length that groups IPv4 clients onto the same member (1 to 32).
          - For C(source). The default is C(32).
        type: int
      ipv6_prefix_bits:
        description:
          - >-
            For C(source). Prefix length that groups IPv6 clients onto the same member (1 to 128). A /64 is the usual
            allocation for one client.
          - For C(source). The default is C(64).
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
      - >-
        Name of the pool that receives traffic unless a policy routes it elsewhere. It can be omitted or empty for
        C(http) and C(https) with policies, filters or C(force_https); requests that nothing handles then get
        C(http.no_route_status).
    type: str
  port_ranges:
    description:
      - >-
        Additional port ranges to listen on (up to 16), such as C(8000-8010). Together they can cover up to 20,000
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
  security:
    description:
      - WAF exclusions and automatic bans.
    type: dict
    suboptions:
      auto_ban:
        description:
          - Bans repeat offenders on all nodes.
          - Bans an IPv4 address or an IPv6 /64 network that exceeds one of the limits. Set at least one.
        type: dict
        suboptions:
          duration_s:
            description:
              - How long a ban lasts, in seconds (1 second to 30 days).
              - The default is C(600).
            type: int
          login_failure_statuses:
            description:
              - >-
                Response statuses that mean a failed login at these paths (1 to 64, each 200 to 599). Use 200 if the
                application shows the form again.
              - The default is C(401, 403).
            type: list
            elements: int
          login_failures:
            description:
              - >-
                Failed logins within the window, at an authentication filter or at one of C(login_paths) (1 to
                1,000,000).
            type: int
          login_paths:
            description:
              - >-
                Paths to which the application's login form is posted (up to 64). C(*) matches one segment, and a
                final C(**) the rest of the path. A path that names a script, such as C(/login.php), also covers the
                paths below it.
            type: list
            elements: str
          rate_limit_hits:
            description:
              - >-
                Requests and connections that rate limits and C(source_limits) may refuse within the window (1 to
                1,000,000).
            type: int
          waf_blocks:
            description:
              - Requests that the WAF may block within the window (1 to 1,000,000).
            type: int
          window_s:
            description:
              - The window for the limits, in seconds (1 second to 1 day).
              - The default is C(60).
            type: int
      exempt_sources:
        description:
          - Networks that are never banned or challenged (up to 1,024). Trusted proxies are never banned either.
        type: list
        elements: str
      export_top_lists:
        description:
          - >-
            Whether the Prometheus metrics include the ten most blocked sources, paths and JA4 fingerprints. Everyone
            who can read the metrics then sees them.
          - The default is C(false).
        type: bool
      waf_exclusions:
        description:
          - >-
            False positives that the WAF ignores (up to 1,000). They apply to the C(waf) filters of the virtual server
            and of its rules.
        type: list
        elements: dict
        suboptions:
          host:
            description:
              - Only for this host name.
            type: str
          path:
            description:
              - Only for this path. C(*) matches one segment, and a final C(**) matches the rest.
            type: str
          rule_ids:
            description:
              - IDs of the rules (up to 64). If empty, all rules skip the target.
            type: list
            elements: int
          target:
            description:
              - >-
                A SecLang target (1 to 2,048 bytes), such as C(ARGS:text) or C(REQUEST_COOKIES:/^_ga/). If omitted,
                the rules do not run at all.
            type: str
  site_policies:
    description:
      - >-
        Names of the policies that run first for the requests of every site, in order (up to 16). Sites cannot disable
        their protection. The virtual server's own C(policies) and filters apply only to requests that match no site.
    type: list
    elements: str
  sites_only:
    description:
      - >-
        Whether the virtual server only serves sites. It then has no C(pool), C(policies) or filters of its own, and
        needs no certificate. Requests that match no site get C(http.no_route_status).
      - The default is C(false).
    type: bool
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
      on_excess:
        description:
          - >-
            What happens to a connection over a limit: C(close) closes it at once, and C(respond) (for C(http) and
            C(https) only) sends 429 first.
          - The default is C(close).
        type: str
        choices:
          - close
          - respond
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
            Separate TLS settings for specific server names (up to 64). They are selected by SNI: exact names take
            precedence over wildcards, and longer wildcards over shorter ones.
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
                Whether to pass the client's identity to members in request headers. C(X-Client-Verify) is C(SUCCESS),
                C(NONE) or C(FAILED). If the certificate was verified, members also receive C(X-Client-Subject),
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
              - optional_unverified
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
      - >-
        SNI routing, for the C(tls_passthrough) protocol. If omitted, all connections go to C(pool). With C(https),
        its C(routes) name the hosts whose connections are forwarded without decryption.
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
      non_tls_routes:
        description:
          - >-
            Routes for connections that do not start with a TLS handshake (up to 16), such as SSH. The first matching
            route wins. A connection that matches none is reset.
        type: list
        elements: dict
        suboptions:
          pool:
            description:
              - Name of the pool that receives matching connections.
            type: str
            required: true
          prefix:
            description:
              - String that the client's data must start with (1 to 256 bytes), such as C(SSH-2.0).
            type: str
          prefix_hex:
            description:
              - >-
                Bytes that the client's data must start with, in hexadecimal (1 to 256 bytes). Not allowed with
                C(prefix).
            type: str
      routes:
        description:
          - >-
            Routes from server names to pools (up to 1,000). Together they can have up to 10,000 names. Exact names
            take precedence over wildcards, and longer wildcards over shorter ones. Among routes for the same name,
            the first match wins.
        type: list
        elements: dict
        suboptions:
          alpn_protocols:
            description:
              - >-
                ALPN protocols (RFC 7301) to match (up to 16), such as C(h2). The client must offer at least one of
                them. If empty, the route matches regardless of ALPN.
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
      silent_pool:
        description:
          - >-
            Name of the pool for clients that send nothing within C(hello_timeout_ms), because they wait for the
            server to speak first. If omitted, they are reset.
        type: str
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
      quic_lb:
        description:
          - >-
            Whether a packet goes to the member that its QUIC connection ID names (QUIC-LB), so that a QUIC connection
            keeps its member when the client's address changes. Members need a C(quic_server_id). Sessions that name
            no available member are balanced as usual.
          - The default is C(false).
        type: bool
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
    # For the first virtual server in a kernel mode, each node loads the XDP program.
    wait_timeout: 60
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
