rule_files: [../ottla.rules.yml]
evaluation_interval: 1m
tests:
  - name: a volume moves, and later two have no owner while the controller changes
    interval: 1m
    input_series:
      - {series: 'ottla_volumes_unserved{job="ottla", instance="o1"}', values: 0 1 0 0 0 2 2 stale}
      - {series: 'ottla_volumes_unserved{job="ottla", instance="o2"}', values: 0x6 2 2 0}
    alert_rule_test:
      - {eval_time: 1m, alertname: OttlaVolumesUnserved, exp_alerts: []}
      - {eval_time: 3m, alertname: OttlaVolumesUnserved, exp_alerts: []}
      - eval_time: 7m
        alertname: OttlaVolumesUnserved
        exp_alerts:
          - exp_labels: {job: ottla, severity: critical}
            exp_annotations:
              summary: "no broker serves 2 of the cluster's volumes: their partitions and coordinators are unavailable"
              description: "Run: ottla cluster status --store STORE"
              runbook: docs/runbooks/volume-unserved.md
      - {eval_time: 9m, alertname: OttlaVolumesUnserved, exp_alerts: []}
  - name: healthy producers write mostly to other brokers than the controller
    interval: 1m
    input_series:
      - {series: 'ottla_cluster_serves{job="ottla", instance="o1"}', values: 1x40}
      - {series: 'ottla_cluster_serves{job="ottla", instance="o2"}', values: 0x40}
      - {series: 'ottla_producer_ids_issued_total{job="ottla", instance="o1"}', values: 0+60x40}
      - {series: 'ottla_requests_total{job="ottla", instance="o1", api="Produce"}', values: 0+60x40}
      - {series: 'ottla_requests_total{job="ottla", instance="o2", api="Produce"}', values: 0+6000x40}
    alert_rule_test:
      - {eval_time: 40m, alertname: OttlaProducersRecreated, exp_alerts: []}
  - name: a leak writes only to another broker, beside a busy single broker
    interval: 1m
    input_series:
      - {series: 'ottla_cluster_serves{job="ottla", instance="o1"}', values: 1x40}
      - {series: 'ottla_cluster_serves{job="ottla", instance="o2"}', values: 0x40}
      - {series: 'ottla_producer_ids_issued_total{job="ottla", instance="o1"}', values: 0+60x40}
      - {series: 'ottla_requests_total{job="ottla", instance="o1", api="Produce"}', values: 0x40}
      - {series: 'ottla_requests_total{job="ottla", instance="o2", api="Produce"}', values: 0+120x40}
      - {series: 'ottla_requests_total{job="ottla", instance="single", api="Produce"}', values: 0+6000x40}
    alert_rule_test:
      - eval_time: 40m
        alertname: OttlaProducersRecreated
        exp_alerts:
          - exp_labels: {job: ottla, severity: warning, horseman: H1, instance: o1}
            exp_annotations:
              summary: "50% as many producer ids as produce requests on o1"
              description: "Ottla's memory is not at risk. Find the leaking application before it writes to another cluster: ottla investigate --bootstrap BROKER:9092"
              runbook: docs/runbooks/H1.md
  - name: one scrape misses a volume that moves, and later the smaller broker keeps garbage
    interval: 1m
    input_series:
      - {series: 'ottla_store_delete_delay_seconds{job="ottla", instance="o1"}', values: 3600x90}
      - {series: 'ottla_store_bytes_total{job="ottla", instance="o1", direction="sent"}', values: 0x90}
      - {series: 'ottla_store_needed_bytes{job="ottla", instance="o1"}', values: 9e11x19 7e11x70}
      - {series: 'ottla_store_size_bytes{job="ottla", instance="o1"}', values: 9e11x19 7e11x70}
      - {series: 'ottla_store_needed_bytes{job="ottla", instance="o2"}', values: 1e11x20 3e11x69}
      - {series: 'ottla_store_size_bytes{job="ottla", instance="o2"}', values: 1e11x20 stale _x9 3e11x24 4e11x34}
    alert_rule_test:
      - {eval_time: 70m, alertname: OttlaStoreGrows, exp_alerts: []}
      - eval_time: 90m
        alertname: OttlaStoreGrows
        exp_alerts:
          - exp_labels: {job: ottla, severity: warning, cause: size}
            exp_annotations:
              summary: "the store has grown by 93.13GiB within a day, which its topics do not explain"
              description: "No data is at risk, but storage costs rise. Look for failed checkpoints in the brokers' logs."
              runbook: docs/runbooks/store-grows.md
  - name: one broker sweeps, and another never does
    interval: 1m
    input_series:
      - {series: 'ottla_store_delete_delay_seconds{job="ottla", instance="o1"}', values: 3600x90}
      - {series: 'ottla_store_bytes_total{job="ottla", instance="o1", direction="sent"}', values: 0x90}
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="ottla", instance="o1"}', values: 0+60x90}
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="ottla", instance="o2"}', values: _x10 0x80}
    alert_rule_test:
      - {eval_time: 80m, alertname: OttlaStoreGrows, exp_alerts: []}
      - eval_time: 90m
        alertname: OttlaStoreGrows
        exp_alerts:
          - exp_labels: {job: ottla, severity: warning, cause: sweep}
            exp_annotations:
              summary: "sweeps of the store fail: objects that are no longer needed may never be deleted"
              description: "No data is at risk, but storage costs rise. Check that the brokers may list and delete objects."
              runbook: docs/runbooks/store-grows.md
