# Time starts on Friday at 00:00, and a sample covers 5 minutes: sample 216 is Friday at 18:00, and 960 is Monday at
# 08:00. The label job names the situation. Settings have their defaults.
rule_files: [../../ottla.rules.yml]
evaluation_interval: 1h
tests:
  - name: incidents of a cluster and its database, which nobody attends to before Monday
    interval: 5m
    input_series:
      # All brokers die.
      - {series: 'up{job="zone", instance="o1"}', values: 1x215 0x744}
      - {series: 'up{job="zone", instance="o2"}', values: 1x215 0x744}
      - {series: 'ottla_cluster_serves{job="zone", instance="o1"}', values: 1x215 stale}
      - {series: 'ottla_cluster_serves{job="zone", instance="o2"}', values: 0x215 stale}
      # One broker dies, and the other takes over.
      - {series: 'up{job="one-dies", instance="o1"}', values: 1x215 0x744}
      - {series: 'ottla_cluster_serves{job="one-dies", instance="o1"}', values: 1x215 stale}
      - {series: 'ottla_controller_contact_age_seconds{job="one-dies", instance="o1"}', values: 3x215 stale}
      - {series: 'ottla_cluster_serves{job="one-dies", instance="o2"}', values: 0x215 1x744}
      # A lifecycle rule of the bucket deletes an object, so a volume fails to open.
      - {series: 'ottla_log_damage_errors_total{job="object"}', values: 0x215 1+5x744}
      - {series: 'ottla_volumes_unserved{job="object"}', values: 0x215 1x744}
      # The disk of a broker is full, and the controller changes on Saturday.
      - {series: 'ottla_cluster_broker_unfit{job="full", instance="o1", broker="3", reason="disk"}', values: _x216 1x107 stale}
      - {series: 'ottla_cluster_broker_unfit{job="full", instance="o2", broker="3", reason="disk"}', values: _x324 1x636}
      # A rolling change forgets a broker.
      - {series: 'ottla_cluster_setting_difference_info{job="flag", difference="log.retention.ms"}', values: _x216 1x744}
      # Checkpoints fail, so the store keeps every upload.
      - {series: 'ottla_store_size_bytes{job="garbage"}', values: 1e12x215 1e12+2e9x744}
      - {series: 'ottla_store_needed_bytes{job="garbage"}', values: 1e12x960}
      - {series: 'ottla_store_bytes_total{job="garbage", direction="sent"}', values: 0+2e9x960}
      - {series: 'ottla_store_delete_delay_seconds{job="garbage"}', values: 3600x960}
      # The brokers lose the permission to list the bucket.
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="no-listing"}', values: 1+300x215 64501x744}
      - {series: 'ottla_store_delete_delay_seconds{job="no-listing"}', values: 3600x960}
      # The database stops.
      - {series: 'ottla_database_usable{job="database-down"}', values: 1x215 0x744}
      - {series: 'ottla_database_failing_seconds{job="database-down"}', values: 0x215 10+300x744}
      - {series: 'ottla_database_bypassed_volumes{job="database-down", reason="database"}', values: 0x215 4x744}
      # The database is restored from a backup.
      - {series: 'ottla_database_rows_lost{job="restored"}', values: 0x215 1x744}
      # A broker dies together with the primary, on Friday at 21:30.
      - {series: 'ottla_database_possible_losses_total{job="failover"}', values: 0x257 1x702}
      # Each commit takes a second.
      - {series: 'ottla_database_commit_seconds_sum{job="slow"}', values: 0+60x215 13200+300x744}
      - {series: 'ottla_database_commit_seconds_count{job="slow"}', values: 0+30000x215 6450300+300x744}
      # The synchronous standby is removed from the settings.
      - {series: 'ottla_database_synchronous_standby{job="standby"}', values: 1x215 0x744}
      - {series: 'ottla_database_usable{job="standby"}', values: 1x960}
      # The password is changed only in the database.
      - {series: 'ottla_database_login_refused{job="password"}', values: 0x215 1x744}
      # A forgotten transaction keeps vacuum from freeing rows.
      - {series: 'ottla_database_table_bytes{job="vacuum"}', values: 2e8x215 2e8+2e7x744}
      # The object store cannot be reached.
      - {series: 'ottla_database_unbundled_age_seconds{job="store-away"}', values: 2x215 10+300x744}
    promql_expr_test:
      - {eval_time: 17h, expr: 'count_over_time(ALERTS{alertstate="firing"}[17h])', exp_samples: []}
      - eval_time: 22h # Friday at 22:00
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="zone", alertname="OttlaNoBrokerServes"}', value: 1}
          - {labels: '{job="one-dies", alertname="OttlaBrokerWithoutController"}', value: 1}
          - {labels: '{job="object", alertname="OttlaStoreObjectDamaged"}', value: 1}
          - {labels: '{job="object", alertname="OttlaVolumesUnserved"}', value: 1}
          - {labels: '{job="full", alertname="OttlaBrokerUnfit"}', value: 1}
          - {labels: '{job="flag", alertname="OttlaSettingsDiffer"}', value: 1}
          - {labels: '{job="garbage", alertname="OttlaStoreGrows"}', value: 1}
          - {labels: '{job="no-listing", alertname="OttlaStoreGrows"}', value: 1}
          - {labels: '{job="database-down", alertname="OttlaDatabaseFailing"}', value: 1}
          - {labels: '{job="database-down", alertname="OttlaDatabaseBypassed"}', value: 1}
          - {labels: '{job="restored", alertname="OttlaDatabaseRowsLost"}', value: 1}
          - {labels: '{job="slow", alertname="OttlaDatabaseSlow"}', value: 1}
          - {labels: '{job="standby", alertname="OttlaDatabaseWithoutStandby"}', value: 1}
          - {labels: '{job="password", alertname="OttlaDatabaseLoginRefused"}', value: 1}
          - {labels: '{job="store-away", alertname="OttlaBundlesLate"}', value: 1}
          - {labels: '{job="failover", alertname="OttlaDatabaseFailedOver"}', value: 1}
      - eval_time: 80h # Monday at 08:00
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="zone", alertname="OttlaNoBrokerServes"}', value: 1}
          - {labels: '{job="one-dies", alertname="OttlaBrokerWithoutController"}', value: 1}
          - {labels: '{job="object", alertname="OttlaStoreObjectDamaged"}', value: 1}
          - {labels: '{job="object", alertname="OttlaVolumesUnserved"}', value: 1}
          - {labels: '{job="full", alertname="OttlaBrokerUnfit"}', value: 1}
          - {labels: '{job="flag", alertname="OttlaSettingsDiffer"}', value: 1}
          - {labels: '{job="garbage", alertname="OttlaStoreGrows"}', value: 1}
          - {labels: '{job="no-listing", alertname="OttlaStoreGrows"}', value: 1}
          - {labels: '{job="database-down", alertname="OttlaDatabaseFailing"}', value: 1}
          - {labels: '{job="database-down", alertname="OttlaDatabaseBypassed"}', value: 1}
          - {labels: '{job="restored", alertname="OttlaDatabaseRowsLost"}', value: 1}
          - {labels: '{job="slow", alertname="OttlaDatabaseSlow"}', value: 1}
          - {labels: '{job="standby", alertname="OttlaDatabaseWithoutStandby"}', value: 1}
          - {labels: '{job="password", alertname="OttlaDatabaseLoginRefused"}', value: 1}
          - {labels: '{job="store-away", alertname="OttlaBundlesLate"}', value: 1}
          - {labels: '{job="vacuum", alertname="OttlaDatabaseTableBloated"}', value: 1}
  - name: a healthy cluster has a rolling change on Friday, a failover of its database on Saturday, and a quiet weekend
    interval: 5m
    input_series:
      # Each broker restarts, and the controller changes twice.
      - {series: 'up{job="rollout", instance="o1"}', values: 1x119 0 1x839}
      - {series: 'up{job="rollout", instance="o2"}', values: 1x121 0 1x837}
      - {series: 'ottla_cluster_serves{job="rollout", instance="o1"}', values: 1x119 stale 0 1x838}
      - {series: 'ottla_cluster_serves{job="rollout", instance="o2"}', values: 0x120 1 stale 0x837}
      - {series: 'ottla_controller_contact_age_seconds{job="rollout", instance="o1"}', values: 3x119 stale 3x839}
      - {series: 'ottla_controller_contact_age_seconds{job="rollout", instance="o2"}', values: 3x119 35 3 stale 3x837}
      - {series: 'ottla_log_offline{job="rollout", instance="o1"}', values: 0x119 stale 0x839}
      - {series: 'ottla_log_damage_errors_total{job="rollout", instance="o1"}', values: 0x119 stale 0x839}
      - {series: 'ottla_volumes_unserved{job="rollout", instance="o2"}', values: 0x119 2 0 stale 0x837}
      - {series: 'ottla_cluster_broker_unfit{job="rollout", instance="o2", broker="1", reason="unreachable"}', values: _x120 1 stale}
      - {series: 'ottla_cluster_setting_difference_info{job="rollout", instance="o1", difference="log.retention.ms"}', values: _x119 1x3 stale}
      # A broker is drained on Friday, and its target is removed five minutes after it has stopped.
      - {series: 'ottla_cluster_serves{job="scale-down", instance="o1"}', values: 1x960}
      - {series: 'up{job="scale-down", instance="o3"}', values: 1x215 0 stale}
      - {series: 'ottla_cluster_serves{job="scale-down", instance="o3"}', values: 0x215 stale}
      - {series: 'ottla_controller_contact_age_seconds{job="scale-down", instance="o3"}', values: 3x215 stale}
      # Topics grow in office hours, and retention shrinks them at the weekend. The store follows an hour later.
      - {series: 'ottla_store_needed_bytes{job="store"}', values: 1e12x95 1e12+1e9x119 1.12e12-1e8x744}
      - {series: 'ottla_store_size_bytes{job="store"}', values: 1e12x95 1e12+2e9x11 1.024e12+1e9x107 1.132e12-1e8x744}
      - {series: 'ottla_store_bytes_total{job="store", direction="sent"}', values: 0x95 0+2e9x119 2.4e11+1e6x744}
      - {series: 'ottla_store_delete_delay_seconds{job="store"}', values: 3600x960}
      - {series: 'ottla_store_last_sweep_timestamp_seconds{job="store"}', values: 1+300x119 0 36300+300x839}
      # The synchronous standby is promoted while all brokers run, and a new standby follows.
      - {series: 'ottla_database_usable{job="failover"}', values: 1x323 0 1x635}
      - {series: 'ottla_database_failing_seconds{job="failover"}', values: 0x323 20 0x635}
      - {series: 'ottla_database_bypassed_volumes{job="failover", reason="database"}', values: 0x324 4 0x634}
      - {series: 'ottla_database_rows_lost{job="failover"}', values: 0x960}
      - {series: 'ottla_database_possible_losses_total{job="failover"}', values: 0x960}
      - {series: 'ottla_database_synchronous_standby{job="failover"}', values: 1x323 0 0 0 1x633}
      # Friday has full load, one slow upload and a rotation of the password. The weekend has one slow commit.
      - {series: 'ottla_database_table_bytes{job="load"}', values: 2e8x95 2.2e9x119 2.2e9x744}
      - {series: 'ottla_database_unbundled_age_seconds{job="load"}', values: 2x119 25 2x94 0x744}
      - {series: 'ottla_database_login_refused{job="load"}', values: 0x179 1 0x779}
      - {series: 'ottla_database_commit_seconds_sum{job="load"}', values: 0+60x215 12900x383 12902x360}
      - {series: 'ottla_database_commit_seconds_count{job="load"}', values: 0+30000x215 6450000x383 6450001x360}
    promql_expr_test:
      - {eval_time: 80h, expr: 'count_over_time(ALERTS{alertstate="firing"}[80h])', exp_samples: []}
