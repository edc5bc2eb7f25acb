//! Metrics of the control plane: certificates, failover, routing, the cluster and the node.

use super::{FamilyDescription, FamilyGroup, MetricKind};

families! {
    CONTROL:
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
        /// When the mesh's CA expires, as a Unix timestamp. During a rotation, it is the new CA.
        MESH_CA_EXPIRY = Gauge "ballast_mesh_ca_expiry_timestamp_seconds" [];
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

    "Service discovery" {
        /// 1 while this node cannot read a discovery source, otherwise 0.
        DISCOVERY_FAILING = Gauge "ballast_discovery_failing" ["source"];
        /// Members that a pool has from a service, without those that have left it.
        DISCOVERY_MEMBERS = Gauge "ballast_discovery_members" ["pool", "service"];
        /// 1 while a service has no healthy instance and its last members are kept, otherwise 0.
        DISCOVERY_EMPTY = Gauge "ballast_discovery_empty" ["pool", "service"];
    }

    "Backups" {
        /// Creation time of the latest backup that this node has found for a schedule, as a Unix timestamp, or 0.
        BACKUP_NEWEST = Gauge "ballast_backup_newest_timestamp_seconds" ["schedule"];
        /// 1 if this node's last attempt to list, write or delete a schedule's backups failed, otherwise 0. `destination` is `directory` or `s3`.
        BACKUP_FAILING = Gauge "ballast_backup_failing" ["schedule", "destination"];
    }

    "Rollouts" {
        /// The share of a site's or route's new clients that its rollout sends to the canary `pool`, in percent.
        ROLLOUT_PERCENT = Gauge "ballast_rollout_percent" ["site", "pool", "state"];
    }

    "Notifications" {
        /// Attempts by this node to deliver a notification, including tests, by result: `sent` or `failed`.
        NOTIFICATIONS = Counter "ballast_notifications_total" ["notifier", "result"];
    }
}
