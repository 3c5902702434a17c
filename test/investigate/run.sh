#!/usr/bin/env bash
# The storm, the investigation and the autopsy against real brokers: Apache Kafka of six versions, and Ottla.
#   run.sh [--quick] PATH/TO/ottla [STEP...]
# Steps:
#   trial             truth and verdict on three brokers with leaks of all kinds, from the first scan to the autopsy (trial/main.go)
#   weeks             truth and verdict on three versions with four weeks of backdated segments (weeks/main.go)
#   VERSION of Kafka  a healthy load, a storm beside it, the remedy of that version, its remains
#   ottla             the same storm against Ottla
#   rollout           a rolling restart that ends during a scan
#   slow              a leak that began days ago and is slow
#   who               which application it is
#   suites            ottla gate on leaking and healthy test suites in Java, Python and Go
#   line              a Java leak in 24 processes is followed to the line of code, with an account that may only read
#   libraries         the page "code" of explain finds the line of code with each client library
#   diseases          what else producers can do to a broker
#   secured           a broker that wants TLS and a login
#   remedies-VERSION  all that a report prints for this version is pasted
#   crash-VERSION     a broker that dies again at each start is brought back by what is printed
#   replay            a broker that discards a producer snapshot and replays its log is brought back by what is printed
#   start-VERSION     the predicted heap for a start after kill -9 is enough, and not far too much
#   story-VERSION     three brokers: the gate, the scan, and the predicted heap for a restart, a crash and a copy
#   segments          the printed segment.ms lets a broker with a running leak start after kill -9
#   spare             a scan does not harm a broker at 95 % of its heap
#   page              the HTML report in a browser
# --quick runs trial, weeks, who, the oldest and the newest version, ottla, rollout, replay, start-4.4.0 and story-4.4.0.
# The jars come from Maven Central. Results go to $RESULTS, one JSON object a line, as those of test/compat.
# LANES (2) chains run side by side; KEEP keeps what they leave.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../.." && pwd)
source "$here/lib.sh"
source "$here/chain.sh"
source "$here/others.sh"
source "$here/secured.sh"
source "$here/remedies.sh"
source "$here/crash.sh"
source "$here/replay.sh"
source "$here/start.sh"
source "$here/story.sh"
source "$here/spare.sh"
source "$here/who.sh"
source "$here/suites.sh"
source "$here/line.sh"
source "$here/line_libraries.sh"

