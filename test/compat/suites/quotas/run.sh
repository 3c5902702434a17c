#!/usr/bin/env bash
# Runs the DescribeClientQuotas and AlterClientQuotas tests of sarama, kafka-go and franz-go's pkg/kfake against the
# broker of `test/harness/run.sh with`, which must have no quotas yet. Each test is copied unchanged from its module and
# appended to NAME.go.in, which replaces the helpers that find a broker. No TestMain or other test of those modules is
# compiled.
#   RESULTS          file that gets a JSON line for each test (needs jq); without it the results are only printed
#   CACHE            where the tests are copied and compiled (default test/compat/.cache)
#   SECONDS_MAX      how long the tests of one suite may run (default 120)
# kfake's TestPersistQuotasRestart runs without its restart, so it shows only that a second client reads the quota.
# Encoding tests are omitted because they use no broker, and kfake's TestFaultCoverage because it injects faults into
# the fake. The exit code is 1 if a test fails.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
: "${SECRETS:?run it as the command of test/harness/run.sh with}" "${BOOTSTRAP:?run it as the command of test/harness/run.sh with}"
root=$here/../../../..
cache=${CACHE:-$here/../../.cache}
mkdir -p "$cache/quota-tests"
cache=$(cd "$cache/quota-tests" && pwd)
export CGO_ENABLED=0 GOWORK=off
export KAFKA_VERSION=4.3.1 # if unset or below 2.6, kafka-go's test passes without contacting the broker
closing=() code=0

# begin sets name, source and version, and recreates $dir with the head of the test file.
begin() { # NAME MODULE DIRECTORY_OF_THE_GO_MOD_THAT_NAMES_THE_VERSION
  name=$1 dir=$cache/$1
  go -C "$3" mod download "$2"
  source=$(go -C "$3" list -m -f '{{.Dir}}' "$2")
  version=$(go -C "$3" list -m -f '{{.Version}}' "$2")
  rm -rf "$dir"
  mkdir "$dir"
  cp "$here/$name.go.in" "$dir/quotas_test.go"
}

# library copies the module without its tests, for tests that are inside its package.
library() {
  (cd "$source" && find . -type f \( -name go.mod -o -name go.sum -o -name '*.go' ! -name '*_test.go' \) \
    -exec cp --parents --no-preserve=mode -t "$dir" {} +)
}

# take appends the functions whose names match. gofmt ends each with a brace in the first column.
take() { # REGULAR_EXPRESSION FILE
  sed -n -E "/^func ($1)\(/,/^\}/p" "$source/$2" | grep '' >>"$dir/quotas_test.go" ||
    { echo "$name $version has no function $1 in $2" >&2; exit 1; }
}

result() { # WHAT OK WHY
  [ -n "${RESULTS:-}" ] || return 0
  jq -cn --arg client "$name quotas" --arg v "$version" --arg what "$1" --argjson ok "$2" --arg why "$3" \
    '{group: "suites", client: $client, version: $v, what: $what, ok: $ok, skip: false, why: $why}' >>"$RESULTS"
}

# run runs the tests. A test that does not print PASS has failed, even if it was skipped, did not compile or hung.
run() {
  local log=$dir/log passed=0 failed=0 test
  if ! (cd "$dir" && nice go test -mod=mod -vet=off -count=1 -v -timeout "${SECONDS_MAX:-120}s" .) >"$log" 2>&1; then
    code=1
    cat "$log"
  fi
  while read -r test; do
    if grep -q "^--- PASS: $test " "$log"; then
      result "$test" true ""
      passed=$((passed + 1))
      echo "PASS $name $test"
    else
      result "$test" false "$(grep -m 1 -E '^(panic|fatal)|\.go:[0-9]+:' "$log" || echo see the log)"
      failed=$((failed + 1)) code=1
      echo "FAIL $name $test: see $log"
    fi
  done < <(sed -n -E 's/^func (Test[A-Za-z0-9_]*)\(.*/\1/p' "$dir/quotas_test.go")
  closing+=("$name quotas $version: $passed passed, $failed failed")
}

quota_tests='Test[A-Za-z0-9_]*Quota[A-Za-z0-9_]*'

# sarama is first: its test expects a broker without quotas, and the others leave theirs behind.
begin sarama github.com/IBM/sarama "$here/../../clients/go/sarama"
library
take NewFunctionalTestConfig functional_test.go
take safeClose helpers_test.go
take "$quota_tests" functional_admin_test.go
run

begin kafka-go github.com/segmentio/kafka-go "$here/../../clients/go/kafka-go"
library
take newClient client_test.go
take "$quota_tests" alterclientquotas_test.go
run

begin kfake github.com/twmb/franz-go/pkg/kfake "$root"
cp "$root/go.mod" "$root/go.sum" "$dir" # the test needs kgo and kmsg, and nothing of the fake
take newPlainClient helpers_test.go
take "$quota_tests" persist_test.go
run

printf '%s\n' "${closing[@]}"
exit $code
