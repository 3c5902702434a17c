# Three brokers and an S3 server, to try a cluster on one machine: docker compose -f deploy/compose-cluster.yaml up -d
# Clients on this machine connect to localhost:9092,localhost:9093,localhost:9094. Each broker serves a third of the
# partitions. If you kill one, another takes them over.
# The image's health check finds each broker's ports itself, so `up -d --wait` returns when all three are ready.
x-broker: &broker
  image: ottla:latest
  build: ..
  restart: unless-stopped
  stop_grace_period: 90s
  depends_on:
    bucket: {condition: service_completed_successfully}
x-store: &store
  AWS_ENDPOINT_URL: http://s3:7070
  AWS_ACCESS_KEY_ID: ottla
  AWS_SECRET_ACCESS_KEY: ottla-secret
  AWS_REGION: us-east-1
  AWS_EC2_METADATA_DISABLED: "true"
  # These three turn on the schema registry. Add "127.0.0.1:8081:8081" to the ports of one broker.
  # OTTLA_SCHEMA_REGISTRY_LISTENER: ":8081"
  # OTTLA_SCHEMA_REGISTRY_ALLOW_ANONYMOUS: "true"
  # OTTLA_SCHEMA_REGISTRY_HOSTS: broker1,broker2,broker3
services:
  s3:
    image: versity/versitygw:v1.12.0
    command: ["--port", ":7070", "--access", "ottla", "--secret", "ottla-secret", "posix", "/data"]
    volumes: ["s3-data:/data"]
    restart: unless-stopped
  bucket: # creates the bucket if it is missing
    image: amazon/aws-cli:latest
    environment: *store
    entrypoint: ["sh", "-c", "until aws s3api head-bucket --bucket ottla || aws s3 mb s3://ottla; do sleep 1; done"]
    depends_on: [s3]
  broker1:
    <<: *broker
    ports: ["127.0.0.1:9092:9092"]
    environment: {<<: *store, OTTLA_STORE: "s3://ottla", OTTLA_STORE_VOLUMES: "3", OTTLA_NODE_ID: "1", OTTLA_LISTENERS: "PLAINTEXT://0.0.0.0:9092,INSIDE://0.0.0.0:19092", OTTLA_LISTENER_SECURITY_PROTOCOL_MAP: "PLAINTEXT:PLAINTEXT,INSIDE:PLAINTEXT", OTTLA_ADVERTISED_LISTENERS: "PLAINTEXT://localhost:9092,INSIDE://broker1:19092"}
  broker2:
    <<: *broker
    ports: ["127.0.0.1:9093:9093"]
    environment: {<<: *store, OTTLA_STORE: "s3://ottla", OTTLA_STORE_VOLUMES: "3", OTTLA_NODE_ID: "2", OTTLA_LISTENERS: "PLAINTEXT://0.0.0.0:9093,INSIDE://0.0.0.0:19092", OTTLA_LISTENER_SECURITY_PROTOCOL_MAP: "PLAINTEXT:PLAINTEXT,INSIDE:PLAINTEXT", OTTLA_ADVERTISED_LISTENERS: "PLAINTEXT://localhost:9093,INSIDE://broker2:19092"}
  broker3:
    <<: *broker
    ports: ["127.0.0.1:9094:9094"]
    environment: {<<: *store, OTTLA_STORE: "s3://ottla", OTTLA_STORE_VOLUMES: "3", OTTLA_NODE_ID: "3", OTTLA_LISTENERS: "PLAINTEXT://0.0.0.0:9094,INSIDE://0.0.0.0:19092", OTTLA_LISTENER_SECURITY_PROTOCOL_MAP: "PLAINTEXT:PLAINTEXT,INSIDE:PLAINTEXT", OTTLA_ADVERTISED_LISTENERS: "PLAINTEXT://localhost:9094,INSIDE://broker3:19092"}
volumes:
  s3-data:
