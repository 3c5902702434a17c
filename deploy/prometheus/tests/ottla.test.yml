rule_files: [../ottla.rules.yml]
evaluation_interval: 1m
tests:
  - name: an application that leaks, beside one with many partitions and one that leaked briefly
    interval: 1m
    input_series:
      - series: ottla_producer_source_leaked{instance="o1", user="mailer", client_id="producer-*"}
        values: 600x20 0 0 600x38
      - series: ottla_producer_source_births_per_second{instance="o1", user="search", client_id="search"}
        values: 2.4x60
      - series: ottla_producer_source_leaked{instance="o1", user="search", client_id="search"}
        values: 0x60
      - series: ottla_producer_source_leaked{instance="o1", user="billing", client_id="billing"}
        values: 0x40 200 0x19
    alert_rule_test:
      - eval_time: 20m
        alertname: OttlaProducerSourceLeaks
        exp_alerts: []
      - eval_time: 44m
        alertname: OttlaProducerSourceLeaks
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H1, instance: o1, user: mailer, client_id: "producer-*"}
            exp_annotations:
              summary: "user mailer with client id producer-* creates 600 producers in 5 minutes on o1"
              description: "Run: ottla producers top --bootstrap BROKER:9092"
              runbook: docs/runbooks/source-leaks.md
  - name: a leak, a budget that is not kept, an old checkpoint
    interval: 1m
    input_series:
      - series: ottla_producer_ids_issued_total{instance="o1"}
        values: 0+60x120
      - series: ottla_requests_total{instance="o1", api="Produce"}
        values: 0+120x120
      - series: ottla_producer_memory_bytes{instance="o1", share="hot"}
        values: 30000000x120
      - series: ottla_producer_memory_bytes{instance="o1", share="overlay"}
        values: 5000000x120
      - series: ottla_cold_memory_bytes{instance="o1"}
        values: 25000000x120
      - series: ottla_producer_memory_budget_bytes{instance="o1"}
        values: 50000000x120
      - series: ottla_producer_checkpoint_age_seconds{instance="o1"}
        values: 3600x120
    alert_rule_test:
      - eval_time: 60m
        alertname: OttlaProducersRecreated
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H1, instance: o1}
            exp_annotations:
              summary: "50% as many producer ids as produce requests on o1"
              description: "Ottla's memory is not at risk. Find the leaking application before it writes to another cluster: ottla investigate --bootstrap BROKER:9092"
              runbook: docs/runbooks/H1.md
      - eval_time: 60m
        alertname: OttlaProducerMemoryOverBudget
        exp_alerts:
          - exp_labels: {severity: critical, instance: o1}
            exp_annotations:
              summary: "producers take more memory than producer.state.memory.bytes on o1"
              description: "Report this as a bug, and include the output of /metrics."
              runbook: docs/runbooks/producer-memory.md
      - eval_time: 60m
        alertname: OttlaProducerCheckpointOld
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1}
            exp_annotations:
              summary: "a producer checkpoint on o1 is 1h 0m 0s old; the next startup must replay the log from that point"
              description: "The disk may be slow. Check its latency."
              runbook: docs/runbooks/checkpoint-old.md
  - name: a producer dates its records in seconds; another topic is trimmed in the ordinary way
    interval: 1m
    input_series:
      - series: ottla_log_deleted_bytes_total{instance="o1", topic="events", reason="old_when_written"}
        values: _x10 700x200
      - series: ottla_log_deleted_bytes_total{instance="o1", topic="more", reason="old_when_written"}
        values: 700x100 1400x100
      - series: ottla_log_deleted_bytes_total{instance="o1", topic="orders", reason="retention_time"}
        values: _x10 700+10x200
    alert_rule_test:
      - eval_time: 30m
        alertname: OttlaRecordsOldWhenWritten
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1, topic: events, reason: old_when_written}
            exp_annotations:
              summary: "retention deletes new records of events on o1: their timestamps are older than retention.ms"
              description: "Check whether the producer sets timestamps in seconds instead of milliseconds. To use the broker's clock, set message.timestamp.type=LogAppendTime."
              runbook: docs/runbooks/old-records.md
          - exp_labels: {severity: warning, instance: o1, topic: more, reason: old_when_written}
            exp_annotations:
              summary: "retention deletes new records of more on o1: their timestamps are older than retention.ms"
              description: "Check whether the producer sets timestamps in seconds instead of milliseconds. To use the broker's clock, set message.timestamp.type=LogAppendTime."
              runbook: docs/runbooks/old-records.md
      - {eval_time: 90m, alertname: OttlaRecordsOldWhenWritten, exp_alerts: []}
      - eval_time: 130m
        alertname: OttlaRecordsOldWhenWritten
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1, topic: more, reason: old_when_written}
            exp_annotations:
              summary: "retention deletes new records of more on o1: their timestamps are older than retention.ms"
              description: "Check whether the producer sets timestamps in seconds instead of milliseconds. To use the broker's clock, set message.timestamp.type=LogAppendTime."
              runbook: docs/runbooks/old-records.md
  - name: a healthy broker is silent
    interval: 1m
    input_series:
      - series: ottla_producer_ids_issued_total{instance="o1"}
        values: 3x60 3+20x5 103x60
      - series: ottla_requests_total{instance="o1", api="Produce"}
        values: 0+6000x125
      - series: ottla_producer_memory_bytes{instance="o1", share="hot"}
        values: 30000000x125
      - series: ottla_cold_memory_bytes{instance="o1"}
        values: 15000000x125
      - series: ottla_producer_memory_budget_bytes{instance="o1"}
        values: 50000000x125
      - series: ottla_producer_checkpoint_age_seconds{instance="o1"}
        values: 30x125
    alert_rule_test:
      - {eval_time: 70m, alertname: OttlaProducersRecreated, exp_alerts: []}
      - {eval_time: 120m, alertname: OttlaProducersRecreated, exp_alerts: []}
      - {eval_time: 120m, alertname: OttlaProducerMemoryOverBudget, exp_alerts: []}
      - {eval_time: 120m, alertname: OttlaProducerCheckpointOld, exp_alerts: []}
  - name: a disk fills up, is full, and has space again
    interval: 1m
    input_series:
      - series: ottla_log_free_bytes{instance="o1"}
        values: 100000000000-500000000x199 200000000x20 100000000000x100
      - series: ottla_log_free_min_bytes{instance="o1"}
        values: 268435456x320
      - series: ottla_log_appends_refused{instance="o1"}
        values: 0x199 1x20 0x100
      - series: ottla_log_offline{instance="o1"}
        values: 0x320
    alert_rule_test:
      - {eval_time: 10m, alertname: OttlaDiskFillsUp, exp_alerts: []}
      - eval_time: 100m
        alertname: OttlaDiskFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1}
            exp_annotations:
              summary: "the disk of o1 will soon be full, and writes will then be rejected"
              description: "Free space is near log.free.disk.min.bytes, or will be within 4 hours at the rate of the last hour."
              runbook: docs/runbooks/disk-full.md
      - {eval_time: 199m, alertname: OttlaAppendsRefused, exp_alerts: []}
      - eval_time: 205m
        alertname: OttlaAppendsRefused
        exp_alerts:
          - exp_labels: {severity: critical, instance: o1}
            exp_annotations:
              summary: "writes are rejected on o1, usually because the disk is full; see /readyz for the cause"
              description: "Producers retry until disk space is free. Groups, queues and transactions stop too when half of log.free.disk.min.bytes is used; ottla_log_state_appends_refused is then 1."
              runbook: docs/runbooks/disk-full.md
      - {eval_time: 230m, alertname: OttlaAppendsRefused, exp_alerts: []}
      - {eval_time: 310m, alertname: OttlaDiskFillsUp, exp_alerts: []}
  - name: a small disk that is nearly full and does not shrink; one without a limit, whose free space is that of segments that come and go
    interval: 1m
    input_series:
      - series: ottla_log_free_bytes{instance="o1"}
        values: 500000000x120
      - series: ottla_log_free_min_bytes{instance="o1"}
        values: 268435456x120
      - series: ottla_log_free_bytes{instance="o2"}
        values: 9000000000-100000000x9 9000000000-100000000x9 9000000000-100000000x9 9000000000-100000000x9 9000000000-100000000x9 9000000000-100000000x9 9000000000-100000000x9 9000000000-100000000x9
      - series: ottla_log_free_min_bytes{instance="o2"}
        values: 0x120
    alert_rule_test:
      - eval_time: 60m
        alertname: OttlaDiskFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1}
            exp_annotations:
              summary: "the disk of o1 will soon be full, and writes will then be rejected"
              description: "Free space is near log.free.disk.min.bytes, or will be within 4 hours at the rate of the last hour."
              runbook: docs/runbooks/disk-full.md
  - name: a data directory goes offline, which is no full disk
    interval: 1m
    input_series:
      - series: ottla_log_offline{instance="o1"}
        values: 0x9 1x20
      - series: ottla_log_appends_refused{instance="o1"}
        values: 0x9 1x20
    alert_rule_test:
      - {eval_time: 9m, alertname: OttlaDataDirectoryOffline, exp_alerts: []}
      - eval_time: 10m
        alertname: OttlaDataDirectoryOffline
        exp_alerts:
          - exp_labels: {severity: critical, instance: o1}
            exp_annotations:
              summary: "the data directory of o1 is offline: nothing is written or acknowledged until a restart"
              description: "A write or an fsync failed. Check the disk, and then restart the broker."
              runbook: docs/runbooks/offline.md
      - {eval_time: 20m, alertname: OttlaAppendsRefused, exp_alerts: []}
  - name: a transaction hangs; another takes its whole timeout
    interval: 1m
    input_series:
      - series: ottla_transaction_stable_stuck_seconds{instance="o1"}
        values: 0+60x60
      - series: ottla_transaction_timeout_max_seconds{instance="o1"}
        values: 900x60
      - series: ottla_transaction_stable_stuck_seconds{instance="o2"}
        values: 0+60x15 0x45
      - series: ottla_transaction_timeout_max_seconds{instance="o2"}
        values: 900x60
    alert_rule_test:
      - {eval_time: 16m, alertname: OttlaTransactionHangs, exp_alerts: []}
      - eval_time: 30m
        alertname: OttlaTransactionHangs
        exp_alerts:
          - exp_labels: {severity: critical, instance: o1}
            exp_annotations:
              summary: "consumers with read_committed have been blocked for 30m 0s on o1: a transaction hangs"
              description: "To find the transaction and the command that ends it, run: ottla txn hanging --bootstrap BROKER:9092"
              runbook: docs/runbooks/transaction-hangs.md
  - name: certificates of a year, which nobody renews, and one of a day, which is renewed every 12 hours
    interval: 1m
    input_series:
      - series: ottla_certificate_remaining_seconds{instance="o1", listener="SSL"} # 14 days and an hour
        values: 1213200-60x1500
      - series: ottla_certificate_lifetime_seconds{instance="o1", listener="SSL"}
        values: 31536000x1500
      - series: ottla_certificate_remaining_seconds{instance="o2", listener="SSL"}
        values: 3600-60x1500
      - series: ottla_certificate_lifetime_seconds{instance="o2", listener="SSL"}
        values: 31536000x1500
      - series: ottla_certificate_remaining_seconds{instance="o3", listener="MESH"}
        values: 86400-60x719 86400-60x719
      - series: ottla_certificate_lifetime_seconds{instance="o3", listener="MESH"}
        values: 86400x1500
    alert_rule_test:
      - eval_time: 50m
        alertname: OttlaCertificateEndsSoon
        exp_alerts:
          - exp_labels: {severity: warning, instance: o2, listener: SSL}
            exp_annotations:
              summary: "the certificate of listener SSL on o2 expires in 10m 0s"
              description: "Replace the certificate file. The broker reloads it without a restart."
              runbook: docs/runbooks/certificate.md
      - {eval_time: 50m, alertname: OttlaCertificateEnded, exp_alerts: []}
      - eval_time: 60m
        alertname: OttlaCertificateEnded
        exp_alerts:
          - exp_labels: {severity: critical, instance: o2, listener: SSL}
            exp_annotations:
              summary: "the certificate of listener SSL on o2 has expired, so clients reject it"
              description: "Replace the certificate file. The broker reloads it without a restart."
              runbook: docs/runbooks/certificate.md
      - {eval_time: 70m, alertname: OttlaCertificateEndsSoon, exp_alerts: []}
      - eval_time: 1430m
        alertname: OttlaCertificateEndsSoon
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1, listener: SSL}
            exp_annotations:
              summary: "the certificate of listener SSL on o1 expires in 13d 1h 10m 0s"
              description: "Replace the certificate file. The broker reloads it without a restart."
              runbook: docs/runbooks/certificate.md
  - name: a record uses up its deliveries on o1, and o2 restarts long after its last one
    interval: 1m
    input_series:
      - series: ottla_share_records_exhausted_total{instance="o1"}
        values: 0x10 1x100
      - series: ottla_share_records_exhausted_total{instance="o2"}
        values: 7x10 0x100
    alert_rule_test:
      - {eval_time: 10m, alertname: OttlaShareRecordsExhausted, exp_alerts: []}
      - eval_time: 15m
        alertname: OttlaShareRecordsExhausted
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1}
            exp_annotations:
              summary: "records on o1 have used up their deliveries, so their share group skips them"
              description: "The broker's log has the group, topic, partition and offset. Save the records before retention deletes them."
              runbook: docs/runbooks/deliveries-exhausted.md
      - {eval_time: 75m, alertname: OttlaShareRecordsExhausted, exp_alerts: []}
  - name: dead letters are blocked on o1 until their topic is mended, and on o2 during a takeover
    interval: 1m
    input_series:
      - series: ottla_share_dead_letters_blocked{instance="o1"}
        values: 0x5 3x10 0x10
      - series: ottla_share_dead_letters_blocked{instance="o2"}
        values: 0x10 9x1 0x20
    alert_rule_test:
      - {eval_time: 9m, alertname: OttlaDeadLettersBlocked, exp_alerts: []}
      - eval_time: 12m
        alertname: OttlaDeadLettersBlocked
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1}
            exp_annotations:
              summary: "o1 cannot write 3 dead letters, so their share groups will stop"
              description: "The broker's log has the group and the cause. The records wait, and the broker retries."
              runbook: docs/runbooks/dead-letters-blocked.md
      - {eval_time: 18m, alertname: OttlaDeadLettersBlocked, exp_alerts: []}
  - name: a copy is stuck until it is aborted, and another recovers after a pause
    interval: 1m
    input_series:
      - series: ottla_migration_stalled_seconds{instance="o1", topic="mail"}
        values: 0+60x20 stale
      - series: ottla_migration_stalled_seconds{instance="o1", topic="orders"}
        values: 0+60x9 1x20
    alert_rule_test:
      - {eval_time: 9m, alertname: OttlaMigrationStuck, exp_alerts: []}
      - eval_time: 15m
        alertname: OttlaMigrationStuck
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1, topic: mail}
            exp_annotations:
              summary: "the copy of topic mail has made no progress for 15m 0s"
              description: "The source may delete records before they are copied. The status of the copy names the cause."
              runbook: docs/runbooks/migration-stuck.md
      - {eval_time: 22m, alertname: OttlaMigrationStuck, exp_alerts: []}
  - name: OttlaStandbyLags fires until the standby has caught up
    interval: 1m
    input_series:
      - series: ottla_migration_standby_lag_seconds{instance="o1", topic="mail"}
        values: 0+60x10 1x10
    alert_rule_test:
      - {eval_time: 5m, alertname: OttlaStandbyLags, exp_alerts: []}
      - eval_time: 10m
        alertname: OttlaStandbyLags
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1, topic: mail}
            exp_annotations:
              summary: "the standby of topic mail is 10m 0s behind its source"
              description: "A switch to the standby would lose the records of that time. The status of the copy names the cause."
              runbook: docs/runbooks/migration-stuck.md
      - {eval_time: 12m, alertname: OttlaStandbyLags, exp_alerts: []}
  - name: OttlaMigrationIncomplete fires for a lasting omission
    interval: 1m
    input_series:
      - series: ottla_migration_omissions{instance="o1", kind="topics"}
        values: 1x15 stale
    alert_rule_test:
      - {eval_time: 9m, alertname: OttlaMigrationIncomplete, exp_alerts: []}
      - eval_time: 12m
        alertname: OttlaMigrationIncomplete
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1, kind: topics}
            exp_annotations:
              summary: "a copy on o1 lacks topics of its source"
              description: "They would be lost with the source. The status of the copy names them."
              runbook: docs/runbooks/migration-stuck.md
      - {eval_time: 18m, alertname: OttlaMigrationIncomplete, exp_alerts: []}
  - name: OttlaRecordsLost fires from the first scrape until a restart
    interval: 1m
    input_series:
      - series: ottla_log_missing_offsets_total{instance="o1"}
        values: 3x9 0x9
    alert_rule_test:
      - eval_time: 1m
        alertname: OttlaRecordsLost
        exp_alerts:
          - exp_labels: {severity: critical, instance: o1}
            exp_annotations:
              summary: "acknowledged records are or may be missing on o1"
              description: "Save the broker's log, and follow the runbook before you restart."
              runbook: docs/runbooks/lost-records.md
      - {eval_time: 15m, alertname: OttlaRecordsLost, exp_alerts: []}
  - name: OttlaRecordsLost fires once for a loss that startup found, with or without missing offsets
    interval: 1m
    input_series:
      - series: ottla_log_losses_total{instance="o1"}
        values: 1x9 0x9
      - series: ottla_log_missing_offsets_total{instance="o1"}
        values: 0x4 3x4 0x9
    alert_rule_test:
      - eval_time: 1m
        alertname: OttlaRecordsLost
        exp_alerts: &lost
          - exp_labels: {severity: critical, instance: o1}
            exp_annotations:
              summary: "acknowledged records are or may be missing on o1"
              description: "Save the broker's log, and follow the runbook before you restart."
              runbook: docs/runbooks/lost-records.md
      - {eval_time: 7m, alertname: OttlaRecordsLost, exp_alerts: *lost}
      - {eval_time: 15m, alertname: OttlaRecordsLost, exp_alerts: []}
  - name: OttlaStoreObjectDamaged fires from the first scrape until a restart
    interval: 1m
    input_series:
      - series: ottla_log_damage_errors_total{instance="o1"}
        values: 3x9 0x9
    alert_rule_test:
      - eval_time: 1m
        alertname: OttlaStoreObjectDamaged
        exp_alerts:
          - exp_labels: {severity: critical, instance: o1}
            exp_annotations:
              summary: "o1 needs an object of the store that is missing or corrupt"
              description: "Save the broker's log, and follow the runbook before you restart."
              runbook: docs/runbooks/data-damaged.md
      - {eval_time: 15m, alertname: OttlaStoreObjectDamaged, exp_alerts: []}
  - name: OttlaRemovalHeld fires until the hold is lifted
    interval: 1m
    input_series:
      - series: ottla_removal_held{instance="o1"}
        values: 1x19 0x9
    alert_rule_test:
      - {eval_time: 10m, alertname: OttlaRemovalHeld, exp_alerts: []}
      - eval_time: 16m
        alertname: OttlaRemovalHeld
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1}
            exp_annotations:
              summary: "retention, compaction and expiry are suspended on o1"
              description: "The disk fills up. Review the settings, users and ACLs, then lift log.removal.hold."
              runbook: docs/runbooks/data-damaged.md
      - {eval_time: 25m, alertname: OttlaRemovalHeld, exp_alerts: []}
  - name: OttlaStateDamaged fires from the first scrape until a restart
    interval: 1m
    input_series:
      - series: ottla_producer_state_lost_offsets_total{instance="o1"}
        values: 3x9 0x9
      - series: ottla_group_bad_records_total{instance="o2"}
        values: 3x9 0x9
      - series: ottla_transaction_bad_records_total{instance="o3"}
        values: 3x9 0x9
    alert_rule_test:
      - eval_time: 1m
        alertname: OttlaStateDamaged
        exp_alerts:
          - exp_labels: {severity: warning, instance: o1}
            exp_annotations:
              summary: "state of producers, groups or transactions is lost or unreadable on o1"
              description: "Save the broker's log, and follow the runbook before you restart."
              runbook: docs/runbooks/data-damaged.md
          - exp_labels: {severity: warning, instance: o2}
            exp_annotations:
              summary: "state of producers, groups or transactions is lost or unreadable on o2"
              description: "Save the broker's log, and follow the runbook before you restart."
              runbook: docs/runbooks/data-damaged.md
          - exp_labels: {severity: warning, instance: o3}
            exp_annotations:
              summary: "state of producers, groups or transactions is lost or unreadable on o3"
              description: "Save the broker's log, and follow the runbook before you restart."
              runbook: docs/runbooks/data-damaged.md
      - {eval_time: 15m, alertname: OttlaStateDamaged, exp_alerts: []}
