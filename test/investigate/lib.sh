# What the steps of run.sh share; sourced by it. Results are lines of $RESULTS, for the report card of test/compat, and are
# printed as PASS and FAIL with the reason.
passed=0 failed=0

log() { printf '%(%H:%M:%S)T %s\n' -1 "$*"; }

# result CLIENT VERSION WHAT true|false WHY
result() {
  if [ "$4" = true ]; then passed=$((passed + 1)); else failed=$((failed + 1)); fi
  log "$([ "$4" = true ] && echo PASS || echo FAIL) $1: $3${5:+: $5}"
  python3 - "$@" >>"$RESULTS" <<'PY'
import json, sys
client, version, what, ok, why = sys.argv[1:]
print(json.dumps({"group": "investigation", "client": client, "version": version, "what": what, "ok": ok == "true", "why": why}, ensure_ascii=False))
PY
}

# check WHAT command... is a result of the broker $client: success is a pass, what the command prints is its reason either way.
check() {
  local what=$1 why code=0
  shift
  why=$("$@" 2>&1) || code=$?
  why=$(tail -c 700 <<<"$why" | tr '\n\t' '  ')
  result "$client" "$version" "$what" "$([ $code = 0 ] && echo true || echo false)" "${why% }"
  return 0
}

# judge FILE EXPRESSION... holds a JSON file, as v, to Python expressions, and prints what they looked at. The last line of
# its output is the list of what does not hold. Other names: a of $ARG_a, as a number or text; those of judge.py.
judge() { python3 "$here/judge.py" "$@"; }

# began NAME command... runs it in the background in a process group of its own, with its output in $work/NAME.log.
declare -A began=()
begin() {
  local name=$1
  shift
  : >"$work/$name.log"
  setsid "$@" >"$work/$name.log" 2>&1 </dev/null &
  began[$name]=$!
}
running() { kill -0 "${began[$1]}" 2>/dev/null; }
# ended NAME asks it to end as Ctrl-C would, waits, and sets ending to its exit code.
ended() {
  ending=0
  kill -INT "${began[$1]}" 2>/dev/null || true
  await 20 gone "${began[$1]}" || kill -9 -- "-${began[$1]}" 2>/dev/null || true
  wait "${began[$1]}" 2>/dev/null || ending=$?
  unset "began[$1]"
}

# await SECONDS command... runs it until it succeeds.
await() {
  local end=$((SECONDS + $1))
  until "${@:2}"; do
    [ "$SECONDS" -lt "$end" ] || return 1
    sleep 0.2
  done
}
gone() { ! kill -0 "$1" 2>/dev/null; }

# The harness starts and ends the brokers. Its daemon.go describes the commands, and the files in a broker's directory.
harness=$root/test/harness/run.sh

# kafka_start VERSION DIR HEAP [KEY=VALUE...] starts a broker, and sets address.
kafka_start() { "$harness" kafka "$@" && address=$(<"$2/address"); }

# kafka_below VERSION LIMIT reports whether the version is older.
kafka_below() { [ "$1" != "$2" ] && [ "$(printf '%s\n%s\n' "$1" "$2" | sort -V | head -1)" = "$1" ]; }

# kafka_tool VERSION CLASS ARGUMENT... runs the class of one of Kafka's scripts.
kafka_tool() {
  timeout -k 5 120 java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dlog4j2.level=error \
    -cp "$("$harness" classpath "$1")" "${@:2}"
}

# histogram DIR FILE: the live objects of a broker, after a collection of garbage, with the time before them. Bounded in time.
histogram() { { date -u '+%F %T' && timeout 60 jcmd "$(cat "$1/pid")" GC.class_histogram; } >"$2"; }
