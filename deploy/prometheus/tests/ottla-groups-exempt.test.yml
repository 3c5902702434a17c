# Topics that a group has dropped, and readers of a backfill.
rule_files: [../ottla.rules.yml]
evaluation_interval: 1m
tests:
  - name: the members of a group with a dropped topic restart for two minutes, and later stop
    interval: 1m
    input_series:
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x55}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 0+10x55}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 0x55}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 604800x55}
      - {series: 'ottla_group_unsubscribed{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 1x20 stale _ 1x17 stale}
    promql_expr_test:
      - {eval_time: 44m, expr: 'count_over_time(ALERTS{alertstate="firing"}[44m])', exp_samples: []}
      - {eval_time: 46m, expr: 'count(ALERTS{alertname="OttlaGroupLostRecords", alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
      - {eval_time: 52m, expr: 'count(ALERTS{alertname="OttlaGroupNearRetention", alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - name: a backfill is read through a takeover, in which the pace is unknown for two minutes
    interval: 1m
    input_series:
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x40}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 86400x40}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 604800x40}
      - {series: 'ottla_group_keeps_up{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 1x20 0 0 1x17}
    promql_expr_test:
      - {eval_time: 40m, expr: 'count_over_time(ALERTS{alertstate="firing"}[40m])', exp_samples: []}
