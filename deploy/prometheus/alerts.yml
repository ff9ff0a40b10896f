# Alert rules for a Prometheus job named cairn that scrapes each server at /metrics. See docs/operating/monitoring.md.

groups:
  - name: cairn
    rules:
      - alert: CairnDown
        expr: up{job="cairn"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          description: The server is down, or Prometheus lacks a valid token or the CA. The page Targets of Prometheus has the error.

      # The next five alerts cover every condition in docs/reference/conditions.md. A server that cannot check the token, because
      # it is starting or has lost its metadata, still exports that condition, but without the label `node`.
      - alert: CairnUnavailable
        expr: >
          max by (job, instance, part, code) (
            cairn_health_condition{state="failing", part="metadata", code!="no_metadata"}
            or cairn_health_condition{state="failing", code="starting"}
          )
          or on (job, instance) max by (job, instance, part, code) (cairn_health_condition{code="no_metadata"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is unavailable: {{ $labels.code }}"
          description: "`/healthz` and the server's log show the cause. docs/reference/conditions.md explains the code."

      # Each server also reports the conditions of the whole cluster, so these alerts are grouped by the affected node.
      - alert: CairnFailing
        expr: max by (job, part, code, node) (cairn_health_condition{state="failing", part!="metadata", code!~"maintenance|starting"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Requests are failing: {{ $labels.code }} ({{ $labels.part }}{{ with $labels.node }}, {{ . }}{{ end }})"
          description: "`cairn status` shows the cause and the remedy."

      - alert: CairnDegraded
        expr: max by (job, part, code, node) (cairn_health_condition{state="degraded", code!="maintenance"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Degraded: {{ $labels.code }} ({{ $labels.part }}{{ with $labels.node }}, {{ . }}{{ end }})"
          description: "`cairn status` shows the cause and the remedy."

      - alert: CairnUnknown
        expr: max by (job, part, code, node) (cairn_health_condition{state="unknown"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Health unknown: {{ $labels.code }} ({{ $labels.part }}{{ with $labels.node }}, {{ . }}{{ end }})"
          description: "`cairn status` shows the cause and the remedy."

      - alert: CairnInMaintenance
        expr: max by (job, node) (cairn_health_condition{code="maintenance"}) > 0
        for: 12h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has been in maintenance for 12 hours"
          description: If the work is over, run `cairn cluster maintenance NODE off`.

      # For daily backups. A deployment that never had a backup lacks the metric, and raises no alert.
      - alert: CairnBackupIsLate
        expr: time() - max by (job) (cairn_backup_completed_timestamp_seconds) > 36 * 3600
        labels: { severity: warning }
        annotations:
          summary: "The last complete backup ended {{ $value | humanizeDuration }} ago"
          description: Read the log of the backup's job, as with `journalctl -u cairn-backup`.

      - alert: CairnCallsFail
        expr: >
          sum by (instance) (rate(cairn_calls_total{code=~"internal|unknown|unavailable|data_loss|corrupt|storage|timeout"}[5m]))
          / sum by (instance) (rate(cairn_calls_total[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls to {{ $labels.instance }} fail with server errors"
          description: "`cairn status` shows the problem, and the server's log has the details."

      - alert: CairnBucketRequestsFail
        expr: >
          sum by (instance) (rate(cairn_bucket_requests_total{outcome=~"throttled|error"}[5m]))
          / sum by (instance) (rate(cairn_bucket_requests_total[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The bucket throttles or fails {{ $value | humanizePercentage }} of the requests of {{ $labels.instance }}"
          description: The server retries them, which slows its clients. Check the object store's limits and health.

      # Large requests are slow on any bucket, so this looks at the fastest tenth.
      - alert: CairnBucketIsSlow
        expr: histogram_quantile(0.1, sum by (instance, le) (rate(cairn_bucket_request_duration_seconds_bucket[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Nine of ten requests of {{ $labels.instance }} to its bucket take more than {{ $value | humanizeDuration }}"
          description: Every write waits that long. Check the object store's load, and the network to it.

      - alert: CairnDatabaseRequestsFail
        expr: >
          sum by (instance) (rate(cairn_database_requests_total{outcome="error"}[5m]))
          / sum by (instance) (rate(cairn_database_requests_total[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests of {{ $labels.instance }} to its database fail"
          description: "`cairn status` and the database's log show the cause."

      # A cache that is at its size limit and evicts is healthy, and raises none of the next three alerts.
      - alert: CairnCacheRefusesUploads
        expr: increase(cairn_cache_refused_writes_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The cache on {{ $labels.instance }} refuses uploads"
          description: It is usually too small for --keep. `cairn status` shows the cause, and when uploads will fit again.

      - alert: CairnCacheEvictsEarly
        expr: sum without (kind) (increase(cairn_cache_evicted_early_blobs_total{kind="recent"}[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The cache on {{ $labels.instance }} evicts blobs that were used within --keep"
          description: Running builds may miss these blobs, above all builds that may only read. Raise --cache or --max-size.

      - alert: CairnCacheBreaksLeases
        expr: sum without (kind) (increase(cairn_cache_evicted_early_blobs_total{kind="leased"}[10m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The cache on {{ $labels.instance }} evicts leased blobs"
          description: It is too small for --keep, so running builds may miss blobs that they rely on. Raise --cache or --max-size.

      - alert: CairnBusy
        expr: nodejs_eventloop_lag_p99_seconds{job="cairn"} > 0.5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is overloaded"
          description: The p99 event loop lag of its main thread is above 0.5 s. Spread its clients over more servers, or add --workers.
