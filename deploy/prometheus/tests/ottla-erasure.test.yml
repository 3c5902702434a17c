rule_files: [../ottla.rules.yml]
evaluation_interval: 10m
tests:
  - name: the time stands still, also through a takeover, and then catches up
    interval: 10m
    input_series:
      - {series: 'ottla_erasure_before_timestamp_seconds{job="ottla", instance="o1"}', values: 600x11 0 600x5 10800x3}
      - {series: 'ottla_erasure_limit_seconds{job="ottla", instance="o1"}', values: 3600x30}
    alert_rule_test:
      - {eval_time: 100m, alertname: OttlaErasureOverdue, exp_alerts: []}
      - eval_time: 130m
        alertname: OttlaErasureOverdue
        exp_alerts:
          - exp_labels: {job: ottla, severity: warning}
            exp_annotations:
              summary: "records that were deleted 2h 0m 0s ago may still be stored"
              description: "To see the reason, open Cluster in the console, or run: ottla cluster status --store STORE"
              runbook: docs/runbooks/erasure-overdue.md
      - {eval_time: 200m, alertname: OttlaErasureOverdue, exp_alerts: []}
  - name: an unknown time is not overdue, but has its own alert after a day
    interval: 5m
    input_series:
      - {series: 'ottla_erasure_before_timestamp_seconds{job="ottla", instance="o1"}', values: 0x300}
      - {series: 'ottla_erasure_limit_seconds{job="ottla", instance="o1"}', values: 3600x300}
    alert_rule_test:
      - {eval_time: 23h, alertname: OttlaErasureOverdue, exp_alerts: []}
      - {eval_time: 23h, alertname: OttlaErasureUnknown, exp_alerts: []}
      - eval_time: 1450m
        alertname: OttlaErasureUnknown
        exp_alerts:
          - exp_labels: {job: ottla, severity: warning}
            exp_annotations:
              summary: "for a day, it has been unknown which deleted records are gone"
              description: "To see the reason, open Cluster in the console, or run: ottla cluster status --store STORE"
              runbook: docs/runbooks/erasure-overdue.md
