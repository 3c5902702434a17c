#!/usr/bin/env bash
# Runs the share group tests of franz-go's pkg/kfake against the broker at $BOOTSTRAP, which must be new, and have the
# group.share.min.* settings of ../run.sh. Each test is copied unchanged from its module and appended to kfake.go.in,
# which replaces the fake. skip.txt lists the tests that do not run.
#   RESULTS          file that gets a JSON line for each test (needs jq); without it the results are only printed
#   CACHE            where the tests are copied and compiled (default test/compat/.cache)
#   SECONDS_MAX      how long the tests may run (default 120)
# The exit code is 1 if a test fails.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
subject='share groups' cache=${CACHE:-$here/../../.cache}/share-tests
. "$here/../excerpt.sh"

begin kfake github.com/twmb/franz-go/pkg/kfake "$root"
cp "$root/go.mod" "$root/go.sum" "$dir"
take 'newPlainClient|verifyZeroRecords|produce(Sync|NStrings)|consumeN|[a-z]*[sS]hare[A-Za-z]*|\(s \*shareAckCollector\) [a-z]*' helpers_test.go
sed -n '/^type shareAckCollector /,/^}/p' "$source/helpers_test.go" >>"$dir/excerpt_test.go"
take waitShareGroupEmpty behavior_test.go
take testShareGroupFetchLimits share_test.go

# TestIssue1330 is about FindCoordinator for a share partition.
while IFS=': ' read -r file _ test; do
  why=$(sed -n "s/^$test: //p" "$here/skip.txt")
  if [ -z "$why" ] && [ -n "${THROUGH:-}" ] && [[ $(sed -n "/^func $test(/,/^}/p" "$source/$file") = *joinShareGroupRaw* ]]; then
    why='needs a single broker, because it sends ShareFetch to an arbitrary one'
  fi
  if [ -n "$why" ]; then
    result "$test" false "$why" true
    echo "SKIP $name $test: $why"
  else
    take "$test" "$file"
  fi
done < <(cd "$source" && grep -oE '^func Test(\w*Share\w*|Issue1330)' ./*_test.go)
run

printf '%s\n' "${closing[@]}"
exit $code
