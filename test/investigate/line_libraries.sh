# Tests the page "code" of ottla investigate explain with a leaking program for each client library: its way must show
# the line of code, and its text must be in the log. Sourced by run.sh, after line.sh.

libraries() {
  local address client version="" name
  "$harness" ottla "$ottla" "$work/broker"
  address=$(<"$work/broker/address")
  "$ottla" topic create receipts -b "$address"
  "$ottla" investigate explain --markdown code >"$work/code.md"
  for name in java-2.8 java-3.9 java-4.4; do with_java $name; done
  with_python kafka-python kafka-python kafka-python
  with_python aiokafka aiokafka aiokafka
  with_python confluent-kafka "confluent-kafka for Python" librdkafka
  with_go franz-go franz-go
  with_go sarama Sarama
  with_node kafkajs KafkaJS
  check "logs the page's text" logged KafkaJS "$work/kafkajs.log"
  with_node platformatic-kafka "Platformatic Kafka"
  with_c
}

# way HEADING prints the code under a heading of the page.
way() { awk -v heading="### $1" '/^```/ {code = !code; next} !code && /^#/ {on = $0 == heading} on && code' "$work/code.md"; }

# logged LIBRARY FILE looks for the text in the library's row of the page.
logged() {
  local text
  text=$(awk -F '`' -v row="| $1 | " '$1 == row {print $2}' "$work/code.md" | sed -E 's/[{]/[{]/; s/\bN\b/[0-9]+/')
  [ -n "$text" ] && grep -m 1 -oE "$text" "$2"
}

# shows HEADING PATTERN pastes a way, and looks for the pattern in its output.
shows() {
  paste_into stack "$(way "$1")" || { tail -n 3 "$work/stack.txt"; return 1; }
  grep -m 1 -E "$2" "$work/stack.txt"
}

with_java() { # CLIENT
  client=$1
  compile_shop "$1"
  begin "$1" "${shop[@]}" Shop "$address" 2000
  check "logs the page's text" await 120 logged Java "$work/$1.log"
  PID=${began[$1]} check "the page finds the line of code" shows Java "Shop.sendReceipt.* line: +$(leak_line Shop.java)\$"
  ended "$1"
}

with_python() { # CLIENT HEADING ROW
  local main=$work/main_${1//-/_}.py program=leak_${1//-/_}
  client=$1
  CACHE=$clients bash "$root/test/compat/clients/python/$1/install.sh" >/dev/null
  { way "$2" && echo "import $program"; } >"$main"
  PYTHONPATH=$programs timeout 120 "$clients/$1/bin/python" -B "$main" "$address" >"$work/$1.log" 2>&1
  check "logs the page's text" logged "$3" "$work/$1.log"
  check "the page finds the line of code" grep -m 1 "$program.py\", line $(leak_line "$program.py")," "$work/$1.log"
}

with_go() { # CLIENT ROW
  local pprof
  client=$1 pprof=127.0.0.1:$("$harness" port)
  go -C "$root/test/compat/clients/go/$1" build -buildvcs=false -o "$work/$1" "$programs/$1/main.go"
  begin "$1" "$work/$1" "$address" "$pprof"
  await 180 grep -q '^leaked$' "$work/$1.log"
  check "logs the page's text" logged "$2" "$work/$1.log"
  PPROF=http://$pprof check "the page finds the line of code" shows "franz-go and Sarama" "main.go:$(leak_line "$1/main.go")\$"
  ended "$1"
}

with_node() { # CLIENT HEADING
  local modules=$clients/$1/node_modules
  client=$1
  CACHE=$clients bash "$root/test/compat/clients/node/$1/install.sh" >/dev/null
  way "$2" >"$work/trace.cjs"
  (cd "$work" && NODE_PATH=$modules NODE_OPTIONS='--require ./trace.cjs' \
    timeout 120 node "$programs/$1.cjs" "$address") >"$work/$1.log" 2>&1
  check "the page finds the line of code" grep -m 1 "$1.cjs:$(leak_line "$1.cjs"):" "$work/$1.log"
}

with_c() {
  client=librdkafka
  gcc -std=c23 --sysroot=/ -g -o "$work/leak" "$programs/leak.c" -l:librdkafka.so.1
  begin librdkafka "$work/leak" "$address"
  check "logs the page's text" await 60 logged librdkafka "$work/librdkafka.log"
  PID=${began[librdkafka]} check "the page finds the line of code" shows librdkafka "leak.c:$(leak_line leak.c)\$"
  check "the process runs on" running librdkafka
  ended librdkafka
}
