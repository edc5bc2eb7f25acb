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
        /// Client connections that are open now.
        VIRTUAL_SERVER_CONNECTIONS = Gauge "ballast_virtual_server_connections" ["virtual_server"];
        /// Client connections that were accepted.
        VIRTUAL_SERVER_CONNECTIONS_TOTAL = Counter "ballast_virtual_server_connections_total" ["virtual_server"];
        /// Requests by class of their status (`2xx`); `none` for those without a response and for TCP connections.
        VIRTUAL_SERVER_REQUESTS_TOTAL = Counter "ballast_virtual_server_requests_total" ["virtual_server", "class"];
        /// Requests and connections that failed, by reason. A reason that never occurred has no series.
        VIRTUAL_SERVER_FAILURES_TOTAL = Counter "ballast_virtual_server_failures_total" ["virtual_server", "reason"];
        /// Time from the first byte of a request to the last byte of its response.
        VIRTUAL_SERVER_REQUEST_DURATION = Histogram "ballast_virtual_server_request_duration_seconds" ["virtual_server"];
        /// Time of each phase of requests. A phase that no request had has no series.
        VIRTUAL_SERVER_PHASE_DURATION = Histogram "ballast_virtual_server_phase_duration_seconds" ["virtual_server", "phase"];
        /// Bytes received from clients.
        VIRTUAL_SERVER_RECEIVED_BYTES_TOTAL = Counter "ballast_virtual_server_received_bytes_total" ["virtual_server"];
        /// Bytes sent to clients.
        VIRTUAL_SERVER_SENT_BYTES_TOTAL = Counter "ballast_virtual_server_sent_bytes_total" ["virtual_server"];
        /// TLS handshakes that succeeded: `full`, or `resumed` from an earlier session.
        VIRTUAL_SERVER_TLS_HANDSHAKES_TOTAL = Counter "ballast_virtual_server_tls_handshakes_total" ["virtual_server", "kind"];
        /// Client connections that spoke HTTP/2.
        VIRTUAL_SERVER_HTTP2_CONNECTIONS_TOTAL = Counter "ballast_virtual_server_http2_connections_total" ["virtual_server"];
        /// Requests over HTTP/2. They are also among all requests.
        VIRTUAL_SERVER_HTTP2_REQUESTS_TOTAL = Counter "ballast_virtual_server_http2_requests_total" ["virtual_server"];
        /// Virtual servers. Only the first 10,000 have series of their own.
        VIRTUAL_SERVERS = Gauge "ballast_virtual_servers" [];
        /// Addresses and ports of virtual servers: `listening`, or `failed` to.
        LISTENERS = Gauge "ballast_listeners" ["state"];
        /// Client connections that a limit refused.
        REFUSED_CONNECTIONS_TOTAL = Counter "ballast_refused_connections_total" [];
        /// Client connections that could not be accepted for want of descriptors or memory.
        ACCEPT_ERRORS_TOTAL = Counter "ballast_accept_errors_total" [];
        /// Client connections accepted without the limits per source, as too many sources were known.
        UNTRACKED_SOURCES_TOTAL = Counter "ballast_untracked_sources_total" [];
    }

    "Packets that the kernel forwards" {
        /// 1 where the kernel can forward packets of virtual servers with mode `nat`, `dr` or `tunnel`; 0 also without any.
        PACKET_AVAILABLE = Gauge "ballast_packet_available" [];
        /// 1 for the state of a forwarding sysctl that virtual servers depend on: `on`, `off` (it always was) or `switched_off`.
        PACKET_SYSCTL = Gauge "ballast_packet_sysctl" ["sysctl", "state"];
        /// Network devices that have the XDP program and lose packets, because of receive offloads or a driver's limits.
        PACKET_DEVICE_ERRORS = Gauge "ballast_packet_device_errors" [];
        /// 1 for who serves a virtual server on this node: `kernel`, `workers` (in user space) or `nobody`.
        PACKET_SERVED = Gauge "ballast_packet_served" ["virtual_server", "by"];
        /// Packets from clients that went to members (`in`), and back (`out`).
        PACKET_FORWARDED_TOTAL = Counter "ballast_packet_forwarded_total" ["virtual_server", "direction"];
        /// Bytes of them, IP headers included.
        PACKET_FORWARDED_BYTES_TOTAL = Counter "ballast_packet_forwarded_bytes_total" ["virtual_server", "direction"];
        /// Flows that began: connections of TCP, and what a client sends by UDP from one port.
        PACKET_FLOWS_TOTAL = Counter "ballast_packet_flows_total" ["virtual_server"];
        /// Flows in flight through this node, without the copies that a standby keeps.
        PACKET_OPEN_FLOWS = Gauge "ballast_packet_open_flows" ["virtual_server"];
        /// 1 while new clients must answer a SYN cookie before a member hears of them.
        PACKET_SYN_COOKIES = Gauge "ballast_packet_syn_cookies" ["virtual_server"];
        /// Packets that were dropped, by reason. A reason that never occurred has no series.
        PACKET_DROPPED_TOTAL = Counter "ballast_packet_dropped_total" ["virtual_server", "reason"];
        /// Members that receive SYNs of a virtual server and complete no TCP handshake.
        PACKET_HANDSHAKE_FAILING_MEMBERS = Gauge "ballast_packet_handshake_failing_members" ["virtual_server"];
        /// 1 while a member receives SYNs of a virtual server and completes no TCP handshake.
        PACKET_MEMBER_HANDSHAKES_FAILING = Gauge "ballast_packet_member_handshakes_failing" ["virtual_server", "pool", "member"];
        /// Packets that went to a member, from all virtual servers that use its pool. Only the first 10,000 members have series of their own.
        PACKET_MEMBER_FORWARDED_TOTAL = Counter "ballast_packet_member_forwarded_total" ["virtual_server", "pool", "member"];
        /// Bytes of them, IP headers included.
        PACKET_MEMBER_FORWARDED_BYTES_TOTAL = Counter "ballast_packet_member_forwarded_bytes_total" ["virtual_server", "pool", "member"];
        /// Flows of a member that began.
        PACKET_MEMBER_FLOWS_TOTAL = Counter "ballast_packet_member_flows_total" ["virtual_server", "pool", "member"];
        /// Flows of a member in flight through this node.
        PACKET_MEMBER_OPEN_FLOWS = Gauge "ballast_packet_member_open_flows" ["virtual_server", "pool", "member"];
        /// Flows that the kernel remembers. NAT has two for each connection.
        PACKET_REMEMBERED_FLOWS = Gauge "ballast_packet_remembered_flows" [];
        /// How many it can remember (`kernel.flow_max_count` in the node's file).
        PACKET_REMEMBERED_FLOWS_MAX = Gauge "ballast_packet_remembered_flows_max" [];
        /// Flows that another node has yet to be told of, so that they outlive this one.
        PACKET_FLOWS_PENDING = Gauge "ballast_packet_flows_pending" ["peer"];
        /// Flows that another node was told of, ends included.
        PACKET_FLOWS_TOLD_TOTAL = Counter "ballast_packet_flows_told_total" ["peer"];
        /// How often another node was told of all flows.
        PACKET_FLOWS_FULL_TRANSFERS_TOTAL = Counter "ballast_packet_flows_full_transfers_total" ["peer"];
        /// Flows that other nodes told of, ends included.
        PACKET_FLOWS_HEARD_TOTAL = Counter "ballast_packet_flows_heard_total" [];
        /// Those of them that were news to this node.
        PACKET_FLOWS_TAKEN_TOTAL = Counter "ballast_packet_flows_taken_total" [];
        /// Those whose virtual server or member was not known here in time.
        PACKET_FLOWS_UNKNOWN_TOTAL = Counter "ballast_packet_flows_unknown_total" [];
        /// Those that the kernel had no room for.
        PACKET_FLOWS_NO_ROOM_TOTAL = Counter "ballast_packet_flows_no_room_total" [];
        /// Messages about flows that were not understood.
        PACKET_FLOWS_REFUSED_TOTAL = Counter "ballast_packet_flows_refused_total" [];
    }

    "Pools" {
        /// Requests by class of their status; `none` for those without a response, TCP connections and UDP sessions.
        POOL_REQUESTS_TOTAL = Counter "ballast_pool_requests_total" ["pool", "class"];
        /// Requests and connections that failed, by reason. A reason that never occurred has no series.
        POOL_FAILURES_TOTAL = Counter "ballast_pool_failures_total" ["pool", "reason"];
        /// Requests and connections in flight to members.
        POOL_IN_FLIGHT = Gauge "ballast_pool_in_flight" ["pool"];
        /// Members that take requests now.
        POOL_AVAILABLE_MEMBERS = Gauge "ballast_pool_available_members" ["pool"];
        /// Requests that wait for a free slot at a member.
        POOL_QUEUED = Gauge "ballast_pool_queued" ["pool"];
        /// How long requests waited for a free slot. Requests that did not wait are not counted.
        POOL_QUEUE_DURATION = Histogram "ballast_pool_queue_duration_seconds" ["pool"];
        /// How long connecting to members took, without TLS. Requests over a kept connection are not counted.
        POOL_CONNECT_DURATION = Histogram "ballast_pool_connect_duration_seconds" ["pool"];
        /// Requests that were sent again, by cause. A cause that never occurred has no series.
        POOL_RETRIES_TOTAL = Counter "ballast_pool_retries_total" ["pool", "cause"];
        /// Requests that were not sent again because the budget of retries was spent.
        POOL_RETRIES_REFUSED_TOTAL = Counter "ballast_pool_retries_refused_total" ["pool"];
        /// Members that are ejected now.
        POOL_EJECTED_MEMBERS = Gauge "ballast_pool_ejected_members" ["pool"];
        /// Ejections of members, by cause.
        POOL_EJECTIONS_TOTAL = Counter "ballast_pool_ejections_total" ["pool", "cause"];
        /// 1 while a limit of the circuit breaker is reached, else 0.
        POOL_CIRCUIT_OPEN = Gauge "ballast_pool_circuit_open" ["pool", "limit"];
        /// What the circuit breaker refused, by the limit that was reached.
        POOL_CIRCUIT_REFUSED_TOTAL = Counter "ballast_pool_circuit_refused_total" ["pool", "limit"];
        /// Requests that adaptive concurrency allows in flight.
        POOL_CONCURRENCY_LIMIT = Gauge "ballast_pool_concurrency_limit" ["pool"];
        /// Pools. Only the first 10,000 have series of their own.
        POOLS = Gauge "ballast_pools" [];
    }

    "Members" {
        /// 1 if the monitors let the member take requests, else 0.
        MEMBER_UP = Gauge "ballast_member_up" ["pool", "member"];
        /// 1 if the member is enabled, 0 if it is disabled, drained or forced offline.
        MEMBER_ENABLED = Gauge "ballast_member_enabled" ["pool", "member"];
        /// Requests and connections in flight.
        MEMBER_IN_FLIGHT = Gauge "ballast_member_in_flight" ["pool", "member"];
        /// Requests and connections sent to the member.
        MEMBER_REQUESTS_TOTAL = Counter "ballast_member_requests_total" ["pool", "member"];
        /// Requests and connections that failed on the member's side.
        MEMBER_FAILURES_TOTAL = Counter "ballast_member_failures_total" ["pool", "member"];
        /// How often monitors found the member to have come up, and to have gone down.
        MEMBER_HEALTH_CHANGES_TOTAL = Counter "ballast_member_health_changes_total" ["pool", "member", "to"];
        /// Requests by class of their status. Only for pools with `member_metrics`.
        MEMBER_RESPONSES_TOTAL = Counter "ballast_member_responses_total" ["pool", "member", "class"];
        /// Failures by reason, at the member that was asked last. Only for pools with `member_metrics`.
        MEMBER_FAILURES_BY_REASON_TOTAL = Counter "ballast_member_failures_by_reason_total" ["pool", "member", "reason"];
        /// How long connecting took, without TLS. Only for pools with `member_metrics`.
        MEMBER_CONNECT_DURATION = Histogram "ballast_member_connect_duration_seconds" ["pool", "member"];
        /// Members. Only the first 10,000 have series of their own.
        MEMBERS = Gauge "ballast_members" [];
    }

    "Members named by host name" {
        /// Addresses of the host name that are members.
        DNS_ADDRESSES = Gauge "ballast_dns_addresses" ["pool", "host", "port"];
        /// Addresses that are no longer in the answer and are being drained.
        DNS_LEAVING = Gauge "ballast_dns_leaving" ["pool", "host", "port"];
        /// 1 while the name can't be resolved and the last good answer is used, else 0.
        DNS_STALE = Gauge "ballast_dns_stale" ["pool", "host", "port"];
        /// Good answers of name servers.
        DNS_ANSWERS_TOTAL = Counter "ballast_dns_answers_total" ["pool", "host", "port"];
        /// Questions to name servers that got no good answer.
        DNS_FAILURES_TOTAL = Counter "ballast_dns_failures_total" ["pool", "host", "port"];
    }

    "Policies" {
        /// Requests that a rate limit let through.
        RATE_LIMIT_PASSED_TOTAL = Counter "ballast_rate_limit_passed_total" [];
        /// Requests that a rate limit refused.
        RATE_LIMIT_REFUSED_TOTAL = Counter "ballast_rate_limit_refused_total" [];
        /// Keys of rate limits that were forgotten too early because the table was full.
        RATE_LIMIT_FORGOTTEN_TOTAL = Counter "ballast_rate_limit_forgotten_total" [];
        /// Copies of requests that a mirror pool took.
        MIRROR_SENT_TOTAL = Counter "ballast_mirror_sent_total" [];
        /// Copies that were not made: too many at once, or too large a body.
        MIRROR_DROPPED_TOTAL = Counter "ballast_mirror_dropped_total" [];
        /// Copies that no member of the mirror pool took.
        MIRROR_FAILED_TOTAL = Counter "ballast_mirror_failed_total" [];
    }

    "Buffering for slow clients" {
        /// Memory that buffered requests and responses take, in all workers.
        BUFFERING_HELD_BYTES = Gauge "ballast_buffering_held_bytes" [];
        /// Requests whose body was complete before a member was chosen.
        BUFFERING_WHOLE_REQUESTS_TOTAL = Counter "ballast_buffering_whole_requests_total" [];
        /// Requests that were too large to buffer and were passed on as they came.
        BUFFERING_LARGE_REQUESTS_TOTAL = Counter "ballast_buffering_large_requests_total" [];
        /// Responses whose member was free before the client had read everything.
        BUFFERING_EARLY_RELEASES_TOTAL = Counter "ballast_buffering_early_releases_total" [];
        /// Messages that were not buffered because the memory for it was used up.
        BUFFERING_REFUSED_TOTAL = Counter "ballast_buffering_refused_total" [];
    }

    "Persistence, and what nodes tell each other" {
        /// Clients that a pool remembers.
        PERSISTENCE_ENTRIES = Gauge "ballast_persistence_entries" ["pool"];
        /// Clients that a pool forgot too early because its table was full.
        PERSISTENCE_EVICTIONS_TOTAL = Counter "ballast_persistence_evictions_total" ["pool"];
        /// Age of the oldest news that another node has not heard yet.
        SHARE_LAG = Gauge "ballast_share_lag_seconds" ["peer"];
        /// Entries that wait to be sent to another node.
        SHARE_PENDING = Gauge "ballast_share_pending" ["peer"];
        /// Messages that another node confirmed.
        SHARE_SENT_MESSAGES_TOTAL = Counter "ballast_share_sent_messages_total" ["peer"];
        /// Entries in those messages.
        SHARE_SENT_ENTRIES_TOTAL = Counter "ballast_share_sent_entries_total" ["peer"];
        /// Entries that another node was not told: too many, or too late.
        SHARE_DROPPED_TOTAL = Counter "ballast_share_dropped_total" ["peer"];
        /// How often another node was sent everything.
        SHARE_FULL_TRANSFERS_TOTAL = Counter "ballast_share_full_transfers_total" ["peer"];
        /// Messages received from other nodes.
        SHARE_RECEIVED_MESSAGES_TOTAL = Counter "ballast_share_received_messages_total" [];
        /// Clients in those messages.
        SHARE_RECEIVED_ENTRIES_TOTAL = Counter "ballast_share_received_entries_total" [];
        /// Clients in them that were news to this node.
        SHARE_APPLIED_ENTRIES_TOTAL = Counter "ballast_share_applied_entries_total" [];
        /// Clients in them of pools that this node does not know.
        SHARE_UNKNOWN_ENTRIES_TOTAL = Counter "ballast_share_unknown_entries_total" [];
        /// Keys of rate limits in them whose use was counted here.
        SHARE_ABSORBED_LIMITS_TOTAL = Counter "ballast_share_absorbed_limits_total" [];
        /// Messages of other nodes that could not be read.
        SHARE_REFUSED_MESSAGES_TOTAL = Counter "ballast_share_refused_messages_total" [];
    }

    "Certificates" {
        /// When a certificate in use expires, since the Unix epoch. Only the 1,000 that expire first have series.
        CERTIFICATE_NOT_AFTER = Gauge "ballast_certificate_not_after_timestamp_seconds" ["certificate"];
        /// 1 while a certificate's end is nearer than its `expiry_warning_days`, or past, or its renewal by ACME is overdue, else 0.
        CERTIFICATE_EXPIRING = Gauge "ballast_certificate_expiring" ["certificate"];
        /// 1 while a certificate is due to be issued or renewed by ACME and the last attempt has failed, else 0. Only 1,000 have series, the failed ones first.
        CERTIFICATE_ORDER_FAILED = Gauge "ballast_certificate_order_failed" ["certificate"];
        /// 1 while a virtual server that terminates TLS has no certificate yet, so that every handshake fails, else 0.
        VIRTUAL_SERVER_CERTIFICATE_MISSING = Gauge "ballast_virtual_server_certificate_missing" ["virtual_server"];
        /// When the stapled OCSP response expires, since the Unix epoch.
        CERTIFICATE_STAPLE_UNTIL = Gauge "ballast_certificate_staple_until_timestamp_seconds" ["certificate"];
        /// Certificates in use, by state: `valid`, `expiring`, `expired` or `not_yet_valid`.
        CERTIFICATES = Gauge "ballast_certificates" ["state"];
        /// When a virtual server's list of revoked certificates was made, since the Unix epoch; of several, the one that ends first.
        REVOCATION_LIST_MADE = Gauge "ballast_revocation_list_made_timestamp_seconds" ["virtual_server"];
        /// Until when that list is good, since the Unix epoch. Afterwards, clients of its authority are refused. Only the 1,000 that end first have series.
        REVOCATION_LIST_UNTIL = Gauge "ballast_revocation_list_until_timestamp_seconds" ["virtual_server"];
    }

    "Audit export" {
        /// 1 while this node is the leader and can't send the audit trail to syslog, else 0. These families have samples only on nodes with `audit.syslog`.
        AUDIT_EXPORT_FAILING = Gauge "ballast_audit_export_failing" [];
        /// Audit entries that are not known to have been sent to syslog. Followers learn of progress up to 30 s later than the leader.
        AUDIT_EXPORT_PENDING = Gauge "ballast_audit_export_pending_entries" [];
        /// Age of the oldest of these entries; 0 if there is none.
        AUDIT_EXPORT_LAG = Gauge "ballast_audit_export_lag_seconds" [];
        /// 1 for a day after this node, as the leader, found that audit entries were removed before they reached syslog, else 0.
        AUDIT_EXPORT_LOST = Gauge "ballast_audit_export_entries_lost" [];
    }

    "High availability" {
        /// 1 for the state that this node has in a traffic group, 0 for the others.
        HA_GROUP_STATE = Gauge "ballast_ha_group_state" ["group", "state"];
        /// VRRP priority of this node in a traffic group.
        HA_GROUP_PRIORITY = Gauge "ballast_ha_group_priority" ["group"];
        /// 1 on the owner of a traffic group while the cluster has other traffic nodes and none of them could take over.
        HA_GROUP_WITHOUT_STANDBY = Gauge "ballast_ha_group_without_standby" ["group"];
        /// Interfaces of a traffic group that have no link on this node, plus addresses that have no interface.
        HA_INTERFACE_FAULTS = Gauge "ballast_ha_interface_faults" ["group"];
        /// 1 while the last run of a failover hook has failed, else 0.
        HA_HOOK_FAILING = Gauge "ballast_ha_hook_failing" ["group", "hook", "event"];
        /// Failed runs of a failover hook.
        HA_HOOK_FAILURES_TOTAL = Counter "ballast_ha_hook_failures_total" ["group", "hook"];
        /// 1 while a tracked gateway, network or pool has failed and lowers the priority, else 0.
        HA_TRACKED_FAILED = Gauge "ballast_ha_tracked_failed" ["group", "kind", "name"];
        /// Changes of this node's state in a traffic group.
        HA_TRANSITIONS_TOTAL = Counter "ballast_ha_transitions_total" ["group"];
        /// VRRP advertisements sent.
        HA_ADVERTS_SENT_TOTAL = Counter "ballast_ha_adverts_sent_total" ["group"];
        /// VRRP advertisements received and understood.
        HA_ADVERTS_RECEIVED_TOTAL = Counter "ballast_ha_adverts_received_total" ["group"];
        /// VRRP advertisements that were ignored, by reason.
        HA_ADVERTS_DROPPED_TOTAL = Counter "ballast_ha_adverts_dropped_total" ["group", "reason"];
        /// Gratuitous ARPs and unsolicited neighbour advertisements sent.
        HA_ANNOUNCEMENTS_TOTAL = Counter "ballast_ha_announcements_total" ["group"];
        /// Addresses and packets that the kernel refused.
        HA_KERNEL_FAILURES_TOTAL = Counter "ballast_ha_kernel_failures_total" ["group"];
        /// VRRP messages of routers that belong to no traffic group of this node.
        HA_UNKNOWN_VRID_TOTAL = Counter "ballast_ha_unknown_vrid_total" [];
        /// The longest delay of the VRRP thread since the process started.
        HA_LATENESS_MAX = Gauge "ballast_ha_lateness_max_seconds" [];
        /// How often the VRRP thread failed and was started again.
        HA_THREAD_FAILURES_TOTAL = Counter "ballast_ha_thread_failures_total" [];
        /// How often the machine's devices and addresses were listed.
        HA_DEVICE_LOOKUPS_TOTAL = Counter "ballast_ha_device_lookups_total" [];
    }

    "Cluster" {
        /// 1 while a majority of the nodes answers, so that the configuration can be changed, else 0.
        RAFT_HAS_QUORUM = Gauge "ballast_raft_has_quorum" [];
        /// 1 while the node has lacked committed entries for some seconds, else 0.
        RAFT_STALE = Gauge "ballast_raft_stale" [];
        /// Member state changes that were made on this node without a quorum and are not in the log yet.
        PENDING_MEMBER_CHANGES = Gauge "ballast_pending_member_changes" [];
        /// Processes that an upgrade or reload has replaced and that still have connections.
        OLD_PROCESSES = Gauge "ballast_old_processes" [];
        /// 1 on the node that leads, else 0.
        RAFT_IS_LEADER = Gauge "ballast_raft_is_leader" [];
        /// The Raft term.
        RAFT_TERM = Gauge "ballast_raft_term" [];
        /// Nodes that vote.
        RAFT_VOTERS = Gauge "ballast_raft_voters" [];
        /// The last entry in this node's log.
        RAFT_LAST_LOG_INDEX = Gauge "ballast_raft_last_log_index" [];
        /// The last entry that this node has applied.
        RAFT_APPLIED_INDEX = Gauge "ballast_raft_applied_index" [];
        /// The index of the configuration that a part of the node works with.
        PLANE_APPLIED_INDEX = Gauge "ballast_plane_applied_index" ["plane"];
        /// 1 while a part of the node can't do all of its work, else 0. The status says why.
        PLANE_ERROR = Gauge "ballast_plane_error" ["plane"];
    }

    "The node" {
        /// Version, role and name of the node. The value is 1.
        BUILD_INFO = Gauge "ballast_build_info" ["version", "role", "node"];
        /// The node's clock, since the Unix epoch.
        CLOCK = Gauge "ballast_clock_timestamp_seconds" [];
        /// Room that is free on the file system of the node's `state_dir`.
        STATE_DIR_FREE = Gauge "ballast_state_dir_free_bytes" [];
        /// Size of that file system.
        STATE_DIR_SIZE = Gauge "ballast_state_dir_size_bytes" [];
        /// 1 while that file system is too full to store changes, else 0.
        STATE_DIR_FULL = Gauge "ballast_state_dir_full" [];
        /// How much of the node's `descriptors` and `memory` is in use. Above 80, new connections are refused by priority.
        PRESSURE = Gauge "ballast_pressure_percent" ["resource"];
        /// How late the slowest worker thread serves a connection that is ready, smoothed.
        WORKER_LAG = Gauge "ballast_worker_lag_seconds" [];
        /// Client connections lost to a bug in Ballast. Please report it.
        WORKER_PANICS_TOTAL = Counter "ballast_worker_panics_total" [];
        /// Records written to the access log.
        ACCESS_LOG_RECORDS_TOTAL = Counter "ballast_access_log_records_total" [];
        /// Records of the access log that were dropped because they could not be written, or not fast enough.
        ACCESS_LOG_DROPPED_TOTAL = Counter "ballast_access_log_dropped_total" [];
        /// Lines of the node's own log that were dropped because nobody read them fast enough.
        LOG_DROPPED_TOTAL = Counter "ballast_log_dropped_total" [];
        /// Trace spans that the collector accepted.
        SPANS_EXPORTED_TOTAL = Counter "ballast_spans_exported_total" [];
        /// Trace spans that were lost: too many at once, or the collector did not accept them.
        SPANS_DROPPED_TOTAL = Counter "ballast_spans_dropped_total" [];
        /// CPU time, user and system.
        PROCESS_CPU_TOTAL = Counter "process_cpu_seconds_total" [];
        /// Resident memory.
        PROCESS_RESIDENT_MEMORY = Gauge "process_resident_memory_bytes" [];
        /// Open file descriptors.
        PROCESS_OPEN_FDS = Gauge "process_open_fds" [];
        /// Most file descriptors that may be open.
        PROCESS_MAX_FDS = Gauge "process_max_fds" [];
        /// Threads.
        PROCESS_THREADS = Gauge "process_threads" [];
        /// When the process started, since the Unix epoch.
        PROCESS_START_TIME = Gauge "process_start_time_seconds" [];
    }
}
