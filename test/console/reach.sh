#!/usr/bin/env bash
# Measures the console: its first page, a search beside `ottla consume`, and its pages on a large cluster. It needs 1 GB of disk, and asserts nothing.
#   reach.sh PATH/TO/ottla
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
ottla=$(cd "$OLDPWD" && realpath "${1:?usage: reach.sh PATH/TO/ottla}")
port=${PORT:-$((20000 + RANDOM % 10000))}
broker=127.0.0.1:$port console=http://127.0.0.1:$((port + 1))
dir=$(mktemp -d)
"$ottla" serve --data "$dir/data" --listen "$broker" --http "${console#http://}" >"$dir/log" 2>&1 &
pid=$!
trap 'kill $pid; wait; rm -rf "$dir"' EXIT
curl -sf --retry 20 --retry-connrefused --retry-delay 1 -o /dev/null "$console/readyz"

page() { curl -sf -o "$dir/page" -w "%{time_total} s  $1\n" "$console$1"; }
memory() { grep -E 'VmRSS|VmHWM' "/proc/$pid/status" | xargs; }

echo "== an empty broker"
memory
for path in / /topics /messages /groups /broker; do page $path; done

echo "== a million records of 1 KiB"
"$ottla" topic create large -b "$broker" >/dev/null
head -c 768000000 /dev/urandom | base64 -w 1024 | "$ottla" produce large -b "$broker"
TIMEFORMAT='%R s  ottla consume'
for _ in 1 2 3; do
  time "$ottla" consume large --from start -n 1000000 -b "$broker" >/dev/null
  page '/messages/stream?topic=large&from=start&search=needle-'
done
tail -1 "$dir/page"
"$ottla" topic delete large -b "$broker" >/dev/null

echo "== 10,000 topics, 10,000 groups, 100,000 partitions"
go run ./fill "$broker"
memory
for path in / /topics /messages /groups /broker '/topic?name=topic-05000' '/topics?refresh=1' '/broker?refresh=1' '/broker?refresh=1'; do page "$path"; done
memory