quick=
[ "${1:-}" != --quick ] || { quick=yes; shift; }
ottla=$(realpath "${1:?usage: run.sh [--quick] PATH/TO/ottla [STEP...]}")
shift
steps=("$@")
if [ $# = 0 ]; then
  steps=(trial weeks who 4.4.0 2.3.1 ottla rollout replay start-4.4.0 story-4.4.0)
  [ -n "$quick" ] || steps=(trial weeks who 4.4.0 2.3.1 2.8.2 3.3.2 3.6.2 3.9.1 ottla rollout slow suites line libraries diseases secured remedies-{2.3.1,2.8.2,3.3.2,3.9.1,4.4.0} crash-{3.3.2,4.4.0} replay start-{2.6.3,3.9.1,4.4.0} story-{2.6.3,4.4.0} segments spare page)
fi
source "$root/.ci/toolchains.sh"
[[ ! " ${steps[*]} " =~ \ (libraries|page)\  ]] || need_toolchain node gcc
lanes=${LANES:-2}
all=$(mktemp -d "${TMPDIR:-/tmp}/investigate.XXXXXX")
to=${RESULTS:-/dev/null}
export RESULTS=$all/results.jsonl
: >"$RESULTS"
started=$SECONDS

finish() {
  local code=$? file pids=()
  trap - EXIT
  trap '' TERM INT # what ends this may have asked twice: it and the whole process group
  for file in "$all"/*/step.pid; do
    [ ! -e "$file" ] || pids+=("$(cat "$file")")
  done
  [ ${#pids[@]} = 0 ] || kill -TERM "${pids[@]}" 2>/dev/null || true
  wait || true
  for file in "${pids[@]}"; do await 90 gone "$file" || true; done
  cat "$RESULTS" >>"$to"
  if [ -n "${KEEP:-}" ] || { [ -s "$RESULTS" ] && grep -q '"ok": false' "$RESULTS"; }; then
    rm -rf "$all"/*/*.hprof # The trial keeps its dump, for -replay.
    echo "kept $all"
  else
    rm -rf "$all"
  fi
  exit "$code"
}
trap finish EXIT
trap 'exit 124' TERM INT

# table COMMAND CLIENT VERSION WHAT ARGUMENT... runs a command that prints truth and verdict in a table. It has one result.
table() {
  local name=$1 code=0
  begin "$name" "$all/bin/$name" -ottla "$ottla" "${@:5}"
  wait "${began[$name]}" || code=$?
  unset "began[$name]"
  cat "$work/$name.log"
  result "$2" "$3" "$4" "$([ $code = 0 ] && echo true || echo false)" "$(tail -n 1 "$work/$name.log")"
}

# step NAME runs one step in a process of its own, with a directory of its own; what it has started is ended with it.
step() (
  trap - INT
  work=$all/$1
  mkdir -p "$work"
  echo "$BASHPID" >"$work/step.pid"
  tidy() {
    local name dir
    trap - EXIT
    trap '' TERM INT
    for name in "${!began[@]}"; do
      kill -9 -- "-${began[$name]}" 2>/dev/null || true
      wait "${began[$name]}" 2>/dev/null || true
    done
    for dir in "$work"/*/; do "$harness" kill "$dir"; done
  }
  trap tidy EXIT
  trap 'exit 124' TERM
  case $1 in
    trial) table trial "Apache Kafka 4.4.0, three brokers" 4.4.0 \
      "the verdicts match the truth while brokers fail, after each remedy, and after death" -dir "$work/run" ;;
    weeks) table weeks "Apache Kafka 2.3.1, 2.6.3 and 4.4.0" "" \
      "a leak in office hours is found in a pause, in a burst, and after death" -keep "$work/run" ;;
    ottla) chain_ottla ;;
    rollout) rollout ;;
    slow) slow ;;
    who) who ;;
    suites) suites ;;
    line) line ;;
    libraries) libraries ;;
    diseases) diseases ;;
    secured) secured ;;
    remedies-*) remedies "${1#remedies-}" ;;
    crash-*) crash "${1#crash-}" ;;
    replay) replay ;;
    start-*) start "${1#start-}" ;;
    story-*) story "${1#story-}" ;;
    segments) segments ;;
    spare) spare ;;
    page) page ;;
    *) chain_kafka "$1" ;;
  esac
  : >"$work/complete"
  rm "$work/step.pid"
)

# whole NAME runs a step and makes a failure of its early end.
whole() {
  local at=$SECONDS
  step "$1" >"$all/$1.out" 2>&1 & # not in a condition: the first command that fails ends it
  wait $! || true
  cat "$all/$1.out"
  if [ ! -e "$all/$1/complete" ]; then
    tail -n 5 "$all/$1.out" >&2
    client="the step $1" version="" check "runs to its end" false
  fi
  log "$1 took $((SECONDS - at)) s"
}

go build -o "$all/bin/" "$root"/test/investigate/{backlog,gate,healthy,replicas,trial,weeks}
for name in "${steps[@]}"; do
  case $name in
    trial | rollout | slow | who | suites | line | diseases | secured | replay | segments | spare) "$harness" classpath 4.4.0 >/dev/null || true ;; # its step fails
    [0-9]* | remedies-* | crash-* | start-* | story-*) "$harness" classpath "${name##*-}" >/dev/null || true ;;
    ottla | page | weeks | libraries) ;;
    *) echo "there is no step $name" >&2; exit 64 ;;
  esac
done
for name in "${steps[@]}"; do
  # These steps need both cores.
  if [[ $name = trial || $name = line || $name = crash-* || $name = start-* || $name = story-* || $name = replay || $name = segments || $name = spare || $name = page ]]; then
    wait
    whole "$name"
    continue
  fi
  while [ "$(jobs -rp | wc -l)" -ge "$lanes" ]; do wait -n || true; done
  whole "$name" &
done
wait
passes=$(grep -c '"ok": true' "$RESULTS" || true) failures=$(grep -c '"ok": false' "$RESULTS" || true)
echo "$passes passed, $failures failed in $((SECONDS - started)) s"
[ "$failures" = 0 ]
