# These cases span hours or days, so they have a longer interval.
rule_files: [../ottla.rules.yml]
evaluation_interval: 30m
tests:
  - name: a nightly job on a topic that keeps a week runs for three hours, and commits at its end
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="consumer"}', values: 0x41 1x5 0x41 1x5 0}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x96}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0+1800x47 0+1800x47 0}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 604800-1800x47 604800-1800x47 604800}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 604800x96}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x96}
    promql_expr_test:
      - {eval_time: 2d, expr: 'count_over_time(ALERTS{alertstate="firing"}[2d])', exp_samples: []}
  - name: an idle topic that keeps an hour gets one record after two days
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="consumer"}', values: 1x99}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x99}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x95 5 0x2}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: _x96 3595 stale}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 3600x99}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x99}
    promql_expr_test:
      - {eval_time: 49h, expr: 'count_over_time(ALERTS{alertstate="firing"}[49h])', exp_samples: []}
  - name: a job that hangs is exempt for six hours
    interval: 30m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="consumer"}', values: 0x23 1x14}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x38}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0+1800x38}
    alert_rule_test:
      - {eval_time: 17h, alertname: OttlaGroupStalled, exp_alerts: []}
      - eval_time: 19h
        alertname: OttlaGroupStalled
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: warning}
            exp_annotations:
              summary: "group billing has members, but has not advanced in a partition of orders for 19h 0m 0s"
              description: "Unread records are waiting. To find the partition and its member, run: ottla group describe GROUP"
              runbook: docs/runbooks/group-stalled.md
  - name: a loss clears after an hour, and does not fire again if later brokers report it too, or start at 0
    interval: 30m
    input_series:
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x8 stale}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0 0 50x6 stale}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o2", group="billing"}', values: _x9 0x3 stale}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o2", group="billing", topic="orders"}', values: _x9 50x3 stale}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o3", group="billing"}', values: _x13 0x3}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o3", group="billing", topic="orders"}', values: _x13 0x3}
    alert_rule_test:
      - eval_time: 1h
        alertname: OttlaGroupLostRecords
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: critical}
            exp_annotations:
              summary: "retention has deleted records of orders that group billing had not read"
              description: "The group may also have skipped the records that remain: ottla group describe GROUP prints the reset that reads them. The loss continues until you raise the topic's retention, or the group catches up. If no member subscribes to the topic, its consumer has died or the topic is retired: check for a dead consumer before you delete the offsets."
              runbook: docs/runbooks/group-retention.md
      - {eval_time: 150m, alertname: OttlaGroupLostRecords, exp_alerts: []}
      - {eval_time: 270m, alertname: OttlaGroupLostRecords, exp_alerts: []}
      - {eval_time: 5h, alertname: OttlaGroupLostRecords, exp_alerts: []}
      - {eval_time: 390m, alertname: OttlaGroupLostRecords, exp_alerts: []}
      - {eval_time: 7h, alertname: OttlaGroupLostRecords, exp_alerts: []}
