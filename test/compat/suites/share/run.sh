#!/usr/bin/env bash
# Runs only the share group tests of the other suites. They mostly wait, so they run concurrently.
# It takes RESULTS and CACHE like those suites. The exit code is 1 if a test fails.
set -euo pipefail
suites=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
code=0
"$suites/kfake/run.sh" || code=1 # alone, because its tests have deadlines of a few hundred milliseconds
TESTS=Share "$suites/franz-go/run.sh" &
TESTS=share JOBS=${JOBS:-16} "$suites/librdkafka/run.sh" || code=1
wait $! || code=1
exit $code
