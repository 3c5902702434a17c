# Like ottla-groups-exempt.test.yml, over days.
rule_files: [../ottla.rules.yml]
evaluation_interval: 30m
tests:
  - name: a dropped topic loses records for two days
    interval: 30m
    input_series:
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x96}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 0+10x96}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 0x96}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 604800x96}
      - {series: 'ottla_group_unsubscribed{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 1x96}
    promql_expr_test:
      - {eval_time: 2d, expr: 'count_over_time(ALERTS{alertstate="firing"}[2d])', exp_samples: []}
  - name: a group without members has no mark, and is not exempt
    interval: 30m
    input_series:
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x4}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 0+10x4}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 0x4}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 604800x4}
    promql_expr_test:
      - {eval_time: 1h, expr: 'count(ALERTS{alertname="OttlaGroupLostRecords", alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
      - {eval_time: 1h, expr: 'count(ALERTS{alertname="OttlaGroupNearRetention", alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - name: the members stop an hour after the last loss in a dropped topic
    interval: 30m
    input_series:
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x8}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 0 0 50x6}
      - {series: 'ottla_group_unsubscribed{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 1x4 stale}
    promql_expr_test:
      - {eval_time: 4h, expr: 'count_over_time(ALERTS{alertstate="firing"}[4h])', exp_samples: []}
  - name: the reader of a backfill keeps up for two days, and then hangs
    interval: 30m
    input_series:
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x100}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 86400x100}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 604800x100}
      - {series: 'ottla_group_keeps_up{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 1x96 0x3}
    promql_expr_test:
      - {eval_time: 2d, expr: 'count_over_time(ALERTS{alertstate="firing"}[2d])', exp_samples: []}
      - {eval_time: 49h, expr: 'count(ALERTS{alertname="OttlaGroupNearRetention", alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
