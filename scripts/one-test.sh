#!/usr/bin/env bash
# Runs one Go test: one-test.sh PACKAGE TEST [FLAG...]. Unlike go test, it fails if the test is missing or skips itself.
set -euo pipefail
package=$1 name=$2
shift 2
log=$(mktemp)
trap 'rm -f "$log"' EXIT
if ! go test "$package" -count=1 -v -run "^$name\$" "$@" >"$log" 2>&1 || ! grep "^--- PASS: $name " "$log"; then
  cat "$log"
  echo "$name of $package did not pass" >&2
  exit 1
fi
