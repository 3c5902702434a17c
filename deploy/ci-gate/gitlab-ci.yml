# A job for .gitlab-ci.yml; include it, or copy it. ottla gate starts a temporary broker, runs your tests with its address
# in KAFKA_BOOTSTRAP_SERVERS, and fails if they leak producers. To test against Apache Kafka instead, see gate.sh.
producer-leak:
  stage: test
  image: registry.example.com/build:latest # has what your test needs, and ottla
  script:
    # At most five producers may write to one topic. A test must send more requests than that, such as twelve.
    - ottla gate --max-producers 5 --junit ottla-gate.xml -- ./gradlew integrationTest --rerun-tasks
  artifacts:
    when: always
    reports:
      junit: ottla-gate.xml
