# Ottla's own endpoint (http.listener, /metrics). Memory does not grow with producers; a leak still costs requests and disk, and
# is somebody's mistake.
groups:
  - name: ottla-producers
    rules:
      # The controller issues the ids of a whole cluster, so each of its brokers gets the Produce requests of all.
      - record: instance:ottla_cluster_produce:rate15m
        expr: (0 * ottla_cluster_serves + on (job, namespace, cluster) group_left () sum by (job, namespace, cluster) (rate(ottla_requests_total{api="Produce"}[15m]) and ignoring (api) ottla_cluster_serves)) or sum without (api) (rate(ottla_requests_total{api="Produce"}[15m]))
      - alert: OttlaProducersRecreated
        expr: rate(ottla_producer_ids_issued_total[15m]) / (instance:ottla_cluster_produce:rate15m > 0) > 0.05 and rate(ottla_producer_ids_issued_total[15m]) > 1 / 60
        for: 30m
        labels: {severity: warning, horseman: H1}
        annotations:
          summary: "{{ $value | humanizePercentage }} as many producer ids as produce requests on {{ $labels.instance }}"
          description: "Ottla's memory is not at risk. Find the leaking application before it writes to another cluster: ottla investigate --bootstrap BROKER:9092"
          runbook: docs/runbooks/H1.md
      # The broker decides what a leak is, as for `ottla producers top` and the console. The range bridges pauses of a leak.
      - alert: OttlaProducerSourceLeaks
        expr: max_over_time(ottla_producer_source_leaked[5m]) > 0
        for: 30m
        labels: {severity: warning, horseman: H1}
        annotations:
          summary: "user {{ $labels.user }} with client id {{ $labels.client_id }} creates {{ $value | humanize }} producers in 5 minutes on {{ $labels.instance }}"
          description: "Run: ottla producers top --bootstrap BROKER:9092"
          runbook: docs/runbooks/source-leaks.md
      # The cold store can exceed its share a little while it flushes.
      - alert: OttlaProducerMemoryOverBudget
        expr: sum without (share) (ottla_producer_memory_bytes) + ottla_cold_memory_bytes > 1.15 * ottla_producer_memory_budget_bytes
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "producers take more memory than producer.state.memory.bytes on {{ $labels.instance }}"
          description: "Report this as a bug, and include the output of /metrics."
          runbook: docs/runbooks/producer-memory.md
      - alert: OttlaProducerCheckpointOld
        expr: ottla_producer_checkpoint_age_seconds > 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "a producer checkpoint on {{ $labels.instance }} is {{ $value | humanizeDuration }} old; the next startup must replay the log from that point"
          description: "The disk may be slow. Check its latency."
          runbook: docs/runbooks/checkpoint-old.md
  - name: ottla-retention
    rules:
      # A topic's series begins with its first loss, of which increase() sees nothing: the second half does. Its range
      # keeps a failed scrape from making an old loss look new an hour later.
      - alert: OttlaRecordsOldWhenWritten
        expr: increase(ottla_log_deleted_bytes_total{reason="old_when_written"}[1h]) > 0 or (ottla_log_deleted_bytes_total{reason="old_when_written"} unless ottla_log_deleted_bytes_total{reason="old_when_written"} == last_over_time(ottla_log_deleted_bytes_total{reason="old_when_written"}[1d] offset 1h))
        labels: {severity: warning}
        annotations:
          summary: "retention deletes new records of {{ $labels.topic }} on {{ $labels.instance }}: their timestamps are older than retention.ms"
          description: "Check whether the producer sets timestamps in seconds instead of milliseconds. To use the broker's clock, set message.timestamp.type=LogAppendTime."
          runbook: docs/runbooks/old-records.md
      - alert: OttlaRemovalHeld
        expr: ottla_removal_held == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "retention, compaction and expiry are suspended on {{ $labels.instance }}"
          description: "The disk fills up. Review the settings, users and ACLs, then lift log.removal.hold."
          runbook: docs/runbooks/data-damaged.md
  - name: ottla-erasure
    rules:
      # Each broker reports the time of the whole cluster, and the latest report is the best one.
      - alert: OttlaErasureOverdue
        expr: |
          time() - (max by (job, namespace, cluster) (max_over_time(ottla_erasure_before_timestamp_seconds[1d])) > 0)
            > max by (job, namespace, cluster) (ottla_erasure_limit_seconds)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "records that were deleted {{ $value | humanizeDuration }} ago may still be stored"
          description: "To see the reason, open Cluster in the console, or run: ottla cluster status --store STORE"
          runbook: docs/runbooks/erasure-overdue.md
      # If a bucket keeps deleted objects for a limited period, the time is unknown until that has passed once.
      - alert: OttlaErasureUnknown
        expr: |
          max by (job, namespace, cluster) (max_over_time(ottla_erasure_before_timestamp_seconds[15m])) == 0
            unless max by (job, namespace, cluster) (ottla_store_erasure_wait_seconds) > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "for a day, it has been unknown which deleted records are gone"
          description: "To see the reason, open Cluster in the console, or run: ottla cluster status --store STORE"
          runbook: docs/runbooks/erasure-overdue.md
  # A takeover interrupts the series of a group, and moves them to another broker. So these rules drop the label instance,
  # and their short ranges bridge the gap.
  - name: ottla-groups
    rules:
      - record: group:ottla_group_abandoned:max5m
        expr: max by (job, namespace, cluster, group) (max_over_time(ottla_group_abandoned[5m]))
      # The range also covers the pauses of a consumer that crashes and restarts.
      - record: group:ottla_group_active_members:any5m
        expr: max by (job, namespace, cluster, group) (max_over_time(ottla_group_active_members[5m])) > bool 0
      # The range covers the moments in which a crashing consumer subscribes.
      - record: group_topic:ottla_group_unsubscribed:max5m
        expr: max by (job, namespace, cluster, group, topic) (max_over_time(ottla_group_unsubscribed[5m]))
      - record: group_topic:ottla_group_lost_records_total:max
        expr: max by (job, namespace, cluster, group, topic) (ottla_group_lost_records_total > 0)
      # A batch job starts with a position that has not moved since its last run, and may commit only at its end. The
      # last part exempts it, as a group that had no members for most of the last 12 hours. The groups that
      # kafka-console-consumer.sh creates never commit. Add your own such groups to the pattern.
      - alert: OttlaGroupStalled
        expr: max by (job, namespace, cluster, group, topic) (last_over_time(ottla_group_stalled_seconds{group!~"console-consumer-[0-9]+"}[3m])) > 10 * 60 and ignoring (topic) group:ottla_group_active_members:any5m == 1 and ignoring (topic) avg_over_time(group:ottla_group_active_members:any5m[12h]) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "group {{ $labels.group }} has members, but has not advanced in a partition of {{ $labels.topic }} for {{ $value | humanizeDuration }}"
          description: "Unread records are waiting. To find the partition and its member, run: ottla group describe GROUP"
          runbook: docs/runbooks/group-stalled.md
      # A dead consumer looks like a retired topic if the group has other members, so that state exempts from no alert.
      # This one replaces OttlaGroupStalled there. Its wait outlasts a rollout and the range of the mark.
      - alert: OttlaGroupUnsubscribed
        expr: max by (job, namespace, cluster, group, topic) (last_over_time(ottla_group_lag_offsets[3m])) > 0 and group_topic:ottla_group_unsubscribed:max5m == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "group {{ $labels.group }} has unread records in {{ $labels.topic }}, but none of its members subscribes to it"
          description: "Its consumer has died, or the topic is retired. Check for a dead consumer before you delete the offsets."
          runbook: docs/runbooks/group-unsubscribed.md
      # The records of a backfill are near retention when they arrive, so a group that keeps up is exempt. An abandoned
      # group is not, because a monthly job looks the same.
      - alert: OttlaGroupNearRetention
        expr: min by (job, namespace, cluster, group, topic) (last_over_time(ottla_group_retention_left_seconds[3m]) < last_over_time(ottla_group_retention_seconds[3m]) / 4) unless min by (job, namespace, cluster, group, topic) (last_over_time(ottla_group_keeps_up[3m])) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "in {{ $value | humanizeDuration }}, retention reaches records of {{ $labels.topic }} that group {{ $labels.group }} has not read"
          description: "Raise the topic's retention to gain time, and then let the group catch up. If no member subscribes to the topic, its consumer has died or the topic is retired: check for a dead consumer before you delete the offsets."
          runbook: docs/runbooks/group-retention.md
      # increase() misses a loss that precedes the first scrape of a series. The second half finds it, unless the former
      # broker of the group had reported as much.
      - alert: OttlaGroupLostRecords
        expr: (sum by (job, namespace, cluster, group, topic) (increase(ottla_group_lost_records_total[1h])) > 0 or group_topic:ottla_group_lost_records_total:max > (max_over_time(group_topic:ottla_group_lost_records_total:max[1d] offset 1h) or 0 * group_topic:ottla_group_lost_records_total:max)) and ignoring (topic) group:ottla_group_abandoned:max5m == 0
        labels: {severity: critical}
        annotations:
          summary: "retention has deleted records of {{ $labels.topic }} that group {{ $labels.group }} had not read"
          description: "The group may also have skipped the records that remain: ottla group describe GROUP prints the reset that reads them. The loss continues until you raise the topic's retention, or the group catches up. If no member subscribes to the topic, its consumer has died or the topic is retired: check for a dead consumer before you delete the offsets."
          runbook: docs/runbooks/group-retention.md
      # A single burst leaves the range before the alert fires.
      - alert: OttlaDeadLettersKeepComing
        expr: sum by (job, namespace, cluster, group) (increase(ottla_group_dead_letters_total[15m])) > 0 and group:ottla_group_abandoned:max5m == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "jobs of share group {{ $labels.group }} keep becoming dead letters"
          description: "Its lag does not show this, because a failed job counts as finished. The dead letters name the cause."
          runbook: docs/runbooks/dead-letters-keep-coming.md
      # A group becomes a service when it has had members for most of the last 12 hours. It must be that old, or the first
      # run of a job would count. It remains a service until it is seen to advance without meeting that condition. So
      # neither a long outage nor a failed restart ends OttlaGroupDown.
      - record: group:ottla_group_is_service:bool
        expr: ((avg_over_time(group:ottla_group_active_members:any5m[12h]) > bool 0.5) == 1 and group:ottla_group_active_members:any5m offset 12h) or 0 * (group:ottla_group_active_members:any5m == 1 and max by (job, namespace, cluster, group) (ottla_group_stalled_seconds) < 60) or (last_over_time(group:ottla_group_is_service:bool[1d]) and group:ottla_group_active_members:any5m)
      # The next three alerts exempt the groups that tools name at random, and never use again. Add yours to the patterns.
      - alert: OttlaGroupDown
        expr: max by (job, namespace, cluster, group, topic) (last_over_time(ottla_group_stalled_seconds{group!~"(console|perf)-consumer-[0-9]+|anonymous[.].+"}[3m])) > 600 and ignoring (topic) group:ottla_group_active_members:any5m == 0 and ignoring (topic) group:ottla_group_is_service:bool == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "group {{ $labels.group }} has lost all its members, and records of {{ $labels.topic }} are waiting"
          description: "It had members for most of the 12 hours before. Start the application, or delete the group if it is retired."
          runbook: docs/runbooks/group-down.md
      # Half of the default retention is longer than a weekend, both before the alert and after it. An abandoned group is
      # not exempt, because with the defaults its offsets expire at the moment when it becomes one.
      - alert: OttlaGroupOffsetsExpireSoon
        expr: min by (job, namespace, cluster, group, topic) (last_over_time(ottla_group_expiry_left_seconds{group!~"(console|perf)-consumer-[0-9]+|anonymous[.].+"}[3m]) < last_over_time(ottla_group_expiry_seconds[3m]) / 2)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "in {{ $value | humanizeDuration }}, group {{ $labels.group }} loses its offsets in {{ $labels.topic }}, where it has unread records"
          description: "A consumer with auto.offset.reset=latest then skips those records. Start the application, or save and renew the offsets. If no member subscribes to the topic, its consumer has died or the topic is retired: check for a dead consumer before you delete the offsets."
          runbook: docs/runbooks/group-expiry.md
      # The series of a group end with its offsets. The counter tells an expiry from a rescue at the last moment.
      - alert: OttlaGroupOffsetsExpired
        expr: min by (job, namespace, cluster, group, topic) (last_over_time(ottla_group_expiry_left_seconds{group!~"(console|perf)-consumer-[0-9]+|anonymous[.].+"}[1h])) < 300 unless max by (job, namespace, cluster, group, topic) (ottla_group_expiry_left_seconds) and on (job, namespace, cluster) increase(ottla_group_offsets_expired_unread_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "the offsets of group {{ $labels.group }} in {{ $labels.topic }} have expired before it read all records"
          description: "Restore them from the broker's log before the application starts. With auto.offset.reset=latest, it skips the unread records. If the group has other members, the consumer of this topic has died or the topic is retired: check for a dead consumer first."
          runbook: docs/runbooks/group-expiry.md
  - name: ottla-share-groups
    rules:
      # increase() misses the records that are skipped between the start of a broker and its first scrape.
      - alert: OttlaShareRecordsExhausted
        expr: increase(ottla_share_records_exhausted_total[1h]) > 0 or (ottla_share_records_exhausted_total > 0 and time() - process_start_time_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: "records on {{ $labels.instance }} have used up their deliveries, so their share group skips them"
          description: "The broker's log has the group, topic, partition and offset. Save the records before retention deletes them."
          runbook: docs/runbooks/deliveries-exhausted.md
      - alert: OttlaDeadLettersBlocked
        expr: ottla_share_dead_letters_blocked > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write {{ $value }} dead letters, so their share groups will stop"
          description: "The broker's log has the group and the cause. The records wait, and the broker retries."
          runbook: docs/runbooks/dead-letters-blocked.md
  - name: ottla-migration
    rules:
      - alert: OttlaMigrationStuck
        expr: ottla_migration_stalled_seconds > 600
        labels: {severity: warning}
        annotations:
          summary: "the copy of topic {{ $labels.topic }} has made no progress for {{ $value | humanizeDuration }}"
          description: "The source may delete records before they are copied. The status of the copy names the cause."
          runbook: docs/runbooks/migration-stuck.md
      - alert: OttlaStandbyLags
        expr: ottla_migration_standby_lag_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the standby of topic {{ $labels.topic }} is {{ $value | humanizeDuration }} behind its source"
          description: "A switch to the standby would lose the records of that time. The status of the copy names the cause."
          runbook: docs/runbooks/migration-stuck.md
      - alert: OttlaMigrationIncomplete
        expr: ottla_migration_omissions > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "a copy on {{ $labels.instance }} lacks {{ $labels.kind }} of its source"
          description: "They would be lost with the source. The status of the copy names them."
          runbook: docs/runbooks/migration-stuck.md
  - name: ottla-disk
    rules:
      - alert: OttlaAppendsRefused
        expr: ottla_log_appends_refused == 1 and ottla_log_offline == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "writes are rejected on {{ $labels.instance }}, usually because the disk is full; see /readyz for the cause"
          description: "Producers retry until disk space is free. Groups, queues and transactions stop too when half of log.free.disk.min.bytes is used; ottla_log_state_appends_refused is then 1."
          runbook: docs/runbooks/disk-full.md
      # Below log.free.disk.min.bytes no record is appended. A cluster's broker reports 0 for both gauges while it serves
      # no data, so the trend ignores zeros.
      - alert: OttlaDiskFillsUp
        expr: (predict_linear((ottla_log_free_bytes > 0)[1h:1m], 4 * 3600) < ottla_log_free_min_bytes and ottla_log_free_bytes > 0) or ottla_log_free_bytes < 2 * ottla_log_free_min_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} will soon be full, and writes will then be rejected"
          description: "Free space is near log.free.disk.min.bytes, or will be within 4 hours at the rate of the last hour."
          runbook: docs/runbooks/disk-full.md
      - alert: OttlaDataDirectoryOffline
        expr: ottla_log_offline == 1
        labels: {severity: critical}
        annotations:
          summary: "the data directory of {{ $labels.instance }} is offline: nothing is written or acknowledged until a restart"
          description: "A write or an fsync failed. Check the disk, and then restart the broker."
          runbook: docs/runbooks/offline.md
  - name: ottla-single-broker
    rules:
      # A target is a single broker if, within the last day, it exported a series of every broker but none of a cluster.
      # After that day, the alert sustains itself for as long as the target is down.
      - alert: OttlaBrokerDown
        expr: (up == 0 and ignoring (alertname, alertstate, severity) (last_over_time(ottla_log_offline[1d]) or last_over_time(ALERTS{alertname="OttlaBrokerDown"}[6h]))) unless last_over_time(ottla_cluster_serves[1d])
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "the broker {{ $labels.instance }} is down, or cannot be scraped"
          description: "If it is down, clients can neither write nor read. Check its process and its log."
          runbook: docs/runbooks/broker-down.md
  - name: ottla-damage
    rules:
      # Startup finds most damage before the first scrape, where increase() would miss it. So these rules test the value.
      - alert: OttlaRecordsLost
        expr: ottla_log_missing_offsets_total > 0 or ottla_log_losses_total > 0
        labels: {severity: critical}
        annotations:
          summary: "acknowledged records are or may be missing on {{ $labels.instance }}"
          description: "Save the broker's log, and follow the runbook before you restart."
          runbook: docs/runbooks/lost-records.md
      - alert: OttlaStoreObjectDamaged
        expr: ottla_log_damage_errors_total > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} needs an object of the store that is missing or corrupt"
          description: "Save the broker's log, and follow the runbook before you restart."
          runbook: docs/runbooks/data-damaged.md
      - alert: OttlaStateDamaged
        expr: ottla_producer_state_lost_offsets_total > 0 or ottla_group_bad_records_total > 0 or ottla_transaction_bad_records_total > 0
        labels: {severity: warning}
        annotations:
          summary: "state of producers, groups or transactions is lost or unreadable on {{ $labels.instance }}"
          description: "Save the broker's log, and follow the runbook before you restart."
          runbook: docs/runbooks/data-damaged.md
  - name: ottla-transactions
    rules:
      # The broker aborts a transaction that takes longer than its timeout, and no timeout is above transaction.max.timeout.ms.
      - alert: OttlaTransactionHangs
        expr: ottla_transaction_stable_stuck_seconds > ottla_transaction_timeout_max_seconds
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "consumers with read_committed have been blocked for {{ $value | humanizeDuration }} on {{ $labels.instance }}: a transaction hangs"
          description: "To find the transaction and the command that ends it, run: ottla txn hanging --bootstrap BROKER:9092"
          runbook: docs/runbooks/transaction-hangs.md
  - name: ottla-connections
    rules:
      # From the same share on, the console names the client with the most connections.
      - alert: OttlaConnectionsNearLimit
        expr: ottla_server_connections / ottla_server_connections_limit >= 0.8 or ottla_server_connections_of_busiest_ip / ottla_server_connections_per_ip_limit >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "clients use {{ $value | humanizePercentage }} of a connection limit on {{ $labels.instance }}"
          description: "To find the client that holds them, open the broker's console, or run: ottla producers top --bootstrap BROKER:9092"
          runbook: docs/runbooks/connections.md
  - name: ottla-scraper
    rules:
      # A broker also withholds the series while it has no contact with the controller, which is usually brief.
      - alert: OttlaMetricsWithheld
        expr: ottla_metrics_names_withheld > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} withholds the series of topics and groups from Prometheus, so their alerts cannot fire"
          description: "Give the scraper a login, and DESCRIBE on the cluster."
          runbook: docs/runbooks/metrics-withheld.md
  - name: ottla-certificates
    rules:
      # The last part keeps quiet about certificates that are made for days and renewed in time.
      - alert: OttlaCertificateEndsSoon
        expr: ottla_certificate_remaining_seconds > 0 and ottla_certificate_remaining_seconds < 14 * 86400 and ottla_certificate_remaining_seconds < ottla_certificate_lifetime_seconds / 4
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the certificate of listener {{ $labels.listener }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Replace the certificate file. The broker reloads it without a restart."
          runbook: docs/runbooks/certificate.md
      - alert: OttlaCertificateEnded
        expr: ottla_certificate_remaining_seconds <= 0
        labels: {severity: critical}
        annotations:
          summary: "the certificate of listener {{ $labels.listener }} on {{ $labels.instance }} has expired, so clients reject it"
          description: "Replace the certificate file. The broker reloads it without a restart."
          runbook: docs/runbooks/certificate.md
  # Only brokers with store.log export these series.
  - name: ottla-database
    rules:
      - alert: OttlaDatabaseFailing
        expr: (ottla_database_usable == 0 or ottla_database_failing_seconds > 5) unless ottla_database_rows_lost == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use the database of store.log"
          description: "Writes are slower, and the volumes of a broker that dies may have to wait. At store level 2, all writes wait. To see the error, run: ottla cluster status --store STORE"
          runbook: docs/runbooks/database.md
      - alert: OttlaDatabaseRowsLost
        expr: max by (job, namespace, cluster) (ottla_database_rows_lost) == 1
        labels: {severity: critical}
        annotations:
          summary: "the database lacks the last commits of a volume's former owner, or is the wrong one"
          description: "Volumes may be stopped. Keep the disk of the former primary, and follow the runbook before you restart a broker."
          runbook: docs/runbooks/database.md
      # The counter may rise before the first scrape, where increase() would miss it. After a restart, it may also reach
      # its former value. The range bridges failed scrapes.
      - alert: OttlaDatabaseFailedOver
        expr: ottla_database_possible_losses_total > 0 unless (ottla_database_possible_losses_total == last_over_time(ottla_database_possible_losses_total[1d] offset 1h) unless time() - process_start_time_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has continued the volume of a dead broker after a failover of the database"
          description: "Nothing is lost if the synchronous standby was promoted. Check that it was."
          runbook: docs/runbooks/database.md
      # A database that comes and goes would restart the wait of an alert, so these rules use the share of the time. A
      # handover bypasses the database only for a moment. The second half ends the alert soon after a repair.
      - record: cluster:ottla_database_bypassed:any
        expr: max by (job, namespace, cluster, reason) (ottla_database_bypassed_volumes) > bool 0
      - record: cluster:ottla_database_bypassed:often
        expr: avg_over_time(cluster:ottla_database_bypassed:any[20m]) > 0.2 and max_over_time(cluster:ottla_database_bypassed:any[5m]) > 0
      - alert: OttlaDatabaseBypassed
        expr: cluster:ottla_database_bypassed:often{reason="database"}
        for: 5m
        labels: {severity: warning, reason: database}
        annotations:
          summary: "the cluster is slow: the database fails or keeps failing, so volumes commit to the store"
          description: "Nothing is lost. The brokers' logs have the cause. Also run: ottla cluster status --store STORE"
          runbook: docs/runbooks/database.md
      # The brokers also differ during a rolling change of store.log, which should be over by then.
      - alert: OttlaDatabaseBypassed
        expr: cluster:ottla_database_bypassed:often{reason="brokers"}
        for: 30m
        labels: {severity: warning, reason: brokers}
        annotations:
          summary: "the cluster is slow: not all brokers can use the same database, so volumes commit to the store"
          description: "Nothing is lost. Compare the databases of the brokers: ottla cluster status --store STORE"
          runbook: docs/runbooks/database.md
      - alert: OttlaDatabaseBypassed
        expr: cluster:ottla_database_bypassed:often{reason="former_rows"}
        for: 5m
        labels: {severity: warning, reason: former_rows}
        annotations:
          summary: "the cluster is slow: too many former rows are not deleted, so volumes commit to the store"
          description: "Nothing is lost. If a former database is gone for good, run: ottla cluster forget-database --store STORE"
          runbook: docs/runbooks/database.md
      # A volume leaves the database only if a commit takes 3 seconds; OttlaDatabaseBypassed covers that. The mean is
      # that of each broker, because a slow one makes few commits. Without commits it is NaN, and the wait outlasts the
      # range, so that a single slow commit does not count.
      - alert: OttlaDatabaseSlow
        expr: >-
          max by (job, namespace, cluster)
          (rate(ottla_database_commit_seconds_sum[5m]) / rate(ottla_database_commit_seconds_count[5m]) > 0.5)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the cluster is slow: a commit to the database takes {{ $value | humanizeDuration }} on average"
          description: "Nothing is lost, but each acknowledgement waits that long. Check the disks of the primary and its synchronous standby, and the network."
          runbook: docs/runbooks/database.md
      # The gauge is also 0 until a broker has reached the server.
      - alert: OttlaDatabaseWithoutStandby
        expr: max by (job, namespace, cluster) (ottla_database_synchronous_standby == 0 and ottla_database_usable == 1) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the database has no synchronous standby, so its failover can lose acknowledged records"
          description: "Name one in synchronous_standby_names. If your provider replicates the storage synchronously, add synchronous_storage=true to store.log."
          runbook: docs/runbooks/database.md
      # The wait leaves time to rotate a password.
      - alert: OttlaDatabaseLoginRefused
        expr: ottla_database_login_refused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the database refuses new connections of {{ $labels.instance }}"
          description: "The broker loses the database when its open connections end. The password was probably changed."
          runbook: docs/runbooks/database.md
      # With autovacuum alone, a table reaches about 2 GB under full load.
      - alert: OttlaDatabaseTableBloated
        expr: max by (job, namespace, cluster) (ottla_database_table_bytes) > 6 * 2 ^ 30
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the table ottla_log takes {{ $value | humanize1024 }}B, and may fill the disk of the database"
          description: "Look for a long transaction in any database of the server, a stale replication slot, or hot_standby_feedback. Then shrink the table."
          runbook: docs/runbooks/database.md
      - alert: OttlaBundlesLate
        expr: ottla_database_unbundled_age_seconds > 20
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "commits of {{ $labels.instance }} do not reach the object store"
          description: "After 45 seconds, writes to a volume wait. Check the store and the network to it."
          runbook: docs/runbooks/database.md
  # Brokers count as one cluster if they have the same labels job, namespace and cluster; any of these may be missing.
  # Single brokers export none of these series.
  - name: ottla-cluster
    rules:
      # Only the controller counts these volumes, and it may change while the alert is pending.
      - alert: OttlaVolumesUnserved
        expr: max by (job, namespace, cluster) (ottla_volumes_unserved) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "no broker serves {{ $value }} of the cluster's volumes: their partitions and coordinators are unavailable"
          description: "Run: ottla cluster status --store STORE"
          runbook: docs/runbooks/volume-unserved.md
      # Only the controller exports the next two series. The range keeps an alert pending while the controller changes.
      - alert: OttlaBrokerUnfit
        expr: max by (job, namespace, cluster, broker) (max_over_time(ottla_cluster_broker_unfit[2m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "broker {{ $labels.broker }} is unfit for volumes, so the cluster has one broker less to rely on"
          description: "To see the reason, run: ottla cluster status --store STORE"
          runbook: docs/runbooks/broker-unfit.md
      # One broker's finding is enough, because another may not have written an object that the rule covers.
      - alert: OttlaBucketSettingHarmful
        expr: max by (job, namespace, cluster, setting) (max_over_time(ottla_store_bucket_setting_state{state="harmful"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "a setting of the bucket destroys or retains data: {{ $labels.setting }}"
          description: "With expiry or archive, act before the rule does. To see the setting, run: ottla cluster status --store STORE"
          runbook: docs/runbooks/bucket-settings.md
      # Settings also differ during a rolling change, which should be over by then.
      - alert: OttlaSettingsDiffer
        expr: max by (job, namespace, cluster, difference) (max_over_time(ottla_cluster_setting_difference_info[2m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the settings of the brokers differ: {{ $labels.difference }}"
          description: "To see the values, run: ottla cluster status --store STORE. Decide which value is right before you restart a broker: a shorter retention deletes records once all brokers have it."
          runbook: docs/runbooks/settings-differ.md
      # The cluster is remembered for a day, so that the alert also fires when no broker can be scraped. A pod
      # that now belongs to a working cluster does not count, because a change of its job must not page for that day.
      # After that day, the alert sustains itself for as long as targets are down.
      - alert: OttlaNoBrokerServes
        expr: count by (job, namespace, cluster) ((last_over_time(ottla_cluster_serves[1d]) unless on (namespace, cluster, pod) (ottla_cluster_serves{pod!=""} and on (job, namespace, cluster) ottla_cluster_serves == 1)) or (up == 0 and on (job, namespace, cluster) last_over_time(ALERTS{alertname="OttlaNoBrokerServes"}[6h]))) unless on (job, namespace, cluster) ottla_cluster_serves == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "no broker of the cluster serves: clients can neither write nor read"
          description: "All brokers stand by, are down, or cannot be scraped. Run: ottla cluster status --store STORE"
          runbook: docs/runbooks/no-broker-serves.md
      # A failed scrape counts too: without a controller, a broker cannot check the password for /metrics.
      # If the cluster has no controller at all, only OttlaNoBrokerServes fires. The alert sustains itself likewise.
      - alert: OttlaBrokerWithoutController
        expr: (ottla_controller_contact_age_seconds >= 30 or (up == 0 and ignoring (alertname, alertstate, severity) (last_over_time(ottla_controller_contact_age_seconds[1d]) or last_over_time(ALERTS{alertname="OttlaBrokerWithoutController"}[6h])))) and on (job, namespace, cluster) ottla_cluster_serves == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no contact with the controller, or cannot be scraped"
          description: "A broker without contact accepts no clients. Check its /readyz, and that it reaches the controller on store.peer.port."
          runbook: docs/runbooks/no-controller.md
      # Each broker reports its own volumes. The sums exist only while they cover all volumes. Brokers are not scraped
      # at the same moment, so a volume that moves may count twice or not at all; the medians ignore that.
      - record: cluster:ottla_store_needed_bytes:sum
        expr: sum by (job, namespace, cluster) (ottla_store_needed_bytes) unless on (job, namespace, cluster) ottla_volumes_unserved > 0
      - record: cluster:ottla_store_size_bytes:sum
        expr: (sum by (job, namespace, cluster) (ottla_store_size_bytes) and cluster:ottla_store_needed_bytes:sum) unless on (job, namespace, cluster) (ottla_store_needed_bytes unless ottla_store_size_bytes)
      - record: cluster:ottla_store_needed_bytes:median15m
        expr: quantile_over_time(0.5, cluster:ottla_store_needed_bytes:sum[15m]) and cluster:ottla_store_needed_bytes:sum
      - record: cluster:ottla_store_size_bytes:median15m
        expr: quantile_over_time(0.5, cluster:ottla_store_size_bytes:sum[15m]) and cluster:ottla_store_size_bytes:sum
      - record: cluster:ottla_store_size_bytes:growth1d
        expr: last_over_time(cluster:ottla_store_size_bytes:sum[10m]) - min_over_time(cluster:ottla_store_size_bytes:median15m[1d])
      - record: cluster:ottla_store_needed_bytes:range1d
        expr: max_over_time(cluster:ottla_store_needed_bytes:median15m[1d]) - min_over_time(cluster:ottla_store_needed_bytes:median15m[1d])
      - record: cluster:ottla_store_delete_delay_seconds:max
        expr: max by (job, namespace, cluster) (last_over_time(ottla_store_delete_delay_seconds[10m]))
      # What a healthy store may hold only because of the delay: the uploads of that time, at the rate of the day's
      # busiest hour. A sweep runs ten times in each delay, and the extra hour covers the wait for a checkpoint.
      - record: cluster:ottla_store_delayed_bytes:max1d
        expr: max_over_time(sum by (job, namespace, cluster) (rate(ottla_store_bytes_total{direction="sent"}[1h]))[1d:5m]) * (1.1 * cluster:ottla_store_delete_delay_seconds:max + 3600)
      # Topics count twice, because an object is kept while half of it is needed.
      - alert: OttlaStoreGrows
        expr: cluster:ottla_store_size_bytes:growth1d > 2 * cluster:ottla_store_needed_bytes:range1d + cluster:ottla_store_delayed_bytes:max1d + 2 ^ 30
        for: 30m
        labels: {severity: warning, cause: size}
        annotations:
          summary: "the store has grown by {{ $value | humanize1024 }}B within a day, which its topics do not explain"
          description: "No data is at risk, but storage costs rise. Look for failed checkpoints in the brokers' logs."
          runbook: docs/runbooks/store-grows.md
      # When a broker last had all its volumes swept or, before that, when it started to serve.
      - record: instance:ottla_store_swept_timestamp_seconds:last
        expr: ottla_store_last_sweep_timestamp_seconds > 0 or (last_over_time(instance:ottla_store_swept_timestamp_seconds:last[10m]) and ottla_store_last_sweep_timestamp_seconds) or timestamp(ottla_store_last_sweep_timestamp_seconds)
      # Without a sweep nothing is deleted, and the size of the store is unknown. A new owner reports 0 until its first
      # sweep, so the sweeps of earlier owners count too. The second half finds one broker that fails among others.
      - alert: OttlaStoreGrows
        expr: time() - max by (job, namespace, cluster) (max_over_time(ottla_store_last_sweep_timestamp_seconds[1d])) > cluster:ottla_store_delete_delay_seconds:max / 5 + 1800 or time() - min by (job, namespace, cluster) (instance:ottla_store_swept_timestamp_seconds:last) > cluster:ottla_store_delete_delay_seconds:max / 5 + 1800
        for: 30m
        labels: {severity: warning, cause: sweep}
        annotations:
          summary: "sweeps of the store fail: objects that are no longer needed may never be deleted"
          description: "No data is at risk, but storage costs rise. Check that the brokers may list and delete objects."
          runbook: docs/runbooks/store-grows.md
