# Time starts on Friday at 00:00, and a sample covers 5 minutes. The label job names the situation.
rule_files: [../../ottla.rules.yml]
evaluation_interval: 15m
tests:
  - name: the scraper loses its permission on Saturday
    interval: 5m
    input_series:
      - {series: 'ottla_metrics_names_withheld{job="revoked", instance="a"}', values: 0x287 1x288}
    alert_rule_test:
      - alertname: OttlaMetricsWithheld
        eval_time: 24h30m
        exp_alerts:
          - exp_labels: {severity: warning, job: revoked, instance: a}
            exp_annotations:
              summary: "a withholds the series of topics and groups from Prometheus, so their alerts cannot fire"
              description: "Give the scraper a login, and DESCRIBE on the cluster."
              runbook: docs/runbooks/metrics-withheld.md
  - name: healthy scrapers
    interval: 5m
    input_series:
      - {series: 'ottla_metrics_names_withheld{job="permitted"}', values: 0x576}
      # The broker has no contact with a controller for two scrapes.
      - {series: 'ottla_metrics_names_withheld{job="takeover"}', values: 0x287 1 1 0x286}
    promql_expr_test:
      - {eval_time: 48h, expr: 'count_over_time(ALERTS{alertstate="firing"}[48h])', exp_samples: []}
