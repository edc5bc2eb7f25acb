//! The dashboard's panels, in the order an operator needs them: problems, their impact on clients, and then causes.

pub(crate) mod features;

/// How a panel shows its results.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PanelKind {
    /// A time series graph.
    Lines,
    /// A stat panel with the current value.
    Number,
    /// A table with one row for each current series.
    Table,
}

/// The threshold at which a value turns red.
#[derive(Clone, Copy)]
pub(crate) enum Threshold {
    /// At or above this value.
    From(f64),
    /// Below this value.
    Below(f64),
    /// Never.
    Never,
}

/// The definition of a panel.
pub(crate) struct Panel {
    pub(crate) title: &'static str,
    pub(crate) kind: PanelKind,
    /// Width in grid columns, out of 24.
    pub(crate) width: u32,
    /// Grafana's ID of the unit.
    pub(crate) unit: &'static str,
    pub(crate) threshold: Threshold,
    /// Pairs of a PromQL query and its legend.
    pub(crate) queries: &'static [(&'static str, &'static str)],
}

/// Panels under one heading.
pub(crate) struct Row {
    pub(crate) title: &'static str,
    pub(crate) panels: &'static [Panel],
}

const fn number(
    title: &'static str,
    unit: &'static str,
    threshold: Threshold,
    queries: &'static [(&'static str, &'static str)],
) -> Panel {
    Panel { title, kind: PanelKind::Number, width: 3, unit, threshold, queries }
}

const fn lines(
    title: &'static str,
    unit: &'static str,
    queries: &'static [(&'static str, &'static str)],
) -> Panel {
    Panel { title, kind: PanelKind::Lines, width: 8, unit, threshold: Threshold::Never, queries }
}

