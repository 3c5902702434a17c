#!/usr/bin/env bash
# Measures the console's pages on 100,000 partitions: when they are new, directly after a restart, and when the brokers
# have loaded them all. It asserts nothing. Run it in the root of the repository:
#
#   test/e2e/console/scale.sh BINARY TOPICS [BROKERS]
#
# More than one broker form a cluster, with a volume for each. The columns are sums over the brokers, the first of which
# also runs the console. PHASES selects phases, PAGES is a pattern that selects pages, and FILL is a binary of ./fill.
set -euo pipefail

ottla=$1 topics=$2 brokers=${3:-1} work=$(mktemp -d) pids=() consoles=()
trap 'kill -9 "${pids[@]}" 2>/dev/null; wait 2>/dev/null; rm -rf "$work"' EXIT

# await BROKER TEXT waits for a line of a broker's log.
await() { until grep -qs "$2" "$work/log$1"; do kill -0 "${pids[$1]}"; sleep 0.05; done; }
port() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }

start() {
  local i cluster=()
  if ((brokers > 1)); then cluster=(--store "$work/store" --set "store.volumes=$brokers"); fi
  rm -f "$work"/log*
  for ((i = 0; i < brokers; i++)); do
    bootstrap=127.0.0.1:$(port) consoles[i]=127.0.0.1:$(port)
    "$ottla" serve --data "$work/data$i" --listen "$bootstrap" --set "http.listener=${consoles[i]}" "${cluster[@]}" >"$work/log$i" 2>&1 &
    pids[i]=$!
    await $i msg=ready
  done
}

ticks() { for pid in "${pids[@]}"; do cat "/proc/$pid/stat"; done | awk '{n += $14 + $15} END {print n}'; }
megabytes() { for pid in "${pids[@]}"; do cat "/proc/$pid/status"; done | awk '/VmRSS/ {n += $2} END {print int(n / 1024)}'; }
loaded() { for at in "${consoles[@]}"; do curl -s "http://$at/metrics"; done | awk '/^ottla_partition_loaded/ {n += $2} END {print n + 0}'; }

pages() {
  local path before result used note t=topic-00000
  echo "== $topics topics, $brokers brokers, $1: $(megabytes) MB, $(loaded) partitions loaded"
  echo "status  time/s  cpu/ms  RSS/MB  loaded  page"
  for path in /broker '/broker?refresh=1' / /topics '/topics?refresh=1' '/topics?sort=-size&refresh=1' "/topic?name=$t" \
    "/topic?name=$t&sort=-size&refresh=1" /groups '/groups?refresh=1' "/group?name=reads-$t" "/group?name=reads-$t&refresh=1" \
    "/group?name=reads-$t&to=end" /messages "/messages?topic=$t"; do
    [[ $path =~ ${PAGES:-.} ]] || continue
    before=$(ticks) note=
    result=$(curl -s -o "$work/page" -w '%{http_code} %{time_total}' "http://${consoles[0]}$path")
    used=$((($(ticks) - before) * 1000 / $(getconf CLK_TCK)))
    if grep -qi 'not checked' "$work/page"; then note=' (partly not checked)'; fi
    printf '%6s %7.2f %7d %7d %7d  %s\n' "${result% *}" "${result#* }" $used "$(megabytes)" "$(loaded)" "$path$note"
  done
}

start
for ((b = 0; b < brokers; b++)); do await $b 'all partitions are loaded'; done # each broker has a volume
${FILL:-go run ./test/e2e/console/fill} "$bootstrap" "$topics"
for phase in ${PHASES:-new restarted loaded}; do
  case $phase in
  restarted) kill "${pids[@]}"; wait; start ;;
  loaded) until (($(loaded) >= 100000)); do sleep 1; done ;;
  esac
  pages "$phase"
done
