# Alerts and recorded series of Ballast, explained in docs/monitoring.md.
# Made by `cargo xtask fix` from node/telemetry/examples/monitoring/alerts.rs.
groups:
  - name: ballast
    rules:
      # BallastSlow compares it with the day before. The comparison drops what is no number: no requests, no sample.
      - record: virtual_server:ballast_first_byte_seconds:p90
        expr: |-
          histogram_quantile(0.9, sum by (job, cluster, virtual_server, le) (
            rate(ballast_virtual_server_phase_duration_seconds_bucket{phase="first_byte"}[5m])
          )) >= 0
      # A restart takes seconds, which is one scrape at most.
      - alert: BallastNoTrafficNode
        expr: |-
          max by (job, cluster) (
            up and on (job, instance) last_over_time(ballast_build_info{role="traffic"}[7d])
          ) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No traffic node answers Prometheus"
          description: "Clients are probably turned away. See on the nodes whether ballastd runs (`systemctl status ballast`). If it does, see to the network, and to the scrape's token and authority."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastnotrafficnode"
      # Six clients a minute are no single accident. Reasons that are the client's fault, or that a rule wants, don't count.
      - alert: BallastClientsTurnedAway
        expr: |-
          sum by (job, cluster, virtual_server, reason) (
            rate(ballast_virtual_server_failures_total{reason=~"circuit_open|concurrency_limit|connection_limit|internal|no_member|overload|pool_tls_unusable|queue_full|queue_timeout|request_loop|shed|jwt_keys_missing"}[5m])
          ) > 0.1 or sum by (job, cluster, virtual_server, reason) (
            rate(ballast_packet_dropped_total{reason=~"no_member|no_port|no_room|no_route"}[5m])
          ) > 0.1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Virtual server {{ $labels.virtual_server }} turns clients away: {{ $labels.reason }}"
          description: "The table of reasons says what this one means and what to do. `ballastctl status` names the members, limits or nodes that cause it. For the kernel modes, the reasons are in packets.md."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastclientsturnedaway"
      # After a start, members are checked within seconds. Pools whose members are all disabled don't count: that was wanted.
      - alert: BallastPoolDown
        expr: |-
          min by (job, cluster, pool) (ballast_pool_available_members) == 0
            and on (job, cluster, pool) ballast_member_enabled == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Pool {{ $labels.pool }} has no member that can serve"
          description: "Virtual servers that need it turn clients away. `ballastctl status` says for each member what its last check found."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastpooldown"
      # Addresses that come up late at boot are there by then.
      - alert: BallastNotListening
        expr: |-
          ballast_listeners{state="failed"} > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Node {{ $labels.instance }} does not listen on all addresses of its virtual servers"
          description: "Clients of these addresses are refused. `ballastctl status` names the address and the cause, often another program on the port."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastnotlistening"
      # One completed handshake clears a member, so a single client with a broken route does not last this long.
      - alert: BallastHandshakesFailing
        expr: |-
          max by (job, cluster, virtual_server) (ballast_packet_handshake_failing_members) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Members of virtual server {{ $labels.virtual_server }} complete no TCP handshakes"
          description: "Their clients time out, although monitors may pass. `ballastctl status` names the members and the likely cause: a wrong gateway, a missing address on `lo`, or `rp_filter`."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballasthandshakesfailing"
      # The node restores what it can within a second. What remains needs an operator.
      - alert: BallastForwardingOff
        expr: |-
          ballast_packet_sysctl{state="switched_off"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.sysctl }} is off on node {{ $labels.instance }}"
          description: "The node cannot forward, and hands over its traffic groups if another node is fit. Set the sysctl to 1, and check /etc/sysctl.d for what turned it off."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastforwardingoff"
      # Nodes are configured one after the other.
      - alert: BallastForwardingDiffers
        expr: |-
          ballast_packet_sysctl{state="off"} == 1
            and on (job, cluster, sysctl) ballast_packet_sysctl{state="on"} == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.sysctl }} is off on node {{ $labels.instance }} and on elsewhere"
          description: "While this node is their gateway, members in mode nat cannot reach other networks. Set the sysctl to 1, also in /etc/sysctl.d."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastforwardingdiffers"
      # A node that can fix this by switching to generic XDP does so within a minute.
      - alert: BallastDeviceLosesPackets
        expr: |-
          ballast_packet_device_errors > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A network device of node {{ $labels.instance }} loses packets of the XDP program"
          description: "`ballastctl status` names the device and the setting to change."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastdevicelosespackets"
      # Nodes are not scraped at the same moment: while a group moves, it may seem unowned for one interval.
      - alert: BallastAddressUnowned
        expr: |-
          sum by (job, cluster, group) (ballast_ha_group_state{state="active"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No node has the addresses of traffic group {{ $labels.group }}"
          description: "Clients can't reach them, unless a node that Prometheus does not reach has them. `ballastctl ha status` says what keeps each node from owning the group."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastaddressunowned"
      # Nodes are not scraped at the same moment: while a group moves, it may seem owned twice for one interval.
      - alert: BallastAddressOwnedTwice
        expr: |-
          sum by (job, cluster, group) (ballast_ha_group_state{state="active"}) > 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Several nodes have the addresses of traffic group {{ $labels.group }}"
          description: "Connections break at random. The owners do not hear each other: see to the network between them, and to switches that drop multicast."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastaddressownedtwice"
      # The node has retried several times by then.
      - alert: BallastFailoverHookFailing
        expr: |-
          ballast_ha_hook_failing{event="gained"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The failover hook of traffic group {{ $labels.group }} fails on its owner {{ $labels.instance }}"
          description: "In a cloud, traffic still goes to the previous owner. `ballastctl ha status` shows the hook's error."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastfailoverhookfailing"
      # The election of a leader takes 2 s at most.
      - alert: BallastNoQuorum
        expr: |-
          max by (job, cluster) (ballast_raft_has_quorum) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Too few nodes reach each other: the configuration can't be changed"
          description: "Traffic goes on. `ballastctl status` names the nodes that are missing: start them, or see to the network between them."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastnoquorum"
      # A file that is written and removed again fills a disk only briefly.
      - alert: BallastDiskFull
        expr: |-
          ballast_state_dir_full == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk with the state directory of node {{ $labels.instance }} is full"
          description: "The node serves its last configuration and can't store changes; a pair has no quorum meanwhile. Free at least 16 MiB, and it recovers automatically."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastdiskfull"
      # A CA normally issues the first certificate within a few minutes, DNS propagation included.
      - alert: BallastCertificateMissing
        expr: |-
          max by (job, cluster, virtual_server) (ballast_virtual_server_certificate_missing) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Virtual server {{ $labels.virtual_server }} has no certificate: every TLS handshake fails"
          description: "The CA has not issued any of its certificates yet. `ballastctl certificate status` shows the CA's error. Fix the cause, then run `ballastctl certificate renew`."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastcertificatemissing"
      # A day is left to act. The short time spares who has just renewed it. Certificates that never last longer than a day don't count before their renewal is overdue.
      - alert: BallastCertificateEnds
        expr: |-
          min by (job, cluster, certificate) (ballast_certificate_not_after_timestamp_seconds)
            - time() < 86400
            and max by (job, cluster, certificate) (ballast_certificate_expiring) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Certificate {{ $labels.certificate }} ends within a day, or has ended"
          description: "Clients refuse it from then on. Renew it and store the new one under the same name; connections stay. Of one that renews itself, `ballastctl certificate status` says why it does not."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastcertificateends"
      # It begins `expiry_warning_days` before the end, which each certificate sets for itself (30 by default). One that renews itself counts once that is overdue.
      - alert: BallastCertificateExpiring
        expr: |-
          max by (job, cluster, certificate) (ballast_certificate_expiring) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Certificate {{ $labels.certificate }} has to be renewed"
          description: "Renew it and store the new one under the same name. Where certificates live for days only, set a smaller `expiry_warning_days`. Of one that renews itself, `ballastctl certificate status` says why it does not."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastcertificateexpiring"
      # The first retry comes after a minute, so a single transient error does not alert.
      - alert: BallastCertificateOrderFailed
        expr: |-
          max by (job, cluster, certificate) (ballast_certificate_order_failed) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The ACME order for certificate {{ $labels.certificate }} has failed"
          description: "The present certificate, if any, stays in use, but does not cover names that were added since. `ballastctl certificate status` shows the CA's error and the time of the next attempt."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastcertificateorderfailed"
      # The threshold of the status problem virtual_server_failing: nine responses in ten, and ten errors a minute.
      - alert: BallastVirtualServerFailing
        expr: |-
          sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total{class="5xx"}[2m]))
            / sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total{class!="none"}[2m]))
            >= 0.9
            and on (job, cluster, virtual_server)
              sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total{class="5xx"}[2m])) > 0.15
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Nearly all responses of virtual server {{ $labels.virtual_server }} are errors (5xx)"
          description: "Run `ballastctl tail --status 5xx`. Errors without a reason come from the members, even if their health checks pass: roll back the last release."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastvirtualserverfailing"
      # One request in twenty is more than a deploy costs. Below six errors a minute, a share says nothing.
      - alert: BallastErrors
        expr: |-
          sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total{class="5xx"}[5m]))
            / sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total{class!="none"}[5m]))
            > 0.05
            and on (job, cluster, virtual_server)
              sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total{class="5xx"}[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Virtual server {{ $labels.virtual_server }} answers more than 5 % of its requests with errors (5xx)"
          description: "Watch them with `ballastctl tail --status 5xx`: without a reason they are the members' own answers, else the reason says what to do."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballasterrors"
      # What is slow differs between applications, so each is compared with its own day before. Four times is two buckets of the histogram.
      - alert: BallastSlow
        expr: |-
          virtual_server:ballast_first_byte_seconds:p90 > 0.5
            and virtual_server:ballast_first_byte_seconds:p90
              > 4 * avg_over_time(virtual_server:ballast_first_byte_seconds:p90[1d] offset 1h)
            and on (job, cluster, virtual_server)
              sum by (job, cluster, virtual_server) (rate(ballast_virtual_server_requests_total[5m])) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Virtual server {{ $labels.virtual_server }} takes four times as long to answer as the day before"
          description: "The slowest tenth of its requests waits for more than half a second. The times of each phase show whether members are slow, full or hard to reach."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastslow"
      # A restart or a deploy is over by then. Members that are disabled or drained don't count: somebody works on them.
      - alert: BallastMemberDown
        expr: |-
          min by (job, cluster, pool, member) (ballast_member_up) == 0
            and on (job, cluster, pool, member) ballast_member_enabled == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Member {{ $labels.member }} of pool {{ $labels.pool }} is down"
          description: "The others serve for it. `ballastctl status` says what its last check found, and which nodes see it."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastmemberdown"
      # Restarts and upgrades are over by then. A target counts as a node for a week after its last answer, whatever the job is called.
      - alert: BallastNodeDown
        expr: |-
          up == 0 and on (job, instance) last_over_time(ballast_build_info[7d])
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} does not answer Prometheus"
          description: "The others serve for it, until one more fails. If `ballastctl status` reaches the node, see to the scrape: its token, its authority, a firewall."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastnodedown"
      # Planned work on a node is over by then. A cluster with one traffic node has no standby by design.
      - alert: BallastNoStandby
        expr: |-
          sum by (job, cluster, group) (ballast_ha_group_state{state="backup"}) == 0
            and count by (job, cluster, group) (ballast_ha_group_state{state="backup"}) > 1
          or max by (job, cluster, group) (ballast_ha_group_without_standby) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "No node could take over traffic group {{ $labels.group }}"
          description: "If its owner fails, its addresses are gone. `ballastctl ha status` says what keeps the other nodes from it, often a maintenance that nobody has ended."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastnostandby"
      # A link that is renegotiated is back by then.
      - alert: BallastGroupInterfaceDown
        expr: |-
          ballast_ha_interface_faults > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "An interface of traffic group {{ $labels.group }} is down or missing on {{ $labels.instance }}"
          description: "The node can't serve all of the group's networks. `ballastctl ha status` names the interface."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastgroupinterfacedown"
      # A node that has just started or joined has caught up by then.
      - alert: BallastNodeWithoutQuorum
        expr: |-
          ballast_raft_has_quorum == 0
            and on (job, cluster) max by (job, cluster) (ballast_raft_has_quorum) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} learns of no change, and the others do"
          description: "It serves by the configuration that it has. Its disk is full or fails, or it does not reach the other nodes; its log says which."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastnodewithoutquorum"
      # A node that has just started or joined has caught up by then.
      - alert: BallastNodeStale
        expr: |-
          ballast_raft_stale == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} serves a stale configuration"
          description: "It hands its traffic groups to an up-to-date node. Check its disk and its link to the leader."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastnodestale"
      # A peer that only reboots is back by then.
      - alert: BallastMemberChangesPending
        expr: |-
          ballast_pending_member_changes > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Member changes on node {{ $labels.instance }} wait for a quorum"
          description: "They are in effect on that node only. Bring the other nodes back, or run `ballastctl cluster continue-alone`."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastmemberchangespending"
      # It compares with what another node had a minute before, so that a steady stream of changes is no lag.
      - alert: BallastNodeBehind
        expr: |-
          min by (job, cluster, instance) (ballast_plane_applied_index)
            < on (job, cluster) group_left ()
              max by (job, cluster) (ballast_raft_applied_index offset 1m)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} carries out an old configuration"
          description: "Its clients get what was declared before. `ballastctl status` says what holds it up."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastnodebehind"
      # What mends itself, such as a device that comes up late, has done so by then.
      - alert: BallastPlaneFailed
        expr: |-
          ballast_plane_error{plane!="backup"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} can't do all of its work: {{ $labels.plane }}"
          description: "The rest works. `ballastctl status` says what fails, and why."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastplanefailed"
      # The node tries again each minute.
      - alert: BallastBackupFailed
        expr: |-
          ballast_plane_error{plane="backup"} == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} can't make the backup that is due"
          description: "Earlier ones stay. `ballastctl status` says why: often the directory is full, or the service may not write there."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastbackupfailed"
      # A restart of the receiver or a change of leader is over by then.
      - alert: BallastAuditExportBehind
        expr: |-
          max by (job, cluster) (ballast_audit_export_failing) == 1
            or max by (job, cluster) (ballast_audit_export_lag_seconds) > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The audit trail does not reach syslog"
          description: "Pending entries are sent when the receiver is back, as long as they are among the last 1,000 changes. `ballastctl status` shows the error. Check that every node has `audit.syslog` set."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastauditexportbehind"
      # The entries are gone for good, so waiting does not help.
      - alert: BallastAuditEntriesLost
        expr: |-
          max by (job, cluster) (ballast_audit_export_entries_lost) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Audit entries were removed before they reached syslog"
          description: "`ballastctl status` shows their indexes. Save the nodes' own logs for that time, which still list the requests. The alert ends after a day."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastauditentrieslost"
      # The log, the history and a new snapshot beside the old one may take some 200 MiB.
      - alert: BallastDiskNearlyFull
        expr: |-
          ballast_state_dir_free_bytes < 512 * 1024 * 1024
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The disk with the state directory of node {{ $labels.instance }} is nearly full"
          description: "Without room, the node learns of no change, and other nodes take its addresses. Make room: old logs and backups come first."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastdisknearlyfull"
      # The status warns from 1 s on. Here the time that a scrape takes counts as difference.
      - alert: BallastClocksApart
        expr: |-
          max by (job, cluster) (ballast_clock_timestamp_seconds - timestamp(ballast_clock_timestamp_seconds))
            - min by (job, cluster) (ballast_clock_timestamp_seconds - timestamp(ballast_clock_timestamp_seconds))
            > 2
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The clocks of the nodes differ by more than 2 s"
          description: "Sessions and certificates go by each node's clock, and logs can't be read side by side. Let all nodes ask the same time servers (NTP)."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastclocksapart"
      # Above 80 %, the node refuses new connections, those of low priority first.
      - alert: BallastShortOfResources
        expr: |-
          ballast_pressure_percent > 80
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} runs short of {{ $labels.resource }}"
          description: "Add a node, or give this one more: `LimitNOFILE` for descriptors, memory for the machine."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastshortofresources"
      # It must never happen.
      - alert: BallastPanicked
        expr: |-
          increase(ballast_worker_panics_total[1h]) > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.instance }} has lost connections to a bug in Ballast"
          description: "Please report it, with the node's log."
          runbook_url: "https://github.com/ballast-lb/ballast/blob/main/docs/monitoring.md#ballastpanicked"
