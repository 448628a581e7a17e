# Alerts of raftfs for Prometheus: rule_files in prometheus.yml names this file.
# The health line of .status, on the node that an alert names, says what to do.
groups:
  - name: raftfs
    rules:
      - alert: RaftfsNoQuorum
        expr: max by (cluster) (raftfs_quorum) == 0
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} has no quorum, so nothing can be written

      - alert: RaftfsMemberDown
        expr: max by (cluster, member) (raftfs_member_up and on (cluster, node) raftfs_role{role="leader"} == 1) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} cannot be reached by the leader"

      - alert: RaftfsMemberBehind
        expr: raftfs_member_lag_entries > 1000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.member }} is {{ $value }} entries behind"

      - alert: RaftfsNodeGone
        expr: raftfs_info offset 10m unless on (cluster, node) raftfs_info
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} has stopped reporting: is it mounted?"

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
          summary: The disk of {{ $labels.node }} is full

      - alert: RaftfsDiskFillsUp
        expr: raftfs_disk_free_bytes / raftfs_disk_size_bytes < 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} has {{ $value | humanizePercentage }} of its disk left"

      - alert: RaftfsSlowDisk
        expr: histogram_quantile(0.99, rate(raftfs_log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The p99 log write latency of {{ $labels.node }} is {{ $value | humanizeDuration }}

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

      - alert: RaftfsUnhealthy
        expr: raftfs_healthy == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.node }} is unhealthy: see the health line of its .status"
