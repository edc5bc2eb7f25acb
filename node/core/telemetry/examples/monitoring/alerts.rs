//! The alerts. Each one is a condition that needs an operator's attention.
//!
//! Severities match those of the status: `critical` if clients are rejected or the configuration cannot be changed,
//! `warning` if something has failed or is about to.

use ballast_model::diagnostic::Severity::{self, Critical, Warning};
use ballast_telemetry::FailureReason::{
    self, AuthUnavailable, CircuitOpen, ConcurrencyLimit, ConnectionLimit, Internal, NoMember,
    Overload, PoolTlsUnusable, QueueFull, QueueTimeout, RequestLoop, RewriteLoop, Shed, SiteFailed,
    TokenKeysMissing,
};

pub(crate) mod features;

/// Failure reasons that are neither caused by the client nor intended by a rule. Queries use them as `$turned_away`.
pub(crate) const REJECTION_REASONS: &[FailureReason] = &[
    AuthUnavailable,
    CircuitOpen,
    ConcurrencyLimit,
    ConnectionLimit,
    Internal,
    NoMember,
    Overload,
    PoolTlsUnusable,
    QueueFull,
    QueueTimeout,
    RequestLoop,
    RewriteLoop,
    Shed,
    SiteFailed,
    TokenKeysMissing,
];

/// A recording rule: a query whose results are stored as new series.
pub(crate) struct Record {
    /// The name of the series.
    pub(crate) name: &'static str,
    /// PromQL, line by line.
    pub(crate) query: &'static [&'static str],
    /// Why the rule exists.
    pub(crate) reason: &'static str,
}

/// An alerting rule.
pub(crate) struct Alert {
    /// The alert's name. It must never change, because operators route and silence alerts by name.
    pub(crate) name: &'static str,
    /// The value of the `severity` label.
    pub(crate) severity: Severity,
    /// PromQL, line by line. Every series that it returns triggers the alert.
    pub(crate) query: &'static [&'static str],
    /// How long the condition must hold before the alert fires (`for` in Prometheus).
    pub(crate) hold: &'static str,
    /// The rationale for the threshold and the duration.
    pub(crate) reason: &'static str,
    /// What has happened, including the labels that identify the affected resource.
    pub(crate) summary: &'static str,
    /// What it means, and what to do.
    pub(crate) advice: &'static str,
    /// The page of the manual with more details.
    pub(crate) page: &'static str,
}

/// The recording rules that the alerts depend on.
pub(crate) const RECORDS: &[Record] = &[Record {
    name: "virtual_server:ballast_first_byte_seconds:p90",
    query: &[
        "histogram_quantile(0.9, sum by (job, cluster, virtual_server, le) (",
        r#"  rate(ballast_virtual_server_phase_duration_seconds_bucket{phase="first_byte"}[5m])"#,
        ")) >= 0",
    ],
    reason: "BallastSlow compares this with the previous day. `>= 0` drops NaN, so idle periods have no samples.",
}];

