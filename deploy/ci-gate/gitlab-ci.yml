# A job for .gitlab-ci.yml; include it, or copy it. ottla gate starts a temporary broker, runs your tests with its address
# in KAFKA_BOOTSTRAP_SERVERS, and fails if they leak producers. To test against Apache Kafka instead, see gate.sh.
producer-leak:
  stage: test
  image: registry.example.com/build:latest # has what your test needs, and ottla
  script:
    - ottla gate -- ./gradlew integrationTest --rerun-tasks
