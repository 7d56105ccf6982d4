# What an operator wants to be told of. docs/reference/metrics.md says what to do. alerts_test.yaml has a case for each.
groups:
  - name: kalam
    rules:
      - alert: KalamDown
        expr: up{job="kalam"} == 0 or kalam_node_starting == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
      - alert: KalamNoLeader
        expr: min by (job, instance) (kalam_log_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader: check the other nodes and the network between them"
      - alert: KalamOverloaded
        expr: kalam_admission_delay_seconds > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} slows requests because of {{ $labels.resource }}: see system.slowdowns"
      - alert: KalamDiskFull
        expr: kalam_log_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes: its disk is full"
      - alert: KalamDiskFillsUp
        expr: predict_linear(kalam_log_disk_free_bytes[3h], 24 * 3600) < 1e9 and kalam_log_disk_full == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} will be full within a day"
      - alert: KalamSyncFailed
        expr: kalam_log_sync_errors_total > 0
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} failed to sync: the node ends, and its disk needs a look"
      - alert: KalamNodeBehind
        expr: >-
          max by (job, group) (kalam_materializer_applied_index) - on (job, group) group_right () kalam_materializer_applied_index > 10000
          unless on (job, instance, group) kalam_log_is_served == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries behind the others"
      - alert: KalamDamagedFile
        expr: increase(kalam_log_replicas_unsent_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a damaged file: replace the node"
      - alert: KalamNodeDiverged
        expr: kalam_node_diverged == 1 or increase(kalam_log_partitions_diverged_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "the data of {{ $labels.instance }} differed from those of the other nodes: see kalam cluster status"
      - alert: KalamWritesSlow
        expr: histogram_quantile(0.99, sum by (le, job, instance) (rate(kalam_log_commit_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "one write in a hundred at {{ $labels.instance }} takes more than {{ $value | humanizeDuration }}"
      - alert: KalamRequestsFail
        expr: >-
          sum by (job, instance) (rate(kalam_http_requests_total{status=~"5.."}[5m]))
          / sum by (job, instance) (rate(kalam_http_requests_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail"
      - alert: KalamFlushFails
        expr: increase(kalam_flush_jobs_total{state="failed"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write Parquet files: system.jobs says why"
      - alert: KalamLiveQueriesBehind
        expr: kalam_subscribe_behind > 10 and kalam_subscribe_behind > 0.1 * kalam_subscribe_active
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} live queries at {{ $labels.instance }} cannot keep up"
      - alert: KalamViewFailed
        expr: max by (job, view) (kalam_view_failed) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.view }} has stopped or cannot be refreshed: system.materialized_views says why"
      - alert: KalamConnectorFails
        expr: min by (job, kind, name) (kalam_connector_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} fails: system.connectors says why"
      - alert: KalamForgetsKeys
        expr: increase(kalam_materializer_idempotency_dropped_total{cause="count"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} forgets idempotency keys early: raise limits.idempotency_max"
      - alert: KalamCertificateExpires
        expr: kalam_tls_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "a certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
      - alert: KalamCertificateRefused
        expr: kalam_tls_files_refused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its new certificate files: its log says why"
      - alert: KalamClockWrong
        expr: kalam_clock_offset_seconds != 0 or kalam_clock_log_ahead_seconds > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the clock of {{ $labels.instance }} disagrees with other nodes or the log: its log says how"
      - alert: KalamArchiveLags
        expr: kalam_archive_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the archive lacks recent writes of {{ $labels.instance }}: the leader's log says why"
      - alert: KalamArchiveFails
        expr: increase(kalam_archive_failures_total[75m]) > 0
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: "uploads, base backups or expiry keep failing on {{ $labels.instance }}: its log says why"
      - alert: KalamArchiveHole
        expr: increase(kalam_archive_holes_total[1h]) > 0 or (kalam_archive_holes_total > 0 unless kalam_archive_holes_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found objects missing from the archive: see kalam backup list"
      - alert: KalamExpiryPaused
        expr: kalam_expiry_paused == 1
        for: 30h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} deletes no old data: run kalam cluster resume-expiry"
