# Time starts on Friday at 00:00, and a sample covers 5 minutes: sample 216 is Friday at 18:00, and 960 is Monday at
# 08:00. The label job names the situation. Settings have their defaults.
rule_files: [../../kafka.rules.yml]
evaluation_interval: 1h
# The later groups read series that the first records, and those of the previous evaluation are too old.
group_eval_order: [kafka-producer-churn, kafka-producer-state, kafka-heap]
tests:
  - name: a release on Friday evening leaks, and Kafka keeps each producer for a day
    interval: 5m
    input_series:
      # 150 new producers a second, on a heap of 6 GiB.
      - {series: 'kafka_network_requestmetrics_requests_total{job="storm", request="InitProducerId"}', values: 500x215 500+45000x744}
      - {series: 'kafka_network_requestmetrics_requests_total{job="storm", request="Produce"}', values: 0+90000x960}
      - {series: 'kafka_server_replicamanager_produceridcount{job="storm"}', values: 500x215 500+45000x287 12960500x456}
      - {series: 'jvm_memory_max_bytes{job="storm", area="heap"}', values: 6442450944x960}
      - {series: 'jvm_memory_pool_collection_used_bytes{job="storm", pool="G1 Old Gen"}', values: 1.3e9x215 1.3e9+11.88e6x287 4.72e9x456}
    promql_expr_test:
      - {eval_time: 17h, expr: 'count_over_time(ALERTS{alertstate="firing"}[17h])', exp_samples: []}
      - eval_time: 20h # Friday at 20:00
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="storm", alertname="KafkaProducersRecreated"}', value: 1}
          - {labels: '{job="storm", alertname="KafkaProducerStorm"}', value: 1}
      - eval_time: 28h # Saturday at 04:00
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="storm", alertname="KafkaProducersRecreated"}', value: 1}
          - {labels: '{job="storm", alertname="KafkaProducerStorm"}', value: 1}
          - {labels: '{job="storm", alertname="KafkaProducerStateLarge"}', value: 1}
          - {labels: '{job="storm", alertname="KafkaHeapFullThisWeek"}', value: 1}
      - eval_time: 36h # Saturday at noon
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="storm", alertname="KafkaProducersRecreated"}', value: 1}
          - {labels: '{job="storm", alertname="KafkaProducerStorm"}', value: 1}
          - {labels: '{job="storm", alertname="KafkaProducerStateLarge"}', value: 1}
          - {labels: '{job="storm", alertname="KafkaProducerStateHuge"}', value: 1}
          - {labels: '{job="storm", alertname="KafkaHeapFullThisWeek"}', value: 1}
          - {labels: '{job="storm", alertname="KafkaHeapFullToday"}', value: 1}
      - eval_time: 80h # Monday at 08:00, when expiry has ended the growth
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="storm", alertname="KafkaProducersRecreated"}', value: 1}
          - {labels: '{job="storm", alertname="KafkaProducerStorm"}', value: 1}
          - {labels: '{job="storm", alertname="KafkaProducerStateLarge"}', value: 1}
          - {labels: '{job="storm", alertname="KafkaProducerStateHuge"}', value: 1}
  - name: a leak crashes a broker at the same time each day
    interval: 5m
    input_series:
      # Its heap is always as full as it was yesterday.
      - {series: 'jvm_memory_max_bytes{job="daily", area="heap"}', values: 6442450944x960}
      - {series: 'jvm_memory_pool_collection_used_bytes{job="daily", pool="G1 Old Gen"}', values: 1e9+1.65e7x287 1e9+1.65e7x287 1e9+1.65e7x287}
    promql_expr_test:
      - eval_time: 71h # an hour before the third crash
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="daily", alertname="KafkaHeapFullThisWeek"}', value: 1}
          - {labels: '{job="daily", alertname="KafkaHeapFullToday"}', value: 1}
  - name: healthy brokers have busy days, restarts and large jobs
    interval: 5m
    input_series:
      # From Saturday on, the heap rises with the load for 12 hours a day.
      - {series: 'jvm_memory_max_bytes{job="days", area="heap"}', values: 6442450944x960}
      - {series: 'jvm_memory_pool_collection_used_bytes{job="days", pool="G1 Old Gen"}', values: 2e9x383 2e9+2e6x143 2.288e9-2e6x143 2e9+2e6x143 2.288e9-2e6x144}
      # A broker restarts on Saturday at 10:00, and takes two hours to use half of its heap again.
      - {series: 'jvm_memory_max_bytes{job="restart", area="heap"}', values: 6442450944x960}
      - {series: 'jvm_memory_pool_collection_used_bytes{job="restart", pool="G1 Old Gen"}', values: 3.5e9x407 stale 3.8e8+1.3e8x23 3.5e9x527}
      # On a quiet cluster, a job starts 2,000 producers together each night.
      - {series: 'kafka_network_requestmetrics_requests_total{job="job", request="InitProducerId"}', values: 0x287 2000x287 4000x287 6000x96}
      - {series: 'kafka_network_requestmetrics_requests_total{job="job", request="Produce"}', values: 0+600x960}
      - {series: 'kafka_server_replicamanager_produceridcount{job="job"}', values: 200x287 200000x672}
      - {series: 'jvm_memory_max_bytes{job="job", area="heap"}', values: 6442450944x960}
    promql_expr_test:
      - {eval_time: 80h, expr: 'count_over_time(ALERTS{alertstate="firing"}[80h])', exp_samples: []}
  - name: a large cluster doubles its producers in a week
    interval: 5m
    input_series:
      # Its applications grow too.
      - {series: 'kafka_server_replicamanager_produceridcount{job="grows"}', values: 150000+75x2304}
    promql_expr_test:
      - {eval_time: 8d, expr: 'count_over_time(ALERTS{alertstate="firing"}[8d])', exp_samples: []}
  - name: a leak takes 4% of the heap a day, so that each day looks like the one before
    interval: 5m
    input_series:
      - {series: 'jvm_memory_max_bytes{job="slow", area="heap"}', values: 7.2e9x1440}
      - {series: 'jvm_memory_pool_collection_used_bytes{job="slow", pool="G1 Old Gen"}', values: 4.32e9+1e6x1440}
    promql_expr_test:
      - {eval_time: 3d, expr: 'count(ALERTS{alertstate="firing"})', exp_samples: []}
      # The heap is 77% full, and reaches 90% in three days.
      - {eval_time: 4d6h, expr: 'count(ALERTS{alertname="KafkaHeapFullThisWeek", alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
