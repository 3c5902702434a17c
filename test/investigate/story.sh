# Follows one leak from the gate to the events after its repair, on three brokers. Sourced by run.sh.
#
# The application creates a producer for each batch, and its topic keeps all records. Each event happens to broker 3,
# which must die with half of the predicted heap, and get in sync with all of it.

story() {
  local d=$work/3 address version=$1 topic=orders usual=256m
  local client="Apache Kafka $version, three brokers with -Xmx$usual"
  budget=5 gated "$all/bin/gate" '{bootstrap}' batches
  check "the gate fails the application" gate_printed 2 "LEAK: 12 producers wrote" "topic      \"$topic\""
  budget=5 gated "$all/bin/gate" '{bootstrap}' repaired
  check "the gate passes its repair" gate_printed 0 "No producer leak"

  story_cluster
  "$all/bin/gate" "$address" batches
  scan ill
  check "the scan names its topic, and warns of a copy" judge "$work/ill.json" "{v['suspects'][0]['name']} == '$topic'" \
    '{v["sentence"]}' '{v["copy_risk"]["warning"]}'
  "$all/bin/gate" "$address" repaired

  check "the scan predicts that a restart fits" predicts restart 0
  "$harness" stop "$d"
  as_predicted "a restart" start_saved

  "$harness" stop "$d"
  "$harness" resume "$d" # with its usual heap
  await 120 replicas synced 1 2 3
  lead
  check "the scan predicts that a crash of the leader does not fit" predicts crash 2
  kill_leader
  as_predicted "kill -9 of a leader with unreplicated records" start_saved

  check "the scan predicts that a new disk does not fit" predicts copy 2
  empty_disk
  as_predicted "a new disk" start_saved

  replicas assign 1 2
  await 120 replicas synced 1 2
  check "the scan predicts that a reassignment to an empty broker does not fit" predicts copy 2
  empty_disk
  as_predicted "a reassignment" reassign

  printed_way
}

# printed_way replaces the disk of broker 3 as the report advises.
printed_way() {
  scan ill
  shown R4-copy title >/dev/null
  shown R4-copy effect >/dev/null
  if kafka_below "$version" 3.4; then
    # The interval of the check is fixed, and no throttle is slow enough for batches as small as these.
    check "the report advises only a larger heap" judge "$work/ill.json" \
      '[("heap of at least" in r["title"], r.get("command", "")) for r in v["remedies"] if r["id"] == "R4-copy"] == [(True, "")]'
    return
  fi
  recovering "$d"
  export BROKER_ID=3
  check "the printed way is applied" paste "$(shown R4-copy command)"
  empty_disk
  "$harness" resume "$d"
  check "a new disk then works in the usual heap" catches_up
  check "the scan allows for that way" predicts copy 0
  empty_disk
  KAFKA_HEAP_OPTS=-Xmx$(predicted_mib)m "$harness" resume "$d"
  check "that way also works with the predicted $(predicted_mib) MiB" catches_up
  check "the printed way is undone" paste "$(shown R4-copy undo)"
}

# predicts EVENT CODE succeeds if the check before that event exits with this code. It writes $work/before.json.
predicts() {
  local code=0
  timeout 200 "$ottla" investigate -b "$address" --heap $usual --kafka-version "$version" --interval 1s -q -o json \
    --before "$1" --broker 3 --record "$work/before-$1-$SECONDS.json.gz" >"$work/before.json" || code=$?
  judge "$work/before.json" '{v["sentence"]}' "$code == $2"
}

predicted_mib() {
  python3 -c 'import json, sys; print(int(json.load(sys.stdin)["brokers"][0]["needs_bytes"]) >> 20)' <"$work/before.json"
}

# as_predicted WHAT FUNCTION causes an event twice, from the present files of the stopped broker 3.
as_predicted() {
  local need
  need=$(predicted_mib)
  cp -a "$d/data" "$work/saved"
  KAFKA_HEAP_OPTS=-Xmx$((need / 2))m "$2"
  check "$1 runs out of memory with half of the prediction" runs_out
  KAFKA_HEAP_OPTS=-Xmx${need}m "$2"
  check "$1 works with the predicted $need MiB" catches_up
  rm -r "$work/saved"
}

# start_saved starts broker 3 with its saved files. The caller checks whether it survives.
start_saved() {
  "$harness" kill "$d"
  rm -r "$d/data"
  cp -a "$work/saved" "$d/data"
  : >"$d/stdout.log"
  await 120 replicas synced 1 2
  "$harness" resume "$d" >"$work/restart.log" 2>&1 || true
}

