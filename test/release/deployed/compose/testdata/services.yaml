# One service for each way in which Compose files configure Kafka. Each runs alone; services.go has what it must do.
x-kafka: &kafka
  image: ottla:${TAG:-latest}-kafka
x-single: &single
  KAFKA_NODE_ID: 7
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 7@localhost:9099
  KAFKA_CONTROLLER_LISTENER_NAMES: QUORUM
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
x-secured: &secured
  KAFKA_LISTENERS: OUTSIDE://:9092,QUORUM://:9099
  KAFKA_ADVERTISED_LISTENERS: OUTSIDE://localhost:9092
  KAFKA_INTER_BROKER_LISTENER_NAME: OUTSIDE

services:
  defaults: # with the image's own health check
    <<: *kafka
    ports: ["9092:9092"]

  kraft:
    <<: *kafka
    hostname: events
    ports: ["${PORT:-19092}:9094"]
    volumes: ["data:/var/lib/kafka/data"]
    environment:
      <<: *single
      CLUSTER_ID: b3R0bGEtY29tcG9zZS02OQ
      KAFKA_LISTENERS: >
        INSIDE://events:9092,
        FROM_HOST://0.0.0.0:9094,
        QUORUM://:9099
      KAFKA_ADVERTISED_LISTENERS: INSIDE://events:9092,FROM_HOST://localhost:${PORT:-19092}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,FROM_HOST:PLAINTEXT,QUORUM:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
      KAFKA_LOG_RETENTION_MS: -1
      KAFKA_NUM_PARTITIONS: 4
      OTTLA_NUM_PARTITIONS: 5
      KAFKA_HEAP_OPTS: -Xmx1g
      KAFKA_SHOE_SIZE: not-for-the-log
      KAFKA_PORT: tcp://10.0.0.1:9092
    healthcheck:
      test: ["CMD", "/opt/kafka/bin/kafka-broker-api-versions.sh", "--bootstrap-server", "events:9092"]

  zookeeper-era: # no listeners, only advertised ones
    <<: *kafka
    container_name: queue
    ports: ["29092:29092"]
    volumes: ["data:/var/lib/kafka/data"]
    environment:
      - KAFKA_BROKER_ID=3
      - KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
      - KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://queue:9092,HOST://127.0.0.1:29092
      - KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
      - KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
      - KAFKA_UNSET
    healthcheck:
      test: kafka-topics --bootstrap-server queue:9092 --list

  prefixed: # Bitnami's prefix, and no advertised listeners
    <<: *kafka
    hostname: prefixed
    user: "1001"
    read_only: true
    tmpfs: [/tmp]
    volumes: ["data:/var/lib/kafka/data"]
    environment:
      - KAFKA_CFG_LISTENERS=PLAINTEXT://:9095
      - KAFKA_CFG_MESSAGE_MAX_BYTES=2000000
    healthcheck:
      test: ["CMD-SHELL", "nc -z $$HOSTNAME 9095 || exit 1"]

  bitnami: # Bitnami's volume, and its default of advertising the host name
    <<: *kafka
    hostname: bitnami
    volumes: ["data:/bitnami"]
    environment: [KAFKA_CFG_ZOOKEEPER_CONNECT=zookeeper:2181, ALLOW_PLAINTEXT_LISTENER=yes]
    healthcheck:
      test: ["CMD", "/opt/bitnami/kafka/bin/kafka-topics.sh", "--bootstrap-server", "localhost:9092", "--list"]

  bitnami-data: # a volume gets its owner from the image's directory
    <<: *kafka
    volumes: ["data:/bitnami/kafka/data"]
    environment: [KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://bitnami-data:9092]
    command: [sh, -c, "/opt/bitnami/scripts/kafka/setup.sh && exec /entrypoint.sh /opt/bitnami/scripts/kafka/run.sh"]
    healthcheck:
      test: timeout 5 nc -z localhost 9092

  scripted: # its own command, and its own directory
    <<: *kafka
    user: root
    volumes: ["data:/srv/log"]
    entrypoint: [/bin/bash, -c]
    command:
      - export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://scripted:$$((9000 + 96)); exec /etc/confluent/docker/run
    environment:
      KAFKA_LOG_DIRS: /srv/log
    healthcheck:
      test: kafka-cluster cluster-id --bootstrap-server localhost:9096

  jaas:
    <<: *kafka
    ports: ["9092:9092"]
    volumes: ["data:/var/lib/kafka/data", "./secrets/jaas.conf:/etc/kafka/jaas.conf:ro"]
    environment:
      <<: [*single, *secured]
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: OUTSIDE:SASL_PLAINTEXT,QUORUM:PLAINTEXT
      KAFKA_SASL_ENABLED_MECHANISMS: PLAIN
      KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL: PLAIN
      KAFKA_OPTS: -Dfile.encoding=UTF-8 -Djava.security.auth.login.config=/etc/kafka/jaas.conf

  underscores: # a listener with an underscore, in the name of a variable
    <<: *kafka
    environment:
      KAFKA_ADVERTISED_LISTENERS: WITH_LOGIN://underscores:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: WITH_LOGIN:SASL_PLAINTEXT
      KAFKA_SASL_ENABLED_MECHANISMS: PLAIN
      KAFKA_LISTENER_NAME_WITH__LOGIN_PLAIN_SASL_JAAS_CONFIG: >-
        org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="not-for-the-log";

  jks:
    <<: *kafka
    ports: ["9092:9092"]
    volumes: ["data:/var/lib/kafka/data", "./secrets:/etc/kafka/secrets:ro"]
    environment:
      <<: [*single, *secured]
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: OUTSIDE:SSL,QUORUM:PLAINTEXT
      KAFKA_SSL_KEYSTORE_FILENAME: keystore.jks
      KAFKA_SSL_KEYSTORE_CREDENTIALS: keystore.password
      KAFKA_SSL_KEY_CREDENTIALS: key.password
      KAFKA_SSL_TRUSTSTORE_FILENAME: truststore.jks
      KAFKA_SSL_TRUSTSTORE_CREDENTIALS: truststore.password
      KAFKA_SSL_CLIENT_AUTH: required

  minimal: # It ignores Kafka's variables, and warns of them.
    image: ottla:latest
    ports: ["9092:9092"]
    volumes: ["data:/data"]
    environment:
      KAFKA_LISTENERS: PLAINTEXT://:9095

  three-voters:
    <<: *kafka
    environment:
      <<: *single
      KAFKA_CONTROLLER_QUORUM_VOTERS: 7@a:9099,8@b:9099,9@c:9099

  only-controller:
    <<: *kafka
    environment: {<<: *single, KAFKA_PROCESS_ROLES: controller}

  only-broker:
    <<: *kafka
    environment: {<<: *single, KAFKA_PROCESS_ROLES: broker}

  replicated:
    <<: *kafka
    environment: {KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181", KAFKA_DEFAULT_REPLICATION_FACTOR: 3}

  unknown-security:
    <<: *kafka
    environment: {KAFKA_SSL_CLIENT_AUTHENTICATION: not-for-the-log}

  missing-jaas:
    <<: *kafka
    environment:
      <<: [*single, *secured]
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: OUTSIDE:SASL_PLAINTEXT,QUORUM:PLAINTEXT
      KAFKA_SASL_ENABLED_MECHANISMS: PLAIN
      KAFKA_OPTS: -Djava.security.auth.login.config=/etc/kafka/jaas.conf

  kafka-data:
    <<: *kafka
    volumes: ["./kafka-data:/var/lib/kafka/data"]

volumes:
  data:
