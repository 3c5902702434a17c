# Groups whose members are gone. A sample is half an hour, so a day has 48, and a week 336. An alert with a delay of five
# minutes therefore fires half an hour after its condition is met.
rule_files: [../ottla.rules.yml]
evaluation_interval: 30m
tests:
  # The test starts on Friday at 06:00, and the service dies at 18:00. Records keep arriving. The segment with its first
  # unread record is closed on Saturday at 00:00, so retention would come six hours after the expiry.
  - name: a service dies on a Friday, with all defaults
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="classic"}', values: 3x23 0x336 stale}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x359 1 stale}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x23 0+1800x336 stale}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x360 stale}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 604800x35 604800-1800x324 stale}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 604800x360 stale}
      - {series: 'ottla_group_expiry_left_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: _x24 604800-1800x336 stale}
      - {series: 'ottla_group_expiry_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: _x24 604800x336 stale}
      - {series: 'ottla_group_offsets_expired_unread_total{job="ottla", instance="o1"}', values: 0x360 6x48}
    promql_expr_test:
      - {eval_time: 12h30m, expr: &firing 'count by (alertname, group) (ALERTS{alertstate="firing"})', exp_samples: []}
      # Friday evening
      - {eval_time: 13h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupDown", group="billing"}', value: 1}]}
      - {eval_time: 4d30m, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupDown", group="billing"}', value: 1}]}
      # Tuesday morning
      - {eval_time: 4d1h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupDown", group="billing"}', value: 1}, {labels: '{alertname="OttlaGroupOffsetsExpireSoon", group="billing"}', value: 1}]}
      - {eval_time: 6d30m, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupDown", group="billing"}', value: 1}, {labels: '{alertname="OttlaGroupOffsetsExpireSoon", group="billing"}', value: 1}]}
      # Thursday morning
      - {eval_time: 6d1h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupDown", group="billing"}', value: 1}, {labels: '{alertname="OttlaGroupOffsetsExpireSoon", group="billing"}', value: 1}, {labels: '{alertname="OttlaGroupNearRetention", group="billing"}', value: 1}]}
      # Friday, 18:00: the group is abandoned, and the next check removes its offsets.
      - {eval_time: 7d12h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupDown", group="billing"}', value: 1}, {labels: '{alertname="OttlaGroupOffsetsExpireSoon", group="billing"}', value: 1}, {labels: '{alertname="OttlaGroupNearRetention", group="billing"}', value: 1}]}
      - {eval_time: 7d12h30m, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupOffsetsExpired", group="billing"}', value: 1}]}
      - {eval_time: 8d, expr: *firing, exp_samples: []}
  - name: a dead service crashes at a restart, is not scraped for three hours, and then works as a job
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="classic"}', values: 3x23 0x23 1 0x4 stale _x5 0x3 1x1 0x5}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x23 0+1800x29 stale _x5 64800+1800x3 0x1 0+1800x5}
    promql_expr_test:
      - {eval_time: 26h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupDown", group="billing"}', value: 1}]}
      - {eval_time: 31h30m, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupDown", group="billing"}', value: 1}]}
      - {eval_time: 32h, expr: *firing, exp_samples: []}
      - {eval_time: 35h30m, expr: *firing, exp_samples: []}
  - name: a service dies while its topic is idle, and a record arrives 14 hours later
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="classic"}', values: 3x23 0x31}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x51 0+1800x3}
    promql_expr_test:
      - {eval_time: 26h, expr: *firing, exp_samples: []}
      - {eval_time: 27h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupDown", group="billing"}', value: 1}]}
  - name: a new job runs for five hours each night, and pauses for a weekend
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="classic"}', values: 1x9 0x37 1x9 0x133 1}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x192}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x9 0+1800x37 0x9 0+1800x133 0}
      - {series: 'ottla_group_expiry_left_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: _x10 604800-1800x37 stale _x9 604800-1800x133 stale}
      - {series: 'ottla_group_expiry_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: _x10 604800x37 stale _x9 604800x133 stale}
    promql_expr_test:
      - {eval_time: 4d, expr: 'count_over_time(ALERTS{alertstate="firing"}[4d])', exp_samples: []}
  # This case has only the end of the week before the expiry.
  - name: the offsets of a console consumer expire, and another group is renewed at the last moment
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="console-consumer-4711", kind="classic"}', values: 1x23 0x3 stale}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="console-consumer-4711", topic="orders"}', values: 0x23 0+1800x3 stale}
      - {series: 'ottla_group_expiry_left_seconds{job="ottla", instance="o1", group="console-consumer-4711", topic="orders"}', values: _x24 5400-1800x3 stale}
      - {series: 'ottla_group_expiry_seconds{job="ottla", instance="o1", group="console-consumer-4711", topic="orders"}', values: _x24 604800x3 stale}
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="classic"}', values: _x27 0x3}
      - {series: 'ottla_group_expiry_left_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: _x27 100 604800x2}
      - {series: 'ottla_group_expiry_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: _x27 604800x3}
      - {series: 'ottla_group_offsets_expired_unread_total{job="ottla", instance="o1"}', values: 0x27 2x2}
    promql_expr_test:
      - {eval_time: 15h, expr: 'count_over_time(ALERTS{alertstate="firing"}[15h])', exp_samples: []}
