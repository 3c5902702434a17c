# Time starts on Friday at 00:00, and a sample covers 5 minutes: sample 216 is Friday at 18:00, and 960 is Monday at
# 08:00. The label job names the situation. Settings have their defaults.
rule_files: [../../ottla.rules.yml]
evaluation_interval: 1h
tests:
  - name: incidents of a single broker, which nobody attends to before Monday
    interval: 5m
    input_series:
      # A release creates a producer for each record, twice a second.
      - {series: 'ottla_producer_ids_issued_total{job="leak"}', values: 40x215 640+600x744}
      - {series: 'ottla_requests_total{job="leak", api="Produce"}', values: 0+3000x960}
      - {series: 'ottla_producer_source_leaked{job="leak", user="mailer", client_id="producer-*"}', values: _x216 600x744}
      # The cold store ignores its share of 32 MiB.
      - {series: 'ottla_producer_memory_bytes{job="memory", share="hot"}', values: 16e6x960}
      - {series: 'ottla_producer_memory_bytes{job="memory", share="overlay"}', values: 4e6x960}
      - {series: 'ottla_cold_memory_bytes{job="memory"}', values: 12e6x215 22e6+1e5x744}
      - {series: 'ottla_producer_memory_budget_bytes{job="memory"}', values: 33554432x960}
      # No flush of the producers completes.
      - {series: 'ottla_producer_checkpoint_age_seconds{job="slow-disk"}', values: 40x215 60+300x744}
      # A producer sets timestamps in seconds. The series starts with the first deletion.
      - {series: 'ottla_log_deleted_bytes_total{job="seconds", topic="events", reason="old_when_written"}', values: _x216 1e6+1e6x744}
      # The hold of a restore is forgotten.
      - {series: 'ottla_removal_held{job="hold"}', values: 0x215 1x744}
      # An fsync fails.
      - {series: 'ottla_log_offline{job="fsync"}', values: 0x215 1x744}
      - {series: 'ottla_log_appends_refused{job="fsync"}', values: 0x215 1x744}
      # The process is killed, and stays down.
      - {series: 'up{job="killed"}', values: 1x215 0x744}
      - {series: 'ottla_log_offline{job="killed"}', values: 0x215 stale}
      # The disk loses synced data, which startup finds before the first scrape.
      - {series: 'ottla_log_missing_offsets_total{job="power-cut"}', values: 0x214 stale 120x744}
      - {series: 'ottla_producer_state_lost_offsets_total{job="power-cut"}', values: 0x214 stale 120x744}
      # A transaction never gets its marker.
      - {series: 'ottla_transaction_stable_stuck_seconds{job="transaction"}', values: 0x215 0+300x744}
      - {series: 'ottla_transaction_timeout_max_seconds{job="transaction"}', values: 900x960}
      # A topic takes 1 GB an hour, so 60 GB are used up long before a week of retention has passed.
      - {series: 'ottla_log_free_bytes{job="fills"}', values: 6e10-8e7x746 2.6e8x213}
      - {series: 'ottla_log_free_min_bytes{job="fills"}', values: 268435456x960}
      - {series: 'ottla_log_appends_refused{job="fills"}', values: 0x746 1x213}
      - {series: 'ottla_log_offline{job="fills"}', values: 0x960}
      # One application leaks two connections a minute, until its address is at its limit.
      - {series: 'ottla_server_connections{job="connections"}', values: 300x215 300+10x495 5250x248}
      - {series: 'ottla_server_connections_limit{job="connections"}', values: 10000x960}
      - {series: 'ottla_server_connections_of_busiest_ip{job="connections"}', values: 50x215 50+10x495 5000x248}
      - {series: 'ottla_server_connections_per_ip_limit{job="connections"}', values: 5000x960}
      # The renewal of a certificate of 90 days has failed, and 15 days are left.
      - {series: 'ottla_certificate_remaining_seconds{job="renewal", listener="SSL"}', values: 1296000-300x960}
      - {series: 'ottla_certificate_lifetime_seconds{job="renewal", listener="SSL"}', values: 7776000x960}
      # A certificate of a day is renewed on Friday at 16:00, and never again.
      - {series: 'ottla_certificate_remaining_seconds{job="mesh", listener="SSL"}', values: 86400-300x191 86400-300x768}
      - {series: 'ottla_certificate_lifetime_seconds{job="mesh", listener="SSL"}', values: 86400x960}
    promql_expr_test:
      - {eval_time: 17h, expr: 'count_over_time(ALERTS{alertstate="firing"}[17h])', exp_samples: []}
      - eval_time: 20h # Friday at 20:00
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="leak", alertname="OttlaProducersRecreated"}', value: 1}
          - {labels: '{job="leak", alertname="OttlaProducerSourceLeaks"}', value: 1}
          - {labels: '{job="memory", alertname="OttlaProducerMemoryOverBudget"}', value: 1}
          - {labels: '{job="slow-disk", alertname="OttlaProducerCheckpointOld"}', value: 1}
          - {labels: '{job="seconds", alertname="OttlaRecordsOldWhenWritten"}', value: 1}
          - {labels: '{job="hold", alertname="OttlaRemovalHeld"}', value: 1}
          - {labels: '{job="fsync", alertname="OttlaDataDirectoryOffline"}', value: 1}
          - {labels: '{job="killed", alertname="OttlaBrokerDown"}', value: 1}
          - {labels: '{job="power-cut", alertname="OttlaRecordsLost"}', value: 1}
          - {labels: '{job="power-cut", alertname="OttlaStateDamaged"}', value: 1}
          - {labels: '{job="transaction", alertname="OttlaTransactionHangs"}', value: 1}
      - eval_time: 36h # Saturday at noon
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="leak", alertname="OttlaProducersRecreated"}', value: 1}
          - {labels: '{job="leak", alertname="OttlaProducerSourceLeaks"}', value: 1}
          - {labels: '{job="memory", alertname="OttlaProducerMemoryOverBudget"}', value: 1}
          - {labels: '{job="slow-disk", alertname="OttlaProducerCheckpointOld"}', value: 1}
          - {labels: '{job="seconds", alertname="OttlaRecordsOldWhenWritten"}', value: 1}
          - {labels: '{job="hold", alertname="OttlaRemovalHeld"}', value: 1}
          - {labels: '{job="fsync", alertname="OttlaDataDirectoryOffline"}', value: 1}
          - {labels: '{job="killed", alertname="OttlaBrokerDown"}', value: 1}
          - {labels: '{job="power-cut", alertname="OttlaRecordsLost"}', value: 1}
          - {labels: '{job="power-cut", alertname="OttlaStateDamaged"}', value: 1}
          - {labels: '{job="transaction", alertname="OttlaTransactionHangs"}', value: 1}
          - {labels: '{job="renewal", alertname="OttlaCertificateEndsSoon"}', value: 1}
          - {labels: '{job="mesh", alertname="OttlaCertificateEndsSoon"}', value: 1}
      - eval_time: 60h # Sunday at noon, two hours before the disk is full
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="leak", alertname="OttlaProducersRecreated"}', value: 1}
          - {labels: '{job="leak", alertname="OttlaProducerSourceLeaks"}', value: 1}
          - {labels: '{job="memory", alertname="OttlaProducerMemoryOverBudget"}', value: 1}
          - {labels: '{job="slow-disk", alertname="OttlaProducerCheckpointOld"}', value: 1}
          - {labels: '{job="seconds", alertname="OttlaRecordsOldWhenWritten"}', value: 1}
          - {labels: '{job="hold", alertname="OttlaRemovalHeld"}', value: 1}
          - {labels: '{job="fsync", alertname="OttlaDataDirectoryOffline"}', value: 1}
          - {labels: '{job="killed", alertname="OttlaBrokerDown"}', value: 1}
          - {labels: '{job="power-cut", alertname="OttlaRecordsLost"}', value: 1}
          - {labels: '{job="power-cut", alertname="OttlaStateDamaged"}', value: 1}
          - {labels: '{job="transaction", alertname="OttlaTransactionHangs"}', value: 1}
          - {labels: '{job="renewal", alertname="OttlaCertificateEndsSoon"}', value: 1}
          - {labels: '{job="mesh", alertname="OttlaCertificateEnded"}', value: 1}
          - {labels: '{job="fills", alertname="OttlaDiskFillsUp"}', value: 1}
          - {labels: '{job="connections", alertname="OttlaConnectionsNearLimit"}', value: 1}
      - eval_time: 80h # Monday at 08:00
        expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{job="leak", alertname="OttlaProducersRecreated"}', value: 1}
          - {labels: '{job="leak", alertname="OttlaProducerSourceLeaks"}', value: 1}
          - {labels: '{job="memory", alertname="OttlaProducerMemoryOverBudget"}', value: 1}
          - {labels: '{job="slow-disk", alertname="OttlaProducerCheckpointOld"}', value: 1}
          - {labels: '{job="seconds", alertname="OttlaRecordsOldWhenWritten"}', value: 1}
          - {labels: '{job="hold", alertname="OttlaRemovalHeld"}', value: 1}
          - {labels: '{job="fsync", alertname="OttlaDataDirectoryOffline"}', value: 1}
          - {labels: '{job="killed", alertname="OttlaBrokerDown"}', value: 1}
          - {labels: '{job="power-cut", alertname="OttlaRecordsLost"}', value: 1}
          - {labels: '{job="power-cut", alertname="OttlaStateDamaged"}', value: 1}
          - {labels: '{job="transaction", alertname="OttlaTransactionHangs"}', value: 1}
          - {labels: '{job="renewal", alertname="OttlaCertificateEndsSoon"}', value: 1}
          - {labels: '{job="mesh", alertname="OttlaCertificateEnded"}', value: 1}
          - {labels: '{job="fills", alertname="OttlaDiskFillsUp"}', value: 1}
          - {labels: '{job="fills", alertname="OttlaAppendsRefused"}', value: 1}
          - {labels: '{job="connections", alertname="OttlaConnectionsNearLimit"}', value: 1}
  - name: a healthy broker has a rollout on Friday, restarts on Saturday at 03:00, and is idle at the weekend
    interval: 5m
    input_series:
      # The counters start again at 0.
      - {series: 'up{job="restart"}', values: 1x323 0 1x635}
      - {series: 'ottla_log_offline{job="restart"}', values: 0x323 stale 0x635}
      - {series: 'ottla_log_appends_refused{job="restart"}', values: 0x323 stale 0x635}
      - {series: 'ottla_removal_held{job="restart"}', values: 0x323 stale 0x635}
      - {series: 'ottla_log_missing_offsets_total{job="restart"}', values: 0x323 stale 0x635}
      - {series: 'ottla_log_losses_total{job="restart"}', values: 0x323 stale 0x635}
      - {series: 'ottla_producer_state_lost_offsets_total{job="restart"}', values: 0x323 stale 0x635}
      - {series: 'ottla_group_bad_records_total{job="restart"}', values: 0x323 stale 0x635}
      - {series: 'ottla_transaction_bad_records_total{job="restart"}', values: 0x323 stale 0x635}
      # 600 pods restart within an hour under load, and 200 more on the idle Sunday.
      - {series: 'ottla_producer_ids_issued_total{job="rollout"}', values: 600x119 650+50x11 1200x191 stale 0x394 200x240}
      - {series: 'ottla_requests_total{job="rollout", api="Produce"}', values: 0+60000x215 12900000x107 stale 0x394 200x240}
      - {series: 'ottla_producer_source_leaked{job="rollout", user="shop", client_id="shop"}', values: 0x323 stale _x395 0x240}
      # A job starts every quarter of an hour on an idle broker, and writes once.
      - {series: 'ottla_producer_ids_issued_total{job="cron"}', values: 0+0.33x960}
      - {series: 'ottla_requests_total{job="cron", api="Produce"}', values: 0+0.33x960}
      # The producers fill their memory, and the cold store exceeds its share while it flushes.
      - {series: 'ottla_producer_memory_bytes{job="full-cache", share="hot"}', values: 16e6x960}
      - {series: 'ottla_producer_memory_bytes{job="full-cache", share="overlay"}', values: 4e6x960}
      - {series: 'ottla_cold_memory_bytes{job="full-cache"}', values: 13e6x119 17e6x23 13e6x816}
      - {series: 'ottla_producer_memory_budget_bytes{job="full-cache"}', values: 33554432x960}
      - {series: 'ottla_producer_checkpoint_age_seconds{job="full-cache"}', values: 55x119 200x23 55x71 0x744}
      # The disk is mostly full, and retention frees each night what the day has written.
      - {series: 'ottla_log_free_bytes{job="retention"}', values: 3e10-5e7x287 3e10-5e7x287 3e10-5e7x287 3e10-5e7x96}
      - {series: 'ottla_log_free_min_bytes{job="retention"}', values: 268435456x960}
      - {series: 'ottla_log_deleted_bytes_total{job="retention", topic="orders", reason="retention_time"}', values: _x288 1.44e10x287 2.88e10x287 4.32e10x96}
      # A job keeps its transactions open for the longest timeout.
      - {series: 'ottla_transaction_stable_stuck_seconds{job="transactions"}', values: 0x284 0+300x3 0+300x3 0+300x3 0x663}
      - {series: 'ottla_transaction_timeout_max_seconds{job="transactions"}', values: 900x960}
      # All clients share an address, and the rollout doubles their connections for a moment.
      - {series: 'ottla_server_connections{job="connections"}', values: 2400x119 4800 2400x202 stale 2400x635}
      - {series: 'ottla_server_connections_limit{job="connections"}', values: 10000x960}
      - {series: 'ottla_server_connections_of_busiest_ip{job="connections"}', values: 2400x119 4800 2400x202 stale 2400x635}
      - {series: 'ottla_server_connections_per_ip_limit{job="connections"}', values: 5000x960}
      # Certificates of 90 days and of a day are renewed after two thirds of their time.
      - {series: 'ottla_certificate_remaining_seconds{job="renewals", listener="SSL"}', values: 2678400-300x287 7776000-300x672}
      - {series: 'ottla_certificate_lifetime_seconds{job="renewals", listener="SSL"}', values: 7776000x960}
      - {series: 'ottla_certificate_remaining_seconds{job="renewals", listener="MESH"}', values: 86400-300x191 86400-300x191 86400-300x191 86400-300x191 86400-300x192}
      - {series: 'ottla_certificate_lifetime_seconds{job="renewals", listener="MESH"}', values: 86400x960}
    promql_expr_test:
      - {eval_time: 80h, expr: 'count_over_time(ALERTS{alertstate="firing"}[80h])', exp_samples: []}
