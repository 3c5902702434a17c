# A job of a workflow, for .github/workflows. ottla gate starts a temporary broker, runs your tests with its address in
# KAFKA_BOOTSTRAP_SERVERS, and fails if they leak producers. To test against Apache Kafka instead, see gate.sh.
name: producers
on: [pull_request]
permissions:
  contents: read
jobs:
  producer-leak:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - name: ottla
        # Put the program where your runners find it: a release, an artifact, or your own image.
        run: install -D -m 755 tools/ottla "$HOME/.local/bin/ottla" && echo "$HOME/.local/bin" >> "$GITHUB_PATH"
      - name: integration tests, through the gate
        # At most five producers may write to one topic. A test must send more requests than that, such as twelve.
        run: ottla gate --max-producers 5 -- ./gradlew integrationTest --rerun-tasks
