# Functions that copy single tests from a Go module into the cache, and run them against $BOOTSTRAP.
# The script that sources this file first sets here (its directory), subject (for the results) and cache.
: "${BOOTSTRAP:?run it as the command of test/harness/run.sh with}"
root=$here/../../../..
mkdir -p "$cache"
cache=$(cd "$cache" && pwd)
export CGO_ENABLED=0 GOWORK=off
closing=() code=0

# begin sets name, source and version, and recreates $dir with the head of the test file.
begin() { # NAME MODULE DIRECTORY_OF_THE_GO_MOD_THAT_NAMES_THE_VERSION
  name=$1 dir=$cache/$1
  go -C "$3" mod download "$2"
  source=$(go -C "$3" list -m -f '{{.Dir}}' "$2")
  version=$(go -C "$3" list -m -f '{{.Version}}' "$2")
  rm -rf "$dir"
  mkdir "$dir"
  cp "$here/$name.go.in" "$dir/excerpt_test.go"
}

# library copies the module without its tests, for tests that are inside its package.
library() {
  (cd "$source" && find . -type f \( -name go.mod -o -name go.sum -o -name '*.go' ! -name '*_test.go' \) \
    -exec cp --parents --no-preserve=mode -t "$dir" {} +)
}

# take appends the functions whose names match. gofmt ends each with a brace in the first column.
take() { # REGULAR_EXPRESSION FILE
  sed -n -E "/^func ($1)\(/,/^\}/p" "$source/$2" | grep '' >>"$dir/excerpt_test.go" ||
    { echo "$name $version has no function $1 in $2" >&2; exit 1; }
}

result() { # WHAT OK WHY [SKIP]
  [ -n "${RESULTS:-}" ] || return 0
  jq -cn --arg client "$name $subject" --arg v "$version" --arg what "$1" --argjson ok "$2" --arg why "$3" --argjson skip "${4:-false}" \
    '{group: "suites", client: $client, version: $v, what: $what, ok: $ok, skip: $skip, why: $why}' >>"$RESULTS"
}

# run runs the tests. A test that does not print PASS has failed, even if it was skipped, did not compile or hung.
run() {
  local log=$dir/log passed=0 failed=0 test
  if ! (cd "$dir" && nice go test -mod=mod -vet=off -count=1 -v -parallel 8 -timeout "${SECONDS_MAX:-120}s" .) >"$log" 2>&1; then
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
  done < <(sed -n -E 's/^func (Test[A-Za-z0-9_]*)\(.*/\1/p' "$dir/excerpt_test.go")
  closing+=("$name $subject $version: $passed passed, $failed failed")
}
