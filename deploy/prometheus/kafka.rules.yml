# Apache Kafka with jmx_exporter (see jmx_exporter.yml for the two names that must be exported) and its JVM metrics.
# `without` leaves whatever labels say which cluster a broker is in. ProducerIdCount exists since Kafka 3.5.
groups:
  - name: kafka-producer-churn
    rules:
      - record: kafka:init_producer_id:rate15m
        expr: sum without (instance, pod, node, version, request) (rate(kafka_network_requestmetrics_requests_total{request="InitProducerId"}[15m]))
      - record: kafka:produce:rate15m
        expr: sum without (instance, pod, node, version, request) (rate(kafka_network_requestmetrics_requests_total{request="Produce"}[15m]))
      - record: kafka:heap_max_bytes
        expr: sum without (area) (jvm_memory_max_bytes{area="heap"} or jvm_memory_bytes_max{area="heap"})
      - record: kafka:heap_after_gc_bytes
        expr: sum without (pool) (jvm_memory_pool_collection_used_bytes{pool=~".*(Old Gen|Tenured Gen|Old Generation|ZHeap|Shenandoah).*"})

      # A healthy application makes a producer once; it produces for days. At least one a minute, or a cluster that idles would ring.
      - alert: KafkaProducersRecreated
        expr: kafka:init_producer_id:rate15m / (kafka:produce:rate15m > 0) > 0.05 and kafka:init_producer_id:rate15m > 1 / 60
        for: 30m
        labels: {severity: warning, horseman: H1}
        annotations:
          summary: "{{ $value | humanizePercentage }} as many producer ids as produce requests: an application keeps creating new producers"
          description: "Each producer leaves an entry on the heap of every replica for hours or days. Run: ottla investigate --bootstrap BROKER:9092"
          runbook: docs/runbooks/H1.md
      # The wait outlasts the range, so that a large job that starts all its producers together does not count.
      - alert: KafkaProducerStorm
        expr: kafka:init_producer_id:rate15m / (kafka:produce:rate15m > 0) > 0.3 and kafka:init_producer_id:rate15m > 1
        for: 20m
        labels: {severity: critical, horseman: H1}
        annotations:
          summary: "producer storm: clients create more than 3 new producers for every 10 produce requests"
          description: "One new producer per second on one partition adds 22 MiB of heap a day on each replica. Run: ottla investigate --bootstrap BROKER:9092 --heap SIZE"
          runbook: docs/runbooks/H1.md

  - name: kafka-producer-state
    rules:
      # 264 bytes for an entry with one batch, measured on JDK 17.
      - record: kafka:producer_state_bytes
        expr: kafka_server_replicamanager_produceridcount * 264
      - record: kafka:producer_state:heap_ratio
        expr: kafka:producer_state_bytes / kafka:heap_max_bytes
      - alert: KafkaProducerStateLarge
        expr: kafka:producer_state:heap_ratio > 0.10
        for: 15m
        labels: {severity: warning, horseman: H3}
        annotations:
          summary: "producer state takes {{ $value | humanizePercentage }} of the heap of {{ $labels.instance }}"
          description: "Run: ottla investigate --bootstrap BROKER:9092 --heap SIZE"
          runbook: docs/runbooks/H3.md
      - alert: KafkaProducerStateHuge
        expr: kafka:producer_state:heap_ratio > 0.25
        for: 15m
        labels: {severity: critical, horseman: H3}
        annotations:
          summary: "producer state takes {{ $value | humanizePercentage }} of the heap of {{ $labels.instance }}"
          description: "Lower producer.id.expiration.ms now (Kafka 3.4 and later), then find the application: ottla investigate --bootstrap BROKER:9092"
          runbook: docs/runbooks/H3.md
      # Ten times the number of a week ago; healthy clusters grow with their applications, not tenfold.
      - alert: KafkaProducerIdsGrow
        expr: kafka_server_replicamanager_produceridcount > 100000 and kafka_server_replicamanager_produceridcount > 10 * (kafka_server_replicamanager_produceridcount offset 1w)
        for: 1h
        labels: {severity: warning, horseman: H1}
        annotations:
          summary: "{{ $labels.instance }} remembers {{ $value | humanize }} producers, more than ten times as many as a week ago"
          description: "Run: ottla investigate --bootstrap BROKER:9092"
          runbook: docs/runbooks/H1.md

  - name: kafka-heap
    rules:
      # What is left after a collection, and where that is going. Any leak, not only of producers.
      - record: kafka:heap_full_in_seconds
        expr: (0.9 * kafka:heap_max_bytes - kafka:heap_after_gc_bytes) / (deriv(kafka:heap_after_gc_bytes[6h]) > 0)
      # The load of each morning, and the hours after a restart, have the trend of a leak, but only return to yesterday's
      # level. A heap that is three quarters full is never exempt, because a leak can crash a broker every day.
      - record: kafka:heap_as_yesterday_bytes
        expr: kafka:heap_after_gc_bytes < 0.75 * kafka:heap_max_bytes and abs(kafka:heap_after_gc_bytes - kafka:heap_after_gc_bytes offset 1d) < 0.05 * kafka:heap_max_bytes
      - alert: KafkaHeapFullThisWeek
        expr: predict_linear(kafka:heap_after_gc_bytes[6h], 7 * 86400) > 0.9 * kafka:heap_max_bytes and kafka:heap_after_gc_bytes > 0.3 * kafka:heap_max_bytes unless kafka:heap_as_yesterday_bytes
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: "the heap of {{ $labels.instance }} will be full within a week"
          description: "Heap usage after garbage collection is growing. To check for a producer leak, run: ottla investigate --bootstrap BROKER:9092 --heap SIZE; for other causes, run: ottla autopsy HISTOGRAM"
          runbook: docs/runbooks/H3.md
      - alert: KafkaHeapFullToday
        expr: predict_linear(kafka:heap_after_gc_bytes[2h], 86400) > 0.9 * kafka:heap_max_bytes and kafka:heap_after_gc_bytes > 0.5 * kafka:heap_max_bytes unless kafka:heap_as_yesterday_bytes
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "the heap of {{ $labels.instance }} will be full within a day"
          description: "Save a class histogram before the broker runs out of memory: jcmd PID GC.class_histogram > histogram.txt; ottla autopsy histogram.txt"
          runbook: docs/runbooks/H3.md
