# A leak of one producer a second among five produce requests a second; a healthy cluster through a rolling restart; an idle one.
rule_files: [../kafka.rules.yml]
evaluation_interval: 1m
tests:
  - name: a leak fires within an hour, a storm within half
    interval: 1m
    input_series:
      - series: kafka_network_requestmetrics_requests_total{job="kafka", cluster="leak", instance="b1", request="InitProducerId", version="4"}
        values: 0+60x120
      - series: kafka_network_requestmetrics_requests_total{job="kafka", cluster="leak", instance="b1", request="Produce", version="9"}
        values: 0+200x120
      - series: kafka_network_requestmetrics_requests_total{job="kafka", cluster="leak", instance="b1", request="Produce", version="11"}
        values: 0+400x120
      - series: kafka_network_requestmetrics_requests_total{job="kafka", cluster="storm", instance="b1", request="InitProducerId", version="4"}
        values: 0+6000x120
      - series: kafka_network_requestmetrics_requests_total{job="kafka", cluster="storm", instance="b1", request="Produce", version="9"}
        values: 0+6000x120
    alert_rule_test:
      - eval_time: 20m
        alertname: KafkaProducersRecreated
        exp_alerts: []
      - eval_time: 60m
        alertname: KafkaProducersRecreated
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H1, job: kafka, cluster: leak}
            exp_annotations:
              summary: "10% as many producer ids as produce requests: an application keeps creating new producers"
              description: "Each producer leaves an entry on the heap of every replica for hours or days. Run: ottla investigate --bootstrap BROKER:9092"
              runbook: docs/runbooks/H1.md
          - exp_labels: {severity: warning, horseman: H1, job: kafka, cluster: storm}
            exp_annotations:
              summary: "100% as many producer ids as produce requests: an application keeps creating new producers"
              description: "Each producer leaves an entry on the heap of every replica for hours or days. Run: ottla investigate --bootstrap BROKER:9092"
              runbook: docs/runbooks/H1.md
      - eval_time: 30m
        alertname: KafkaProducerStorm
        exp_alerts:
          - exp_labels: {severity: critical, horseman: H1, job: kafka, cluster: storm}
            exp_annotations:
              summary: "producer storm: clients create more than 3 new producers for every 10 produce requests"
              description: "One new producer per second on one partition adds 22 MiB of heap a day on each replica. Run: ottla investigate --bootstrap BROKER:9092 --heap SIZE"
              runbook: docs/runbooks/H1.md

  - name: healthy clusters are silent, also while 500 processes restart, while few processes of a quiet cluster restart, and while nothing is written
    interval: 1m
    input_series:
      - series: kafka_network_requestmetrics_requests_total{cluster="busy", instance="b1", request="InitProducerId", version="4"}
        values: 3x60 0+100x5 503x120
      - series: kafka_network_requestmetrics_requests_total{cluster="busy", instance="b1", request="Produce", version="9"}
        values: 0+12000x190
      - series: kafka_network_requestmetrics_requests_total{cluster="quiet", instance="b1", request="InitProducerId", version="4"}
        values: 3x60 3+10x5 53x120
      - series: kafka_network_requestmetrics_requests_total{cluster="quiet", instance="b1", request="Produce", version="9"}
        values: 0+60x190
      - series: kafka_network_requestmetrics_requests_total{cluster="idle", instance="b1", request="InitProducerId", version="4"}
        values: 0+60x190
      - series: kafka_network_requestmetrics_requests_total{cluster="idle", instance="b1", request="Produce", version="9"}
        values: 7x190
      # One job a quarter of an hour, each with a producer for its one record: not a leak that matters.
      - series: kafka_network_requestmetrics_requests_total{cluster="cron", instance="b1", request="InitProducerId", version="4"}
        values: 0x14 1x14 2x14 3x14 4x14 5x14 6x14 7x14 8x14
      - series: kafka_network_requestmetrics_requests_total{cluster="cron", instance="b1", request="Produce", version="9"}
        values: 0x14 1x14 2x14 3x14 4x14 5x14 6x14 7x14 8x14
      # An old client with transactions makes an id now and then.
      - series: kafka_server_replicamanager_produceridcount{cluster="busy", instance="b1"}
        values: 800x60 1300x130
      - series: jvm_memory_max_bytes{cluster="busy", instance="b1", area="heap"}
        values: 6442450944x190
      - series: jvm_memory_max_bytes{cluster="busy", instance="b1", area="nonheap"}
        values: -1x190
      # What stays after collections goes up and down by the day's load.
      - series: jvm_memory_pool_collection_used_bytes{cluster="busy", instance="b1", pool="G1 Old Gen"}
        values: 1000000000+1000000x60 1060000000-900000x130
    alert_rule_test:
      - {eval_time: 65m, alertname: KafkaProducersRecreated, exp_alerts: []}
      - {eval_time: 80m, alertname: KafkaProducersRecreated, exp_alerts: []}
      - {eval_time: 95m, alertname: KafkaProducersRecreated, exp_alerts: []}
      - {eval_time: 180m, alertname: KafkaProducersRecreated, exp_alerts: []}
      - {eval_time: 80m, alertname: KafkaProducerStorm, exp_alerts: []}
      - {eval_time: 180m, alertname: KafkaProducerStateLarge, exp_alerts: []}
      - {eval_time: 180m, alertname: KafkaProducerIdsGrow, exp_alerts: []}
      - {eval_time: 180m, alertname: KafkaHeapFullThisWeek, exp_alerts: []}
      - {eval_time: 180m, alertname: KafkaHeapFullToday, exp_alerts: []}

  - name: the state of producers on the heap, and when it is full
    interval: 5m
    input_series:
      # 38 entries a second from the second day on, for a day; 2 GiB.
      - series: kafka_server_replicamanager_produceridcount{instance="b2"}
        values: 500x288 500+11400x288
      - series: jvm_memory_max_bytes{instance="b2", area="heap"}
        values: 2147483648x576
      - series: jvm_memory_pool_collection_used_bytes{instance="b2", pool="G1 Old Gen"}
        values: 400000000x288 400000000+3009600x288
      # The names of older agents.
      - series: jvm_memory_bytes_max{instance="b3", area="heap"}
        values: 1073741824x576
      - series: kafka_server_replicamanager_produceridcount{instance="b3"}
        values: 500000x576
    promql_expr_test:
      - expr: kafka:producer_state_bytes{instance="b2"}
        eval_time: 24h
        exp_samples: [{labels: 'kafka:producer_state_bytes{instance="b2"}', value: 132000}]
    alert_rule_test:
      - eval_time: 24h
        alertname: KafkaProducerStateLarge
        exp_alerts:
          - exp_labels: {severity: warning, horseman: H3, instance: b3}
            exp_annotations:
              summary: "producer state takes 12.29% of the heap of b3"
              description: "Run: ottla investigate --bootstrap BROKER:9092 --heap SIZE"
              runbook: docs/runbooks/H3.md
      - eval_time: 24h
        alertname: KafkaProducerStateHuge
        exp_alerts: []
      - eval_time: 24h
        alertname: KafkaHeapFullThisWeek
        exp_alerts: []
      - eval_time: 36h
        alertname: KafkaHeapFullThisWeek
        exp_alerts:
          - exp_labels: {severity: warning, instance: b2}
            exp_annotations:
              summary: "the heap of b2 will be full within a week"
              description: "Heap usage after garbage collection is growing. To check for a producer leak, run: ottla investigate --bootstrap BROKER:9092 --heap SIZE; for other causes, run: ottla autopsy HISTOGRAM"
              runbook: docs/runbooks/H3.md
      - eval_time: 47h
        alertname: KafkaProducerStateHuge
        exp_alerts:
          - exp_labels: {severity: critical, horseman: H3, instance: b2}
            exp_annotations:
              summary: "producer state takes 38.55% of the heap of b2"
              description: "Lower producer.id.expiration.ms now (Kafka 3.4 and later), then find the application: ottla investigate --bootstrap BROKER:9092"
              runbook: docs/runbooks/H3.md
      - eval_time: 47h
        alertname: KafkaHeapFullToday
        exp_alerts:
          - exp_labels: {severity: critical, instance: b2}
            exp_annotations:
              summary: "the heap of b2 will be full within a day"
              description: "Save a class histogram before the broker runs out of memory: jcmd PID GC.class_histogram > histogram.txt; ottla autopsy histogram.txt"
              runbook: docs/runbooks/H3.md

  - name: a job starts 2,000 producers together on a quiet cluster
    interval: 1m
    input_series:
      - {series: 'kafka_network_requestmetrics_requests_total{request="InitProducerId"}', values: 0x19 1000 2000x39}
      - {series: 'kafka_network_requestmetrics_requests_total{request="Produce"}', values: 0+120x60}
    promql_expr_test:
      - {eval_time: 1h, expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', exp_samples: []}