# reassign starts broker 3 without replicas, and then moves all partitions to it.
reassign() {
  replicas assign 1 2
  start_saved
  replicas assign 1 2 3
}

has_exited() { gone "$(<"$d/pid")"; }
has_settled() { has_exited || replicas synced 1 2 3; }

# runs_out succeeds if broker 3 runs out of memory before it is in sync.
runs_out() {
  await 300 has_settled || { echo "it neither exits nor gets in sync"; return 1; }
  grep -m 1 OutOfMemoryError "$d/stdout.log" || { echo "it has not run out of memory"; return 1; }
}

# catches_up succeeds if broker 3 gets in sync, and still accepts the records of the repaired application. It prints
# the broker's live heap.
catches_up() {
  await 300 has_settled || { tail -n 1 "$work/replicas.log"; return 1; }
  "$all/bin/gate" "$address" repaired || return 1
  ! await 2 has_exited || { tail -n 1 "$d/stdout.log"; return 1; }
  replicas synced 1 2 3 && histogram "$d" "$work/histogram.txt" &&
    awk '/log.ProducerStateEntry$/ { n = $2 } /^Total/ { printf "%d entries, %d MiB live", n, $3 / 2^20 } END { exit !n }' \
      "$work/histogram.txt"
}

# story_cluster starts three brokers. Each of the topic's 12 partitions has three replicas, and nine days of the leak.
story_cluster() {
  local id dir expiration=producer.id.expiration.ms
  ! kafka_below "$version" 3.4 || expiration=transactional.id.expiration.ms
  local settings=($expiration=86400000 auto.leader.rebalance.enable=false broker.heartbeat.interval.ms=500
    broker.session.timeout.ms=6000 zookeeper.session.timeout.ms=6000 zookeeper.connection.timeout.ms=60000)
  export START_SECONDS=${START_SECONDS:-200} JVM_OPTS="${JVM_OPTS:-} -XX:+ExitOnOutOfMemoryError -XX:TieredStopAtLevel=1"
  kafka_start "$version" "$work/1" $usual "${settings[@]}"
  for_brokers join_cluster 2 3
  await 60 "$ottla" topic create $topic -b "$address" -p 12 --replication-factor 3 --set retention.ms=-1
  for dir in "$work"/{1,2,3}/data/$topic-{0..11}; do await 60 test -e "$dir/00000000000000000000.log"; done
  "$harness" skip-ids "$work/1" 1150000 # Those of the backlog would otherwise seem to be from another cluster.
  for id in 3 2 1; do "$harness" stop "$work/$id"; done

  mkdir "$work/backlog"
  "$all/bin/backlog" -dir "$work/backlog" -records 150000 -span 216h -idle 0s
  printf '0\n1\n0 0\n' >"$work/backlog/leader-epoch-checkpoint" # Without an epoch, a follower discards its log.
  for dir in "$work"/{1,2,3}/data/$topic-*; do
    rm -f "$dir"/*index
    cp "$work"/backlog/* "$dir"
  done
  KAFKA_HEAP_OPTS=-Xmx1g for_brokers resume_broker 1 2 3
  await 120 replicas synced 1 2 3
}

join_cluster() { JOIN=$work/1 BROKER_ID=$1 "$harness" kafka "$version" "$work/$1" $usual "${settings[@]}"; }
resume_broker() { "$harness" resume "$work/$1"; }

# for_brokers FUNCTION ID... calls the function for these brokers concurrently.
for_brokers() {
  local id pid pids=()
  for id in "${@:2}"; do
    "$1" "$id" &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid"; done
}

# replicas ACTION ID... is described in replicas/main.go.
replicas() { "$all/bin/replicas" "$address" $topic "$@" 2>>"$work/replicas.log"; }

# lead makes broker 3 the leader of all partitions.
lead() {
  replicas assign 3 1 2
  address=$(<"$d/address") await 60 leads
}
leads() { replicas elect && replicas write; }

# kill_leader kills broker 3 when each partition has a record that no follower has.
kill_leader() {
  local followers=("$(<"$work/1/pid")" "$(<"$work/2/pid")")
  lead
  kill -STOP "${followers[@]}"
  sleep 1 # The fetches that are waiting expire.
  address=$(<"$d/address") replicas write
  "$harness" kill "$d"
  kill -CONT "${followers[@]}"
  await 120 replicas synced 1 2
}

# empty_disk stops broker 3, and leaves only what a formatted disk has.
empty_disk() {
  "$harness" stop "$d"
  find "$d/data" -mindepth 1 -maxdepth 1 ! -name meta.properties -exec rm -r {} +
  await 120 replicas synced 1 2
}
