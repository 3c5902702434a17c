#!/usr/bin/env bash
# Runs Kafka Connect with only the ACLs that the manual lists, with an exactly-once file source and a file sink.
# Each ACL is then removed in turn, which must cause an authorization error.
source "$(dirname "$0")/../secured.sh"
source "$(dirname "$0")/../lib.sh"
source "$eco/connect.sh"
file_connector_jars
client="Kafka Connect, least rights"
group=connect-cluster topics=(connect-configs connect-offsets connect-status) topic=orders
# A killed worker delays the sink's group for its session timeout.
worker_more="exactly.once.source.support=enabled
consumer.session.timeout.ms=10000
plugin.discovery=service_load
$(login connect | sed 'p; s/^/producer./p; s/^producer/consumer/p; s/^consumer/admin/')"
in=$work/in.txt out=$work/out.txt
: >"$in"
more() { # appends lines to the source's file
  local from
  from=$(($(wc -l <"$in") + 1))
  lines "$from" $((from + ${1:-0})) >>"$in"
}

up() {
  await 90 answers 1 || { echo "the worker does not come up"; failure; return 1; }
  connector 1 source "{\"connector.class\":\"org.apache.kafka.connect.file.FileStreamSourceConnector\",\"tasks.max\":\"1\",\"file\":\"$in\",
    \"topic\":\"$topic\",\"exactly.once.support\":\"required\",\"transaction.boundary\":\"poll\"}" &&
    connector 1 sink "{\"connector.class\":\"org.apache.kafka.connect.file.FileStreamSinkConnector\",\"tasks.max\":\"1\",\"file\":\"$out\",\"topics\":\"$topic\"}" &&
    { await 60 running 1 source && await 60 running 1 sink || { echo "tasks do not run"; failure; return 1; }; }
}
written() { records "$topic" read_committed '%s\n' | each_once "$(wc -l <"$in")"; }
copied() { complete "$(wc -l <"$in")" <"$out"; }
arrived() { await 90 written >"$work/wrong" && await 90 copied >"$work/wrong" || { tail -1 "$work/wrong"; failure; return 1; }; }
# The sink counts as running before it has partitions. Until then it fetches nothing, so nothing could be denied.
resumed() { up && more 10 && arrived; }

topic_tool --create --topic "$topic" --partitions 3 --replication-factor 1 >"$work/topic.log" 2>&1 || { cat "$work/topic.log"; exit 1; }
mapfile -t commands < <(page "Kafka Connect")
need "$client" $kafka_version "the commands of the manual make a user with rights" granted
worker 1
need "$client" $kafka_version "a worker, an exactly-once source and a sink run" up
more 500
need "$client" $kafka_version "each line is there once, and reaches the sink" arrived
verdict "$client" $kafka_version "the broker has refused nothing" never_denied connect
for command in "${commands[@]:1}"; do
  verdict "$client" $kafka_version "is refused without $(right "$command")" denied_without "$command" "$work/worker1.log" more
  kill9 worker1 # the error may have stopped parts of the worker
  worker 1
  need "$client" $kafka_version "runs again with $(right "$command")" resumed
done
more 500
verdict "$client" $kafka_version "at the end each line is there once, and has reached the sink" arrived
