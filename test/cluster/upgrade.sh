#!/usr/bin/env bash
# Kafka Streams counts and joins exactly once while three brokers are restarted one after the other with another binary, and then back:
#   upgrade.sh PATH/TO/OLD/ottla PATH/TO/NEW/ottla
# What a read_committed consumer sees must be what a batch makes of the same input. PORT is the first of three ports. Ends with code 1 after a failure.
here=$(cd "$(dirname "$0")" && pwd)
old=$(realpath "${1:?usage: upgrade.sh OLD NEW}") new=$(realpath "${2:?which binary comes next?}")
port=${PORT:-19290}
export BOOTSTRAP=127.0.0.1:$port,127.0.0.1:$((port + 1)),127.0.0.1:$((port + 2)) RESULTS=/dev/null
source "$here/../compat/ecosystem/lib.sh"
scenario=$eco/streams
kafka_jars
installed kcat kcat librdkafka1
compiled streams "$kafka_libs/*"
source "$eco/streams.sh"

# roll stops each broker that runs, and starts it with a binary. So the one that serves changes at least once, in a cluster of both versions.
roll() { # OTTLA
  local i
  for i in 0 1 2; do
    [ -z "${pids[broker$i]:-}" ] || stop broker$i
    : >"$work/broker$i.log"
    start broker$i "$1" serve --store "$work/store" --listen "127.0.0.1:$((port + i))" --data "$work/data$i" --http off
    await 30 grep -qE 'msg=ready|stands by' "$work/broker$i.log"
    sleep 2
    log "broker $i runs $1; $("$1" cluster status --store "$work/store" | awk '$3 == "serves" {print $1, $2, $3}')"
  done
}

roll "$old"
made
application_more=(replication.factor=3 topic.min.insync.replicas=2)
application state
feed
exact
for binary in "$new" "$old"; do
  feed 40 &
  feeder=$!
  roll "$binary"
  wait "$feeder"
  exact
  log "after the change to $binary the result is that of a batch: $(results read_committed | wc -l) records"
done
