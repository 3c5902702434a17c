rule_files: [../ottla.rules.yml]
evaluation_interval: 1m
tests:
  - name: a consumer hangs on a topic that keeps 40 minutes, and later catches up
    interval: 1m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="consumer"}', values: 1x50}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x50}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0+60x42 0x7}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 2400-60x40 0 0 stale}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 2400x50}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x40 50x9}
    alert_rule_test:
      - {eval_time: 15m, alertname: OttlaGroupStalled, exp_alerts: []}
      - eval_time: 16m
        alertname: OttlaGroupStalled
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: warning}
            exp_annotations:
              summary: "group billing has members, but has not advanced in a partition of orders for 16m 0s"
              description: "Unread records are waiting. To find the partition and its member, run: ottla group describe GROUP"
              runbook: docs/runbooks/group-stalled.md
      - {eval_time: 35m, alertname: OttlaGroupNearRetention, exp_alerts: []}
      - eval_time: 36m
        alertname: OttlaGroupNearRetention
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: warning}
            exp_annotations:
              summary: "in 4m 0s, retention reaches records of orders that group billing has not read"
              description: "Raise the topic's retention to gain time, and then let the group catch up. If no member subscribes to the topic, its consumer has died or the topic is retired: check for a dead consumer before you delete the offsets."
              runbook: docs/runbooks/group-retention.md
      - {eval_time: 40m, alertname: OttlaGroupLostRecords, exp_alerts: []}
      - eval_time: 41m
        alertname: OttlaGroupLostRecords
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: critical}
            exp_annotations:
              summary: "retention has deleted records of orders that group billing had not read"
              description: "The group may also have skipped the records that remain: ottla group describe GROUP prints the reset that reads them. The loss continues until you raise the topic's retention, or the group catches up. If no member subscribes to the topic, its consumer has died or the topic is retired: check for a dead consumer before you delete the offsets."
              runbook: docs/runbooks/group-retention.md
      - {eval_time: 43m, alertname: OttlaGroupStalled, exp_alerts: []}
      - {eval_time: 46m, alertname: OttlaGroupNearRetention, exp_alerts: []}
  - name: a consumer crashes and restarts every five minutes
    interval: 1m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="consumer"}', values: 1 0x3 1 0x3 1 0x3 1 0x3}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x19}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0+60x19}
    alert_rule_test:
      - eval_time: 19m
        alertname: OttlaGroupStalled
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: warning}
            exp_annotations:
              summary: "group billing has members, but has not advanced in a partition of orders for 19m 0s"
              description: "Unread records are waiting. To find the partition and its member, run: ottla group describe GROUP"
              runbook: docs/runbooks/group-stalled.md
  - name: two groups have never committed, but a console consumer never does
    interval: 1m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="classic"}', values: 1x20}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0+60x20}
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="console-consumer-4711", kind="classic"}', values: 1x20}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="console-consumer-4711", topic="orders"}', values: 0+60x20}
    alert_rule_test:
      - eval_time: 16m
        alertname: OttlaGroupStalled
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: warning}
            exp_annotations:
              summary: "group billing has members, but has not advanced in a partition of orders for 16m 0s"
              description: "Unread records are waiting. To find the partition and its member, run: ottla group describe GROUP"
              runbook: docs/runbooks/group-stalled.md
  - name: a consumer was shut down, so only retention is a reason to act
    interval: 1m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="consumer"}', values: 1x20 0x20}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x40}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x19 0+60x20}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: _x20 1200-60x20}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 1200x41}
    alert_rule_test:
      - {eval_time: 36m, alertname: OttlaGroupStalled, exp_alerts: []}
      - eval_time: 41m
        alertname: OttlaGroupNearRetention
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: warning}
            exp_annotations:
              summary: "in 0s, retention reaches records of orders that group billing has not read"
              description: "Raise the topic's retention to gain time, and then let the group catch up. If no member subscribes to the topic, its consumer has died or the topic is retired: check for a dead consumer before you delete the offsets."
              runbook: docs/runbooks/group-retention.md
  - name: an abandoned group loses records, and moves to a broker that at first takes it for a live one
    interval: 1m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="consumer"}', values: 0x10 stale}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 1x10 stale}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 700000+60x10 stale}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x10 stale}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 604800x10 stale}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0+10x10 stale}
      - {series: 'ottla_group_active_members{job="ottla", instance="o2", group="billing", kind="consumer"}', values: _x12 0x10}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o2", group="billing"}', values: _x12 0 1x9}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o2", group="billing", topic="orders"}', values: _x12 0x10}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o2", group="billing", topic="orders"}', values: _x12 604800x10}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o2", group="billing", topic="orders"}', values: _x12 0+10x10}
    promql_expr_test:
      - {eval_time: 22m, expr: 'count_over_time(ALERTS{alertstate="firing", alertname!="OttlaGroupNearRetention"}[22m])', exp_samples: []}
      - {eval_time: 22m, expr: 'count(ALERTS{alertstate="firing", alertname="OttlaGroupNearRetention"})', exp_samples: [{labels: '{}', value: 1}]}
  - name: a takeover interrupts a healthy group for four minutes
    interval: 1m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="consumer"}', values: 1x5 stale}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x5 stale}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x5 stale}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x5 stale}
      - {series: 'ottla_group_dead_letters_total{job="ottla", instance="o1", group="billing"}', values: 7x5 stale}
      - {series: 'ottla_group_active_members{job="ottla", instance="o2", group="billing", kind="consumer"}', values: _x9 0 1x15}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o2", group="billing"}', values: _x9 0x16}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o2", group="billing", topic="orders"}', values: _x9 240 300 0x14}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o2", group="billing", topic="orders"}', values: _x9 3360 3300 stale}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o2", group="billing", topic="orders"}', values: _x9 3600x16}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o2", group="billing", topic="orders"}', values: _x9 0x16}
      - {series: 'ottla_group_dead_letters_total{job="ottla", instance="o2", group="billing"}', values: _x9 0x16}
    promql_expr_test:
      - {eval_time: 25m, expr: 'count_over_time(ALERTS{alertstate="firing"}[25m])', exp_samples: []}
  - name: alerts keep firing through a takeover, and a loss before the first scrape of the new broker counts
    interval: 1m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="consumer"}', values: 1x10 stale}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x10 stale}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 1200+60x10 stale}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 720-60x10 stale}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o1", group="billing", topic="orders"}', values: 7200x10 stale}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o1", group="billing", topic="orders"}', values: 0x10 stale}
      - {series: 'ottla_group_active_members{job="ottla", instance="o2", group="billing", kind="consumer"}', values: _x13 1x5}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o2", group="billing"}', values: _x13 0x5}
      - {series: 'ottla_group_stalled_seconds{job="ottla", instance="o2", group="billing", topic="orders"}', values: _x13 1980+60x5}
      - {series: 'ottla_group_retention_left_seconds{job="ottla", instance="o2", group="billing", topic="orders"}', values: _x13 0x5}
      - {series: 'ottla_group_retention_seconds{job="ottla", instance="o2", group="billing", topic="orders"}', values: _x13 7200x5}
      - {series: 'ottla_group_lost_records_total{job="ottla", instance="o2", group="billing", topic="orders"}', values: _x13 50x5}
    alert_rule_test:
      - eval_time: 12m
        alertname: OttlaGroupStalled
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: warning}
            exp_annotations:
              summary: "group billing has members, but has not advanced in a partition of orders for 30m 0s"
              description: "Unread records are waiting. To find the partition and its member, run: ottla group describe GROUP"
              runbook: docs/runbooks/group-stalled.md
      - eval_time: 12m
        alertname: OttlaGroupNearRetention
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: warning}
            exp_annotations:
              summary: "in 2m 0s, retention reaches records of orders that group billing has not read"
              description: "Raise the topic's retention to gain time, and then let the group catch up. If no member subscribes to the topic, its consumer has died or the topic is retired: check for a dead consumer before you delete the offsets."
              runbook: docs/runbooks/group-retention.md
      - {eval_time: 12m, alertname: OttlaGroupLostRecords, exp_alerts: []}
      - eval_time: 14m
        alertname: OttlaGroupStalled
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: warning}
            exp_annotations:
              summary: "group billing has members, but has not advanced in a partition of orders for 34m 0s"
              description: "Unread records are waiting. To find the partition and its member, run: ottla group describe GROUP"
              runbook: docs/runbooks/group-stalled.md
      - eval_time: 14m
        alertname: OttlaGroupNearRetention
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: warning}
            exp_annotations:
              summary: "in 0s, retention reaches records of orders that group billing has not read"
              description: "Raise the topic's retention to gain time, and then let the group catch up. If no member subscribes to the topic, its consumer has died or the topic is retired: check for a dead consumer before you delete the offsets."
              runbook: docs/runbooks/group-retention.md
      - eval_time: 14m
        alertname: OttlaGroupLostRecords
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, topic: orders, severity: critical}
            exp_annotations:
              summary: "retention has deleted records of orders that group billing had not read"
              description: "The group may also have skipped the records that remain: ottla group describe GROUP prints the reset that reads them. The loss continues until you raise the topic's retention, or the group catches up. If no member subscribes to the topic, its consumer has died or the topic is retired: check for a dead consumer before you delete the offsets."
              runbook: docs/runbooks/group-retention.md
  - name: jobs keep failing, through a takeover
    interval: 1m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="share"}', values: 1x20 stale}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x20 stale}
      - {series: 'ottla_group_dead_letters_total{job="ottla", instance="o1", group="billing"}', values: 0+2x20 stale}
      - {series: 'ottla_group_active_members{job="ottla", instance="o2", group="billing", kind="share"}', values: _x23 1x10}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o2", group="billing"}', values: _x23 0x10}
      - {series: 'ottla_group_dead_letters_total{job="ottla", instance="o2", group="billing"}', values: _x23 0+2x10}
    alert_rule_test:
      - {eval_time: 30m, alertname: OttlaDeadLettersKeepComing, exp_alerts: []}
      - eval_time: 31m
        alertname: OttlaDeadLettersKeepComing
        exp_alerts:
          - exp_labels: {job: ottla, group: billing, severity: warning}
            exp_annotations:
              summary: "jobs of share group billing keep becoming dead letters"
              description: "Its lag does not show this, because a failed job counts as finished. The dead letters name the cause."
              runbook: docs/runbooks/dead-letters-keep-coming.md
  - name: jobs fail for ten minutes
    interval: 1m
    input_series:
      - {series: 'ottla_group_active_members{job="ottla", instance="o1", group="billing", kind="share"}', values: 1x35}
      - {series: 'ottla_group_abandoned{job="ottla", instance="o1", group="billing"}', values: 0x35}
      - {series: 'ottla_group_dead_letters_total{job="ottla", instance="o1", group="billing"}', values: 0+100x10 1000x24}
    promql_expr_test:
      - {eval_time: 35m, expr: 'count_over_time(ALERTS{alertstate="firing"}[35m])', exp_samples: []}