/// The rows that every cluster needs.
pub(crate) const ROWS: &[Row] = &[
    Row {
        title: "Problems",
        panels: &[
            Panel {
                title: "Alerts",
                kind: PanelKind::Table,
                width: 12,
                unit: "none",
                threshold: Threshold::Never,
                queries: &[(
                    r#"ALERTS{alertname=~"Ballast.*", alertstate="firing", cluster=~"$cluster"}"#,
                    "",
                )],
            },
            number(
                "Rejected clients",
                "reqps",
                Threshold::From(0.1),
                &[(
                    r#"sum(rate(ballast_virtual_server_failures_total{cluster=~"$cluster", reason=~"$turned_away"}[$__rate_interval])) or vector(0)"#,
                    "",
                )],
            ),
            number(
                "Pools down",
                "none",
                Threshold::From(1.0),
                &[(
                    r#"count(min by (job, cluster, pool) (ballast_pool_available_members{cluster=~"$cluster"}) == 0 and on (job, cluster, pool) ballast_member_enabled == 1) or vector(0)"#,
                    "",
                )],
            ),
            number(
                "Members down",
                "none",
                Threshold::From(1.0),
                &[(
                    r#"count(min by (job, cluster, pool, member) (ballast_member_up{cluster=~"$cluster"} unless ballast_member_standby == 1) == 0 and on (job, cluster, pool, member) ballast_member_enabled == 1) or vector(0)"#,
                    "",
                )],
            ),
            number(
                "Unowned or split groups",
                "none",
                Threshold::From(1.0),
                &[(
                    r#"count(sum by (job, cluster, group) (ballast_ha_group_state{cluster=~"$cluster", state="active"}) != 1) or vector(0)"#,
                    "",
                )],
            ),
            number(
                "Nodes up",
                "none",
                Threshold::Below(1.0),
                &[(r#"count(ballast_build_info{cluster=~"$cluster"}) or vector(0)"#, "")],
            ),
            number(
                "Clusters without quorum",
                "none",
                Threshold::From(1.0),
                &[(
                    r#"count(max by (job, cluster) (ballast_raft_has_quorum{cluster=~"$cluster"}) == 0) or vector(0)"#,
                    "",
                )],
            ),
            number(
                "Failing components",
                "none",
                Threshold::From(1.0),
                &[(r#"count(ballast_plane_error{cluster=~"$cluster"} == 1) or vector(0)"#, "")],
            ),
            number(
                "Next certificate expiry",
                "s",
                Threshold::Below(86_400.0),
                &[(
                    r#"min(ballast_certificate_not_after_timestamp_seconds{cluster=~"$cluster"}) - time()"#,
                    "",
                )],
            ),
        ],
    },
    Row {
        title: "Clients",
        panels: &[
            lines(
                "Requests by status",
                "reqps",
                &[(
                    r#"sum by (class) (rate(ballast_virtual_server_requests_total{cluster=~"$cluster", virtual_server=~"$virtual_server"}[$__rate_interval]))"#,
                    "{{class}}",
                )],
            ),
            lines(
                "Failures by reason",
                "reqps",
                &[(
                    r#"sum by (reason) (rate(ballast_virtual_server_failures_total{cluster=~"$cluster", virtual_server=~"$virtual_server"}[$__rate_interval]))"#,
                    "{{reason}}",
                )],
            ),
            lines(
                "Time to first byte",
                "s",
                &[
                    (
                        r#"histogram_quantile(0.5, sum by (le) (rate(ballast_virtual_server_phase_duration_seconds_bucket{cluster=~"$cluster", virtual_server=~"$virtual_server", phase="first_byte"}[$__rate_interval])))"#,
                        "p50",
                    ),
                    (
                        r#"histogram_quantile(0.9, sum by (le) (rate(ballast_virtual_server_phase_duration_seconds_bucket{cluster=~"$cluster", virtual_server=~"$virtual_server", phase="first_byte"}[$__rate_interval])))"#,
                        "p90",
                    ),
                    (
                        r#"histogram_quantile(0.99, sum by (le) (rate(ballast_virtual_server_phase_duration_seconds_bucket{cluster=~"$cluster", virtual_server=~"$virtual_server", phase="first_byte"}[$__rate_interval])))"#,
                        "p99",
                    ),
                ],
            ),
            lines(
                "Error rate (5xx)",
                "percentunit",
                &[(
                    r#"sum by (virtual_server) (rate(ballast_virtual_server_requests_total{cluster=~"$cluster", virtual_server=~"$virtual_server", class="5xx"}[$__rate_interval])) / sum by (virtual_server) (rate(ballast_virtual_server_requests_total{cluster=~"$cluster", virtual_server=~"$virtual_server", class!="none"}[$__rate_interval]))"#,
                    "{{virtual_server}}",
                )],
            ),
            lines(
                "Open connections",
                "none",
                &[(
                    r#"sum by (virtual_server) (ballast_virtual_server_connections{cluster=~"$cluster", virtual_server=~"$virtual_server"})"#,
                    "{{virtual_server}}",
                )],
            ),
            lines(
                "Client throughput",
                "Bps",
                &[
                    (
                        r#"sum(rate(ballast_virtual_server_received_bytes_total{cluster=~"$cluster", virtual_server=~"$virtual_server"}[$__rate_interval]))"#,
                        "received",
                    ),
                    (
                        r#"sum(rate(ballast_virtual_server_sent_bytes_total{cluster=~"$cluster", virtual_server=~"$virtual_server"}[$__rate_interval]))"#,
                        "sent",
                    ),
                ],
            ),
        ],
    },
    Row {
        title: "Pools and members",
        panels: &[
            lines(
                "Available members (minimum across nodes)",
                "none",
                &[(
                    r#"min by (pool) (ballast_pool_available_members{cluster=~"$cluster", pool=~"$pool"})"#,
                    "{{pool}}",
                )],
            ),
            lines(
                "Failures by reason",
                "reqps",
                &[(
                    r#"sum by (pool, reason) (rate(ballast_pool_failures_total{cluster=~"$cluster", pool=~"$pool"}[$__rate_interval]))"#,
                    "{{pool}}: {{reason}}",
                )],
            ),
            lines(
                "Connect time (p90)",
                "s",
                &[(
                    r#"histogram_quantile(0.9, sum by (pool, le) (rate(ballast_pool_connect_duration_seconds_bucket{cluster=~"$cluster", pool=~"$pool"}[$__rate_interval])))"#,
                    "{{pool}}",
                )],
            ),
            lines(
                "Queued requests",
                "none",
                &[(
                    r#"sum by (pool) (ballast_pool_queued{cluster=~"$cluster", pool=~"$pool"})"#,
                    "{{pool}}",
                )],
            ),
            lines(
                "Retries by cause",
                "reqps",
                &[(
                    r#"sum by (pool, cause) (rate(ballast_pool_retries_total{cluster=~"$cluster", pool=~"$pool"}[$__rate_interval]))"#,
                    "{{pool}}: {{cause}}",
                )],
            ),
            lines(
                "Ejected members",
                "none",
                &[(
                    r#"max by (pool) (ballast_pool_ejected_members{cluster=~"$cluster", pool=~"$pool"})"#,
                    "{{pool}}",
                )],
            ),
        ],
    },
    Row {
        title: "Cluster and floating addresses",
        panels: &[
            lines(
                "Traffic group owners",
                "none",
                &[(
                    r#"ballast_ha_group_state{cluster=~"$cluster", state="active"} == 1"#,
                    "{{group}}: {{instance}}",
                )],
            ),
            lines(
                "Replication lag (log entries)",
                "none",
                &[(
                    r#"-(ballast_raft_applied_index{cluster=~"$cluster"} - on (job, cluster) group_left () max by (job, cluster) (ballast_raft_applied_index))"#,
                    "{{instance}}",
                )],
            ),
            lines(
                "Member changes that wait for a quorum",
                "none",
                &[(r#"ballast_pending_member_changes{cluster=~"$cluster"}"#, "{{instance}}")],
            ),
            lines(
                "Failed listeners",
                "none",
                &[(r#"ballast_listeners{cluster=~"$cluster", state="failed"}"#, "{{instance}}")],
            ),
            lines(
                "Clock offset from Prometheus",
                "s",
                &[(
                    r#"ballast_clock_timestamp_seconds{cluster=~"$cluster"} - timestamp(ballast_clock_timestamp_seconds{cluster=~"$cluster"})"#,
                    "{{instance}}",
                )],
            ),
        ],
    },
    Row {
        title: "Nodes",
        panels: &[
            lines(
                "CPU",
                "none",
                &[(
                    r#"rate(process_cpu_seconds_total{cluster=~"$cluster", instance=~"$instance"}[$__rate_interval]) and on (job, instance) ballast_build_info"#,
                    "{{instance}}",
                )],
            ),
            lines(
                "Memory",
                "bytes",
                &[(
                    r#"process_resident_memory_bytes{cluster=~"$cluster", instance=~"$instance"} and on (job, instance) ballast_build_info"#,
                    "{{instance}}",
                )],
            ),
            lines(
                "File descriptor and memory usage",
                "percent",
                &[(
                    r#"ballast_pressure_percent{cluster=~"$cluster", instance=~"$instance"}"#,
                    "{{instance}}: {{resource}}",
                )],
            ),
            lines(
                "Worker lag (slowest worker)",
                "s",
                &[(
                    r#"ballast_worker_lag_seconds{cluster=~"$cluster", instance=~"$instance"}"#,
                    "{{instance}}",
                )],
            ),
            lines(
                "Free disk space (state directory)",
                "percentunit",
                &[(
                    r#"ballast_state_dir_free_bytes{cluster=~"$cluster", instance=~"$instance"} / ballast_state_dir_size_bytes"#,
                    "{{instance}}",
                )],
            ),
            lines(
                "Dropped log records and spans",
                "none",
                &[
                    (
                        r#"rate(ballast_access_log_dropped_total{cluster=~"$cluster", instance=~"$instance"}[$__rate_interval])"#,
                        "{{instance}}: access log",
                    ),
                    (
                        r#"rate(ballast_spans_dropped_total{cluster=~"$cluster", instance=~"$instance"}[$__rate_interval])"#,
                        "{{instance}}: traces",
                    ),
                ],
            ),
        ],
    },
];
