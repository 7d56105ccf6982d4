# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: nothing is wrong
    interval: 1m
    input_series:
      - {series: 'up{job="kalam", instance="a"}', values: "1x300"}
      - {series: 'kalam_log_disk_full{job="kalam", instance="a"}', values: "0x300"}
      - {series: 'kalam_log_disk_free_bytes{job="kalam", instance="a"}', values: "100000000000-1000000x300"}
      - {series: 'kalam_log_sync_errors_total{job="kalam", instance="a"}', values: "0x300"}
      - {series: 'kalam_materializer_applied_index{job="kalam", instance="a", group="1"}', values: "0+5000x300"}
      - {series: 'kalam_materializer_applied_index{job="kalam", instance="b", group="1"}', values: "0+4990x300"}
      - {series: 'kalam_log_replicas_unsent_total{job="kalam", instance="a"}', values: "1x300"}
      - {series: 'kalam_log_commit_seconds_bucket{job="kalam", instance="a", le="0.1"}', values: "0+100x300"}
      - {series: 'kalam_log_commit_seconds_bucket{job="kalam", instance="a", le="+Inf"}', values: "0+100x300"}
      - {series: 'kalam_http_requests_total{job="kalam", instance="a", status="200"}', values: "0+1000x300"}
      - {series: 'kalam_http_requests_total{job="kalam", instance="a", status="503"}', values: "0+1x300"}
      - {series: 'kalam_flush_jobs_total{job="kalam", instance="a", state="completed"}', values: "0+1x300"}
      - {series: 'kalam_flush_jobs_total{job="kalam", instance="a", state="failed"}', values: "3x300"}
      - {series: 'kalam_subscribe_active{job="kalam", instance="a"}', values: "1000x300"}
      - {series: 'kalam_subscribe_behind{job="kalam", instance="a"}', values: "50x300"}
      - {series: 'kalam_materializer_idempotency_dropped_total{job="kalam", instance="a", cause="age"}', values: "0+100x300"}
      - {series: 'kalam_tls_expiry_timestamp_seconds{job="kalam", instance="a"}', values: "10000000x300"}
      - {series: 'kalam_tls_files_refused{job="kalam", instance="a"}', values: "0x300"}
    promql_expr_test:
      - {expr: 'count(ALERTS) or vector(0)', eval_time: 5h, exp_samples: [{labels: '{}', value: 0}]}

  - name: the disk
    interval: 1m
    input_series:
      - {series: 'kalam_log_disk_full{job="kalam", instance="full"}', values: "1x300"}
      - {series: 'kalam_log_disk_full{job="kalam", instance="filling"}', values: "0x300"}
      - {series: 'kalam_log_disk_free_bytes{job="kalam", instance="full"}', values: "100000000x300"}
      - {series: 'kalam_log_disk_free_bytes{job="kalam", instance="filling"}', values: "100000000000-100000000x300"}
      - {series: 'kalam_log_sync_errors_total{job="kalam", instance="broken"}', values: "0 1"}
      - {series: 'kalam_log_replicas_unsent_total{job="kalam", instance="broken"}', values: "0x10 1x290"}
      - {series: 'kalam_node_diverged{job="kalam", instance="broken"}', values: "1x300"}
    alert_rule_test:
      - alertname: KalamNodeDiverged
        eval_time: 0m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: broken}
            exp_annotations: {summary: "the data of broken differed from those of the other nodes: see kalam cluster status"}
      - alertname: KalamDiskFull
        eval_time: 0m
        exp_alerts:
          - exp_labels: {severity: critical, job: kalam, instance: full}
            exp_annotations: {summary: "full refuses writes: its disk is full"}
      - alertname: KalamDiskFillsUp
        eval_time: 4h
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: filling}
            exp_annotations: {summary: "the disk of filling will be full within a day"}
      - alertname: KalamSyncFailed
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: kalam, instance: broken}
            exp_annotations: {summary: "the disk of broken failed to sync: the node ends, and its disk needs a look"}
      - alertname: KalamDamagedFile
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, job: kalam, instance: broken}
            exp_annotations: {summary: "broken has a damaged file: replace the node"}

  - name: a node of three
    interval: 1m
    input_series:
      - {series: 'up{job="kalam", instance="down"}', values: "1 0x300"}
      - {series: 'up{job="other", instance="down"}', values: "0x300"}
      - {series: 'kalam_materializer_applied_index{job="kalam", instance="a", group="1"}', values: "0+5000x300"}
      - {series: 'kalam_materializer_applied_index{job="kalam", instance="behind", group="1"}', values: "0x300"}
      - {series: 'kalam_log_is_served{job="kalam", instance="behind", group="1"}', values: "1x300"}
      - {series: 'kalam_materializer_applied_index{job="kalam", instance="without", group="1"}', values: "0x300"}
      - {series: 'kalam_log_is_served{job="kalam", instance="without", group="1"}', values: "0x300"}
    alert_rule_test:
      - alertname: KalamDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: kalam, instance: down}
            exp_annotations: {summary: "down does not answer"}
      - alertname: KalamNodeBehind
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: behind, group: "1"}
            exp_annotations: {summary: "behind is 50000 entries behind the others"}

  - name: leaders
    interval: 1m
    input_series:
      - {series: 'kalam_log_has_leader{job="kalam", instance="isolated", group="1"}', values: "1x10"}
      - {series: 'kalam_log_has_leader{job="kalam", instance="isolated", group="2"}', values: "1 0x9"}
      - {series: 'kalam_log_has_leader{job="kalam", instance="electing", group="1"}', values: "1 1 0 1x7"}
    alert_rule_test:
      - alertname: KalamNoLeader
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: kalam, instance: isolated}
            exp_annotations: {summary: "isolated has no leader: check the other nodes and the network between them"}

  - name: requests and jobs
    interval: 1m
    input_series:
      - {series: 'kalam_log_commit_seconds_bucket{job="kalam", instance="a", le="0.5"}', values: "0x300"}
      - {series: 'kalam_log_commit_seconds_bucket{job="kalam", instance="a", le="1"}', values: "0+100x300"}
      - {series: 'kalam_log_commit_seconds_bucket{job="kalam", instance="a", le="+Inf"}', values: "0+100x300"}
      - {series: 'kalam_http_requests_total{job="kalam", instance="a", status="200"}', values: "0+80x300"}
      - {series: 'kalam_http_requests_total{job="kalam", instance="a", status="503"}', values: "0+20x300"}
      - {series: 'kalam_flush_jobs_total{job="kalam", instance="a", state="failed"}', values: "0x10 1x290"}
      - {series: 'kalam_subscribe_active{job="kalam", instance="a"}', values: "100x300"}
      - {series: 'kalam_subscribe_behind{job="kalam", instance="a"}', values: "50x300"}
      - {series: 'kalam_materializer_idempotency_dropped_total{job="kalam", instance="a", cause="count"}', values: "0+100x300"}
    alert_rule_test:
      - alertname: KalamWritesSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: a}
            exp_annotations: {summary: "one write in a hundred at a takes more than 995ms"}
      - alertname: KalamRequestsFail
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: a}
            exp_annotations: {summary: "20% of the requests to a fail"}
      - alertname: KalamFlushFails
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: a, state: failed}
            exp_annotations: {summary: "a cannot write Parquet files: system.jobs says why"}
      - alertname: KalamLiveQueriesBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: a}
            exp_annotations: {summary: "50 live queries at a cannot keep up"}
      - alertname: KalamForgetsKeys
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: a, cause: count}
            exp_annotations: {summary: "a forgets idempotency keys early: raise limits.idempotency_max"}

  - name: materialized views
    interval: 1m
    input_series:
      - {series: 'kalam_view_failed{job="kalam", instance="a", view="app.stopped"}', values: "1x10"}
      - {series: 'kalam_view_failed{job="kalam", instance="b", view="app.stopped"}', values: "1x10"}
      - {series: 'kalam_view_failed{job="kalam", instance="a", view="app.recent"}', values: "0x8 1 1"}
      - {series: 'kalam_view_failed{job="kalam", instance="a", view="app.current"}', values: "0x10"}
    alert_rule_test:
      - alertname: KalamViewFailed
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, view: app.stopped}
            exp_annotations: {summary: "app.stopped has stopped or cannot be refreshed: system.materialized_views says why"}

  - name: connectors
    interval: 1m
    input_series:
      - {series: 'kalam_connector_up{job="kalam", instance="a", kind="subscription", name="shop"}', values: "0x10"}
      - {series: 'kalam_connector_up{job="kalam", instance="a", kind="webhook", name="mail"}', values: "1x8 0 0"}
    alert_rule_test:
      - alertname: KalamConnectorFails
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, kind: subscription, name: shop}
            exp_annotations: {summary: "The subscription shop fails: system.connectors says why"}

  - name: certificates
    interval: 1m
    input_series:
      - {series: 'kalam_tls_expiry_timestamp_seconds{job="kalam", instance="a"}', values: "1008000x300"}
      - {series: 'kalam_tls_files_refused{job="kalam", instance="a"}', values: "1x300"}
    alert_rule_test:
      - alertname: KalamCertificateExpires
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: a}
            exp_annotations: {summary: "a certificate of a expires in 11d 14h 0m 0s"}
      - alertname: KalamCertificateRefused
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: a}
            exp_annotations: {summary: "a cannot use its new certificate files: its log says why"}

  - name: clocks
    interval: 1m
    input_series:
      - {series: 'kalam_clock_offset_seconds{job="kalam", instance="behind"}', values: "-60x10"}
      - {series: 'kalam_clock_offset_seconds{job="kalam", instance="frozen"}', values: "0x10"}
      - {series: 'kalam_clock_log_ahead_seconds{job="kalam", instance="frozen"}', values: "3600x10"}
    alert_rule_test:
      - alertname: KalamClockWrong
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: behind}
            exp_annotations: {summary: "the clock of behind disagrees with other nodes or the log: its log says how"}
          - exp_labels: {severity: warning, job: kalam, instance: frozen}
            exp_annotations: {summary: "the clock of frozen disagrees with other nodes or the log: its log says how"}

  - name: archive
    interval: 1m
    input_series:
      - {series: 'kalam_archive_lag_seconds{job="kalam", instance="a"}', values: "0+60x10"}
      - {series: 'kalam_archive_lag_seconds{job="kalam", instance="b"}', values: "2x10"}
      - {series: 'kalam_archive_failures_total{job="kalam", instance="a"}', values: "0+1x200"}
      - {series: 'kalam_archive_failures_total{job="kalam", instance="b"}', values: "0 1x200"}
    alert_rule_test:
      - alertname: KalamArchiveLags
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: a}
            exp_annotations: {summary: "the archive lacks recent writes of a: the leader's log says why"}
      - alertname: KalamArchiveFails
        eval_time: 190m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: a}
            exp_annotations: {summary: "uploads, base backups or expiry keep failing on a: its log says why"}

  - name: holes
    interval: 1m
    input_series:
      - {series: 'kalam_archive_holes_total{job="kalam", instance="lost"}', values: "0x90 1x10"}
      - {series: 'kalam_archive_holes_total{job="kalam", instance="started"}', values: "_x90 1x10"}
      - {series: 'kalam_archive_holes_total{job="kalam", instance="earlier"}', values: "0 1x100"}
    alert_rule_test:
      - alertname: KalamArchiveHole
        eval_time: 95m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: lost}
            exp_annotations: {summary: "lost has found objects missing from the archive: see kalam backup list"}
          - exp_labels: {severity: warning, job: kalam, instance: started}
            exp_annotations: {summary: "started has found objects missing from the archive: see kalam backup list"}

  - name: overload
    interval: 1m
    input_series:
      - {series: 'kalam_admission_delay_seconds{job="kalam", instance="flooded", resource="flush", subject="kafka.t"}', values: "3x10"}
      - {series: 'kalam_admission_delay_seconds{job="kalam", instance="loading", resource="apply", subject="group 1"}', values: "0.3x10"}
      - {series: 'kalam_admission_delay_seconds{job="kalam", instance="burst", resource="apply", subject="group 1"}', values: "0x6 9x3"}
    alert_rule_test:
      - alertname: KalamOverloaded
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: flooded, resource: flush, subject: kafka.t}
            exp_annotations: {summary: "flooded slows requests because of flush: see system.slowdowns"}

  - name: expiry
    interval: 5m
    input_series:
      - {series: 'kalam_expiry_paused{job="kalam", instance="forgotten"}', values: "1x400"}
      - {series: 'kalam_expiry_paused{job="kalam", instance="restored"}', values: "1x288 0x112"}
    alert_rule_test:
      - alertname: KalamExpiryPaused
        eval_time: 31h
        exp_alerts:
          - exp_labels: {severity: warning, job: kalam, instance: forgotten}
            exp_annotations: {summary: "forgotten deletes no old data: run kalam cluster resume-expiry"}
