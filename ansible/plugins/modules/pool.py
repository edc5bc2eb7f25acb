#!/usr/bin/python
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# Made by tools/generate.py from the OpenAPI document of the API.
"""Manages pools."""

from __future__ import annotations

DOCUMENTATION = r"""
module: pool
short_description: Manage pools
description:
  - A group of backend servers (members) and the algorithm that balances load across them.
author:
  - Ballast (@ballast-lb)
extends_documentation_fragment:
  - ballast.lb.connection
  - ballast.lb.change
  - ballast.lb.resource
  - ballast.lb.change.provisional
  - ballast.lb.resource.replaceable
options:
  accept_repeated_length:
    description:
      - >-
        Whether to accept HTTP/1.1 responses that repeat C(Transfer-Encoding: chunked) or an identical
        C(Content-Length). This happens when both an application and its framework set the header; clients receive it
        once. If false, such responses cause a 502 (C(upstream_protocol)) and fail health checks.
      - The default is C(false).
    type: bool
  adaptive:
    description:
      - Mode and bounds, for the C(adaptive) algorithm only. If omitted, the default settings apply.
      - Settings of the C(adaptive) algorithm, which learns each member's latency and error rate.
    type: dict
    suboptions:
      frozen:
        description:
          - >-
            Whether to stop learning and keep the current weights. A node that restarts uses the configured weights
            until this is false again.
          - The default is C(false).
        type: bool
      holdout_percent:
        description:
          - >-
            Percentage of requests that use plain C(p2c), as a control group (0 to 50). It drops to a fifth while a
            gain is measured. If there is no gain, the pool reverts to C(p2c). If 0, nothing is measured and the pool
            never reverts.
          - The default is C(5).
        type: int
      load_reports:
        description:
          - >-
            Whether to use ORCA load reports (C(endpoint-load-metrics)) from members. The headers are always removed
            from the responses of an adaptive pool.
          - The default is C(true).
        type: bool
      max_share_percent:
        description:
          - Largest share that a member gets, in percent of its configured share (100 to 1,000).
          - The default is C(300).
        type: int
      min_share_percent:
        description:
          - >-
            Smallest share that an available member gets, in percent of its configured share (1 to 100). These
            requests detect its recovery.
          - The default is C(2).
        type: int
      mode:
        description:
          - Whether the learned weights are used or only reported.
          - The default is C(auto).
        type: str
        choices:
          - advise
          - auto
  adaptive_concurrency:
    description:
      - >-
        Adjusts the pool's concurrency limit automatically, based on latency. Requests over the limit get 503
        C(concurrency_limit). If omitted, there is no adaptive limit.
      - >-
        An adaptive per-node limit on concurrent requests to a pool, for C(http) and C(https). The limit is derived by
        comparing the members' current latency with their baseline latency without load.
    type: dict
    suboptions:
      jitter_percent:
        description:
          - >-
            Maximum random delay added to C(min_rtt_interval_ms), in percent (0 to 100). It keeps nodes from measuring
            at the same time.
          - The default is C(15).
        type: int
      max_limit:
        description:
          - Upper bound of the concurrency limit (C(min_limit) to 1,000,000).
          - The default is C(1000).
        type: int
      min_limit:
        description:
          - >-
            Lower bound of the concurrency limit (1 to 1,000,000). This is also the limit while the baseline latency
            is measured.
          - The default is C(3).
        type: int
      min_rtt_interval_ms:
        description:
          - >-
            Interval at which the baseline latency (minimum RTT) is measured, in milliseconds (1 second to 1 hour).
            Each measurement is delayed by up to C(jitter_percent).
          - The default is C(60000).
        type: int
      min_rtt_request_count:
        description:
          - Number of requests whose median latency becomes the baseline (5 to 1,000).
          - The default is C(50).
        type: int
      sample_window_ms:
        description:
          - Interval at which the limit is recalculated, in milliseconds (10 to 60,000).
          - The default is C(100).
        type: int
      tolerance_percent:
        description:
          - Latency increase over the baseline that is not treated as overload, in percent (0 to 500).
          - The default is C(25).
        type: int
  algorithm:
    description:
      - Load balancing algorithm that selects a member for each request or connection.
      - The default is C(round_robin).
    type: str
    choices:
      - adaptive
      - consistent_hash
      - first
      - least_connections
      - least_time
      - p2c
      - peak_ewma
      - random
      - round_robin
      - source_hash
  circuit_breaker:
    description:
      - Per-node limits on concurrent requests and retries to the pool. If omitted, there are no limits.
      - >-
        Per-node limits on concurrent requests to a pool. To limit waiting requests, use C(queue.max_count); to remove
        failing members, use C(outlier_ejection).
    type: dict
    suboptions:
      request_max_count:
        description:
          - >-
            Maximum number of concurrent requests, TCP connections or UDP sessions across all members (1 to
            1,000,000). Excess requests fail with 503 C(circuit_open). If omitted, there is no limit.
        type: int
      retry_max_count:
        description:
          - >-
            Maximum number of concurrent retries (1 to 1,000,000). Beyond it, a request is not retried and fails with
            the error of its last attempt. This applies in addition to the C(retry) budget. If omitted, there is no
            limit.
        type: int
  connect_timeout_ms:
    description:
      - Timeout for connecting to a member, in milliseconds (10 ms to 1 day).
      - The default is C(3000).
    type: int
  consistent_hash:
    description:
      - Hash key and load bound, for the C(consistent_hash) algorithm only. If omitted, the default settings apply.
      - Settings for the C(consistent_hash) algorithm.
    type: dict
    suboptions:
      key:
        description:
          - >-
            Request attribute to hash. Defaults to the client's IP address, which is also used for TCP connections and
            for requests that lack the attribute.
          - The request attribute used as the hash key.
        type: dict
        suboptions:
          type:
            description:
              - >-
                C(cookie): The value of a cookie.
              - >-
                C(header): The value of a header. If it occurs more than once, the first value is used.
              - >-
                C(path): The path, without the query string.
              - >-
                C(query): The raw value of a query parameter, without URL decoding.
              - >-
                C(source_address): The client's IP address.
            type: str
            choices:
              - cookie
              - header
              - path
              - query
              - source_address
          name:
            description:
              - For C(cookie). Name of the cookie (1 to 128 characters).
              - For C(header). Name of the header, case-insensitive (1 to 128 characters).
              - For C(query). Name of the parameter, exactly as it appears in the URL (1 to 128 characters).
            type: str
      load_excess_percent:
        description:
          - >-
            How far a member may exceed its fair share of requests in flight, in percent (1 to 1,000). Excess requests
            go to the next member for their key (Mirrokni, Thorup and Zadimoghaddam, "Consistent Hashing with Bounded
            Loads", 2018). If omitted, load is not bounded.
        type: int
      table_size:
        description:
          - >-
            Number of slots in the lookup table (251 to 655,373). It must be a prime. About 100 slots per unit of
            weight balance the load to within 1%.
          - The default is C(65537).
        type: int
  discovered_states:
    description:
      - >-
        The members from C(dns_members) and C(services) that are out of service (up to 256). Set by draining,
        disabling or enabling a member. An update of the pool keeps the stored list.
    type: list
    elements: dict
    suboptions:
      admin_state:
        description:
          - Administrative state of the member.
        type: str
        choices:
          - disabled
          - draining
          - enabled
          - forced_offline
        required: true
      drain_until_ms:
        description:
          - Drain deadline, in milliseconds since the Unix epoch. If omitted, there is none.
        type: int
      member:
        description:
          - Name of the member when its state was set.
        type: str
        required: true
  dns_members:
    description:
      - Host names for DNS service discovery (up to 64). Each resolved address becomes a member.
    type: list
    elements: dict
    suboptions:
      address_max_count:
        description:
          - >-
            Maximum number of addresses used as members (1 to 256). If DNS returns more, current members are
            preferred, and then the lowest addresses. Up to the same number of additional addresses can be draining.
          - The default is C(32).
        type: int
      admin_state:
        description:
          - >-
            Administrative state of all addresses of this name. If omitted, an existing entry keeps its state and a
            new entry is enabled.
        type: str
        choices:
          - disabled
          - draining
          - enabled
          - forced_offline
      connection_limit:
        description:
          - >-
            Maximum number of concurrent requests or TCP connections to each address, per node (1 to 1,000,000). If
            omitted, there is no limit.
        type: int
      drain_s:
        description:
          - How long an address that disappeared from DNS is drained before it is removed, in seconds (0 to 1 day).
          - The default is C(60).
        type: int
      drain_until_ms:
        description:
          - >-
            Drain deadline, at which the remaining sessions are closed, in milliseconds since the Unix epoch. Only for
            the C(draining) state. If omitted, there is no deadline.
        type: int
      family:
        description:
          - Address family to use.
          - The default is C(any).
        type: str
        choices:
          - any
          - ipv4
          - ipv6
      host:
        description:
          - >-
            Host name, without a trailing dot (up to 253 characters). It is looked up as written, without search
            domains, unless C(lookup) is C(system).
        type: str
        required: true
      lookup:
        description:
          - Where the name is looked up.
          - The default is C(dns).
        type: str
        choices:
          - dns
          - system
      missing_max_s:
        description:
          - >-
            How long an address can be missing from DNS responses before it is drained, in seconds (0 to 1 day). If
            omitted, it is drained immediately, or after 120 seconds if the name server returns a rotating subset of
            the addresses.
        type: int
      monitors:
        description:
          - >-
            Names of the monitors that probe the addresses of this name instead of the pool's (up to 16). The pool
            must have monitors too. If empty, the pool's apply.
        type: list
        elements: str
      opt_out:
        description:
          - >-
            Settings of the pool that do not apply to the addresses of this name (up to 3). If empty, all of them
            apply.
        type: list
        elements: str
        choices:
          - monitors
          - send_proxy_protocol
          - tls
      port:
        description:
          - >-
            Port that the members listen on (1 to 65535). Required if C(record) is C(address); not allowed with
            C(srv), whose records include the port.
        type: int
      priority:
        description:
          - >-
            Priority group of the addresses, as for a member's C(priority). With C(srv), groups are numbered upward
            from this value, and a lower SRV priority gives a higher group.
          - The default is C(0).
        type: int
      record:
        description:
          - Type of DNS record to query.
          - The default is C(address).
        type: str
        choices:
          - address
          - srv
      remote_only:
        description:
          - >-
            Whether to ignore loopback and link-local addresses. Set it if someone else controls the name, who could
            otherwise point it at the node's own services or at a cloud's metadata service.
          - The default is C(false).
        type: bool
      resolvers:
        description:
          - >-
            Name servers to query (up to 4), such as C(10.0.0.53:53). If one fails, the next is tried. If empty, those
            in the node's C(/etc/resolv.conf) are used.
        type: list
        elements: str
      ttl_max_s:
        description:
          - Maximum time that a DNS response is cached, in seconds (C(ttl_min_s) to 86,400).
          - The default is C(300).
        type: int
      ttl_min_s:
        description:
          - Minimum time between lookups regardless of the TTL, in seconds (1 second to 1 day).
          - The default is C(5).
        type: int
      weight:
        description:
          - >-
            Weight of each address (0 to 256). With C(srv), it applies only to records with weight 0; other records
            use their own weight, scaled so that the highest is at most 256.
          - The default is C(1).
        type: int
  fail_open:
    description:
      - Whether to send traffic to all members when all of them are down. If false, requests get 503.
      - The default is C(false).
    type: bool
  failback:
    description:
      - >-
        Whether traffic returns to a higher C(priority) group when it recovers. If false, the group that took over
        stays active, on all nodes and across restarts, until none of its members is available. To fail back, drain or
        disable the active members. False requires C(priority_min_members) to be 1.
      - The default is C(true).
    type: bool
  fastcgi:
    description:
      - FastCGI settings. Required if C(protocol) is C(fastcgi), and not allowed otherwise.
      - >-
        How requests are mapped to scripts on FastCGI members, such as PHP-FPM. Ballast does not read the members'
        files: the script is determined from the request path alone.
    type: dict
    suboptions:
      allow_dotted_directories:
        description:
          - >-
            Whether to run scripts below a directory whose name has a file extension, as in C(/example.com/index.php).
            If false, such a path does not name a script, which keeps PHP from running C(/upload.jpg) for
            C(/upload.jpg/x.php).
          - The default is C(false).
        type: bool
      front_controller:
        description:
          - >-
            Path of the script that handles all requests that do not name a script, such as C(/index.php) for Laravel,
            Symfony or WordPress. If omitted, such requests get 404.
        type: str
      index:
        description:
          - File name of the script that handles paths ending in a slash.
          - The default is C(index.php).
        type: str
      index_directories:
        description:
          - >-
            Directories that are handled by their own C(index) rather than by C(front_controller) (up to 32), such as
            C(/wp-admin/). Each must start and end with a slash, and does not include its subdirectories.
        type: list
        elements: str
      parameters:
        description:
          - >-
            Extra parameters to send, by name (up to 64). They replace standard variables and request headers of the
            same name. Values are literal text of up to 4,096 bytes and are not secret.
        type: dict
      ping_path:
        description:
          - >-
            PHP-FPM's C(ping.path), such as C(/ping). An C(http) monitor with this path reaches PHP-FPM itself rather
            than a script; clients do not. If omitted, monitor paths are mapped to scripts like any other request.
        type: str
      root:
        description:
          - >-
            Document root on the members, such as C(/var/www/app/public). It is sent as C(DOCUMENT_ROOT), and
            C(SCRIPT_FILENAME) is this directory followed by the script's path. Required unless C(script_extensions)
            is empty and there is no C(front_controller).
        type: str
      script_extensions:
        description:
          - >-
            File name extensions of the scripts that clients may request (up to 32). The path is split after the first
            segment with such an extension, and the rest becomes C(PATH_INFO). Other paths go to C(front_controller),
            or get 404. If empty, every request goes to C(front_controller) or, without one, has its whole path in
            C(SCRIPT_NAME).
          - The default is C(.php).
        type: list
        elements: str
      script_prefix:
        description:
          - >-
            Path at which the application is mounted, such as C(/blog), if a rule removes that prefix. It is added to
            C(SCRIPT_NAME) and C(DOCUMENT_URI), so that the application builds correct URLs.
        type: str
  http2:
    description:
      - HTTP/2 settings, used if C(protocol) is C(http2).
      - Settings for HTTP/2 connections to members.
    type: dict
    suboptions:
      connection_max_count:
        description:
          - >-
            Maximum number of connections per member and worker thread (1 to 64). A new connection is opened when the
            existing ones reach their stream limit. When all connections are full, requests wait up to
            C(connect_timeout_ms) and then fail with 503 C(queue_timeout), which does not count as a member failure.
          - The default is C(4).
        type: int
      ping_interval_ms:
        description:
          - >-
            Interval between C(PING) frames on connections with active requests, in milliseconds (100 ms to 1 day). A
            connection that does not respond before the next ping is closed. By default, gRPC servers close
            connections that ping more often than every 5 minutes. Pings cannot be disabled.
        type: int
      stream_max_count:
        description:
          - >-
            Maximum number of concurrent streams per connection (1 to 1,024). If the member's own limit is lower, that
            limit applies.
          - The default is C(128).
        type: int
      websockets:
        description:
          - How WebSockets are proxied to HTTP/2 members.
          - The default is C(auto).
        type: str
        choices:
          - auto
          - http1
          - http2
  idle_connection_max_count:
    description:
      - >-
        Maximum number of idle connections kept per member and worker thread (0 to 4,096). Connections used within the
        last second are kept regardless of this limit, unless it is 0.
      - The default is C(1024).
    type: int
  idle_connection_timeout_ms:
    description:
      - >-
        How long an idle connection to a member is kept open, in milliseconds (100 ms to 1 day). Set it below the
        member's keep-alive timeout so that the member does not close the connection first.
      - The default is C(50000).
    type: int
  lenient_responses:
    description:
      - >-
        Whether to repair malformed HTTP/1.1 responses instead of responding with 502 (C(upstream_protocol)). This
        accepts bare LF line endings, folded lines, control characters in header values, redundant framing headers,
        chunked HTTP/1.0 responses, and TLS connections that end without C(close_notify). Clients receive a
        well-formed response, and the member's connection is not reused. Use it only for members that you trust.
        Requires C(protocol) C(http1) or C(uwsgi).
      - The default is C(false).
    type: bool
  member_metrics:
    description:
      - >-
        Whether to export detailed metrics for each member as well as for the pool. They cover responses by status
        class, failures by reason and connect time.
      - The default is C(false).
    type: bool
  members:
    description:
      - Backend servers, by IP address or Unix socket (up to 4,096).
    type: list
    elements: dict
    suboptions:
      address:
        description:
          - IP address of the member. Required unless C(path) is set. For host names, use C(dns_members).
        type: str
      admin_state:
        description:
          - >-
            Administrative state of the member. If omitted, an existing member keeps its state and a new member is
            enabled.
        type: str
        choices:
          - disabled
          - draining
          - enabled
          - forced_offline
      connection_limit:
        description:
          - >-
            Maximum number of concurrent requests or TCP connections to the member, per node (1 to 1,000,000). Excess
            requests wait in the pool's C(queue). If omitted, there is no limit.
        type: int
      drain_until_ms:
        description:
          - >-
            Drain deadline, at which the remaining sessions are closed, in milliseconds since the Unix epoch. Only for
            the C(draining) state. If omitted, there is no deadline.
        type: int
      monitors:
        description:
          - >-
            Names of the monitors that probe this member instead of the pool's (up to 16). The pool must have monitors
            too. If empty, the pool's apply.
        type: list
        elements: str
      name:
        description:
          - >-
            Name of the member, unique within the pool. If omitted, it is C(address:port), or the file name in
            C(path).
        type: str
      opt_out:
        description:
          - Settings of the pool that do not apply to this member (up to 3). If empty, all of them apply.
        type: list
        elements: str
        choices:
          - monitors
          - send_proxy_protocol
          - tls
      path:
        description:
          - >-
            Path of the Unix socket that the member listens on, instead of C(address) and C(port) (up to 107 bytes).
            Each node connects to its own socket, which must be in a directory listed in
            C(data_plane.unix_socket_directories) in C(node.toml). Not available for UDP or in kernel modes.
        type: str
      port:
        description:
          - Port that the member listens on (1 to 65535). Required unless C(path) is set.
        type: int
      priority:
        description:
          - Priority group of the member; higher groups are used first. See the pool's C(priority_min_members).
          - The default is C(0).
        type: int
      quic_server_id:
        description:
          - >-
            Server ID that the member puts in its QUIC connection IDs (1 to 65,535). For a Ballast node, it is the
            node ID modulo 65,536. It must be unique within the pool, and is used by virtual servers with
            C(udp.quic_lb).
        type: int
      weight:
        description:
          - >-
            Share of traffic relative to the other members (0 to 256). With weight 0, the member receives only
            persistent sessions.
          - The default is C(1).
        type: int
  monitors:
    description:
      - >-
        Names of the monitors (active health checks) that probe the members (up to 16). A member is up while all of
        them pass. With no monitors, members are always considered up.
    type: list
    elements: str
  on_member_down:
    description:
      - What happens to a member's open connections when its monitors mark it down.
      - The default is C(keep).
    type: str
    choices:
      - keep
      - reset
  outlier_ejection:
    description:
      - >-
        Passive health checks, which temporarily eject failing or slow members. If omitted, only monitors determine
        health.
      - >-
        Passive health checks: temporarily ejects members based on their responses to client traffic. Each node
        decides independently. A failure is a connection that is refused, times out or is lost before the response; a
        response timeout; or status 502, 503 or 504.
    type: dict
    suboptions:
      base_ejection_ms:
        description:
          - >-
            Duration of a member's first ejection, in milliseconds (100 ms to 1 day). Each further ejection lasts
            longer by this amount, until the member has stayed healthy for C(max_ejection_ms).
          - The default is C(30000).
        type: int
      consecutive_failures:
        description:
          - Number of consecutive failures that eject a member (0 to 1,000). Set to 0 to disable this check.
          - The default is C(5).
        type: int
      ignore_statuses:
        description:
          - >-
            Whether every response counts as a success, whatever its status. Only connection failures and timeouts
            then eject a member.
          - The default is C(false).
        type: bool
      interval_ms:
        description:
          - Interval between comparisons of success rate and latency, in milliseconds (1 second to 1 day).
          - The default is C(10000).
        type: int
      latency_percent:
        description:
          - >-
            Ejects a member whose average time to first byte reaches this percentage of the pool's median (150 to
            10,000). If omitted, latency is not compared.
        type: int
      max_ejected_percent:
        description:
          - >-
            Maximum percentage of the pool's members that can be ejected at once (1 to 100). One member can be ejected
            regardless of this limit, but the last available member is never ejected.
          - The default is C(10).
        type: int
      max_ejection_ms:
        description:
          - Maximum duration of an ejection, in milliseconds (C(base_ejection_ms) to 1 day).
          - The default is C(300000).
        type: int
      min_members:
        description:
          - >-
            Minimum number of members that must reach C(min_requests) before a comparison can eject any of them (2 to
            4,096).
          - The default is C(3).
        type: int
      min_requests:
        description:
          - >-
            Minimum number of requests since the last comparison for a member to be included in the next (1 to
            1,000,000).
          - The default is C(100).
        type: int
      success_rate_deviations_percent:
        description:
          - >-
            Ejects a member whose success rate is this far below the pool's mean, in percent of the standard deviation
            (0 to 1,000). For example, 190 means 1.9 standard deviations. Set to 0 to disable this check.
          - The default is C(190).
        type: int
  panic_threshold_percent:
    description:
      - >-
        Panic threshold: health is ignored while less than this percentage of the enabled members is up (1 to 100).
        Requests then go to all enabled members so that the few healthy ones are not overloaded. If omitted, there is
        no panic threshold.
    type: int
  persistence_table:
    description:
      - >-
        Settings for the table that stores every type of persistence except C(cookie). If omitted, the default
        settings apply.
      - >-
        The table that maps clients to members for C(source), C(header) and C(application_cookie) persistence (a stick
        table). It is shared between traffic nodes.
    type: dict
    suboptions:
      entry_max_count:
        description:
          - >-
            Maximum number of entries (1 to 2,000,000). When the table is full, a new client replaces one that has not
            been seen for a long time. Each entry uses about 130 bytes on every traffic node.
          - The default is C(100000).
        type: int
      forgotten_until_ms:
        description:
          - >-
            Discards entries recorded up to this time, in milliseconds since the Unix epoch. The C(forget-clients)
            action sets it to the current time. If omitted, no entries are discarded.
        type: int
      group:
        description:
          - >-
            Name of a group of pools that share persistence (1 to 128 bytes), such as those for ports 80 and 443 of
            the same servers. A client that is new to this pool gets the server that it uses in another pool of the
            group: the member with the same name, or else with the same IP address. Not used in the kernel modes.
        type: str
  priority_min_members:
    description:
      - >-
        Members with a lower C(priority) are used only while fewer than this many higher-priority members are
        available (1 to 4,096). If omitted, priorities are ignored, except those of SRV records.
    type: int
  protocol:
    description:
      - Protocol in which HTTP requests are sent to members.
      - The default is C(http1).
    type: str
    choices:
      - http1
      - http2
      - fastcgi
      - uwsgi
  proxy_protocol_datagrams:
    description:
      - Which UDP datagrams carry the PROXY protocol header. Requires C(send_proxy_protocol).
      - The default is C(each).
    type: str
    choices:
      - each
      - first
  queue:
    description:
      - >-
        Queue for requests that arrive while all members are at their C(connection_limit). If omitted, the default
        settings apply.
      - >-
        The per-node queue in which requests and TCP connections wait while every eligible member is at its
        C(connection_limit).
    type: dict
    suboptions:
      max_count:
        description:
          - >-
            Maximum queue length (0 to 100,000). When the queue is full, a new request gets 503 C(queue_full), unless
            a queued request has a lower C(queue_priority); then the newest request with the lowest priority is
            rejected instead.
          - The default is C(1024).
        type: int
      timeout_ms:
        description:
          - >-
            Maximum time in the queue, in milliseconds (10 ms to 1 day). After that, the request gets 503
            C(queue_timeout).
          - The default is C(5000).
        type: int
  record_timings:
    description:
      - >-
        Whether each node records the timings of the latest HTTP requests, for simulations. The recording takes up to
        3 MiB of memory, and holds no URL, header, address or body.
      - The default is C(false).
    type: bool
  retry:
    description:
      - >-
        When to retry a failed request, for C(http) and C(https) virtual servers. If omitted, up to three members are
        tried when connecting fails, and one other member when a connection is lost before the response.
      - >-
        When to retry a failed request. Retries go to another member if there is one. A request is retried only while
        none of its body has been discarded from the buffer. A request that may have reached the member is retried
        only if its method is idempotent (RFC 9110 §9.2.2) or C(non_idempotent) is set.
    type: dict
    suboptions:
      budget_min_per_s:
        description:
          - Retries per second allowed in addition to C(budget_percent) (0 to 10,000).
          - The default is C(10).
        type: int
      budget_percent:
        description:
          - >-
            Retry budget, as a percentage of this node's requests to the pool in the last 10 seconds (0 to 100). It
            keeps retries from overwhelming members that are already overloaded.
          - The default is C(20).
        type: int
      causes:
        description:
          - Failures that trigger a retry (up to 4).
          - The default is C(connect_failure, reset_before_response).
        type: list
        elements: str
        choices:
          - connect_failure
          - reset_before_response
          - status
          - timeout
      max_attempts:
        description:
          - Maximum number of attempts per request (1 to 10), including the first.
          - The default is C(3).
        type: int
      non_idempotent:
        description:
          - Whether to retry non-idempotent requests, such as C(POST), even if the member may have processed them.
          - The default is C(false).
        type: bool
      per_try_timeout_ms:
        description:
          - >-
            Response timeout for each attempt, in milliseconds (10 ms to 1 day). If omitted, the virtual server's
            response timeout applies.
        type: int
      statuses:
        description:
          - Status codes that trigger a retry if C(causes) includes C(status) (up to 16, each 200 to 599).
          - The default is C(502, 503, 504).
        type: list
        elements: int
  send_proxy_protocol:
    description:
      - >-
        PROXY protocol version used to pass the client's address to members. Each connection starts with the header;
        health checks send their own. HTTP connections are then neither shared between clients nor kept for reuse.
        With C(udp), the header precedes datagrams and is always version 2, because version 1 does not support UDP.
        Not allowed with C(protocol) C(http2). If omitted, no header is sent.
    type: str
    choices:
      - v1
      - v2
  services:
    description:
      - Services in Consul, Docker or Podman (up to 32). Each healthy instance becomes a member.
    type: list
    elements: dict
    suboptions:
      connection_limit:
        description:
          - >-
            Maximum number of concurrent requests or TCP connections to each instance, per node (1 to 1,000,000). If
            omitted, there is no limit.
        type: int
      drain_s:
        description:
          - How long an instance that has left the service is drained before it is removed, in seconds (0 to 1 day).
          - The default is C(60).
        type: int
      instance_max_count:
        description:
          - >-
            Maximum number of instances used as members (1 to 4,096). If there are more, current members are
            preferred.
          - The default is C(128).
        type: int
      port:
        description:
          - >-
            Port that the instances listen on (1 to 65,535). If omitted, it is the port in Consul, the container's
            label C(ballast.port), or the container's only exposed port.
        type: int
      priority:
        description:
          - Priority group of the instances, as for a member's C(priority).
          - The default is C(0).
        type: int
      service:
        description:
          - Name of the Consul service, or the value of the containers' label C(ballast.service) (1 to 1,024 bytes).
        type: str
        required: true
      source:
        description:
          - Name of the discovery source.
        type: str
        required: true
      tags:
        description:
          - >-
            Tags that an instance must all have: Consul's tags, or those in the container's label C(ballast.tags) (up
            to 16).
        type: list
        elements: str
      weight:
        description:
          - Weight of each instance (1 to 256). It is multiplied by the instance's weight in Consul.
          - The default is C(1).
        type: int
  slow_start_s:
    description:
      - >-
        Slow start period for a member that comes up or is enabled, in seconds (0 to 3,600). During this time its
        share of traffic ramps up from 1/16 to full. If 0 or omitted, the member gets its full share immediately.
      - The default is C(0).
    type: int
  source_addresses:
    description:
      - >-
        Local IP addresses for connections, datagrams and health checks to members (up to 64). Each node uses the
        first one that it has in the member's address family, so list an address of every traffic node. A node that
        has none of them cannot reach the members. If no address of a family is listed, the operating system chooses.
    type: list
    elements: str
  tls:
    description:
      - TLS settings for connections to members. If omitted, connections are not encrypted.
      - >-
        TLS settings for connections to a pool's members. They apply to C(http), C(https), C(tcp) and C(tls) virtual
        servers, and to monitors without their own C(port) or C(encryption). With C(tls_passthrough), the client's own
        TLS is forwarded instead.
    type: dict
    suboptions:
      ca_pem:
        description:
          - >-
            CA certificates used to verify members, in PEM format (up to 64 certificates and 256 KiB). Requires
            C(verify). If omitted, the node's system trust store is used.
        type: str
      cipher_suites:
        description:
          - >-
            Cipher suites offered to members, by IANA name, in order of preference. Each enabled TLS version needs at
            least one. If empty, all supported suites are offered.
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
      client_certificate:
        description:
          - >-
            Name of the certificate to present to members that request one (mutual TLS, mTLS). If omitted, none is
            presented.
        type: str
      key_exchange_groups:
        description:
          - >-
            Key exchange groups offered to members, by IANA name, in order of preference. TLS 1.3 sends a key share
            for the first group, so a member that wants another costs an extra round trip. Each enabled TLS version
            needs at least one. If empty, C(x25519), C(secp256r1), C(secp384r1) and C(X25519MLKEM768) are offered.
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
      server_name:
        description:
          - >-
            Server name to send (SNI, RFC 6066 §3) and to verify in member certificates: a DNS name or an IP address.
            If omitted, it is the host name in C(dns_members) when all members come from that one name (not through
            SRV), and each member's address otherwise.
        type: str
      server_name_from_host:
        description:
          - >-
            Whether to use each request's host, after rewriting, as the server name. C(tls) virtual servers use the
            client's SNI. Connections and TLS sessions are reused only for the same name. C(server_name) still applies
            to health checks and to clients that send no DNS name.
          - The default is C(false).
        type: bool
      verify:
        description:
          - >-
            Whether to verify member certificates. A certificate must be valid, match the server name and be issued by
            a trusted CA. If false, anything that responds at a member's address is trusted.
          - The default is C(true).
        type: bool
      verify_name:
        description:
          - >-
            Whether a member's certificate must match the server name. If false, any valid certificate from the CAs in
            C(ca_pem) is accepted, which requires C(ca_pem).
          - The default is C(true).
        type: bool
  uwsgi:
    description:
      - uwsgi settings, for C(protocol) C(uwsgi) only. If omitted, the default settings apply.
      - Settings for members that speak uwsgi, the native protocol of the uWSGI server.
    type: dict
    suboptions:
      parameters:
        description:
          - >-
            Extra parameters to send, by name (up to 64). They replace standard variables and request headers of the
            same name. Values are literal text of up to 4,096 bytes and are not secret.
        type: dict
      script_name:
        description:
          - >-
            Path at which the application is mounted, such as C(/app). It is sent as C(SCRIPT_NAME), and removed from
            the start of C(PATH_INFO) if it is there. If omitted, the application is mounted at the root.
        type: str
"""

EXAMPLES = r"""
- name: Balance the load across two web servers
  ballast.lb.pool:
    name: web
    labels:
      team: web
    algorithm: least_connections
    monitors: [alive]
    members:
      - {address: 192.0.2.21, port: 8080}
      - {address: 192.0.2.22, port: 8080, weight: 2}

- name: Create a pool of two DNS servers
  ballast.lb.pool:
    name: dns
    monitors: [dns]
    members:
      - {address: 192.0.2.23, port: 53}
      - {address: 192.0.2.24, port: 53}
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

from ..module_utils._options.pool import OPTIONS
from ..module_utils._resource import manage


def main() -> None:
    """Runs the module."""
    manage("pools", OPTIONS, ["present", "replaced", "absent"], is_provisional=True)


if __name__ == "__main__":
    main()
