# Redpanda, endpoint /metrics (the internal one: /public_metrics does not have these names). Requests by kind are there from 23.2 on, the
# number of producers from 23.3, those that were forgotten from 24.1.
groups:
  - name: redpanda-producer-churn
    rules:
      - record: redpanda:init_producer_id:rate15m
        expr: sum without (instance, pod, node, shard, handler) (rate(vectorized_kafka_handler_requests_completed_total{handler="init_producer_id"}[15m]))
      - record: redpanda:produce:rate15m
        expr: sum without (instance, pod, node, shard, handler) (rate(vectorized_kafka_handler_requests_completed_total{handler="produce"}[15m]))
      - alert: RedpandaProducersRecreated
        expr: redpanda:init_producer_id:rate15m / (redpanda:produce:rate15m > 0) > 0.05 and redpanda:init_producer_id:rate15m > 1 / 60
        for: 30m
        labels: {severity: warning, horseman: H1}
        annotations:
          summary: "{{ $value | humanizePercentage }} as many producer ids as produce requests: an application keeps creating new producers"
          description: "Run: ottla investigate --bootstrap BROKER:9092"
          runbook: docs/runbooks/H1.md
      # Counts those that were idle for transactional_id_expiration_ms, and the longest idle beyond max_concurrent_producer_ids, if that is set
      # (by default from 26.1.3 on). The latter may still live: they get out-of-order errors.
      - alert: RedpandaProducersEvicted
        expr: sum without (shard) (rate(vectorized_cluster_producer_state_manager_evicted_producers[15m])) > 0.1
        for: 30m
        labels: {severity: warning, horseman: H3}
        annotations:
          summary: "{{ $labels.instance }} evicts {{ $value | humanize }} producers a second"
          description: "The number of producers has reached max_concurrent_producer_ids, or many were idle for transactional_id_expiration_ms. This rate indicates a leak. Run: ottla investigate --bootstrap BROKER:9092"
          runbook: docs/runbooks/H3.md
      - alert: RedpandaProducersGrow
        expr: sum without (shard) (vectorized_cluster_producer_state_manager_producer_manager_total_active_producers) > 100000
        for: 1h
        labels: {severity: warning, horseman: H3}
        annotations:
          summary: "{{ $labels.instance }} remembers {{ $value | humanize }} producers"
          description: "Before Redpanda 26.1.3, the number of producers is unlimited by default. Set a limit: rpk cluster config set max_concurrent_producer_ids NUMBER; then find the application: ottla investigate --bootstrap BROKER:9092"
          runbook: docs/runbooks/H3.md
