# Time starts on Friday at 00:00, and a sample covers 5 minutes: sample 216 is Friday at 18:00, and 960 is Monday at
# 08:00. The label job names the situation. Settings have their defaults.
rule_files: [../../redpanda.rules.yml]
evaluation_interval: 1h
tests:
  - name: a release on Friday evening leaks a producer a second
    interval: 5m
    input_series:
      # Before 26.1.3, Redpanda keeps them all for a week.
      - {series: 'vectorized_kafka_handler_requests_completed_total{job="unlimited", shard="0", handler="init_producer_id"}', values: 500x215 500+300x744}
      - {series: 'vectorized_kafka_handler_requests_completed_total{job="unlimited", shard="0", handler="produce"}', values: 0+3000x960}
      - {series: 'vectorized_cluster_producer_state_manager_producer_manager_total_active_producers{job="unlimited", shard="0"}', values: 500x215 500+300x744}
      - {series: 'vectorized_cluster_producer_state_manager_evicted_producers{job="unlimited", shard="0"}', values: 0x960}
      # With max_concurrent_producer_ids at 100,000, it evicts the oldest.
      - {series: 'vectorized_kafka_handler_requests_completed_total{job="limited", shard="0", handler="init_producer_id"}', values: 500x215 500+300x744}
      - {series: 'vectorized_kafka_handler_requests_completed_total{job="limited", shard="0", handler="produce"}', values: 0+3000x960}
      - {series: 'vectorized_cluster_producer_state_manager_producer_manager_total_active_producers{job="limited", shard="0"}', values: 500x215 500+300x331 100000x412}
      - {series: 'vectorized_cluster_producer_state_manager_evicted_producers{job="limited", shard="0"}', values: 0x547 100+300x412}
    promql_expr_test:
      - {eval_time: 17h, expr: 'count_over_time(ALERTS{alertstate="firing"}[17h])', exp_samples: []}
      - eval_time: 20h # Friday at 20:00
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="unlimited", alertname="RedpandaProducersRecreated"}', value: 1}
          - {labels: '{job="limited", alertname="RedpandaProducersRecreated"}', value: 1}
      - eval_time: 80h # Monday at 08:00
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="unlimited", alertname="RedpandaProducersRecreated"}', value: 1}
          - {labels: '{job="unlimited", alertname="RedpandaProducersGrow"}', value: 1}
          - {labels: '{job="limited", alertname="RedpandaProducersRecreated"}', value: 1}
          - {labels: '{job="limited", alertname="RedpandaProducersEvicted"}', value: 1}
  - name: a healthy cluster has a rollout on Friday, when the producers of last week's rollout expire
    interval: 5m
    input_series:
      # 900 pods restart within a quarter of an hour. A node restarts on the idle Saturday.
      - {series: 'vectorized_kafka_handler_requests_completed_total{job="rollout", shard="0", handler="init_producer_id"}', values: 900x119 1200+300x2 1800x200 stale 0x635}
      - {series: 'vectorized_kafka_handler_requests_completed_total{job="rollout", shard="0", handler="produce"}', values: 0+60000x215 12900000x107 stale 0x635}
      - {series: 'vectorized_cluster_producer_state_manager_producer_manager_total_active_producers{job="rollout", shard="0"}', values: 20000x323 stale 20000x635}
      - {series: 'vectorized_cluster_producer_state_manager_evicted_producers{job="rollout", shard="0"}', values: 0x119 300+300x2 900x200 stale 0x635}
    promql_expr_test:
      - {eval_time: 80h, expr: 'count_over_time(ALERTS{alertstate="firing"}[80h])', exp_samples: []}
