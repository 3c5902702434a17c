#!/usr/bin/env bash
# The load for main.go. Kafka Streams counts and joins exactly once, and its committed output must equal a batch
# computation on the same input. The script prints "step NAME" to request a change of the cluster, and then waits
# for a line on its standard input.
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
for step in forward back upgrade kill grow restart; do
  until [ -e "$work/$step.done" ] || gone $$; do feed 1; done >>"$work/feed.log" 2>&1 &
  echo "step $step"
  read -r
  touch "$work/$step.done"
  wait $!
  exact
  log "after the step $step, the result of Kafka Streams is that of a batch: $(results read_committed | wc -l) records"
done
