#!/usr/bin/env bash
# Times the console's pages on an empty broker, and compares a search with `ottla consume`. It needs 1 GB of disk, and
# asserts nothing. scale.sh times them on a large broker.
# Run it with go run ./test/e2e/console -measure, which starts the broker.
set -euo pipefail

page() { curl -sf -o "$WORK/page" -w "%{time_total} s  $1\n" "$CONSOLE$1"; }
memory() { grep -E 'VmRSS|VmHWM' "/proc/$BROKER_PID/status" | xargs; }

echo "== an empty broker"
memory
for path in / /topics /messages /groups /broker; do page $path; done

echo "== a million records of 1 KiB"
"$OTTLA" topic create large -b "$BOOTSTRAP" >/dev/null
head -c 768000000 /dev/urandom | base64 -w 1024 | "$OTTLA" produce large -b "$BOOTSTRAP"
TIMEFORMAT='%R s  ottla consume'
for _ in 1 2 3; do
  time "$OTTLA" consume large --from start -n 1000000 -b "$BOOTSTRAP" >/dev/null
  page '/messages/stream?topic=large&from=start&search=needle-'
done
tail -1 "$WORK/page"
"$OTTLA" topic delete large -b "$BOOTSTRAP" >/dev/null
