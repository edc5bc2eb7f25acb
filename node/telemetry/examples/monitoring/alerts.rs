//! What operators are called for, and nothing else.
//!
//! Severities are those of the status: `critical` where clients are turned away or nothing can be changed, `warning`
//! where something has failed or will soon.

use ballast_model::diagnostic::Severity::{self, Critical, Warning};
use ballast_telemetry::FailureReason::{
    self, CircuitOpen, ConcurrencyLimit, ConnectionLimit, Internal, NoMember, Overload,
    PoolTlsUnusable, QueueFull, QueueTimeout, RequestLoop, Shed, TokenKeysMissing,
};

/// Reasons for which clients are turned away though neither they nor a rule wanted it: `$turned_away` in queries.
pub(crate) const TURNED_AWAY: &[FailureReason] = &[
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
    Shed,
    TokenKeysMissing,
];

/// A query whose results are kept as series of their own.
pub(crate) struct Record {
    /// The name of the series.
    pub(crate) name: &'static str,
    /// PromQL, line by line.
    pub(crate) query: &'static [&'static str],
    /// Why they are kept.
    pub(crate) reason: &'static str,
}

/// Something that somebody should see to.
pub(crate) struct Alert {
    /// Its name, which never changes: people route and silence alerts by it.
    pub(crate) name: &'static str,
    /// How grave it is.
    pub(crate) severity: Severity,
    /// PromQL, line by line. Whatever it finds is wrong.
    pub(crate) query: &'static [&'static str],
    /// For how long it must be so.
    pub(crate) hold: &'static str,
    /// Why this threshold and this time.
    pub(crate) reason: &'static str,
    /// What has happened, with the labels that say where.
    pub(crate) summary: &'static str,
    /// What it means, and what to do.
    pub(crate) advice: &'static str,
    /// Where the guide says more.
    pub(crate) page: &'static str,
}

/// What alerts compare with.
pub(crate) const RECORDS: &[Record] = &[Record {
    name: "virtual_server:ballast_first_byte_seconds:p90",
    query: &[
        "histogram_quantile(0.9, sum by (job, cluster, virtual_server, le) (",
        r#"  rate(ballast_virtual_server_phase_duration_seconds_bucket{phase="first_byte"}[5m])"#,
        ")) >= 0",
    ],
    reason: "BallastSlow compares it with the day before. The comparison drops what is no number: no requests, no sample.",
}];

