#!/usr/bin/env bash
# Tests quotas with third-party clients. It measures times, so it needs an idle machine. make quotas-long runs all parts.
#   run.sh PATH/TO/ottla rates   three clients write and read under quotas of 10 MB/s
#   run.sh PATH/TO/ottla leak    one leaking and three healthy applications, with and without authentication
#   run.sh PATH/TO/ottla memory  ten million producers from 100,000 client ids
#   run.sh PATH/TO/ottla compare every quota against clients that reconnect, retry and ignore the throttle time
# rates and compare run on Ottla and Apache Kafka concurrently. The exit code is 1 if a figure is out of range.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
compat=$here/../../compat harness=$here/../../harness/run.sh
part=${2:?usage: run.sh PATH/TO/ottla rates|leak|memory|compare}
[ -n "${SECRETS:-}" ] || exec "$harness" with "$1" -- bash "$here/run.sh" "$@"
dir=$(mktemp -d)
leak='' failed=0
trap '[ -z "$leak" ] || kill $leak; "$harness" kill "$dir/kafka"; "$harness" kill "$dir/control"; rm -rf "$dir"' EXIT
[ "$part" = compare ] || bash "$compat/jars.sh"
(cd "$here" && go build -o "$dir/quotas" .)
java=(java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$compat/.cache/libs/*")
export PASSWORD=a-password-of-the-test

# judge prints a figure, and whether it is in its range.
judge() { # NAME FIGURE MIN MAX
  if awk "BEGIN {exit !(${2:--1} >= $3 && ${2:--1} <= $4)}"; then echo "ok    $1: $2"; else echo "FAIL  $1: $2, want $3 to $4" && failed=1; fi
}

rate() { # CLIENT MODE BROKER
  case $1 in
  franz-go) "$dir/quotas" "$2" "$3" "$1" ;;
  java) "${java[@]}" "$here/Rate.java" "$2" "$3" "$1" ;;
  librdkafka) "$compat/.cache/confluent-kafka/bin/python" "$here/rate.py" "$2" "$3" "$1" ;;
  esac
}

rates() {
  local clients=(librdkafka java franz-go) broker client mode running figure
  bash "$compat/clients/python/confluent-kafka/install.sh"
  "$harness" kafka 4.4.0 "$dir/kafka" 1g
  local -A brokers=([Ottla]=$BOOTSTRAP [Kafka]=$(<"$dir/kafka/address"))
  for broker in "${brokers[@]}"; do
    for client in "${clients[@]}"; do "$OTTLA" topic create "$client" -b "$broker" >/dev/null; done
    "$OTTLA" quota set --default client-id producer_byte_rate=10000000 consumer_byte_rate=10000000 -b "$broker" >/dev/null
  done
  for mode in produce consume; do
    running=()
    for broker in "${!brokers[@]}"; do
      for client in "${clients[@]}"; do
        rate "$client" $mode "${brokers[$broker]}" >"$dir/$broker-$client" &
        running+=($!)
      done
    done
    wait "${running[@]}"
    for broker in "${!brokers[@]}"; do
      for client in "${clients[@]}"; do
        figure=$(<"$dir/$broker-$client")
        if [ $broker = Ottla ]; then
          judge "$broker, $client, $mode, MB/s" "$figure" 9 11
        else # Kafka is only compared. Its clients get from 7 to 10 MB/s within the same 30 s.
          echo "peer  $broker, $client, $mode, MB/s: $figure"
        fi
        # The consumers must not reach the end.
        [ $mode = consume ] || head -c 150000000 /dev/zero | tr '\0' x | fold -w 10000 | fill "$client" "${brokers[$broker]}"
      done
    done
  done
}

fill() { # TOPIC BROKER
  "$OTTLA" quota set --client-id ottla-cli producer_byte_rate=10000000000 -b "$2" >/dev/null
  "$OTTLA" produce "$1" -b "$2" --compression none
}

# latencies prints the median latency of each healthy application, and then that of the same applications on a broker
# without a leak. Both are measured at the same time, because a disk's time for fsync can drift by half within a minute.
latencies() { # BROKER LOGIN
  local app running=()
  for app in billing search audit; do
    "$dir/quotas" steady "$1" $app ${2:+$app} >"$dir/$app" &
    running+=($!)
    "$dir/quotas" steady "$control" $app >"$dir/control-$app" &
    running+=($!)
  done
  wait "${running[@]}"
  cat "$dir"/{,control-}{billing,search,audit} | paste -s
}

# first prints a field of the first source of `ottla producers top`.
first() { "$OTTLA" producers top "${admin[@]}" -o json | python3 -c 'import json, sys; print(json.load(sys.stdin)["top"][0].get(sys.argv[1]))' "$1"; }

leak_on() { # BROKER [USER]
  local before during after began entity=(--client-id 'producer-*') i
  [ -z "${2:-}" ] || entity=(--user "$2")
  read -ra before < <(latencies "$1" "${2:-}")
  began=$SECONDS
  "${java[@]}" "$here/Leak.java" "$1" mails ${2:+"$2"} &
  leak=$!
  until [ "$(first client_id) $(first user)" = "producer-* ${2:-ANONYMOUS}" ] || [ $((SECONDS - began)) -gt 30 ]; do sleep 0.5; done
  judge "seconds from the start of its JVM until the leak is named" $((SECONDS - began)) 0 10
  read -ra during < <(latencies "$1" "${2:-}")
  "$OTTLA" producers top "${admin[@]}"
  "$OTTLA" quota set "${entity[@]}" producer_birth_rate=1 "${admin[@]}"
  read -ra after < <(latencies "$1" "${2:-}")
  "$OTTLA" producers top "${admin[@]}"
  judge "births a second under the quota" "$(first births_per_second)" 0.7 1.3
  for i in 0 1 2; do
    echo "median ms of an application: ${before[i]} before the leak, and ${during[i]} beside it"
    judge "under the quota, with ${after[i + 3]} on the other broker" "${after[i]}" 0 "$(awk "BEGIN {print 1.25 * ${after[i + 3]}}")"
  done
  kill $leak
  wait $leak || true
  leak=''
  "$OTTLA" quota delete "${entity[@]}" "${admin[@]}" >/dev/null
}

leak() {
  local name
  admin=(--config "$SECRETS/admin.properties")
  for name in billing search audit mailer; do NEW_PASSWORD=$PASSWORD "$OTTLA" user add $name "${admin[@]}" >/dev/null; done
  for name in billing search audit mails; do "$OTTLA" topic create $name "${admin[@]}" >/dev/null; done
  "$harness" ottla "$OTTLA" "$dir/control"
  control=$(<"$dir/control/address")
  for name in billing search audit; do "$OTTLA" topic create $name -b "$control" >/dev/null; done
  echo "== with logins"
  leak_on "$BOOTSTRAP_SASL_PLAINTEXT" mailer
  echo "== without logins"
  leak_on "$BOOTSTRAP"
}

memory() {
  local top
  "$OTTLA" topic create many -b "$BOOTSTRAP" >/dev/null
  "$dir/quotas" sources "$BOOTSTRAP" many
  "$OTTLA" producers top -n 3 -b "$BOOTSTRAP"
  top=$("$OTTLA" producers top -b "$BOOTSTRAP" -o json)
  judge "MiB of producer state" "$(awk -F '[:,]' '/"memory_bytes"/ {printf "%.1f", $2 / 1048576}' <<<"$top")" 0 32
  echo "the process has had $(awk '/VmHWM/ {printf "%.0f", $2 / 1024}' "/proc/$BROKER_PID/status") MiB at most"
}

compare() {
  JVM_OPTS=-XX:TieredStopAtLevel=1 "$harness" kafka 4.4.0 "$dir/kafka" 256m auto.create.topics.enable=true
  "$dir/quotas" compare "$BOOTSTRAP" "$(<"$dir/kafka/address")" || failed=1
}

case $part in
rates | leak | memory | compare) "$part" ;;
*) echo "rates, leak, memory or compare, not $part" >&2 && exit 2 ;;
esac
exit $failed
