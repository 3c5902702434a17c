#!/usr/bin/env bash
# The clients, the tools and the broker of Apache Kafka, from Maven Central into test/compat/.cache/libs: what pom.xml names.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
cache=$here/.cache

source "$here/../../.ci/toolchains.sh"
need_toolchain javac mvn
mkdir -p "$cache"
if ! cmp -s "$here/pom.xml" "$cache/pom.xml"; then
  echo "fetching the jars of Apache Kafka" >&2
  rm -rf "$cache/libs"
  mvn -q -B -f "$here/pom.xml" dependency:copy-dependencies -DoutputDirectory="$cache/libs" -DincludeScope=runtime >&2
  cp "$here/pom.xml" "$cache/pom.xml"
fi
