# Helpers that run Flink as a local cluster in one process, and copy the topic $in to $out. Source this after lib.sh.
# $guarantee is the sink's delivery guarantee: AT_LEAST_ONCE or EXACTLY_ONCE.
kafka_jars
jars "$scenario/pom.xml" "$cache/flink"
installed kcat kcat librdkafka1
compiled flink "$cache/flink/*"
connector=$(sed -n 's/.*flink-connector-kafka<.*<version>\(.*\)<.version>.*/\1/p' "$scenario/pom.xml")
version="$(sed -n 's/.*flink-clients<.*<version>\(.*\)<.version>.*/\1/p' "$scenario/pom.xml"), connector $connector"
in=flink-in-$run out=flink-out-$run consumers=flink-$run
for t in $in $out; do
  topic_tool --create --topic "$t" --partitions 3 --replication-factor 1 >"$work/topic.log" 2>&1 || { cat "$work/topic.log"; exit 1; }
done
opens=()
for p in java.util java.lang java.net java.io java.nio java.time java.util.concurrent; do opens+=("--add-opens=java.base/$p=ALL-UNNAMED"); done
cluster() { # [CHECKPOINT]
  : >"$work/flink.log"
  start flink "${java[@]}" "${opens[@]}" -cp "$cache/flink-classes:$cache/flink/*" Copy "$BOOTSTRAP" "$in" "$out" "$consumers" "$guarantee" "$work/checkpoints" "$@"
}
last() { ls -td "$work"/checkpoints/*/chk-*/_metadata 2>/dev/null | head -1 | xargs -r dirname; }
written=0
more() { # produces 2000 records in four steps
  local i
  for i in 1 2 3 4; do
    lines $((written + 1)) $((written + 500)) | produce "$in" 2>>"$work/kcat.log"
    written=$((written + 500))
    sleep 0.5
  done
}
failure() { grep -E 'ERROR|Exception' "$work/flink.log" | tail -3; }
