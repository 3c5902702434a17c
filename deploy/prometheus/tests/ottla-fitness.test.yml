rule_files: [../ottla.rules.yml]
evaluation_interval: 1m
tests:
  - name: one broker is unfit for a moment, and another while the reason and the controller change
    interval: 1m
    input_series:
      - {series: 'ottla_cluster_broker_unfit{job="ottla", instance="o1", broker="1"}', values: 0x5 stale}
      - {series: 'ottla_cluster_broker_unfit{job="ottla", instance="o1", broker="2", reason="unreachable"}', values: 1 1 stale}
      - {series: 'ottla_cluster_broker_unfit{job="ottla", instance="o1", broker="3", reason="unreachable"}', values: 1x5 stale}
      - {series: 'ottla_cluster_broker_unfit{job="ottla", instance="o2", broker="2"}', values: _x7 0x20}
      - {series: 'ottla_cluster_broker_unfit{job="ottla", instance="o2", broker="3", reason="disk"}', values: _x7 1x5 stale}
      - {series: 'ottla_cluster_broker_unfit{job="ottla", instance="o2", broker="3"}', values: _x13 0x10}
    alert_rule_test:
      - {eval_time: 9m, alertname: OttlaBrokerUnfit, exp_alerts: []}
      - eval_time: 11m
        alertname: OttlaBrokerUnfit
        exp_alerts:
          - exp_labels: {job: ottla, broker: "3", severity: warning}
            exp_annotations:
              summary: "broker 3 is unfit for volumes, so the cluster has one broker less to rely on"
              description: "To see the reason, run: ottla cluster status --store STORE"
              runbook: docs/runbooks/broker-unfit.md
      - {eval_time: 16m, alertname: OttlaBrokerUnfit, exp_alerts: []}
  - name: a rolling change ends, and a forgotten flag outlasts the controller
    interval: 1m
    input_series:
      - {series: 'ottla_cluster_setting_difference_info{job="ottla", instance="o1", difference="listeners"}', values: 1x15 stale}
      - {series: 'ottla_cluster_setting_difference_info{job="ottla", instance="o1", difference="log.retention.ms"}', values: 1x15 stale}
      - {series: 'ottla_cluster_setting_difference_info{job="ottla", instance="o2", difference="log.retention.ms"}', values: _x17 1x20 stale}
    alert_rule_test:
      - {eval_time: 29m, alertname: OttlaSettingsDiffer, exp_alerts: []}
      - eval_time: 31m
        alertname: OttlaSettingsDiffer
        exp_alerts:
          - exp_labels: {job: ottla, difference: log.retention.ms, severity: warning}
            exp_annotations:
              summary: "the settings of the brokers differ: log.retention.ms"
              description: "To see the values, run: ottla cluster status --store STORE. Decide which value is right before you restart a broker: a shorter retention deletes records once all brokers have it."
              runbook: docs/runbooks/settings-differ.md
      - {eval_time: 41m, alertname: OttlaSettingsDiffer, exp_alerts: []}
