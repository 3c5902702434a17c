# Like ottla-groups-exempt.test.yml, over days, and for other exemptions too.
rule_files: [../ottla.rules.yml]
evaluation_interval: 30m
tests:
  - name: a listener dies beside a working one, on a topic that keeps two days, and its offsets expire after a week
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing"}', values: 1x340}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x340}
      - {series: 'ottla_group_unsubscribed{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 1x336 stale}
      - {series: 'ottla_group_lag_offsets{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 10+10x96 970x239 stale}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 0x336 stale}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 0x96 10+10x239 stale}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 172800-1800x96 0x239 stale}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 172800x336 stale}
      - {series: 'ottla_group_expiry_left_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 604800-1800x336 stale}
      - {series: 'ottla_group_expiry_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 604800x336 stale}
      - {series: 'ottla_group_offsets_expired_unread_total{job="ottla", instance="o1"}', values: 0x336 1x3}
    promql_expr_test:
      - {eval_time: 30m, expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="OttlaGroupUnsubscribed"}', value: 1}]}
      - {eval_time: 37h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupUnsubscribed"}', value: 1}, {labels: '{alertname="OttlaGroupNearRetention"}', value: 1}]}
      - {eval_time: 49h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupUnsubscribed"}', value: 1}, {labels: '{alertname="OttlaGroupNearRetention"}', value: 1}, {labels: '{alertname="OttlaGroupLostRecords"}', value: 1}]}
      - {eval_time: 4d, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupUnsubscribed"}', value: 1}, {labels: '{alertname="OttlaGroupNearRetention"}', value: 1}, {labels: '{alertname="OttlaGroupLostRecords"}', value: 1}, {labels: '{alertname="OttlaGroupOffsetsExpireSoon"}', value: 1}]}
      - {eval_time: 7d30m, expr: 'count(ALERTS{alertname="OttlaGroupOffsetsExpired", alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - name: a retired topic was read to its end, and gets no more records
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing"}', values: 1x96}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x96}
      - {series: 'ottla_group_unsubscribed{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 1x96}
      - {series: 'ottla_group_lag_offsets{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 0x96}
    promql_expr_test:
      - {eval_time: 2d, expr: 'count_over_time(ALERTS{alertstate="firing"}[2d])', exp_samples: []}
  - name: the offsets of a retired topic are deleted after the warning
    interval: 30m
    input_series:
      - {series: 'ottla_group_unsubscribed{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 1x3 stale}
      - {series: 'ottla_group_lag_offsets{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 5x3 stale}
    promql_expr_test:
      - {eval_time: 1h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupUnsubscribed"}', value: 1}]}
      - {eval_time: 2h30m, expr: *firing, exp_samples: []}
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
  # Each of the remaining cases is the incident that looks most like an exemption.
  - name: a monthly job has missed its run, so it looks abandoned, on a topic that keeps 40 days
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing"}', values: 0x96}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 1x96}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 950400-1800x96}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 3456000x96}
    promql_expr_test:
      - {eval_time: 1d, expr: *firing, exp_samples: []}
      - {eval_time: 25h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupNearRetention"}', value: 1}]}
  - name: a nightly job fails at each start, so it looks like one that commits at its end
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing"}', values: 0x46 1 0x46 1 0x46 1 0x46 1 0x46 1 0x46 1}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x287}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 0+1800x287}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 604800-1800x287}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 604800x287}
    promql_expr_test:
      - {eval_time: 5d, expr: *firing, exp_samples: []}
      - {eval_time: 5d7h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupNearRetention"}', value: 1}]}
  - name: a service dies on its first day, so it looks like a job, as does a dead consumer that joins no group
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing"}', values: 1x7 0x192}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: 0x7 0+1800x192}
      - {series: 'ottla_group_expiry_left_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: _x8 604800-1800x192}
      - {series: 'ottla_group_expiry_seconds{job="ottla", instance="o1", group="billing", topic="clicks"}', values: _x8 604800x192}
    promql_expr_test:
      - {eval_time: 3d, expr: *firing, exp_samples: []}
      - {eval_time: 3d17h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupOffsetsExpireSoon"}', value: 1}]}
  - name: a service without a group id hangs, and has a name like that of a tool
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="anonymous.4f2a"}', values: 1x48}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="anonymous.4f2a"}', values: 0x48}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="anonymous.4f2a", topic="clicks"}', values: 0+1800x48}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="anonymous.4f2a", topic="clicks"}', values: 0x46 5 9}
    promql_expr_test:
      - {eval_time: 1h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupStalled"}', value: 1}]}
      - {eval_time: 1d, expr: *firing, exp_samples: [{labels: '{alertname="OttlaGroupStalled"}', value: 1}, {labels: '{alertname="OttlaGroupLostRecords"}', value: 1}]}
  - name: the deliveries of all jobs fail once, which looks like a single burst of dead letters
    interval: 30m
    input_series:
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x4}
      - {series: 'ottla_group_dead_letters_total{job="ottla", instance="o1", group="billing"}', values: 0 0 900x2}
      - {series: 'ottla_share_records_exhausted_total{job="ottla", instance="o1"}', values: 0 0 900x2}
    promql_expr_test:
      - {eval_time: 1h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaShareRecordsExhausted"}', value: 1}]}
  - name: the renewal of a certificate of one day fails
    interval: 30m
    input_series:
      - {series: 'ottla_certificate_remaining_seconds{job="ottla", listener="a"}', values: 86400-1800x47}
      - {series: 'ottla_certificate_lifetime_seconds{job="ottla", listener="a"}', values: 86400x47}
    promql_expr_test:
      - {eval_time: 18h, expr: *firing, exp_samples: []}
      - {eval_time: 19h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaCertificateEndsSoon"}', value: 1}]}
  - name: erasure never completes a round, on a bucket that keeps deleted objects for a day
    interval: 30m
    input_series:
      - {series: 'ottla_erasure_before_timestamp_seconds{job="ottla"}', values: 0x100}
      - {series: 'ottla_store_erasure_wait_seconds{job="ottla"}', values: 86400-1800x48 0x51}
    promql_expr_test:
      - {eval_time: 47h, expr: *firing, exp_samples: []}
      - {eval_time: 49h, expr: *firing, exp_samples: [{labels: '{alertname="OttlaErasureUnknown"}', value: 1}]}
