# Time starts on Friday at 00:00, and a sample covers 5 minutes: sample 216 is Friday at 18:00, and 960 is Monday at
# 08:00. The label job names the situation. Settings have their defaults.
rule_files: [../../ottla.rules.yml]
evaluation_interval: 1h
tests:
  - name: incidents of consumers, queues and copies, with a takeover on Saturday at 03:00
    interval: 5m
    input_series:
      # A service retries one record for ever.
      - {series: 'ottla_group_active_members{job="poison", instance="o1", group="billing", kind="classic"}', values: 3x323 stale}
      - {series: 'ottla_group_stalled_seconds{job="poison", instance="o1", group="billing", topic="orders"}', values: 0x215 0+300x107 stale}
      - {series: 'ottla_group_active_members{job="poison", instance="o2", group="billing", kind="classic"}', values: _x325 3x635}
      - {series: 'ottla_group_stalled_seconds{job="poison", instance="o2", group="billing", topic="orders"}', values: _x325 32700+300x635}
      # A consumer is 4.5 days behind on a topic that keeps a week, and has almost come to a halt.
      - {series: 'ottla_group_active_members{job="slow", group="search", kind="classic"}', values: 1x960}
      - {series: 'ottla_group_abandoned{job="slow", group="search"}', values: 0x960}
      - {series: 'ottla_group_stalled_seconds{job="slow", group="search", topic="orders"}', values: 30x960}
      - {series: 'ottla_group_retention_left_seconds{job="slow", group="search", topic="orders"}', values: 216000-300x719 0x240}
      - {series: 'ottla_group_retention_seconds{job="slow", group="search", topic="orders"}', values: 604800x960}
      - {series: 'ottla_group_lost_records_total{job="slow", group="search", topic="orders"}', values: 0x719 100+100x240}
      # Every job fails. The counter starts with the first dead letter on each broker.
      - {series: 'ottla_group_abandoned{job="jobs", instance="o1", group="workers"}', values: 0x323 stale}
      - {series: 'ottla_group_dead_letters_total{job="jobs", instance="o1", group="workers"}', values: _x216 20+20x107 stale}
      - {series: 'ottla_group_abandoned{job="jobs", instance="o2", group="workers"}', values: _x325 0x635}
      - {series: 'ottla_group_dead_letters_total{job="jobs", instance="o2", group="workers"}', values: _x325 20+20x635}
      # The same without a dead-letter topic.
      - {series: 'ottla_share_records_exhausted_total{job="no-letters", instance="o1"}', values: 0x215 20+20x107 stale}
      - {series: 'ottla_share_records_exhausted_total{job="no-letters", instance="o2"}', values: 0x324 20+20x635}
      # The dead-letter topic is deleted.
      - {series: 'ottla_share_dead_letters_blocked{job="blocked", instance="o1"}', values: 0x215 3x107 stale}
      - {series: 'ottla_share_dead_letters_blocked{job="blocked", instance="o2"}', values: 0x324 3x635}
      # The source of a move revokes the password.
      - {series: 'ottla_migration_stalled_seconds{job="move", instance="o1", topic="orders"}', values: 1x215 0+300x107 stale}
      - {series: 'ottla_migration_stalled_seconds{job="move", instance="o2", topic="orders"}', values: _x325 0+300x635}
      # A standby loses its connection to the primary.
      - {series: 'ottla_migration_stalled_seconds{job="standby", topic="orders"}', values: 1x215 0+300x744}
      - {series: 'ottla_migration_standby_lag_seconds{job="standby", topic="orders"}', values: 2x215 2+300x744}
      # The standby may not read a new topic.
      - {series: 'ottla_migration_omissions{job="denied", kind="topics"}', values: _x216 1x744}
    promql_expr_test:
      - {eval_time: 17h, expr: 'count_over_time(ALERTS{alertstate="firing"}[17h])', exp_samples: []}
      - eval_time: 20h # Friday at 20:00
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="poison", alertname="OttlaGroupStalled"}', value: 1}
          - {labels: '{job="jobs", alertname="OttlaDeadLettersKeepComing"}', value: 1}
          - {labels: '{job="no-letters", alertname="OttlaShareRecordsExhausted"}', value: 1}
          - {labels: '{job="blocked", alertname="OttlaDeadLettersBlocked"}', value: 1}
          - {labels: '{job="move", alertname="OttlaMigrationStuck"}', value: 1}
          - {labels: '{job="standby", alertname="OttlaMigrationStuck"}', value: 1}
          - {labels: '{job="standby", alertname="OttlaStandbyLags"}', value: 1}
          - {labels: '{job="denied", alertname="OttlaMigrationIncomplete"}', value: 1}
          - {labels: '{job="slow", alertname="OttlaGroupNearRetention"}', value: 1}
      - eval_time: 80h # Monday at 08:00
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="poison", alertname="OttlaGroupStalled"}', value: 1}
          - {labels: '{job="jobs", alertname="OttlaDeadLettersKeepComing"}', value: 1}
          - {labels: '{job="no-letters", alertname="OttlaShareRecordsExhausted"}', value: 1}
          - {labels: '{job="blocked", alertname="OttlaDeadLettersBlocked"}', value: 1}
          - {labels: '{job="move", alertname="OttlaMigrationStuck"}', value: 1}
          - {labels: '{job="standby", alertname="OttlaMigrationStuck"}', value: 1}
          - {labels: '{job="standby", alertname="OttlaStandbyLags"}', value: 1}
          - {labels: '{job="denied", alertname="OttlaMigrationIncomplete"}', value: 1}
          - {labels: '{job="slow", alertname="OttlaGroupNearRetention"}', value: 1}
          - {labels: '{job="slow", alertname="OttlaGroupLostRecords"}', value: 1}
  - name: healthy consumers, queues and copies, with a takeover on Saturday at 03:00
    interval: 5m
    input_series:
      # A service keeps up, is redeployed on Friday, and gets its next record on Monday.
      - {series: 'ottla_group_active_members{job="service", instance="o1", group="billing", kind="classic"}', values: 3x119 0 3x202 stale}
      - {series: 'ottla_group_stalled_seconds{job="service", instance="o1", group="billing", topic="orders"}', values: 4x119 200 4x94 0x107 stale}
      - {series: 'ottla_group_active_members{job="service", instance="o2", group="billing", kind="classic"}', values: _x325 3x635}
      - {series: 'ottla_group_stalled_seconds{job="service", instance="o2", group="billing", topic="orders"}', values: _x325 0x622 4x12}
      # A job runs from 21:00 to midnight, and commits at its end.
      - {series: 'ottla_group_active_members{job="nightly", group="report", kind="classic"}', values: 0x251 1x35 0x251 1x35 0x251 1x35 0x96}
      - {series: 'ottla_group_stalled_seconds{job="nightly", group="report", topic="orders"}', values: 0+300x287 0+300x287 0+300x287 0+300x96}
      # A bad job becomes a dead letter now and then, and fifty do on Friday at 10:00.
      - {series: 'ottla_group_abandoned{job="jobs", group="workers"}', values: 0x960}
      - {series: 'ottla_group_dead_letters_total{job="jobs", group="workers"}', values: _x60 1x59 51x59 52x419 53x360}
      # Records were skipped last week. The takeover blocks dead letters for a moment.
      - {series: 'ottla_share_records_exhausted_total{job="takeover"}', values: 7x323 stale 0x635}
      - {series: 'process_start_time_seconds{job="takeover"}', values: -1e6x323 stale 97300x635}
      - {series: 'ottla_share_dead_letters_blocked{job="takeover"}', values: 0x323 4 0x635}
      # The primary is idle at the weekend, and restarts. A new topic is missing until the next listing.
      - {series: 'ottla_migration_stalled_seconds{job="standby", topic="orders"}', values: 1x323 120 1x635}
      - {series: 'ottla_migration_standby_lag_seconds{job="standby", topic="orders"}', values: 2x323 120 2x635}
      - {series: 'ottla_migration_omissions{job="standby", kind="topics"}', values: _x120 1 stale}
    promql_expr_test:
      - {eval_time: 80h, expr: 'count_over_time(ALERTS{alertstate="firing"}[80h])', exp_samples: []}
