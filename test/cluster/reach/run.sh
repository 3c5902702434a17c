#!/usr/bin/env bash
# Measures a broker on a bucket of a server on loopback, and that server alone: see main.go.
#   run.sh PATH/TO/ottla SECONDS [KEY=VALUE...]
# Everything is written below TMPDIR, up to 15 GB. PORT is the first of two ports.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ottla=$(realpath "${1:?usage: run.sh PATH/TO/ottla SECONDS [KEY=VALUE...]}")
seconds=${2:?for how many seconds?}
shift 2
port=${PORT:-19190}
dir=$(mktemp -d)
pid=
. "$here/../s3.sh"
trap '[ -z "$pid" ] || { kill $pid; wait $pid; } || true; s3_stop "$dir/s3"; rm -rf "$dir"' EXIT

(cd "$here" && go build -o "$dir/reach" .)
s3_start "$dir/s3" $((port + 1))
eval "$(s3_env $((port + 1)))"
# Old data is deleted soon, so that the disk does not fill up.
settings=(store.commit.interval.ms=0 store.delete.delay.ms=0 log.retention.check.interval.ms=5000 log.segment.delete.delay.ms=0 "$@")
"$ottla" serve --store "s3://$s3_bucket/broker" --listen "127.0.0.1:$port" --data "$dir/data" --http off "${settings[@]/#/--set=}" >"$dir/log" 2>&1 &
pid=$!
for _ in {1..100}; do
  ! grep -q msg=ready "$dir/log" || break
  sleep 0.1
done
"$dir/reach" -store "s3://$s3_bucket/alone" -b "127.0.0.1:$port" -for "${seconds}s" || { tail "$dir/log" >&2 && false; }
