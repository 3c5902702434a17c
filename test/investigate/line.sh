# Follows a Java leak in 24 processes to its line of code, on Apache Kafka with ACLs and an account that may only read.
# It pastes only what the report and explain print, and saves that in $work/transcript.txt. Sourced by run.sh.

programs=$here/testdata/line # leaking programs; the comment LEAK marks the line that creates the producers
clients=${CACHE:-$root/test/compat/.cache}/clients
small_jvm=(java -Xmx32m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xshare:auto)

line() {
  local d=$work/broker address client="Apache Kafka 4.4.0, from the topic to the line of code" version=4.4.0 n
  line_cluster "$d"
  compile_shop java-4.4
  line_pod healthy keep
  for n in {1..24}; do line_pod "shop-$n" 3000; done
  # A restart of applications could explain up to 1,000 new producers.
  await 600 line_leaked 1100 || log "the leak is slow"
  check "the account may not switch the request log on" line_denied
  check "the report's search finds leaking processes, and no healthy one" line_search
  check "explain leads from one of them to the line of code" line_code
  check "the heap that the printed jcmd measures narrows the time left" line_measure "$d"
}

# line_cluster DIR starts Kafka, and writes $work/reader.properties. Only the plaintext listener gives all permissions.
line_cluster() {
  local login=org.apache.kafka.common.security.scram.ScramLoginModule secured
  secured=127.0.0.1:$("$harness" port)
  LISTENERS=SASL_PLAINTEXT://$secured SCRAM_USERS=reader:reader-secret kafka_start 4.4.0 "$1" 256m \
    "authorizer.class.name=$(authorizer 4.4.0)" super.users=User:ANONYMOUS sasl.enabled.mechanisms=SCRAM-SHA-512 \
    "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config=$login required;"
  printf '%s\n' "bootstrap.servers=$secured" security.protocol=SASL_PLAINTEXT sasl.mechanism=SCRAM-SHA-512 \
    "sasl.jaas.config=$login required username=\"reader\" password=\"reader-secret\";" >"$work/reader.properties"
  "$ottla" topic create receipts -p 3 -b "$address"
  "$ottla" kafka-acls.sh --bootstrap-server "$address" --add --allow-principal User:reader --operation Read --topic '*'
}

# compile_shop CLIENT compiles Shop.java with one of the Java clients of test/compat, and sets shop to its command.
compile_shop() {
  CACHE=$clients bash "$root/test/compat/clients/java/$1/install.sh" >/dev/null
  javac -J-XX:TieredStopAtLevel=1 -proc:none -d "$work/classes" -cp "$clients/$1/libs/*" "$programs/Shop.java"
  shop=("${small_jvm[@]}" -cp "$work/classes:$clients/$1/libs/*")
}

# line_pod NAME PAUSE starts a process whose log is $work/pods/NAME.log.
line_pod() {
  mkdir -p "$work/pods"
  begin "$1" "${shop[@]}" "-Dorg.slf4j.simpleLogger.logFile=$work/pods/$1.log" Shop "$address" "$2"
  await 120 grep -qs 'ProducerId set' "$work/pods/$1.log"
}

line_leaked() { [ "$(cat "$work"/pods/*.log | grep -c 'ProducerId set')" -ge "$1" ]; }

# paste_into NAME COMMANDS runs the commands as a user would, with their output in $work/NAME.txt and in the transcript.
paste_into() {
  local code=0
  (
    cd "$work"
    set +o pipefail
    ottla() { "$ottla" "$@"; }
    eval "$2"
  ) >"$work/$1.txt" 2>&1 || code=$?
  { sed 's/^ */$ /' <<<"$2" && cat "$work/$1.txt" && echo; } >>"$work/transcript.txt"
  return $code
}

# printed PATTERN prints the commands of the report that start with the pattern, each on one line.
printed() { sed -e ':a' -e '/\\$/{N; s/\\\n *//; ba}' "$work/report.txt" | grep -E "^ +($1)"; }

line_denied() {
  ! paste_into denied "ottla kafka-configs.sh --bootstrap-server $(sed -n 's/^bootstrap.servers=//p' "$work/reader.properties") \
--command-config reader.properties --alter --entity-type broker-loggers --entity-name 1 --add-config kafka.request.logger=DEBUG" &&
    grep -i 'authoriz\|permission' "$work/denied.txt"
}

line_search() {
  paste_into report 'ottla investigate --config reader.properties --heap 256m --fail-on never --record scan.json' || return 1
  LOGS=pods paste_into search "$(printed 'grep -E')" || return 1
  cut -d: -f1 "$work/search.txt"
  [ "$(grep -c '^pods/shop-' "$work/search.txt")" = 4 ] && [ "$(wc -l <"$work/search.txt")" = 4 ]
}

line_code() {
  local pod
  pod=$(sed -n '1s/^pods\/\(.*\)\.log:.*/\1/p' "$work/search.txt")
  paste_into page "$(printed 'ottla investigate explain code')" || return 1
  PID=${began[$pod]} paste_into stack "$(sed -n '/^Java$/,/^kafka-python$/{/^    /p}' "$work/page.txt")" || return 1
  grep -m 1 'Shop\.' "$work/stack.txt" | grep -E "line: +$(leak_line Shop.java)\$"
}

leak_line() { grep -n LEAK "$programs/$1" | cut -d: -f1; }

line_measure() { # DIR
  local broker
  broker=$(<"$1/pid")
  # Other tests may run brokers with the same id on this machine, and must be left alone.
  jcmd() { if [ "$1" = kafka.Kafka ]; then command jcmd "$broker" "${@:2}"; else command jcmd "$@"; fi; }
  paste_into measured "$(printed 'BROKER_PID=|HEAP_USED=|ottla .* --heap-used ')" || true # The leak sets the exit code.
  grep -E '^HEAP_USED=[0-9]+MiB$' "$work/measured.txt" || return 1
  grep -A 2 -E '^(STORM|ARMED)' "$work/measured.txt" && ! grep -i 'measure the heap' "$work/measured.txt"
}
