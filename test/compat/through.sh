#!/usr/bin/env bash
# Runs the suites of a single broker against a cluster of three: through.sh PATH/TO/ottla
#   THROUGH          the brokers whose addresses the clients get, one run for each (default "2 3 1"); 1 is the controller
#   BROKER_SETTINGS  more settings for every broker, as KEY=VALUE separated by spaces
#   SUITES           default "transactions shares compat console franz-go quotas kfake"; librdkafka is slow, and runs only if named
# Where a suite kills or stops its broker, all three brokers end. kafka-dump-log reads an export of the store.
#
# These checks do not run here:
#   test/cluster/txncheck  `make cluster` runs it on a cluster, and kills single brokers.
#   test/investigate       It starts its own single brokers.
#   ecosystem/             It uses the daemon of test/harness/run, which is a single broker.
set -euo pipefail
binary=$(realpath "${1:?usage: through.sh PATH/TO/ottla}")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

run() {
  case $1 in
  transactions) bash scripts/one-test.sh ./test/protocol/conformance TestTransactions -ottla "$binary" ;;
  shares) bash scripts/one-test.sh ./test/protocol/conformance TestShares -ottla "$binary" ;;
  compat) LONG_TESTS=1 bash test/compat/run.sh "$binary" ;;
  console) go run ./test/e2e/console -ottla "$binary" ;;
  *) bash test/compat/suites/run.sh "$binary" "$1" ;;
  esac
}

code=0 results=()
for broker in ${THROUGH:-2 3 1}; do
  for suite in ${SUITES:-transactions shares compat console franz-go quotas kfake}; do
    printf '\n== %s through broker %s\n' "$suite" "$broker"
    result=ok
    THROUGH=$broker run "$suite" || result=FAILED code=1
    results+=("$suite through broker $broker: $result")
  done
done
printf '%s\n' "" "${results[@]}"
exit $code
