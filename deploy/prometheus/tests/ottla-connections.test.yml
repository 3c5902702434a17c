rule_files: [../ottla.rules.yml]
evaluation_interval: 1m
tests:
  - name: a leak fills the connections, while a short peak and a standby stay quiet
    interval: 1m
    input_series:
      - {series: 'ottla_server_connections{job="ottla", instance="leak"}', values: 700+10x20 900x20}
      - {series: 'ottla_server_connections_limit{job="ottla", instance="leak"}', values: 1000x41}
      - {series: 'ottla_server_connections{job="ottla", instance="peak"}', values: 100x22 990x2 100x15}
      - {series: 'ottla_server_connections_limit{job="ottla", instance="peak"}', values: 1000x41}
      - {series: 'ottla_server_connections{job="ottla", instance="standby"}', values: 0x41}
      - {series: 'ottla_server_connections_limit{job="ottla", instance="standby"}', values: 0x41}
    alert_rule_test:
      - {eval_time: 9m, alertname: OttlaConnectionsNearLimit, exp_alerts: []}
      - eval_time: 25m
        alertname: OttlaConnectionsNearLimit
        exp_alerts:
          - exp_labels: {job: ottla, instance: leak, severity: warning}
            exp_annotations:
              summary: "clients use 90% of a connection limit on leak"
              description: "To find the client that holds them, open the broker's console, or run: ottla producers top --bootstrap BROKER:9092"
              runbook: docs/runbooks/connections.md
  - name: one address reaches its own limit first
    interval: 1m
    input_series:
      - {series: 'ottla_server_connections{job="ottla", instance="o1"}', values: 4300x10}
      - {series: 'ottla_server_connections_limit{job="ottla", instance="o1"}', values: 10000x10}
      - {series: 'ottla_server_connections_of_busiest_ip{job="ottla", instance="o1"}', values: 4250x10}
      - {series: 'ottla_server_connections_per_ip_limit{job="ottla", instance="o1"}', values: 5000x10}
    alert_rule_test:
      - eval_time: 6m
        alertname: OttlaConnectionsNearLimit
        exp_alerts:
          - exp_labels: {job: ottla, instance: o1, severity: warning}
            exp_annotations:
              summary: "clients use 85% of a connection limit on o1"
              description: "To find the client that holds them, open the broker's console, or run: ottla producers top --bootstrap BROKER:9092"
              runbook: docs/runbooks/connections.md
