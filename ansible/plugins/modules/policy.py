#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages policies."""

from __future__ import annotations

DOCUMENTATION = r"""
module: policy
short_description: Manage policies
description:
  - >-
    An ordered list of rules that route, modify or reject HTTP requests. The first matching rule with a final action
    decides; if there is none, the request goes to the virtual server's pool.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  rules:
    description:
      - Rules, in evaluation order (up to 20,000).
    type: list
    elements: dict
    suboptions:
      access_log:
        description:
          - >-
            Whether matching requests are written to the access log. If true, all of them are logged, regardless of
            the virtual server's C(enabled), C(sample_percent) and C(failures_only). If omitted, those settings apply.
        type: bool
      action:
        description:
          - Action to take on matching requests. If omitted, the action is C(continue).
          - >-
            The action of a rule: the string C("continue"), C("stop") or C("close"), or an object with exactly one
            field, such as C({"pool": "web"}).
          - The default is C(continue).
        type: raw
      allow_sources:
        description:
          - >-
            Addresses and networks that may send matching requests (up to 1,024). Other clients get 403, regardless of
            the action and of their credentials. If omitted, all addresses are allowed.
        type: list
        elements: str
      body_max_bytes:
        description:
          - >-
            Maximum size of the request body, in bytes. It replaces the virtual server's C(body_max_bytes), and can be
            higher or lower. Larger requests get 413.
        type: int
      deny_regions:
        description:
          - Regions whose clients are denied with 403, regardless of the action (up to 1,024).
        type: list
        elements: str
      filters:
        description:
          - Filters for matching requests, such as compression, caching and authentication.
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
                type: str
                required: true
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
                    type: int
                    required: true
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
                type: str
                required: true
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
                    type: int
                    required: true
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
                type: list
                elements: str
                required: true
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
                type: list
                elements: str
                required: true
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
                type: list
                elements: dict
                required: true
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
                type: str
                required: true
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
                    type: int
                    required: true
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
                type: list
                elements: str
                required: true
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
                type: str
                required: true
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
      keep_alive:
        description:
          - >-
            Whether an HTTP/1.1 client connection stays open after the response. If omitted, the virtual server's
            C(keep_alive) applies.
        type: bool
      mirror:
        description:
          - Copies a percentage of requests to another pool (traffic mirroring). That pool's responses are discarded.
          - >-
            Traffic mirroring: sends copies of requests to another pool.
        type: dict
        suboptions:
          percent:
            description:
              - Percentage of requests to mirror, sampled at random (0 to 100).
              - The default is C(100).
            type: int
          pool:
            description:
              - Name of the pool that receives the copies.
            type: str
            required: true
      name:
        description:
          - >-
            Name of the rule, unique within the policy. Hit counts, rate limits and split assignments are keyed by
            this name.
        type: str
        required: true
      persistence:
        description:
          - >-
            Session persistence (sticky sessions) for matching requests. If omitted, the virtual server's setting
            applies.
          - >-
            Session persistence (sticky sessions): how a returning client is sent to the same member. All types except
            C(cookie) store clients in the pool's C(persistence_table). Traffic nodes share the table, so it survives
            a failover. If a client's member stops accepting requests, the client is assigned to another member and
            stays there.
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
                C(application_cookie): Uses the application's own session cookie. A client sticks to the member that
                set the cookie; an unknown cookie value is bound to the member that serves the request.
              - >-
                C(variable): Uses the value of a variable that a policy rule sets, such as part of the path. Requests
                for which it is empty are load balanced normally.
            type: str
            choices:
              - none
              - cookie
              - source
              - header
              - application_cookie
              - variable
            required: true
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
                For C(cookie). Cookie lifetime (C(Max-Age)), in seconds (0 to 400 days). If 0 or omitted, it is a
                session cookie.
              - For C(cookie). The default is C(0).
            type: int
          idle_timeout_s:
            description:
              - >-
                For C(source). How long a client is remembered after its last request, in seconds (1 second to 30
                days).
              - For C(source). The default is C(1800).
              - >-
                For C(header). How long a client is remembered after its last request, in seconds (1 second to 30
                days).
              - For C(header). The default is C(1800).
              - >-
                For C(application_cookie). How long a client is remembered after its last request, in seconds (1
                second to 30 days).
              - For C(application_cookie). The default is C(1800).
              - >-
                For C(variable). How long a value is remembered after its last request, in seconds (1 second to 30
                days).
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
                For C(source). Prefix length that groups IPv6 clients onto the same member (1 to 128). A /64 is the
                usual allocation for one client.
              - For C(source). The default is C(64).
            type: int
      queue_priority:
        description:
          - >-
            Priority of a request that is queued for a member (-100 to 100). Higher values are served first. If
            omitted, the virtual server's C(queue_priority) applies.
        type: int
      rate_limits:
        description:
          - Rate limits per client or other key (up to 8). Requests over a limit get 429.
        type: list
        elements: dict
        suboptions:
          across_policies:
            description:
              - >-
                Whether C(zone) is shared with equal limits in all policies and sites that also set this. A scoped
                account cannot join a zone that is used outside its scope.
              - The default is C(false).
            type: bool
          burst:
            description:
              - Number of requests allowed in a burst (1 to 10,000,000). If omitted, it equals C(requests).
            type: int
          interval_s:
            description:
              - Length of the interval, in seconds (1 second to 1 day).
              - The default is C(1).
            type: int
          key:
            description:
              - >-
                Request attributes that together form the rate limit key (1 to 8). A missing attribute counts as an
                empty value, so clients cannot bypass the limit by omitting it.
              - The default is C(address).
            type: list
            elements: raw
          requests:
            description:
              - Number of requests allowed per interval, spread evenly over it (1 to 10,000,000).
            type: int
            required: true
          status:
            description:
              - Status for requests over the limit (400 to 599). If omitted, it is 429.
            type: int
          zone:
            description:
              - >-
                Name of a counter that several rules of this policy share. Their limits must have the same key, rate
                and burst. If omitted, the limit has its own counter.
            type: str
      request_headers:
        description:
          - Changes to the request headers sent to the member.
          - Header changes, applied in the order C(remove), C(replace), C(expires_s), C(set), C(add).
        type: dict
        suboptions:
          add:
            description:
              - >-
                Headers to add, keeping any existing values (up to 64). Values can contain variables such as
                C(${client_address}).
            type: dict
          content_types:
            description:
              - >-
                For responses only: the media types that these changes apply to (up to 64), such as C(text/html) or
                C(image/*). The response must also have one of the listed statuses, if any. If omitted, they apply to
                every type.
            type: list
            elements: str
          except_content_types:
            description:
              - >-
                For responses only: the media types that these changes do not apply to (up to 64). With either list, a
                304 response without C(Content-Type) is left unchanged.
            type: list
            elements: str
          expires_s:
            description:
              - >-
                For responses only: sets C(Cache-Control: max-age) and C(Expires) to this lifetime, in seconds (0 to
                3,650 days). Set to 0 for C(no-cache). Unless statuses are listed, it applies only to statuses 200 to
                399.
            type: int
          remove:
            description:
              - Names of the headers to remove (up to 64).
            type: list
            elements: str
          replace:
            description:
              - Regular expression replacements within header values (up to 64).
            type: list
            elements: dict
            suboptions:
              name:
                description:
                  - Name of the header.
                type: str
                required: true
              pattern:
                description:
                  - Regular expression to search for (up to 1,024 bytes).
                type: str
                required: true
              to:
                description:
                  - >-
                    Replacement, as a template. Use C($1) to C($9) for capture groups. A line that becomes empty is
                    removed.
                type: str
                required: true
          set:
            description:
              - >-
                Headers to set, replacing any existing values (up to 64). Values can contain variables such as
                C(${client_address}).
            type: dict
          status_ranges:
            description:
              - >-
                For responses only: ranges of statuses that these changes apply to (up to 64), such as C(200-399).
            type: list
            elements: str
          statuses:
            description:
              - >-
                For responses only: the statuses that these changes apply to (up to 64, each 100 to 599). If this and
                C(status_ranges) are omitted, they apply to every response.
            type: list
            elements: int
      require_jwt:
        description:
          - >-
            Requires a valid JSON Web Token (JWT). Requests without one get 401; requests whose token lacks the
            required claims get 403.
          - >-
            JWT validation: requests must carry a valid token (RFC 7519).
        type: dict
        suboptions:
          claims:
            description:
              - >-
                Required claims, by name (up to 32). A name that starts with C(/) is a JSON pointer into the claims,
                such as C(/realm_access/roles).
            type: dict
          provider:
            description:
              - Name of the JWT provider that defines the keys, issuer and audience.
            type: str
            required: true
          scopes:
            description:
              - >-
                Required scopes (up to 32). All of them must be in the token's C(scope) (RFC 8693 §4.2) or C(scp)
                claim.
            type: list
            elements: str
          token_from:
            description:
              - >-
                Header, query parameter or cookie that contains the token. If omitted, the token must be in
                C(Authorization: Bearer).
              - >-
                Where to look for the token. Set at least one field. If a request has several tokens, all must be
                valid, and claims come from the first in the order header, query, cookie.
            type: dict
            suboptions:
              cookie:
                description:
                  - Cookie that contains the token.
                type: str
              header:
                description:
                  - >-
                    Request header that contains the token. The prefix C(Bearer) is required for C(Authorization), and
                    optional for other headers.
                type: str
              query:
                description:
                  - Query parameter that contains the token. Its value is masked in the access log.
                type: str
      response_headers:
        description:
          - Changes to the response headers sent to the client.
          - Header changes, applied in the order C(remove), C(replace), C(expires_s), C(set), C(add).
        type: dict
        suboptions:
          add:
            description:
              - >-
                Headers to add, keeping any existing values (up to 64). Values can contain variables such as
                C(${client_address}).
            type: dict
          content_types:
            description:
              - >-
                For responses only: the media types that these changes apply to (up to 64), such as C(text/html) or
                C(image/*). The response must also have one of the listed statuses, if any. If omitted, they apply to
                every type.
            type: list
            elements: str
          except_content_types:
            description:
              - >-
                For responses only: the media types that these changes do not apply to (up to 64). With either list, a
                304 response without C(Content-Type) is left unchanged.
            type: list
            elements: str
          expires_s:
            description:
              - >-
                For responses only: sets C(Cache-Control: max-age) and C(Expires) to this lifetime, in seconds (0 to
                3,650 days). Set to 0 for C(no-cache). Unless statuses are listed, it applies only to statuses 200 to
                399.
            type: int
          remove:
            description:
              - Names of the headers to remove (up to 64).
            type: list
            elements: str
          replace:
            description:
              - Regular expression replacements within header values (up to 64).
            type: list
            elements: dict
            suboptions:
              name:
                description:
                  - Name of the header.
                type: str
                required: true
              pattern:
                description:
                  - Regular expression to search for (up to 1,024 bytes).
                type: str
                required: true
              to:
                description:
                  - >-
                    Replacement, as a template. Use C($1) to C($9) for capture groups. A line that becomes empty is
                    removed.
                type: str
                required: true
          set:
            description:
              - >-
                Headers to set, replacing any existing values (up to 64). Values can contain variables such as
                C(${client_address}).
            type: dict
          status_ranges:
            description:
              - >-
                For responses only: ranges of statuses that these changes apply to (up to 64), such as C(200-399).
            type: list
            elements: str
          statuses:
            description:
              - >-
                For responses only: the statuses that these changes apply to (up to 64, each 100 to 599). If this and
                C(status_ranges) are omitted, they apply to every response.
            type: list
            elements: int
      rewrite:
        description:
          - Rewrites the host, path or query string sent to the member.
          - >-
            A rewrite of the request sent to the member. The client does not see it. Values are templates, which can
            contain variables such as C(${host}), C(${path}), C(${query}), C(${header.NAME}) and C(${var.NAME}).
        type: dict
        suboptions:
          host:
            description:
              - >-
                New value of the C(Host) header, with an optional port, as in C(app.internal:8080). It does not change
                which member is contacted. If omitted, the host is unchanged.
            type: str
          path:
            description:
              - How to rewrite the path. If omitted, the path is unchanged.
              - >-
                A path rewrite, with exactly one field. The result always starts with C(/), and bytes that are not
                valid in a path are percent-encoded (C(%XX)).
            type: dict
            suboptions:
              set:
                description:
                  - Replaces the whole path.
                type: str
              prefix:
                description:
                  - Replaces a path prefix.
                  - A path prefix replacement. Paths without the prefix are unchanged.
                type: dict
                suboptions:
                  from:
                    description:
                      - >-
                        Prefix to replace, matched on whole segments. For example, C(/api) matches C(/api) and
                        C(/api/x), but not C(/apix).
                    type: str
                    required: true
                  to:
                    description:
                      - Replacement prefix. Use C(/) to strip the prefix.
                    type: str
                    required: true
              regex:
                description:
                  - Replaces the first match of a regular expression.
                  - A regular expression replacement in the path. Paths that do not match are unchanged.
                type: dict
                suboptions:
                  pattern:
                    description:
                      - Regular expression to search for (up to 1,024 bytes).
                    type: str
                    required: true
                  to:
                    description:
                      - Replacement string. Use C($1) to C($9) for capture groups.
                    type: str
                    required: true
          query:
            description:
              - How to rewrite the query string. If omitted, the query string is unchanged.
              - >-
                How to handle the query string: C("keep"), C("drop") or C({"set": "a=1"}).
              - The default is C(keep).
            type: raw
      timeouts:
        description:
          - Timeouts that override the virtual server's for matching requests.
          - Timeout overrides for a rule. An omitted timeout keeps the virtual server's value.
        type: dict
        suboptions:
          body_idle_timeout_ms:
            description:
              - >-
                Idle timeout while receiving the request body, in milliseconds (100 ms to 1 day). It overrides the
                virtual server's C(body_idle_timeout_ms) wherever that applies.
            type: int
          response_idle_timeout_ms:
            description:
              - Idle timeout while receiving the member's response, in milliseconds (100 ms to 1 day).
            type: int
          response_timeout_ms:
            description:
              - Timeout for the first byte of the member's response, in milliseconds (100 ms to 1 day).
            type: int
          tunnel_idle_timeout_ms:
            description:
              - >-
                Idle timeout for upgraded (WebSocket) connections, in milliseconds (100 ms to 1 day). Traffic in
                either direction resets it.
            type: int
      variables:
        description:
          - >-
            Variables to set, in order (up to 16). Templates in this and later rules read them as C(${var.NAME}), and
            later rules can match them with the C(variable) condition.
        type: list
        elements: dict
        suboptions:
          divide_by:
            description:
              - >-
                Reads the value as a non-negative integer and divides it by this number, rounding down (1 to
                4,294,967,295). Use it to group numeric IDs.
            type: int
          extract:
            description:
              - >-
                Regular expression to search the value for (up to 1,024 bytes). The variable gets the first capture
                group, or the whole match if there is no group.
            type: str
          name:
            description:
              - >-
                Name of the variable: 1 to 64 letters, digits, C(_) and C(-).
            type: str
            required: true
          value:
            description:
              - The value, as a template such as C(${header.X-Tenant}). JWT claims and secrets are not available.
            type: str
            required: true
      when:
        description:
          - Condition that a request must match. If omitted, the rule matches every request.
          - >-
            A condition on a request, such as C({"host": ["example.com"]}) or C({"all": [...]}). A list of hosts,
            methods, media types, networks or regions has 1 to 1,024 entries and matches if any entry does. A rule can
            have up to 256 conditions, nested up to 8 levels deep. Hosts, methods, media types and header names are
            case-insensitive; everything else is case-sensitive. Regular expressions (up to 1,024 bytes) use RE2
            syntax, without lookaround or backreferences. They operate on bytes and match anywhere unless anchored;
            `(?i)` ignores ASCII case.
        type: dict
        suboptions:
          host:
            description:
              - >-
                Matches the host name, without the port. Use an exact name such as C(example.com), or C(*.example.com)
                for subdomains at any depth.
            type: list
            elements: str
          path:
            description:
              - >-
                Matches the normalized path. Normalization turns C(%41) into C(A), C(//) into C(/), and C(/a/../b)
                into C(/b).
              - >-
                A path match, with exactly one field: C({"exact": "/login"}), C({"prefix": "/api"}),
                C({"prefix_ignore_case": "/admin"}) or C({"regex": "^/v[0-9]+/"}).
            type: dict
            suboptions:
              exact:
                description:
                  - Matches this exact path.
                type: str
              prefix:
                description:
                  - >-
                    Matches this path and everything under it. Both C(/api) and C(/api/) match C(/api) and C(/api/x),
                    but not C(/apix).
                type: str
              prefix_ignore_case:
                description:
                  - >-
                    Matches a path prefix, ignoring case. Use it to protect paths on case-insensitive backends (IIS,
                    Express), where C(/Admin) would bypass a C(prefix) rule for C(/admin).
                type: str
              regex:
                description:
                  - Matches the path against a regular expression.
                type: str
          method:
            description:
              - >-
                Matches the request method, such as C(GET). It also matches C(get), because many applications treat
                the two alike.
            type: list
            elements: str
          header:
            description:
              - Matches a request header.
              - >-
                A match on a header, cookie, query parameter or variable. Set at most one of C(equals), C(prefix) and
                C(regex); with only C(name), it matches if the field is present.
            type: dict
            suboptions:
              count:
                description:
                  - >-
                    Exact number of occurrences that must match (1 to 1,024). Each header line is one occurrence. If
                    omitted, one or more must match.
                type: int
              equals:
                description:
                  - Exact value to match (up to 4,096 bytes).
                type: str
              name:
                description:
                  - >-
                    Name of the header, cookie, query parameter or variable. If it occurs more than once, any
                    occurrence can match.
                type: str
                required: true
              prefix:
                description:
                  - Prefix that the value must start with (up to 4,096 bytes).
                type: str
              regex:
                description:
                  - Regular expression that the value must match (up to 1,024 bytes).
                type: str
          cookie:
            description:
              - Matches a cookie.
              - >-
                A match on a header, cookie, query parameter or variable. Set at most one of C(equals), C(prefix) and
                C(regex); with only C(name), it matches if the field is present.
            type: dict
            suboptions:
              count:
                description:
                  - >-
                    Exact number of occurrences that must match (1 to 1,024). Each header line is one occurrence. If
                    omitted, one or more must match.
                type: int
              equals:
                description:
                  - Exact value to match (up to 4,096 bytes).
                type: str
              name:
                description:
                  - >-
                    Name of the header, cookie, query parameter or variable. If it occurs more than once, any
                    occurrence can match.
                type: str
                required: true
              prefix:
                description:
                  - Prefix that the value must start with (up to 4,096 bytes).
                type: str
              regex:
                description:
                  - Regular expression that the value must match (up to 1,024 bytes).
                type: str
          query:
            description:
              - Matches a query parameter. The name and value are URL-decoded first.
              - >-
                A match on a header, cookie, query parameter or variable. Set at most one of C(equals), C(prefix) and
                C(regex); with only C(name), it matches if the field is present.
            type: dict
            suboptions:
              count:
                description:
                  - >-
                    Exact number of occurrences that must match (1 to 1,024). Each header line is one occurrence. If
                    omitted, one or more must match.
                type: int
              equals:
                description:
                  - Exact value to match (up to 4,096 bytes).
                type: str
              name:
                description:
                  - >-
                    Name of the header, cookie, query parameter or variable. If it occurs more than once, any
                    occurrence can match.
                type: str
                required: true
              prefix:
                description:
                  - Prefix that the value must start with (up to 4,096 bytes).
                type: str
              regex:
                description:
                  - Regular expression that the value must match (up to 1,024 bytes).
                type: str
          content_type:
            description:
              - >-
                Matches the media type of the request body, such as C(application/json) or C(text/*). Parameters are
                ignored.
            type: list
            elements: str
          source:
            description:
              - Matches the client's IP address against networks in CIDR notation.
            type: list
            elements: str
          region:
            description:
              - Matches the client's IP address against the named regions.
            type: list
            elements: str
          scheme:
            description:
              - Matches the scheme that the client used, as reported by a trusted proxy if there is one.
            type: str
            choices:
              - http
              - https
          port:
            description:
              - Matches the port that the client connected to, as reported by a trusted proxy if there is one.
            type: list
            elements: int
          sni:
            description:
              - >-
                Matches the server name (SNI) of the TLS handshake. Use an exact name, or C(*.example.com) for
                subdomains at any depth. It never matches without TLS or without a name.
            type: list
            elements: str
          client_certificate:
            description:
              - >-
                Matches the client certificate (mTLS) that this virtual server verified. C({}) matches any verified
                certificate.
              - >-
                A match on a verified client certificate. Set at most one of C(equals), C(prefix) and C(regex); with
                none, it matches if the certificate has the field.
            type: dict
            suboptions:
              equals:
                description:
                  - Exact value to match (up to 4,096 bytes).
                type: str
              field:
                description:
                  - The field to compare. If it has several values, any of them can match.
                  - The default is C(fingerprint).
                type: str
                choices:
                  - fingerprint
                  - subject
                  - common_name
                  - issuer
                  - san
                  - serial
              prefix:
                description:
                  - Prefix that the value must start with (up to 4,096 bytes).
                type: str
              regex:
                description:
                  - Regular expression that the value must match (up to 1,024 bytes).
                type: str
          uri:
            description:
              - Matches the normalized path and the query string together, as in C(/search?q=a%20b).
              - A match on the path and query string.
            type: dict
            suboptions:
              regex:
                description:
                  - Regular expression to search for (up to 1,024 bytes). The query string is not decoded.
                type: str
                required: true
          variable:
            description:
              - Matches a variable that an earlier rule set. An empty variable counts as not set.
              - >-
                A match on a header, cookie, query parameter or variable. Set at most one of C(equals), C(prefix) and
                C(regex); with only C(name), it matches if the field is present.
            type: dict
            suboptions:
              count:
                description:
                  - >-
                    Exact number of occurrences that must match (1 to 1,024). Each header line is one occurrence. If
                    omitted, one or more must match.
                type: int
              equals:
                description:
                  - Exact value to match (up to 4,096 bytes).
                type: str
              name:
                description:
                  - >-
                    Name of the header, cookie, query parameter or variable. If it occurs more than once, any
                    occurrence can match.
                type: str
                required: true
              prefix:
                description:
                  - Prefix that the value must start with (up to 4,096 bytes).
                type: str
              regex:
                description:
                  - Regular expression that the value must match (up to 1,024 bytes).
                type: str
          pool_down:
            description:
              - Matches while a pool has too few available members on the node that handles the request.
              - >-
                A test of a pool's members. A member is available if it is enabled, has a weight, passes its monitors
                and is not ejected.
            type: dict
            suboptions:
              min_members:
                description:
                  - >-
                    The pool counts as down while fewer members than this are available (1 to 10,000). If omitted, it
                    is down when none is.
                type: int
              pool:
                description:
                  - Name of the pool.
                type: str
                required: true
          all:
            description:
              - Matches if all of these conditions match (AND). An empty list always matches.
            type: list
            elements: dict
          any:
            description:
              - Matches if any of these conditions matches (OR). An empty list never matches.
            type: list
            elements: dict
          not:
            description:
              - Matches if this condition does not match (NOT).
              - >-
                A condition on a request, such as C({"host": ["example.com"]}) or C({"all": [...]}). A list of hosts,
                methods, media types, networks or regions has 1 to 1,024 entries and matches if any entry does. A rule
                can have up to 256 conditions, nested up to 8 levels deep. Hosts, methods, media types and header
                names are case-insensitive; everything else is case-sensitive. Regular expressions (up to 1,024 bytes)
                use RE2 syntax, without lookaround or backreferences. They operate on bytes and match anywhere unless
                anchored; `(?i)` ignores ASCII case.
            type: dict
  secrets:
    description:
      - >-
        Named secrets that request headers can reference as C(${secret.NAME}). Write-only, and encrypted at rest. An
        omitted secret keeps its stored value; a secret that no header references is deleted.
    type: dict
"""

EXAMPLES = r"""
- name: Restrict /admin to the office networks, and rate-limit clients
  ballast.lb.policy:
    name: shop
    rules:
      - name: administration
        when:
          all:
            - path: {prefix: /admin}
            - not: {region: [offices]}
        action:
          respond: {status: 403}
      - name: rate
        rate_limits:
          - {key: [address], requests: 100, interval_s: 1}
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

from ..module_utils._options.policy import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("policies", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
