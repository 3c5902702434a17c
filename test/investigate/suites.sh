# Tests ottla gate with leaking and healthy suites of real clients. Sourced by run.sh.

suites() {
  local client version="" python
  export CACHE=$root/test/compat/.cache/clients
  "$root/test/compat/clients/python/kafka-python/install.sh"
  "$root/test/compat/clients/python/confluent-kafka/install.sh"
  both_suites Java '"producer-*"' apache-kafka-java java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
    -Dlog4j2.level=error -cp "$("$harness" classpath 4.4.0)" "$here/gate/Suite.java"
  for python in kafka-python:'"kafka-python-producer-*"' confluent-kafka:'"rdkafka"'; do
    client=${python%:*}
    both_suites "$client" "${python#*:}" "$client" "$CACHE/$client/bin/python" "$here/gate/suite.py" "$client"
  done
  both_suites franz-go '"kgo"' kgo "$all/bin/gate" '{bootstrap}'
}

both_suites() { # CLIENT CLIENT-ID LIBRARY COMMAND...
  local client=$1
  gated "${@:4}" leaking
  check "gate fails 12 requests that each create a producer" \
    gate_printed 2 "created 12 producers" "client id  $2" "library    $3" 'topic      "orders"' "Repair: "
  gated "${@:4}" healthy
  check "gate passes 25 classes that each have a producer" gate_printed 0 "25 producers" "--max-producers 25"
  budget=25 gated "${@:4}" healthy
  check "gate passes these classes within their budget" gate_printed 0 '"orders", with 25 producers'
  budget=5 gated "${@:4}" batches
  check "gate fails 12 batches that each have a producer" \
    gate_printed 2 "LEAK: 12 producers wrote" "client id  $2" "library    $3" 'topic      "orders"' "Repair: "
  budget=5 gated "${@:4}" repaired
  check "gate passes the same records from one producer" gate_printed 0 "No producer leak"
}

# gated COMMAND... prints the command line and the output of the gate, and sets gate_code. It uses $budget, if set.
gated() {
  local flags=(${budget:+--max-producers "$budget"} --topic orders:3)
  gate_code=0
  echo "\$ ottla gate ${flags[*]} -- $(sed 's/-cp [^ ]*/-cp JARS/' <<<"$*")"
  timeout -k 40 300 "$ottla" gate "${flags[@]}" -- "$@" >"$work/gate.out" 2>&1 </dev/null || gate_code=$?
  cat "$work/gate.out"
  echo "exit code $gate_code"
}

gate_printed() { # CODE TEXT...
  local text
  [ "$gate_code" = "$1" ] || { echo "exit code $gate_code, want $1"; return 1; }
  for text in "${@:2}"; do
    grep -qF -- "$text" "$work/gate.out" || { echo "the output lacks: $text"; return 1; }
  done
}
