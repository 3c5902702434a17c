#!/usr/bin/env bash
# Spark reads a topic of committed and aborted transactions with kafka.isolation.level=read_committed, as a table and as
# a stream. It must see each committed record once, and no aborted one.
source "$(dirname "$0")/../lib.sh"
source "$eco/spark.sh"
compiled spark "$kafka_libs/*"
client="Spark, read_committed"
topic=spark-transactions-$run count=2000
topic_tool --create --topic "$topic" --partitions 3 --replication-factor 1 >"$work/topic.log" 2>&1 || { cat "$work/topic.log"; exit 1; }
written() { lines 1 $count | timeout 120 "${java[@]}" "$warn" -cp "$cache/spark-classes:$kafka_libs/*" Transactions "$BOOTSTRAP" "$topic" 2>&1; }
need "$client" "$version" "a topic with committed and aborted transactions is written" written
all=$(records "$topic" read_uncommitted '%s\n' | wc -l) # the later checks prove nothing without aborted records
need "$client" "$version" "read_uncommitted sees the aborted records too" test "$all" = $((count / 50 * 70))
reads() { python_of_spark "$scenario/committed.py" "$BOOTSTRAP" "$topic" "$packages" >"$work/seen" 2>"$work/spark.log" || { grep -E 'ERROR|Exception' "$work/spark.log" | tail -3; return 1; }; }
need "$client" "$version" "reads the topic" reads
only() { grep "^$1 " "$work/seen" | each_once $count; }
verdict "$client" "$version" "a table has each committed record once, and no aborted one" only table
verdict "$client" "$version" "a stream has each committed record once, and no aborted one" only stream
