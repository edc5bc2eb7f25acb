//! The panels of optional features. Their rows are collapsed, so Grafana runs no queries for them until they are opened.

use super::{Row, lines};

/// The rows that follow those of [`super::ROWS`].
pub(crate) const ROWS: &[Row] = &[
    Row {
        title: "Sites and HTTP",
        panels: &[
            lines(
                "Failed requests by site",
                "reqps",
                &[(
                    r#"sum by (site, reason) (rate(ballast_site_failures_total{cluster=~"$cluster"}[$__rate_interval]))"#,
                    "{{site}}: {{reason}}",
                )],
            ),
            lines(
                "Response time by site (p90)",
                "s",
                &[(
                    r#"histogram_quantile(0.9, sum by (site, le) (rate(ballast_site_request_duration_seconds_bucket{cluster=~"$cluster"}[$__rate_interval])))"#,
                    "{{site}}",
                )],
            ),
            lines(
                "HTTP/2 and HTTP/3 requests",
                "reqps",
                &[
                    (
                        r#"sum by (virtual_server) (rate(ballast_virtual_server_http2_requests_total{cluster=~"$cluster", virtual_server=~"$virtual_server"}[$__rate_interval]))"#,
                        "{{virtual_server}}: HTTP/2",
                    ),
                    (
                        r#"sum by (virtual_server) (rate(ballast_virtual_server_http3_requests_total{cluster=~"$cluster", virtual_server=~"$virtual_server"}[$__rate_interval]))"#,
                        "{{virtual_server}}: HTTP/3",
                    ),
                ],
            ),
        ],
    },
    Row {
        title: "Cache",
        panels: &[
            lines(
                "Cache results",
                "reqps",
                &[(
                    r#"sum by (result) (rate(ballast_cache_requests_total{cluster=~"$cluster", virtual_server=~"$virtual_server"}[$__rate_interval]))"#,
                    "{{result}}",
                )],
            ),
            lines(
                "Cache size",
                "bytes",
                &[
                    (
                        r#"sum by (instance) (ballast_cache_bytes{cluster=~"$cluster", virtual_server=~"$virtual_server"})"#,
                        "{{instance}}: memory",
                    ),
                    (
                        r#"sum by (instance) (ballast_cache_disk_bytes{cluster=~"$cluster", virtual_server=~"$virtual_server"})"#,
                        "{{instance}}: disk",
                    ),
                ],
            ),
            lines(
                "Disk cache errors",
                "ops",
                &[(
                    r#"sum by (instance) (rate(ballast_cache_disk_errors_total{cluster=~"$cluster"}[$__rate_interval]))"#,
                    "{{instance}}",
                )],
            ),
        ],
    },
    Row {
        title: "Security",
        panels: &[
            lines(
                "Blocked by layer",
                "reqps",
                &[(
                    r#"sum by (layer) (rate(ballast_security_blocked_total{cluster=~"$cluster", virtual_server=~"$virtual_server"}[$__rate_interval]))"#,
                    "{{layer}}",
                )],
            ),
            lines(
                "Requests inspected by the WAF",
                "reqps",
                &[(
                    r#"sum by (virtual_server) (rate(ballast_waf_requests_total{cluster=~"$cluster", virtual_server=~"$virtual_server"}[$__rate_interval]))"#,
                    "{{virtual_server}}",
                )],
            ),
            lines(
                "Active bans",
                "none",
                &[(
                    r#"max by (virtual_server) (ballast_security_bans{cluster=~"$cluster", virtual_server=~"$virtual_server"})"#,
                    "{{virtual_server}}",
                )],
            ),
        ],
    },
    Row {
        title: "Scripts",
        panels: &[
            lines(
                "Script calls",
                "ops",
                &[(
                    r#"sum by (script) (rate(ballast_script_calls_total{cluster=~"$cluster"}[$__rate_interval]))"#,
                    "{{script}}",
                )],
            ),
            lines(
                "Time per script call",
                "s",
                &[(
                    r#"sum by (script) (rate(ballast_script_seconds_total{cluster=~"$cluster"}[$__rate_interval])) / sum by (script) (rate(ballast_script_calls_total{cluster=~"$cluster"}[$__rate_interval]))"#,
                    "{{script}}",
                )],
            ),
            lines(
                "Script errors",
                "ops",
                &[(
                    r#"sum by (script, cause) (rate(ballast_script_errors_total{cluster=~"$cluster"}[$__rate_interval]))"#,
                    "{{script}}: {{cause}}",
                )],
            ),
        ],
    },
    Row {
        title: "Kernel modes",
        panels: &[
            lines(
                "Forwarded packets",
                "pps",
                &[(
                    r#"sum by (virtual_server, direction) (rate(ballast_packet_forwarded_total{cluster=~"$cluster", virtual_server=~"$virtual_server"}[$__rate_interval]))"#,
                    "{{virtual_server}}: {{direction}}",
                )],
            ),
            lines(
                "Dropped packets",
                "pps",
                &[(
                    r#"sum by (virtual_server, reason) (rate(ballast_packet_dropped_total{cluster=~"$cluster", virtual_server=~"$virtual_server"}[$__rate_interval]))"#,
                    "{{virtual_server}}: {{reason}}",
                )],
            ),
            lines(
                "Members that complete no handshakes",
                "none",
                &[(
                    r#"max by (virtual_server) (ballast_packet_handshake_failing_members{cluster=~"$cluster", virtual_server=~"$virtual_server"})"#,
                    "{{virtual_server}}",
                )],
            ),
        ],
    },
    Row {
        title: "Adaptive balancing",
        panels: &[
            lines(
                "Time to first byte (p99), adaptive and holdout",
                "s",
                &[(
                    r#"max by (pool, arm) (ballast_adaptive_p99_seconds{cluster=~"$cluster", pool=~"$pool"})"#,
                    "{{pool}}: {{arm}}",
                )],
            ),
            lines(
                "Learned weights",
                "none",
                &[(
                    r#"avg by (pool, member) (ballast_adaptive_member_weight_ratio{cluster=~"$cluster", pool=~"$pool"})"#,
                    "{{pool}}: {{member}}",
                )],
            ),
            lines(
                "Error rate by member",
                "percentunit",
                &[(
                    r#"max by (pool, member) (ballast_adaptive_member_error_ratio{cluster=~"$cluster", pool=~"$pool"})"#,
                    "{{pool}}: {{member}}",
                )],
            ),
        ],
    },
    Row {
        title: "BGP and global DNS",
        panels: &[
            lines(
                "BGP and BFD sessions",
                "none",
                &[
                    (
                        r#"ballast_bgp_session_up{cluster=~"$cluster"}"#,
                        "{{instance}}: BGP {{peer}}",
                    ),
                    (
                        r#"ballast_bfd_session_up{cluster=~"$cluster"}"#,
                        "{{instance}}: BFD {{peer}}",
                    ),
                ],
            ),
            lines(
                "Announcements by address",
                "none",
                &[(
                    r#"sum by (address) (ballast_bgp_route_peers{cluster=~"$cluster"})"#,
                    "{{address}}",
                )],
            ),
            lines(
                "DNS responses",
                "reqps",
                &[(
                    r#"sum by (zone, result) (rate(ballast_gslb_responses_total{cluster=~"$cluster"}[$__rate_interval]))"#,
                    "{{zone}}: {{result}}",
                )],
            ),
            lines(
                "Healthy locations by global name",
                "none",
                &[(
                    r#"min by (name) (sum by (instance, name) (ballast_gslb_target_up{cluster=~"$cluster"}))"#,
                    "{{name}}",
                )],
            ),
            lines(
                "Selected locations",
                "reqps",
                &[(
                    r#"sum by (name, site) (rate(ballast_gslb_selections_total{cluster=~"$cluster"}[$__rate_interval]))"#,
                    "{{name}}: {{site}}",
                )],
            ),
            lines(
                "Resources that differ from a location",
                "none",
                &[(
                    r#"max by (site) (ballast_gslb_site_differences{cluster=~"$cluster"})"#,
                    "{{site}}",
                )],
            ),
        ],
    },
    Row {
        title: "Service mesh",
        panels: &[
            lines(
                "Mesh calls",
                "reqps",
                &[(
                    r#"sum by (caller, service) (rate(ballast_mesh_calls_total{cluster=~"$cluster"}[$__rate_interval]))"#,
                    "{{caller}} → {{service}}",
                )],
            ),
            lines(
                "Failed and denied mesh calls",
                "reqps",
                &[
                    (
                        r#"sum by (service) (rate(ballast_mesh_errors_total{cluster=~"$cluster"}[$__rate_interval]))"#,
                        "{{service}}: failed",
                    ),
                    (
                        r#"sum by (service) (rate(ballast_mesh_denied_total{cluster=~"$cluster"}[$__rate_interval]))"#,
                        "{{service}}: denied",
                    ),
                ],
            ),
            lines(
                "Workloads",
                "none",
                &[(
                    r#"max by (service, state) (ballast_mesh_workloads{cluster=~"$cluster"})"#,
                    "{{service}}: {{state}}",
                )],
            ),
            lines(
                "Time until the mesh's CA expires",
                "s",
                &[(
                    r#"min by (cluster) (ballast_mesh_ca_expiry_timestamp_seconds{cluster=~"$cluster"}) - time()"#,
                    "{{cluster}}",
                )],
            ),
        ],
    },
    Row {
        title: "Service discovery and rollouts",
        panels: &[
            lines(
                "Discovered members",
                "none",
                &[(
                    r#"max by (pool, service) (ballast_discovery_members{cluster=~"$cluster"})"#,
                    "{{pool}}: {{service}}",
                )],
            ),
            lines(
                "Failing sources and empty services",
                "none",
                &[
                    (
                        r#"max by (source) (ballast_discovery_failing{cluster=~"$cluster"})"#,
                        "{{source}}: failing",
                    ),
                    (
                        r#"min by (pool, service) (ballast_discovery_empty{cluster=~"$cluster"})"#,
                        "{{pool}}: {{service}} is empty",
                    ),
                ],
            ),
            lines(
                "Share of each canary",
                "percent",
                &[(
                    r#"max by (site, pool) (ballast_rollout_percent{cluster=~"$cluster"})"#,
                    "{{site}}: {{pool}}",
                )],
            ),
        ],
    },
    Row {
        title: "Backups, audit export and regions",
        panels: &[
            lines(
                "Age of the latest backup",
                "s",
                &[(
                    r#"time() - (max by (schedule) (ballast_backup_newest_timestamp_seconds{cluster=~"$cluster"}) > 0)"#,
                    "{{schedule}}",
                )],
            ),
            lines(
                "Audit export lag",
                "s",
                &[(
                    r#"max by (cluster) (ballast_audit_export_lag_seconds{cluster=~"$cluster"})"#,
                    "{{cluster}}",
                )],
            ),
            lines(
                "Regions that fail to refresh",
                "none",
                &[(
                    r#"max by (region) (ballast_region_refresh_failing{cluster=~"$cluster"})"#,
                    "{{region}}",
                )],
            ),
        ],
    },
];
