# promtool test rules monitoring/alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a dead member is told after five minutes, once
    interval: 1m
    input_series:
      - series: shoal_members{state="dead", instance="a"}
        values: 1x10
      - series: shoal_members{state="dead", instance="b"}
        values: 1x10
    alert_rule_test:
      - { eval_time: 4m, alertname: ShoalMemberDead, exp_alerts: [] }
      - eval_time: 6m
        alertname: ShoalMemberDead
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "1 members of the mesh are dead." }

  - name: a disk that fills up is told before it is full
    interval: 10m
    input_series:
      - series: shoal_disk_free_bytes{instance="a"}
        values: 1000000-10000x60
      - series: shoal_disk_free_bytes{instance="b"}
        values: 1000000x60
    alert_rule_test:
      - eval_time: 8h
        alertname: ShoalDiskFillsUp
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: "The disk of a will be full within a day." }

  - name: requests that were refused are no failures
    interval: 1m
    input_series:
      - series: shoal_http_request_seconds_count{instance="a", operation="read"}
        values: 0+100x30
      - series: shoal_http_errors_total{instance="a", operation="read", status="4xx"}
        values: 0+100x30
      - series: shoal_http_errors_total{instance="a", operation="read", status="5xx"}
        values: 0x30
      - series: shoal_http_request_seconds_count{instance="b", operation="read"}
        values: 0+100x30
      - series: shoal_http_errors_total{instance="b", operation="read", status="5xx"}
        values: 0+10x30
    alert_rule_test:
      - eval_time: 20m
        alertname: ShoalRequestsFail
        exp_alerts:
          - exp_labels: { severity: critical, instance: b }
            exp_annotations: { summary: "10% of the requests to b fail." }

  - name: a loop that panics or keeps failing alerts
    interval: 1m
    input_series:
      - series: shoal_loop_panics_total{instance="a", loop="collect"}
        values: 0x5 1x90
      - series: shoal_loop_consecutive_failures{instance="a", loop="collect"}
        values: 0+1x90
      - series: shoal_loop_last_error_timestamp_seconds{instance="a", loop="collect"}
        values: 0+60x90
    alert_rule_test:
      - eval_time: 10m
        alertname: ShoalLoopPanicked
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, loop: collect }
            exp_annotations: { summary: "The background loop collect of a panicked within the last hour." }
      - eval_time: 30m
        alertname: ShoalLoopFails
      - eval_time: 80m
        alertname: ShoalLoopFails
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, loop: collect }
            exp_annotations: { summary: "The background loop collect of a has been failing for an hour." }

  - name: a stream alerts once, although every peer reports it
    interval: 1m
    input_series:
      - series: shoal_stream_failing{instance="a", name="live/s"}
        values: 1x40
      - series: shoal_stream_failing{instance="b", name="live/s"}
        values: 1x40
      - series: shoal_stream_set_aside_total{instance="a", name="live/s"}
        values: 0x5 3x35
    alert_rule_test:
      - eval_time: 10m
        alertname: ShoalStreamFails
        exp_alerts:
          - exp_labels: { severity: critical, name: live/s }
            exp_annotations: { summary: "live/s stands still: shoal stat says why." }
      - eval_time: 10m
        alertname: ShoalRecordsSetAside
        exp_alerts:
          - exp_labels: { severity: warning, name: live/s }
            exp_annotations: { summary: "Bad records were set aside in live/s.errors." }
      - eval_time: 30m
        alertname: ShoalRecordsSetAside
