# Alerts of raftfs for Prometheus: rule_files in prometheus.yml names this file.
# The health line of .status, on the node that an alert names, says what to do.
# The rules need a scrape interval of at most 2 minutes. A cluster that is shut down for good is
# remembered for 30 days: silence its label. One that --restore has replaced is forgotten at once.
groups:
  - name: raftfs
    rules:
      # The nodes that report. If the uptime stands still, the metrics are a file that a -nomount
      # node has left behind, and say nothing of the present. A joining node has no cluster yet.
      - record: raftfs:node_live
        expr: >
          group by (cluster, instance, node) (raftfs_quorum{cluster!="0000000000000000"})
          unless on (cluster, instance, node) (raftfs_uptime_seconds == raftfs_uptime_seconds offset 2m)

      - record: raftfs:node_seen
        expr: >
          group by (cluster, instance, node) (last_over_time(raftfs_quorum{cluster!="0000000000000000"}[30d]))

      # The nodes that should report: the members that a live node lists, and all nodes of a cluster
      # of which none is live, in it or in another.
      - record: raftfs:node_expected
        expr: >
          (raftfs:node_seen and on (cluster, node)
            label_replace(group by (cluster, member) (raftfs_member_up and on (cluster, node) raftfs:node_live),
              "node", "$1", "member", "(.*)"))
          or (raftfs:node_seen unless on (cluster) (raftfs:node_seen and on (instance, node) raftfs:node_live))

      - alert: RaftfsNoQuorum
        expr: >
          group by (cluster) (raftfs:node_live or raftfs:node_expected)
          unless on (cluster) (raftfs_quorum == 1 and on (cluster, instance, node) raftfs:node_live)
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} has no quorum, so reads and writes fail

      - alert: RaftfsMemberDown
        expr: >
          max by (cluster, member) (raftfs_member_up and on (cluster, node)
            (raftfs_role{role="leader"} == 1 and on (cluster, node) raftfs:node_live)) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} cannot be reached by the leader"

      - alert: RaftfsMemberBehind
        expr: raftfs_member_lag_entries > 1000 and on (cluster, node) raftfs:node_live
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} is {{ $value }} entries behind"

      - alert: RaftfsNodeGone
        expr: group by (cluster, node) (raftfs:node_expected unless on (cluster, node) raftfs:node_live)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} has stopped reporting: is it running?"

      - alert: RaftfsStalled
        expr: group by (cluster, instance, node) (raftfs_stalled == 1)
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: "Work on {{ $labels.node }} does not advance: see the health line of its .status"

      - alert: RaftfsTimingOut
        expr: >
          group by (cluster, instance, node) (raftfs_timing_out == 1)
          unless on (cluster, instance, node) raftfs_stalled == 1
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: "Requests on {{ $labels.node }} only time out: the health line of its .status says what is slow"

      - alert: RaftfsDiskStalled
        expr: raftfs_disk_stalled == 1
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: The disk of {{ $labels.node }} is stalled

      - alert: RaftfsDiskFull
        expr: raftfs_disk_full == 1
        labels:
          severity: critical
        annotations:
          summary: The disk of {{ $labels.node }} is full, or its log cannot grow; see its health

      - alert: RaftfsDiskFillsUp
        expr: raftfs_disk_free_bytes / raftfs_disk_size_bytes < 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} has {{ $value | humanizePercentage }} of its disk left"

      - alert: RaftfsVolumeFillsUp
        expr: >
          max by (cluster, volume) (
            (raftfs_volume_bytes / raftfs_volume_quota_bytes > 0.9 or raftfs_volume_files / raftfs_volume_quota_files > 0.9)
            and on (cluster, node) raftfs:node_live)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The volume with ID {{ $labels.volume }} uses {{ $value | humanizePercentage }} of a quota: find its path with raftfsctl volume list -o json"

      - alert: RaftfsSlowDisk
        expr: histogram_quantile(0.99, rate(raftfs_log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The p99 log write latency of {{ $labels.node }} is {{ $value | humanizeDuration }}

      - alert: RaftfsWrongClock
        expr: >
          max by (cluster, member) (abs(raftfs_member_clock_offset_seconds) and on (cluster, node) raftfs:node_live) > 2
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The clock of {{ $labels.member }} differs from the others' by {{ $value | humanizeDuration }}

      - alert: RaftfsManyElections
        expr: max by (cluster) (increase(raftfs_elections_total[15m])) > 5
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} changes leaders often; check its network and disks

      - alert: RaftfsFailures
        expr: increase(raftfs_fuse_failures_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: File operations on {{ $labels.node }} fail with {{ $labels.error }}

      # The condition is no label of the alert, so that a node whose condition changes still fires it.
      - alert: RaftfsUnhealthy
        expr: raftfs_healthy == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.node }} is unhealthy
            {{- range printf "raftfs_health_condition{cluster=%q,instance=%q,node=%q,mount=%q} == 1"
            $labels.cluster $labels.instance $labels.node $labels.mount | query }} ({{ .Labels.condition }})
            {{- end }}: see the health line of its .status

  - name: raftfs-upkeep
    rules:
      # Prometheus cannot scrape a server whose certificate has expired, so that is remembered for a day.
      - alert: RaftfsCertificateExpires
        expr: >
          last_over_time(raftfs_http_certificate_expiry_timestamp_seconds[1d]) - time() < clamp_max(
            (last_over_time(raftfs_http_certificate_expiry_timestamp_seconds[1d])
              - last_over_time(raftfs_http_certificate_start_timestamp_seconds[1d])) / 4, 14 * 86400)
        labels:
          severity: warning
        annotations:
          summary: "The certificate of raftfs-http on {{ $labels.instance }} has {{ $value | humanizeDuration }} left: renew it, and reload"

      # backup.sh writes this metric. It is remembered in case the machine that took the backups is gone.
      - alert: RaftfsBackupOld
        expr: >
          time() - max by (cluster) (last_over_time(raftfs_backup_timestamp_seconds[30d])) > 36 * 3600
          and on (cluster) raftfs:node_live
        labels:
          severity: warning
        annotations:
          summary: "The newest backup of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} old: see journalctl -u raftfs-backup"

  # Clients that are not scraped show only in the first two, which use the members' metrics.
  - name: raftfs-clients
    rules:
      - alert: RaftfsClientsRefused
        expr: increase(raftfs_client_refusals_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} keeps refusing clients: its log has their addresses and the cause"

      - alert: RaftfsClientsNearLimit
        expr: raftfs_clients / raftfs_clients_limit > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} serves {{ $value | humanizePercentage }} of the clients that it can"

      - alert: RaftfsClientKeyRefused
        expr: raftfs_client_key_refused == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The key of {{ $labels.mount }} on {{ $labels.node }} is wrong or revoked

      - alert: RaftfsClientDisplaced
        expr: raftfs_client_displaced == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.mount }} on {{ $labels.node }} is read-only: another client uses its rw credential"

      - alert: RaftfsClientStale
        expr: (raftfs_client_connected == 0 or raftfs_client_age_seconds > 60) unless raftfs_client_key_refused == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.mount }} on {{ $labels.node }} receives no changes"

      # No member lists the clients that should exist, so one is missed for an hour.
      - alert: RaftfsClientGone
        expr: >
          group by (instance, node, mount) (last_over_time(raftfs_client_connected[1h]))
          unless on (instance, node, mount) raftfs_client_connected
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.mount }} on {{ $labels.node }} has stopped reporting: is it running?"
