# Alert rules for Prometheus. What each means and what to do: docs/operate/metrics.md
groups:
  - name: shoal
    rules:
      - alert: ShoalPeerDown
        expr: up{job="shoal"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The peer at {{ $labels.instance }} does not answer."

      - alert: ShoalMemberDead
        expr: max(shoal_members{state="dead"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} members of the mesh are dead."

      - alert: ShoalReplicasMissing
        expr: sum(shoal_missing_replicas) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} replicas have been missing for an hour."

      - alert: ShoalDiskNotWritable
        expr: shoal_disk_writable == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} takes no new data."

      - alert: ShoalDiskFillsUp
        expr: predict_linear(shoal_disk_free_bytes[6h], 24 * 3600) < 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day."

      - alert: ShoalReplicasDamaged
        expr: increase(shoal_bad_replicas_total[1d]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} gave damaged data within a day."

      - alert: ShoalScrubOverdue
        expr: time() - shoal_last_scrub_timestamp_seconds > 30 * 24 * 3600
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} has not verified its replicas for a month."

      - alert: ShoalLoopPanicked
        expr: increase(shoal_loop_panics_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The background loop {{ $labels.loop }} of {{ $labels.instance }} panicked within the last hour."

      # The second condition ends the alert when another peer has taken over the loop's work.
      - alert: ShoalLoopFails
        expr: shoal_loop_consecutive_failures >= 3 and time() - shoal_loop_last_error_timestamp_seconds < 2 * 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The background loop {{ $labels.loop }} of {{ $labels.instance }} has been failing for an hour."

      - alert: ShoalLayoutStuck
        expr: max(shoal_layout_joint) == 1
        for: 2h
        labels: { severity: warning }
        annotations:
          summary: "Data has been moving to a new layout for two hours."

      - alert: ShoalRequestsFail
        expr: >
          sum by (instance) (rate(shoal_http_errors_total{status="5xx"}[5m]))
          / sum by (instance) (rate(shoal_http_request_seconds_count[5m])) > 0.05
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail."

      - alert: ShoalTasksWait
        expr: shoal_tasks_waiting > 10 * shoal_task_slots
        for: 30m
        labels: { severity: info }
        annotations:
          summary: "{{ $value }} tasks wait for a slot of {{ $labels.instance }}."

      - alert: ShoalStreamFails
        expr: max by (name) (shoal_stream_failing) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.name }} stands still: shoal stat says why."

      - alert: ShoalStreamLags
        expr: max by (name) (shoal_stream_lag_seconds) > 600
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.name }} is {{ $value | humanizeDuration }} behind."

      - alert: ShoalSlotKeepsLog
        expr: max by (name) (shoal_stream_retained_bytes) > 4 * 2^30
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The slot of {{ $labels.name }} keeps {{ $value | humanize1024 }}B of its database's log."

      - alert: ShoalRecordsSetAside
        expr: max by (name) (increase(shoal_stream_set_aside_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Bad records were set aside in {{ $labels.name }}.errors."

      - alert: ShoalRowsLate
        expr: max by (name) (increase(shoal_stream_late_rows_total[15m])) > 0
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.name }} has left out rows that came after their window had closed."

      - alert: ShoalVersionsDiffer
        expr: count(count by (version) (shoal_build_info)) > 1
        for: 1d
        labels: { severity: info }
        annotations:
          summary: "The mesh has run {{ $value }} versions for a day."
