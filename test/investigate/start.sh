# Compares the predicted heap for a start after kill -9 with what a real broker needs, and tests the remedies. Sourced by
# run.sh.

# with_backlog FLAG... starts a broker, and gives each of two partitions six days of a leak, of which 4.5 are in the last
# segment. The producers of one day fit the usual heap, but those of the last segments do not. The flags are backlog's.
with_backlog() {
  local partition expiration=producer.id.expiration.ms
  ! kafka_below "$version" 3.4 || expiration=transactional.id.expiration.ms
  export START_SECONDS=${START_SECONDS:-200} JVM_OPTS="${JVM_OPTS:-} -XX:+ExitOnOutOfMemoryError"
  kafka_start "$version" "$d" $usual $expiration=86400000 producer.id.expiration.check.interval.ms=2000
  "$ottla" topic create $topic -b "$address" -p 2
  await 60 test -e "$d/data/$topic-1/00000000000000000000.log"
  "$harness" kill "$d"
  for partition in 0 1; do
    rm -f "$d/data/$topic-$partition"/*index
    "$all/bin/backlog" -dir "$d/data/$topic-$partition" -records 1500000 -span 144h "$@"
  done
  KAFKA_HEAP_OPTS=-Xmx3g "$harness" resume "$d"
  # As in a broker that has run for days, the closed segments are now flushed.
  "$harness" stop "$d"
  KAFKA_HEAP_OPTS=-Xmx3g "$harness" resume "$d"
  # A broker with ZooKeeper answers before its controller has told it of the topics.
  await 60 replicas synced 1
}

# start VERSION tests the prediction and the remedy for a leak that has stopped.
start() {
  local d=$work/broker address version=$1 topic=documents usual=384m need
  local client="Apache Kafka $version, -Xmx$usual, a start after kill -9"
  with_backlog
  scan ill
  check "the scan warns of a crash" judge "$work/ill.json" 'v["restart_risk"]["version_affected"]' \
    'v["details"][0] == v["restart_risk"]["warning"]'
  "$harness" kill "$d"
  examine killed "$d/data" "$d/logs"
  need=$(crash_mib worst <"$work/ill.json")
  log "a start needs $need MiB by the scan, and $(crash_mib heap <"$work/killed.json") MiB by the autopsy"
  check "the autopsy warns, and agrees with the scan" judge "$work/killed.json" \
    'any("It would load" in d or "replays the log" in d for d in v["details"])' \
    "0.9 < v['heap']['start']['crash_bytes'] / 2**20 / $need < 1.5"
  check "the prediction is at most half too high" fails_with $((need * 2 / 3))
  check "the broker starts with the predicted $need MiB" env KAFKA_HEAP_OPTS="-Xmx${need}m" "$harness" resume "$d"

  recovering "$d"
  check "the printed command closes the segments" paste "$(shown R1-snapshots command)"
  scan early
  check "the scan still warns before Kafka has saved its recovery point" judge "$work/early.json" \
    'v["restart_risk"]["version_affected"]'
  sleep 120
  scan after
  check "the scan no longer warns of a crash" judge "$work/after.json" \
    '"restart_risk" not in v or not v["restart_risk"]["version_affected"]'
  check "the broker starts with its usual heap after kill -9" "$harness" resume "$d"
}

# segments tests the remedy for a leak that continues through the remedy and up to the crash.
segments() {
  local d=$work/broker address version=4.4.0 topic=ottla-storm-documents usual=384m
  local client="Apache Kafka $version, -Xmx$usual, a shorter segment.ms"
  with_backlog -idle 0s
  leak_into 1
  scan ill
  check "the scan warns of a crash, and advises shorter segments" judge "$work/ill.json" \
    'v["restart_risk"]["version_affected"]' 'any(r["id"] == "R1-segments" for r in v["remedies"])'
  shown R1-segments title >/dev/null
  shown R1-segments effect >/dev/null
  recovering "$d"
  check "the printed command sets segment.ms" paste "$(shown R1-segments command)"
  sleep 60 # A scan takes a partition for idle after a minute without a write, and a fast machine is here sooner.
  scan partly
  check "the scan still warns of the partition that has had no write since" judge "$work/partly.json" \
    'v["restart_risk"]["version_affected"]' "v['restart_risk']['partition'] == '$topic-1'"
  # The first write to that partition closes its segment, but Kafka keeps the snapshot of the last recovery. The write
  # is backdated, so that the next one closes a segment again, as it would a day later.
  "$ottla" storm -b "$address" --topic $topic --reuse-topic -p 2 -n 20 --ahead -25h -q >"$work/backdated.log"
  scan rolled --record "$work/evidence.json"
  check "the scan sees that this segment starts with a restart" judge "$work/evidence.json" \
    '[p["index"] for p in v["partitions"] if p.get("rolled_at_restart")] == [1]'
  ended leak
  leak_into 2
  sleep 130 # Kafka saves its recovery point once a minute.
  scan after
  check "the scan no longer warns of a crash" judge "$work/after.json" \
    '"restart_risk" not in v or not v["restart_risk"]["version_affected"]'
  check "the leak still runs" running leak
  "$harness" kill "$d"
  ended leak
  check "the broker starts with its usual heap after kill -9" "$harness" resume "$d"
}

# leak_into N continues the leak in the first N partitions.
leak_into() { begin leak "$ottla" storm -b "$address" --topic $topic --reuse-topic -p "$1" --rate 6 --max-seconds 900 -q; }

# scan NAME FLAG... writes a report on the running broker to $work/NAME.json.
scan() {
  timeout 200 "$ottla" investigate -b "$address" --heap $usual --kafka-version "$version" --interval 3s \
    --fail-on never -q -o json "${@:2}" >"$work/$1.json"
}

# crash_mib FIELD prints the heap for a start after a crash, from that field of the report on its standard input.
crash_mib() { python3 -c 'import json, sys; print(int(json.load(sys.stdin)[sys.argv[1]]["start"]["crash_bytes"]) >> 20)' "$1"; }

# fails_with MIB succeeds if the broker runs out of memory when it starts with that heap.
fails_with() {
  : >"$d/stdout.log"
  ! KAFKA_HEAP_OPTS=-Xmx$1m "$harness" resume "$d" >"$work/restart.log" 2>&1 || { echo "it starts with $1 MiB"; return 1; }
  "$harness" kill "$d"
  grep -q OutOfMemoryError "$d/stdout.log" && echo "it dies with $1 MiB"
}
