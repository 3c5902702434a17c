#!/usr/bin/env bash
# Runs Apache Kafka's integration tests of Streams and of kafka-streams-groups.sh: run.sh PATH/TO/ottla
# The tests run unchanged from Kafka's jars, and KafkaClusterTestKit.java starts their brokers. classes.txt selects the
# tests, skip.txt lists those that do not run, and expected-failures.txt those that must fail.
# The script installs a JDK and Maven if they are missing.
#   RESULTS       file that gets a JSON line for each test; without it the results are only printed
#   CACHE         where the jars are kept (default test/compat/.cache)
#   TESTS         only the classes that match this regular expression: TESTS=tools
#   JOBS          classes at a time (default 3, because the tests mostly wait)
#   SECONDS_MAX   how long one class may run (default 1800)
# The logs of each class and its brokers are in bin/logs/streams-suite. The exit code is 1 after an unexpected result.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../../../.." && pwd)
ottla=$(realpath -e "${1:?usage: run.sh PATH/TO/ottla}")
jars=$(realpath -m "${CACHE:-$root/test/compat/.cache}/streams-tests")
logs=$root/bin/logs/streams-suite
selected=$(grep '^[a-z]' "$here/classes.txt" | grep -E "${TESTS:-.}") ||
  { echo "no line of classes.txt matches TESTS=${TESTS:-}" >&2; exit 1; }

source "$root/.ci/toolchains.sh"
need_toolchain javac mvn
if ! cmp -s "$here/jars.xml" "$jars/jars.xml"; then
  echo "fetching the test jars of Apache Kafka" >&2
  rm -rf "$jars"
  timeout --foreground 900 mvn -q -B -f "$here/jars.xml" dependency:copy-dependencies -DoutputDirectory="$jars" \
    -DincludeScope=runtime >&2
  cp "$here/jars.xml" "$jars/"
fi

work=$(mktemp -d)
trap 'for job in $(jobs -pr); do pkill -P "$job" || true; done; wait; rm -rf "$work"' EXIT
mkdir -p "$logs"
CGO_ENABLED=0 go -C "$root" build -buildvcs=false -o "$work/harness" ./test/harness/run
javac -J-XX:TieredStopAtLevel=1 -proc:none -d "$work/classes" -cp "$jars/*" "$here"/*.java
# The replacement must precede Kafka's jars on the class path.
java=(java -ea -Xmx1g -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$work/classes:$jars/*" -Djava.io.tmpdir="$work"
  -Dorg.slf4j.simpleLogger.showDateTime=true -Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS
  -Dharness="$work/harness" -Dottla="$ottla")

run_class() { # CLASS COUNT
  local name=${1##*.} began=$SECONDS status=0
  local log=$logs/$name.log out=$work/$name.out
  timeout --foreground -k 20 "${SECONDS_MAX:-1800}" "${java[@]}" Runner "$here" "${RESULTS:-/dev/null}" "$1" "$2" \
    </dev/null >"$out" 2>"$log" || status=$?
  # A test may call System.exit(0), so the exit code alone does not show that all tests ran.
  if [ $status = 0 ] && [ "$(grep -cE '^(PASS|KNOWN) ' "$out")" = "$2" ]; then
    echo "OK $name, in $((SECONDS - began)) s" >>"$out"
  else
    grep -q '^FAIL ' "$out" || echo "FAIL $name: the JVM timed out or exited early, with code $status" >>"$out"
    echo "see $log" >>"$out"
  fi
  cat "$out"
}

while read -r class count; do
  while [ "$(jobs -pr | wc -l)" -ge "${JOBS:-3}" ]; do wait -n || true; done
  run_class "$class" "$count" &
done <<<"$selected"
wait

total() { cat "$work"/*.out | grep -c "^$1 "; }
grep -h '^FAIL ' "$work"/*.out || true
echo "Streams: $(total PASS) passed, $(total FAIL) failed, $(total KNOWN) failed as expected, $(total SKIP) skipped"
[ "$(total OK)" = "$(wc -l <<<"$selected")" ]
