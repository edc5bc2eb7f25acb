//! Metrics of the data planes: virtual servers, filters, pools and persistence.

use super::{FamilyDescription, FamilyGroup, MetricKind};

families! {
    TRAFFIC:
    "Virtual servers" {
        /// Open client connections.
        VIRTUAL_SERVER_CONNECTIONS = Gauge "ballast_virtual_server_connections" ["virtual_server"];
        /// Accepted client connections.
        VIRTUAL_SERVER_CONNECTIONS_TOTAL = Counter "ballast_virtual_server_connections_total" ["virtual_server"];
        /// Requests by status class, such as `2xx`. The class is `none` for requests without a response and for TCP
        /// connections.
        VIRTUAL_SERVER_REQUESTS_TOTAL = Counter "ballast_virtual_server_requests_total" ["virtual_server", "class"];
        /// Failed requests and connections, by reason. A series appears once its reason has occurred.
        VIRTUAL_SERVER_FAILURES_TOTAL = Counter "ballast_virtual_server_failures_total" ["virtual_server", "reason"];
        /// The share of recent requests or connections that failed, apart from those of its sites. The series exists only
        /// while that is at least 5%.
        VIRTUAL_SERVER_FAILURE_RATIO = Gauge "ballast_virtual_server_failure_ratio" ["virtual_server"];
        /// Time from the first byte of a request to the last byte of its response.
        VIRTUAL_SERVER_REQUEST_DURATION = Histogram "ballast_virtual_server_request_duration_seconds" ["virtual_server"];
        /// Duration of each request phase. A series appears once a request has gone through its phase.
        VIRTUAL_SERVER_PHASE_DURATION = Histogram "ballast_virtual_server_phase_duration_seconds" ["virtual_server", "phase"];
        /// Bytes received from clients.
        VIRTUAL_SERVER_RECEIVED_BYTES_TOTAL = Counter "ballast_virtual_server_received_bytes_total" ["virtual_server"];
        /// Bytes sent to clients.
        VIRTUAL_SERVER_SENT_BYTES_TOTAL = Counter "ballast_virtual_server_sent_bytes_total" ["virtual_server"];
        /// Successful TLS handshakes: `full`, or `resumed` from an earlier session.
        VIRTUAL_SERVER_TLS_HANDSHAKES_TOTAL = Counter "ballast_virtual_server_tls_handshakes_total" ["virtual_server", "kind"];
        /// Client connections that used HTTP/2.
        VIRTUAL_SERVER_HTTP2_CONNECTIONS_TOTAL = Counter "ballast_virtual_server_http2_connections_total" ["virtual_server"];
        /// HTTP/2 requests. They are also included in the total request count.
        VIRTUAL_SERVER_HTTP2_REQUESTS_TOTAL = Counter "ballast_virtual_server_http2_requests_total" ["virtual_server"];
        /// Client connections that used HTTP/3.
        VIRTUAL_SERVER_HTTP3_CONNECTIONS_TOTAL = Counter "ballast_virtual_server_http3_connections_total" ["virtual_server"];
        /// HTTP/3 requests. They are also included in the total request count.
        VIRTUAL_SERVER_HTTP3_REQUESTS_TOTAL = Counter "ballast_virtual_server_http3_requests_total" ["virtual_server"];
        /// HTTP/3 requests that were served before the handshake was complete (0-RTT).
        VIRTUAL_SERVER_HTTP3_EARLY_REQUESTS_TOTAL = Counter "ballast_virtual_server_http3_early_requests_total" ["virtual_server"];
        /// Number of virtual servers. Only the first 10,000 have their own series.
        VIRTUAL_SERVERS = Gauge "ballast_virtual_servers" [];
        /// Virtual server listeners (address and port), by state: `listening` or `failed`.
        LISTENERS = Gauge "ballast_listeners" ["state"];
        /// Client connections rejected by a limit.
        REFUSED_CONNECTIONS_TOTAL = Counter "ballast_refused_connections_total" [];
        /// Client connections that could not be accepted because the node was out of file descriptors or memory.
        ACCEPT_ERRORS_TOTAL = Counter "ballast_accept_errors_total" [];
        /// Client connections accepted without per-source limits because the table of sources was full.
        UNTRACKED_SOURCES_TOTAL = Counter "ballast_untracked_sources_total" [];
    }
    "Sites" {
        /// Requests by status class, such as `2xx`, or `none` without a response. A series appears with its first
        /// request. At most 10,000 sites have series, in the order of their names.
        SITE_REQUESTS_TOTAL = Counter "ballast_site_requests_total" ["site", "class"];
        /// Failed requests, by reason. A series appears once its reason has occurred.
        SITE_FAILURES_TOTAL = Counter "ballast_site_failures_total" ["site", "reason"];
        /// The share of recent requests that failed. The series exists only while that is at least 5%.
        SITE_FAILURE_RATIO = Gauge "ballast_site_failure_ratio" ["site"];
        /// Time from the first byte of a request to the last byte of its response, for at most 1,000 sites.
        SITE_REQUEST_DURATION = Histogram "ballast_site_request_duration_seconds" ["site"];
        /// Bytes received from clients.
        SITE_RECEIVED_BYTES_TOTAL = Counter "ballast_site_received_bytes_total" ["site"];
        /// Bytes sent to clients.
        SITE_SENT_BYTES_TOTAL = Counter "ballast_site_sent_bytes_total" ["site"];
        /// Number of sites, including those without series.
        SITES = Gauge "ballast_sites" [];
    }
    "Cache" {
        /// Requests that reached the cache filter, by result: `hit`, `stale`, `revalidated`, `miss`, `expired` or
        /// `bypass`.
        CACHE_REQUESTS_TOTAL = Counter "ballast_cache_requests_total" ["virtual_server", "result"];
        /// Stored responses.
        CACHE_ENTRIES = Gauge "ballast_cache_entries" ["virtual_server"];
        /// Memory used by stored responses and by those being received, including keys and headers.
        CACHE_BYTES = Gauge "ballast_cache_bytes" ["virtual_server"];
        /// Entries that were evicted to free memory.
        CACHE_EVICTIONS_TOTAL = Counter "ballast_cache_evictions_total" ["virtual_server"];
        /// The node's memory limit for the cache, `filters.cache_max_bytes`.
        CACHE_MAX_BYTES = Gauge "ballast_cache_max_bytes" [];
        /// Cached responses that are on disk.
        CACHE_DISK_ENTRIES = Gauge "ballast_cache_disk_entries" ["virtual_server"];
        /// Disk space that cached responses use, in bytes.
        CACHE_DISK_BYTES = Gauge "ballast_cache_disk_bytes" ["virtual_server"];
        /// The size limit of the node's disk cache, in bytes. It is 0 if there is none.
        CACHE_DISK_MAX_BYTES = Gauge "ballast_cache_disk_max_bytes" [];
        /// Bytes that were served from the disk cache.
        CACHE_DISK_READ_BYTES_TOTAL = Counter "ballast_cache_disk_read_bytes_total" [];
        /// Reads and writes of the disk cache that failed, took too long or found corrupt data.
        CACHE_DISK_ERRORS_TOTAL = Counter "ballast_cache_disk_errors_total" [];
    }

    "Security" {
        /// Refused requests and connections, by layer: `ban`, `connection_limit`, `access_rule`, `rate_limit`,
        /// `challenge`, `waf` or `authentication`. `waf_detected` counts requests that `block` mode would refuse.
        SECURITY_BLOCKED_TOTAL = Counter "ballast_security_blocked_total" ["virtual_server", "layer"];
        /// Requests that `forward_auth` filters with a `cache` have decided, by result: `hit`, `stored` (the service was
        /// asked, and its decision cached) or `not_stored`.
        FORWARD_AUTH_CACHE_REQUESTS_TOTAL = Counter "ballast_forward_auth_cache_requests_total" ["result"];
        /// Requests that the WAF inspected.
        WAF_REQUESTS_TOTAL = Counter "ballast_waf_requests_total" ["virtual_server"];
        /// Active bans. Every node has all of them.
        SECURITY_BANS = Gauge "ballast_security_bans" ["virtual_server"];
        /// Refused and detected requests in the last hour, for the top ten values by `source`, `path` and `ja4`. It needs
        /// `security.export_top_lists`.
        SECURITY_TOP_BLOCKED = Gauge "ballast_security_top_blocked" ["virtual_server", "by", "value"];
    }

    "Scripts" {
        /// Calls of a script's handlers.
        SCRIPT_CALLS_TOTAL = Counter "ballast_script_calls_total" ["script", "handler"];
        /// Time spent in a script's handlers, without waiting for subrequests.
        SCRIPT_SECONDS_TOTAL = Counter "ballast_script_seconds_total" ["script", "handler"];
        /// Failed calls, by cause: `error`, `time`, `steps`, `memory` or `body`.
        SCRIPT_ERRORS_TOTAL = Counter "ballast_script_errors_total" ["script", "cause"];
        /// Entries in a script's shared table, including expired ones that have not been replaced yet.
        SCRIPT_ENTRIES = Gauge "ballast_script_entries" ["script"];
        /// Writes to a script's shared table that were refused because it was full.
        SCRIPT_REFUSED_WRITES_TOTAL = Counter "ballast_script_refused_writes_total" ["script"];
    }

    "Compression" {
        /// Compressed responses, by content coding: `gzip`, `br`, `zstd` or `deflate`.
        COMPRESSION_RESPONSES_TOTAL = Counter "ballast_compression_responses_total" ["coding"];
        /// Size of response bodies before compression. A body is counted when it ends.
        COMPRESSION_INPUT_BYTES_TOTAL = Counter "ballast_compression_input_bytes_total" ["coding"];
        /// Size of the same bodies after compression.
        COMPRESSION_OUTPUT_BYTES_TOTAL = Counter "ballast_compression_output_bytes_total" ["coding"];
        /// Responses that were sent uncompressed because `data_plane.buffering_max_bytes` was reached.
        COMPRESSION_SKIPPED_TOTAL = Counter "ballast_compression_skipped_total" [];
    }

    "Kernel modes" {
        /// 1 if the kernel can forward packets for virtual servers in mode `nat`, `dr` or `tunnel`. 0 if it cannot, or
        /// if the XDP program is not needed.
        PACKET_AVAILABLE = Gauge "ballast_packet_available" [];
        /// 1 for the current state of a forwarding sysctl that virtual servers depend on: `on`, `off` (was never on) or
        /// `switched_off`.
        PACKET_SYSCTL = Gauge "ballast_packet_sysctl" ["sysctl", "state"];
        /// Network interfaces with the XDP program attached that lose packets because of receive offloads or driver
        /// limits.
        PACKET_DEVICE_ERRORS = Gauge "ballast_packet_device_errors" [];
        /// 1 for the component that handles a virtual server on this node: `kernel`, `workers` (user space) or
        /// `nobody`.
        PACKET_SERVED = Gauge "ballast_packet_served" ["virtual_server", "by"];
        /// Packets forwarded from clients to members (`in`) and from members to clients (`out`).
        PACKET_FORWARDED_TOTAL = Counter "ballast_packet_forwarded_total" ["virtual_server", "direction"];
        /// Bytes forwarded between clients and members, including IP headers.
        PACKET_FORWARDED_BYTES_TOTAL = Counter "ballast_packet_forwarded_bytes_total" ["virtual_server", "direction"];
        /// New flows. A flow is a TCP connection, or the UDP traffic from one client port.
        PACKET_FLOWS_TOTAL = Counter "ballast_packet_flows_total" ["virtual_server"];
        /// Active flows through this node, excluding the copies that a standby keeps.
        PACKET_OPEN_FLOWS = Gauge "ballast_packet_open_flows" ["virtual_server"];
        /// 1 while SYN cookies are active: new clients must complete the handshake before they reach a member.
        PACKET_SYN_COOKIES = Gauge "ballast_packet_syn_cookies" ["virtual_server"];
        /// Dropped packets, by reason. A series appears once its reason has occurred.
        PACKET_DROPPED_TOTAL = Counter "ballast_packet_dropped_total" ["virtual_server", "reason"];
        /// Members that receive SYNs from a virtual server but complete no TCP handshakes.
        PACKET_HANDSHAKE_FAILING_MEMBERS = Gauge "ballast_packet_handshake_failing_members" ["virtual_server"];
        /// 1 while a member receives SYNs from a virtual server but completes no TCP handshakes.
        PACKET_MEMBER_HANDSHAKES_FAILING = Gauge "ballast_packet_member_handshakes_failing" ["virtual_server", "pool", "member"];
        /// Packets forwarded to a member by all virtual servers that use its pool. Only the first 10,000 members have
        /// their own series.
        PACKET_MEMBER_FORWARDED_TOTAL = Counter "ballast_packet_member_forwarded_total" ["virtual_server", "pool", "member"];
        /// Bytes forwarded to a member, including IP headers.
        PACKET_MEMBER_FORWARDED_BYTES_TOTAL = Counter "ballast_packet_member_forwarded_bytes_total" ["virtual_server", "pool", "member"];
        /// New flows to a member.
        PACKET_MEMBER_FLOWS_TOTAL = Counter "ballast_packet_member_flows_total" ["virtual_server", "pool", "member"];
        /// Active flows to a member through this node.
        PACKET_MEMBER_OPEN_FLOWS = Gauge "ballast_packet_member_open_flows" ["virtual_server", "pool", "member"];
        /// Entries in the kernel's flow table. NAT uses two per connection.
        PACKET_REMEMBERED_FLOWS = Gauge "ballast_packet_remembered_flows" [];
        /// Capacity of the flow table (`kernel.flow_max_count` in `node.toml`).
        PACKET_REMEMBERED_FLOWS_MAX = Gauge "ballast_packet_remembered_flows_max" [];
        /// Flows waiting to be synced to a peer so that they survive a failure of this node.
        PACKET_FLOWS_PENDING = Gauge "ballast_packet_flows_pending" ["peer"];
        /// Flows synced to a peer, including flows that ended.
        PACKET_FLOWS_TOLD_TOTAL = Counter "ballast_packet_flows_told_total" ["peer"];
        /// Full transfers of the flow table to a peer.
        PACKET_FLOWS_FULL_TRANSFERS_TOTAL = Counter "ballast_packet_flows_full_transfers_total" ["peer"];
        /// Flows received from peers, including flows that ended.
        PACKET_FLOWS_HEARD_TOTAL = Counter "ballast_packet_flows_heard_total" [];
        /// Flows received from peers that were new to this node.
        PACKET_FLOWS_TAKEN_TOTAL = Counter "ballast_packet_flows_taken_total" [];
        /// Flows from peers that were discarded because this node did not know their virtual server or member yet.
        PACKET_FLOWS_UNKNOWN_TOTAL = Counter "ballast_packet_flows_unknown_total" [];
        /// Flows received from peers that did not fit in the kernel's flow table.
        PACKET_FLOWS_NO_ROOM_TOTAL = Counter "ballast_packet_flows_no_room_total" [];
        /// Flow sync messages that could not be parsed.
        PACKET_FLOWS_REFUSED_TOTAL = Counter "ballast_packet_flows_refused_total" [];
    }

    "Pools" {
        /// Requests by status class. The class is `none` for requests without a response, TCP connections and UDP
        /// sessions.
        POOL_REQUESTS_TOTAL = Counter "ballast_pool_requests_total" ["pool", "class"];
        /// Failed requests and connections, by reason. A series appears once its reason has occurred.
        POOL_FAILURES_TOTAL = Counter "ballast_pool_failures_total" ["pool", "reason"];
        /// Requests and connections in flight to members.
        POOL_IN_FLIGHT = Gauge "ballast_pool_in_flight" ["pool"];
        /// Members that can currently take requests.
        POOL_AVAILABLE_MEMBERS = Gauge "ballast_pool_available_members" ["pool"];
        /// Requests queued for a free slot on a member.
        POOL_QUEUED = Gauge "ballast_pool_queued" ["pool"];
        /// Time that requests spent queued for a free slot. Requests that were not queued are not counted.
        POOL_QUEUE_DURATION = Histogram "ballast_pool_queue_duration_seconds" ["pool"];
        /// Time to connect to a member, excluding TLS. Requests on a reused connection are not counted.
        POOL_CONNECT_DURATION = Histogram "ballast_pool_connect_duration_seconds" ["pool"];
        /// Time from a request's headers to the first byte of the member's response, including queueing and retries.
        POOL_RESPONSE_DURATION = Histogram "ballast_pool_response_duration_seconds" ["pool"];
        /// The share of recent requests or connections that failed. The series exists only while that is at least 5%.
        POOL_FAILURE_RATIO = Gauge "ballast_pool_failure_ratio" ["pool"];
        /// Retries, by cause. A series appears once its cause has occurred.
        POOL_RETRIES_TOTAL = Counter "ballast_pool_retries_total" ["pool", "cause"];
        /// Requests that were not retried because the retry budget was exhausted.
        POOL_RETRIES_REFUSED_TOTAL = Counter "ballast_pool_retries_refused_total" ["pool"];
        /// Members that are currently ejected.
        POOL_EJECTED_MEMBERS = Gauge "ballast_pool_ejected_members" ["pool"];
        /// Member ejections, by cause.
        POOL_EJECTIONS_TOTAL = Counter "ballast_pool_ejections_total" ["pool", "cause"];
        /// 1 while a circuit breaker limit is reached, otherwise 0.
        POOL_CIRCUIT_OPEN = Gauge "ballast_pool_circuit_open" ["pool", "limit"];
        /// Rejections by the circuit breaker, by the limit that was reached.
        POOL_CIRCUIT_REFUSED_TOTAL = Counter "ballast_pool_circuit_refused_total" ["pool", "limit"];
        /// Current limit on in-flight requests, as set by adaptive concurrency.
        POOL_CONCURRENCY_LIMIT = Gauge "ballast_pool_concurrency_limit" ["pool"];
        /// Number of pools. Only the first 10,000 have their own series.
        POOLS = Gauge "ballast_pools" [];
    }

    "Members" {
        /// 1 if the member's monitors allow it to take requests, otherwise 0.
        MEMBER_UP = Gauge "ballast_member_up" ["pool", "member"];
        /// 1 if the member is healthy but does not have the role that the pool requires, while another member does.
        MEMBER_STANDBY = Gauge "ballast_member_standby" ["pool", "member"];
        /// 1 if the member is enabled, 0 if it is disabled, drained or forced offline.
        MEMBER_ENABLED = Gauge "ballast_member_enabled" ["pool", "member"];
        /// Requests and connections in flight.
        MEMBER_IN_FLIGHT = Gauge "ballast_member_in_flight" ["pool", "member"];
        /// Requests and connections sent to the member.
        MEMBER_REQUESTS_TOTAL = Counter "ballast_member_requests_total" ["pool", "member"];
        /// Requests and connections that failed because of the member.
        MEMBER_FAILURES_TOTAL = Counter "ballast_member_failures_total" ["pool", "member"];
        /// Number of times that monitors marked the member up or down.
        MEMBER_HEALTH_CHANGES_TOTAL = Counter "ballast_member_health_changes_total" ["pool", "member", "to"];
        /// Requests by status class. Only for pools with `member_metrics`.
        MEMBER_RESPONSES_TOTAL = Counter "ballast_member_responses_total" ["pool", "member", "class"];
        /// Failures by reason, attributed to the last member tried. Only for pools with `member_metrics`.
        MEMBER_FAILURES_BY_REASON_TOTAL = Counter "ballast_member_failures_by_reason_total" ["pool", "member", "reason"];
        /// Time to connect to the member, excluding TLS. Only for pools with `member_metrics`.
        MEMBER_CONNECT_DURATION = Histogram "ballast_member_connect_duration_seconds" ["pool", "member"];
        /// Number of members. Only the first 10,000 have their own series.
        MEMBERS = Gauge "ballast_members" [];
    }

    "DNS service discovery" {
        /// Resolved addresses of the host name that are pool members.
        DNS_ADDRESSES = Gauge "ballast_dns_addresses" ["pool", "host", "port"];
        /// Addresses that are draining because they have disappeared from the DNS response.
        DNS_LEAVING = Gauge "ballast_dns_leaving" ["pool", "host", "port"];
        /// 1 while the name cannot be resolved and the last successful response is in use, otherwise 0.
        DNS_STALE = Gauge "ballast_dns_stale" ["pool", "host", "port"];
        /// Successful DNS queries.
        DNS_ANSWERS_TOTAL = Counter "ballast_dns_answers_total" ["pool", "host", "port"];
        /// Failed DNS queries.
        DNS_FAILURES_TOTAL = Counter "ballast_dns_failures_total" ["pool", "host", "port"];
    }

    "Policies" {
        /// Requests that matched a policy rule. Only the first 10,000 rules have their own series.
        POLICY_RULE_HITS_TOTAL = Counter "ballast_policy_rule_hits_total" ["virtual_server", "policy", "rule"];
        /// Number of policy rules in use. A rule counts once for each virtual server that uses it.
        POLICY_RULES = Gauge "ballast_policy_rules" [];
        /// Requests allowed by a rate limit.
        RATE_LIMIT_PASSED_TOTAL = Counter "ballast_rate_limit_passed_total" [];
        /// Requests rejected by a rate limit.
        RATE_LIMIT_REFUSED_TOTAL = Counter "ballast_rate_limit_refused_total" [];
        /// Rate limit keys evicted early because the table was full.
        RATE_LIMIT_FORGOTTEN_TOTAL = Counter "ballast_rate_limit_forgotten_total" [];
        /// Mirrored requests that a mirror pool accepted.
        MIRROR_SENT_TOTAL = Counter "ballast_mirror_sent_total" [];
        /// Requests that were not mirrored because too many copies were in flight or the body was too large.
        MIRROR_DROPPED_TOTAL = Counter "ballast_mirror_dropped_total" [];
        /// Mirrored requests that no member of the mirror pool accepted.
        MIRROR_FAILED_TOTAL = Counter "ballast_mirror_failed_total" [];
    }

    "QUIC" {
        /// Retry packets sent to validate a client's address.
        QUIC_RETRIES_TOTAL = Counter "ballast_quic_retries_total" [];
        /// Handshakes that timed out before the client had proved its address. The address was spoofed, or responses do not reach it.
        QUIC_ABANDONED_HANDSHAKES_TOTAL = Counter "ballast_quic_abandoned_handshakes_total" [];
        /// Stateless resets sent to clients whose connection no longer exists.
        QUIC_STATELESS_RESETS_TOTAL = Counter "ballast_quic_stateless_resets_total" [];
        /// Datagrams passed to the worker or old process that has their connection.
        QUIC_FORWARDED_DATAGRAMS_TOTAL = Counter "ballast_quic_forwarded_datagrams_total" [];
        /// Datagrams dropped because that worker or process was not keeping up.
        QUIC_DROPPED_DATAGRAMS_TOTAL = Counter "ballast_quic_dropped_datagrams_total" [];
    }

    "Buffering for slow clients" {
        /// Memory used by buffered requests and responses, across all workers.
        BUFFERING_HELD_BYTES = Gauge "ballast_buffering_held_bytes" [];
        /// Requests whose body was fully buffered before a member was selected.
        BUFFERING_WHOLE_REQUESTS_TOTAL = Counter "ballast_buffering_whole_requests_total" [];
        /// Requests that were streamed because they were too large to buffer.
        BUFFERING_LARGE_REQUESTS_TOTAL = Counter "ballast_buffering_large_requests_total" [];
        /// Responses for which the member was released before the client had finished reading.
        BUFFERING_EARLY_RELEASES_TOTAL = Counter "ballast_buffering_early_releases_total" [];
        /// Requests and responses that were not buffered because buffer memory was exhausted.
        BUFFERING_REFUSED_TOTAL = Counter "ballast_buffering_refused_total" [];
    }

    "Persistence and state sync" {
        /// Clients in the pool's persistence table.
        PERSISTENCE_ENTRIES = Gauge "ballast_persistence_entries" ["pool"];
        /// Persistence entries evicted early because the pool's table was full.
        PERSISTENCE_EVICTIONS_TOTAL = Counter "ballast_persistence_evictions_total" ["pool"];
        /// Age of the oldest update that a peer has not yet received.
        SHARE_LAG = Gauge "ballast_share_lag_seconds" ["peer"];
        /// Entries waiting to be sent to a peer.
        SHARE_PENDING = Gauge "ballast_share_pending" ["peer"];
        /// Sync messages acknowledged by a peer.
        SHARE_SENT_MESSAGES_TOTAL = Counter "ballast_share_sent_messages_total" ["peer"];
        /// Entries in the sync messages that a peer acknowledged.
        SHARE_SENT_ENTRIES_TOTAL = Counter "ballast_share_sent_entries_total" ["peer"];
        /// Entries that were not sent to a peer because there were too many or they were too old.
        SHARE_DROPPED_TOTAL = Counter "ballast_share_dropped_total" ["peer"];
        /// Full state transfers to a peer.
        SHARE_FULL_TRANSFERS_TOTAL = Counter "ballast_share_full_transfers_total" ["peer"];
        /// Sync messages received from peers.
        SHARE_RECEIVED_MESSAGES_TOTAL = Counter "ballast_share_received_messages_total" [];
        /// Persistence entries received from peers.
        SHARE_RECEIVED_ENTRIES_TOTAL = Counter "ballast_share_received_entries_total" [];
        /// Persistence entries received from peers that were new to this node.
        SHARE_APPLIED_ENTRIES_TOTAL = Counter "ballast_share_applied_entries_total" [];
        /// Persistence entries received from peers for pools that this node does not know.
        SHARE_UNKNOWN_ENTRIES_TOTAL = Counter "ballast_share_unknown_entries_total" [];
        /// Rate limit keys received from peers whose usage was counted on this node.
        SHARE_ABSORBED_LIMITS_TOTAL = Counter "ballast_share_absorbed_limits_total" [];
        /// Sync messages from peers that could not be parsed.
        SHARE_REFUSED_MESSAGES_TOTAL = Counter "ballast_share_refused_messages_total" [];
    }

}
