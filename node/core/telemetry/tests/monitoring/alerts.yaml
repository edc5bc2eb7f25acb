# What each alert fires for, and what it stays silent for. promtool reads it: see ../monitoring.rs.
#
# Each test has what is wrong beside what only looks like it: the samples that are expected are all that fire.
rule_files: [../../../../../packaging/monitoring/alerts.yaml]
evaluation_interval: 1m
tests:
  # Two traffic nodes and a witness that start, elect a leader, check their members and serve. Nobody is called.
  - name: a cluster that is well, from its first minute on
    interval: 15s
    input_series:
      - { series: 'up{job="lb", instance="lb1"}', values: "1x300" }
      - { series: 'up{job="lb", instance="lb2"}', values: "0x2 1x298" }
      - { series: 'up{job="lb", instance="w1"}', values: "1x300" }
      - { series: 'ballast_build_info{job="lb", instance="lb1", role="traffic"}', values: "1x300" }
      - { series: 'ballast_build_info{job="lb", instance="lb2", role="traffic"}', values: "_x2 1x298" }
      - { series: 'ballast_build_info{job="lb", instance="w1", role="witness"}', values: "1x300" }
      - { series: 'ballast_clock_timestamp_seconds{job="lb", instance="lb1"}', values: "0+15x300" }
      - { series: 'ballast_clock_timestamp_seconds{job="lb", instance="lb2"}', values: "0.4+15x300" }
      - { series: 'ballast_state_dir_free_bytes{job="lb", instance="lb1"}', values: "20000000000x300" }
      - { series: 'ballast_raft_has_quorum{job="lb", instance="lb1"}', values: "0x2 1x298" }
      - { series: 'ballast_raft_has_quorum{job="lb", instance="lb2"}', values: "_x2 0x1 1x297" }
      - { series: 'ballast_raft_applied_index{job="lb", instance="lb1"}', values: "0x2 100+3x298" }
      - { series: 'ballast_plane_applied_index{job="lb", instance="lb1", plane="proxy"}', values: "0x2 100+3x298" }
      - { series: 'ballast_plane_applied_index{job="lb", instance="lb2", plane="proxy"}', values: "_x2 0x2 103+3x296" }
      - { series: 'ballast_plane_error{job="lb", instance="lb1", plane="ha"}', values: "1x4 0x296" }
      - { series: 'ballast_listeners{job="lb", instance="lb1", state="failed"}', values: "1x4 0x296" }
      - { series: 'ballast_pressure_percent{job="lb", instance="lb1", resource="memory"}', values: "30x300" }
      - { series: 'ballast_worker_panics_total{job="lb", instance="lb1"}', values: "0x300" }
      - { series: 'ballast_ha_group_state{job="lb", instance="lb1", group="blue", state="active"}', values: "0x2 1x298" }
      - { series: 'ballast_ha_group_state{job="lb", instance="lb1", group="blue", state="backup"}', values: "0x300" }
      - { series: 'ballast_ha_group_state{job="lb", instance="lb2", group="blue", state="active"}', values: "_x2 0x298" }
      - { series: 'ballast_ha_group_state{job="lb", instance="lb2", group="blue", state="backup"}', values: "_x2 0x2 1x296" }
      - { series: 'ballast_pool_available_members{job="lb", instance="lb1", pool="web"}', values: "0x2 1x298" }
      - { series: 'ballast_member_up{job="lb", instance="lb1", pool="web", member="a"}', values: "0x2 1x298" }
      - { series: 'ballast_member_enabled{job="lb", instance="lb1", pool="web", member="a"}', values: "1x300" }
      - { series: 'ballast_certificate_expiring{job="lb", instance="lb1", certificate="shop"}', values: "0x300" }
      - { series: 'ballast_certificate_not_after_timestamp_seconds{job="lb", instance="lb1", certificate="shop"}', values: "7776000x300" }
      - { series: 'ballast_virtual_server_requests_total{job="lb", instance="lb1", virtual_server="shop", class="2xx"}', values: "0+1500x300" }
      - { series: 'ballast_virtual_server_requests_total{job="lb", instance="lb1", virtual_server="shop", class="5xx"}', values: "0+15x300" }
      - { series: 'ballast_virtual_server_failures_total{job="lb", instance="lb1", virtual_server="shop", reason="client_closed"}', values: "0+30x300" }
      - { series: 'ballast_virtual_server_phase_duration_seconds_bucket{job="lb", instance="lb1", virtual_server="shop", phase="first_byte", le="1.048576"}', values: "0+1515x300" }
      - { series: 'ballast_virtual_server_phase_duration_seconds_bucket{job="lb", instance="lb1", virtual_server="shop", phase="first_byte", le="+Inf"}', values: "0+1515x300" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 2m, exp_samples: [] }
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 10m, exp_samples: [] }
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 70m, exp_samples: [] }

  # Of the second cluster only the witness answers; the third has lost one node of two.
  - name: nodes that do not answer
    interval: 15s
    input_series:
      - { series: 'up{job="lb", cluster="a", instance="a1"}', values: "1x20 0x40" }
      - { series: 'up{job="lb", cluster="a", instance="a3"}', values: "1x60" }
      - { series: 'up{job="lb", cluster="b", instance="b1"}', values: "1x20 0x40" }
      - { series: 'up{job="lb", cluster="b", instance="b2"}', values: "1x60" }
      - { series: 'up{job="database", instance="d1"}', values: "0x60" }
      - { series: 'ballast_build_info{job="lb", cluster="a", instance="a1", role="traffic"}', values: "1x20 stale" }
      - { series: 'ballast_build_info{job="lb", cluster="a", instance="a3", role="witness"}', values: "1x60" }
      - { series: 'ballast_build_info{job="lb", cluster="b", instance="b1", role="traffic"}', values: "1x20 stale" }
      - { series: 'ballast_build_info{job="lb", cluster="b", instance="b2", role="traffic"}', values: "1x60" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BallastNodeDown", alertstate="firing"}', eval_time: 6m, exp_samples: [] }
      - expr: 'ALERTS{alertname="BallastNodeDown", alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastNodeDown", alertstate="firing", severity="warning", job="lb", cluster="a", instance="a1"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastNodeDown", alertstate="firing", severity="warning", job="lb", cluster="b", instance="b1"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastNoTrafficNode", alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastNoTrafficNode", alertstate="firing", severity="critical", job="lb", cluster="a"}', value: 1 }

  # Who sends nonsense or is limited by a policy is not turned away by mistake.
  - name: clients that are turned away
    interval: 15s
    input_series:
      - { series: 'ballast_virtual_server_failures_total{job="lb", instance="lb1", virtual_server="shop", reason="no_member"}', values: "0+5x60" }
      - { series: 'ballast_virtual_server_failures_total{job="lb", instance="lb1", virtual_server="shop", reason="bad_request"}', values: "0+500x60" }
      - { series: 'ballast_virtual_server_failures_total{job="lb", instance="lb1", virtual_server="shop", reason="rate_limited"}', values: "0+500x60" }
      - { series: 'ballast_virtual_server_failures_total{job="lb", instance="lb1", virtual_server="api", reason="queue_full"}', values: "0x30 1x30" }
      - { series: 'ballast_packet_dropped_total{job="lb", instance="lb1", virtual_server="dns", reason="no_member"}', values: "0+5x60" }
      - { series: 'ballast_packet_dropped_total{job="lb", instance="lb1", virtual_server="dns", reason="denied"}', values: "0+500x60" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastClientsTurnedAway", alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastClientsTurnedAway", alertstate="firing", severity="critical", job="lb", virtual_server="shop", reason="no_member"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastClientsTurnedAway", alertstate="firing", severity="critical", job="lb", virtual_server="dns", reason="no_member"}', value: 1 }

  # The second pool was disabled for the night, with its servers. The third has one member that is worked on.
  - name: pools and members that are down
    interval: 15s
    input_series:
      - { series: 'ballast_pool_available_members{job="lb", instance="lb1", pool="web"}', values: "0x60" }
      - { series: 'ballast_member_up{job="lb", instance="lb1", pool="web", member="a"}', values: "0x60" }
      - { series: 'ballast_member_enabled{job="lb", instance="lb1", pool="web", member="a"}', values: "1x60" }
      - { series: 'ballast_pool_available_members{job="lb", instance="lb1", pool="night"}', values: "0x60" }
      - { series: 'ballast_member_up{job="lb", instance="lb1", pool="night", member="n"}', values: "0x60" }
      - { series: 'ballast_member_enabled{job="lb", instance="lb1", pool="night", member="n"}', values: "0x60" }
      - { series: 'ballast_pool_available_members{job="lb", instance="lb1", pool="api"}', values: "1x60" }
      - { series: 'ballast_member_up{job="lb", instance="lb1", pool="api", member="x"}', values: "1x60" }
      - { series: 'ballast_member_enabled{job="lb", instance="lb1", pool="api", member="x"}', values: "1x60" }
      - { series: 'ballast_member_up{job="lb", instance="lb1", pool="api", member="y"}', values: "0x60" }
      - { series: 'ballast_member_enabled{job="lb", instance="lb1", pool="api", member="y"}', values: "0x60" }
      - { series: 'ballast_member_up{job="lb", instance="lb1", pool="api", member="replica"}', values: "0x60" }
      - { series: 'ballast_member_enabled{job="lb", instance="lb1", pool="api", member="replica"}', values: "1x60" }
      - { series: 'ballast_member_standby{job="lb", instance="lb1", pool="api", member="replica"}', values: "1x60" }
      - { series: 'ballast_member_standby{job="lb", instance="lb1", pool="web", member="a"}', values: "0x60" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastPoolDown", alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastPoolDown", alertstate="firing", severity="critical", job="lb", pool="web"}', value: 1 }
      - { expr: 'ALERTS{alertname="BallastMemberDown", alertstate="firing"}', eval_time: 4m, exp_samples: [] }
      - expr: 'ALERTS{alertname="BallastMemberDown", alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastMemberDown", alertstate="firing", severity="warning", job="lb", pool="web", member="a"}', value: 1 }

  # Green moves from one node to the other between two scrapes. Two clusters have groups of the same name.
  - name: traffic groups without an owner, and with two
    interval: 15s
    input_series:
      - { series: 'ballast_ha_group_state{job="lb", cluster="a", instance="a1", group="blue", state="active"}', values: "0x40" }
      - { series: 'ballast_ha_group_state{job="lb", cluster="a", instance="a2", group="blue", state="active"}', values: "0x40" }
      - { series: 'ballast_ha_group_state{job="lb", cluster="b", instance="b1", group="blue", state="active"}', values: "1x40" }
      - { series: 'ballast_ha_group_state{job="lb", cluster="b", instance="b2", group="blue", state="active"}', values: "1x40" }
      - { series: 'ballast_ha_group_state{job="lb", cluster="a", instance="a1", group="green", state="active"}', values: "1x20 0x20" }
      - { series: 'ballast_ha_group_state{job="lb", cluster="a", instance="a2", group="green", state="active"}', values: "0x19 1x21" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastAddressUnowned", alertstate="firing"}'
        eval_time: 5m30s
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastAddressUnowned", alertstate="firing", severity="critical", job="lb", cluster="a", group="blue"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastAddressOwnedTwice", alertstate="firing"}'
        eval_time: 5m30s
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastAddressOwnedTwice", alertstate="firing", severity="critical", job="lb", cluster="b", group="blue"}', value: 1 }

  # Only lb1 may own blue. The hook of red recovers after one retry.
  - name: traffic groups with a failing hook, an interface down, or no standby
    interval: 1m
    input_series:
      - { series: 'ballast_ha_hook_failing{job="lb", instance="lb1", group="blue", hook="program", event="gained"}', values: "1x70" }
      - { series: 'ballast_ha_hook_failing{job="lb", instance="lb1", group="red", hook="program", event="gained"}', values: "1 0x69" }
      - { series: 'ballast_ha_interface_faults{job="lb", instance="lb1", group="red"}', values: "0x70" }
      - { series: 'ballast_ha_interface_faults{job="lb", instance="lb2", group="red"}', values: "1x70" }
      - { series: 'ballast_ha_group_without_standby{job="lb", instance="lb1", group="blue"}', values: "1x70" }
      - { series: 'ballast_ha_group_without_standby{job="lb", instance="lb1", group="green"}', values: "0x70" }
      - { series: 'ballast_ha_transitions_total{job="lb", instance="lb1", group="blue"}', values: "0+1x70" }
      - { series: 'ballast_ha_transitions_total{job="lb", instance="lb1", group="red"}', values: "0x9 4x60" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastGroupFlapping", alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastGroupFlapping", alertstate="firing", severity="warning", job="lb", instance="lb1", group="blue"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastFailoverHookFailing", alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastFailoverHookFailing", alertstate="firing", severity="critical", job="lb", instance="lb1", group="blue", hook="program", event="gained"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastGroupInterfaceDown", alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastGroupInterfaceDown", alertstate="firing", severity="warning", job="lb", instance="lb2", group="red"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastNoStandby", alertstate="firing"}'
        eval_time: 65m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastNoStandby", alertstate="firing", severity="warning", job="lb", group="blue"}', value: 1 }

  # The first cluster has no quorum. In the second, one node is alone.
  - name: clusters and nodes without quorum
    interval: 15s
    input_series:
      - { series: 'ballast_raft_has_quorum{job="lb", cluster="a", instance="a1"}', values: "0x60" }
      - { series: 'ballast_raft_has_quorum{job="lb", cluster="a", instance="a2"}', values: "0x60" }
      - { series: 'ballast_raft_has_quorum{job="lb", cluster="b", instance="b1"}', values: "1x60" }
      - { series: 'ballast_raft_has_quorum{job="lb", cluster="b", instance="b2"}', values: "0x60" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastNoQuorum", alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastNoQuorum", alertstate="firing", severity="critical", job="lb", cluster="a"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastNodeWithoutQuorum", alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastNodeWithoutQuorum", alertstate="firing", severity="warning", job="lb", cluster="b", instance="b2"}', value: 1 }

  # Changes come all the time: the second node is scraped a moment after the first, the third stands still, and
  # the fourth refuses a part of the configuration.
  - name: nodes that lag or can't carry out what is declared
    interval: 15s
    input_series:
      - { series: 'ballast_raft_applied_index{job="lb", instance="lb1"}', values: "100+4x300" }
      - { series: 'ballast_plane_applied_index{job="lb", instance="lb1", plane="proxy"}', values: "100+4x300" }
      - { series: 'ballast_plane_applied_index{job="lb", instance="lb2", plane="proxy"}', values: "98+4x300" }
      - { series: 'ballast_plane_applied_index{job="lb", instance="lb3", plane="proxy"}', values: "100+4x300" }
      - { series: 'ballast_plane_applied_index{job="lb", instance="lb3", plane="ha"}', values: "100x300" }
      - { series: 'ballast_plane_error{job="lb", instance="lb4", plane="proxy"}', values: "1x300" }
      - { series: 'ballast_plane_error{job="lb", instance="lb4", plane="ha"}', values: "0x300" }
      - { series: 'ballast_listeners{job="lb", instance="lb4", state="failed"}', values: "1x300" }
      - { series: 'ballast_listeners{job="lb", instance="lb4", state="listening"}', values: "5x300" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastNodeBehind", alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastNodeBehind", alertstate="firing", severity="warning", job="lb", instance="lb3"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastPlaneFailed", alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastPlaneFailed", alertstate="firing", severity="warning", job="lb", instance="lb4", plane="proxy"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastNotListening", alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastNotListening", alertstate="firing", severity="critical", job="lb", instance="lb4", state="failed"}', value: 1 }

  # Red has no standby, solo belongs to one node alone. One certificate has to be renewed, one is good. The backups of the
  # first node fail.
  - name: what may take an hour
    interval: 1m
    input_series:
      - { series: 'ballast_ha_group_state{job="lb", instance="lb1", group="red", state="backup"}', values: "0x90" }
      - { series: 'ballast_ha_group_state{job="lb", instance="lb2", group="red", state="backup"}', values: "0x90" }
      - { series: 'ballast_ha_group_state{job="lb", instance="lb1", group="solo", state="backup"}', values: "0x90" }
      - { series: 'ballast_ha_group_state{job="lb", instance="lb1", group="blue", state="backup"}', values: "0x90" }
      - { series: 'ballast_ha_group_state{job="lb", instance="lb2", group="blue", state="backup"}', values: "1x90" }
      - { series: 'ballast_certificate_expiring{job="lb", instance="lb1", certificate="due"}', values: "1x90" }
      - { series: 'ballast_certificate_expiring{job="lb", instance="lb1", certificate="good"}', values: "0x90" }
      - { series: 'ballast_plane_error{job="lb", instance="lb1", plane="backup"}', values: "1x90" }
      - { series: 'ballast_plane_error{job="lb", instance="lb2", plane="backup"}', values: "1x30 stale" }
      - { series: 'ballast_backup_failing{job="lb", instance="lb1", schedule="local", destination="directory"}', values: "1x90" }
      - { series: 'ballast_backup_failing{job="lb", instance="lb2", schedule="local", destination="directory"}', values: "0x90" }
      - { series: 'ballast_backup_failing{job="lb", instance="lb1", schedule="reachable", destination="s3"}', values: "1x90" }
      - { series: 'ballast_backup_failing{job="lb", instance="lb2", schedule="reachable", destination="s3"}', values: "0x90" }
      - { series: 'ballast_backup_failing{job="lb", instance="lb1", schedule="denied", destination="s3"}', values: "1x90" }
      - { series: 'ballast_backup_failing{job="lb", instance="lb1", schedule="revoked", destination="s3"}', values: "1x90" }
      - { series: 'ballast_backup_failing{job="lb", instance="lb2", schedule="revoked", destination="s3"}', values: "0x90" }
      - { series: 'ballast_backup_newest_timestamp_seconds{job="lb", instance="lb1", schedule="revoked"}', values: "1x90" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 55m, exp_samples: [] }
      - expr: 'ALERTS{alertname="BallastNoStandby", alertstate="firing"}'
        eval_time: 65m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastNoStandby", alertstate="firing", severity="warning", job="lb", group="red"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastCertificateExpiring", alertstate="firing"}'
        eval_time: 65m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastCertificateExpiring", alertstate="firing", severity="warning", job="lb", certificate="due"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastBackupFailed", alertstate="firing"}'
        eval_time: 65m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastBackupFailed", alertstate="firing", severity="warning", job="lb", instance="lb1", plane="backup"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastBackupFailed", alertstate="firing", severity="warning", job="lb", instance="lb1", schedule="local", destination="directory"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastBackupFailed", alertstate="firing", severity="warning", job="lb", instance="lb1", schedule="denied", destination="s3"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastBackupFailed", alertstate="firing", severity="warning", job="lb", instance="lb1", schedule="revoked", destination="s3"}', value: 1 }

  - name: certificates that end
    interval: 1m
    input_series:
      - { series: 'ballast_certificate_not_after_timestamp_seconds{job="lb", instance="lb1", certificate="old"}', values: "80000x20" }
      - { series: 'ballast_certificate_not_after_timestamp_seconds{job="lb", instance="lb1", certificate="due"}', values: "1000000x20" }
      - { series: 'ballast_certificate_not_after_timestamp_seconds{job="lb", instance="lb1", certificate="daily"}', values: "80000x20" }
      - { series: 'ballast_certificate_expiring{job="lb", instance="lb1", certificate="old"}', values: "1x20" }
      - { series: 'ballast_certificate_expiring{job="lb", instance="lb1", certificate="due"}', values: "1x20" }
      - { series: 'ballast_certificate_expiring{job="lb", instance="lb1", certificate="daily"}', values: "0x20" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastCertificateEnds", alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastCertificateEnds", alertstate="firing", severity="critical", job="lb", certificate="old"}', value: 1 }

  # The certificate of the second virtual server is issued at the second attempt.
  - name: certificates that are not issued
    interval: 1m
    input_series:
      - { series: 'ballast_virtual_server_certificate_missing{job="lb", instance="lb1", virtual_server="shop"}', values: "1x20" }
      - { series: 'ballast_virtual_server_certificate_missing{job="lb", instance="lb1", virtual_server="new"}', values: "0x7 1x2 0x10" }
      - { series: 'ballast_certificate_order_failed{job="lb", instance="lb1", certificate="shop"}', values: "1x20" }
      - { series: 'ballast_certificate_order_failed{job="lb", instance="lb1", certificate="new"}', values: "0x8 1x1 0x10" }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastCertificateMissing", alertstate="firing", severity="critical", job="lb", virtual_server="shop"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastCertificateOrderFailed", alertstate="firing", severity="warning", job="lb", certificate="shop"}', value: 1 }

  # The receiver of cluster a is down, the leader of b has no audit.syslog, and c is busy but keeps up.
  - name: audit export
    interval: 1m
    input_series:
      - { series: 'ballast_audit_export_failing{job="lb", cluster="a", instance="a1"}', values: "1x20" }
      - { series: 'ballast_audit_export_failing{job="lb", cluster="a", instance="a2"}', values: "0x20" }
      - { series: 'ballast_audit_export_lag_seconds{job="lb", cluster="b", instance="b2"}', values: "0+60x20" }
      - { series: 'ballast_audit_export_lag_seconds{job="lb", cluster="c", instance="c2"}', values: "25x20" }
      - { series: 'ballast_audit_export_entries_lost{job="lb", cluster="a", instance="a1"}', values: "1x20" }
      - { series: 'ballast_audit_export_entries_lost{job="lb", cluster="c", instance="c2"}', values: "0x20" }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastAuditEntriesLost", alertstate="firing", severity="warning", job="lb", cluster="a"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastAuditExportBehind", alertstate="firing", severity="warning", job="lb", cluster="a"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastAuditExportBehind", alertstate="firing", severity="warning", job="lb", cluster="b"}', value: 1 }

  # The second virtual server blocks as many requests, but serves far more.
  - name: WAF blocks
    interval: 15s
    input_series:
      - { series: 'ballast_security_blocked_total{job="lb", cluster="a", virtual_server="wiki", layer="waf"}', values: "0+10x60" }
      - { series: 'ballast_waf_requests_total{job="lb", cluster="a", virtual_server="wiki"}', values: "0+20x60" }
      - { series: 'ballast_security_blocked_total{job="lb", cluster="a", virtual_server="shop", layer="waf"}', values: "0+10x60" }
      - { series: 'ballast_waf_requests_total{job="lb", cluster="a", virtual_server="shop"}', values: "0+900x60" }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastWafBlocking", alertstate="firing", severity="warning", job="lb", cluster="a", virtual_server="wiki"}', value: 1 }

  # The second script failed only once.
  - name: script errors
    interval: 15s
    input_series:
      - { series: 'ballast_script_errors_total{job="lb", cluster="a", script="auth", cause="time"}', values: "0+1x60" }
      - { series: 'ballast_script_errors_total{job="lb", cluster="a", script="shop", cause="error"}', values: "0x10 1x50" }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastScriptFailing", alertstate="firing", severity="warning", job="lb", cluster="a", script="auth"}', value: 1 }

  # The second has few errors among many requests, the third a single error and nothing else.
  - name: errors
    interval: 15s
    input_series:
      - { series: 'ballast_virtual_server_requests_total{job="lb", instance="lb1", virtual_server="shop", class="2xx"}', values: "0+90x120" }
      - { series: 'ballast_virtual_server_requests_total{job="lb", instance="lb1", virtual_server="shop", class="5xx"}', values: "0+10x120" }
      - { series: 'ballast_virtual_server_requests_total{job="lb", instance="lb1", virtual_server="api", class="2xx"}', values: "0+9000x120" }
      - { series: 'ballast_virtual_server_requests_total{job="lb", instance="lb1", virtual_server="api", class="5xx"}', values: "0+100x120" }
      - { series: 'ballast_virtual_server_requests_total{job="lb", instance="lb1", virtual_server="rare", class="5xx"}', values: "0x50 1x70" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastErrors", alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastErrors", alertstate="firing", severity="warning", job="lb", virtual_server="shop"}', value: 1 }

  # The first fails entirely, the second half of its requests, the third only briefly.
  - name: nearly only errors
    interval: 15s
    input_series:
      - { series: 'ballast_virtual_server_failure_ratio{job="lb", instance="lb1", virtual_server="shop"}', values: "0.99x40" }
      - { series: 'ballast_virtual_server_failure_ratio{job="lb", instance="lb1", virtual_server="api"}', values: "0.5x40" }
      - { series: 'ballast_virtual_server_failure_ratio{job="lb", instance="lb1", virtual_server="brief"}', values: "_x14 1 1 stale" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastVirtualServerFailing", alertstate="firing"}'
        eval_time: 4m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastVirtualServerFailing", alertstate="firing", severity="critical", job="lb", virtual_server="shop"}', value: 1 }

  - name: one site fails
    interval: 15s
    input_series:
      - { series: 'ballast_site_failure_ratio{job="lb", instance="lb1", site="shop"}', values: "1x40" }
      - { series: 'ballast_site_failure_ratio{job="lb", instance="lb1", site="api"}', values: "0.25x40" }
      - { series: 'ballast_pool_failure_ratio{job="lb", instance="lb1", pool="canary"}', values: "1x40" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastPoolFailing", alertstate="firing"}'
        eval_time: 4m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastPoolFailing", alertstate="firing", severity="critical", job="lb", pool="canary"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastSiteFailing", alertstate="firing"}'
        eval_time: 4m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastSiteFailing", alertstate="firing", severity="critical", job="lb", site="shop"}', value: 1 }

  # After 70 minutes, one virtual server answers much later than before. The other always takes that long.
  - name: slow answers
    interval: 1m
    input_series:
      - { series: 'ballast_virtual_server_requests_total{job="lb", instance="lb1", virtual_server="shop", class="2xx"}', values: "0+600x120" }
      - { series: 'ballast_virtual_server_requests_total{job="lb", instance="lb1", virtual_server="report", class="2xx"}', values: "0+600x120" }
      - { series: 'ballast_virtual_server_phase_duration_seconds_bucket{job="lb", instance="lb1", virtual_server="shop", phase="first_byte", le="0.065536"}', values: "0+600x70 42000x50" }
      - { series: 'ballast_virtual_server_phase_duration_seconds_bucket{job="lb", instance="lb1", virtual_server="shop", phase="first_byte", le="2.097152"}', values: "0+600x120" }
      - { series: 'ballast_virtual_server_phase_duration_seconds_bucket{job="lb", instance="lb1", virtual_server="shop", phase="first_byte", le="+Inf"}', values: "0+600x120" }
      - { series: 'ballast_virtual_server_phase_duration_seconds_bucket{job="lb", instance="lb1", virtual_server="report", phase="first_byte", le="0.065536"}', values: "0x120" }
      - { series: 'ballast_virtual_server_phase_duration_seconds_bucket{job="lb", instance="lb1", virtual_server="report", phase="first_byte", le="2.097152"}', values: "0+600x120" }
      - { series: 'ballast_virtual_server_phase_duration_seconds_bucket{job="lb", instance="lb1", virtual_server="report", phase="first_byte", le="+Inf"}', values: "0+600x120" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BallastSlow", alertstate="firing"}', eval_time: 69m, exp_samples: [] }
      - expr: 'ALERTS{alertname="BallastSlow", alertstate="firing"}'
        eval_time: 95m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastSlow", alertstate="firing", severity="warning", job="lb", virtual_server="shop"}', value: 1 }

  - name: a stale node, a full disk and pending member changes
    interval: 15s
    input_series:
      - { series: 'ballast_raft_stale{job="lb", instance="lb1"}', values: "1x80" }
      - { series: 'ballast_raft_stale{job="lb", instance="lb2"}', values: "0x57 1x1 0x20" }
      - { series: 'ballast_state_dir_full{job="lb", instance="lb1"}', values: "1x80" }
      - { series: 'ballast_state_dir_full{job="lb", instance="lb2"}', values: "0x80" }
      - { series: 'ballast_pending_member_changes{job="lb", instance="lb1"}', values: "0x50 1x30" }
      - { series: 'ballast_pending_member_changes{job="lb", instance="lb2"}', values: "2x80" }
    promql_expr_test:
      - expr: 'ALERTS{alertname=~"BallastNodeStale|BallastDiskFull|BallastMemberChangesPending", alertstate="firing"}'
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastNodeStale", alertstate="firing", severity="warning", job="lb", instance="lb1"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastDiskFull", alertstate="firing", severity="critical", job="lb", instance="lb1"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastMemberChangesPending", alertstate="firing", severity="warning", job="lb", instance="lb2"}', value: 1 }

  # Cluster b has never routed on any node, and the member of `blip` recovers after a minute.
  - name: packets in the kernel
    interval: 15s
    input_series:
      - { series: 'ballast_packet_handshake_failing_members{job="lb", cluster="a", instance="a1", virtual_server="shop"}', values: "1x80" }
      - { series: 'ballast_packet_handshake_failing_members{job="lb", cluster="a", instance="a2", virtual_server="shop"}', values: "0x80" }
      - { series: 'ballast_packet_handshake_failing_members{job="lb", cluster="a", instance="a1", virtual_server="blip"}', values: "0x56 1x4 0x19" }
      - { series: 'ballast_packet_sysctl{job="lb", cluster="a", instance="a1", sysctl="net.ipv4.ip_forward", state="on"}', values: "1x80" }
      - { series: 'ballast_packet_sysctl{job="lb", cluster="a", instance="a1", sysctl="net.ipv4.ip_forward", state="switched_off"}', values: "0x80" }
      - { series: 'ballast_packet_sysctl{job="lb", cluster="a", instance="a2", sysctl="net.ipv4.ip_forward", state="switched_off"}', values: "1x80" }
      - { series: 'ballast_packet_sysctl{job="lb", cluster="a", instance="a3", sysctl="net.ipv4.ip_forward", state="off"}', values: "1x80" }
      - { series: 'ballast_packet_sysctl{job="lb", cluster="b", instance="b1", sysctl="net.ipv4.ip_forward", state="off"}', values: "1x80" }
      - { series: 'ballast_packet_device_errors{job="lb", cluster="a", instance="a1"}', values: "1x80" }
      - { series: 'ballast_packet_device_errors{job="lb", cluster="a", instance="a2"}', values: "0x80" }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastHandshakesFailing", alertstate="firing", severity="critical", job="lb", cluster="a", virtual_server="shop"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastForwardingOff", alertstate="firing", severity="critical", job="lb", cluster="a", instance="a2", sysctl="net.ipv4.ip_forward", state="switched_off"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastForwardingDiffers", alertstate="firing", severity="warning", job="lb", cluster="a", instance="a3", sysctl="net.ipv4.ip_forward", state="off"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastDeviceLosesPackets", alertstate="firing", severity="warning", job="lb", cluster="a", instance="a1"}', value: 1 }

  # Two clusters: the clocks of the first differ by 5 s, those of the second by less than a second.
  - name: disks, clocks, resources and defects
    interval: 15s
    input_series:
      - { series: 'ballast_state_dir_free_bytes{job="lb", cluster="a", instance="a1"}', values: "100000000x80" }
      - { series: 'ballast_state_dir_free_bytes{job="lb", cluster="a", instance="a2"}', values: "9000000000x80" }
      - { series: 'ballast_clock_timestamp_seconds{job="lb", cluster="a", instance="a1"}', values: "0+15x80" }
      - { series: 'ballast_clock_timestamp_seconds{job="lb", cluster="a", instance="a2"}', values: "5+15x80" }
      - { series: 'ballast_clock_timestamp_seconds{job="lb", cluster="b", instance="b1"}', values: "90+15x80" }
      - { series: 'ballast_clock_timestamp_seconds{job="lb", cluster="b", instance="b2"}', values: "90.7+15x80" }
      - { series: 'ballast_pressure_percent{job="lb", cluster="a", instance="a1", resource="memory"}', values: "93x80" }
      - { series: 'ballast_pressure_percent{job="lb", cluster="a", instance="a1", resource="descriptors"}', values: "70x80" }
      - { series: 'ballast_worker_panics_total{job="lb", cluster="a", instance="a1"}', values: "0x20 1x60" }
      - { series: 'ballast_worker_panics_total{job="lb", cluster="a", instance="a2"}', values: "2x80" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastDiskNearlyFull", alertstate="firing"}'
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastDiskNearlyFull", alertstate="firing", severity="warning", job="lb", cluster="a", instance="a1"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastClocksApart", alertstate="firing"}'
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastClocksApart", alertstate="firing", severity="warning", job="lb", cluster="a"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastShortOfResources", alertstate="firing"}'
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastShortOfResources", alertstate="firing", severity="warning", job="lb", cluster="a", instance="a1", resource="memory"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastPanicked", alertstate="firing"}'
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastPanicked", alertstate="firing", severity="warning", job="lb", cluster="a", instance="a1"}', value: 1 }

  - name: a member that the adaptive algorithm avoids
    interval: 15s
    input_series:
      - { series: 'ballast_adaptive_member_error_ratio{job="lb", cluster="a", instance="a1", pool="web", member="m1"}', values: "0.9x40" }
      - { series: 'ballast_adaptive_member_error_ratio{job="lb", cluster="a", instance="a1", pool="web", member="m2"}', values: "0.01x40" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastMemberFailsRequests", alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastMemberFailsRequests", alertstate="firing", severity="warning", job="lb", cluster="a", pool="web", member="m1"}', value: 1 }

  - name: service mesh
    interval: 15s
    input_series:
      - { series: 'ballast_mesh_calls_total{job="lb", cluster="a", instance="a1", service="orders", caller="web"}', values: "0+100x60" }
      - { series: 'ballast_mesh_errors_total{job="lb", cluster="a", instance="a1", service="orders", caller="web"}', values: "0+20x60" }
      - { series: 'ballast_mesh_calls_total{job="lb", cluster="a", instance="a1", service="web", caller="ingress"}', values: "0+100x60" }
      - { series: 'ballast_mesh_errors_total{job="lb", cluster="a", instance="a1", service="web", caller="ingress"}', values: "0+5x60" }
      - { series: 'ballast_mesh_denied_total{job="lb", cluster="a", instance="a1", service="web", caller="ingress"}', values: "0+5x60" }
      - { series: 'ballast_mesh_denied_total{job="lb", cluster="a", instance="a1", service="db", caller="web"}', values: "0+5x60" }
      - { series: 'ballast_mesh_workloads{job="lb", cluster="a", instance="a1", service="web", state="healthy"}', values: "2x60" }
      - { series: 'ballast_mesh_workloads{job="lb", cluster="a", instance="a1", service="db", state="healthy"}', values: "1x60" }
      - { series: 'ballast_mesh_sidecars_connected{job="lb", cluster="a", instance="a1", service="web"}', values: "1x60" }
      - { series: 'ballast_mesh_sidecars_connected{job="lb", cluster="a", instance="a2", service="web"}', values: "1x60" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastMeshCallsFailing", alertstate="firing"}'
        eval_time: 12m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastMeshCallsFailing", alertstate="firing", severity="critical", job="lb", cluster="a", service="orders", caller="web"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastMeshCallsDenied", alertstate="firing"}'
        eval_time: 12m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastMeshCallsDenied", alertstate="firing", severity="warning", job="lb", cluster="a", service="db", caller="web"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastMeshSidecarsDisconnected", alertstate="firing"}'
        eval_time: 12m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastMeshSidecarsDisconnected", alertstate="firing", severity="warning", job="lb", cluster="a", service="db"}', value: 1 }

  - name: the mesh's CA and service discovery
    interval: 15s
    input_series:
      - { series: 'ballast_mesh_ca_expiry_timestamp_seconds{job="lb", cluster="a", instance="a1"}', values: "2500000x40" }
      - { series: 'ballast_mesh_ca_expiry_timestamp_seconds{job="lb", cluster="b", instance="b1"}', values: "2700000x40" }
      - { series: 'ballast_discovery_failing{job="lb", cluster="a", instance="a1", source="consul"}', values: "1x40" }
      - { series: 'ballast_discovery_failing{job="lb", cluster="a", instance="a2", source="consul"}', values: "0x20 1x20" }
      - { series: 'ballast_discovery_empty{job="lb", cluster="a", instance="a1", pool="web", service="web"}', values: "1x40" }
      - { series: 'ballast_discovery_empty{job="lb", cluster="a", instance="a1", pool="shop", service="shop"}', values: "1x40" }
      - { series: 'ballast_discovery_empty{job="lb", cluster="a", instance="a2", pool="shop", service="shop"}', values: "0x40" }
    promql_expr_test:
      - expr: 'ALERTS{alertname=~"BallastMeshCaExpiring|BallastDiscovery.*", alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastMeshCaExpiring", alertstate="firing", severity="warning", job="lb", cluster="a"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastDiscoveryFailing", alertstate="firing", severity="warning", job="lb", cluster="a", instance="a1", source="consul"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastDiscoveryEmpty", alertstate="firing", severity="warning", job="lb", cluster="a", pool="web", service="web"}', value: 1 }

  - name: BGP and global load balancing
    interval: 15s
    input_series:
      - { series: 'ballast_bgp_route_peers{job="lb", cluster="a", instance="a1", group="g", address="192.0.2.1"}', values: "0x40" }
      - { series: 'ballast_bgp_route_peers{job="lb", cluster="a", instance="a1", group="g", address="192.0.2.2"}', values: "0x40" }
      - { series: 'ballast_bgp_route_peers{job="lb", cluster="a", instance="a2", group="g", address="192.0.2.2"}', values: "1x40" }
      - { series: 'ballast_bgp_session_up{job="lb", cluster="a", instance="a1", peer="tor"}', values: "1x40" }
      - { series: 'ballast_bfd_session_up{job="lb", cluster="a", instance="a1", peer="tor"}', values: "0x40" }
      - { series: 'ballast_gslb_target_up{job="lb", cluster="a", instance="a1", name="www", site="fra"}', values: "0x40" }
      - { series: 'ballast_gslb_target_up{job="lb", cluster="a", instance="a1", name="api", site="iad"}', values: "1x40" }
      - { series: 'ballast_gslb_zone_up{job="lb", cluster="a", instance="a1", zone="g"}', values: "0x40" }
    promql_expr_test:
      - expr: 'ALERTS{alertname="BallastAddressUnannounced", alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastAddressUnannounced", alertstate="firing", severity="critical", job="lb", cluster="a", group="g", address="192.0.2.1"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastBgpSessionDown", alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastBgpSessionDown", alertstate="firing", severity="warning", job="lb", cluster="a", instance="a1", peer="tor"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastGlobalNameDown", alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastGlobalNameDown", alertstate="firing", severity="critical", job="lb", cluster="a", name="www"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastGlobalSiteDown", alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastGlobalSiteDown", alertstate="firing", severity="warning", job="lb", cluster="a", name="www", site="fra"}', value: 1 }
      - expr: 'ALERTS{alertname="BallastDnsZoneNotServed", alertstate="firing"}'
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastDnsZoneNotServed", alertstate="firing", severity="critical", job="lb", cluster="a", instance="a1", zone="g"}', value: 1 }

  - name: locations, regions and the disk cache
    interval: 15s
    input_series:
      - { series: 'ballast_gslb_site_differences{job="lb", cluster="a", instance="a1", site="sin"}', values: "1x80" }
      - { series: 'ballast_gslb_site_differences{job="lb", cluster="a", instance="a1", site="syd"}', values: "0x60 1x20" }
      - { series: 'ballast_region_refresh_failing{job="lb", cluster="a", instance="a1", region="cdn"}', values: "1x80" }
      - { series: 'ballast_region_refresh_failing{job="lb", cluster="a", instance="a1", region="deny"}', values: "0x80" }
      - { series: 'ballast_cache_disk_errors_total{job="lb", cluster="a", instance="a1"}', values: "0+1x80" }
      - { series: 'ballast_cache_disk_errors_total{job="lb", cluster="a", instance="a2"}', values: "0x60 1x20" }
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 18m
        exp_samples:
          - { labels: 'ALERTS{alertname="BallastLocationsDiffer", alertstate="firing", severity="warning", job="lb", cluster="a", site="sin"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastRegionRefreshFailing", alertstate="firing", severity="warning", job="lb", cluster="a", region="cdn"}', value: 1 }
          - { labels: 'ALERTS{alertname="BallastDiskCacheFailing", alertstate="firing", severity="warning", job="lb", cluster="a", instance="a1"}', value: 1 }
