#!/usr/bin/env bash
# Tests a Kafka Connect file source with exactly.once.source.support=enabled. Under load, its worker is killed and
# restarted, a second worker takes over, and the broker is killed. A read_committed consumer must see each line of the
# file once.
source "$(dirname "$0")/../lib.sh"
source "$eco/connect.sh"
file_connector_jars
installed kcat kcat librdkafka1
client="Kafka Connect, exactly-once source"
worker_more="exactly.once.source.support=enabled
plugin.discovery=service_load" # scanning the jars would slow down each restart
topic=connect-once-$run
in=$work/in.txt
: >"$in"
more() { # appends 1000 lines to the source's file, in small steps
  local i written
  for i in $(seq 40); do
    written=$(wc -l <"$in")
    lines $((written + 1)) $((written + 25)) >>"$in"
    sleep 0.1
  done
}
arrived() { records "$topic" read_committed '%s\n' | each_once "$(wc -l <"$in")"; }
once() { await 150 arrived >/dev/null 2>&1 || { arrived; failure; return 1; }; }
made() {
  await 90 answers 1 || { echo "the worker does not come up"; failure; return 1; }
  connector 1 source "{\"connector.class\":\"org.apache.kafka.connect.file.FileStreamSourceConnector\",\"tasks.max\":\"1\",\"file\":\"$in\",
    \"topic\":\"$topic\",\"exactly.once.support\":\"required\",\"transaction.boundary\":\"poll\"}" &&
    { await 60 running 1 source || { echo "the task does not run"; failure; return 1; }; }
}
holder() { # prints the number of the worker that runs the task
  local id n
  id=$(rest 1 GET /connectors/source/status | python3 -c 'import json, sys; print(json.load(sys.stdin)["tasks"][0]["worker_id"])')
  for n in 1 2; do [ "$id" != "127.0.0.1:${port[n]}" ] || echo "$n"; done
}

topic_tool --create --topic "$topic" --partitions 3 --replication-factor 1 >"$work/topic.log" 2>&1 || { cat "$work/topic.log"; exit 1; }
worker 1
need "$client" $kafka_version "a connector that requires exactly-once support is made and runs" made
more
need "$client" $kafka_version "each line is there once" once
more &
feeder=$!
sleep 2
log "kill -9 of the worker in full flow"
kill9 worker1
worker 1
wait "$feeder"
verdict "$client" $kafka_version "worker killed in full flow and restarted: each line is there once" once
log "worker 2"
worker 2
joined() { await 90 answers 2 && await 60 running 2 source || { echo "the task does not run after a second worker joined"; failure; return 1; }; }
need "$client" $kafka_version "a second worker joins: the task runs" joined
more &
feeder=$!
sleep 2
killed=$(holder)
log "kill -9 of worker $killed in full flow"
kill9 "worker$killed"
wait "$feeder"
verdict "$client" $kafka_version "worker killed in full flow, another takes over: each line is there once" once
if [ -n "${RESTART_CMD:-}" ]; then
  more &
  feeder=$!
  sleep 2
  restart_broker
  wait "$feeder"
  verdict "$client" $kafka_version "file source$(restarted): each line is there once" once
fi
stop "worker$((3 - killed))"
verdict "$client" $kafka_version "worker ended: each line is there once" once
