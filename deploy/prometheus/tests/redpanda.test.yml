rule_files: [../redpanda.rules.yml]
evaluation_interval: 1m
tests:
  - name: a leak over two cores
    interval: 1m
    input_series:
      - series: vectorized_kafka_handler_requests_completed_total{instance="r1", shard="0", handler="init_producer_id"}
        values: 0+30x120
      - series: vectorized_kafka_handler_requests_completed_total{instance="r1", shard="1", handler="init_producer_id"}
        values: 0+30x120
      - series: vectorized_kafka_handler_requests_completed_total{instance="r1", shard="0", handler="produce"}
        values: 0+300x120
      - series: vectorized_cluster_producer_state_manager_producer_manager_total_active_producers{instance="r1", shard="0"}
        values: 60000x120
      - series: vectorized_cluster_producer_state_manager_producer_manager_total_active_producers{instance="r1", shard="1"}
        values: 70000x120
      - series: vectorized_cluster_producer_state_manager_evicted_producers{instance="r1", shard="0"}
        values: 0+60x120
    alert_rule_test:
      - eval_time: 60m
        alertname: RedpandaProducersRecreated
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H1}
            exp_annotations:
              summary: "20% as many producer ids as produce requests: an application keeps creating new producers"
              description: "Run: ottla investigate --bootstrap BROKER:9092"
              runbook: docs/runbooks/H1.md
      - eval_time: 90m
        alertname: RedpandaProducersGrow
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H3, instance: r1}
            exp_annotations:
              summary: "r1 remembers 130k producers"
              description: "Before Redpanda 26.1.3, the number of producers is unlimited by default. Set a limit: rpk cluster config set max_concurrent_producer_ids NUMBER; then find the application: ottla investigate --bootstrap BROKER:9092"
              runbook: docs/runbooks/H3.md
      - eval_time: 60m
        alertname: RedpandaProducersEvicted
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H3, instance: r1}
            exp_annotations:
              summary: "r1 evicts 1 producers a second"
              description: "The number of producers has reached max_concurrent_producer_ids, or many were idle for transactional_id_expiration_ms. This rate indicates a leak. Run: ottla investigate --bootstrap BROKER:9092"
              runbook: docs/runbooks/H3.md
  - name: a healthy cluster is silent, also while 300 processes restart
    interval: 1m
    input_series:
      - series: vectorized_kafka_handler_requests_completed_total{instance="r1", shard="0", handler="init_producer_id"}
        values: 5x60 5+100x3 305x60
      - series: vectorized_kafka_handler_requests_completed_total{instance="r1", shard="0", handler="produce"}
        values: 0+6000x125
      - series: vectorized_cluster_producer_state_manager_producer_manager_total_active_producers{instance="r1", shard="0"}
        values: 700x125
      - series: vectorized_cluster_producer_state_manager_evicted_producers{instance="r1", shard="0"}
        values: 0x60 0+2x5 10x60
    alert_rule_test:
      - {eval_time: 70m, alertname: RedpandaProducersRecreated, exp_alerts: []}
      - {eval_time: 110m, alertname: RedpandaProducersRecreated, exp_alerts: []}
      - {eval_time: 110m, alertname: RedpandaProducersGrow, exp_alerts: []}
      - {eval_time: 110m, alertname: RedpandaProducersEvicted, exp_alerts: []}