/// All of them, what clients notice first.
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
        reason: "A restart takes seconds, which is one scrape at most.",
        summary: "No traffic node answers Prometheus",
        advice: "Clients are probably turned away. See on the nodes whether ballastd runs (`systemctl status ballast`). \
                 If it does, see to the network, and to the scrape's token and authority.",
        page: "cluster.md#what-survives-what",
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
        reason: "Six clients a minute are no single accident. Reasons that are the client's fault, or that a rule \
                 wants, don't count.",
        summary: "Virtual server {{ $labels.virtual_server }} turns clients away: {{ $labels.reason }}",
        advice: "The table of reasons says what this one means and what to do. `ballastctl status` names the members, \
                 limits or nodes that cause it. For the kernel modes, the reasons are in packets.md.",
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
        reason: "After a start, members are checked within seconds. Pools whose members are all disabled don't count: \
                 that was wanted.",
        summary: "Pool {{ $labels.pool }} has no member that can serve",
        advice: "Virtual servers that need it turn clients away. `ballastctl status` says for each member what its last \
                 check found.",
        page: "troubleshooting.md#a-member-is-down",
    },
    Alert {
        name: "BallastNotListening",
        severity: Critical,
        query: &[r#"ballast_listeners{state="failed"} > 0"#],
        hold: "2m",
        reason: "Addresses that come up late at boot are there by then.",
        summary: "Node {{ $labels.instance }} does not listen on all addresses of its virtual servers",
        advice: "Clients of these addresses are refused. `ballastctl status` names the address and the cause, often \
                 another program on the port.",
        page: "troubleshooting.md",
    },
    Alert {
        name: "BallastHandshakesFailing",
        severity: Critical,
        query: &[
            "max by (job, cluster, virtual_server) (ballast_packet_handshake_failing_members) > 0",
        ],
        hold: "2m",
        reason: "One completed handshake clears a member, so a single client with a broken route does not last this long.",
        summary: "Members of virtual server {{ $labels.virtual_server }} complete no TCP handshakes",
        advice: "Their clients time out, although monitors may pass. `ballastctl status` names the members and the \
                 likely cause: a wrong gateway, a missing address on `lo`, or `rp_filter`.",
        page: "packets.md#members-that-complete-no-handshakes",
    },
    Alert {
        name: "BallastForwardingOff",
        severity: Critical,
        query: &[r#"ballast_packet_sysctl{state="switched_off"} == 1"#],
        hold: "1m",
        reason: "The node restores what it can within a second. What remains needs an operator.",
        summary: "{{ $labels.sysctl }} is off on node {{ $labels.instance }}",
        advice: "The node cannot forward, and hands over its traffic groups if another node is fit. Set the sysctl to 1, \
                 and check /etc/sysctl.d for what turned it off.",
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
        reason: "Nodes are configured one after the other.",
        summary: "{{ $labels.sysctl }} is off on node {{ $labels.instance }} and on elsewhere",
        advice: "While this node is their gateway, members in mode nat cannot reach other networks. Set the sysctl to 1, \
                 also in /etc/sysctl.d.",
        page: "packets.md#forwarding-sysctls",
    },
    Alert {
        name: "BallastDeviceLosesPackets",
        severity: Warning,
        query: &["ballast_packet_device_errors > 0"],
        hold: "5m",
        reason: "A node that can fix this by switching to generic XDP does so within a minute.",
        summary: "A network device of node {{ $labels.instance }} loses packets of the XDP program",
        advice: "`ballastctl status` names the device and the setting to change.",
        page: "packets.md#kernel-and-devices",
    },
    Alert {
        name: "BallastAddressUnowned",
        severity: Critical,
        query: &[r#"sum by (job, cluster, group) (ballast_ha_group_state{state="active"}) == 0"#],
        hold: "1m",
        reason: "Nodes are not scraped at the same moment: while a group moves, it may seem unowned for one interval.",
        summary: "No node has the addresses of traffic group {{ $labels.group }}",
        advice: "Clients can't reach them, unless a node that Prometheus does not reach has them. `ballastctl ha status` \
                 says what keeps each node from owning the group.",
        page: "high-availability.md#what-goes-wrong",
    },
    Alert {
        name: "BallastAddressOwnedTwice",
        severity: Critical,
        query: &[r#"sum by (job, cluster, group) (ballast_ha_group_state{state="active"}) > 1"#],
        hold: "1m",
        reason: "Nodes are not scraped at the same moment: while a group moves, it may seem owned twice for one interval.",
        summary: "Several nodes have the addresses of traffic group {{ $labels.group }}",
        advice: "Connections break at random. The owners do not hear each other: see to the network between them, and \
                 to switches that drop multicast.",
        page: "high-availability.md#networks-without-multicast",
    },
    Alert {
        name: "BallastFailoverHookFailing",
        severity: Critical,
        query: &[r#"ballast_ha_hook_failing{event="gained"} == 1"#],
        hold: "1m",
        reason: "The node has retried several times by then.",
        summary: "The failover hook of traffic group {{ $labels.group }} fails on its owner {{ $labels.instance }}",
        advice: "In a cloud, traffic still goes to the previous owner. `ballastctl ha status` shows the hook's error.",
        page: "clouds.md#failover-hooks",
    },
    Alert {
        name: "BallastNoQuorum",
        severity: Critical,
        query: &["max by (job, cluster) (ballast_raft_has_quorum) == 0"],
        hold: "1m",
        reason: "The election of a leader takes 2 s at most.",
        summary: "Too few nodes reach each other: the configuration can't be changed",
        advice: "Traffic goes on. `ballastctl status` names the nodes that are missing: start them, or see to the network \
                 between them.",
        page: "cluster.md#what-survives-what",
    },
    Alert {
        name: "BallastDiskFull",
        severity: Critical,
        query: &["ballast_state_dir_full == 1"],
        hold: "1m",
        reason: "A file that is written and removed again fills a disk only briefly.",
        summary: "The disk with the state directory of node {{ $labels.instance }} is full",
        advice: "The node serves its last configuration and can't store changes; a pair has no quorum meanwhile. Free at \
                 least 16 MiB, and it recovers automatically.",
        page: "cluster.md#a-disk-is-full",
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
        page: "certificates.md#when-it-fails",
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
        reason: "A day is left to act. The short time spares who has just renewed it. Certificates that never last longer \
                 than a day don't count before their renewal is overdue.",
        summary: "Certificate {{ $labels.certificate }} ends within a day, or has ended",
        advice: "Clients refuse it from then on. Renew it and store the new one under the same name; connections stay. Of \
                 one that renews itself, `ballastctl certificate status` says why it does not.",
        page: "tls.md#certificates",
    },
    Alert {
        name: "BallastCertificateExpiring",
        severity: Warning,
        query: &["max by (job, cluster, certificate) (ballast_certificate_expiring) == 1"],
        hold: "1h",
        reason: "It begins `expiry_warning_days` before the end, which each certificate sets for itself (30 by default). One \
                 that renews itself counts once that is overdue.",
        summary: "Certificate {{ $labels.certificate }} has to be renewed",
        advice: "Renew it and store the new one under the same name. Where certificates live for days only, set a \
                 smaller `expiry_warning_days`. Of one that renews itself, `ballastctl certificate status` says why it \
                 does not.",
        page: "tls.md#certificates",
    },
    Alert {
        name: "BallastCertificateOrderFailed",
        severity: Warning,
        query: &["max by (job, cluster, certificate) (ballast_certificate_order_failed) == 1"],
        hold: "5m",
        reason: "The first retry comes after a minute, so a single transient error does not alert.",
        summary: "The ACME order for certificate {{ $labels.certificate }} has failed",
        advice: "The present certificate, if any, stays in use, but does not cover names that were added since. \
                 `ballastctl certificate status` shows the CA's error and the time of the next attempt.",
        page: "certificates.md#when-it-fails",
    },
    Alert {
        name: "BallastVirtualServerFailing",
        severity: Critical,
        query: &[
            r#"sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total{class="5xx"}[2m]))"#,
            r#"  / sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total{class!="none"}[2m]))"#,
            "  >= 0.9",
            "  and on (job, cluster, virtual_server)",
            r#"    sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total{class="5xx"}[2m])) > 0.15"#,
        ],
        hold: "1m",
        reason: "The threshold of the status problem virtual_server_failing: nine responses in ten, and ten errors a minute.",
        summary: "Nearly all responses of virtual server {{ $labels.virtual_server }} are errors (5xx)",
        advice: "Run `ballastctl tail --status 5xx`. Errors without a reason come from the members, even if their health \
                 checks pass: roll back the last release.",
        page: "members.md#errors-although-monitors-pass",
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
        reason: "One request in twenty is more than a deploy costs. Below six errors a minute, a share says nothing.",
        summary: "Virtual server {{ $labels.virtual_server }} answers more than 5 % of its requests with errors (5xx)",
        advice: "Watch them with `ballastctl tail --status 5xx`: without a reason they are the members' own answers, \
                 else the reason says what to do.",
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
        reason: "What is slow differs between applications, so each is compared with its own day before. Four times is \
                 two buckets of the histogram.",
        summary: "Virtual server {{ $labels.virtual_server }} takes four times as long to answer as the day before",
        advice: "The slowest tenth of its requests waits for more than half a second. The times of each phase show \
                 whether members are slow, full or hard to reach.",
        page: "troubleshooting.md#everything-is-slow",
    },
    Alert {
        name: "BallastMemberDown",
        severity: Warning,
        query: &[
            "min by (job, cluster, pool, member) (ballast_member_up) == 0",
            "  and on (job, cluster, pool, member) ballast_member_enabled == 1",
        ],
        hold: "5m",
        reason: "A restart or a deploy is over by then. Members that are disabled or drained don't count: somebody works \
                 on them.",
        summary: "Member {{ $labels.member }} of pool {{ $labels.pool }} is down",
        advice: "The others serve for it. `ballastctl status` says what its last check found, and which nodes see it.",
        page: "troubleshooting.md#a-member-is-down",
    },
    Alert {
        name: "BallastNodeDown",
        severity: Warning,
        query: &["up == 0 and on (job, instance) last_over_time(ballast_build_info[7d])"],
        hold: "2m",
        reason: "Restarts and upgrades are over by then. A target counts as a node for a week after its last answer, \
                 whatever the job is called.",
        summary: "Node {{ $labels.instance }} does not answer Prometheus",
        advice: "The others serve for it, until one more fails. If `ballastctl status` reaches the node, see to the \
                 scrape: its token, its authority, a firewall.",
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
        reason: "Planned work on a node is over by then. A cluster with one traffic node has no standby by design.",
        summary: "No node could take over traffic group {{ $labels.group }}",
        advice: "If its owner fails, its addresses are gone. `ballastctl ha status` says what keeps the other nodes from \
                 it, often a maintenance that nobody has ended.",
        page: "high-availability.md#work-on-a-node",
    },
    Alert {
        name: "BallastGroupInterfaceDown",
        severity: Warning,
        query: &["ballast_ha_interface_faults > 0"],
        hold: "2m",
        reason: "A link that is renegotiated is back by then.",
        summary: "An interface of traffic group {{ $labels.group }} is down or missing on {{ $labels.instance }}",
        advice: "The node can't serve all of the group's networks. `ballastctl ha status` names the interface.",
        page: "high-availability.md#several-interfaces",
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
        summary: "Node {{ $labels.instance }} learns of no change, and the others do",
        advice: "It serves by the configuration that it has. Its disk is full or fails, or it does not reach the other \
                 nodes; its log says which.",
        page: "cluster.md#what-survives-what",
    },
    Alert {
        name: "BallastNodeStale",
        severity: Warning,
        query: &["ballast_raft_stale == 1"],
        hold: "1m",
        reason: "A node that has just started or joined has caught up by then.",
        summary: "Node {{ $labels.instance }} serves a stale configuration",
        advice: "It hands its traffic groups to an up-to-date node. Check its disk and its link to the leader.",
        page: "cluster.md#what-survives-what",
    },
    Alert {
        name: "BallastMemberChangesPending",
        severity: Warning,
        query: &["ballast_pending_member_changes > 0"],
        hold: "10m",
        reason: "A peer that only reboots is back by then.",
        summary: "Member changes on node {{ $labels.instance }} wait for a quorum",
        advice: "They are in effect on that node only. Bring the other nodes back, or run `ballastctl cluster \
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
        reason: "It compares with what another node had a minute before, so that a steady stream of changes is no lag.",
        summary: "Node {{ $labels.instance }} carries out an old configuration",
        advice: "Its clients get what was declared before. `ballastctl status` says what holds it up.",
        page: "troubleshooting.md",
    },
    Alert {
        name: "BallastPlaneFailed",
        severity: Warning,
        query: &[r#"ballast_plane_error{plane!="backup"} == 1"#],
        hold: "5m",
        reason: "What mends itself, such as a device that comes up late, has done so by then.",
        summary: "Node {{ $labels.instance }} can't do all of its work: {{ $labels.plane }}",
        advice: "The rest works. `ballastctl status` says what fails, and why.",
        page: "troubleshooting.md",
    },
    Alert {
        name: "BallastBackupFailed",
        severity: Warning,
        query: &[r#"ballast_plane_error{plane="backup"} == 1"#],
        hold: "1h",
        reason: "The node tries again each minute.",
        summary: "Node {{ $labels.instance }} can't make the backup that is due",
        advice: "Earlier ones stay. `ballastctl status` says why: often the directory is full, or the service may not write \
                 there.",
        page: "backup.md#by-schedule-and-around-upgrades",
    },
    Alert {
        name: "BallastAuditExportBehind",
        severity: Warning,
        query: &[
            "max by (job, cluster) (ballast_audit_export_failing) == 1",
            "  or max by (job, cluster) (ballast_audit_export_lag_seconds) > 60",
        ],
        hold: "5m",
        reason: "A restart of the receiver or a change of leader is over by then.",
        summary: "The audit trail does not reach syslog",
        advice: "Pending entries are sent when the receiver is back, as long as they are among the last 1,000 changes. \
                 `ballastctl status` shows the error. Check that every node has `audit.syslog` set.",
        page: "history.md#export",
    },
    Alert {
        name: "BallastAuditEntriesLost",
        severity: Warning,
        query: &["max by (job, cluster) (ballast_audit_export_entries_lost) == 1"],
        hold: "1m",
        reason: "The entries are gone for good, so waiting does not help.",
        summary: "Audit entries were removed before they reached syslog",
        advice: "`ballastctl status` shows their indexes. Save the nodes' own logs for that time, which still list the \
                 requests. The alert ends after a day.",
        page: "history.md#export",
    },
    Alert {
        name: "BallastDiskNearlyFull",
        severity: Warning,
        query: &["ballast_state_dir_free_bytes < 512 * 1024 * 1024"],
        hold: "10m",
        reason: "The log, the history and a new snapshot beside the old one may take some 200 MiB.",
        summary: "The disk with the state directory of node {{ $labels.instance }} is nearly full",
        advice: "Without room, the node learns of no change, and other nodes take its addresses. Make room: old logs and \
                 backups come first.",
        page: "cluster.md#what-survives-what",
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
        reason: "The status warns from 1 s on. Here the time that a scrape takes counts as difference.",
        summary: "The clocks of the nodes differ by more than 2 s",
        advice: "Sessions and certificates go by each node's clock, and logs can't be read side by side. Let all nodes ask \
                 the same time servers (NTP).",
        page: "cluster.md#what-survives-what",
    },
    Alert {
        name: "BallastShortOfResources",
        severity: Warning,
        query: &["ballast_pressure_percent > 80"],
        hold: "5m",
        reason: "Above 80 %, the node refuses new connections, those of low priority first.",
        summary: "Node {{ $labels.instance }} runs short of {{ $labels.resource }}",
        advice: "Add a node, or give this one more: `LimitNOFILE` for descriptors, memory for the machine.",
        page: "troubleshooting.md#everything-is-slow",
    },
    Alert {
        name: "BallastPanicked",
        severity: Warning,
        query: &["increase(ballast_worker_panics_total[1h]) > 0"],
        hold: "0m",
        reason: "It must never happen.",
        summary: "Node {{ $labels.instance }} has lost connections to a bug in Ballast",
        advice: "Please report it, with the node's log.",
        page: "backup.md#support-bundle",
    },
];
