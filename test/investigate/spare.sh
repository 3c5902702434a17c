# Tests that a scan spares a broker whose heap is nearly full. Sourced by run.sh.

# spare scans a broker that exits at its first OutOfMemoryError, with 242,000 producers in one partition.
spare() {
  local d=$work/broker address version=4.4.0 heap_mib=256 topic=ottla-storm-large producers=242000 pushes=0
  local client="Apache Kafka $version, -Xmx${heap_mib}m, a scan of a full broker"
  export JVM_OPTS="${JVM_OPTS:-} -XX:+UseG1GC -XX:+ExitOnOutOfMemoryError"
  kafka_start $version "$d" ${heap_mib}m log.index.size.max.bytes=65536
  "$ottla" storm -b "$address" --topic $topic -n $producers --keep --record-bytes 16 -q >"$work/storm.log"
  request_log DEBUG
  check "it survives a scan with much free heap, with the request logger at DEBUG" survives half --heap ${heap_mib}m
  request_log WARN
  fill_to 95
  check "it survives a scan at 95 %" survives quiet --heap ${heap_mib}m
  request_log DEBUG
  check "it survives a scan at 95 %, with the request logger at DEBUG" survives logged --heap ${heap_mib}m
  check "it survives such a scan without --heap" survives unknown
  check "that scan estimates the entries within a tenth, and names the topic" judge "$work/logged.json" \
    "0.9 < v['worst']['entries'] / $((producers + 100 * pushes)) < 1.1" \
    "any(s['name'] == '$topic' for s in v['suspects'])"
  check "a list of that partition's producers ends the broker" listing_kills
}

# used_bytes prints the size of the broker's live objects.
used_bytes() { histogram "$d" "$work/histogram" && awk '$1 == "Total" {print $3}' "$work/histogram"; }

# fill_to PERCENT adds producers until that share of the heap is live. Each round fills at most 0.9 of the gap, since an
# entry takes less than 400 bytes.
fill_to() {
  local gap more
  for _ in {1..12}; do
    gap=$((heap_mib * 1048576 * $1 / 100 - $(used_bytes)))
    [ $gap -gt 0 ] || return 0
    more=$((gap * 9 / 10 / (100 * 400) + 10))
    "$ottla" storm -b "$address" -m wide -p 100 --topic ottla-storm-wide --reuse-topic --keep --connections 1 \
      --record-bytes 16 -n $more -q >>"$work/storm.log"
    pushes=$((pushes + more))
  done
  echo "the heap did not reach $1 %"
  return 1
}

# survives NAME FLAG... writes a report to $work/NAME.json, and succeeds if the broker still runs afterwards.
survives() {
  timeout 300 "$ottla" investigate -b "$address" --interval 3s --fail-on never -q -o json "${@:2}" >"$work/$1.json" ||
    return
  ! grep OutOfMemoryError "$d/stdout.log" && ! gone "$(<"$d/pid")" &&
    echo "$(($(used_bytes) * 100 / heap_mib / 1048576)) % of its heap is live"
}

# listing_kills shows that the broker was full enough for the checks before it to fail.
listing_kills() {
  ! timeout 100 "$ottla" txn producers $topic -b "$address" --timeout 60s >"$work/list.log" 2>&1 &&
    grep -m 1 OutOfMemoryError "$d/stdout.log"
}
