#!/usr/bin/env bash
# Builds the command in run/ and runs it. Unlike go run, this works in any directory, and keeps signals and exit codes.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
CGO_ENABLED=0 go -C "$root" build -buildvcs=false -o bin/harness ./test/harness/run
CACHE=${CACHE:-$root/test/compat/.cache} exec "$root/bin/harness" "$@"
