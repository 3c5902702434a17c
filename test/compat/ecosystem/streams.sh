# Helpers that run Orders.java, a Kafka Streams application that counts orders and joins them with payments exactly
# once. Source this after lib.sh.
app=shop-$run orders=orders-$run payments=payments-$run counts=counts-$run paid=paid-$run
application_more=() # additional settings of the application
made() { # creates the application's input and output topics
  local t
  for t in "$orders" "$payments" "$counts" "$paid"; do
    topic_tool --create --topic "$t" --partitions 3 --replication-factor 1 >"$work/topic.log" 2>&1 || { cat "$work/topic.log"; exit 1; }
  done
}

# The state directory determines the transactional ids. If the application restarts with it, it fences its killed
# predecessor. Without it, it must wait until the predecessor's transactions time out.
application() { # STATE_DIRECTORY
  start app "${java[@]}" -Dorg.slf4j.simpleLogger.defaultLogLevel=info -cp "$cache/streams-classes:$kafka_libs/*" Orders \
    "$BOOTSTRAP" "$app" "$orders" "$payments" "$counts" "$paid" "$work/$1" \
    commit.interval.ms=1000 num.stream.threads=2 session.timeout.ms=10000 heartbeat.interval.ms=2000 "${application_more[@]}"
}
: >"$work/orders"
: >"$work/payments"
feed() { # [TIMES]: produces 250 orders, by default 8 times; every third order has two payments
  local from i
  for i in $(seq "${1:-8}"); do
    from=$(wc -l <"$work/orders")
    seq $((from + 1)) $((from + 250)) | awk '{print "o" $1, "customer" $1 * 7 % 40}' | tee -a "$work/orders" | produce "$orders" -K ' '
    seq $((from + 1)) $((from + 250)) | awk '{print "o" $1, "all"} $1 % 3 == 0 {print "o" $1, "rest"}' | tee -a "$work/payments" | produce "$payments" -K ' '
    sleep 0.3
  done
}
batch() {
  awk '{print $2, ++n[$2]}' "$work/orders"
  join <(sort "$work/orders") <(sort "$work/payments")
}
results() { # ISOLATION
  records "$counts" "$1" '%k %s\n'
  records "$paid" "$1" '%k %s\n'
}
same() { diff <(batch | sort) <(results read_committed | sort) >"$work/diff"; }
exact() {
  await 120 same || {
    echo "$(grep -c '^<' "$work/diff") missing, $(grep -c '^>' "$work/diff") too many, as $(grep '^[<>]' "$work/diff" | head -4 | tr '\n' ' ')"
    grep -E 'ERROR|Exception' "$work/app.log" | tail -2
    return 1
  }
}
