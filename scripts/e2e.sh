#!/usr/bin/env bash
# Runs the end-to-end tests of a package: e2e.sh PACKAGE [FLAG...] [PART...]
#
# A part is the name of a test in lower case, such as restore-cluster for TestRestoreCluster, or kafka-2.3 for
# TestKafka23. Without parts, all tests run. Unlike go test -run, this fails if a part has no test.
set -euo pipefail
package=$1
shift
flags=() tests= previous=
for word; do
  if [[ $word == -* || ($previous == -* && $previous != *=*) ]]; then
    flags+=("$word")
  else
    name=${word//[-.]/}
    if ! grep -lx '//go:build e2e' "$package"/*_test.go | xargs grep -qiF "func Test$name(t "; then
      echo "$package has no test for the part $word; see go doc $package" >&2
      exit 2
    fi
    tests+=${tests:+|}$name
  fi
  previous=$word
done
# Each test has a timeout of its own. This one only ends a test that ignores it.
exec "${GO:-go}" test -tags e2e -vet=off -count=1 -timeout 6h -v -run "^Test(?i:${tests:-.*})\$" "$package" "${flags[@]}"
