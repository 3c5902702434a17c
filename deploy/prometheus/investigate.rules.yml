# `ottla investigate watch`: right for any vendor, and it names the topic.
groups:
  - name: ottla-investigate
    rules:
      # A failed scan sets the level to 3, and a storm makes scans fail. So the last verdict holds until
      # KafkaInvestigationBlind fires.
      - record: cluster:ottla_investigate_level:conclusive
        expr: ottla_investigate_level < 3
      # A single reading covers a minute, in which a slow leak may create no producer, and is absent after a failed scan.
      - record: cluster:ottla_investigate_births_per_second:avg15m
        expr: avg_over_time(ottla_investigate_births_per_second[15m])
      - alert: KafkaProducerStormFound
        expr: last_over_time(cluster:ottla_investigate_level:conclusive[30m]) == 2
        for: 10m
        labels: {severity: critical, horseman: H1}
        annotations:
          summary: "cluster {{ $labels.cluster }}: a leak of producers, transactional ids or consumer groups threatens to fill a broker's heap"
          description: "Run: ottla investigate --bootstrap BROKER:9092, and apply the first remedy in its report. If it names consumer groups, follow docs/runbooks/groups.md"
          runbook: docs/runbooks/H1.md
      - alert: KafkaProducerLeakArmed
        expr: last_over_time(cluster:ottla_investigate_level:conclusive[30m]) == 1
        for: 6h
        labels: {severity: warning, horseman: H1}
        annotations:
          summary: "cluster {{ $labels.cluster }}: some of the conditions for a producer storm are present"
          description: "Run: ottla investigate --bootstrap BROKER:9092"
          runbook: docs/runbooks/H1.md
      - alert: KafkaTopicHasNewbornProducers
        expr: ottla_investigate_newborn_ratio > 0.5 and on (cluster) cluster:ottla_investigate_births_per_second:avg15m > 1 / 60
        for: 1h
        labels: {severity: warning, horseman: H1}
        annotations:
          summary: "topic {{ $labels.topic }} of {{ $labels.cluster }}: {{ $value | humanizePercentage }} of its producers were created just before they wrote"
          description: "Run: ottla investigate --bootstrap BROKER:9092 --topic {{ $labels.topic }}"
          runbook: docs/runbooks/H1.md
      - alert: KafkaInitProducerIdPerProduce
        expr: ottla_investigate_init_producer_id_per_produce > 0.05 and on (cluster) cluster:ottla_investigate_births_per_second:avg15m > 1 / 60
        for: 30m
        labels: {severity: warning, horseman: H1}
        annotations:
          summary: "cluster {{ $labels.cluster }}: {{ $value | humanizePercentage }} as many producer ids as produce requests"
          description: "Run: ottla investigate --bootstrap BROKER:9092"
          runbook: docs/runbooks/H1.md
      # known="false": nothing told the heap's size, and 6 GiB is assumed; that is no reason to wake anybody.
      - alert: KafkaProducerPlateauLarge
        expr: ottla_investigate_plateau_heap_bytes / on (cluster, broker) group_left () ottla_investigate_heap_max_bytes{known="true"} > 0.25
        for: 1h
        labels: {severity: warning, horseman: H3}
        annotations:
          summary: "broker {{ $labels.broker }} of {{ $labels.cluster }}: producers will take {{ $value | humanizePercentage }} of the heap at the current rate of new producers"
          description: "Shorten the expiration of producer state. For details, run: ottla investigate explain H3"
          runbook: docs/runbooks/H3.md
      - alert: KafkaHeapFullOfProducersThisWeek
        expr: ottla_investigate_time_to_oom_seconds < 7 * 86400 and on (cluster, broker) ottla_investigate_heap_max_bytes{known="true"}
        for: 1h
        labels: {severity: warning, horseman: H3}
        annotations:
          summary: "broker {{ $labels.broker }} of {{ $labels.cluster }} can run out of memory in {{ $value | humanizeDuration }} in the worst case"
          description: "Run: ottla investigate --bootstrap BROKER:9092 --heap SIZE"
          runbook: docs/runbooks/H3.md
      - alert: KafkaHeapFullOfProducersToday
        expr: ottla_investigate_time_to_oom_seconds < 86400 and on (cluster, broker) ottla_investigate_heap_max_bytes{known="true"}
        for: 10m
        labels: {severity: critical, horseman: H3}
        annotations:
          summary: "broker {{ $labels.broker }} of {{ $labels.cluster }} can run out of memory in {{ $value | humanizeDuration }} in the worst case"
          description: "Scan now. If the report names consumer groups, follow docs/runbooks/groups.md; otherwise apply its first remedy. Run: ottla investigate --bootstrap BROKER:9092 --heap SIZE"
          runbook: docs/runbooks/H3.md
      - alert: KafkaRestartUnsafe
        expr: ottla_investigate_restart_unsafe{version="current"} == 1
        for: 10m
        labels: {severity: warning, horseman: H3}
        annotations:
          summary: "a broker of {{ $labels.cluster }} may not start again after a crash or a restart, because of the producers in its logs"
          description: "Do not restart or upgrade a broker. Run: ottla investigate --bootstrap BROKER:9092 --heap SIZE"
          runbook: docs/runbooks/H3.md
      # The guard itself.
      - alert: KafkaInvestigationBlind
        expr: ottla_investigate_up == 0 or (time() - ottla_investigate_last_scan_timestamp_seconds) > 86400
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "monitoring has stopped for cluster {{ $labels.cluster }}: the cluster did not respond, or the last full scan is over a day old"
          description: "Check the log of ottla investigate watch"
          runbook: docs/runbooks/investigation-blind.md
      - alert: KafkaInvestigationDenied
        expr: sum by (cluster) (ottla_investigate_source_state{state="denied", source=~"counter|tails|offsets"}) > 0
        for: 6h
        labels: {severity: info}
        annotations:
          summary: "cluster {{ $labels.cluster }}: {{ $value }} of the data sources that a verdict needs are denied by ACLs"
          description: "Run deploy/kubernetes/acls.sh to grant only the permissions that the investigation needs."
          runbook: docs/runbooks/investigation-blind.md
