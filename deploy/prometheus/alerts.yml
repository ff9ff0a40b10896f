# What wants a person. Each server is scraped at /metrics, in a job that is called cairn: docs/OPERATING.md, "Metrics".

groups:
  - name: cairn
    rules:
      - alert: CairnDown
        expr: up{job="cairn"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Look at its log. In a cluster the others go on, and make its copies again after a quarter of an hour.

      - alert: CairnReadOnly
        expr: cairn_read_only == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} takes no writes"
          description: "`cairn status` says why. On a full disk delete what is not needed, or make room: it then goes on by itself."

      - alert: CairnDiskAlmostFull
        # What is in a bucket takes up nothing of the disk.
        expr: >
          cairn_disk_free_bytes < 1e9
          or cairn_disk_free_bytes < 0.05 * (cairn_disk_free_bytes + cairn_store_bytes) unless cairn_bucket_missing_objects
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left on its disk"
          description: "`cairn du` says what takes the space."

      - alert: CairnDiskFails
        expr: sum by (instance) (increase(cairn_store_operation_duration_seconds_count{outcome="storage"}[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} fails
          description: After a failed write the server stores nothing more. Look at the kernel's log, and replace the disk or restart.

      - alert: CairnBlobsDamaged
        expr: cairn_store_damaged_blobs > 0 or cairn_store_unreadable_blobs > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} damaged blobs"
          description: "`cairn scrub` lists them, with what needs them. To store the same bytes again mends them."

      - alert: CairnBlobsUnchecked
        expr: time() - cairn_store_checked_timestamp_seconds > 8 * 7 * 86400 and cairn_store_checked_timestamp_seconds > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has not checked all of its blobs for eight weeks"
          description: It should take four. Its disk may be too slow for what it holds.

      - alert: CairnCallsFail
        expr: >
          sum by (instance) (rate(cairn_calls_total{code=~"internal|unknown|unavailable|data_loss|corrupt|storage|timeout"}[5m]))
          / sum by (instance) (rate(cairn_calls_total[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls to {{ $labels.instance }} fail by its own fault"
          description: "`cairn status` says what is wrong, and the log why."

      - alert: CairnBusy
        expr: nodejs_eventloop_lag_p99_seconds{job="cairn"} > 0.5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot keep up"
          description: Its first thread makes calls wait for half a second. Give it workers, or spread its clients over more servers.

      - alert: CairnWorkerDied
        expr: increase(cairn_worker_deaths_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: A worker thread of {{ $labels.instance }} has died
          description: The server has replaced it, and its clients had to reconnect. The log has the cause; please report it as a bug.
