rule_files: [../ottla.rules.yml]
evaluation_interval: 1m
tests:
  - name: all brokers of one cluster stand by, while another cluster has a takeover
    interval: 1m
    input_series:
      - {series: 'ottla_cluster_serves{job="ottla", cluster="a", instance="a1", pod="a1"}', values: 1x9 0x10 1x5}
      - {series: 'ottla_cluster_serves{job="ottla", cluster="a", instance="a2", pod="a2"}', values: 0x26}
      - {series: 'ottla_cluster_serves{job="ottla", cluster="b", instance="b1", pod="b1"}', values: 1x9 stale}
      - {series: 'ottla_cluster_serves{job="ottla", cluster="b", instance="b2", pod="b2"}', values: 0x10 1x15}
    alert_rule_test:
      - {eval_time: 9m, alertname: OttlaNoBrokerServes, exp_alerts: []}
      - {eval_time: 11m, alertname: OttlaNoBrokerServes, exp_alerts: []}
      - eval_time: 13m
        alertname: OttlaNoBrokerServes
        exp_alerts:
          - exp_labels: {severity: critical, job: ottla, cluster: a}
            exp_annotations:
              summary: "no broker of the cluster serves: clients can neither write nor read"
              description: "All brokers stand by, are down, or cannot be scraped. Run: ottla cluster status --store STORE"
              runbook: docs/runbooks/no-broker-serves.md
      - {eval_time: 22m, alertname: OttlaNoBrokerServes, exp_alerts: []}
  - name: all brokers are down
    interval: 1m
    input_series:
      - {series: 'ottla_cluster_serves{job="ottla", cluster="a", instance="a1", pod="a1"}', values: 1x9 stale}
      - {series: 'ottla_cluster_serves{job="ottla", cluster="a", instance="a2", pod="a2"}', values: 0x9 stale}
    alert_rule_test:
      - {eval_time: 9m, alertname: OttlaNoBrokerServes, exp_alerts: []}
      - eval_time: 1h
        alertname: OttlaNoBrokerServes
        exp_alerts:
          - exp_labels: {severity: critical, job: ottla, cluster: a}
            exp_annotations:
              summary: "no broker of the cluster serves: clients can neither write nor read"
              description: "All brokers stand by, are down, or cannot be scraped. Run: ottla cluster status --store STORE"
              runbook: docs/runbooks/no-broker-serves.md
  - name: a2 is cut off, a3 also rejects scrapes, a4 restarts, a5 is a single broker, and cluster b has no controller
    interval: 1m
    input_series:
      - {series: 'ottla_cluster_serves{job="ottla", cluster="a", instance="a1"}', values: 1x25}
      - {series: 'ottla_controller_contact_age_seconds{job="ottla", cluster="a", instance="a1"}', values: 3x25}
      - {series: 'ottla_controller_contact_age_seconds{job="ottla", cluster="a", instance="a2"}', values: 3x9 40+60x9 3x5}
      - {series: 'ottla_controller_contact_age_seconds{job="ottla", cluster="a", instance="a3"}', values: 3x9 stale _x9 3x5}
      - {series: 'up{job="ottla", cluster="a", instance="a3"}', values: 1x9 0x9 1x5}
      - {series: 'ottla_controller_contact_age_seconds{job="ottla", cluster="a", instance="a4"}', values: 3x13 stale _x2 3x8}
      - {series: 'up{job="ottla", cluster="a", instance="a4"}', values: 1x13 0x2 1x8}
      - {series: 'up{job="ottla", cluster="a", instance="a5"}', values: 1x9 0x15}
      - {series: 'ottla_cluster_serves{job="ottla", cluster="b", instance="b1"}', values: 0x25}
      - {series: 'ottla_controller_contact_age_seconds{job="ottla", cluster="b", instance="b1"}', values: 40+60x25}
    alert_rule_test:
      - {eval_time: 14m, alertname: OttlaBrokerWithoutController, exp_alerts: []}
      - eval_time: 16m
        alertname: OttlaBrokerWithoutController
        exp_alerts:
          - exp_labels: {severity: warning, job: ottla, cluster: a, instance: a2}
            exp_annotations:
              summary: "a2 has no contact with the controller, or cannot be scraped"
              description: "A broker without contact accepts no clients. Check its /readyz, and that it reaches the controller on store.peer.port."
              runbook: docs/runbooks/no-controller.md
          - exp_labels: {severity: warning, job: ottla, cluster: a, instance: a3}
            exp_annotations:
              summary: "a3 has no contact with the controller, or cannot be scraped"
              description: "A broker without contact accepts no clients. Check its /readyz, and that it reaches the controller on store.peer.port."
              runbook: docs/runbooks/no-controller.md
      - {eval_time: 21m, alertname: OttlaBrokerWithoutController, exp_alerts: []}
  - name: a handover does not look like a disk that fills up, nor does taking over again
    interval: 1m
    input_series:
      - {series: 'ottla_log_free_bytes{job="ottla", cluster="a", instance="a1"}', values: 5e10x59 0x19 5e10x30}
      - {series: 'ottla_log_free_min_bytes{job="ottla", cluster="a", instance="a1"}', values: 268435456x59 0x19 268435456x30}
    alert_rule_test:
      - {eval_time: 79m, alertname: OttlaDiskFillsUp, exp_alerts: []}
      - {eval_time: 90m, alertname: OttlaDiskFillsUp, exp_alerts: []}
  - name: a single broker, which stops
    interval: 1m
    input_series:
      - {series: 'ottla_log_offline{job="ottla", instance="o1"}', values: 0x70 stale}
    alert_rule_test:
      - {eval_time: 70m, alertname: OttlaNoBrokerServes, exp_alerts: []}
      - {eval_time: 80m, alertname: OttlaNoBrokerServes, exp_alerts: []}
      - {eval_time: 70m, alertname: OttlaStoreGrows, exp_alerts: []}
  # In the following tests, the broker uploads 2 GB every 5 minutes: 1 GB to the log, and the same again in checkpoints.
  - name: the store keeps all that is uploaded, although topics do not grow
    interval: 5m
    input_series:
      - {series: 'ottla_store_size_bytes{job="ottla", instance="o1"}', values: 1e12+2e9x96}
      - {series: 'ottla_store_needed_bytes{job="ottla", instance="o1"}', values: 1e12x96}
      - {series: 'ottla_store_bytes_total{job="ottla", instance="o1", direction="sent"}', values: 0+2e9x96}
      - {series: 'ottla_store_delete_delay_seconds{job="ottla", instance="o1"}', values: 3600x96}
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="ottla", instance="o1"}', values: 0+300x96}
    alert_rule_test:
      - {eval_time: 2h, alertname: OttlaStoreGrows, exp_alerts: []}
      - eval_time: 4h
        alertname: OttlaStoreGrows
        exp_alerts:
          - exp_labels: {severity: warning, cause: size, job: ottla}
            exp_annotations:
              summary: "the store has grown by 89.41GiB within a day, which its topics do not explain"
              description: "No data is at risk, but storage costs rise. Look for failed checkpoints in the brokers' logs."
              runbook: docs/runbooks/store-grows.md
  - name: a steady load with a short retention fills the delay, and stays far above the topics
    interval: 5m
    input_series:
      - {series: 'ottla_store_size_bytes{job="ottla", instance="o1"}', values: 1e9+2e9x14 29e9x81}
      - {series: 'ottla_store_needed_bytes{job="ottla", instance="o1"}', values: 1e9x96}
      - {series: 'ottla_store_bytes_total{job="ottla", instance="o1", direction="sent"}', values: 0+2e9x96}
      - {series: 'ottla_store_delete_delay_seconds{job="ottla", instance="o1"}', values: 3600x96}
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="ottla", instance="o1"}', values: 0+300x96}
    alert_rule_test:
      - {eval_time: 1h, alertname: OttlaStoreGrows, exp_alerts: []}
      - {eval_time: 2h, alertname: OttlaStoreGrows, exp_alerts: []}
      - {eval_time: 8h, alertname: OttlaStoreGrows, exp_alerts: []}
  - name: the same with a delay of a day
    interval: 5m
    input_series:
      - {series: 'ottla_store_size_bytes{job="ottla", instance="o1"}', values: 1e9+2e9x96}
      - {series: 'ottla_store_needed_bytes{job="ottla", instance="o1"}', values: 1e9x96}
      - {series: 'ottla_store_bytes_total{job="ottla", instance="o1", direction="sent"}', values: 0+2e9x96}
      - {series: 'ottla_store_delete_delay_seconds{job="ottla", instance="o1"}', values: 86400x96}
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="ottla", instance="o1"}', values: 0x28 8640x28 17280x28 25920x9}
    alert_rule_test:
      - {eval_time: 4h, alertname: OttlaStoreGrows, exp_alerts: []}
      - {eval_time: 8h, alertname: OttlaStoreGrows, exp_alerts: []}
  - name: topics grow, and then the largest is deleted
    interval: 5m
    input_series:
      - {series: 'ottla_store_size_bytes{job="ottla", instance="o1"}', values: 0+2e9x14 29e9+1e9x71 30e9x9}
      - {series: 'ottla_store_needed_bytes{job="ottla", instance="o1"}', values: 0+1e9x72 1e9x23}
      - {series: 'ottla_store_bytes_total{job="ottla", instance="o1", direction="sent"}', values: 0+2e9x96}
      - {series: 'ottla_store_delete_delay_seconds{job="ottla", instance="o1"}', values: 3600x96}
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="ottla", instance="o1"}', values: 0+300x96}
    alert_rule_test:
      - {eval_time: 6h, alertname: OttlaStoreGrows, exp_alerts: []}
      - {eval_time: 7h, alertname: OttlaStoreGrows, exp_alerts: []}
      - {eval_time: 8h, alertname: OttlaStoreGrows, exp_alerts: []}
  - name: a new owner has no size until its first sweep
    interval: 5m
    input_series:
      - {series: 'ottla_store_size_bytes{job="ottla", instance="o1"}', values: 1e12x23 stale}
      - {series: 'ottla_store_needed_bytes{job="ottla", instance="o1"}', values: 1e12x23 stale}
      - {series: 'ottla_store_bytes_total{job="ottla", instance="o1", direction="sent"}', values: 0+1e6x48}
      - {series: 'ottla_store_delete_delay_seconds{job="ottla", instance="o1"}', values: 3600x23 stale}
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="ottla", instance="o1"}', values: 0+300x23 stale}
      - {series: 'ottla_store_size_bytes{job="ottla", instance="o2"}', values: _x26 1e12x22}
      - {series: 'ottla_store_needed_bytes{job="ottla", instance="o2"}', values: _x24 1e12x24}
      - {series: 'ottla_store_bytes_total{job="ottla", instance="o2", direction="sent"}', values: 0+1e6x48}
      - {series: 'ottla_store_delete_delay_seconds{job="ottla", instance="o2"}', values: _x24 3600x24}
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="ottla", instance="o2"}', values: _x24 0 0 7800+300x22}
    alert_rule_test:
      - {eval_time: 130m, alertname: OttlaStoreGrows, exp_alerts: []}
      - {eval_time: 4h, alertname: OttlaStoreGrows, exp_alerts: []}
  - name: no sweep has ever succeeded, whoever served
    interval: 5m
    input_series:
      - {series: 'ottla_store_delete_delay_seconds{job="ottla", instance="o1"}', values: 3600x11 stale}
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="ottla", instance="o1"}', values: 0x11 stale}
      - {series: 'ottla_store_delete_delay_seconds{job="ottla", instance="o2"}', values: _x13 3600x12}
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="ottla", instance="o2"}', values: _x13 0x12}
    alert_rule_test:
      - {eval_time: 20m, alertname: OttlaStoreGrows, exp_alerts: []}
      - eval_time: 75m
        alertname: OttlaStoreGrows
        exp_alerts:
          - exp_labels: {severity: warning, cause: sweep, job: ottla}
            exp_annotations:
              summary: "sweeps of the store fail: objects that are no longer needed may never be deleted"
              description: "No data is at risk, but storage costs rise. Check that the brokers may list and delete objects."
              runbook: docs/runbooks/store-grows.md
  - name: sweeps stop, so that the size seems constant
    interval: 5m
    input_series:
      - {series: 'ottla_store_size_bytes{job="ottla", instance="o1"}', values: 1e12x48}
      - {series: 'ottla_store_needed_bytes{job="ottla", instance="o1"}', values: 1e12x48}
      - {series: 'ottla_store_bytes_total{job="ottla", instance="o1", direction="sent"}', values: 0+2e9x48}
      - {series: 'ottla_store_delete_delay_seconds{job="ottla", instance="o1"}', values: 3600x48}
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="ottla", instance="o1"}', values: 0+300x12 3600x23 11100+300x11}
    alert_rule_test:
      - {eval_time: 2h, alertname: OttlaStoreGrows, exp_alerts: []}
      - eval_time: 150m
        alertname: OttlaStoreGrows
        exp_alerts:
          - exp_labels: {severity: warning, cause: sweep, job: ottla}
            exp_annotations:
              summary: "sweeps of the store fail: objects that are no longer needed may never be deleted"
              description: "No data is at risk, but storage costs rise. Check that the brokers may list and delete objects."
              runbook: docs/runbooks/store-grows.md
      - {eval_time: 190m, alertname: OttlaStoreGrows, exp_alerts: []}
