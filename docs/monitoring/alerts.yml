# Prometheus alerting rules. The HELP lines of /metrics describe each metric.
# See docs/operations.md for troubleshooting.
groups:
  - name: capstan
    rules:
      - alert: CapstanDown
        expr: >
          up{job=~".*capstan.*"} == 0
          or (up == 0 and on (job, instance) max_over_time(capstan_build_info[7d]))
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down"

      # Service discovery can remove dead targets, which then have no `up` series.
      - alert: CapstanClusterDown
        expr: >
          count by (job) (max_over_time(capstan_build_info[1d]))
          unless count by (job) (capstan_build_info)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} responds"

      - alert: CapstanCertificateExpiring
        expr: capstan_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.flag }} expires within 30 days; replace the file"

      - alert: CapstanCertificateExpiryImminent
        expr: capstan_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.flag }} has expired or expires within 3 days"

      - alert: CapstanMajorityLost
        expr: capstan_problems{cause="majority_lost"} > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the Raft log has lost its majority; run capstan status"

      - alert: CapstanPeerProblem
        expr: capstan_problems{cause=~"(peer|address)_.*"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.cause }}; run capstan status"

      - alert: CapstanNoQuorum
        expr: capstan_has_quorum == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no quorum and is refusing writes"
          description: "Run capstan status and check the network. A restart will not help."

      - alert: CapstanCommitStalls
        expr: capstan_commit_stall_seconds > 5 or capstan_disk_stall_seconds > 5
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: nothing has been committed for {{ $value | humanizeDuration }}"
          description: "Check for a slow disk or dropped large packets (path MTU)."

      - alert: CapstanDiskFull
        expr: capstan_writes_allowed == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is refusing writes: its disk or its quota is full"

      - alert: CapstanQuotaLow
        expr: etcd_mvcc_db_total_size_in_use_in_bytes / etcd_server_quota_backend_bytes > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has used over 80% of its quota; compact or delete keys"

      - alert: CapstanWritesRefused
        expr: >
          sum by (job, instance, reason) (rate(capstan_requests_total{op!="get", outcome="failed",
          reason=~"no_quorum|no_leader|no_space|overloaded|recovering|corrupt|timeout"}[2m])) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps refusing writes: {{ $labels.reason }}"

      - alert: CapstanNotReady
        expr: capstan_ready == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready; do not stop another node"
          description: "capstan status gives the reason and the progress of a copy."

      - alert: CapstanDataLoss
        expr: capstan_data_loss_alarm == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: acknowledged writes were lost with replaced or corrupted disks"
          description: "Stop replacing nodes. Keep the old disks, or restore a backup."

      - alert: CapstanCopiesDiffer
        expr: capstan_divergence_alarm == 1 or increase(capstan_returned_keys_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: replica digest mismatch, or a deleted key reappeared"
          description: "A replica is corrupted. Preserve its disk and see docs/operations.md."

      - alert: CapstanStoreUnhealthy
        expr: capstan_store_ready == 0 or capstan_store_corrupted == 1 or capstan_store_disk_stall_seconds > 5
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: store {{ $labels.store }} is unavailable, corrupted or stalled"

      - alert: CapstanClockOffset
        expr: capstan_clock_alarm == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: a member's clock is wrong; capstan status names it"

      - alert: CapstanLoopStalls
        expr: >
          increase(capstan_loop_iteration_seconds_count[10m]) - ignoring(le)
          increase(capstan_loop_iteration_seconds_bucket{le="0.262144"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the event loop stalled for over 262 ms"
          description: "Check for CPU starvation, swapping and slow disk reads."

      - alert: CapstanBehind
        expr: capstan_complete_age_seconds > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} (AP) lags by up to {{ $value | humanizeDuration }}"

      - alert: CapstanWritesLost
        expr: increase(capstan_conflicts_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | printf `%.0f` }} LWW conflicts in 10 min"
          description: "Recover lost values with capstan conflicts and capstan restore ID."

      - alert: CapstanUnknownOutcomes
        expr: increase(capstan_unknown_outcomes_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | printf `%.0f` }} unknown outcomes"
          description: "Run capstan outcome ID to learn whether each write was applied."

      - alert: CapstanLabActive
        expr: capstan_lab_faults_active > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: fault injection is active"
          description: "If this is unintended, run capstan lab heal."
