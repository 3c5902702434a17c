#!/usr/bin/env bash
# Compares builds of a single broker, in turn, under the same loads from the last of them:
#   compare.sh ROUNDS PATH/TO/OLD/ottla... PATH/TO/NEW/ottla
# It prints medians: single-use producers a second, MB/s of one producer with records of 100 kB, the broker's processor time for each, and the time of a start.
# It wants a machine that does nothing else. PORT is the broker's.
set -euo pipefail
rounds=${1:?usage: compare.sh ROUNDS OTTLA...}
shift
address=127.0.0.1:${PORT:-19490}
dir=$(mktemp -d)
pid=
trap '[ -z "$pid" ] || kill -9 $pid; rm -rf "$dir"' EXIT

note() { echo "$2" >>"$dir/$i $1"; }
cpu() { awk '{print ($14 + $15) / 100}' "/proc/$pid/stat"; }

# load runs a storm, and notes how many units a second it had.
load() { # NAME UNITS ARGUMENT...
  local began=$EPOCHREALTIME before
  before=$(cpu)
  "${binaries[-1]}" storm -b "$address" --quiet --keep "${@:3}" >/dev/null
  note "$1 a second" "$(awk "BEGIN {print $2 / ($EPOCHREALTIME - $began)}" | cut -d. -f1)"
  note "$1, cpu s" "$(awk "BEGIN {print $(cpu) - $before}")"
}

binaries=("$@")
for _ in $(seq "$rounds"); do
  for i in "${!binaries[@]}"; do
    rm -rf "$dir/data" && sync
    : >"$dir/log"
    began=$EPOCHREALTIME
    "${binaries[i]}" serve --listen "$address" --http off --data "$dir/data" >"$dir/log" 2>&1 &
    pid=$!
    until grep -q msg=ready "$dir/log"; do kill -0 $pid && sleep 0.002; done
    note "start ms" "$(awk "BEGIN {print int(1000 * ($EPOCHREALTIME - $began))}")"
    load producers 200000 -n 200000
    load MB 300 --mode control -n 3000 --record-bytes 100000
    kill $pid && wait $pid
    pid=
  done
done
for i in "${!binaries[@]}"; do
  echo "${binaries[i]}"
  for file in "$dir/$i "*; do
    sort -n "$file" | awk -v name="${file##*/$i }" '{all[NR] = $1} END {printf "  %-20s %10s   from %s to %s\n", name, all[int((NR + 1) / 2)], all[1], all[NR]}'
  done
done
