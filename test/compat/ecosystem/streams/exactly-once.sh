#!/usr/bin/env bash
# Kafka Streams counts orders and joins them with payments, with processing.guarantee=exactly_once_v2. The application
# is killed under load, once keeping its state and once losing it. The broker is killed too. The committed output must
# equal a batch computation on the same input.
source "$(dirname "$0")/../lib.sh"
kafka_jars
installed kcat kcat librdkafka1
compiled streams "$kafka_libs/*"
client="Kafka Streams, exactly once"
source "$eco/streams.sh"
made

application state
feed
need "$client" $kafka_version "count and join: the result is that of a batch" exact
feed &
feeder=$!
sleep 2
log "kill -9 in full flow"
kill9 app
application state
wait "$feeder"
verdict "$client" $kafka_version "count and join, killed in full flow and restarted: the result is that of a batch" exact
feed &
feeder=$!
sleep 2
log "kill -9 in full flow, the state is lost"
kill9 app
application new-state
wait "$feeder"
verdict "$client" $kafka_version "count and join, killed in full flow and restarted without its state: the result is that of a batch" exact
if [ -n "${RESTART_CMD:-}" ]; then
  feed &
  feeder=$!
  sleep 2
  restart_broker
  wait "$feeder"
  verdict "$client" $kafka_version "count and join$(restarted): the result is that of a batch" exact
fi
stop app
verdict "$client" $kafka_version "count and join, ended: the result is that of a batch" exact
# The kills prove nothing unless they aborted some records.
all=$(results read_uncommitted | wc -l) committed=$(results read_committed | wc -l)
log "$committed records committed, $((all - committed)) aborted"
verdict "$client" $kafka_version "count and join: the kills have aborted records, which read_uncommitted sees" test "$all" -gt "$committed"
