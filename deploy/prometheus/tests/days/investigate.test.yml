# Time starts on Friday at 00:00, and a sample covers 5 minutes: sample 216 is Friday at 18:00, and 960 is Monday at
# 08:00. The label cluster names the situation. Settings have their defaults.
rule_files: [../../investigate.rules.yml]
evaluation_interval: 1h
tests:
  - name: the watch finds leaks and loses clusters on Friday evening
    interval: 5m
    input_series:
      # A leak will fill the heap on Monday at 16:00.
      - {series: 'ottla_investigate_level{cluster="storm"}', values: 0x215 2x744}
      - {series: 'ottla_investigate_births_per_second{cluster="storm"}', values: 0.001x215 38x744}
      - {series: 'ottla_investigate_newborn_ratio{cluster="storm", topic="audit"}', values: _x216 0.97x744}
      - {series: 'ottla_investigate_init_producer_id_per_produce{cluster="storm"}', values: 0.0001x215 0.4x744}
      - {series: 'ottla_investigate_plateau_heap_bytes{cluster="storm", broker="1"}', values: 5e6x215 9e9x744}
      - {series: 'ottla_investigate_heap_max_bytes{cluster="storm", broker="1", known="true"}', values: 6442450944x960}
      - {series: 'ottla_investigate_time_to_oom_seconds{cluster="storm", broker="1"}', values: _x216 252000-300x744}
      - {series: 'ottla_investigate_restart_unsafe{cluster="storm", version="current"}', values: 0x215 1x744}
      # A slow leak. A scan fails on Friday at 23:05, and on Monday at 07:05.
      - {series: 'ottla_investigate_level{cluster="armed"}', values: 0x215 1x60 3 1x670 3 1x10}
      # The password of the watch expires.
      - {series: 'ottla_investigate_up{cluster="away"}', values: 1x215 0x744}
      - {series: 'ottla_investigate_level{cluster="away"}', values: 0x215 3x744}
      - {series: 'ottla_investigate_last_scan_timestamp_seconds{cluster="away"}', values: 1+300x215 64501x744}
      # Its ACLs are removed.
      - {series: 'ottla_investigate_source_state{cluster="denied", source="tails", state="denied"}', values: 0x215 1x744}
    promql_expr_test:
      - {eval_time: 17h, expr: 'count_over_time(ALERTS{alertstate="firing"}[17h])', exp_samples: []}
      - eval_time: 20h # Friday at 20:00
        expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{cluster="storm", alertname="KafkaProducerStormFound"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaTopicHasNewbornProducers"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaInitProducerIdPerProduce"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaProducerPlateauLarge"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaHeapFullOfProducersThisWeek"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaRestartUnsafe"}', value: 1}
          - {labels: '{cluster="away", alertname="KafkaInvestigationBlind"}', value: 1}
      - eval_time: 25h # Saturday at 01:00
        expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{cluster="storm", alertname="KafkaProducerStormFound"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaTopicHasNewbornProducers"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaInitProducerIdPerProduce"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaProducerPlateauLarge"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaHeapFullOfProducersThisWeek"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaRestartUnsafe"}', value: 1}
          - {labels: '{cluster="away", alertname="KafkaInvestigationBlind"}', value: 1}
          - {labels: '{cluster="armed", alertname="KafkaProducerLeakArmed"}', value: 1}
          - {labels: '{cluster="denied", alertname="KafkaInvestigationDenied"}', value: 1}
      - eval_time: 80h # Monday at 08:00
        expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{cluster="storm", alertname="KafkaProducerStormFound"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaTopicHasNewbornProducers"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaInitProducerIdPerProduce"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaProducerPlateauLarge"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaHeapFullOfProducersThisWeek"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaRestartUnsafe"}', value: 1}
          - {labels: '{cluster="away", alertname="KafkaInvestigationBlind"}', value: 1}
          - {labels: '{cluster="storm", alertname="KafkaHeapFullOfProducersToday"}', value: 1}
          - {labels: '{cluster="armed", alertname="KafkaProducerLeakArmed"}', value: 1}
          - {labels: '{cluster="denied", alertname="KafkaInvestigationDenied"}', value: 1}
  - name: a healthy cluster has a rollout on Friday, and both it and the watch restart on Saturday
    interval: 5m
    input_series:
      # For a quarter of an hour, the new producers look like the start of a leak.
      - {series: 'ottla_investigate_level{cluster="rollout"}', values: 0x119 1x2 0x200 3 0x274 stale 0x359}
      - {series: 'ottla_investigate_births_per_second{cluster="rollout"}', values: 0.001x119 1.6x2 0.001x200 stale 0x635}
      - {series: 'ottla_investigate_newborn_ratio{cluster="rollout", topic="orders"}', values: _x120 0.7x2 0x11 stale}
      - {series: 'ottla_investigate_init_producer_id_per_produce{cluster="rollout"}', values: 0.0001x119 0.06x2 0.0001x92 stale}
      - {series: 'ottla_investigate_plateau_heap_bytes{cluster="rollout", broker="1"}', values: 5e6x119 2e9x2 5e6x837}
      - {series: 'ottla_investigate_heap_max_bytes{cluster="rollout", broker="1", known="true"}', values: 6442450944x960}
      - {series: 'ottla_investigate_time_to_oom_seconds{cluster="rollout", broker="1"}', values: _x120 400000x2 stale}
      - {series: 'ottla_investigate_restart_unsafe{cluster="rollout", version="current"}', values: 0x960}
      - {series: 'ottla_investigate_restart_unsafe{cluster="rollout", version="newer"}', values: 0x960}
      - {series: 'ottla_investigate_up{cluster="rollout"}', values: 1x323 0 1x274 0 1x359}
      - {series: 'ottla_investigate_last_scan_timestamp_seconds{cluster="rollout"}', values: 1+300x599 0 180300+300x359}
      - {series: 'ottla_investigate_source_state{cluster="rollout", source="tails", state="denied"}', values: 0x960}
      - {series: 'ottla_investigate_source_state{cluster="rollout", source="acls", state="denied"}', values: 1x960}
    promql_expr_test:
      - {eval_time: 80h, expr: 'count_over_time(ALERTS{alertstate="firing"}[80h])', exp_samples: []}
  - name: a leak fills a heap whose size is only assumed
    interval: 5m
    input_series:
      - {series: 'ottla_investigate_level{cluster="a"}', values: 1x300}
      - {series: 'ottla_investigate_time_to_oom_seconds{cluster="a", broker="1"}', values: 100000-300x300}
      - {series: 'ottla_investigate_heap_max_bytes{cluster="a", broker="1", known="false"}', values: 6442450944x300}
    promql_expr_test:
      - {eval_time: 1d, expr: 'count by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{labels: '{alertname="KafkaProducerLeakArmed"}', value: 1}]}