/// All alerts, starting with those that affect clients.
pub(crate) const ALERTS: &[Alert] = &[
    Alert {
        name: "BallastNoTrafficNode",
        severity: Critical,
        query: &[
            "max by (job, cluster) (",
            r#"  up and on (job, instance) last_over_time(ballast_build_info{role="traffic"}[7d])"#,
            ") == 0",
        ],
        hold: "1m",
        reason: "A restart takes seconds and misses one scrape at most.",
        summary: "Prometheus cannot scrape any traffic node",
        advice: "Clients are probably not being served. Check that ballastd is running on the nodes (`systemctl status \
                 ballast`). If it is, check the network and the scrape job's token and CA certificate.",
        page: "cluster.md#failure-scenarios",
    },
    Alert {
        name: "BallastClientsTurnedAway",
        severity: Critical,
        query: &[
            "sum by (job, cluster, virtual_server, reason) (",
            r#"  rate(ballast_virtual_server_failures_total{reason=~"$turned_away"}[5m])"#,
            ") > 0.1 or sum by (job, cluster, virtual_server, reason) (",
            r#"  rate(ballast_packet_dropped_total{reason=~"no_member|no_port|no_room|no_route"}[5m])"#,
            ") > 0.1",
        ],
        hold: "2m",
        reason: "Six rejected clients a minute is more than an isolated failure. Failures caused by the client or \
                 intended by a rule are not counted.",
        summary: "Virtual server {{ $labels.virtual_server }} is rejecting clients: {{ $labels.reason }}",
        advice: "Look up the reason in reasons.md, or in packets.md for the kernel modes. `ballastctl status` shows \
                 the members, limits or nodes responsible.",
        page: "reasons.md",
    },
    Alert {
        name: "BallastPoolDown",
        severity: Critical,
        query: &[
            "min by (job, cluster, pool) (ballast_pool_available_members) == 0",
            "  and on (job, cluster, pool) ballast_member_enabled == 1",
        ],
        hold: "1m",
        reason: "Members are checked within seconds of startup. Pools whose members are all disabled are excluded, \
                 because that is intentional.",
        summary: "Pool {{ $labels.pool }} has no available members",
        advice: "Virtual servers that depend on this pool are rejecting clients. `ballastctl status` shows each \
                 member's last health check result.",
        page: "troubleshooting.md#a-member-is-down",
    },
    Alert {
        name: "BallastNotListening",
        severity: Critical,
        query: &[r#"ballast_listeners{state="failed"} > 0"#],
        hold: "2m",
        reason: "This allows time for addresses that come up late during boot.",
        summary: "Node {{ $labels.instance }} is not listening on some virtual server addresses",
        advice: "Connections to these addresses are refused. `ballastctl status` shows the address and the cause, \
                 which is often another process using the port.",
        page: "troubleshooting.md",
    },
    Alert {
        name: "BallastHandshakesFailing",
        severity: Critical,
        query: &[
            "max by (job, cluster, virtual_server) (ballast_packet_handshake_failing_members) > 0",
        ],
        hold: "2m",
        reason: "One completed handshake clears a member, so a single client with a broken route does not trigger the \
                 alert.",
        summary: "Members of virtual server {{ $labels.virtual_server }} are not completing TCP handshakes",
        advice: "Clients sent to these members time out, even if health checks pass. `ballastctl status` shows the \
                 members and the likely cause: a wrong gateway, a missing address on `lo`, or `rp_filter`.",
        page: "packets.md#failing-handshakes",
    },
    Alert {
        name: "BallastForwardingOff",
        severity: Critical,
        query: &[r#"ballast_packet_sysctl{state="switched_off"} == 1"#],
        hold: "1m",
        reason: "The node restores the sysctls on `lo` within a second. Any other needs an operator.",
        summary: "{{ $labels.sysctl }} is off on node {{ $labels.instance }}",
        advice: "The node cannot forward packets, and hands over its traffic groups if another node is healthy. Set \
                 the sysctl to 1, and check /etc/sysctl.d for the setting that turned it off.",
        page: "packets.md#forwarding-sysctls",
    },
    Alert {
        name: "BallastForwardingDiffers",
        severity: Warning,
        query: &[
            r#"ballast_packet_sysctl{state="off"} == 1"#,
            r#"  and on (job, cluster, sysctl) ballast_packet_sysctl{state="on"} == 1"#,
        ],
        hold: "10m",
        reason: "This allows time to configure the nodes one at a time.",
        summary: "{{ $labels.sysctl }} is off on node {{ $labels.instance }} but enabled on other nodes",
        advice: "While this node is their gateway, members in mode `nat` cannot reach other networks. Set the sysctl \
                 to 1, and persist it in /etc/sysctl.d.",
        page: "packets.md#forwarding-sysctls",
    },
    Alert {
        name: "BallastDeviceLosesPackets",
        severity: Warning,
        query: &["ballast_packet_device_errors > 0"],
        hold: "5m",
        reason: "A node that can fix this by switching to generic XDP does so within a minute.",
        summary: "A network interface on node {{ $labels.instance }} is losing packets handled by the XDP program",
        advice: "`ballastctl status` shows the interface and the setting to change.",
        page: "packets.md#kernel-and-nic-requirements",
    },
    Alert {
        name: "BallastAddressUnowned",
        severity: Critical,
        query: &[r#"sum by (job, cluster, group) (ballast_ha_group_state{state="active"}) == 0"#],
        hold: "1m",
        reason: "Nodes are scraped at different times, so during a failover a group can appear to have no owner for \
                 one interval.",
        summary: "No node owns the floating addresses of traffic group {{ $labels.group }}",
        advice: "The addresses are unreachable, unless their owner is a node that Prometheus cannot scrape. \
                 `ballastctl ha status` shows why each node cannot own the group.",
        page: "high-availability.md#troubleshooting",
    },
    Alert {
        name: "BallastAddressOwnedTwice",
        severity: Critical,
        query: &[r#"sum by (job, cluster, group) (ballast_ha_group_state{state="active"}) > 1"#],
        hold: "1m",
        reason: "Nodes are scraped at different times, so during a failover a group can appear to have two owners for \
                 one interval.",
        summary: "Multiple nodes own the floating addresses of traffic group {{ $labels.group }}",
        advice: "Connections fail at random (split brain). The owners are not receiving each other's advertisements. \
                 Check the network between them, and look for switches that drop multicast.",
        page: "high-availability.md#networks-without-multicast",
    },
    Alert {
        name: "BallastGroupFlapping",
        severity: Warning,
        query: &["increase(ballast_ha_transitions_total[15m]) > 8"],
        hold: "1m",
        reason: "A restart causes up to four transitions.",
        summary: "Traffic group {{ $labels.group }} keeps changing its state on {{ $labels.instance }}",
        advice: "`ballastctl ha events` shows why. If nodes stall or advertisements are lost, increase \
                 `advert_interval_ms`.",
        page: "high-availability.md#failover-time",
    },
    Alert {
        name: "BallastFailoverHookFailing",
        severity: Critical,
        query: &[r#"ballast_ha_hook_failing{event="gained"} == 1"#],
        hold: "1m",
        reason: "The node has retried several times by then.",
        summary: "The failover hook of traffic group {{ $labels.group }} is failing on its owner {{ $labels.instance \
                  }}",
        advice: "In a cloud, traffic still goes to the previous owner. `ballastctl ha status` shows the hook's error.",
        page: "clouds.md#failover-hooks",
    },
    Alert {
        name: "BallastNoQuorum",
        severity: Critical,
        query: &["max by (job, cluster) (ballast_raft_has_quorum) == 0"],
        hold: "1m",
        reason: "A leader election takes 2 s at most.",
        summary: "The cluster has lost quorum: the configuration is read-only",
        advice: "Traffic continues to flow. `ballastctl status` lists the missing nodes. Start them, or check the \
                 network between the nodes.",
        page: "cluster.md#failure-scenarios",
    },
    Alert {
        name: "BallastDiskFull",
        severity: Critical,
        query: &["ballast_state_dir_full == 1"],
        hold: "1m",
        reason: "A temporary file fills a disk only briefly.",
        summary: "The disk that holds the state directory of node {{ $labels.instance }} is full",
        advice: "The node keeps serving its last configuration but cannot store changes, which leaves a two-node \
                 cluster without a quorum. Free at least 16 MiB, and the node recovers automatically.",
        page: "cluster.md#recover-from-a-full-disk",
    },
    Alert {
        name: "BallastCertificateMissing",
        severity: Critical,
        query: &[
            "max by (job, cluster, virtual_server) (ballast_virtual_server_certificate_missing) == 1",
        ],
        hold: "5m",
        reason: "A CA normally issues the first certificate within a few minutes, DNS propagation included.",
        summary: "Virtual server {{ $labels.virtual_server }} has no certificate: every TLS handshake fails",
        advice: "The CA has not issued any of its certificates yet. `ballastctl certificate status` shows the CA's error. \
                 Fix the cause, then run `ballastctl certificate renew`.",
        page: "certificates.md#troubleshooting",
    },
    Alert {
        name: "BallastCertificateEnds",
        severity: Critical,
        query: &[
            "min by (job, cluster, certificate) (ballast_certificate_not_after_timestamp_seconds)",
            "  - time() < 86400",
            "  and max by (job, cluster, certificate) (ballast_certificate_expiring) == 1",
        ],
        hold: "5m",
        reason: "This leaves a day to act. The short delay avoids an alert just after a renewal. Certificates that are \
                 valid for a day or less are excluded until their renewal is overdue.",
        summary: "Certificate {{ $labels.certificate }} expires within a day or has expired",
        advice: "Clients reject an expired certificate. Renew it and upload the new one under the same name; existing \
                 connections stay open. For an ACME certificate, `ballastctl certificate status` shows why it has not \
                 been renewed.",
        page: "tls.md#certificates",
    },
    Alert {
        name: "BallastCertificateExpiring",
        severity: Warning,
        query: &["max by (job, cluster, certificate) (ballast_certificate_expiring) == 1"],
        hold: "1h",
        reason: "The alert starts `expiry_warning_days` before expiry, which is set per certificate (default 30). For an ACME certificate, the period starts when renewal is overdue.",
        summary: "Certificate {{ $labels.certificate }} needs to be renewed",
        advice: "Renew it and upload the new one under the same name. For certificates that are valid for only a few \
                 days, lower `expiry_warning_days`. For an ACME certificate, `ballastctl certificate status` shows why \
                 it has not been renewed.",
        page: "tls.md#certificates",
    },
    Alert {
        name: "BallastCertificateOrderFailed",
        severity: Warning,
        query: &["max by (job, cluster, certificate) (ballast_certificate_order_failed) == 1"],
        hold: "5m",
        reason: "The first retry comes after a minute, so a single transient error does not trigger the alert.",
        summary: "The ACME order for certificate {{ $labels.certificate }} has failed",
        advice: "The current certificate, if any, stays in use, but does not cover names added since it was issued. \
                 `ballastctl certificate status` shows the CA's error and the time of the next attempt.",
        page: "certificates.md#troubleshooting",
    },
    Alert {
        name: "BallastVirtualServerFailing",
        severity: Critical,
        query: &[
            "max by (job, cluster, virtual_server) (ballast_virtual_server_failure_ratio) >= 0.75",
        ],
        hold: "1m",
        reason: "This follows the status problem `virtual_server_failing`.",
        summary: "Most clients of virtual server {{ $labels.virtual_server }} are failing",
        advice: "Run `ballastctl tail --virtual-server NAME`. 5xx errors without a reason come from the members, even if \
                 their health checks pass. In that case, roll back the last release.",
        page: "members.md#detect-a-high-error-rate",
    },
    Alert {
        name: "BallastSiteFailing",
        severity: Critical,
        query: &["max by (job, cluster, site) (ballast_site_failure_ratio) >= 0.75"],
        hold: "1m",
        reason: "One site can fail entirely while its virtual server stays below the thresholds of the other alerts.",
        summary: "Most requests to site {{ $labels.site }} are failing",
        advice: "Run `ballastctl tail --site NAME`.",
        page: "members.md#detect-a-high-error-rate",
    },
    Alert {
        name: "BallastPoolFailing",
        severity: Critical,
        query: &["max by (job, cluster, pool) (ballast_pool_failure_ratio) >= 0.75"],
        hold: "1m",
        reason: "A canary can fail entirely while most clients of its site are served.",
        summary: "Most of what is sent to pool {{ $labels.pool }} is failing",
        advice: "Run `ballastctl tail --pool NAME`. If the pool is a canary, set its share to 0.",
        page: "members.md#detect-a-high-error-rate",
    },
    Alert {
        name: "BallastErrors",
        severity: Warning,
        query: &[
            r#"sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total{class="5xx"}[5m]))"#,
            r#"  / sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total{class!="none"}[5m]))"#,
            "  > 0.05",
            "  and on (job, cluster, virtual_server)",
            r#"    sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total{class="5xx"}[5m])) > 0.1"#,
        ],
        hold: "10m",
        reason: "A 5% error rate is more than a deployment normally causes. Below six errors a minute, the percentage \
                 is not meaningful.",
        summary: "More than 5% of responses from virtual server {{ $labels.virtual_server }} are 5xx errors",
        advice: "Run `ballastctl tail --status 5xx`. Errors without a reason come from the members. For the others, \
                 look up the reason.",
        page: "reasons.md",
    },
    Alert {
        name: "BallastSlow",
        severity: Warning,
        query: &[
            "virtual_server:ballast_first_byte_seconds:p90 > 0.5",
            "  and virtual_server:ballast_first_byte_seconds:p90",
            "    > 4 * avg_over_time(virtual_server:ballast_first_byte_seconds:p90[1d] offset 1h)",
            "  and on (job, cluster, virtual_server)",
            "    sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total[5m])) > 1",
        ],
        hold: "10m",
        reason: "Normal latency varies by application, so each virtual server is compared with its own previous day. A \
                 factor of four is two histogram buckets.",
        summary: "Virtual server {{ $labels.virtual_server }} is responding four times slower than on the previous day",
        advice: "The slowest 10% of requests wait more than half a second. The phase timings show whether members are \
                 slow, saturated or hard to reach.",
        page: "troubleshooting.md#everything-is-slow",
    },
    Alert {
        name: "BallastMemberDown",
        severity: Warning,
        query: &[
            "min by (job, cluster, pool, member) (ballast_member_up unless ballast_member_standby == 1) == 0",
            "  and on (job, cluster, pool, member) ballast_member_enabled == 1",
        ],
        hold: "5m",
        reason: "This allows time for a restart or deployment. Disabled and drained members are excluded, because they \
                 are under maintenance, and so are healthy replicas in a pool that follows the primary.",
        summary: "Member {{ $labels.member }} of pool {{ $labels.pool }} is down",
        advice: "The remaining members take its traffic. `ballastctl status` shows its last health check result and \
                 which nodes see it as down.",
        page: "troubleshooting.md#a-member-is-down",
    },
    Alert {
        name: "BallastNodeDown",
        severity: Warning,
        query: &["up == 0 and on (job, instance) last_over_time(ballast_build_info[7d])"],
        hold: "2m",
        reason: "This allows time for a restart or upgrade. Any target that exposed Ballast metrics in the past week is treated as a node, whatever its job name.",
        summary: "Prometheus cannot scrape node {{ $labels.instance }}",
        advice: "The remaining nodes cover for it, but another failure may cause an outage. If `ballastctl status` can \
                 reach the node, check the scrape job's token and CA certificate, and any firewall.",
        page: "cluster.md#replace-a-dead-node",
    },
    Alert {
        name: "BallastNoStandby",
        severity: Warning,
        query: &[
            r#"sum by (job, cluster, group) (ballast_ha_group_state{state="backup"}) == 0"#,
            r#"  and count by (job, cluster, group) (ballast_ha_group_state{state="backup"}) > 1"#,
            "or max by (job, cluster, group) (ballast_ha_group_without_standby) == 1",
        ],
        hold: "1h",
        reason: "This allows time for planned maintenance. A cluster with one traffic node has no standby by design.",
        summary: "Traffic group {{ $labels.group }} has no standby",
        advice: "If the owner fails, the group's addresses become unreachable. `ballastctl ha status` shows why the \
                 other nodes cannot take over. Often a node was left in maintenance.",
        page: "high-availability.md#node-maintenance",
    },
    Alert {
        name: "BallastGroupInterfaceDown",
        severity: Warning,
        query: &["ballast_ha_interface_faults > 0"],
        hold: "2m",
        reason: "This allows time for a link to renegotiate.",
        summary: "An interface of traffic group {{ $labels.group }} is down or missing on {{ $labels.instance }}",
        advice: "The node cannot serve all of the group's networks. `ballastctl ha status` shows the interface.",
        page: "high-availability.md#multiple-interfaces",
    },
    Alert {
        name: "BallastNodeWithoutQuorum",
        severity: Warning,
        query: &[
            "ballast_raft_has_quorum == 0",
            "  and on (job, cluster) max by (job, cluster) (ballast_raft_has_quorum) == 1",
        ],
        hold: "5m",
        reason: "A node that has just started or joined has caught up by then.",
        summary: "Node {{ $labels.instance }} is not receiving changes, although the cluster has a quorum",
        advice: "The node keeps serving its last configuration. Its disk is full or failing, or it cannot reach the \
                 other nodes. Its log shows which.",
        page: "cluster.md#failure-scenarios",
    },
    Alert {
        name: "BallastNodeStale",
        severity: Warning,
        query: &["ballast_raft_stale == 1"],
        hold: "1m",
        reason: "A node that has just started or joined has caught up by then.",
        summary: "Node {{ $labels.instance }} is serving a stale configuration",
        advice: "The node hands its traffic groups over to an up-to-date node. Check its disk and its link to the \
                 leader.",
        page: "cluster.md#failure-scenarios",
    },
    Alert {
        name: "BallastMemberChangesPending",
        severity: Warning,
        query: &["ballast_pending_member_changes > 0"],
        hold: "10m",
        reason: "This allows time for a peer to reboot.",
        summary: "Member changes on node {{ $labels.instance }} are waiting for a quorum",
        advice: "The changes are in effect on that node only. Bring the other nodes back, or run `ballastctl cluster \
                 continue-alone`.",
        page: "cluster.md#two-nodes",
    },
    Alert {
        name: "BallastNodeBehind",
        severity: Warning,
        query: &[
            "min by (job, cluster, instance) (ballast_plane_applied_index)",
            "  < on (job, cluster) group_left ()",
            "    max by (job, cluster) (ballast_raft_applied_index offset 1m)",
        ],
        hold: "5m",
        reason: "The node is compared with what other nodes had applied a minute earlier, so a steady stream of \
                 changes does not count as lag.",
        summary: "Node {{ $labels.instance }} has not applied the latest configuration",
        advice: "Its clients are served with an earlier configuration. `ballastctl status` shows what is blocking the \
                 node.",
        page: "troubleshooting.md",
    },
    Alert {
        name: "BallastPlaneFailed",
        severity: Warning,
        query: &[r#"ballast_plane_error{plane!="backup"} == 1"#],
        hold: "5m",
        reason: "This allows time for transient errors to clear, such as an interface that comes up late.",
        summary: "A component of node {{ $labels.instance }} is failing: {{ $labels.plane }}",
        advice: "The rest of the node is working. `ballastctl status` shows what is failing and why.",
        page: "troubleshooting.md",
    },
    Alert {
        name: "BallastBackupFailed",
        severity: Warning,
        query: &[
            r#"ballast_plane_error{plane="backup"} == 1"#,
            r#"  or ballast_backup_failing{destination="directory"} == 1"#,
            "  or ballast_backup_failing == 1 and on (job, instance, schedule) ballast_backup_newest_timestamp_seconds > 0",
            "  or ballast_backup_failing == 1 unless on (job, cluster, schedule) ballast_backup_failing == 0",
        ],
        hold: "1h",
        reason: "This allows time for retries. A node that has never reached a bucket is ignored while another can write to it.",
        summary: "A scheduled backup is failing on node {{ $labels.instance }}",
        advice: "Earlier backups are kept. `ballastctl status` shows the cause. Often the directory is full or not \
                 writable by the service, or the bucket's access key has expired.",
        page: "backup.md#scheduled-backups",
    },
    Alert {
        name: "BallastAuditExportBehind",
        severity: Warning,
        query: &[
            "max by (job, cluster) (ballast_audit_export_failing) == 1",
            "  or max by (job, cluster) (ballast_audit_export_lag_seconds) > 60",
        ],
        hold: "5m",
        reason: "This allows time for a receiver restart or a leader change.",
        summary: "The audit trail is not reaching syslog",
        advice: "Pending entries are sent when the receiver is back, as long as they are among the last 1,000 changes. \
                 `ballastctl status` shows the error. Check that every node has `audit.syslog` set.",
        page: "history.md#export",
    },
    Alert {
        name: "BallastAuditEntriesLost",
        severity: Warning,
        query: &["max by (job, cluster) (ballast_audit_export_entries_lost) == 1"],
        hold: "1m",
        reason: "The entries are permanently lost, so waiting does not help.",
        summary: "Audit entries were removed before they reached syslog",
        advice: "`ballastctl status` shows their indexes. Save the node logs for that period, which still list the \
                 requests. The alert clears after a day.",
        page: "history.md#export",
    },
    Alert {
        name: "BallastWafBlocking",
        severity: Warning,
        query: &[
            "(sum by (job, cluster, virtual_server) (rate(ballast_security_blocked_total{layer=\"waf\"}[2m])) > 0.2)",
            "/ sum by (job, cluster, virtual_server) (rate(ballast_waf_requests_total[2m])) > 0.2",
        ],
        hold: "5m",
        reason: "Blocks are 4xx responses, so no other alert notices a false positive that breaks a site.",
        summary: "The WAF is blocking many requests to {{ $labels.virtual_server }}",
        advice: "Run `ballastctl waf proposals`. Many clients with the same match suggest a false positive.",
        page: "waf.md#from-detection-to-blocking",
    },
    Alert {
        name: "BallastScriptFailing",
        severity: Warning,
        query: &["sum by (job, cluster, script) (rate(ballast_script_errors_total[2m])) > 0"],
        hold: "5m",
        reason: "A script that fails open causes no error responses, so no other alert notices it.",
        summary: "Script {{ $labels.script }} keeps failing",
        advice: "Requests get 500, or skip the script if it fails open. `ballastctl get script NAME` shows the last error \
                 and its line.",
        page: "scripts.md#limits-and-errors",
    },
    Alert {
        name: "BallastDiskNearlyFull",
        severity: Warning,
        query: &["ballast_state_dir_free_bytes < 512 * 1024 * 1024"],
        hold: "10m",
        reason: "The Raft log, the history and a new snapshot alongside the old one can take about 200 MiB.",
        summary: "The disk that holds the state directory of node {{ $labels.instance }} is nearly full",
        advice: "If the disk fills up, the node stops receiving changes and other nodes take over its addresses. Free \
                 some space, starting with old logs and backups.",
        page: "cluster.md#failure-scenarios",
    },
    Alert {
        name: "BallastClocksApart",
        severity: Warning,
        query: &[
            "max by (job, cluster) (ballast_clock_timestamp_seconds - timestamp(ballast_clock_timestamp_seconds))",
            "  - min by (job, cluster) (ballast_clock_timestamp_seconds - timestamp(ballast_clock_timestamp_seconds))",
            "  > 2",
        ],
        hold: "10m",
        reason: "The status warns at 1 s. This threshold is higher because the scrape duration adds to the measured \
                 skew.",
        summary: "Node clocks differ by more than 2 s",
        advice: "Session and certificate validity depend on each node's clock, and skew makes logs hard to correlate. \
                 Sync all nodes with the same NTP servers.",
        page: "cluster.md#failure-scenarios",
    },
    Alert {
        name: "BallastShortOfResources",
        severity: Warning,
        query: &["ballast_pressure_percent > 80"],
        hold: "5m",
        reason: "Above 80%, the node rejects new connections, lowest priority first.",
        summary: "Node {{ $labels.instance }} is running low on {{ $labels.resource }}",
        advice: "Add a node, or give this one more resources: raise `LimitNOFILE` for file descriptors, or add memory.",
        page: "troubleshooting.md#everything-is-slow",
    },
    Alert {
        name: "BallastPanicked",
        severity: Warning,
        query: &["increase(ballast_worker_panics_total[1h]) > 0"],
        hold: "0m",
        reason: "This should never happen.",
        summary: "Node {{ $labels.instance }} dropped connections because of a bug in Ballast",
        advice: "Please report the bug, and include the node's log.",
        page: "backup.md#support-bundle",
    },
];
