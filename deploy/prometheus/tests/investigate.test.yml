rule_files: [../investigate.rules.yml]
evaluation_interval: 1m
tests:
  - name: a storm
    interval: 1m
    input_series:
      - series: ottla_investigate_level{cluster="canary"}
        values: 0x9 2x200
      - series: ottla_investigate_births_per_second{cluster="canary"}
        values: 38x210
      - series: ottla_investigate_newborn_ratio{cluster="canary", topic="payments.audit"}
        values: 0.97x210
      - series: ottla_investigate_newborn_ratio{cluster="canary", topic="orders"}
        values: 0.01x210
      - series: ottla_investigate_init_producer_id_per_produce{cluster="canary"}
        values: 0.4x210
      - series: ottla_investigate_plateau_heap_bytes{cluster="canary", broker="2"}
        values: 6073000000x210
      - series: ottla_investigate_heap_max_bytes{cluster="canary", broker="2", known="true"}
        values: 2147483648x210
      - series: ottla_investigate_time_to_oom_seconds{cluster="canary", broker="2"}
        values: 108000x150 72000x60
      # Nothing told this one's heap.
      - series: ottla_investigate_plateau_heap_bytes{cluster="canary", broker="3"}
        values: 6073000000x210
      - series: ottla_investigate_heap_max_bytes{cluster="canary", broker="3", known="false"}
        values: 6442450944x210
      - series: ottla_investigate_time_to_oom_seconds{cluster="canary", broker="3"}
        values: 3600x210
      - series: ottla_investigate_up{cluster="canary"}
        values: 1x210
    alert_rule_test:
      - {eval_time: 15m, alertname: KafkaProducerStormFound, exp_alerts: []}
      - eval_time: 30m
        alertname: KafkaProducerStormFound
        exp_alerts:
          - exp_labels: {severity: critical, horseman: H1, cluster: canary}
            exp_annotations:
              summary: "cluster canary: a leak of producers, transactional ids or consumer groups threatens to fill a broker's heap"
              description: "Run: ottla investigate --bootstrap BROKER:9092, and apply the first remedy in its report. If it names consumer groups, follow docs/runbooks/groups.md"
              runbook: docs/runbooks/H1.md
      - eval_time: 90m
        alertname: KafkaTopicHasNewbornProducers
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H1, cluster: canary, topic: payments.audit}
            exp_annotations:
              summary: "topic payments.audit of canary: 97% of its producers were created just before they wrote"
              description: "Run: ottla investigate --bootstrap BROKER:9092 --topic payments.audit"
              runbook: docs/runbooks/H1.md
      - eval_time: 60m
        alertname: KafkaInitProducerIdPerProduce
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H1, cluster: canary}
            exp_annotations:
              summary: "cluster canary: 40% as many producer ids as produce requests"
              description: "Run: ottla investigate --bootstrap BROKER:9092"
              runbook: docs/runbooks/H1.md
      - eval_time: 90m
        alertname: KafkaProducerPlateauLarge
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H3, cluster: canary, broker: "2"}
            exp_annotations:
              summary: "broker 2 of canary: producers will take 282.8% of the heap at the current rate of new producers"
              description: "Shorten the expiration of producer state. For details, run: ottla investigate explain H3"
              runbook: docs/runbooks/H3.md
      - eval_time: 90m
        alertname: KafkaHeapFullOfProducersThisWeek
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H3, cluster: canary, broker: "2"}
            exp_annotations:
              summary: "broker 2 of canary can run out of memory in 1d 6h 0m 0s in the worst case"
              description: "Run: ottla investigate --bootstrap BROKER:9092 --heap SIZE"
              runbook: docs/runbooks/H3.md
      - {eval_time: 90m, alertname: KafkaHeapFullOfProducersToday, exp_alerts: []}
      - eval_time: 180m
        alertname: KafkaHeapFullOfProducersToday
        exp_alerts:
          - exp_labels: {severity: critical, horseman: H3, cluster: canary, broker: "2"}
            exp_annotations:
              summary: "broker 2 of canary can run out of memory in 20h 0m 0s in the worst case"
              description: "Scan now. If the report names consumer groups, follow docs/runbooks/groups.md; otherwise apply its first remedy. Run: ottla investigate --bootstrap BROKER:9092 --heap SIZE"
              runbook: docs/runbooks/H3.md
  - name: a restart is unsafe in one cluster, and only an upgrade in another
    interval: 1m
    input_series:
      - series: ottla_investigate_restart_unsafe{cluster="canary", version="current"}
        values: 1x30
      - series: ottla_investigate_restart_unsafe{cluster="old", version="current"}
        values: 0x30
      - series: ottla_investigate_restart_unsafe{cluster="old", version="newer"}
        values: 1x30
    alert_rule_test:
      - {eval_time: 5m, alertname: KafkaRestartUnsafe, exp_alerts: []}
      - eval_time: 15m
        alertname: KafkaRestartUnsafe
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H3, cluster: canary, version: current}
            exp_annotations:
              summary: "a broker of canary may not start again after a crash or a restart, because of the producers in its logs"
              description: "Do not restart or upgrade a broker. Run: ottla investigate --bootstrap BROKER:9092 --heap SIZE"
              runbook: docs/runbooks/H3.md
  - name: armed for half a day
    interval: 1m
    input_series:
      - series: ottla_investigate_level{cluster="canary"}
        values: 1x500
    alert_rule_test:
      - {eval_time: 300m, alertname: KafkaProducerLeakArmed, exp_alerts: []}
      - eval_time: 400m
        alertname: KafkaProducerLeakArmed
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H1, cluster: canary}
            exp_annotations:
              summary: "cluster canary: some of the conditions for a producer storm are present"
              description: "Run: ottla investigate --bootstrap BROKER:9092"
              runbook: docs/runbooks/H1.md
      - {eval_time: 400m, alertname: KafkaProducerStormFound, exp_alerts: []}
  - name: nobody looks
    interval: 1m
    input_series:
      - series: ottla_investigate_up{cluster="away"}
        values: 0x100
      - series: ottla_investigate_level{cluster="away"}
        values: 3x100
      - series: ottla_investigate_up{cluster="stuck"}
        values: 1x2000
      - series: ottla_investigate_last_scan_timestamp_seconds{cluster="stuck"}
        values: 60x2000
      - series: ottla_investigate_source_state{cluster="stuck", source="counter", state="denied"}
        values: 1x2000
      - series: ottla_investigate_source_state{cluster="stuck", source="acls", state="denied"}
        values: 1x2000
    alert_rule_test:
      - eval_time: 60m
        alertname: KafkaInvestigationBlind
        exp_alerts:
          - exp_labels: {severity: warning, cluster: away}
            exp_annotations:
              summary: "monitoring has stopped for cluster away: the cluster did not respond, or the last full scan is over a day old"
              description: "Check the log of ottla investigate watch"
              runbook: docs/runbooks/investigation-blind.md
      - eval_time: 1500m
        alertname: KafkaInvestigationBlind
        exp_alerts:
          - exp_labels: {severity: warning, cluster: stuck}
            exp_annotations:
              summary: "monitoring has stopped for cluster stuck: the cluster did not respond, or the last full scan is over a day old"
              description: "Check the log of ottla investigate watch"
              runbook: docs/runbooks/investigation-blind.md
      - eval_time: 400m
        alertname: KafkaInvestigationDenied
        exp_alerts:
          - exp_labels: {severity: info, cluster: stuck}
            exp_annotations:
              summary: "cluster stuck: 1 of the data sources that a verdict needs are denied by ACLs"
              description: "Run deploy/kubernetes/acls.sh to grant only the permissions that the investigation needs."
              runbook: docs/runbooks/investigation-blind.md
  - name: a healthy cluster is silent, with a burst of new producers, too
    interval: 1m
    input_series:
      - series: ottla_investigate_level{cluster="prod"}
        values: 0x60 1x30 0x400
      - series: ottla_investigate_births_per_second{cluster="prod"}
        values: 0.001x60 1.6x30 0.001x400
      - series: ottla_investigate_newborn_ratio{cluster="prod", topic="orders"}
        values: 0.002x60 0.7x30 0.002x400
      # A topic that one job writes to, once a day: all of its few producers are newborn, and there are none to speak of.
      - series: ottla_investigate_newborn_ratio{cluster="prod", topic="nightly"}
        values: 1x490
      - series: ottla_investigate_init_producer_id_per_produce{cluster="prod"}
        values: 0.0001x60 0.06x30 0.0001x400
      - series: ottla_investigate_plateau_heap_bytes{cluster="prod", broker="1"}
        values: 5000000x490
      - series: ottla_investigate_heap_max_bytes{cluster="prod", broker="1", known="true"}
        values: 6442450944x490
      - series: ottla_investigate_time_to_oom_seconds{cluster="prod", broker="1"}
        values: _x460 +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf
      - series: ottla_investigate_up{cluster="prod"}
        values: 1x490
      - series: ottla_investigate_source_state{cluster="prod", source="counter", state="seen"}
        values: 1x490
      - series: ottla_investigate_source_state{cluster="prod", source="counter", state="denied"}
        values: 0x490
    alert_rule_test:
      - {eval_time: 85m, alertname: KafkaProducerStormFound, exp_alerts: []}
      - {eval_time: 85m, alertname: KafkaProducerLeakArmed, exp_alerts: []}
      - {eval_time: 85m, alertname: KafkaTopicHasNewbornProducers, exp_alerts: []}
      - {eval_time: 480m, alertname: KafkaTopicHasNewbornProducers, exp_alerts: []}
      - {eval_time: 85m, alertname: KafkaInitProducerIdPerProduce, exp_alerts: []}
      - {eval_time: 480m, alertname: KafkaProducerPlateauLarge, exp_alerts: []}
      - {eval_time: 480m, alertname: KafkaHeapFullOfProducersThisWeek, exp_alerts: []}
      - {eval_time: 480m, alertname: KafkaHeapFullOfProducersToday, exp_alerts: []}
      - {eval_time: 480m, alertname: KafkaInvestigationBlind, exp_alerts: []}
      - {eval_time: 480m, alertname: KafkaInvestigationDenied, exp_alerts: []}
  - name: a storm crashes the brokers, so that scans fail every few minutes
    interval: 1m
    input_series:
      - {series: 'ottla_investigate_level{cluster="canary"}', values: 2x6 3x1 2x6 3x1 2x6 3x1}
    promql_expr_test:
      - eval_time: 26m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="KafkaProducerStormFound"}', value: 1}]
  - name: a slow leak creates no producer in some minutes, and one reading fails
    interval: 1m
    input_series:
      - {series: 'ottla_investigate_births_per_second{cluster="canary"}', values: 0.05x19 0 0.05x19 stale 0.05x19 0 0.05x9}
      - {series: 'ottla_investigate_newborn_ratio{cluster="canary", topic="audit"}', values: 0.97x72}
      - {series: 'ottla_investigate_init_producer_id_per_produce{cluster="canary"}', values: 0.4x72}
    promql_expr_test:
      - eval_time: 65m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="KafkaTopicHasNewbornProducers"}', value: 1}
          - {labels: '{alertname="KafkaInitProducerIdPerProduce"}', value: 1}
