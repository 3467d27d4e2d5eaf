# promtool test rules: each alert fires by what it is about, and not before.
rule_files: [ALERTS]
evaluation_interval: 10s
tests:
  - interval: 10s
    input_series:
      - {series: 'capstan_has_quorum{instance="n1"}', values: '1 1 0 0 0 0'}
      - {series: 'capstan_has_quorum{instance="n2"}', values: '1 1 0 1 1 1'}
    alert_rule_test:
      - {eval_time: 20s, alertname: CapstanNoQuorum}
      - eval_time: 40s
        alertname: CapstanNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "n1 has no quorum and is refusing writes"
              description: "Run capstan status and check the network. A restart will not help."
  - interval: 1m
    input_series:
      - {series: 'capstan_conflicts_total{instance="n1",rule="lww"}', values: '7x5 9x30'}
      - {series: 'capstan_complete_age_seconds{instance="n1"}', values: '0x10 90 90 90'}
      - {series: 'capstan_writes_allowed{instance="n1"}', values: '1x10 0'}
      - {series: 'capstan_lab_faults_active{instance="n1"}', values: '0x5 2x5'}
    alert_rule_test:
      - {eval_time: 4m, alertname: CapstanWritesLost}
      - eval_time: 8m
        alertname: CapstanWritesLost
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, rule: lww}
            exp_annotations:
              summary: "n1: 2 LWW conflicts in 10 min"
              description: "Recover lost values with capstan conflicts and capstan restore ID."
      - {eval_time: 11m, alertname: CapstanBehind}
      - {eval_time: 5m, alertname: CapstanLabActive}
      - eval_time: 9m
        alertname: CapstanLabActive
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1: fault injection is active"
              description: "If this is unintended, run capstan lab heal."
  - interval: 1m
    input_series:
      - {series: 'up{job="capstan",instance="n1"}', values: '1x5 0x5'}
      - {series: 'capstan_commit_stall_seconds{instance="n1"}', values: '0x5 30x5'}
      - {series: 'capstan_writes_allowed{instance="n1"}', values: '1x5 0x5'}
      - {series: 'capstan_divergence_alarm{instance="n1"}', values: '0x5 1x5'}
      - {series: 'capstan_complete_age_seconds{instance="n1"}', values: '0x5 90x5'}
      - {series: 'capstan_unknown_outcomes_total{instance="n1"}', values: '4x5 7x5'}
    alert_rule_test:
      - {eval_time: 5m, alertname: CapstanDown}
      - {eval_time: 5m, alertname: CapstanCommitStalls}
      - {eval_time: 5m, alertname: CapstanDiskFull}
      - {eval_time: 5m, alertname: CapstanCopiesDiffer}
      - {eval_time: 5m, alertname: CapstanBehind}
      - {eval_time: 5m, alertname: CapstanUnknownOutcomes}
      - eval_time: 8m
        alertname: CapstanDown
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1, job: capstan}
            exp_annotations: {summary: "n1 is down"}
      - eval_time: 8m
        alertname: CapstanCommitStalls
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "n1: nothing has been committed for 30s"
              description: "Check for a slow disk or dropped large packets (path MTU)."
      - eval_time: 8m
        alertname: CapstanDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations: {summary: "n1 is refusing writes: its disk or its quota is full"}
      - eval_time: 8m
        alertname: CapstanCopiesDiffer
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "n1: replica digest mismatch, or a deleted key reappeared"
              description: "A replica is corrupted. Preserve its disk and see docs/operations.md."
      - eval_time: 8m
        alertname: CapstanBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations: {summary: "n1 (AP) lags by up to 1m 30s"}
      - eval_time: 8m
        alertname: CapstanUnknownOutcomes
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1: 3 unknown outcomes"
              description: "Run capstan outcome ID to learn whether each write was applied."

  - interval: 5s
    input_series:
      - {series: 'capstan_store_corrupted{instance="n1",store="2"}', values: 1x30}
      - {series: 'capstan_store_ready{instance="n2",store="2"}', values: 0x3 1x27}
      - {series: 'capstan_clock_alarm{instance="n1"}', values: 1x30}
    alert_rule_test:
      - eval_time: 2m
        alertname: CapstanStoreUnhealthy
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1, store: "2"}
            exp_annotations: {summary: "n1: store 2 is unavailable, corrupted or stalled"}
      - eval_time: 2m
        alertname: CapstanClockOffset
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations: {summary: "n1: a member's clock is wrong; capstan status names it"}

  - interval: 1m
    input_series:
      - {series: 'capstan_loop_iteration_seconds_count{instance="n1"}', values: 0+900x5 5401+900x5}
      - series: 'capstan_loop_iteration_seconds_bucket{instance="n1",le="0.262144"}'
        values: 0+900x11
    alert_rule_test:
      - {eval_time: 5m, alertname: CapstanLoopStalls}
      - eval_time: 7m
        alertname: CapstanLoopStalls
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1: the event loop stalled for over 262 ms"
              description: "Check for CPU starvation, swapping and slow disk reads."
  - interval: 1m
    input_series:
      - {series: 'capstan_ready{instance="n1"}', values: '1x5 0x5'}
      - {series: 'capstan_ready{instance="n2"}', values: '1x6 0 1x3'}
      - {series: 'capstan_data_loss_alarm{instance="n1"}', values: '0x5 1x5'}
    alert_rule_test:
      - {eval_time: 5m, alertname: CapstanNotReady}
      - {eval_time: 5m, alertname: CapstanDataLoss}
      - eval_time: 9m
        alertname: CapstanNotReady
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1 is not ready; do not stop another node"
              description: "capstan status gives the reason and the progress of a copy."
      - eval_time: 6m
        alertname: CapstanDataLoss
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "n1: acknowledged writes were lost with replaced or corrupted disks"
              description: "Stop replacing nodes. Keep the old disks, or restore a backup."
  - interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{instance="n1"}', values: '70x4 90x10'}
      - {series: 'etcd_server_quota_backend_bytes{instance="n1"}', values: '100x15'}
      - series: 'capstan_requests_total{instance="n1",op="put",outcome="failed",reason="overloaded"}'
        values: '0 0 5x3 10+10x10'
    alert_rule_test:
      - {eval_time: 5m, alertname: CapstanQuotaLow}
      - {eval_time: 5m, alertname: CapstanWritesRefused}
      - eval_time: 12m
        alertname: CapstanQuotaLow
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations: {summary: "n1 has used over 80% of its quota; compact or delete keys"}
      - eval_time: 12m
        alertname: CapstanWritesRefused
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, reason: overloaded}
            exp_annotations: {summary: "n1 keeps refusing writes: overloaded"}
  - interval: 1m
    input_series:
      - {series: 'up{job="orders",instance="n1"}', values: '1 1 0x20'}
      - {series: 'capstan_build_info{job="orders",instance="n1"}', values: '1 1 stale'}
      - {series: 'capstan_build_info{job="vanished",instance="n2"}', values: '1 1 stale'}
      - {series: 'capstan_build_info{job="alive",instance="n3"}', values: '1x22'}
      - {series: 'up{job="capstan-ap",instance="n4"}', values: '0x22'}
      - {series: 'up{job="postgres",instance="n1"}', values: '0x22'}
      - {series: 'capstan_problems{instance="n3",cause="majority_lost"}', values: '0 0 1x20'}
      - {series: 'capstan_problems{instance="n3",cause="peer_silent"}', values: '0 0 1x20'}
      # 30 days and 3 days, each plus 10 minutes
      - series: 'capstan_certificate_expiry_timestamp_seconds{instance="n1",flag="--cert-file"}'
        values: '2592600x22'
      - series: 'capstan_certificate_expiry_timestamp_seconds{instance="n2",flag="--cert-file"}'
        values: '259800x22'
    alert_rule_test:
      - {eval_time: 1m, alertname: CapstanClusterDown}
      - {eval_time: 1m, alertname: CapstanMajorityLost}
      - {eval_time: 6m, alertname: CapstanPeerProblem}
      - {eval_time: 9m, alertname: CapstanCertificateExpiryImminent}
      - eval_time: 20m
        alertname: CapstanDown
        exp_alerts:
          - exp_labels: {severity: critical, job: orders, instance: n1}
            exp_annotations: {summary: "n1 is down"}
          - exp_labels: {severity: critical, job: capstan-ap, instance: n4}
            exp_annotations: {summary: "n4 is down"}
      - eval_time: 3m
        alertname: CapstanClusterDown
        exp_alerts:
          - exp_labels: {severity: critical, job: orders}
            exp_annotations: {summary: "No node of orders responds"}
          - exp_labels: {severity: critical, job: vanished}
            exp_annotations: {summary: "No node of vanished responds"}
      - eval_time: 3m
        alertname: CapstanMajorityLost
        exp_alerts:
          - exp_labels: {severity: critical, instance: n3, cause: majority_lost}
            exp_annotations: {summary: "n3: the Raft log has lost its majority; run capstan status"}
      - eval_time: 8m
        alertname: CapstanPeerProblem
        exp_alerts:
          - exp_labels: {severity: warning, instance: n3, cause: peer_silent}
            exp_annotations: {summary: "n3: peer_silent; run capstan status"}
      - eval_time: 9m
        alertname: CapstanCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, instance: n2, flag: --cert-file}
            exp_annotations: {summary: "n2: --cert-file expires within 30 days; replace the file"}
      - eval_time: 11m
        alertname: CapstanCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, flag: --cert-file}
            exp_annotations: {summary: "n1: --cert-file expires within 30 days; replace the file"}
          - exp_labels: {severity: warning, instance: n2, flag: --cert-file}
            exp_annotations: {summary: "n2: --cert-file expires within 30 days; replace the file"}
      - eval_time: 11m
        alertname: CapstanCertificateExpiryImminent
        exp_alerts:
          - exp_labels: {severity: critical, instance: n2, flag: --cert-file}
            exp_annotations: {summary: "n2: --cert-file has expired or expires within 3 days"}
