#!/usr/bin/env bash
# What Kafka users have around their broker, against a broker: Connect, Debezium, Spark, Flink, Kafka Streams, log shippers and
# the tools of groups. Each script NAME/*.sh is one scenario, and runs by itself too; see lib.sh for what it takes.
#   run.sh [NAME...]    the scenarios of all systems, or of these, one after the other
# BOOTSTRAP names the broker, RESTART_CMD kills and restarts it. Without BOOTSTRAP the binary OTTLA (bin/ottla) is started, on a
# free loopback port, in a temporary directory, configured by the environment. Scenarios called least-rights.sh always start it for themselves.
# Results go to RESULTS, one JSON object a line; without it they are only printed.
# It ends with 0 when all scenarios could run; what failed is in the results.
set -euo pipefail
eco=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
export RESULTS=${RESULTS:-/dev/null} CACHE=${CACHE:-$eco/../.cache}

if [ -z "${BOOTSTRAP:-}" ]; then
  harness=$eco/../../harness/run.sh
  data=$(mktemp -d "${TMPDIR:-/tmp}/ecosystem-broker.XXXXXX")
  trap '"$harness" kill "$data"; [ -n "${KEEP:-}" ] && echo "kept $data" || rm -rf "$data"' EXIT
  trap 'exit 124' TERM INT
  "$harness" ottla "${OTTLA:-$eco/../../../bin/ottla}" "$data"
  BOOTSTRAP=$(<"$data/address")
  printf -v RESTART_CMD '%q resume %q' "$harness" "$data"
  export BOOTSTRAP RESTART_CMD
fi

code=0
systems=("$@")
[ $# != 0 ] || systems=(tools streams connect debezium spark flink syslog)
for name in "${systems[@]}"; do
  for script in "$eco/$name"/*.sh; do
    echo "== $name: $(basename "$script" .sh)"
    "$script" || { echo "$script could not run"; code=1; }
  done
done
exit $code
