# Topics to which no member subscribes, and readers of a backfill.
rule_files: [../ottla.rules.yml]
evaluation_interval: 1m
tests:
  - name: a listener dies, and subscribes for a moment every four minutes
    interval: 1m
    input_series:
      - {series: 'ottla_group_lag_offsets{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 1+10x20}
      - {series: 'ottla_group_unsubscribed{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 1 1 1 stale 1 1 1 stale 1 1 1 stale 1 1 1 stale 1 1 1 stale}
    promql_expr_test:
      - {eval_time: 14m, expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 15m, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupUnsubscribed"}', value: 1}]}
      - {eval_time: 19m, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupUnsubscribed"}', value: 1}]}
  - name: a listener of a busy topic is away for eight minutes during a rollout
    interval: 1m
    input_series:
      - {series: 'ottla_group_lag_offsets{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 50x40}
      - {series: 'ottla_group_unsubscribed{job="ottla", instance="o1", group="billing", topic="clicks"}', values: _x5 1x7 stale}
    promql_expr_test:
      - {eval_time: 40m, expr: 'count_over_time(ALERTS{alertstate="firing"}[40m])', exp_samples: []}
  - name: a backfill is read through a takeover, in which the pace is unknown for two minutes
    interval: 1m
    input_series:
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x40}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 86400x40}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 604800x40}
      - {series: 'ottla_group_keeps_up{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 1x20 0 0 1x17}
    promql_expr_test:
      - {eval_time: 40m, expr: 'count_over_time(ALERTS{alertstate="firing"}[40m])', exp_samples: []}
