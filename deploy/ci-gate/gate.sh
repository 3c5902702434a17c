#!/usr/bin/env bash
# Fails an application's build if its tests leak producers.
#   gate.sh BOOTSTRAP COMMAND...     runs COMMAND, an integration test that writes to BOOTSTRAP, and checks for leaks
# Exits with the command's code if it failed, with 1 or 2 if producers leak, and with 3, 4 or 64 if it could not check.
# It needs a dedicated test cluster with one broker, and runs two checks:
#   - the test may create at most GATE_PRODUCERS (default 20) producers, by the cluster's producer id counter
#   - ottla investigate --fail-on armed, with a report in GATE_OUT (default .): investigate.html, and investigate.json.gz to replay
# OTTLA is the binary (default ottla). GATE_CONFIG is a client.properties, if the cluster requires authentication.
# Unless the tests need Apache Kafka, prefer "ottla gate --max-producers 5 -- COMMAND...", which names the client.
set -euo pipefail
[ $# -ge 2 ] || { sed -n '2,9s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" >&2; exit 64; }
bootstrap=$1 out=${GATE_OUT:-.} ottla=${OTTLA:-ottla} most=${GATE_PRODUCERS:-20}
shift 1
mkdir -p "$out"
options=(--bootstrap "$bootstrap" --quiet)
[ -z "${GATE_CONFIG:-}" ] || options+=(--config "$GATE_CONFIG")

# The ids that five probes of the counter got: all that a scan of nothing else records under this name.
counter() { # FILE: nothing if it could not be read
  "$ottla" investigate "${options[@]}" --only counter --interval 100ms --fail-on never --record "$1" >/dev/null || return 0
  sed 's/,/\n/g' "$1" | sed -n 's/.*"pid":\([0-9][0-9]*\).*/\1/p' | sort -n
}

before=$(counter "$out/before.json" | tail -n 1)
"$@" || exit $?
after=$(counter "$out/after.json" | head -n 1)
rm -f "$out/before.json" "$out/after.json"
code=0
"$ottla" investigate "${options[@]}" --heap "${GATE_HEAP:-6g}" --interval "${GATE_INTERVAL:-5s}" --fail-on armed \
  --record "$out/investigate.json.gz" --html "$out/investigate.html" || code=$?
case $code in
  0)
    if [ -z "$before" ] || [ -z "$after" ]; then
      echo "Failed to read the producer id counter. Check that the user has IDEMPOTENT_WRITE on the cluster." >&2
      exit 3
    fi
    made=$((after - before - 1))
    echo "The test run created $made producers; $most are allowed." >&2
    [ "$made" -le "$most" ] || code=1
    ;;
  4) echo "The test cluster at $bootstrap does not respond, so the leak check did not run." >&2 ;;
  1 | 2) ;;
  *) echo "ottla investigate exited with code $code, so the leak check has no result." >&2 ;;
esac
case $code in 1 | 2) echo "The application leaks producers. Create one producer at startup, and reuse it. For details, run: ottla investigate explain H1" >&2 ;; esac
exit $code
