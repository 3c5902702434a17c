#!/usr/bin/env bash
# Runs every fuzz target: fuzz.sh RUNS, such as 1000x. FUZZSECONDS limits the time of each target. The slowest target
# takes 0.1 s per input.
#
# With FUZZSECONDS, the run spends less on its preparation: only Ottla's own code guides the search, and each target
# starts from a sample of the inputs that earlier runs have found.
set -euo pipefail
cd "$(dirname "$0")/.."
runs=${1:?usage: fuzz.sh RUNS}
seconds=${FUZZSECONDS:-0}
go=${GO:-go}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cache=$("$go" env GOCACHE)/fuzz/ottla # where go test keeps the inputs that it has found
sample_inputs=50
replay_seconds_max=600

# -fuzz compiles all libraries again with counters, and each input then pays for comparing those.
instrument=(-fuzz .)
((seconds == 0)) || instrument=('-gcflags=ottla/...=-d=libfuzzer')

# fuzz runs a target of $work/test, and writes its output to $work/log.
fuzz() { # PACKAGE TARGET CACHE
  local output pid line=
  # Minimizing would use up the time of a short run.
  exec {output}< <(cd "$1" && exec "$work/test" -test.run '^$' -test.fuzz "^$2\$" -test.fuzztime "$runs" \
    -test.fuzzminimizetime 1x -test.fuzzcachedir "$3" 2>&1)
  pid=$!
  : >"$work/log"
  # A target first repeats the inputs that it knows. Its time starts after that.
  local deadline=$((SECONDS + replay_seconds_max))
  while [[ $line != *'now fuzzing'* ]] && ((SECONDS < deadline)) && read -r -t $replay_seconds_max -u $output line; do
    echo "$line" >>"$work/log"
  done
  # An interrupted run stops cleanly, and fails only if an input has failed.
  timeout --foreground "$seconds" cat <&$output >>"$work/log" || kill -INT $pid
  cat <&$output >>"$work/log"
  exec {output}<&-
  wait $pid || return
  grep -q 'gathering baseline coverage.*now fuzzing' "$work/log" ||
    { echo "$2 has tried no new input, or without coverage" >>"$work/log" && return 1; }
}

# fuzz_sample is like fuzz, but starts from a sample of the cache. It adds the new inputs to the cache.
fuzz_sample() { # PACKAGE TARGET
  local known=$cache/$1/$2 sample=$work/inputs/$1/$2
  mkdir -p "$known" "$sample"
  find "$known" -type f | shuf -n $sample_inputs | xargs -r -d '\n' cp -t "$sample" &&
    fuzz "$1" "$2" "$work/inputs/$1" &&
    cp -r "$sample/." "$known"
}

# Unlike the list of a loop, an assignment fails if no target is found.
packages=$(grep -rl --include='*_test.go' '^func Fuzz' internal | xargs -n 1 dirname | sort -u)
for package in $packages; do
  # go test -fuzz takes one target, and would link the package again for each.
  "$go" test -c -vet=off -ldflags='-s -w' "${instrument[@]}" -o "$work/test" "./$package"
  for target in $(grep -hoE '^func Fuzz\w+' "$package"/*_test.go | cut -c 6-); do
    if ((seconds == 0)); then
      fuzz "$package" "$target" "$cache/$package"
    else
      fuzz_sample "$package" "$target"
    fi || { tail -40 "$work/log" && echo "FAIL $package $target" && exit 1; }
    echo "fuzz $package $target: $(grep -oE 'execs: [0-9]+' "$work/log" | tail -n 1)"
  done
done
