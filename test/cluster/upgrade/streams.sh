#!/usr/bin/env bash
# The load of main.go. Kafka Streams counts and joins exactly once, and a read_committed consumer must see what a batch
# computes from the same input. The line "roll VERSION" requests a rolling restart, and a line of input reports its end.
export RESULTS=/dev/null
source "$(dirname "$0")/../../compat/ecosystem/lib.sh"
scenario=$eco/streams
kafka_jars
installed kcat kcat librdkafka1
compiled streams "$kafka_libs/*"
source "$eco/streams.sh"

made
application_more=(replication.factor=3 topic.min.insync.replicas=2)
application state
feed
exact
for version in new old; do
  feed 40 &
  echo "roll $version"
  read -r
  wait $!
  exact
  log "after the change to the $version version, the result is that of a batch: $(results read_committed | wc -l) records"
done
