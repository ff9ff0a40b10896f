# Alert rules. Prometheus scrapes each server at /metrics, in a job that is called cairn: see docs/HEALTH.md.

groups:
  - name: cairn
    rules:
      - alert: CairnDown
        expr: up{job="cairn"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Check `/healthz` and the log. A server that waits for its peers, or has accounts and no quorum, serves no metrics.

      # The next three cover every condition of docs/HEALTH.md. Each server reports the conditions of the whole cluster, too,
      # so they are grouped by the node that they are about.
      - alert: CairnFailing
        expr: max by (job, part, code, node) (cairn_health_condition{state="failing", code!="maintenance"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Requests fail: {{ $labels.code }} ({{ $labels.part }}{{ with $labels.node }}, {{ . }}{{ end }})"
          description: "`cairn status` names the cause, and the command that helps."

      - alert: CairnDegraded
        expr: max by (job, part, code, node) (cairn_health_condition{state="degraded", code!="maintenance"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Degraded: {{ $labels.code }} ({{ $labels.part }}{{ with $labels.node }}, {{ . }}{{ end }})"
          description: "`cairn status` names the cause, and the command that helps."

      - alert: CairnUnknown
        expr: max by (job, part, code, node) (cairn_health_condition{state="unknown"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Not known to be well: {{ $labels.code }} ({{ $labels.part }}{{ with $labels.node }}, {{ . }}{{ end }})"
          description: "`cairn status` names the cause, and the command that helps."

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
          description: Its main thread delays requests by half a second. Spread its clients over more servers, or, without --store, add --workers.
