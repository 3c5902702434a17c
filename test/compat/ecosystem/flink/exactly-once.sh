#!/usr/bin/env bash
# Tests Flink's exactly-once sink, which commits a transaction at each checkpoint. The job fails and recovers, its
# process is killed and restarted from the last checkpoint, and the broker is killed. A read_committed consumer must see
# each record once.
source "$(dirname "$0")/../lib.sh"
source "$eco/flink.sh"
client="Flink, exactly-once sink" guarantee=EXACTLY_ONCE
arrived() { records "$out" read_committed '%s\n' | each_once "$written"; }
once() { await 150 arrived >/dev/null 2>&1 || { arrived; failure; return 1; }; }

more
cluster
need "$client" "$version" "topic to topic: each record is there once" once
more &
feeder=$!
sleep 1
log "the job fails"
touch "$work/fail"
wait "$feeder"
written=$((written + 2000)) # the background job could not update this variable
failed() { grep -q 'fails as asked' "$work/flink.log" || { echo "the job has not failed"; return 1; }; }
verdict "$client" "$version" "job failed and recovered: each record is there once" eval 'once && failed'
more &
feeder=$!
sleep 1
log "kill -9 in full flow"
kill9 flink
cluster "$(last)"
wait "$feeder"
written=$((written + 2000))
verdict "$client" "$version" "killed in full flow and restarted from its checkpoint: each record is there once" once
if [ -n "${RESTART_CMD:-}" ]; then
  more &
  feeder=$!
  sleep 1
  restart_broker
  wait "$feeder"
  written=$((written + 2000))
  verdict "$client" "$version" "topic to topic$(restarted): each record is there once" once
fi
# A failure between two transactions aborts nothing, so the job is failed repeatedly until records are aborted.
for try in 1 2 3 4 5 6 7 8 9 10; do
  all=$(records "$out" read_uncommitted '%s\n' | wc -l)
  [ "$all" -le "$written" ] || break
  more &
  feeder=$!
  sleep "1.$try"
  touch "$work/fail"
  wait "$feeder"
  written=$((written + 2000))
  once
done
log "$written records committed, $((all - written)) aborted"
verdict "$client" "$version" "the failures have aborted records, which read_uncommitted sees" test "$all" -gt "$written"
