# Alerts about events, whose counters start again with the broker and have gaps when a scrape fails.
rule_files: [../ottla.rules.yml]
evaluation_interval: 5m
tests:
  - name: a failed scrape does not repeat an old alert an hour later
    interval: 5m
    input_series:
      - {series: 'ottla_log_deleted_bytes_total{topic="events", reason="old_when_written"}', values: 700x17 stale 700x17}
      - {series: ottla_database_possible_losses_total, values: 1x17 stale 1x17}
      - {series: ottla_share_records_exhausted_total, values: 1x17 stale 1x17}
      - {series: process_start_time_seconds, values: 0x17 stale 0x17}
    promql_expr_test:
      - {eval_time: 3h, expr: 'count_over_time(ALERTS{alertstate="firing"}[110m])', exp_samples: []}
  - name: after a restart, the counters reach their former values before the first scrape
    interval: 5m
    input_series:
      - {series: ottla_database_possible_losses_total, values: 1x17 stale 1x17}
      - {series: ottla_share_records_exhausted_total, values: 1x17 stale 1x17}
      - {series: process_start_time_seconds, values: 0x17 stale 5500x17}
    promql_expr_test:
      - eval_time: 100m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="OttlaDatabaseFailedOver"}', value: 1}
          - {labels: '{alertname="OttlaShareRecordsExhausted"}', value: 1}
      - {eval_time: 160m, expr: 'ALERTS{alertstate="firing"}', exp_samples: []}
