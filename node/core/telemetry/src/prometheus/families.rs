//! Every family of metrics, described once: `/metrics` and the manual say the same of it.
//!
//! The doc comment of a family is its help text. The table in `docs/metrics.md` is made from this list.

use super::MetricKind;

/// What `/metrics` and the manual say of a family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FamilyDescription {
    /// Its name, which never changes.
    pub name: &'static str,
    /// What it is.
    pub kind: MetricKind,
    /// The labels of its samples, in their order; `le` of histograms is not among them.
    pub labels: &'static [&'static str],
    /// What it tells.
    pub help: &'static str,
}

/// Families that tell of one thing.
#[derive(Clone, Copy, Debug)]
pub struct FamilyGroup {
    /// What they tell of.
    pub title: &'static str,
    /// The families.
    pub families: &'static [&'static FamilyDescription],
}

macro_rules! families {
    ($( $title:literal { $(
        $(#[doc = $help:literal])+
        $NAME:ident = $kind:ident $name:literal [$($label:literal),*];
    )* } )*) => {
        $( $(
            $(#[doc = $help])+
            pub const $NAME: &FamilyDescription = &FamilyDescription {
                name: $name,
                kind: MetricKind::$kind,
                labels: &[$($label),*],
                help: concat!($($help),+).trim_ascii_start(),
            };
        )* )*

        /// Every family, by what it tells of.
        pub const GROUPS: &[FamilyGroup] = &[
            $( FamilyGroup { title: $title, families: &[$($NAME),*] } ),*
        ];
    };
}

families! {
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

    "Certificates" {
        /// Expiry of a certificate in use, as a Unix timestamp. Only the 1,000 certificates that expire first have a
        /// series.
        CERTIFICATE_NOT_AFTER = Gauge "ballast_certificate_not_after_timestamp_seconds" ["certificate"];
        /// 1 if a certificate expires within its `expiry_warning_days`, has expired, or is overdue for ACME renewal,
        /// otherwise 0.
        CERTIFICATE_EXPIRING = Gauge "ballast_certificate_expiring" ["certificate"];
        /// 1 while a certificate is due for ACME issuance or renewal and the last attempt failed, otherwise 0. Only
        /// 1,000 certificates have a series, failed ones first.
        CERTIFICATE_ORDER_FAILED = Gauge "ballast_certificate_order_failed" ["certificate"];
        /// 1 while a virtual server that terminates TLS has no certificate yet, so that every handshake fails,
        /// otherwise 0.
        VIRTUAL_SERVER_CERTIFICATE_MISSING = Gauge "ballast_virtual_server_certificate_missing" ["virtual_server"];
        /// Expiry of the stapled OCSP response, as a Unix timestamp.
        CERTIFICATE_STAPLE_UNTIL = Gauge "ballast_certificate_staple_until_timestamp_seconds" ["certificate"];
        /// Certificates in use, by state: `valid`, `expiring`, `expired` or `not_yet_valid`.
        CERTIFICATES = Gauge "ballast_certificates" ["state"];
        /// Issue time of a virtual server's certificate revocation list (CRL), as a Unix timestamp. If there are
        /// several CRLs, this refers to the one that expires first.
        REVOCATION_LIST_MADE = Gauge "ballast_revocation_list_made_timestamp_seconds" ["virtual_server"];
        /// Expiry of a virtual server's earliest-expiring CRL, as a Unix timestamp. After that, clients with
        /// certificates from its CA are rejected. Only the 1,000 that expire first have a series.
        REVOCATION_LIST_UNTIL = Gauge "ballast_revocation_list_until_timestamp_seconds" ["virtual_server"];
    }

    "Audit export" {
        /// 1 while this node is the leader and cannot send the audit trail to syslog, otherwise 0. The audit export
        /// metrics have samples only on nodes with `audit.syslog`.
        AUDIT_EXPORT_FAILING = Gauge "ballast_audit_export_failing" [];
        /// Audit entries not yet known to have been sent to syslog. Followers lag the leader by up to 30 s.
        AUDIT_EXPORT_PENDING = Gauge "ballast_audit_export_pending_entries" [];
        /// Age of the oldest pending audit entry, or 0 if there is none.
        AUDIT_EXPORT_LAG = Gauge "ballast_audit_export_lag_seconds" [];
        /// 1 for a day after this node, as the leader, found that audit entries were removed before they reached
        /// syslog, otherwise 0.
        AUDIT_EXPORT_LOST = Gauge "ballast_audit_export_entries_lost" [];
    }

    "High availability" {
        /// 1 for this node's current state in a traffic group, 0 for the other states.
        HA_GROUP_STATE = Gauge "ballast_ha_group_state" ["group", "state"];
        /// VRRP priority of this node in a traffic group.
        HA_GROUP_PRIORITY = Gauge "ballast_ha_group_priority" ["group"];
        /// 1 on the owner of a traffic group if the cluster has other traffic nodes but none of them could take over.
        HA_GROUP_WITHOUT_STANDBY = Gauge "ballast_ha_group_without_standby" ["group"];
        /// Interfaces of a traffic group that have no link on this node, plus addresses that have no interface.
        HA_INTERFACE_FAULTS = Gauge "ballast_ha_interface_faults" ["group"];
        /// 1 if the last run of a failover hook failed, otherwise 0.
        HA_HOOK_FAILING = Gauge "ballast_ha_hook_failing" ["group", "hook", "event"];
        /// Failed runs of a failover hook.
        HA_HOOK_FAILURES_TOTAL = Counter "ballast_ha_hook_failures_total" ["group", "hook"];
        /// 1 while a tracked gateway, network or pool has failed and lowers the priority, otherwise 0.
        HA_TRACKED_FAILED = Gauge "ballast_ha_tracked_failed" ["group", "kind", "name"];
        /// State transitions of this node in a traffic group.
        HA_TRANSITIONS_TOTAL = Counter "ballast_ha_transitions_total" ["group"];
        /// VRRP advertisements sent.
        HA_ADVERTS_SENT_TOTAL = Counter "ballast_ha_adverts_sent_total" ["group"];
        /// Valid VRRP advertisements received.
        HA_ADVERTS_RECEIVED_TOTAL = Counter "ballast_ha_adverts_received_total" ["group"];
        /// Ignored VRRP advertisements, by reason.
        HA_ADVERTS_DROPPED_TOTAL = Counter "ballast_ha_adverts_dropped_total" ["group", "reason"];
        /// Gratuitous ARPs and unsolicited neighbor advertisements sent.
        HA_ANNOUNCEMENTS_TOTAL = Counter "ballast_ha_announcements_total" ["group"];
        /// Address changes and packets that the kernel rejected.
        HA_KERNEL_FAILURES_TOTAL = Counter "ballast_ha_kernel_failures_total" ["group"];
        /// VRRP messages from routers that belong to none of this node's traffic groups.
        HA_UNKNOWN_VRID_TOTAL = Counter "ballast_ha_unknown_vrid_total" [];
        /// Longest scheduling delay of the VRRP thread since the process started.
        HA_LATENESS_MAX = Gauge "ballast_ha_lateness_max_seconds" [];
        /// Restarts of the VRRP thread after a failure.
        HA_THREAD_FAILURES_TOTAL = Counter "ballast_ha_thread_failures_total" [];
        /// Number of times that the host's interfaces and addresses were listed.
        HA_DEVICE_LOOKUPS_TOTAL = Counter "ballast_ha_device_lookups_total" [];
    }

    "Adaptive balancing" {
        /// 1 for the current state of a pool with the `adaptive` algorithm, and 0 for the other states.
        ADAPTIVE_STATE = Gauge "ballast_adaptive_state" ["pool", "state"];
        /// Recent 99th percentile of the time to first byte, with the learned weights (`adaptive`) and in the control group (`holdout`).
        ADAPTIVE_P99 = Gauge "ballast_adaptive_p99_seconds" ["pool", "arm"];
        /// Recent share of failed attempts in the same two groups.
        ADAPTIVE_ERROR_RATIO = Gauge "ballast_adaptive_error_ratio" ["pool", "arm"];
        /// The member's learned weight, as a multiple of its configured weight.
        ADAPTIVE_MEMBER_WEIGHT = Gauge "ballast_adaptive_member_weight_ratio" ["pool", "member"];
        /// Recent share of the member's attempts that failed.
        ADAPTIVE_MEMBER_ERROR_RATIO = Gauge "ballast_adaptive_member_error_ratio" ["pool", "member"];
    }

    "Service mesh" {
        /// Workloads of the mesh service in each state.
        MESH_WORKLOADS = Gauge "ballast_mesh_workloads" ["service", "state"];
        /// Sidecars of the service that are connected to this node. On a sidecar, 1 while it is connected.
        MESH_SIDECARS_CONNECTED = Gauge "ballast_mesh_sidecars_connected" ["service"];
        /// When the first certificate of those sidecars expires, as a Unix timestamp.
        MESH_CERTIFICATE_EXPIRY = Gauge "ballast_mesh_certificate_expiry_timestamp_seconds" ["service"];
        /// Requests or TCP connections from `caller` to `service`, as reported to this node. Sum over all nodes.
        MESH_CALLS_TOTAL = Counter "ballast_mesh_calls_total" ["service", "caller"];
        /// Calls that got a 5xx status or a gRPC server error, or that reached no workload.
        MESH_ERRORS_TOTAL = Counter "ballast_mesh_errors_total" ["service", "caller"];
        /// Calls that no rule allows, including those that `log_only` lets through.
        MESH_DENIED_TOTAL = Counter "ballast_mesh_denied_total" ["service", "caller"];
        /// Total time that calls waited for the start of their response.
        MESH_WAIT_TOTAL = Counter "ballast_mesh_wait_seconds_total" ["service", "caller"];
    }

    "BGP" {
        /// 1 while the session with the peer is established.
        BGP_SESSION_UP = Gauge "ballast_bgp_session_up" ["peer"];
        /// Times that the session was established.
        BGP_ESTABLISHED_TOTAL = Counter "ballast_bgp_established_total" ["peer"];
        /// 1 while the BFD session with the peer is up.
        BFD_SESSION_UP = Gauge "ballast_bfd_session_up" ["peer"];
        /// Peers that this node announces the address to. Addresses that nothing uses have no series.
        BGP_ROUTE_PEERS = Gauge "ballast_bgp_route_peers" ["group", "address"];
        /// 1 while the route is announced as least preferred.
        BGP_ROUTE_DRAINING = Gauge "ballast_bgp_route_draining" ["group", "address"];
        /// Withdrawals of the route.
        BGP_WITHDRAWALS_TOTAL = Counter "ballast_bgp_withdrawals_total" ["group", "address"];
    }

    "Global load balancing" {
        /// 1 unless the node cannot listen on one of the zone's addresses.
        GSLB_ZONE_UP = Gauge "ballast_gslb_zone_up" ["zone"];
        /// DNS responses, by result: `answer`, `nodata`, `nxdomain` or `servfail`.
        GSLB_RESPONSES_TOTAL = Counter "ballast_gslb_responses_total" ["zone", "result"];
        /// Queries without a regular response, by reason: `malformed`, `rate_limited`, `refused` or `too_many_connections`.
        GSLB_REJECTED_TOTAL = Counter "ballast_gslb_rejected_total" ["reason"];
        /// Nodes of the location that report to this node.
        GSLB_SITE_REPORTING_NODES = Gauge "ballast_gslb_site_reporting_nodes" ["site"];
        /// Open client connections that the location reports.
        GSLB_SITE_CONNECTIONS = Gauge "ballast_gslb_site_connections" ["site"];
        /// Resources that have differed between this cluster and the location for more than 10 s.
        GSLB_SITE_DIFFERENCES = Gauge "ballast_gslb_site_differences" ["site"];
        /// 1 while the location is drained.
        GSLB_SITE_DRAINED = Gauge "ballast_gslb_site_drained" ["site"];
        /// 1 while the location is healthy for the global name.
        GSLB_TARGET_UP = Gauge "ballast_gslb_target_up" ["name", "site"];
        /// Responses that selected the location.
        GSLB_SELECTIONS_TOTAL = Counter "ballast_gslb_selections_total" ["name", "site"];
        /// Responses sent while all locations of the global name were down.
        GSLB_FALLBACKS_TOTAL = Counter "ballast_gslb_fallbacks_total" ["name"];
        /// When a loaded GeoIP database was built, in seconds since the Unix epoch.
        GEOIP_BUILD_TIME = Gauge "ballast_geoip_build_timestamp_seconds" ["position", "type"];
        /// Networks that a region has loaded from its files and URLs.
        REGION_LOADED_NETWORKS = Gauge "ballast_region_loaded_networks" ["region"];
        /// 1 if the last refresh of a region failed, otherwise 0. Only the leader reports it.
        REGION_REFRESH_FAILING = Gauge "ballast_region_refresh_failing" ["region"];
    }

    "Cluster" {
        /// 1 while the cluster has a quorum (a majority of nodes responds) and the configuration can be changed,
        /// otherwise 0.
        RAFT_HAS_QUORUM = Gauge "ballast_raft_has_quorum" [];
        /// 1 if the node has been missing committed entries for several seconds, otherwise 0.
        RAFT_STALE = Gauge "ballast_raft_stale" [];
        /// Member state changes made on this node without a quorum that are not yet in the Raft log.
        PENDING_MEMBER_CHANGES = Gauge "ballast_pending_member_changes" [];
        /// Incident actions in effect, such as site drains and blocked networks.
        INCIDENT_ACTIONS = Gauge "ballast_incident_actions" ["action"];
        /// Old processes that still have connections after an upgrade or reload.
        OLD_PROCESSES = Gauge "ballast_old_processes" [];
        /// 1 on the leader, otherwise 0.
        RAFT_IS_LEADER = Gauge "ballast_raft_is_leader" [];
        /// Current Raft term.
        RAFT_TERM = Gauge "ballast_raft_term" [];
        /// Number of voting nodes.
        RAFT_VOTERS = Gauge "ballast_raft_voters" [];
        /// Index of the last entry in this node's Raft log.
        RAFT_LAST_LOG_INDEX = Gauge "ballast_raft_last_log_index" [];
        /// Index of the last entry that this node has applied.
        RAFT_APPLIED_INDEX = Gauge "ballast_raft_applied_index" [];
        /// Index of the configuration that a plane (a component of the node) has applied.
        PLANE_APPLIED_INDEX = Gauge "ballast_plane_applied_index" ["plane"];
        /// 1 while a plane (a component of the node) has an error, otherwise 0. The status shows the cause.
        PLANE_ERROR = Gauge "ballast_plane_error" ["plane"];
    }

    "Node" {
        /// Version, role and name of the node. The value is always 1.
        BUILD_INFO = Gauge "ballast_build_info" ["version", "role", "node"];
        /// The node's clock, as a Unix timestamp.
        CLOCK = Gauge "ballast_clock_timestamp_seconds" [];
        /// Free space on the file system that holds the node's `state_dir`.
        STATE_DIR_FREE = Gauge "ballast_state_dir_free_bytes" [];
        /// Size of the file system that holds the node's `state_dir`.
        STATE_DIR_SIZE = Gauge "ballast_state_dir_size_bytes" [];
        /// 1 while the file system that holds `state_dir` is too full to store changes, otherwise 0.
        STATE_DIR_FULL = Gauge "ballast_state_dir_full" [];
        /// Usage of the node's `descriptors` or `memory`, in percent. Above 80, new connections are rejected, lowest
        /// priority first.
        PRESSURE = Gauge "ballast_pressure_percent" ["resource"];
        /// Smoothed delay before the slowest worker thread handles a ready connection.
        WORKER_LAG = Gauge "ballast_worker_lag_seconds" [];
        /// Client connections dropped because of a bug in Ballast. Please report any occurrence.
        WORKER_PANICS_TOTAL = Counter "ballast_worker_panics_total" [];
        /// Records written to the access log.
        ACCESS_LOG_RECORDS_TOTAL = Counter "ballast_access_log_records_total" [];
        /// Access log records dropped because writing failed or could not keep up.
        ACCESS_LOG_DROPPED_TOTAL = Counter "ballast_access_log_dropped_total" [];
        /// Failed, denied and slow requests that were not kept for searching, because too many arrived in one second.
        RECENT_REQUESTS_SKIPPED_TOTAL = Counter "ballast_recent_requests_skipped_total" [];
        /// Node log lines dropped because the reader could not keep up.
        LOG_DROPPED_TOTAL = Counter "ballast_log_dropped_total" [];
        /// Trace spans accepted by the collector.
        SPANS_EXPORTED_TOTAL = Counter "ballast_spans_exported_total" [];
        /// Trace spans dropped because there were too many at once or the collector did not accept them.
        SPANS_DROPPED_TOTAL = Counter "ballast_spans_dropped_total" [];
        /// Total user and system CPU time.
        PROCESS_CPU_TOTAL = Counter "process_cpu_seconds_total" [];
        /// Resident memory size.
        PROCESS_RESIDENT_MEMORY = Gauge "process_resident_memory_bytes" [];
        /// Open file descriptors.
        PROCESS_OPEN_FDS = Gauge "process_open_fds" [];
        /// Maximum number of open file descriptors.
        PROCESS_MAX_FDS = Gauge "process_max_fds" [];
        /// Number of threads.
        PROCESS_THREADS = Gauge "process_threads" [];
        /// Start time of the process, as a Unix timestamp.
        PROCESS_START_TIME = Gauge "process_start_time_seconds" [];
    }

    "Notifications" {
        /// Attempts by this node to deliver a notification, including tests, by result: `sent` or `failed`.
        NOTIFICATIONS = Counter "ballast_notifications_total" ["notifier", "result"];
    }
}
